package server

import (
	"bytes"

	"pingd/kv/engine"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// This file implements MULTI, EXEC and WATCH. Commands are queued on the connection, and EXEC sends
// them to the store as one engine.Txn, which the engine runs atomically.

// multi is the state of MULTI and WATCH on one connection. The zero value has no open transaction
// and no watched keys.
type multi struct {
	state   txnState
	queue   []queuedCommand
	copied  int  // number of leading entries of queue whose arguments have been copied
	bytes   int  // approximate memory of queue and watched
	writes  bool // at least one queued command writes
	watched []watchedKey
}

// txnState says whether a connection is inside MULTI. EXEC, DISCARD and RESET return it to txnNone.
type txnState uint8

const (
	// txnNone means that commands run as they arrive.
	txnNone txnState = iota
	// txnQueuing means that MULTI has been received, and commands are queued for EXEC.
	txnQueuing
	// txnAborted means that a command was refused after MULTI. Further commands are still queued,
	// but EXEC will fail.
	txnAborted
)

// isOpen reports whether the connection is between MULTI and EXEC.
func (m *multi) isOpen() bool { return m.state != txnNone }

// watchedKey is a key that the client has named in WATCH.
type watchedKey struct {
	engine.Watch
	// An absent key has no version, so its version cannot show that the key was created and removed
	// again. The reply to PINGD.REMOVED changes in that case. removed is that reply at WATCH if the
	// key did not exist, and -1 otherwise.
	removed int64
}

type queuedCommand struct {
	cmd    *command
	args   [][]byte
	denied string // the error reply if, at EXEC, the user no longer has the permission
}

// copyArgs copies the arguments of the commands that were queued in this pass, before the reader
// reuses their memory. A transaction that arrives in one pipeline needs no copies.
func (m *multi) copyArgs() {
	for ; m.copied < len(m.queue); m.copied++ {
		q := &m.queue[m.copied]
		args := make([][]byte, len(q.args))
		for i, a := range q.args {
			args[i] = bytes.Clone(a)
		}
		q.args = args
	}
}

func (m *multi) reset() { *m = multi{} }

var (
	execCommand   = spec.Named("exec")
	selectCommand = spec.Named("select")
)

// enqueue adds a command to the open transaction.
func (c *conn) enqueue(cmd *command, args [][]byte) {
	size := queuedCost
	for _, a := range args {
		size += argCost + len(a)
	}
	if !c.chargeTransaction(size) {
		return
	}
	c.multi.queue = append(c.multi.queue, queuedCommand{cmd: cmd, args: args})
	c.multi.writes = c.multi.writes || cmd.Writes()
	c.replyEarly(func() { c.Out = append(c.Out, "+QUEUED\r\n"...) })
}

// The approximate overhead in bytes of a queued command, an argument and a watched key.
const (
	queuedCost  = 64
	argCost     = 24
	watchedCost = 64
)

// chargeTransaction adds size bytes to the memory of MULTI and WATCH. If the total exceeds
// client-query-buffer-limit, it closes the connection and returns false.
func (c *conn) chargeTransaction(size int) bool {
	c.multi.bytes += size
	if int64(c.multi.bytes) <= c.srv.live.queryLimit.Load() {
		return true
	}
	c.Cut("transaction exceeds client-query-buffer-limit")
	c.quit = true
	return false
}

func (c *conn) cmdMulti([][]byte) {
	if c.multi.isOpen() {
		c.failWithoutAbort("ERR MULTI calls can not be nested")
		return
	}
	c.multi.state = txnQueuing
	c.OK()
}

// failWithoutAbort replies with an error that does not make EXEC fail, as in Redis. It restores the
// state, because an ordinary error reply inside MULTI aborts the transaction.
func (c *conn) failWithoutAbort(text string) {
	state := c.multi.state
	c.Fail(text)
	c.multi.state = state
}

func (c *conn) cmdDiscard([][]byte) {
	if !c.multi.isOpen() {
		c.Fail("ERR DISCARD without MULTI")
		return
	}
	c.multi.reset()
	c.OK()
}

// cmdWatch implements WATCH. It records the version of each key (PINGD.VERSION, 0 for an absent
// key), which the engine compares again when it runs the transaction.
func (c *conn) cmdWatch(args [][]byte) {
	if c.multi.isOpen() {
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
		if !c.chargeTransaction(watchedCost + len(key)) {
			return
		}
		removed, ok := resp.ParseIntReply(out.At(2*i + 1))
		if !ok || version != 0 { // a leader of an older version does not know PINGD.REMOVED
			removed = -1
		}
		watch := engine.Watch{DB: c.DB, Key: bytes.Clone(key), Version: uint64(version)}
		c.multi.watched = append(c.multi.watched, watchedKey{Watch: watch, removed: removed})
	}
	c.OK()
}

// keyQuery returns an internal command that has a key as its only argument.
func keyQuery(command string, db uint8, key []byte) engine.Command {
	return engine.Command{DB: db, Proto: resp.RESP2, Args: [][]byte{[]byte(command), key}}
}

// absentKeyChanged reports whether a watched key that did not exist at WATCH exists now or has
// existed since. It does not matter if such a key is created and removed after this check, because
// no client can have seen the key before it sent EXEC.
func (c *conn) absentKeyChanged(list []watchedKey) (bool, error) {
	var reads []engine.Command
	var before []int64 // the reply that each of the reads had at WATCH
	for _, w := range list {
		if w.removed >= 0 {
			reads = append(reads, keyQuery("PINGD.VERSION", w.DB, w.Key), keyQuery("PINGD.REMOVED", w.DB, w.Key))
			before = append(before, 0, w.removed)
		}
	}
	if len(reads) == 0 {
		return false, nil
	}
	c.flushBatch()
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
	c.multi.watched, c.multi.bytes = nil, 0 // inside MULTI, UNWATCH runs only after EXEC has emptied the queue
	c.OK()
}

// cmdExec implements EXEC. The queued commands become one transaction, which joins the batch like a
// data command. If the queue also has commands that the server handles itself, execMixed runs it.
func (c *conn) cmdExec([][]byte) {
	m := c.multi
	switch {
	case m.state == txnNone:
		c.replyEarly(func() { c.Fail("ERR EXEC without MULTI") })
		return
	case m.state == txnAborted:
		c.multi.reset()
		c.replyEarly(func() { c.Fail("EXECABORT Transaction discarded because of previous errors.") })
		return
	}
	c.multi.reset()
	changed, err := c.absentKeyChanged(m.watched)
	if err != nil {
		c.Fail(resp.ErrorText(err))
		return
	}
	if changed {
		c.NullArray()
		return
	}
	txn := &engine.Txn{Cmds: make([]engine.Command, 0, len(m.queue))}
	for _, w := range m.watched {
		txn.Watch = append(txn.Watch, w.Watch)
	}
	db, onlyData := c.DB, true
	for i := range m.queue {
		q := &m.queue[i]
		q.denied = c.checkPermissionAtExec(q.cmd, q.args)
		switch {
		case q.denied != "" && q.cmd.isData():
			// The engine returns a Literal as it is, which puts the error at the right place in the
			// reply.
			txn.Cmds = append(txn.Cmds, engine.Command{Literal: resp.AppendError(nil, q.denied)})
		case q.cmd.isData():
			if c.tracker.Tracks() && c.readsKeys(q.cmd, q.args) {
				c.trackKeys(q.cmd, q.args)
			}
			call := engine.Command{DB: db, Proto: c.Proto, Rights: c.commandRights(q.cmd.Command, q.args)}
			call.SetArgs(q.cmd.Command, q.args)
			txn.Cmds = append(txn.Cmds, call)
			q.cmd.recordCall(0) // the duration is attributed to EXEC
		default:
			onlyData = false
			if q.cmd.Command == selectCommand { // it applies to the data commands that follow
				if n, ok := parseDB(q.args[1]); ok {
					db = n
				}
			}
		}
	}
	txnCmd := engine.Command{DB: c.DB, Proto: c.Proto, Txn: txn, Client: c.tracker.NoLoop()}
	if !onlyData {
		c.flushBatch()
		c.execMixed(&m, &txnCmd)
		return
	}
	c.addToBatch(c.srv.table.lookup(execCommand), txnCmd, m.writes)
}

// execMixed runs a transaction that includes commands that the server handles itself. The data
// commands run first, so that nothing happens if a watched key has changed. The replies are then
// assembled in the order of the queue.
func (c *conn) execMixed(m *multi, txnCmd *engine.Command) {
	var out engine.Replies
	var data []byte
	if len(txnCmd.Txn.Cmds) > 0 || len(txnCmd.Txn.Watch) > 0 {
		c.awaitPauseFor([]engine.Command{*txnCmd}, m.writes)
		c.tracker.Begin(c.batch.tracked)
		c.batch.tracked = c.batch.tracked[:0]
		if err := c.srv.runInStore(c.ctx, []engine.Command{*txnCmd}, &out); err != nil {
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
			c.runHandler(q.cmd, q.args)
			continue
		}
		n := resp.Skip(data)
		c.Out = append(c.Out, data[:n]...)
		data = data[n:]
	}
}
