package perconn

import (
	"maps"
	"slices"

	"pingd/proxy/exchange"
)

// waitReason says what the proxy is waiting for a client to do.
type waitReason uint8

const (
	notWaiting    waitReason = iota
	waitHandshake            // complete the PROXY protocol header or the TLS handshake
	waitHeaders              // send the rest of the request headers
	waitBody                 // send more of the request body
	waitWrite                // read the response, so that a write can complete
)

// setWaitReason records what the proxy is waiting for the client to do.
func (c *client) setWaitReason(reason waitReason) {
	c.mu.Lock()
	if c.waitingFor != reason {
		c.waitingFor, c.roundsWaited = reason, 0
	}
	c.mu.Unlock()
}

// runEvictionRound ends the connections and streams that are idle or very slow. The Gate calls it
// repeatedly while other clients are waiting for slots.
func (e *Engine) runEvictionRound() {
	e.eachClient((*client).evictIfSlow)
	e.mu.Lock()
	multiplexed := slices.Collect(maps.Keys(e.multiplexed))
	e.mu.Unlock()
	for _, slots := range multiplexed {
		slots.each((*client).evictIfSlow)
		slots.evictIfIdle()
	}
}

// evictIfIdle shuts down an HTTP/2 or HTTP/3 connection that has had no request for several rounds.
func (slots *streamSlots) evictIfIdle() {
	if slots.active.Load() > 0 {
		slots.idleRounds = 0
		return
	}
	slots.idleRounds++
	if slots.idleRounds > exchange.IdleEvictionRounds {
		slots.mu.Lock()
		shutdown := slots.shutdown
		slots.mu.Unlock()
		shutdown()
	}
}

// evictIfSlow ends the client if the proxy has been waiting for it for too many rounds, or if its
// upload is too slow.
func (c *client) evictIfSlow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.betweenRequests && c.waitingFor == notWaiting {
		c.roundsWaited = 0
		return
	}
	if c.waitingFor == waitBody {
		// The helper goroutine is blocked in a read without holding machineMu. It needs c.mu to
		// continue, so the request cannot end while the machine is being examined.
		if c.machineMu.TryLock() {
			c.updateTime()
			slow := c.machine.ClientTooSlow()
			c.machineMu.Unlock()
			if slow {
				c.conn.Abort()
			}
		}
		return
	}
	limit := exchange.IdleEvictionRounds
	if c.waitingFor == waitWrite {
		limit = exchange.WriteEvictionRounds
	}
	c.roundsWaited++
	if c.roundsWaited <= limit {
		return
	}
	if c.betweenRequests || c.waitingFor == waitHeaders {
		c.conn.Interrupt() // the client's goroutine closes the connection, after a 408 if a request has begun
	} else {
		c.conn.Abort()
	}
}
