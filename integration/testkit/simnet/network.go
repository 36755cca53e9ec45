// Package simnet is a TCP network in memory, for tests that run in the fake time of
// testing/synctest. A goroutine that waits for a real socket keeps fake time from advancing;
// one that waits for a simnet connection does not.
//
// Connections are streams: they neither reorder nor lose bytes, but they can end with bytes
// in flight, and the sender does not learn which of them arrived. A test can add latency, cut
// a link in one or both directions, freeze a machine, reset connections, and end a process
// with or without its peers noticing.
//
// A machine is only a name: the host part of an address. If the name is an IP address, the
// addresses of its connections are of type *net.TCPAddr. A Host is one process on a machine.
package simnet

import (
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Config describes a Network. The zero value is a network without delay whose writes never block.
type Config struct {
	Latency time.Duration // one way
	Jitter  time.Duration // a random delay below this is added to Latency
	Rand    *rand.Rand    // source of the jitter and of ResetSome; default: a fixed seed

	// Buffer is how many unread bytes one direction of a connection holds before Write blocks.
	// 0 means no limit.
	Buffer int
}

// Network carries bytes between machines. It is safe for concurrent use. Create it inside the
// synctest bubble that uses it.
type Network struct {
	buffer int

	mu        sync.Mutex // guards the fields below; never held together with a stream's mutex
	rng       *rand.Rand
	latency   time.Duration
	jitter    time.Duration
	listeners map[string]*listener // by address
	conns     []*Conn              // open ends, oldest first
	cuts      map[link]bool
	frozen    map[string]bool // by machine
	changed   chan struct{}   // closed and replaced when cuts or frozen change
	lastPort  int             // the latest port that the network chose
}

// link is one direction between two machines.
type link struct{ from, to string }

// New returns a network without faults.
func New(cfg Config) *Network {
	if cfg.Rand == nil {
		cfg.Rand = rand.New(rand.NewPCG(1, 1))
	}
	return &Network{
		buffer: cfg.Buffer, rng: cfg.Rand, latency: cfg.Latency, jitter: cfg.Jitter,
		listeners: map[string]*listener{}, cuts: map[link]bool{}, frozen: map[string]bool{},
		changed: make(chan struct{}), lastPort: firstPort - 1,
	}
}

// update changes which machines reach each other, and wakes the goroutines that wait for that.
func (n *Network) update(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	close(n.changed)
	n.changed = make(chan struct{})
}

// Cut holds back all bytes from one machine to another, as a broken cable does. Connections
// stay open, and new ones wait.
func (n *Network) Cut(from, to string) { n.update(func() { n.cuts[link{from, to}] = true }) }

// Partition cuts both directions between two machines.
func (n *Network) Partition(a, b string) {
	n.update(func() { n.cuts[link{a, b}], n.cuts[link{b, a}] = true, true })
}

// CutOnly cuts the given links, each a pair of from and to, and heals all others in the same step.
func (n *Network) CutOnly(links ...[2]string) {
	n.update(func() {
		clear(n.cuts)
		for _, l := range links {
			n.cuts[link{l[0], l[1]}] = true
		}
	})
}

// Heal undoes Cut. The bytes that were held back arrive.
func (n *Network) Heal(from, to string) { n.update(func() { delete(n.cuts, link{from, to}) }) }

// HealAll undoes every Cut and Partition.
func (n *Network) HealAll() { n.update(func() { clear(n.cuts) }) }

// Freeze holds back all bytes from and to a machine.
func (n *Network) Freeze(machine string) { n.update(func() { n.frozen[machine] = true }) }

// Thaw undoes Freeze.
func (n *Network) Thaw(machine string) { n.update(func() { delete(n.frozen, machine) }) }

// ThawAll undoes every Freeze.
func (n *Network) ThawAll() { n.update(func() { clear(n.frozen) }) }

// Frozen reports whether a machine is frozen. The channel is closed when the answer may have changed.
func (n *Network) Frozen(machine string) (frozen bool, changed <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.frozen[machine], n.changed
}

// SetLatency changes the delay of bytes that are written from now on.
func (n *Network) SetLatency(latency, jitter time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.latency, n.jitter = latency, jitter
}

// Reset resets all connections between two machines, and returns how many ends it reset.
func (n *Network) Reset(a, b string) int { return n.reset(a, b, func() bool { return true }) }

// ResetSome is Reset for a random part of the connections.
func (n *Network) ResetSome(a, b string) int {
	return n.reset(a, b, func() bool { return n.rng.IntN(2) == 0 })
}

// reset resets the ends between a and b that choose picks. It calls choose with n.mu held.
func (n *Network) reset(a, b string, choose func() bool) int {
	n.mu.Lock()
	var chosen []*Conn
	for _, c := range n.conns {
		between := c.out.link == link{a, b} || c.out.link == link{b, a}
		if between && choose() {
			chosen = append(chosen, c)
		}
	}
	n.mu.Unlock()
	for _, c := range chosen {
		c.in.abort(syscall.ECONNRESET)
		c.out.abort(syscall.ECONNRESET)
	}
	return len(chosen)
}

// passable reports whether bytes pass a link. The channel is closed when that may have changed.
func (n *Network) passable(l link) (ok bool, changed <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.cuts[l] && !n.frozen[l.from] && !n.frozen[l.to], n.changed
}

// delay draws the time that bytes take from one machine to another.
func (n *Network) delay() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	d := n.latency
	if n.jitter > 0 {
		d += time.Duration(n.rng.Int64N(int64(n.jitter)))
	}
	return d
}

// takeConns removes the ends for which match is true from the list of open ends, and returns them.
func (n *Network) takeConns(match func(*Conn) bool) (taken []*Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns = slices.DeleteFunc(n.conns, func(c *Conn) bool {
		if !match(c) {
			return false
		}
		taken = append(taken, c)
		return true
	})
	return taken
}
