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

// Server is a backend at run time: a member of a Set, with its health, counters and idle
// connections. It is safe for concurrent use.
//
// Each request in flight holds one of the backend's slots, whose number Backend.MaxConn limits.
// Each idle connection counts against Config.Spares, the limit for all backends of the proxy. The
// effective health state combines this proxy's own checks (machine) with the results of the other
// proxies (votes).
type Server struct {
	Counters

	addr string
	name string
	set  *Set

	backend    atomic.Pointer[Backend]
	state      atomic.Uint32 // the effective health.State, readable without mu
	active     atomic.Int64  // requests in flight
	peak       atomic.Int64  // the highest value of active
	removed    atomic.Bool
	drained    atomic.Bool // by an operator
	checked    atomic.Bool // at least one check has finished
	pipelines  atomic.Bool // see Pipelines
	stopChecks context.CancelFunc
	checkNow   chan struct{} // requests an immediate check

	resolved      atomic.Pointer[netip.AddrPort] // the address that the last check reached, or addr if it is an IP address
	connectFailed atomic.Bool                    // the last connection attempt failed
	loopIdle      atomic.Int64                   // idle connections of event loops

	liveness        *liveness.Backend // nil if the backend is not watched
	checkConnecting atomic.Bool       // a check is waiting for its connection
	checkAfter      atomic.Int64      // a rawconn.Instant before which no check starts; 0: none

	stickyMarks []sticky.Mark // one for each sticky key; new cookies use the first
	id          uint64        // hash of the name, the same in every proxy
	h2Pool      *http2.Pool
	tls         atomic.Pointer[tls.Config] // nil until the files have been read

	override Override  // guarded by the Set's mu
	upSince  time.Time // start of the slow start, or zero; guarded by the Set's mu

	mu         sync.Mutex // guards the fields below; taken after the Set's mu
	machine    *health.Machine
	votes      health.Votes // the check results of the other proxies
	ownDown    bool         // this proxy's own checks have found the backend down
	lastResult string       // of the last check, in the notation of HAProxy: L4OK, L7STS 500
	changedAt  time.Time    // when state last changed
	downtime   time.Duration
	idle       []*Conn // the most recently used connection is last

	untilDown context.Context // see AfterDown; nil until it is needed
	endOnDown context.CancelFunc
}

// Counters holds a backend's totals since it was added.
type Counters struct {
	Requests      atomic.Int64    // requests sent, including retries
	Responses     [6]atomic.Int64 // by status class: Responses[2] counts 2xx
	ConnectErrors atomic.Int64
	Deaths        atomic.Int64 // connections that ended before a response
	Timeouts      atomic.Int64 // responses that did not begin in time
	Invalid       atomic.Int64 // invalid responses
	Truncated     atomic.Int64 // responses that ended early
	Retries       atomic.Int64 // retries after a failure of this backend
	Redispatches  atomic.Int64 // retries that went to another backend
	BytesIn       atomic.Int64 // from clients
	BytesOut      atomic.Int64 // to clients
	ChecksFailed  atomic.Int64
	ResponseTime  Histogram // time from having a connection to receiving the response headers
}

// Backend returns the current description.
func (s *Server) Backend() *Backend { return s.backend.Load() }

// Name returns the name, which never changes.
func (s *Server) Name() string { return s.name }

// ID returns a number that identifies the backend in every proxy.
func (s *Server) ID() uint64 { return s.id }

// Mark returns the value that names the backend in a sticky cookie.
func (s *Server) Mark() *sticky.Mark { return &s.stickyMarks[0] }

// Draining reports whether an operator is draining the backend.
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

// Conn is a connection to a backend.
type Conn struct {
	*rawconn.Conn
	Server *Server
	// Reused is true once the connection has carried a response. The backend may have closed it
	// since.
	Reused    bool
	noReuse   bool
	idleSince rawconn.Instant
}

// MaxIdleWithoutRetry is how long a connection may have been idle and still be used for a request
// that cannot be retried. After that, the backend might be closing the connection at the very
// moment of the request because of its own idle timeout. That timeout is 2 s in Gunicorn, and 5 s
// in Apache and Node.js.
const MaxIdleWithoutRetry = time.Second

// TakeIdle returns an idle connection that is still open, or nil. With verify, the connection must
// also have been idle for less than MaxIdleWithoutRetry.
func (s *Server) TakeIdle(verify bool) *Conn {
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
		if c.Quiet() && (!verify || rawconn.Now()-c.idleSince < rawconn.Instant(MaxIdleWithoutRetry)) {
			return c
		}
		_ = c.Close() // closed by the backend, too old, or it has unexpected data
	}
}

