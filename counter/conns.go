package counter

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"pingd/kv/backoff"
)

// Timeouts for slow and idle clients.
const (
	readHeaderTimeout = 5 * time.Second
	idleTimeout       = 75 * time.Second // longer than a proxy keeps an idle connection
)

// The interval between sweeps is a twentieth of VisitTimeout, within these bounds.
const (
	sweepMin = 5 * time.Millisecond
	sweepMax = 250 * time.Millisecond
)

// connSet is the set of open connections.
type connSet struct {
	mu  sync.Mutex
	all map[*conn]struct{}
}

// add adds c and returns the number of connections.
func (s *connSet) add(c *conn) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[c] = struct{}{}
	return len(s.all)
}

func (s *connSet) remove(c *conn) {
	s.mu.Lock()
	delete(s.all, c)
	s.mu.Unlock()
}

// snapshot appends all connections to list and returns the result.
func (s *connSet) snapshot(list []*conn) []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.all {
		list = append(list, c)
	}
	return list
}

// accept serves connections until the listener closes. It returns nil after shutdown.
func (c *Counter) accept() error {
	defer close(c.acceptDone)
	for {
		nc, err := c.listener.Accept()
		if err != nil {
			select {
			case <-c.closing:
				return nil
			default:
				return fmt.Errorf("serve %s: %w", c.listener.Addr(), err)
			}
		}
		cn := newConn(c, nc)
		if c.conns.add(cn) > c.cfg.MaxConns {
			c.closeIdlest()
		}
		c.serving.Go(cn.serve)
	}
}

// closeIdlest closes the connection that has been idle longest. If all other connections are busy,
// it closes the connection that was just accepted.
func (c *Counter) closeIdlest() {
	var idlest *conn
	since := c.now() + 1 // later than the idleSince of any connection
	for _, cn := range c.conns.snapshot(nil) {
		cn.mu.Lock()
		if !cn.busy() && !cn.closed && cn.idleSince < since {
			idlest, since = cn, cn.idleSince
		}
		cn.mu.Unlock()
	}
	if idlest != nil {
		idlest.mu.Lock()
		if !idlest.busy() {
			idlest.closeLocked()
		}
		idlest.mu.Unlock()
	}
}

// sweep periodically enforces the timeouts of all connections until ctx is done.
func (c *Counter) sweep(ctx context.Context) {
	var list []*conn
	tick := time.NewTicker(min(max(c.cfg.VisitTimeout/20, sweepMin), sweepMax))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		list = c.conns.snapshot(list[:0])
		for _, cn := range list {
			cn.enforceTimeouts(c.now())
		}
		clear(list)
	}
}

// shutdown closes the listener and waits for requests in flight. When ctx is done, it closes the
// remaining connections. A connection that has not sent anything yet gets the period Grace to send
// its request.
func (c *Counter) shutdown(ctx context.Context) error {
	close(c.closing)
	_ = c.listener.Close()
	<-c.acceptDone
	graceEnd := c.now() + c.cfg.Grace
	delays := backoff.Exponential{Min: time.Millisecond, Max: 50 * time.Millisecond}
	for {
		list := c.conns.snapshot(nil)
		if len(list) == 0 {
			return nil
		}
		for _, cn := range list {
			cn.closeIfIdle(c.now() >= graceEnd)
		}
		if !backoff.Sleep(ctx, delays.Next()) {
			c.closeAll()
			return fmt.Errorf("%d connections: %w", len(list), context.Cause(ctx))
		}
	}
}

func (c *Counter) closeAll() {
	for _, cn := range c.conns.snapshot(nil) {
		cn.mu.Lock()
		cn.closeLocked()
		cn.mu.Unlock()
	}
}

// now returns the time since the counter was created.
func (c *Counter) now() time.Duration { return time.Since(c.started) }

// writeTimeout limits a write to a client that does not read.
func (c *Counter) writeTimeout() time.Duration { return 2*c.cfg.VisitTimeout + readHeaderTimeout }

// date returns the current time for the Date header (RFC 9110, section 6.6.1). The text is cached
// for a second.
func (c *Counter) date() string {
	now := time.Now()
	if d := c.dateCache.Load(); d != nil && d.second == now.Unix() {
		return d.text
	}
	d := &cachedDate{second: now.Unix(), text: now.UTC().Format(http.TimeFormat)}
	c.dateCache.Store(d)
	return d.text
}

// cachedDate is the Date header for one second of Unix time.
type cachedDate struct {
	second int64
	text   string
}
