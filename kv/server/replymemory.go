package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
	"pingd/kv/resp"
	"pingd/kv/resp/session"
)

// replyMemory bounds what the replies that clients have yet to read take together. A client
// whose next reply is large waits until there is room, and then until its turn: such replies
// are made one at a time. Small ones, at most smallReplies for each client, never wait.
type replyMemory struct {
	limit  atomic.Int64
	normal int64         // limit unless the setting maxmemory-clients has one
	stall  time.Duration // for which a client may read nothing while another one needs room
	unread atomic.Int64  // bytes of replies above keptOut
	turn   chan struct{} // of capacity 1: held while a large reply is made
	freed  chan struct{} // of capacity 1: unread has fallen
}

const (
	// smallReplies is how many bytes the replies of a batch may have without a turn.
	smallReplies = 1 << 20
	// maxReplyMemory is the normal limit, replyShare its part of the process's memory if that is
	// less: replies, messages for subscribers and large commands may each take as much.
	maxReplyMemory = 256 << 20
	replyShare     = 8
)

func newReplyMemory(memory int64) *replyMemory {
	m := &replyMemory{normal: maxReplyMemory, stall: 2 * time.Second, turn: make(chan struct{}, 1), freed: make(chan struct{}, 1)}
	if memory > 0 {
		m.normal = min(m.normal, memory/replyShare)
	}
	m.limit.Store(m.normal)
	return m
}

// begin waits for room and for the turn to make a large reply. end ends the turn. It fails
// with ctx. While it waits it calls stalled from time to time, which closes connections of
// clients that do not read.
func (m *replyMemory) begin(ctx context.Context, stalled func()) (end func(), err error) {
	select {
	case m.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	end = func() { <-m.turn }
	if m.unread.Load() < m.limit.Load() {
		return end, nil
	}
	look := time.NewTicker(m.stall / 20)
	defer look.Stop()
	for m.unread.Load() >= m.limit.Load() {
		select {
		case <-m.freed:
		case <-look.C:
			stalled()
		case <-ctx.Done():
			end()
			return nil, context.Cause(ctx)
		}
	}
	return end, nil
}

func (m *replyMemory) free(n int64) {
	m.unread.Add(-n)
	select {
	case m.freed <- struct{}{}:
	default:
	}
}

// closeStalled closes connections whose clients leave large replies unread.
func (s *Server) closeStalled() {
	for _, other := range s.clients.All() {
		c, ok := other.(*conn)
		if !ok {
			continue
		}
		unread := c.unread.Load()
		if unread > 0 && !c.Info().NoEvict && time.Since(time.Unix(0, c.progress.Load())) > s.replies.stall {
			c.Cut(fmt.Sprintf("client has not read its replies (%d MB) for %v, and others need the memory", unread>>20, s.replies.stall))
		}
	}
}

// expectsLarge reports whether a batch of reads has large replies, as far as that can be known
// before they are made: on the node that leads they have a limit instead.
func (c *conn) expectsLarge() bool {
	b := &c.batch
	if b.writes || b.largest > smallReplies {
		return !b.writes
	}
	if c.ReadOnly || c.srv.cfg.Store.IsLeader() {
		return false
	}
	preview := engine.Replies{Buf: b.replies.Buf[:0], ReadLimit: smallReplies}
	c.srv.cfg.Store.Engine().Read(time.Now().UnixMilli(), b.cmds, &preview)
	return preview.Cut
}

// readLarge runs the reads after the last write of the batch one by one, each in its turn, and
// writes their replies.
func (c *conn) readLarge() (took time.Duration) {
	b := &c.batch
	b.replies.Ends = b.replies.Ends[:b.last]
	c.countReplies(0)
	for i := range b.last {
		c.mergeReady(i)
		c.Out = append(c.Out, b.replies.At(i)...)
	}
	b.replies.Reset()
	for i := b.last; i < len(b.cmds); i++ {
		c.mergeReady(i)
		var reply engine.Replies
		end, err := c.srv.replies.begin(c.ctx, c.srv.closeStalled)
		start := time.Now()
		if c.closing.Load() {
			err = errClosing
		}
		if err == nil {
			err = c.runCommands(b.cmds[i:i+1], &reply)
		}
		if err != nil {
			reply.Buf = resp.AppendError(nil, resp.ErrorText(err))
		}
		c.countUnread(len(reply.Buf))
		if end != nil {
			end()
		}
		each := time.Since(start)
		took += each
		c.countReply(b.calls[i], reply.Buf, each)
		c.srv.stats.commands.Add(1)
		b.largest = max(b.largest/2, len(reply.Buf))
		if c.quit = c.sendLarge(reply.Buf) != nil; c.quit {
			break
		}
	}
	c.mergeReady(len(b.cmds))
	return took
}

// sendLarge writes the replies so far and then another one, or adds that to them if all are
// small.
func (c *conn) sendLarge(reply []byte) error {
	if c.Mode != session.ReplyOn { // not wanted
		c.Out = c.Out[:0]
		c.countRead()
		return nil
	}
	if len(c.Out)+len(reply) <= maxPassOut {
		c.Out = append(c.Out, reply...)
		c.countRead()
		return nil
	}
	if len(c.Out) > 0 {
		if err := c.output.Write(c.Out); err != nil {
			return err
		}
	}
	c.Out = reply
	return c.write()
}

// countUnread counts the replies in c.Out, and more bytes that follow, until they are written.
func (c *conn) countUnread(more int) {
	n := int64(len(c.Out) + more)
	if before := c.unread.Load(); n > before && n > keptOut {
		c.progress.Store(time.Now().UnixNano())
		c.unread.Store(n)
		c.srv.replies.unread.Add(n - before)
	}
}

// countRead ends what countUnread began.
func (c *conn) countRead() {
	if n := c.unread.Load(); n > 0 {
		c.unread.Store(0)
		c.srv.replies.free(n)
	}
}
