package server

import (
	"bytes"

	"pingd/kv/engine"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// multi is the state of MULTI and WATCH on one connection.
type multi struct {
	open    bool
	failed  bool // a command could not be queued: EXEC replies with an error
	queue   []queued
	kept    int  // the first entries of queue whose arguments are copies
	bytes   int  // approximate memory of queue and watched
	writes  bool // at least one queued command writes
	watched []watched
}

// watched is a key of WATCH.
type watched struct {
	engine.Watch
	// removed is the reply to PINGD.REMOVED for a key that did not exist, or else -1. It
	// shows whether the key was created and removed again.
	removed int64
}

type queued struct {
	cmd    *command
	args   [][]byte
	denied string // the error reply at EXEC, if the user has lost the permission meanwhile
}

// keep copies the arguments of commands that were queued in this pass, before their memory
// is reused. A transaction sent as one pipeline needs no copies.
func (m *multi) keep() {
	for ; m.kept < len(m.queue); m.kept++ {
		q := &m.queue[m.kept]
		args := make([][]byte, len(q.args))
		for i, a := range q.args {
			args[i] = bytes.Clone(a)
		}
		q.args = args
	}
}

func (m *multi) reset() { *m = multi{} }

var execCommand = spec.Named("exec")

func (c *conn) enqueue(cmd *command, args [][]byte) {
	size := queuedCost
	for _, a := range args {
		size += argCost + len(a)
	}
	if !c.reserve(size) {
		return
	}
	c.multi.queue = append(c.multi.queue, queued{cmd: cmd, args: args})
	c.multi.writes = c.multi.writes || cmd.Writes()
	c.atOnce(func() { c.Out = append(c.Out, "+QUEUED\r\n"...) })
}

// Approximate memory of a queued command, an argument and a watched key, without their
// bytes.
const (
	queuedCost  = 64
	argCost     = 24
	watchedCost = 64
)

// reserve counts size bytes more for MULTI and WATCH. It closes the connection and returns
// false if they exceed client-query-buffer-limit.
func (c *conn) reserve(size int) bool {
	c.multi.bytes += size
	if int64(c.multi.bytes) <= c.srv.live.queryLimit.Load() {
		return true
	}
	c.Cut("transaction exceeds client-query-buffer-limit")
	c.quit = true
	return false
}

func (c *conn) cmdMulti([][]byte) {
	if c.multi.open {
		c.failWithoutAbort("ERR MULTI calls can not be nested")
		return
	}
	c.multi.open = true
	c.OK()
}

// failWithoutAbort replies with an error that does not make EXEC fail, as in Redis.
func (c *conn) failWithoutAbort(text string) {
	failed := c.multi.failed
	c.Fail(text)
	c.multi.failed = failed
}

func (c *conn) cmdDiscard([][]byte) {
	if !c.multi.open {
		c.Fail("ERR DISCARD without MULTI")
		return
	}
	c.multi.reset()
	c.OK()
}

func (c *conn) cmdWatch(args [][]byte) {
	if c.multi.open {
		c.failWithoutAbort("ERR WATCH inside MULTI is not allowed")
		return
	}
	reads := make([]engine.Command, 0, 2*(len(args)-1))
	for _, key := range args[1:] {
		reads = append(reads, keyQuery("PINGD.VERSION", c.DB, key), keyQuery("PINGD.REMOVED", c.DB, key))
	}
	var out engine.Replies
	if err := c.srv.cfg.Store.Do(c.ctx, reads, &out); err != nil {
		c.Fail(resp.ErrorText(err))
		return
	}
	for i, key := range args[1:] {
		version, ok := resp.ParseIntReply(out.At(2 * i))
		if !ok {
			c.Fail("ERR WATCH: the store did not return the version of a key")
			return
		}
		if !c.reserve(watchedCost + len(key)) {
			return
		}
		removed, ok := resp.ParseIntReply(out.At(2*i + 1))
		if !ok || version != 0 { // leaders of older versions do not have PINGD.REMOVED
			removed = -1
		}
		c.multi.watched = append(c.multi.watched, watched{engine.Watch{DB: c.DB, Key: bytes.Clone(key), Version: uint64(version)}, removed})
	}
	c.OK()
}

// keyQuery returns a command of pingd with a key as its only argument.
func keyQuery(command string, db uint8, key []byte) engine.Command {
	return engine.Command{DB: db, Proto: resp.RESP2, Args: [][]byte{[]byte(command), key}}
}

// changed reports whether a key that did not exist at WATCH exists, or has existed since. A
// key that is created and removed later, before the transaction runs, does not matter: no
// client can have seen it before EXEC.
func (c *conn) changed(list []watched) (bool, error) {
	var reads []engine.Command
	var before []int64
	for _, w := range list {
		if w.removed >= 0 {
			reads = append(reads, keyQuery("PINGD.VERSION", w.DB, w.Key), keyQuery("PINGD.REMOVED", w.DB, w.Key))
			before = append(before, 0, w.removed)
		}
	}
	if len(reads) == 0 {
		return false, nil
	}
	c.flush()
	var out engine.Replies
	if err := c.srv.cfg.Store.Do(c.ctx, reads, &out); err != nil {
		return false, err
	}
	for i, b := range before {
		if n, ok := resp.ParseIntReply(out.At(i)); !ok || n != b {
			return true, nil
		}
	}
	return false, nil
}

func (c *conn) cmdUnwatch([][]byte) {
	c.multi.watched, c.multi.bytes = nil, 0 // in MULTI it runs after EXEC has emptied the queue
	c.OK()
}

// cmdExec runs the queue as one transaction. It is added to the batch like a data command,
// unless it has commands that the server handles itself.
func (c *conn) cmdExec([][]byte) {
	m := c.multi
	switch {
	case !m.open:
		c.atOnce(func() { c.Fail("ERR EXEC without MULTI") })
		return
	case m.failed:
		c.multi.reset()
		c.atOnce(func() { c.Fail("EXECABORT Transaction discarded because of previous errors.") })
		return
	}
	c.multi.reset()
	if changed, err := c.changed(m.watched); err != nil {
		c.Fail(resp.ErrorText(err))
		return
	} else if changed {
		c.NullArray()
		return
	}
	txn := &engine.Txn{Cmds: make([]engine.Command, 0, len(m.queue))}
	for _, w := range m.watched {
		txn.Watch = append(txn.Watch, w.Watch)
	}
	db, plain := c.DB, true
	for i := range m.queue {
		q := &m.queue[i]
		q.denied = c.checkPermissionAtExec(q.cmd, q.args)
		switch {
		case q.denied != "" && q.cmd.isData():
			txn.Cmds = append(txn.Cmds, engine.Command{Literal: resp.AppendError(nil, q.denied)})
		case q.cmd.isData():
			if c.tracker.Tracks() && c.readsKeys(q.cmd, q.args) {
				c.trackKeys(q.cmd, q.args)
			}
			call := engine.Command{DB: db, Proto: c.Proto, Rights: c.commandRights(q.cmd.Command, q.args)}
			call.SetArgs(q.cmd.Command, q.args)
			txn.Cmds = append(txn.Cmds, call)
			q.cmd.ran(0) // the time counts for EXEC
		default:
			plain = false
			if q.cmd.Name == "select" {
				if n, ok := parseDB(q.args[1]); ok {
					db = n
				}
			}
		}
	}
	whole := engine.Command{DB: c.DB, Proto: c.Proto, Txn: txn, Client: c.tracker.NoLoop()}
	if !plain {
		c.flush()
		c.execMixed(&m, &whole)
		return
	}
	c.addToBatch(c.srv.table.of(execCommand), whole, m.writes)
}

// execMixed runs a transaction with commands that the server handles itself. The data
// commands run first, so that nothing happens after a change of a watched key.
func (c *conn) execMixed(m *multi, whole *engine.Command) {
	var out engine.Replies
	var data []byte
	if len(whole.Txn.Cmds) > 0 || len(whole.Txn.Watch) > 0 {
		c.awaitPauseOf([]engine.Command{*whole}, m.writes)
		c.tracker.Begin(c.batch.tracked)
		c.batch.tracked = c.batch.tracked[:0]
		if err := c.srv.runInStore(c.ctx, []engine.Command{*whole}, &out); err != nil {
			c.Fail(resp.ErrorText(err))
			return
		}
		elements, ok := resp.ArrayBody(out.Buf)
		if !ok { // the null array, or an error
			c.Out = append(c.Out, out.Buf...)
			return
		}
		data = elements
	}
	c.inExec = true
	defer func() { c.inExec = false }()
	c.Array(len(m.queue))
	for _, q := range m.queue {
		if !q.cmd.isData() && q.denied != "" {
			c.Fail(q.denied)
			continue
		}
		if !q.cmd.isData() {
			c.execute(q.cmd, q.args)
			continue
		}
		n := resp.Skip(data)
		c.Out = append(c.Out, data[:n]...)
		data = data[n:]
	}
}
