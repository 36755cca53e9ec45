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

// replyMemory limits the total size of the replies that clients have not read yet.
//
// The size of a reply is known only after it has been built, so large replies are built one at a
// time: a client waits for its turn, and then until the total is below the limit. Batches whose
// replies fit into maxUnchargedReplies never wait.
type replyMemory struct {
	limit        atomic.Int64
	defaultLimit int64         // the limit unless maxmemory-clients is set
	stallTimeout time.Duration // how long a client may make no progress while another client needs memory
	unread       atomic.Int64  // total bytes of unread output, counting only buffers above maxReusedBuffer
	turn         chan struct{} // semaphore of capacity 1, held while a large reply is built
	freed        chan struct{} // capacity 1; signals that unread has decreased
}

const (
	// maxUnchargedReplies is how many bytes the replies of a batch may have without waiting for a
	// turn.
	maxUnchargedReplies = 1 << 20
	// The default limit is maxReplyMemory or an eighth of the process's memory, whichever is less.
	// Replies, messages and large commands may each use that much.
	maxReplyMemory     = 256 << 20
	replyMemoryDivisor = 8
	// stallChecksPerTimeout is how often, per stallTimeout, a client that waits for memory looks for
	// stalled clients.
	stallChecksPerTimeout = 20
)

func newReplyMemory(memory int64) *replyMemory {
	m := &replyMemory{defaultLimit: maxReplyMemory, stallTimeout: 2 * time.Second, turn: make(chan struct{}, 1), freed: make(chan struct{}, 1)}
	if memory > 0 {
		m.defaultLimit = min(m.defaultLimit, memory/replyMemoryDivisor)
	}
	m.limit.Store(m.defaultLimit)
	return m
}

// awaitTurn waits until the caller may build a large reply. The caller must call end afterwards.
// While memory is short, awaitTurn regularly calls closeStalled to disconnect clients that do not
// read. It fails if ctx is done.
func (m *replyMemory) awaitTurn(ctx context.Context, closeStalled func()) (end func(), err error) {
	select {
	case m.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	end = func() { <-m.turn }
	if m.unread.Load() < m.limit.Load() {
		return end, nil
	}
	stallCheck := time.NewTicker(m.stallTimeout / stallChecksPerTimeout)
	defer stallCheck.Stop()
	for m.unread.Load() >= m.limit.Load() {
		select {
		case <-m.freed:
		case <-stallCheck.C:
			closeStalled()
		case <-ctx.Done():
			end()
			return nil, context.Cause(ctx)
		}
	}
	return end, nil
}

func (m *replyMemory) release(n int64) {
	m.unread.Add(-n)
	select {
	case m.freed <- struct{}{}:
	default:
	}
}

// closeStalledReaders closes the connections of clients that have stopped reading a large reply.
func (s *Server) closeStalledReaders() {
	for _, other := range s.clients.All() {
		c, ok := other.(*conn)
		if !ok {
			continue
		}
		unread := c.unreadBytes.Load()
		if unread == 0 || c.Info().NoEvict {
			continue
		}
		if time.Since(time.Unix(0, c.lastWriteProgress.Load())) > s.replies.stallTimeout {
			c.Cut(fmt.Sprintf("client has not read its replies (%d MB) for %v, and others need the memory", unread>>20, s.replies.stallTimeout))
		}
	}
}

// expectsLargeReplies reports whether the batch consists of reads that are likely to have large
// replies. If this node runs the reads itself, Replies.ReadLimit stops them in time. A follower
// that may forward the reads to the leader first tries them on its own data.
func (c *conn) expectsLargeReplies() bool {
	b := &c.batch
	if b.writes {
		return false
	}
	if b.largestReply > maxUnchargedReplies {
		return true
	}
	if c.ReadOnly || c.srv.cfg.Store.IsLeader() {
		return false
	}
	preview := engine.Replies{Buf: b.replies.Buf[:0], ReadLimit: maxUnchargedReplies}
	c.srv.cfg.Store.Engine().Read(time.Now().UnixMilli(), b.cmds, &preview)
	return preview.Cut // the replies exceeded ReadLimit
}

// runLargeReads runs the reads that follow the last write of the batch one by one, each in a turn
// of replyMemory, and writes their replies. It returns the time that the reads took.
func (c *conn) runLargeReads() (took time.Duration) {
	b := &c.batch
	// Keep the replies up to the last write, which must not run again.
	b.replies.Ends = b.replies.Ends[:b.writeEnd]
	c.countReplies(0)
	for i := range b.writeEnd {
		c.mergeEarlyReplies(i)
		c.Out = append(c.Out, b.replies.At(i)...)
	}
	b.replies.Reset()
	for i := b.writeEnd; i < len(b.cmds); i++ {
		c.mergeEarlyReplies(i)
		var reply engine.Replies
		end, err := c.srv.replies.awaitTurn(c.ctx, c.srv.closeStalledReaders)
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
		c.chargeUnread(len(reply.Buf))
		if end != nil {
			end()
		}
		elapsed := time.Since(start)
		took += elapsed
		c.countReply(b.calls[i], reply.Buf, elapsed)
		c.srv.stats.commands.Add(1)
		b.largestReply = max(b.largestReply/2, len(reply.Buf))
		c.quit = c.sendLargeReply(reply.Buf) != nil
		if c.quit {
			break
		}
	}
	c.mergeEarlyReplies(len(b.cmds))
	return took
}

// sendLargeReply writes the buffered replies and then reply. If they are small enough together, it
// only appends reply to the buffer.
func (c *conn) sendLargeReply(reply []byte) error {
	if c.Mode != session.ReplyOn { // after CLIENT REPLY OFF or SKIP
		c.Out = c.Out[:0]
		c.releaseUnread()
		return nil
	}
	if len(c.Out)+len(reply) <= maxPassReplyBytes {
		c.Out = append(c.Out, reply...)
		c.releaseUnread()
		return nil
	}
	if len(c.Out) > 0 {
		if err := c.output.Write(c.Out); err != nil {
			return err
		}
	}
	c.Out = reply
	return c.writeOutput()
}

// chargeUnread charges replyMemory with the replies in c.Out plus the given number of bytes, until
// releaseUnread is called. Small amounts are not charged.
func (c *conn) chargeUnread(more int) {
	n := int64(len(c.Out) + more)
	if before := c.unreadBytes.Load(); n > before && n > maxReusedBuffer {
		c.lastWriteProgress.Store(time.Now().UnixNano())
		c.unreadBytes.Store(n)
		c.srv.replies.unread.Add(n - before)
	}
}

// releaseUnread returns the connection's share of replyMemory after its output has been written.
func (c *conn) releaseUnread() {
	if n := c.unreadBytes.Load(); n > 0 {
		c.unreadBytes.Store(0)
		c.srv.replies.release(n)
	}
}
