package server

import (
	"context"
	"errors"
	"time"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

// batch collects data commands for one Store.Do. Replies that are known before it has run
// (PING, QUEUED, errors) are in ready, and their positions in places.
type batch struct {
	cmds    []engine.Command
	calls   []*command
	writes  bool // at least one command writes
	last    int  // the number of commands up to the last one that writes
	replies engine.Replies

	tracked []string // keys that the batch reads for a client with CLIENT TRACKING
	reads   int      // commands whose reply may have any size
	largest int      // estimated bytes of the largest reply; 0 = unknown

	ready  []byte
	places []place
	placed int // places whose replies are merged
}

// place is the position of ready[..to]: before the reply of cmds[at].
type place struct{ at, to int }

// add appends a data command.
func (b *batch) add(call *command, cmd engine.Command, writes bool) {
	b.cmds = append(b.cmds, cmd)
	b.calls = append(b.calls, call)
	if writes {
		b.writes = true
		b.last = len(b.cmds)
	} else {
		b.reads++
	}
}

// full reports whether the batch should run before another command is added. The size of
// the latest replies limits the number of reads, so that a pipeline of reads of large
// values does not fill the memory.
func (b *batch) full() bool {
	return len(b.cmds) >= maxBatch || b.reads >= b.maxReads()
}

func (b *batch) maxReads() int {
	if b.largest == 0 {
		return firstReads
	}
	return max(1, maxBatchOut/b.largest)
}

// updateLargest updates the estimated size of replies. It falls by half with each batch of
// smaller ones.
func (b *batch) updateLargest() {
	b.largest /= 2
	from := 0
	for _, to := range b.replies.Ends {
		b.largest = max(b.largest, to-from)
		from = to
	}
}

func (b *batch) reset() {
	clear(b.cmds)
	b.cmds, b.calls, b.writes, b.last, b.reads = b.cmds[:0], b.calls[:0], false, 0, 0
	clear(b.tracked)
	b.tracked = b.tracked[:0]
	b.ready, b.places, b.placed = b.ready[:0], b.places[:0], 0
	if cap(b.replies.Buf) > keptOut {
		b.replies.Buf = nil
	}
}

var errFewReplies = errors.New("ERR internal: the store returned too few replies")

// flush runs the batch and appends its replies to c.Out. Reads after the last write whose
// replies are large run again, one by one.
func (c *conn) flush() {
	b := &c.batch
	if len(b.cmds) == 0 {
		return
	}
	c.awaitPauseOf(b.cmds, b.writes)
	c.tracker.Begin(b.tracked)
	start := time.Now()
	b.replies.Reset()
	b.replies.ReadLimit = smallReplies
	var took time.Duration
	if c.expectsLarge() {
		b.replies.Cut = true
	} else {
		err := c.runCommands(b.cmds, &b.replies)
		took = time.Since(start)
		if err != nil {
			c.failBatch(resp.ErrorText(err))
		}
	}
	c.finishBatch(start, took)
}

// finishBatch appends the replies of the batch to c.Out.
func (c *conn) finishBatch(start time.Time, took time.Duration) {
	b := &c.batch
	if b.replies.Cut && b.last < len(b.cmds) {
		took += c.readLarge()
	} else {
		c.countReplies(took)
		b.updateLargest()
		c.merge()
	}
	c.noteSlowBatch(start, took)
	b.reset()
}

// runCommands runs commands of the batch and appends their replies to out.
func (c *conn) runCommands(cmds []engine.Command, out *engine.Replies) error {
	c.srv.running.Add(1)
	defer c.srv.running.Add(-1)
	before := out.Len()
	var err error
	if c.ReadOnly && !c.batch.writes {
		err = c.srv.cfg.Store.ReadLocal(cmds, out)
	} else {
		err = c.srv.runInStore(c.ctx, cmds, out)
	}
	if err == nil && out.Len()-before != len(cmds) {
		err = errFewReplies
	}
	return err
}

// failBatch makes text the reply to every command of the batch.
func (c *conn) failBatch(text string) {
	b := &c.batch
	b.replies.Reset()
	for range b.cmds {
		b.replies.Buf = resp.AppendError(b.replies.Buf, text)
		b.replies.End()
	}
}

// runInStore runs commands in the store. If a command adds an element that a blocked client is waiting
// for, that client is served in the same log entry.
func (s *Server) runInStore(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	if s.blocking.BlockedPops() == 0 {
		return s.cfg.Store.Do(ctx, cmds, out)
	}
	return s.blocking.DoAndServe(ctx, cmds, out)
}

// countReplies counts calls, errors and times. The commands of a batch run together, so each
// gets an equal part of the time.
func (c *conn) countReplies(took time.Duration) {
	b := &c.batch
	each := took / time.Duration(max(1, b.replies.Len()))
	for i := range b.replies.Ends {
		c.countReply(b.calls[i], b.replies.At(i), each)
	}
	c.srv.stats.commands.Add(int64(b.replies.Len()))
}

func (c *conn) countReply(call *command, reply []byte, took time.Duration) {
	call.ran(took)
	if len(reply) > 0 && reply[0] == '-' {
		call.failed.Add(1)
		c.srv.stats.countError(string(reply[1:]))
	}
}

// merge appends the replies of the batch to c.Out, with those of ready at their places.
// Without any, and if c.Out is empty, it swaps the buffers instead of copying.
func (c *conn) merge() {
	b := &c.batch
	if len(b.places) == 0 && len(c.Out) == 0 {
		c.Out, b.replies.Buf = b.replies.Buf, c.Out
		return
	}
	from := 0
	for b.placed < len(b.places) {
		at, to := b.places[b.placed].at, 0
		if at > 0 {
			to = b.replies.Ends[at-1]
		}
		c.Out = append(c.Out, b.replies.Buf[from:to]...)
		c.mergeReady(at)
		from = to
	}
	c.Out = append(c.Out, b.replies.Buf[from:]...)
}

// mergeReady appends those replies of ready that come before the reply to a command.
func (c *conn) mergeReady(command int) {
	b := &c.batch
	from := 0
	if b.placed > 0 {
		from = b.places[b.placed-1].to
	}
	for ; b.placed < len(b.places) && b.places[b.placed].at <= command; b.placed++ {
		to := b.places[b.placed].to
		c.Out = append(c.Out, b.ready[from:to]...)
		from = to
	}
}
