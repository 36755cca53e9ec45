package server

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// inputMemory limits the total memory of large commands that have arrived but have not run. Its
// limit is the setting maxmemory-clients, which is stored in Server.replies.limit. To charge a
// connection is to add its bytes to held.
//
// At the limit, the server stops reading from clients that are sending a large command. If all of
// them waited, no command would complete and no memory would be freed. So one client at a time may
// exceed the limit.
type inputMemory struct {
	held      atomic.Int64  // bytes that are charged to all connections
	overdraft chan struct{} // semaphore of capacity 1, held by the client that may exceed the limit
	freed     chan struct{} // capacity 1; signals that held has decreased
}

const (
	maxUnchargedInput = 1 << 20   // input of one pass up to this size is not charged
	inputChunk        = 256 << 10 // bytes of a large command that are read at once
)

func newInputMemory() *inputMemory {
	return &inputMemory{overdraft: make(chan struct{}, 1), freed: make(chan struct{}, 1)}
}

// connInput accounts for the commands that a connection has received but has not run yet.
type connInput struct {
	bytes        int64        // received in the current pass
	hasOverdraft bool         // the connection holds inputMemory.overdraft
	charged      atomic.Int64 // this connection's share of inputMemory.held
	reading      atomic.Bool  // the connection is waiting for the rest of a large command
	lastProgress atomic.Int64 // Unix time in ns at which that wait began
}

// Read reads from the client for the RESP parser, and charges large commands to inputMemory.
func (c *conn) Read(p []byte) (int, error) {
	if lc := c.inLoop.Load(); lc != nil {
		return lc.readAvailable(p)
	}
	in := &c.input
	// While the parser skips an oversized command, it keeps nothing in memory.
	if c.reader.Discards() {
		n, err := c.nc.Read(p)
		c.srv.stats.bytesIn.Add(int64(n))
		return n, err
	}
	if in.bytes > maxUnchargedInput {
		if err := c.awaitInputMemory(); err != nil {
			return 0, err
		}
		p = p[:min(len(p), inputChunk)]
		in.lastProgress.Store(time.Now().UnixNano())
		in.reading.Store(true)
		defer in.reading.Store(false)
	}
	n, err := c.nc.Read(p)
	c.srv.stats.bytesIn.Add(int64(n))
	in.bytes += int64(n)
	if in.bytes > maxUnchargedInput {
		// Charge only the bytes that have not been charged before.
		c.srv.input.held.Add(in.bytes - in.charged.Swap(in.bytes))
	}
	return n, err
}

// awaitInputMemory waits until the connection may receive more of a large command.
func (c *conn) awaitInputMemory() error {
	m, limit := c.srv.input, &c.srv.replies.limit
	if c.input.hasOverdraft || m.held.Load() < limit.Load() {
		return nil
	}
	stallCheck := time.NewTicker(c.srv.replies.stallTimeout / stallChecksPerTimeout)
	defer stallCheck.Stop()
	for m.held.Load() >= limit.Load() {
		select {
		case m.overdraft <- struct{}{}:
			c.input.hasOverdraft = true
			return nil
		case <-m.freed:
		case <-stallCheck.C:
			c.srv.closeStalledSenders()
		case <-c.ctx.Done():
			return context.Cause(c.ctx)
		}
		if c.closing.Load() {
			return io.EOF
		}
	}
	return nil
}

// releaseInput returns the connection's share of inputMemory after its commands have run.
func (c *conn) releaseInput() {
	c.input.bytes = 0
	if n := c.input.charged.Swap(0); n > 0 {
		c.srv.input.held.Add(-n)
		select {
		case c.srv.input.freed <- struct{}{}:
		default:
		}
	}
	if c.input.hasOverdraft {
		c.input.hasOverdraft = false
		<-c.srv.input.overdraft
	}
}

// closeStalledSenders closes the connections of clients that have stopped in the middle of a large
// command, except for clients that have sent CLIENT NO-EVICT.
func (s *Server) closeStalledSenders() {
	for _, other := range s.clients.All() {
		c, ok := other.(*conn)
		if !ok || !c.input.reading.Load() || c.Info().NoEvict {
			continue
		}
		if time.Since(time.Unix(0, c.input.lastProgress.Load())) < s.replies.stallTimeout {
			continue
		}
		c.Cut(fmt.Sprintf("client has sent %d MB of a command and then nothing for %v, and others need the memory",
			c.input.charged.Load()>>20, s.replies.stallTimeout))
	}
}
