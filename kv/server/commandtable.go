package server

import (
	"sync/atomic"
	"time"

	"pingd/kv/spec"
)

// command is a command with its handler and counters. Subcommands have their own.
type command struct {
	*spec.Command
	handler       // zero for data commands, which the engine runs
	ordinary bool // see there

	calls, failed, rejected atomic.Int64
	nanos                   atomic.Int64 // of all calls
	times                   histogram
}

// handler runs a command that needs the connection or the server.
type handler struct {
	run  func(c *conn, args [][]byte)
	mode mode
}

// mode says when a handler runs.
type mode uint8

const (
	whileSubscribed mode = 1 << iota // also for a RESP2 client with subscriptions
	immediate                        // at once in MULTI, where other commands are queued
	atOnce                           // before the commands of the current batch: it does not need the store
	notInMulti                       // rejected in MULTI, although Redis queues it
	inOrder                          // without running the batch first: it does so if necessary
)

// handlers has handlers by the names of their commands in package spec.
type handlers map[string]handler

// isData reports whether the engine runs the command.
func (cmd *command) isData() bool { return cmd.run == nil }

// ran counts a call and its time.
func (cmd *command) ran(took time.Duration) {
	cmd.calls.Add(1)
	cmd.nanos.Add(int64(took))
	cmd.times.note(took)
}

// reset sets the counters to 0.
func (cmd *command) reset() {
	cmd.calls.Store(0)
	cmd.failed.Store(0)
	cmd.rejected.Store(0)
	cmd.nanos.Store(0)
	cmd.times.reset()
}

// commandTable has each command at its spec.Command.Index.
type commandTable []*command

// of returns the entry of c, nil for nil.
func (t commandTable) of(c *spec.Command) *command {
	if c == nil {
		return nil
	}
	return t[c.Index]
}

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
			t.of(spec.Named(name)).handler = h
		}
	}
	for _, cmd := range t {
		cmd.ordinary = ordinary(cmd)
	}
	return t
}
