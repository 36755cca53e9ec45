package liveness

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Verdict is what a Watcher has concluded about a backend. The package comment has the evidence for
// each.
type Verdict uint32

const (
	// Alive means that there is no evidence against the backend.
	Alive Verdict = iota
	// Unreachable means that the backend does not respond to connection attempts.
	Unreachable
	// Lost means that the backend does not respond on established connections either.
	Lost
	// Frozen means that the backend's kernel responds, but neither the backend nor its owner does.
	Frozen
)

// String returns the verdict as a reason for logs.
func (v Verdict) String() string {
	return [...]string{
		Alive:       "responds",
		Unreachable: "does not respond to connection attempts",
		Lost:        "does not respond on any connection",
		Frozen:      "the pingd process that registered it is frozen",
	}[v]
}

// Config describes a backend to a Watcher. All fields are required. The functions must not block,
// and Addr must not take a lock.
type Config struct {
	// Addr returns the backend's address, or an invalid one while it is unknown.
	Addr func() netip.AddrPort
	// OwnerPort returns a port, at the same IP address, of the pingd process that has registered the
	// backend, or 0 if there is none.
	OwnerPort func() uint16
	// Activity reports whether anything waits for the backend, and returns a number that grows
	// with each of its responses.
	Activity func() (busy bool, responses int64)
	// HasAlternative reports whether another backend could take this backend's requests.
	HasAlternative func() bool
	// Changed is called after each change of the verdict.
	Changed func(Verdict)
}

// Backend is a watched backend. Create it with Watcher.Add. It is safe for concurrent use. The
// methods of a nil Backend do nothing.
type Backend struct {
	watcher *Watcher
	cfg     Config

	awake     atomic.Bool // the Watcher's next round examines this backend
	removed   atomic.Bool
	verdict   atomic.Uint32
	reached   atomic.Bool  // Reached has been called since the last round
	alerted   atomic.Bool  // Alert has been called since the last round
	roundTrip atomic.Int64 // the last measured time.Duration

	mu      sync.Mutex // guards sockets and pruneAt
	sockets []socket   // oldest first; some may be closed
	pruneAt int        // the length at which closed sockets are removed

	// Only rounds use the remaining fields.
	responses int64   // the last result of Activity
	episode   episode // the evidence about the backend since its last response
}

// Add begins to watch a backend.
func (w *Watcher) Add(cfg Config) *Backend {
	if w == nil {
		return nil
	}
	b := &Backend{watcher: w, cfg: cfg}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backends[b] = struct{}{}
	return b
}

// Remove stops watching the backend as soon as it is no longer busy.
func (b *Backend) Remove() {
	if b == nil {
		return
	}
	b.removed.Store(true)
	b.watcher.mu.Lock()
	defer b.watcher.mu.Unlock()
	delete(b.watcher.backends, b)
}

// Wake must be called after the backend has become busy. It costs one atomic load if the backend
// was recently in use.
func (b *Backend) Wake() {
	if b != nil && !b.awake.Load() {
		b.watcher.wake(b)
	}
}

// Alert makes the Watcher probe the backend even if nothing is waiting for it, because its machine
// may have failed.
func (b *Backend) Alert() {
	if b != nil {
		b.alerted.Store(true)
		b.Wake()
	}
}

// RoundTrip returns the last measured round-trip time, or 0.
func (b *Backend) RoundTrip() time.Duration {
	if b == nil {
		return 0
	}
	return time.Duration(b.roundTrip.Load())
}

// Verdict returns the current verdict.
func (b *Backend) Verdict() Verdict {
	if b == nil {
		return Alive
	}
	return Verdict(b.verdict.Load())
}

// Track adds a TCP socket that connects to the backend or is about to. The socket needs
// SO_KEEPALIVE. It is forgotten after it has been closed.
func (b *Backend) Track(raw RawSocket) {
	if b != nil {
		b.track(newSocket(raw))
	}
}

func (b *Backend) track(s socket) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.sockets) >= b.pruneAt {
		b.pruneLocked()
	}
	b.sockets = append(b.sockets, s)
}

// pruneLocked removes the closed sockets. b.mu must be held.
func (b *Backend) pruneLocked() {
	b.sockets = slices.DeleteFunc(b.sockets, socket.isClosed)
	b.pruneAt = 2*len(b.sockets) + sampleSize
}

// Reached reports a connection to the backend that has just been established, for example for a
// health check. It proves that the backend is reachable, and provides the round-trip time.
func (b *Backend) Reached(raw RawSocket) {
	if b != nil {
		b.noteReached(newSocket(raw).state().roundTrip)
	}
}

func (b *Backend) noteReached(roundTrip time.Duration) {
	b.roundTrip.Store(int64(roundTrip))
	if b.Verdict() != Alive {
		b.reached.Store(true)
		b.Wake()
	}
}

// sampleSize bounds the sockets whose state is read in a round.
const sampleSize = 32

// sample returns the oldest and the newest open sockets. The backend has probably accepted the
// oldest, and the newest are probably waiting for it.
func (b *Backend) sample() []socket {
	b.mu.Lock()
	defer b.mu.Unlock()
	ends := func() []socket {
		n := len(b.sockets)
		if n <= sampleSize {
			return slices.Clone(b.sockets)
		}
		return slices.Concat(b.sockets[:sampleSize/2], b.sockets[n-sampleSize/2:])
	}
	if sample := ends(); !slices.ContainsFunc(sample, socket.isClosed) {
		return sample
	}
	b.pruneLocked()
	return ends()
}

// resetSockets resets the connections whose state matches.
func (b *Backend) resetSockets(match func(socketState) bool) {
	b.mu.Lock()
	all := slices.Clone(b.sockets)
	b.mu.Unlock()
	for _, s := range all {
		if match(s.state()) {
			s.reset()
		}
	}
}

// trySleep takes the backend out of the rounds, unless it has become busy again.
func (b *Backend) trySleep() bool {
	b.endEpisode()
	w := b.watcher
	w.mu.Lock()
	defer w.mu.Unlock()
	// Either a concurrent Wake sees the cleared flag, or the check below sees the reason for that
	// Wake.
	b.awake.Store(false)
	if busy, _ := b.cfg.Activity(); busy || b.reached.Load() || b.alerted.Load() {
		b.awake.Store(true)
		return false
	}
	return true
}
