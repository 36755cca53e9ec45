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

// This file decides what happens to each command that a client sends: it is refused, queued by
// MULTI, added to the batch, or run by a handler of the server. The batch collects a connection's
// pipelined data commands, and flushBatch runs them in the store and appends their replies to
// c.Out.

// dispatch checks one command and then runs it, or adds it to the batch or the transaction. It
// returns the total size of the command's words.
func (c *conn) dispatch(args [][]byte) (size int) {
	for _, a := range args {
		size += len(a)
	}
	cmd := c.srv.table.lookup(spec.Find(args))
	// A command that an event loop cannot run keeps the connection on its goroutine for a while.
	c.sawNonLoopCommand = c.sawNonLoopCommand || cmd == nil || !cmd.loopSafe
	if c.Mode != session.ReplyOn {
		c.dispatchSilently(cmd, args)
		return size
	}
	c.lastCommand = cmd
	if text := c.checkCommand(cmd, args); text != "" {
		c.rejectCommand(cmd, text)
		return size
	}
	c.routeCommand(cmd, args)
	return size
}

// rejectCommand replies with an error instead of running a command. cmd is nil for an unknown
// command.
func (c *conn) rejectCommand(cmd *command, text string) {
	if cmd != nil {
		cmd.rejected.Add(1)
	}
	c.replyEarly(func() {
		if cmd != nil && cmd.Command == execCommand {
			text = "EXECABORT Transaction discarded because of: " + strings.TrimPrefix(text, "ERR ")
			c.multi.reset()
		}
		c.lastCommand = nil // so that the error counts as rejected, not as failed
		c.Fail(text)
		c.lastCommand = cmd
	})
}

// routeCommand queues a valid command in the transaction, adds it to the batch or runs it.
func (c *conn) routeCommand(cmd *command, args [][]byte) {
	mayBlock := blocking.MayBlock(cmd.Command, args)
	if c.srv.monitors.active() {
		if mayBlock && !c.multi.isOpen() {
			c.showToMonitors(cmd, args) // before the command blocks
		} else {
			defer c.showToMonitors(cmd, args)
		}
	}
	switch {
	case c.multi.isOpen() && cmd.mode&notQueued == 0:
		c.enqueue(cmd, args)
		return
	case mayBlock:
		c.runBlocking(cmd, args)
	case cmd.Group == spec.GroupScripting && repliesWithoutFunctions[cmd.Name] != "" && c.srv.cfg.Store.Lacks(cmd.Level):
		// Some node is too old for functions, so no library exists and the reply is known.
		c.replyEarly(func() { c.Out = append(c.Out, repliesWithoutFunctions[cmd.Name]...) })
	case cmd.isData():
		c.addDataCommand(cmd, args)
	case cmd.mode&repliesEarly != 0:
		c.replyEarly(func() { c.runHandler(cmd, args) })
	case cmd.mode&flushesItself != 0:
		c.runHandler(cmd, args)
	default:
		c.flushBatch()
		c.runHandler(cmd, args)
	}
	// CLIENT CACHING applies only to the next command or transaction.
	if !c.multi.isOpen() && !cmd.Is(spec.KeepsCaching) {
		c.tracker.EndCaching()
	}
}

// runHandler runs a command that the server handles itself, and records its duration.
func (c *conn) runHandler(cmd *command, args [][]byte) {
	start := time.Now()
	cmd.run(c, args)
	took := time.Since(start)
	cmd.recordCall(took)
	c.srv.latency.record(latencyEvent(cmd), start, took)
	c.srv.stats.commands.Add(1)
	if !cmd.Is(spec.SkipSlowlog) && !cmd.Is(spec.Blocking) {
		c.logIfSlow(cmd, args, start, took, 0 /* other commands in the batch */)
	}
}

// latencyEvent returns the event name under which LATENCY reports a slow call of the command.
func latencyEvent(cmd *command) string {
	if cmd.Is(spec.Fast) {
		return "fast-command"
	}
	return "command"
}

