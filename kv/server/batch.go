package server

import (
	"context"
	"errors"
	"time"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

// batch collects the data commands for one call of Store.Do.
type batch struct {
	cmds     []engine.Command
	calls    []*command // the table entry of each command, for statistics
	writes   bool       // at least one command writes
	writeEnd int        // index after the last command that writes
	replies  engine.Replies

	tracked      []string // keys that the batch reads for a client with CLIENT TRACKING
	reads        int      // number of reads, whose replies may have any size
	largestReply int      // estimated bytes of the largest reply; 0 if unknown

	// Replies that are known before the batch has run (PONG, QUEUED, errors) wait in earlyReplies.
	// earlyPositions says where each belongs among the replies of the batch.
	earlyReplies   []byte
	earlyPositions []earlyPosition
	earlyMerged    int // number of earlyPositions that have been merged
}

// earlyPosition locates one early reply.
type earlyPosition struct {
	before int // index of the command whose reply follows the early reply
	end    int // offset in batch.earlyReplies at which the early reply ends
}

// add appends a data command.
func (b *batch) add(call *command, cmd engine.Command, writes bool) {
	b.cmds = append(b.cmds, cmd)
	b.calls = append(b.calls, call)
	if writes {
		b.writes = true
		b.writeEnd = len(b.cmds)
	} else {
		b.reads++
	}
}

// full reports whether the batch should run before another command is added. The size of recent
// replies limits the number of reads, so that a pipeline that reads large values does not fill the
// memory.
func (b *batch) full() bool {
	return len(b.cmds) >= maxBatchCommands || b.reads >= b.maxReads()
}

// maxReads returns how many reads fit into a batch, judging by the size of recent replies.
func (b *batch) maxReads() int {
	if b.largestReply == 0 {
		return maxFirstBatchReads
	}
	return max(1, maxBatchReplyBytes/b.largestReply)
}

// updateLargestReply updates the estimated size of replies. The estimate halves with each batch
// whose replies are smaller.
func (b *batch) updateLargestReply() {
	b.largestReply /= 2
	from := 0
	for _, to := range b.replies.Ends {
		b.largestReply = max(b.largestReply, to-from)
		from = to
	}
}

func (b *batch) reset() {
	clear(b.cmds)
	b.cmds, b.calls = b.cmds[:0], b.calls[:0]
	b.writes = false
	b.writeEnd, b.reads = 0, 0
	clear(b.tracked)
	b.tracked = b.tracked[:0]
	b.earlyReplies, b.earlyPositions = b.earlyReplies[:0], b.earlyPositions[:0]
	b.earlyMerged = 0
	if cap(b.replies.Buf) > maxReusedBuffer {
		b.replies.Buf = nil
	}
}

var errMissingReplies = errors.New("ERR internal: the store returned too few replies")

// flushBatch runs the batch and appends its replies to c.Out.
//
// The store stops running reads once their replies exceed ReadLimit, and reports that in
// replies.Cut. finishBatch then runs the reads after the last write again, one by one, within the
// shared budget for large replies (replyMemory).
func (c *conn) flushBatch() {
	b := &c.batch
	if len(b.cmds) == 0 {
		return
	}
	c.awaitPauseFor(b.cmds, b.writes)
	// For CLIENT TRACKING, keys are recorded before they are read, so that no change is missed.
	c.tracker.Begin(b.tracked)
	start := time.Now()
	b.replies.Reset()
	b.replies.ReadLimit = maxUnchargedReplies
	var took time.Duration
	if c.expectsLargeReplies() {
		b.replies.Cut = true // skip the attempt, and go straight to running the reads one by one
	} else {
		err := c.runCommands(b.cmds, &b.replies)
		took = time.Since(start)
		if err != nil {
			c.failBatch(resp.ErrorText(err))
		}
	}
	c.finishBatch(start, took)
}

// finishBatch appends the replies of a batch that has run to c.Out, updates the statistics and
// empties the batch.
func (c *conn) finishBatch(start time.Time, took time.Duration) {
	b := &c.batch
	if b.replies.Cut && b.writeEnd < len(b.cmds) {
		took += c.runLargeReads()
	} else {
		c.countReplies(took)
		b.updateLargestReply()
		c.mergeReplies()
	}
	c.logBatchIfSlow(start, took)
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
		err = errMissingReplies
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

// countReplies updates the statistics of calls, errors and durations. The commands of a batch run
// together, so each is charged an equal share of the time.
func (c *conn) countReplies(took time.Duration) {
	b := &c.batch
	each := took / time.Duration(max(1, b.replies.Len()))
	for i := range b.replies.Ends {
		c.countReply(b.calls[i], b.replies.At(i), each)
	}
	c.srv.stats.commands.Add(int64(b.replies.Len()))
}

func (c *conn) countReply(call *command, reply []byte, took time.Duration) {
	call.recordCall(took)
	if len(reply) > 0 && reply[0] == '-' {
		call.failed.Add(1)
		c.srv.stats.countError(string(reply[1:]))
	}
}

// mergeReplies appends the replies of the batch to c.Out, with the early replies at their
// positions. If there is nothing to merge and c.Out is empty, it swaps the buffers instead of
// copying.
func (c *conn) mergeReplies() {
	b := &c.batch
	if len(b.earlyPositions) == 0 && len(c.Out) == 0 {
		c.Out, b.replies.Buf = b.replies.Buf, c.Out
		return
	}
	from := 0
	for b.earlyMerged < len(b.earlyPositions) {
		// The next early reply belongs before the reply to command number at, which starts at
		// offset to.
		at, to := b.earlyPositions[b.earlyMerged].before, 0
		if at > 0 {
			to = b.replies.Ends[at-1]
		}
		c.Out = append(c.Out, b.replies.Buf[from:to]...)
		c.mergeEarlyReplies(at)
		from = to
	}
	c.Out = append(c.Out, b.replies.Buf[from:]...)
}

// mergeEarlyReplies appends the remaining early replies that precede the reply to the command with
// the given index.
func (c *conn) mergeEarlyReplies(index int) {
	b := &c.batch
	from := 0
	if b.earlyMerged > 0 {
		from = b.earlyPositions[b.earlyMerged-1].end
	}
	for ; b.earlyMerged < len(b.earlyPositions) && b.earlyPositions[b.earlyMerged].before <= index; b.earlyMerged++ {
		to := b.earlyPositions[b.earlyMerged].end
		c.Out = append(c.Out, b.earlyReplies[from:to]...)
		from = to
	}
}
