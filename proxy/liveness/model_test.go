package liveness

import (
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"
)

// ownerPort is the port of the pingd process that has registered the machine's backends.
const ownerPort = 9000

// world is a model of one remote machine and of the local kernel's TCP timers, in fake time.
type world struct {
	watcher *Watcher

	mu         sync.Mutex // guards the rest, and all sockets, probes and backends of the world
	flows      uint64     // sockets and probes so far
	roundTrip  time.Duration
	loss       float64         // the share of packets that is lost, in each direction
	poweredOff bool            // the machine is silent
	frozen     bool            // only the kernel runs
	dropsSYN   map[uint16]bool // ports with a full accept queue or a firewall
	probes     map[uint16]int  // started so far, by port
	openProbes int
	reads      int // of the state of a socket
}

func newWorld(timeout time.Duration) *world {
	w := &world{roundTrip: time.Millisecond + 7, dropsSYN: map[uint16]bool{}, probes: map[uint16]int{}}
	w.watcher = newWatcher(timeout, w.startProbe)
	return w
}

// withLock calls f with the world locked.
func (w *world) withLock(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) after(d time.Duration, f func()) { time.AfterFunc(d, func() { w.withLock(f) }) }

// newFlow returns a source of packet loss. Each connection has its own, so that the result does not
// depend on the order of timers that fire at the same moment.
func (w *world) newFlow() *rand.Rand {
	w.flows++
	return rand.New(rand.NewPCG(1, w.flows))
}

// exchange sends a packet. It calls replied after a round trip, unless the packet or the reply is lost.
func (w *world) exchange(flow *rand.Rand, replied func()) {
	if !w.poweredOff && flow.Float64() >= w.loss && flow.Float64() >= w.loss {
		w.after(w.roundTrip, replied)
	}
}

// retransmit calls send now and then with exponential backoff, until it returns false.
func (w *world) retransmit(timeout time.Duration, send func() bool) {
	if send() {
		w.after(timeout, func() { w.retransmit(2*timeout, send) })
	}
}

// fakeBackend is a backend on the machine.
type fakeBackend struct {
	*Backend
	world       *world
	port        uint16
	owned       bool // a pingd process has registered the backend
	alternative bool // another backend could take its requests
	requests    int  // in flight
	responses   int64
	verdicts    []Verdict // all changes of the verdict, in order
}

// addBackend adds a backend that listens on port to the machine and to the Watcher.
func (w *world) addBackend(port uint16) *fakeBackend {
	b := &fakeBackend{world: w, port: port, alternative: true}
	b.Backend = w.watcher.Add(Config{
		Addr: func() netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr("10.0.0.2"), port) },
		OwnerPort: func() (port uint16) {
			w.withLock(func() {
				if b.owned {
					port = ownerPort
				}
			})
			return port
		},
		Activity: func() (busy bool, responses int64) {
			w.withLock(func() { busy, responses = b.requests > 0, b.responses })
			return busy, responses
		},
		HasAlternative: func() (has bool) {
			w.withLock(func() { has = b.alternative })
			return has
		},
		Changed: func(v Verdict) { w.withLock(func() { b.verdicts = append(b.verdicts, v) }) },
	})
	b.noteReached(w.roundTrip)
	return b
}

// fakeSocket is a connection to a fakeBackend.
type fakeSocket struct {
	backend                *fakeBackend
	flow                   *rand.Rand // decides which packets are lost
	phase                  phase
	accepted               bool // the backend has accepted the connection
	lastPacket, lastData   time.Time
	unacked, keepAlive     bool // data or a keepalive probe is unanswered
	windowClosed           bool // the backend has stopped reading
	urgent                 bool // see setKeepAlive
	inUse, closed          bool
	resetAt, lastKeepAlive time.Time
}

