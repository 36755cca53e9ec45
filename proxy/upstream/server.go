package upstream

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pingd/proxy/health"
	"pingd/proxy/http2"
	"pingd/proxy/liveness"
	"pingd/proxy/rawconn"
	"pingd/proxy/sticky"
)

// Server is a member of a Set with its state. Its exported fields are counters, which may
// be used by any goroutine.
type Server struct {
	Counters

	addr string
	name string
	set  *Set

	backend   atomic.Pointer[Backend]
	state     atomic.Uint32 // health.State, for readers without the lock
	active    atomic.Int64  // requests in flight
	peak      atomic.Int64
	removed   atomic.Bool
	drained   atomic.Bool // by an operator
	checked   atomic.Bool // a check has ended
	pipelines atomic.Bool // see Pipelines
	stop      context.CancelFunc
	checkNow  chan struct{} // requests an immediate check

	resolved      atomic.Pointer[netip.AddrPort] // address of the last successful connection for a check, or addr itself
	connectFailed atomic.Bool                    // the last connection failed
	loopIdle      atomic.Int64                   // idle connections of event loops

	liveness        *liveness.Backend // nil: the server is not watched
	checkConnecting atomic.Bool       // a check waits for its connection
	checkAfter      atomic.Int64      // a rawconn.Instant before which no check starts; 0: none

	stickyMarks []sticky.Mark // the first is in new cookies
	id          uint64        // hash of the name, equal in every proxy
	pool        *http2.Pool
	tls         atomic.Pointer[tls.Config] // nil: not read yet

	override Override  // guarded by the Set's mu
	upSince  time.Time // when it came up, zero for the first server; guarded by the Set's mu

	mu       sync.Mutex
	machine  *health.Machine
	votes    health.Votes
	ownDown  bool
	result   string    // of the last check, as HAProxy writes it: L4OK, L7STS 500
	changed  time.Time // of state
	downtime time.Duration
	idle     []*Conn // last in, first out
}

// Counters holds a server's totals since it appeared.
type Counters struct {
	Requests      atomic.Int64 // requests sent, including retries
	Responses     [6]atomic.Int64
	ConnectErrors atomic.Int64
	Deaths        atomic.Int64 // connections that ended before a response
	Timeouts      atomic.Int64 // timeouts of responses
	Invalid       atomic.Int64 // invalid responses
	Truncated     atomic.Int64 // responses that ended early
	Retries       atomic.Int64 // retries after a failure of this server
	Redispatches  atomic.Int64 // retries that went to another server
	BytesIn       atomic.Int64 // from clients
	BytesOut      atomic.Int64 // to clients
	ChecksFailed  atomic.Int64
	Answer        Histogram // from having a connection to the response head
}

// Backend returns the current description.
func (s *Server) Backend() *Backend { return s.backend.Load() }

// Name returns the name, which never changes.
func (s *Server) Name() string { return s.name }

// ID returns a number that identifies the server in every proxy.
func (s *Server) ID() uint64 { return s.id }

// Mark returns the server's value in a sticky cookie.
func (s *Server) Mark() *sticky.Mark { return &s.stickyMarks[0] }

// Draining reports whether an operator drains the server.
func (s *Server) Draining() bool { return s.drained.Load() }

// setBackend replaces the description.
func (s *Server) setBackend(b *Backend) {
	s.backend.Store(b)
	s.tls.Store(nil)
	s.mu.Lock()
	s.machine.Configure(s.set.cfg.Health.Override(b.Timing))
	s.mu.Unlock()
}

// State returns the effective health state.
func (s *Server) State() health.State { return health.State(s.state.Load()) }

// Conn is a connection to a server.
type Conn struct {
	*rawconn.Conn
	Server *Server
	// Reused is set once the connection has carried a response: the server may have closed
	// it since.
	Reused bool
	single bool            // must not be reused
	since  rawconn.Instant // idle since
}

// SureFor is how long a kept connection is good for a request that must not be sent again. Later
// the server may be closing it at this moment, because its own limit for idle connections is over:
// that of gunicorn is 2 s, of Apache and Node.js 5 s.
const SureFor = time.Second

// Idle returns an idle connection that is still open, or nil; with sure only one that the server
// is not about to close.
func (s *Server) Idle(sure bool) *Conn {
	for {
		s.mu.Lock()
		n := len(s.idle)
		if n == 0 {
			s.mu.Unlock()
			return nil
		}
		c := s.idle[n-1]
		s.idle[n-1] = nil
		s.idle = s.idle[:n-1]
		s.mu.Unlock()
		s.set.cfg.Spares.Free(1)
		if c.Quiet() && (!sure || rawconn.Now()-c.since < rawconn.Instant(SureFor)) {
			return c
		}
		_ = c.Close() // closed by the server or soon, or it sent unexpected data
	}
}

