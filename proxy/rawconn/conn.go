package rawconn

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"
)

// ErrInterrupted is returned by a Read that Interrupt ended.
var ErrInterrupted = errors.New("read interrupted")

// Instant is a point in time on this process's monotonic clock. 0 as a limit
// means none.
type Instant time.Duration

var (
	start   = time.Now()
	longAgo = time.Unix(1, 0) // in the past for every clock, also that of synctest
)

// Now returns the current instant; it is never 0.
func Now() Instant { return Instant(time.Since(start)) + 1 }

// After returns the instant d later.
func (i Instant) After(d time.Duration) Instant { return i + Instant(d) }

// Sub returns the time from j to i.
func (i Instant) Sub(j Instant) time.Duration { return time.Duration(i - j) }

// Time returns the instant as wall clock with monotonic reading.
func (i Instant) Time() time.Time { return start.Add(time.Duration(i)) }

// Conn is a connection. One goroutine may read while another writes; any goroutine may call
// Close and Interrupt.
type Conn struct {
	net.Conn
	raw syscall.RawConn // nil: plain reads and writes
	by  *Carrier        // the connection below TLS; nil: no TLS, or another type

	resumes bool   // a write can continue after its deadline
	shared  shared // nil: the connection is not shared

	in          direction
	out         direction
	interrupted atomic.Bool // reading
	stopped     atomic.Bool // writing

	peek   func(fd uintptr)
	peeked [1]byte
	first  [1]byte
	quiet  bool
}

// Lease provides the buffer for a read only when there is something to read, so that a waiting
// connection needs none.
type Lease interface {
	// Take returns a buffer to read into.
	Take() []byte
	// Return gives the buffer back: there was nothing to read yet.
	Return()
}

// shared is one of several streams on a connection. Its writes can continue after a deadline.
type shared interface {
	// Behind reports whether a write that met its deadline has waited for other streams, and not
	// for the peer.
	Behind() bool
}

// direction is the state of one direction, owned by the goroutine using it.
type direction struct {
	buf   []byte
	lease Lease
	n     int
	err   error
	armed Instant // limit set on the descriptor, 0 for none
	late  bool    // the limit has passed: do what needs no waiting
	some  bool    // a write ends when the socket is full
	call  func(fd uintptr) bool
}

// New wraps c. It uses raw system calls if c is a TCP connection, a Unix socket, or TLS on a Carrier, and the
// system supports them.
func New(c net.Conn) *Conn {
	w := &Conn{Conn: c}
	if s, ok := c.(syscall.Conn); ok && rawCalls && isSocket(c) {
		if raw, err := s.SyscallConn(); err == nil {
			w.raw = raw
			w.in.call, w.out.call, w.peek = w.rawRead, w.rawWrite, w.rawPeek
		}
	}
	if over, ok := c.(interface{ NetConn() net.Conn }); ok {
		w.by, _ = over.NetConn().(*Carrier)
	}
	w.resumes = isSocket(c)
	if r, ok := c.(shared); ok {
		w.resumes, w.shared = true, r
	}
	return w
}

// isSocket reports whether c is a connection of the system, with nothing in between.
func isSocket(c net.Conn) bool {
	switch c.(type) {
	case *net.TCPConn, *net.UnixConn:
		return true
	}
	return false
}

// Read reads once into p, waiting until limit at most. The error satisfies
// os.ErrDeadlineExceeded after the limit and is io.EOF at the end.
func (c *Conn) Read(p []byte, limit Instant) (int, error) {
	for {
		if limit == 0 || c.in.armed == 0 || c.in.armed > limit {
			c.arm(&c.in, limit, c.SetReadDeadline)
		}
		// Interrupt sets the flag before its deadline: either the flag is seen here, or
		// its deadline replaces the one just set.
		if c.interrupted.Load() {
			return 0, ErrInterrupted
		}
		n, err := c.read(p)
		if err == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if c.interrupted.Load() {
			return 0, ErrInterrupted
		}
		if limit != 0 && Now() >= limit {
			return c.readLate(p)
		}
		c.in.armed = 0
	}
}

// readLate reads what has come by the limit. The process may have been stopped, or have had no
// processor, since it began to wait: then the delay is not the peer's.
func (c *Conn) readLate(p []byte) (int, error) {
	in := &c.in
	if c.by != nil {
		in = &c.by.w.in
	} else if c.raw == nil {
		return 0, os.ErrDeadlineExceeded
	}
	in.late = true
	n, err := c.read(p)
	in.late = false
	return n, err
}

// piece is the size of one write to a connection that cannot continue after an expired
// deadline, such as TLS: a TLS record.
const piece = 16 << 10

// Write writes all of p. It fails when nothing could be written for as long as
// stall.
func (c *Conn) Write(p []byte, stall time.Duration) error {
	if c.by != nil {
		return c.writeBy(p, stall)
	}
	limit := Now().After(stall)
	for len(p) > 0 {
		part := p
		if !c.resumes { // an older deadline would break it
			part, c.out.armed = p[:min(len(p), piece)], 0
		}
		if c.out.armed == 0 || c.out.armed > limit {
			c.arm(&c.out, limit, c.SetWriteDeadline)
		}
		n, err := c.write(part)
		late := c.out.late
		p, c.out.late = p[n:], false
		if err == nil {
			if len(p) > 0 {
				limit = Now().After(stall)
			}
			continue
		}
		if !c.resumes || !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		now := Now()
		if n > 0 || c.shared != nil && c.shared.Behind() {
			limit = now.After(stall)
		}
		if now >= limit {
			if late || c.raw == nil {
				return err
			}
			c.out.late = true // see readLate
		}
		c.out.armed = 0
	}
	return nil
}