// addDataCommand adds a data command to the batch.
func (c *conn) addDataCommand(cmd *command, args [][]byte) {
	if c.batch.full() {
		c.flushBatch()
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

// addToBatch adds a command to the batch, which must not be full. Reads that precede the first
// write run as a batch of their own, so that flushBatch can repeat them if their replies are too
// large.
func (c *conn) addToBatch(call *command, cmd engine.Command, writes bool) {
	if writes && !c.batch.writes {
		c.flushBatch()
	}
	c.batch.add(call, cmd, writes)
}

// readsKeys reports whether the reply to a command may contain the values of its keys, so that the
// client may cache them. For a script that reads anything, all its keys count.
func (c *conn) readsKeys(cmd *command, args [][]byte) bool {
	if cmd.Group == spec.GroupScripting {
		return c.srv.cfg.Store.Engine().ScriptReads(cmd.Command, args)
	}
	return cmd.Is(spec.ReadOnly)
}

// trackKeys records the keys that a command reads for a client with CLIENT TRACKING. Earlier writes
// in the batch run first, because they would otherwise invalidate the keys immediately.
func (c *conn) trackKeys(cmd *command, args [][]byte) {
	if c.batch.writes {
		c.flushBatch()
	}
	cmd.EachKey(args, func(key []byte) { c.batch.tracked = append(c.batch.tracked, string(key)) })
}

// replyEarly calls run, which must not need the store, without running the pending batch first. The
// reply that run writes is set aside, and is later merged into the batch's replies at the right
// position.
func (c *conn) replyEarly(run func()) {
	b := &c.batch
	if len(b.cmds) == 0 {
		run()
		return
	}
	c.Out, b.earlyReplies = b.earlyReplies, c.Out
	run()
	c.Out, b.earlyReplies = b.earlyReplies, c.Out
	b.earlyPositions = append(b.earlyPositions, earlyPosition{before: len(b.cmds), end: len(b.earlyReplies)})
}

// checkCommand returns the error reply to a command that must not run, or "". The checks are in the
// same order as in Redis's processCommand.
func (c *conn) checkCommand(cmd *command, args [][]byte) string {
	switch {
	case cmd == nil:
		return c.unknownCommandError(args)
	case c.reader.Refused():
		return replica.ErrTooLarge.Error()
	case c.reserved && !allowedOnReservedConn(cmd): // an operator's connection beyond maxclients
		c.quit = true
		c.srv.stats.rejected.Add(1)
		return msgMaxClients
	case !cmd.ArityOK(len(args)):
		return resp.MsgWrongArity(cmd.Name)
	case !c.Authed && !cmd.Is(spec.NoAuth):
		return msgNoAuth
	case c.multi.isOpen() && (cmd.Is(spec.NoMulti) || cmd.mode&notInMulti != 0):
		return "ERR Command not allowed inside a transaction"
	}
	if text := c.checkPermission(cmd, args); text != "" {
		return text
	}
	switch {
	case c.multi.isOpen() && c.srv.cfg.Store.Engine().RefusesCommand(c.DB, cmd.Command, args) && c.srv.cfg.Store.IsLeader():
		return engine.OutOfMemory // as in Redis, when the command is queued and not at EXEC
	case c.srv.lacksReplicas(c, cmd, args):
		return "NOREPLICAS Not enough good replicas to write."
	case c.srv.cfg.FollowerWrites != ForwardWrites && c.isRejectedWrite(cmd):
		return c.srv.redirectError(cmd, args)
	case c.Proto < resp.RESP3 && cmd.mode&whileSubscribed == 0 && c.subs.Total() > 0:
		return "ERR Can't execute '" + cmd.Name + "': only (P|S)SUBSCRIBE / " +
			"(P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
	case c.srv.scripts.since.Load() != 0 && !cmd.Is(spec.AllowBusy|spec.ClusterControl) && c.srv.scriptIsBusy():
		// A script has run for longer than busy-reply-threshold. The first test is only a shortcut.
		return c.srv.scripts.busyText()
	}
	return ""
}

// unknownCommandError returns the error reply to an unknown command or subcommand.
func (c *conn) unknownCommandError(args [][]byte) string {
	if container := spec.Container(args); container != nil {
		if container.Is(spec.ClusterControl) { // PINGD has no HELP subcommand to point to
			return "ERR unknown subcommand '" + resp.Quote(args[1]) + "'. Try PEER, MEMBERS, STATUS, COMPARE, TRANSFER [name], REMOVE name, BACKUP [STALE], FOLLOW [url|SWITCH]."
		}
		return resp.MsgUnknownSubcommand(container.Name, args[1])
	}
	if looksLikeHTTP(args[0]) {
		if c.srv.logLimit.Allow() {
			c.srv.log.Warn("possible cross protocol attack, connection closed", "client", c.ID, "addr", c.Addr)
		}
		c.quit = true
	}
	return resp.MsgUnknownCommand(args)
}

// looksLikeHTTP reports whether a command name is really the start of an HTTP request line or
// header. A web page can make a browser send a request with Redis commands in its body.
func looksLikeHTTP(name []byte) bool {
	return bytes.EqualFold(name, []byte("POST")) || bytes.EqualFold(name, []byte("Host:"))
}

// dispatchSilently handles a command after CLIENT REPLY OFF or SKIP. It runs the command and
// discards the reply, unless the command is CLIENT REPLY ON.
func (c *conn) dispatchSilently(cmd *command, args [][]byte) {
	c.flushBatch()
	if c.writeOutput() != nil { // the earlier replies must leave c.Out before it is discarded
		c.quit = true
		return
	}
	// CLIENT REPLY SKIP applies to the command after it, which is this one. ReplySkipping ends
	// below.
	if c.Mode == session.ReplySkip {
		c.Mode = session.ReplySkipping
	}
	c.lastCommand = cmd
	if text := c.checkCommand(cmd, args); text != "" {
		c.rejectCommand(cmd, text)
	} else {
		c.routeCommand(cmd, args)
		c.flushBatch()
	}
	switch c.Mode {
	case session.ReplyOn: // this command was CLIENT REPLY ON: the client expects the reply
	case session.ReplySkipping:
		c.Out, c.Mode = c.Out[:0], session.ReplyOn
	default:
		c.Out = c.Out[:0]
	}
}
