package ratelimit

import (
	"encoding/binary"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pingd/proxy/balance"
)

// Client identifies a client.
type Client uint64

// ClientOf returns the client at addr.
func ClientOf(addr netip.Addr) Client {
	addr = addr.Unmap()
	if addr.Is4() {
		b := addr.As4()
		return Client(binary.BigEndian.Uint32(b[:])) // no real IPv6 network has 32 leading zero bits
	}
	b := addr.As16()
	return Client(binary.BigEndian.Uint64(b[:8]))
}

const (
	entriesPerSet = 8
	numSets       = 1 << 13

	// maxDebtInBuckets limits the debt that reports from other proxies can cause, as a multiple of
	// the burst.
	maxDebtInBuckets = 10

	// MaxReported is the largest number of clients that Drain returns.
	MaxReported = 512
)

// Limiter holds the clients whose buckets are not full. Create it with NewLimiter. It is
// safe for concurrent use.
type Limiter struct {
	rate            Rate
	seed            uint64
	sets            []set
	period          atomic.Uint32 // number of calls to Drain
	reportThreshold atomic.Uint32 // requests per period at which a client is reported

	mu   sync.Mutex
	busy []Client // clients that reached reportThreshold in this period; protected by mu
}

// set holds the entries of the clients that hash to it.
type set struct {
	mu      sync.Mutex
	entries [entriesPerSet]entry
}

// entry is the token bucket of one client.
type entry struct {
	key    Client
	fullAt time.Duration // when the bucket will be full again; 0 if the entry is unused
	period uint32        // the value of Limiter.period at the last request
	used   uint32        // requests in that period
}

// NewLimiter returns an empty Limiter. A random seed makes it unpredictable which clients share a
// set. For drainInterval and proxies, see SetSharing.
func NewLimiter(rate Rate, seed uint64, drainInterval time.Duration, proxies int) *Limiter {
	l := &Limiter{rate: rate, seed: seed, sets: make([]set, numSets)}
	l.SetSharing(drainInterval, proxies)
	return l
}

// SetSharing tells the Limiter the time between two calls of Drain and the number of proxies that
// share the limit. Drain reports a client that uses more than half of this proxy's share of the
// rate.
func (l *Limiter) SetSharing(drainInterval time.Duration, proxies int) {
	halfShareEvery := l.rate.Every * time.Duration(2*max(proxies, 1)) // time between requests at that rate
	l.reportThreshold.Store(uint32(max(1, drainInterval/halfShareEvery)))
}

// Take counts a request of client at now, the time since any fixed start. It returns 0 if
// the request is allowed, otherwise the time until one would be.
func (l *Limiter) Take(client Client, now time.Duration) (wait time.Duration) {
	s := l.setFor(client)
	s.mu.Lock()
	e := s.findOrInsert(client)
	// The request adds Every to the client's debt. It is allowed if the debt then does not exceed
	// the debt of an empty bucket.
	fullAt := max(e.fullAt, now) + l.rate.Every
	wait = fullAt - now - l.rate.maxDebt()
	if wait > 0 {
		s.mu.Unlock()
		return wait
	}
	e.fullAt = fullAt
	if p := l.period.Load(); e.period != p {
		e.period, e.used = p, 0
	}
	e.used++
	becameBusy := e.used == l.reportThreshold.Load()
	s.mu.Unlock()
	if becameBusy {
		l.mu.Lock()
		if len(l.busy) < MaxReported {
			l.busy = append(l.busy, client)
		}
		l.mu.Unlock()
	}
	return 0
}

// Wait returns the same delay as Take, but does not count a request.
func (l *Limiter) Wait(client Client, now time.Duration) (wait time.Duration) {
	s := l.setFor(client)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.entries {
		if e := &s.entries[i]; e.key == client {
			return max(0, max(e.fullAt, now)+l.rate.Every-now-l.rate.maxDebt())
		}
	}
	return 0
}

// Charge counts n requests that another proxy admitted.
func (l *Limiter) Charge(client Client, n int, now time.Duration) {
	s := l.setFor(client)
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.findOrInsert(client)
	// The debt may exceed that of an empty bucket, because the requests at all proxies count. The
	// limit protects against absurd reports.
	n = min(n, maxDebtInBuckets*l.rate.Burst)
	e.fullAt = min(max(e.fullAt, now)+l.rate.Every*time.Duration(n), now+maxDebtInBuckets*l.rate.maxDebt())
}

// Usage is the number of admitted requests of one client.
type Usage struct {
	Client Client
	Count  uint32
}

// Drain returns the clients that were busy since the last call, with their request counts, and
// starts a new period.
func (l *Limiter) Drain() []Usage {
	l.mu.Lock()
	busy := l.busy
	l.busy = nil
	l.mu.Unlock()
	uses := make([]Usage, 0, len(busy))
	period := l.period.Add(1) - 1
	for _, client := range busy {
		s := l.setFor(client)
		s.mu.Lock()
		if e := s.findOrInsert(client); e.period == period && e.used > 0 {
			uses = append(uses, Usage{Client: client, Count: e.used})
			e.used = 0
		}
		s.mu.Unlock()
	}
	return uses
}

func (l *Limiter) setFor(client Client) *set {
	return &l.sets[balance.Mix(uint64(client)^l.seed)%numSets]
}

// findOrInsert returns the entry of client. If there is none, it replaces the entry with the least
// debt.
func (s *set) findOrInsert(client Client) *entry {
	least := &s.entries[0]
	for i := range s.entries {
		e := &s.entries[i]
		if e.key == client && e.fullAt > 0 {
			return e
		}
		if e.fullAt < least.fullAt {
			least = e
		}
	}
	*least = entry{key: client}
	return least
}
