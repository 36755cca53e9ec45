package liveness

import (
	"math"
	"net/netip"
	"sync"
	"time"
)

// ticks is a point or a span of time on a Watcher's clock. The clock advances by one for each round
// of the Watcher, however late that round is.
type ticks int64

// timeoutTicks is the length of the timeout.
const timeoutTicks ticks = 10

// never is the time since something that has not happened.
const never = time.Duration(math.MaxInt64)

// kernelJiffy bounds the error of the times in socketState.
const kernelJiffy = 10 * time.Millisecond

// Watcher watches all backends of a proxy. Create it with NewWatcher. It is safe for concurrent
// use. A nil Watcher watches nothing.
type Watcher struct {
	tick       time.Duration
	startProbe probeFunc

	// mu guards the next three fields. It is never held during a system call or a callback.
	mu       sync.Mutex
	backends map[*Backend]struct{}
	awake    []*Backend // the backends that the next round looks at
	running  bool       // a round is scheduled or in progress

	// Only rounds use the remaining fields, and only one round runs at a time.
	now       ticks
	lastRound time.Time
	elapsed   time.Duration // between the previous round and this one
	owners    map[netip.AddrPort]*owner
}

// NewWatcher returns a Watcher that gives up on a backend after it has been silent for timeout. It
// returns nil if timeout is not positive or the system is not Linux.
func NewWatcher(timeout time.Duration) *Watcher {
	if timeout <= 0 || startProbe == nil {
		return nil
	}
	return newWatcher(timeout, startProbe)
}

func newWatcher(timeout time.Duration, start probeFunc) *Watcher {
	return &Watcher{
		tick: timeout / time.Duration(timeoutTicks), startProbe: start,
		backends: map[*Backend]struct{}{}, owners: map[netip.AddrPort]*owner{},
	}
}

// wake includes b in the next round.
func (w *Watcher) wake(b *Backend) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if b.awake.Swap(true) {
		return
	}
	w.awake = append(w.awake, b)
	if !w.running {
		w.running, w.lastRound = true, time.Now()
		time.AfterFunc(w.tick, w.runRound)
	}
}

// runRound examines each backend that is awake, and schedules the next round if any stays awake.
func (w *Watcher) runRound() {
	w.mu.Lock()
	backends := w.awake
	w.awake = nil
	w.mu.Unlock()

	began := time.Now()
	w.now++
	w.elapsed, w.lastRound = began.Sub(w.lastRound), began
	for _, o := range w.owners {
		o.readProbes(w.now)
	}
	var busy []*Backend
	for _, b := range backends {
		if b.examine() || !b.trySleep() {
			busy = append(busy, b)
		}
	}
	for addr, o := range w.owners {
		if o.lastNeeded < w.now {
			o.probes.close()
			delete(w.owners, addr)
			continue
		}
		for range o.dueProbes(w.now) {
			o.probes.add(w.startProbe(addr), w.now)
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.awake = append(w.awake, busy...)
	w.running = len(w.awake) > 0 || len(w.owners) > 0
	if w.running {
		time.AfterFunc(w.tick, w.runRound)
	}
}

// isRecent reports whether something that happened the given time ago is new in this round.
func (w *Watcher) isRecent(ago time.Duration) bool { return ago <= w.elapsed+kernelJiffy }

// alertMachine alerts the other backends on the same machine as suspect, even if they are idle.
// Otherwise a request that is retried could wait for each of them in turn.
func (w *Watcher) alertMachine(suspect *Backend) {
	ip := suspect.cfg.Addr().Addr()
	var neighbors []*Backend
	w.mu.Lock()
	for b := range w.backends {
		if b != suspect && b.cfg.Addr().Addr() == ip {
			neighbors = append(neighbors, b)
		}
	}
	w.mu.Unlock()
	for _, b := range neighbors {
		if b.Verdict() == Alive && !b.episode.alerted {
			b.episode.alerted, b.episode.suspected = true, true
			w.wake(b)
		}
	}
}

// owner returns the state of the process that listens at addr, and keeps it for another round.
func (w *Watcher) owner(addr netip.AddrPort) *owner {
	o := w.owners[addr]
	if o == nil {
		o = &owner{responded: w.now - ownerInterval}
		w.owners[addr] = o
	}
	o.lastNeeded = w.now
	return o
}
