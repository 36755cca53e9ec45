package server

import (
	"sync/atomic"
	"time"

	"pingd/kv/spec"
)

// command is an entry of the server's command table: the description of a command, its handler and
// its statistics. Each subcommand has its own entry.
type command struct {
	*spec.Command
	handler       // zero for data commands, which the engine runs
	loopSafe bool // an event loop may run the command, because it waits for nothing but the store

	// Numbers of calls: those that ran, those that ran and replied with an error, and those that
	// were refused.
	calls, failed, rejected atomic.Int64
	nanos                   atomic.Int64 // total duration of all calls
	durations               histogram
}

// handler runs a command that needs the connection or the server.
type handler struct {
	run  func(c *conn, args [][]byte)
	mode handlerMode
}

// handlerMode is a set of flags that say when a handler may run. By default, a handler runs after
// the pending batch, is queued by MULTI, and is refused while a RESP2 client has subscriptions.
type handlerMode uint8

const (
	whileSubscribed handlerMode = 1 << iota // allowed for a RESP2 client with subscriptions
	notQueued                               // runs immediately, even inside MULTI
	repliesEarly                            // does not need the store, so it runs before the pending batch
	notInMulti                              // refused inside MULTI, although Redis queues it
	flushesItself                           // runs the pending batch itself if it needs to
)

// handlers maps the names of commands, as in package spec, to their handlers.
type handlers map[string]handler

// isData reports whether the engine runs the command.
func (cmd *command) isData() bool { return cmd.run == nil }

// recordCall counts a call and its duration.
func (cmd *command) recordCall(took time.Duration) {
	cmd.calls.Add(1)
	cmd.nanos.Add(int64(took))
	cmd.durations.record(took)
}

// resetStats sets the counters to 0.
func (cmd *command) resetStats() {
	cmd.calls.Store(0)
	cmd.failed.Store(0)
	cmd.rejected.Store(0)
	cmd.nanos.Store(0)
	cmd.durations.reset()
}

// commandTable holds each command at its spec.Command.Index.
type commandTable []*command

// lookup returns the entry of c, or nil if c is nil.
func (t commandTable) lookup(c *spec.Command) *command {
	if c == nil {
		return nil
	}
	return t[c.Index]
}

// newCommandTable returns a table with every command of package spec. Commands that get no handler
// are data commands.
func newCommandTable() commandTable {
	t := make(commandTable, spec.Len())
	for i, c := range spec.All() {
		t[i] = &command{Command: c}
	}
	for _, list := range []handlers{
		connectionCommands(), transactionCommands(), pubsubCommands(), serverCommands(), adminCommands(), aclCommands(),
		scriptCommands(), pingdCommands(), refusedCommands(),
	} {
		for name, h := range list {
			t.lookup(spec.Named(name)).handler = h
		}
	}
	for _, cmd := range t {
		cmd.loopSafe = isLoopSafe(cmd)
	}
	return t
}
