package counter

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"pingd/kv/backoff"
)

// Limits for slow and idle clients.
const (
	readHeaderTimeout = 5 * time.Second
	idleTimeout       = 75 * time.Second // longer than a proxy keeps an idle connection
)

// Bounds of the interval between two sweeps, which is a twentieth of VisitTimeout.
const (
	sweepMin = 5 * time.Millisecond
	sweepMax = 250 * time.Millisecond
)

// conns is the set of open connections.
type conns struct {
	mu  sync.Mutex
	all map[*conn]struct{}
}

// add adds c and returns how many connections there are.
func (s *conns) add(c *conn) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[c] = struct{}{}
	return len(s.all)
}

func (s *conns) remove(c *conn) {
	s.mu.Lock()
	delete(s.all, c)
	s.mu.Unlock()
}

// snapshot appends all connections to list.
func (s *conns) snapshot(snapshot []*conn) []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.all {
		snapshot = append(snapshot, c)
	}
	return snapshot
}

// accept serves connections until the listener closes. It returns nil after shutdown.
func (c *Counter) accept() error {
	defer close(c.accepted)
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
			c.makeRoom()
		}
		c.serving.Go(cn.serve)
	}
}

// makeRoom closes the connection that has been without a visit for longest: at the latest the new
// one.
func (c *Counter) makeRoom() {
	var idlest *conn
	since := c.now() + 1
	for _, cn := range c.conns.snapshot(nil) {
		cn.mu.Lock()
		if !cn.busy() && !cn.closed && cn.idle < since {
			idlest, since = cn, cn.idle
		}
		cn.mu.Unlock()
	}
	if idlest != nil {
		idlest.mu.Lock()
		if !idlest.busy() {
			idlest.cut()
		}
		idlest.mu.Unlock()
	}
}

// sweep applies the time limits to all connections until ctx ends.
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
			cn.sweep(c.now())
		}
		clear(list)
	}
}

// shutdown closes the listener and waits for requests under way until ctx ends, then closes
// the remaining connections. Connections without any request yet have Grace to send one.
func (c *Counter) shutdown(ctx context.Context) error {
	close(c.closing)
	_ = c.listener.Close()
	<-c.accepted
	silent := c.now() + c.cfg.Grace
	delays := backoff.Exponential{Min: time.Millisecond, Max: 50 * time.Millisecond}
	for {
		list := c.conns.snapshot(nil)
		if len(list) == 0 {
			return nil
		}
		for _, cn := range list {
			cn.release(c.now() >= silent)
		}
		if !backoff.Sleep(ctx, delays.Next()) {
			c.cutAll()
			return fmt.Errorf("%d connections: %w", len(list), context.Cause(ctx))
		}
	}
}

func (c *Counter) cutAll() {
	for _, cn := range c.conns.snapshot(nil) {
		cn.mu.Lock()
		cn.cut()
		cn.mu.Unlock()
	}
}

// now returns the time since the counter was created.
func (c *Counter) now() time.Duration { return time.Since(c.started) }

// writeTimeout bounds writing to a client that does not read.
func (c *Counter) writeTimeout() time.Duration { return 2*c.cfg.VisitTimeout + readHeaderTimeout }

// date returns the current time for the Date field (RFC 9110, section 6.6.1). Its text is
// cached for a second.
func (c *Counter) date() string {
	now := time.Now()
	if d := c.dated.Load(); d != nil && d.second == now.Unix() {
		return d.text
	}
	d := &date{second: now.Unix(), text: now.UTC().Format(http.TimeFormat)}
	c.dated.Store(d)
	return d.text
}

// date is a second and its text.
type date struct {
	second int64
	text   string
}