// Dial opens a new connection for a request from the client src to the local address dst. wait is
// the timeout. The outcome counts as a passive health check.
func (s *Server) Dial(ctx context.Context, wait time.Duration, src, dst netip.AddrPort) (*Conn, error) {
	b := s.Backend()
	if b.HTTP2 || b.socketPath() == "" { // a plain Unix socket connects or fails at once, and needs no timer
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, wait)
		defer cancel()
	}
	var c net.Conn
	var err error
	switch {
	case b.HTTP2:
		c, err = s.h2Pool.Dial(ctx)
	case b.FastCGI:
		c, err = s.dialFastCGI(ctx, b, src, dst)
	default:
		c, err = s.connect(ctx, s.addr, b, src, dst)
	}
	if err != nil {
		if ctx.Err() == nil || context.Cause(ctx) == context.DeadlineExceeded { // a request that was canceled says nothing about the backend
			s.ConnectErrors.Add(1)
			s.noteRefused()
		}
		return nil, err
	}
	s.noteConnected()
	return &Conn{Conn: rawconn.New(c), Server: s, noReuse: b.oneRequestPerConn()}, nil
}

// Keep takes back a connection after a complete exchange. It closes the connection if the backend
// has been removed or there are enough idle connections.
func (s *Server) Keep(c *Conn) {
	c.Reused, c.idleSince = true, rawconn.Now()
	s.mu.Lock()
	if c.noReuse || s.removed.Load() || len(s.idle) >= s.set.cfg.MaxIdle || !s.set.cfg.Spares.Keep() {
		s.mu.Unlock()
		_ = c.Close()
		return
	}
	s.idle = append(s.idle, c)
	s.mu.Unlock()
}

// closeIdleBefore closes the connections that became idle before the given time.
func (s *Server) closeIdleBefore(before rawconn.Instant) {
	s.mu.Lock()
	n := 0
	for n < len(s.idle) && s.idle[n].idleSince < before {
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

// noteConnected records a successful connection as a passive health check.
func (s *Server) noteConnected() {
	if s.connectFailed.Load() && s.connectFailed.Swap(false) {
		s.mu.Lock()
		s.machine.Connected()
		s.mu.Unlock()
	}
}

// noteRefused records a failed connection attempt as a passive health check.
func (s *Server) noteRefused() {
	s.connectFailed.Store(true)
	s.mu.Lock()
	changed := s.machine.ConnectFailed()
	s.mu.Unlock()
	if changed {
		s.updateState("connections refused")
		s.requestCheck()
	}
}

// updateState recomputes the effective state after a change of this proxy's own result or of the
// votes. why is the reason for the log.
func (s *Server) updateState(why string) {
	now := time.Now()
	s.mu.Lock()
	own := s.machine.State()
	from, to := s.State(), s.votes.Decide(own)
	if from != to {
		if from == health.Down || from == health.Refusing {
			s.downtime += now.Sub(s.changedAt)
		}
		s.changedAt = now
		s.state.Store(uint32(to))
	}
	ownVoteChanged := (own == health.Down) != s.ownDown
	s.ownDown = own == health.Down
	if s.isDown() && s.untilDown != nil {
		s.endOnDown()
		s.untilDown = nil
	}
	s.mu.Unlock()
	if from != to {
		s.set.stateChanged(s, from, to, why)
	}
	if ownVoteChanged && s.set.cfg.Changed != nil {
		s.set.cfg.Changed()
	}
}

// isDown reports whether the backend has failed the checks of this proxy, or of the majority of the
// proxies. The caller must hold s.mu.
func (s *Server) isDown() bool { return s.ownDown || s.State() == health.Down }

// AfterDown calls f in its own goroutine as soon as the backend is down, unless stop is called first.
func (s *Server) AfterDown(f func()) (stop func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isDown() {
		go f()
		return func() bool { return false }
	}
	if s.untilDown == nil {
		s.untilDown, s.endOnDown = context.WithCancel(context.Background())
	}
	return context.AfterFunc(s.untilDown, f)
}

// retire marks the backend as removed and closes its idle connections. Connections in use are
// closed when their requests end.
func (s *Server) retire() {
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

// isFull reports whether all slots are taken.
func (s *Server) isFull() bool {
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

// View is a snapshot of a backend's state.
type View struct {
	State    health.State
	Check    string    // result of the last check
	Changed  time.Time // time of the last change of State
	Downtime time.Duration
	Active   int64 // requests in flight
	Peak     int64
	Idle     int // idle connections
	Draining bool
	Weight   int // including an override, but without the slow start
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
		State: s.State(), Check: s.lastResult, Changed: s.changedAt, Downtime: s.downtime,
		Active: s.active.Load(), Peak: s.peak.Load(), Idle: len(s.idle) + int(s.loopIdle.Load()),
	}
	if v.State == health.Down || v.State == health.Refusing {
		v.Downtime += time.Since(s.changedAt)
	}
	return v
}
