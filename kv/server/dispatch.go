package server

import (
	"bytes"
	"strings"
	"time"

	"pingd/kv/blocking"
	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
	"pingd/kv/resp/session"
	"pingd/kv/spec"
)

// dispatch runs one command, or adds it to the batch or the transaction, and returns the
// bytes of its arguments.
func (c *conn) dispatch(args [][]byte) (size int) {
	for _, a := range args {
		size += len(a)
	}
	cmd := c.srv.table.of(spec.Find(args))
	c.unusual = c.unusual || cmd == nil || !cmd.ordinary
	if c.Mode != session.ReplyOn {
		c.dispatchSilently(cmd, args)
		return size
	}
	c.last = cmd
	if text := c.check(cmd, args); text != "" {
		c.reject(cmd, text)
		return size
	}
	c.route(cmd, args)
	return size
}

// reject replies with an error instead of running a command.
func (c *conn) reject(cmd *command, text string) {
	if cmd != nil {
		cmd.rejected.Add(1)
	}
	c.atOnce(func() {
		if cmd != nil && cmd.Command == execCommand {
			text = "EXECABORT Transaction discarded because of: " + strings.TrimPrefix(text, "ERR ")
			c.multi.reset()
		}
		c.last = nil // counts as rejected, not as failed
		c.Fail(text)
		c.last = cmd
	})
}

// route queues a valid command, adds it to the batch or runs it.
func (c *conn) route(cmd *command, args [][]byte) {
	mayBlock := blocking.MayBlock(cmd.Command, args)
	if c.srv.monitors.on() {
		if mayBlock && !c.multi.open {
			c.showToMonitors(cmd, args) // not after the wait
		} else {
			defer c.showToMonitors(cmd, args)
		}
	}
	switch {
	case c.multi.open && cmd.mode&immediate == 0:
		c.enqueue(cmd, args)
		return
	case mayBlock:
		c.runBlocking(cmd, args)
	case cmd.Group == spec.GroupScripting && noFunctions[cmd.Name] != "" && c.srv.cfg.Store.Lacks(cmd.Level):
		c.atOnce(func() { c.Out = append(c.Out, noFunctions[cmd.Name]...) })
	case cmd.isData():
		c.addData(cmd, args)
	case cmd.mode&atOnce != 0:
		c.atOnce(func() { c.execute(cmd, args) })
	case cmd.mode&inOrder != 0:
		c.execute(cmd, args)
	default:
		c.flush()
		c.execute(cmd, args)
	}
	if !c.multi.open && !cmd.Is(spec.KeepsCaching) {
		c.tracker.EndCaching()
	}
}

// execute runs a command that the server handles itself.
func (c *conn) execute(cmd *command, args [][]byte) {
	start := time.Now()
	cmd.run(c, args)
	took := time.Since(start)
	cmd.ran(took)
	c.srv.latency.note(latencyEvent(cmd), start, took)
	c.srv.stats.commands.Add(1)
	if !cmd.Is(spec.SkipSlowlog) && !cmd.Is(spec.Blocking) { // WAIT is not slow: it waits
		c.noteSlow(cmd, args, start, took, 0)
	}
}

// latencyEvent returns the event of LATENCY for a slow command.
func latencyEvent(cmd *command) string {
	if cmd.Is(spec.Fast) {
		return "fast-command"
	}
	return "command"
}

// addData adds a data command to the batch.
func (c *conn) addData(cmd *command, args [][]byte) {
	if c.batch.full() {
		c.flush()
	}
	if c.tracker.Tracks() && c.readsKeys(cmd, args) {
		c.trackKeys(cmd, args)
	}
	c.addToBatch(cmd, c.engineCommand(cmd, args), cmd.Writes())
}

// engineCommand returns a command of this client in the form that the store runs.
func (c *conn) engineCommand(cmd *command, args [][]byte) engine.Command {
	call := engine.Command{DB: c.DB, Proto: c.Proto, Client: c.tracker.NoLoop(), Rights: c.commandRights(cmd.Command, args)}
	call.SetArgs(cmd.Command, args)
	return call
}

// addToBatch adds a command to a batch that is not full. Reads before the first write run
// first, as they would in the store: see flush.
func (c *conn) addToBatch(call *command, cmd engine.Command, writes bool) {
	if writes && !c.batch.writes {
		c.flush()
	}
	c.batch.add(call, cmd, writes)
}

// readsKeys reports whether the values of a command's keys may be in its reply and be cached by
// the client. All keys of a script count if it reads anything.
func (c *conn) readsKeys(cmd *command, args [][]byte) bool {
	if cmd.Group == spec.GroupScripting {
		return c.srv.cfg.Store.Engine().ScriptReads(cmd.Command, args)
	}
	return cmd.Is(spec.ReadOnly)
}