// Dial makes a new connection for a client at src that connected to dst, which may take as long as wait. The result
// counts as a passive check.
func (s *Server) Dial(ctx context.Context, wait time.Duration, src, dst netip.AddrPort) (*Conn, error) {
	b := s.Backend()
	if b.HTTP2 || b.socket() == "" { // a Unix socket alone connects or fails at once
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	var c net.Conn
	var err error
	switch {
	case b.HTTP2:
		c, err = s.pool.Dial(ctx)
	case b.FastCGI:
		c, err = s.dialFastCGI(ctx, b, src, dst)
	default:
		c, err = s.connect(ctx, s.addr, b, src, dst)
	}
	if err != nil {
		if ctx.Err() == nil || context.Cause(ctx) == context.DeadlineExceeded {
			s.ConnectErrors.Add(1)
			s.refused()
		}
		return nil, err
	}
	s.connected()
	return &Conn{Conn: rawconn.New(c), Server: s, single: b.single()}, nil
}

// Keep returns a connection after a complete exchange. It is closed if the server has been
// removed or enough idle connections are kept.
func (s *Server) Keep(c *Conn) {
	c.Reused, c.since = true, rawconn.Now()
	s.mu.Lock()
	if c.single || s.removed.Load() || len(s.idle) >= s.set.cfg.MaxIdle || !s.set.cfg.Spares.Keep() {
		s.mu.Unlock()
		_ = c.Close()
		return
	}
	s.idle = append(s.idle, c)
	s.mu.Unlock()
}

// sweep closes connections that have been idle since before.
func (s *Server) sweep(before rawconn.Instant) {
	s.mu.Lock()
	n := 0
	for n < len(s.idle) && s.idle[n].since < before {
		n++
	}
	old := append([]*Conn(nil), s.idle[:n]...)
	s.idle = append(s.idle[:0], s.idle[n:]...)
	s.mu.Unlock()
	s.set.cfg.Spares.Free(len(old))
	for _, c := range old {
		_ = c.Close()
	}
}

func (s *Server) connected() {
	if s.connectFailed.Load() && s.connectFailed.Swap(false) {
		s.mu.Lock()
		s.machine.Connected()
		s.mu.Unlock()
	}
}

func (s *Server) refused() {
	s.connectFailed.Store(true)
	s.mu.Lock()
	changed := s.machine.ConnectFailed()
	s.mu.Unlock()
	if changed {
		s.updateState("connections refused")
		s.requestCheck()
	}
}

// updateState applies a change of the machine's state or the votes.
func (s *Server) updateState(why string) {
	now := time.Now()
	s.mu.Lock()
	own := s.machine.State()
	from, to := s.State(), s.votes.Decide(own)
	if from != to {
		if from == health.Down || from == health.Refusing {
			s.downtime += now.Sub(s.changed)
		}
		s.changed = now
		s.state.Store(uint32(to))
	}
	opinion := (own == health.Down) != s.ownDown
	s.ownDown = own == health.Down
	s.mu.Unlock()
	if from != to {
		s.set.stateChanged(s, from, to, why)
	}
	if opinion && s.set.cfg.Changed != nil {
		s.set.cfg.Changed()
	}
}

// closeIdle marks the server as removed and closes its idle connections. Requests in flight
// close their own.
func (s *Server) closeIdle() {
	s.mu.Lock()
	s.removed.Store(true)
	idle := s.idle
	s.idle = nil
	s.mu.Unlock()
	s.set.cfg.Spares.Free(len(idle))
	for _, c := range idle {
		_ = c.Close()
	}
}

// full reports whether all slots are taken.
func (s *Server) full() bool {
	limit := int64(s.Backend().MaxConn)
	return limit > 0 && s.active.Load() >= limit
}

// takeSlot takes a slot if one is free.
func (s *Server) takeSlot() bool {
	n := s.active.Add(1)
	if limit := int64(s.Backend().MaxConn); limit > 0 && n > limit {
		s.active.Add(-1)
		return false
	}
	s.liveness.Wake()
	if n > s.peak.Load() {
		s.peak.Store(n) // a race may lose an update; the value is informational
	}
	return true
}

// View is a snapshot of a server's state.
type View struct {
	State    health.State
	Check    string    // result of the last check
	Changed  time.Time // time of the last change of State
	Downtime time.Duration
	Active   int64 // requests in flight
	Peak     int64
	Idle     int // idle connections
	Draining bool
	Weight   int // as overridden, without slow start
	Votes    health.Votes
}

// View returns a snapshot.
func (s *Server) View() View {
	s.set.mu.Lock()
	weight := s.weight()
	s.set.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	v := View{
		Draining: s.Draining(), Weight: weight, Votes: s.votes,
		State: s.State(), Check: s.result, Changed: s.changed, Downtime: s.downtime,
		Active: s.active.Load(), Peak: s.peak.Load(), Idle: len(s.idle) + int(s.loopIdle.Load()),
	}
	if v.State == health.Down || v.State == health.Refusing {
		v.Downtime += time.Since(s.changed)
	}
	return v
}