// writeBy is Write over a Carrier, which applies the limit.
func (c *Conn) writeBy(p []byte, stall time.Duration) error {
	c.by.gather(stall)
	_, err := c.Conn.Write(p)
	return errors.Join(err, c.by.send())
}

// WriteSome waits until at least a part of p is written or InterruptWrite is called, and returns how
// many bytes were written. The connection must not use TLS, which cannot continue after an
// interrupted write.
func (c *Conn) WriteSome(p []byte) (int, error) {
	if c.out.armed != 0 {
		c.out.armed = 0
		_ = c.SetWriteDeadline(time.Time{})
	}
	// See Read.
	if c.stopped.Load() {
		return 0, ErrInterrupted
	}
	c.out.some = true
	n, err := c.write(p)
	c.out.some = false
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = ErrInterrupted
	}
	return n, err
}

// InterruptWrite makes a WriteSome that waits, and every later one, return
// ErrInterrupted until ResumeWrite is called.
func (c *Conn) InterruptWrite() {
	c.stopped.Store(true)
	_ = c.SetWriteDeadline(longAgo)
}

// ResumeWrite undoes InterruptWrite. The caller must be the only writer.
func (c *Conn) ResumeWrite() {
	c.stopped.Store(false)
	c.out.armed = 0
	_ = c.SetWriteDeadline(time.Time{})
}

// Interrupt makes a Read that waits, and every later one, return
// ErrInterrupted until Resume is called.
func (c *Conn) Interrupt() {
	c.interrupted.Store(true)
	_ = c.SetReadDeadline(longAgo) // fails only on a closed connection
}

// Resume undoes Interrupt. The caller must be the only reader.
func (c *Conn) Resume() {
	c.interrupted.Store(false)
	c.in.armed = 0
}

// CloseWrite shuts down the writing side when the connection can do that.
func (c *Conn) CloseWrite() error {
	if h, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return h.CloseWrite()
	}
	return nil
}

// Abort closes the connection so that the peer sees a reset: a body whose end
// is the connection's end must not look complete when it is not.
func (c *Conn) Abort() {
	conn := c.Conn
	for { // below TLS, which would say that this is the end
		inner, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			break
		}
		conn = inner.NetConn()
	}
	if tcp, ok := conn.(interface{ SetLinger(int) error }); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
}

// ReadLeased is Read into a buffer from lease. The buffer is not returned if the read got data
// or met the end.
func (c *Conn) ReadLeased(lease Lease, limit Instant) (n int, err error) {
	if c.raw == nil {
		return c.readFirst(lease, limit)
	}
	c.in.lease = lease
	n, err = c.Read(nil, limit)
	c.in.lease = nil
	return n, err
}

// Leases reports whether ReadLeased takes a buffer only when there is something to read. If not,
// it reads a single byte first, which is worth it only for a long wait.
func (c *Conn) Leases() bool { return c.raw != nil }

// readFirst is ReadLeased for connections that cannot tell whether there is something to read: it
// waits for one byte and leaves the rest for the next Read.
func (c *Conn) readFirst(lease Lease, limit Instant) (n int, err error) {
	if r, ok := c.Conn.(interface{ Ready() bool }); ok && r.Ready() {
		return c.Read(lease.Take(), limit)
	}
	if _, ok := c.Conn.(interface{ Waits() }); ok { // without a buffer, too
		if _, err = c.Read(nil, limit); err == nil || errors.Is(err, io.EOF) {
			return c.Read(lease.Take(), limit)
		}
		return 0, err
	}
	n, err = c.Read(c.first[:], limit)
	if err == nil || errors.Is(err, io.EOF) {
		copy(lease.Take(), c.first[:n])
	}
	return n, err
}

// More reports whether a Read would return at once, as far as that is known. No other goroutine
// may read at the same time.
func (c *Conn) More() bool {
	if c.raw == nil {
		r, ok := c.Conn.(interface{ Ready() bool })
		return ok && r.Ready()
	}
	return !c.Quiet()
}

func (c *Conn) arm(d *direction, limit Instant, set func(time.Time) error) {
	if limit == 0 && d.armed == 0 {
		if d == &c.out {
			return
		}
		// A deadline that has expired may still be set.
		_ = set(time.Time{})
		return
	}
	d.armed = limit
	if limit == 0 {
		_ = set(time.Time{})
		return
	}
	_ = set(limit.Time()) // fails only on a closed connection: the call will say so
}

func (c *Conn) read(p []byte) (int, error) {
	if c.raw == nil {
		return c.Conn.Read(p)
	}
	c.in.buf, c.in.n, c.in.err = p, 0, nil
	var err error
	if c.in.late {
		err = c.atOnce(&c.in)
	} else {
		err = c.raw.Read(c.in.call)
	}
	c.in.buf = nil
	if c.in.err != nil {
		err = c.in.err
	}
	return c.in.n, err
}

func (c *Conn) write(p []byte) (int, error) {
	if c.raw == nil {
		return c.Conn.Write(p)
	}
	c.out.buf, c.out.n, c.out.err = p, 0, nil
	var err error
	if c.out.late {
		err = c.atOnce(&c.out)
	} else {
		err = c.raw.Write(c.out.call)
	}
	c.out.buf = nil
	if c.out.err != nil {
		err = c.out.err
	}
	return c.out.n, err
}

// atOnce makes the call of d whatever the deadline is. It fails if the call would block.
func (c *Conn) atOnce(d *direction) error {
	done := false
	err := c.raw.Control(func(fd uintptr) { done = d.call(fd) })
	if err == nil && !done {
		return os.ErrDeadlineExceeded
	}
	return err
}