// trackKeys records the keys that a command reads for a client with CLIENT TRACKING. Earlier
// writes in the batch run first, or they would invalidate the keys at once.
func (c *conn) trackKeys(cmd *command, args [][]byte) {
	if c.batch.writes {
		c.flush()
	}
	cmd.EachKey(args, func(key []byte) { c.batch.tracked = append(c.batch.tracked, string(key)) })
}

// atOnce runs a handler that does not need the store before the commands of the batch, and
// keeps its reply for the right place.
func (c *conn) atOnce(run func()) {
	b := &c.batch
	if len(b.cmds) == 0 {
		run()
		return
	}
	c.Out, b.ready = b.ready, c.Out
	run()
	c.Out, b.ready = b.ready, c.Out
	b.places = append(b.places, place{at: len(b.cmds), to: len(b.ready)})
}

// check returns the error reply to a command that must not run, or "". The order of the
// checks is that of Redis (processCommand).
func (c *conn) check(cmd *command, args [][]byte) string {
	switch {
	case cmd == nil:
		return c.unknown(args)
	case c.reader.Refused():
		return replica.ErrTooLarge.Error()
	case c.forOperators && !forOperators(cmd):
		c.quit = true
		c.srv.stats.rejected.Add(1)
		return msgMaxClients
	case !cmd.ArityOK(len(args)):
		return resp.MsgWrongArity(cmd.Name)
	case !c.Authed && !cmd.Is(spec.NoAuth):
		return msgNoAuth
	case c.multi.open && (cmd.Is(spec.NoMulti) || cmd.mode&notInMulti != 0):
		return "ERR Command not allowed inside a transaction"
	}
	if text := c.checkPermission(cmd, args); text != "" {
		return text
	}
	switch {
	case c.multi.open && c.srv.cfg.Store.Engine().RefusesCommand(c.DB, cmd.Command, args) && c.srv.cfg.Store.IsLeader():
		return engine.OutOfMemory // now, not by EXEC
	case c.srv.lacksReplicas(c, cmd, args):
		return "NOREPLICAS Not enough good replicas to write."
	case c.srv.cfg.FollowerWrites != "" && c.isRejectedWrite(cmd):
		return c.srv.redirectError(cmd, args)
	case c.Proto < 3 && cmd.mode&whileSubscribed == 0 && c.subs.Total() > 0:
		return "ERR Can't execute '" + cmd.Name + "': only (P|S)SUBSCRIBE / " +
			"(P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
	case c.srv.scripts.since.Load() != 0 && !cmd.Is(spec.AllowBusy|spec.ClusterControl) && c.srv.busy():
		return c.srv.scripts.busyText()
	}
	return ""
}

// unknown returns the error reply to an unknown command or subcommand.
func (c *conn) unknown(args [][]byte) string {
	if container := spec.Container(args); container != nil {
		if container.Is(spec.ClusterControl) { // it has no HELP
			return "ERR unknown subcommand '" + resp.Quote(args[1]) + "'. Try PEER, MEMBERS, STATUS, COMPARE, TRANSFER [name], REMOVE name, BACKUP [STALE], FOLLOW [url|SWITCH]."
		}
		return resp.MsgUnknownSubcommand(container.Name, args[1])
	}
	if crossProtocol(args[0]) {
		if c.srv.logLimit.Allow() {
			c.srv.log.Warn("possible cross protocol attack, connection closed", "client", c.ID, "addr", c.Addr)
		}
		c.quit = true
	}
	return resp.MsgUnknownCommand(args)
}

// crossProtocol reports whether name begins an HTTP request. A web page can make a browser
// send one with Redis commands in its body.
func crossProtocol(name []byte) bool {
	return bytes.EqualFold(name, []byte("POST")) || bytes.EqualFold(name, []byte("Host:"))
}

// dispatchSilently runs a command and discards its reply, unless it is CLIENT REPLY ON.
func (c *conn) dispatchSilently(cmd *command, args [][]byte) {
	c.flush()
	if c.write() != nil { // a command that waits would do so
		c.quit = true
		return
	}
	if c.Mode == session.ReplySkip {
		c.Mode = session.ReplySkipping
	}
	c.last = cmd
	if text := c.check(cmd, args); text != "" {
		c.reject(cmd, text)
	} else {
		c.route(cmd, args)
		c.flush()
	}
	switch c.Mode {
	case session.ReplyOn: // this command was CLIENT REPLY ON: the client expects the reply
	case session.ReplySkipping:
		c.Out, c.Mode = c.Out[:0], session.ReplyOn
	default:
		c.Out = c.Out[:0]
	}
}