// open returns a socket in the given phase without a request.
func (b *fakeBackend) open(p phase, accepted bool) *fakeSocket {
	s := &fakeSocket{backend: b, phase: p, accepted: accepted, lastPacket: time.Now()}
	b.world.withLock(func() { s.flow = b.world.newFlow() })
	b.track(s)
	return s
}

// request starts a request on a kept connection.
func (b *fakeBackend) request() *fakeSocket { return b.open(established, true /* accepted */).send() }

// send starts a request. The backend never responds to it.
func (s *fakeSocket) send() *fakeSocket {
	w := s.backend.world
	w.withLock(func() {
		s.inUse = true
		s.backend.requests++
		s.unacked = s.phase == established
		w.retransmit(200*time.Millisecond+w.roundTrip, func() bool {
			if s.unacked && s.accepted {
				w.exchange(s.flow, func() { s.unacked, s.lastPacket = false, time.Now() })
			}
			return s.unacked && !s.closed
		})
	})
	s.backend.Wake()
	return s
}

// finish ends the request and closes the socket. The world is locked.
func (s *fakeSocket) finish() {
	if s.inUse {
		s.backend.requests--
	}
	s.inUse, s.closed, s.phase = false, true, notConnected
}

func (s *fakeSocket) isClosed() (closed bool) {
	s.backend.world.withLock(func() { closed = s.closed })
	return closed
}

func (s *fakeSocket) state() (state socketState) {
	w := s.backend.world
	w.withLock(func() {
		w.reads++
		state = socketState{
			phase: s.phase, sincePacket: time.Since(s.lastPacket), sinceData: time.Since(s.lastData), roundTrip: w.roundTrip,
			accepted: s.accepted, unanswered: s.unacked || s.keepAlive, sending: s.unacked || s.windowClosed,
		}
	})
	return state
}

func (s *fakeSocket) setKeepAlive(urgent bool) {
	w := s.backend.world
	w.withLock(func() {
		s.urgent = urgent
		w.after(time.Second-time.Since(s.lastPacket), func() {
			if s.urgent && !s.unacked && !s.windowClosed && time.Since(s.lastPacket) >= time.Second {
				// Linux replies twice a second at most. The model assumes that the probe always arrives.
				s.keepAlive = true
				if time.Since(s.lastKeepAlive) >= 500*time.Millisecond {
					s.lastKeepAlive = time.Now()
					w.exchange(s.flow, func() { s.keepAlive, s.lastPacket = false, time.Now() })
				}
			}
		})
	})
}

func (s *fakeSocket) reset() {
	s.backend.world.withLock(func() {
		s.resetAt = time.Now()
		s.finish()
	})
}

// fakeProbe is a probe of the machine.
type fakeProbe struct {
	world  *world
	flow   *rand.Rand
	state  probeResult
	closed bool
}

func (w *world) startProbe(addr netip.AddrPort) probe {
	p := &fakeProbe{world: w}
	w.withLock(func() {
		w.probes[addr.Port()]++
		w.openProbes++
		p.flow = w.newFlow()
		w.retransmit(time.Second, func() bool {
			if p.state == noReply && !w.dropsSYN[addr.Port()] {
				w.exchange(p.flow, func() { p.state = max(p.state, kernelReplied) })
			}
			return p.state == noReply && !p.closed
		})
	})
	return p
}

func (p *fakeProbe) result() (r probeResult) {
	p.world.withLock(func() { r = p.state })
	return r
}

func (p *fakeProbe) closeWrite() {
	w := p.world
	w.withLock(func() {
		w.retransmit(200*time.Millisecond, func() bool {
			w.exchange(p.flow, func() { p.state = max(p.state, kernelAcknowledgedEnd) })
			if !w.frozen {
				w.exchange(p.flow, func() { p.state = peerClosed })
			}
			return p.state != peerClosed && !p.closed
		})
	})
}

func (p *fakeProbe) close() {
	p.world.withLock(func() {
		p.closed = true
		p.world.openProbes--
	})
}
