package perconn

import (
	"maps"
	"slices"

	"pingd/proxy/exchange"
)

// awaited is what a client is to do before its request can go on.
type awaited uint8

const (
	nothing   awaited = iota
	handshake         // before or in its TLS handshake
	head              // a head is to go on
	more              // to send more of a body
	taking            // to take what has been written
)

// awaits records what the client is to do.
func (c *client) awaits(a awaited) {
	c.mu.Lock()
	if c.awaited != a {
		c.awaited, c.dawdled = a, 0
	}
	c.mu.Unlock()
}

// makeRoom ends the connections and streams that do next to nothing with their slots, which others
// wait for.
func (e *Engine) makeRoom() {
	e.each((*client).makeRoom)
	e.mu.Lock()
	lanes := slices.Collect(maps.Keys(e.lanes))
	e.mu.Unlock()
	for _, l := range lanes {
		l.each((*client).makeRoom)
		l.makeRoom()
	}
}

// makeRoom ends a connection that has been without a request.
func (l *lane) makeRoom() {
	if l.under.Load() > 0 {
		l.dawdled = 0
		return
	}
	if l.dawdled++; l.dawdled > exchange.IdleEvictionRounds {
		l.mu.Lock()
		leave := l.leave
		l.mu.Unlock()
		leave()
	}
}

func (c *client) makeRoom() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.waiting && c.awaited == nothing {
		c.dawdled = 0
		return
	}
	if c.awaited == more { // the upload waits, without the lock, and cannot end before c.mu is free
		if c.state.TryLock() {
			c.now()
			slow := c.m.ClientTooSlow()
			c.state.Unlock()
			if slow {
				c.conn.Abort()
			}
		}
		return
	}
	limit := exchange.IdleEvictionRounds
	if c.awaited == taking {
		limit = exchange.WriteEvictionRounds
	}
	if c.dawdled++; c.dawdled <= limit {
		return
	}
	if c.waiting || c.awaited == head {
		c.conn.Interrupt()
	} else {
		c.conn.Abort()
	}
}
