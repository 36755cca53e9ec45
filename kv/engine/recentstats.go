package engine

import (
	"sync"
	"time"
)

// statsWait is how long RecentStats waits for the store's lock.
const statsWait = 500 * time.Millisecond

// statsCache holds the last result of RecentStats.
type statsCache struct {
	mu      sync.Mutex
	last    Stats
	reading *statsRead // nil unless a goroutine is waiting for the store's lock
}

// statsRead is one call of Stats on behalf of RecentStats.
type statsRead struct {
	deadline time.Time     // callers stop waiting for the result at this time
	done     chan struct{} // closed when statsCache.last has its result
}

// RecentStats is like Stats for status pages and metrics, which must respond while a long entry
// keeps the store locked. If the lock is not free within statsWait, it returns the previous result.
func (e *Engine) RecentStats() Stats { return e.recent.get(e.Stats) }

// get returns the result of readStats, or the last result if that takes longer than statsWait.
func (c *statsCache) get(readStats func() Stats) Stats {
	c.mu.Lock()
	if c.reading == nil {
		read := &statsRead{deadline: time.Now().Add(statsWait), done: make(chan struct{})}
		c.reading = read
		go func() {
			stats := readStats()
			c.mu.Lock()
			defer c.mu.Unlock()
			c.last, c.reading = stats, nil
			close(read.done)
		}()
	}
	read := c.reading
	c.mu.Unlock()

	timeout := time.NewTimer(time.Until(read.deadline))
	defer timeout.Stop()
	select {
	case <-read.done:
	case <-timeout.C:
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

// WaitsForRead reports whether Apply is waiting for the store's lock, which a read holds.
func (e *Engine) WaitsForRead() bool { return e.waitsForRead.Load() }
