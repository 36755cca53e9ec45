package lincheck

import (
	"errors"
	"slices"
	"sync"
	"time"
)

// keyRead is a read of an ExpiringKey.
type keyRead struct {
	call, done time.Duration
	exists     bool
}

// ExpiringKey is the history of a key that is set once with a time to live (TTL). The key must
// exist from the end of the SET until one TTL after the start of the SET. It must be gone one TTL
// after the end of the SET, and must never come back. The store's clock must run as fast as the
// clients' clock.
type ExpiringKey struct {
	TTL   time.Duration
	start time.Time

	mu         sync.Mutex
	call, done time.Duration // when the SET was sent, and when its outcome was known
	outcome    Outcome       // of the SET: Answered (it took effect), Refused (it never does) or Unknown
	reads      []keyRead
}

// BeginExpiringKey records that a key is about to be set.
func BeginExpiringKey(start time.Time, ttl time.Duration) *ExpiringKey {
	return &ExpiringKey{TTL: ttl, start: start, call: sinceStart(start)}
}

// End records the outcome of the SET.
func (h *ExpiringKey) End(o Outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.outcome, h.done = o, sinceStart(h.start)
}

// BeginRead returns the time at which a read begins.
func (h *ExpiringKey) BeginRead() time.Duration { return sinceStart(h.start) }

// EndRead records the result of a read that began at the time call.
func (h *ExpiringKey) EndRead(call time.Duration, there bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reads = append(h.reads, keyRead{call: call, done: sinceStart(h.start), exists: there})
}

// Finished reports whether the key must be gone for good.
func (h *ExpiringKey) Finished() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.done > 0 && sinceStart(h.start) > h.done+2*h.TTL
}

// Check lists the violations. The clocks may differ by slack, and the store may take up to late to
// remove an expired key.
func (h *ExpiringKey) Check(slack, late time.Duration) error {
	var bad violations
	byCall := slices.Clone(h.reads)
	slices.SortFunc(byCall, func(a, b keyRead) int { return int(a.call - b.call) })
	seen, gone := time.Duration(-1), time.Duration(-1) // when a client first saw the key, and first saw it gone
	for _, read := range h.reads {
		if read.exists && (seen < 0 || read.done < seen) {
			seen = read.done
		}
	}
	for _, read := range h.reads {
		// A missing key has expired only if it is known to have existed earlier.
		existedBefore := (h.outcome == Answered && read.call > h.done) || (seen >= 0 && read.call > seen)
		if !read.exists && existedBefore && (gone < 0 || read.done < gone) {
			gone = read.done
		}
	}
	for _, read := range byCall {
		switch {
		case read.exists && h.outcome == Refused:
			bad.add("%+v: the key exists, although its SET was refused", read)
		case read.exists && h.outcome == Answered && read.call > h.done+h.TTL+slack+late:
			bad.add("%+v: the key still exists, although it was set between %s and %s for %s", read, h.call, h.done, h.TTL)
		case read.exists && gone >= 0 && read.call > gone:
			bad.add("%+v: the key is back, although it was gone by %s", read, gone)
		case !read.exists && h.outcome == Answered && read.call > h.done && read.done < h.call+h.TTL-slack:
			bad.add("%+v: the key is missing, although it was set between %s and %s for %s", read, h.call, h.done, h.TTL)
		}
	}
	return errors.Join(bad.list...)
}
