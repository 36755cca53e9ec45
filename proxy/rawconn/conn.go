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

// ErrInterrupted is returned by a read or write that was ended by Interrupt or InterruptWrite.
var ErrInterrupted = errors.New("read interrupted")

// Instant is a point in time on this process's monotonic clock. As a deadline, 0 means none.
type Instant time.Duration

var (
	start   = time.Now()
	longAgo = time.Unix(1, 0) // in the past on every clock, including the fake clock of testing/synctest
)

// Now returns the current instant; it is never 0.
func Now() Instant { return Instant(time.Since(start)) + 1 }

// After returns the instant d later.
func (i Instant) After(d time.Duration) Instant { return i + Instant(d) }

// Sub returns the time from j to i.
func (i Instant) Sub(j Instant) time.Duration { return time.Duration(i - j) }

// Time converts the instant to a time.Time with a monotonic reading.
func (i Instant) Time() time.Time { return start.Add(time.Duration(i)) }

// Conn wraps a net.Conn. One goroutine may read while another writes. Any goroutine may call Close
// and Interrupt.
//
// A Conn reads and writes in one of three ways. On a plain socket it makes raw system calls. A TLS
// connection may run on a Carrier, which is a net.Conn underneath crypto/tls that makes the raw
// system calls and combines several TLS records into one write. Any other connection, such as an
// HTTP/2 stream, is used through its own Read and Write methods.
type Conn struct {
	net.Conn
	raw     syscall.RawConn // nil if reads and writes go through the net.Conn
	carrier *Carrier        // the Carrier underneath a TLS connection, or nil

	resumable bool         // a write can be continued after its deadline has expired, which TLS cannot do
	shared    sharedStream // not nil if the connection is one stream among several

	in               direction
	out              direction
	readInterrupted  atomic.Bool
	writeInterrupted atomic.Bool

	// These fields are kept here so that two methods do not allocate: Quiet, which peeks at the
	// socket to check that it is open and has no input, and ReadLeased.
	peek      func(fd uintptr)
	peeked    [1]byte
	firstByte [1]byte
	quiet     bool // the result of peek
}

// Lease provides a read buffer on demand, so that a connection needs no buffer while it waits.
type Lease interface {
	// Take returns a buffer to read into.
	Take() []byte
	// Return gives the buffer back, because there was nothing to read yet.
	Return()
}

// sharedStream is one of several streams on a connection. Its writes can be continued after a
// deadline has expired.
type sharedStream interface {
	// DelayedByOthers reports whether a write that has timed out was waiting for other streams
	// rather than for the peer.
	DelayedByOthers() bool
}

// direction is the state of reading or of writing. It belongs to the goroutine that reads or
// writes. It also carries the arguments and results of call, which avoids allocating a closure for
// each call.
type direction struct {
	buf       []byte
	lease     Lease
	n         int
	err       error
	deadline  Instant // the deadline that is set on the connection, or 0
	noWait    bool    // try the system call once, although the deadline has passed
	partialOK bool    // a write returns as soon as the socket is full
	// call makes the system call with buf, and stores the result in n and err. It returns false if
	// it has to wait for the socket. It is Conn.rawRead or Conn.rawWrite.
	call func(fd uintptr) bool
}

// New wraps c. It uses raw system calls if c is a TCP connection, a Unix socket, or TLS on a
// Carrier, and the system supports them.
func New(c net.Conn) *Conn {
	wrapped := &Conn{Conn: c}
	if s, ok := c.(syscall.Conn); ok && rawCalls && isSocket(c) {
		if raw, err := s.SyscallConn(); err == nil {
			wrapped.raw = raw
			wrapped.in.call, wrapped.out.call, wrapped.peek = wrapped.rawRead, wrapped.rawWrite, wrapped.rawPeek
		}
	}
	if tlsConn, ok := c.(interface{ NetConn() net.Conn }); ok {
		wrapped.carrier, _ = tlsConn.NetConn().(*Carrier)
	}
	wrapped.resumable = isSocket(c)
	if r, ok := c.(sharedStream); ok {
		wrapped.resumable, wrapped.shared = true, r
	}
	return wrapped
}

// isSocket reports whether c is a plain socket, without a wrapper such as TLS.
func isSocket(c net.Conn) bool {
	switch c.(type) {
	case *net.TCPConn, *net.UnixConn:
		return true
	}
	return false
}

// Read reads once into p, waiting until deadline at the latest. After the deadline, the error
// matches os.ErrDeadlineExceeded. At the end of the input it is io.EOF.
func (c *Conn) Read(p []byte, deadline Instant) (int, error) {
	for {
		// Keep a deadline that is already set if it is not later than the requested one. If it expires
		// too early, the loop sets the requested deadline and reads again.
		if deadline == 0 || c.in.deadline == 0 || c.in.deadline > deadline {
			c.setDeadline(&c.in, deadline, c.SetReadDeadline)
		}
		// Interrupt sets the flag before it sets its deadline. So either the flag is seen here, or
		// the deadline of Interrupt replaces the deadline that was just set.
		if c.readInterrupted.Load() {
			return 0, ErrInterrupted
		}
		n, err := c.read(p)
		if err == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if c.readInterrupted.Load() {
			return 0, ErrInterrupted
		}
		if deadline != 0 && Now() >= deadline {
			return c.readAfterDeadline(p)
		}
		c.in.deadline = 0
	}
}

// readAfterDeadline reads any data that has already arrived. The process may have been stopped or
// starved of CPU since it began to wait, and the peer must not time out because of that.
func (c *Conn) readAfterDeadline(p []byte) (int, error) {
	in := &c.in
	if c.carrier != nil {
		in = &c.carrier.conn.in
	} else if c.raw == nil {
		return 0, os.ErrDeadlineExceeded
	}
	in.noWait = true
	n, err := c.read(p)
	in.noWait = false
	return n, err
}

// maxTLSWrite is the size of one write to a connection that is not resumable. It is one TLS record.
const maxTLSWrite = 16 << 10

// Write writes all of p. It fails if no byte can be written for the duration stall.
func (c *Conn) Write(p []byte, stall time.Duration) error {
	if c.carrier != nil {
		return c.writeThroughCarrier(p, stall)
	}
	deadline := Now().After(stall)
	for len(p) > 0 {
		part := p
		if !c.resumable { // always set a new deadline, because an expired one would break the connection
			part, c.out.deadline = p[:min(len(p), maxTLSWrite)], 0
		}
		if c.out.deadline == 0 || c.out.deadline > deadline {
			c.setDeadline(&c.out, deadline, c.SetWriteDeadline)
		}
		n, err := c.write(part)
		wasLastTry := c.out.noWait
		p, c.out.noWait = p[n:], false
		if err == nil {
			if len(p) > 0 {
				deadline = Now().After(stall)
			}
			continue
		}
		if !c.resumable || !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		now := Now()
		// The deadline has expired. Progress, or a delay that was not the peer's fault, restarts the timeout.
		if n > 0 || (c.shared != nil && c.shared.DelayedByOthers()) {
			deadline = now.After(stall)
		}
		if now >= deadline {
			if wasLastTry || c.raw == nil {
				return err
			}
			c.out.noWait = true // try once more, for the same reason as readAfterDeadline
		}
		c.out.deadline = 0
	}
	return nil
}

// writeThroughCarrier is Write for TLS on a Carrier. The Carrier applies the timeout.
func (c *Conn) writeThroughCarrier(p []byte, stall time.Duration) error {
	c.carrier.startBuffering(stall)
	_, err := c.Conn.Write(p)
	return errors.Join(err, c.carrier.finishBuffering())
}

// WriteSome waits until at least a part of p is written or InterruptWrite is called, and returns how
// many bytes were written. The connection must not use TLS, which cannot continue after an
// interrupted write.
func (c *Conn) WriteSome(p []byte) (int, error) {
	if c.out.deadline != 0 {
		c.out.deadline = 0
		_ = c.SetWriteDeadline(time.Time{})
	}
	// See Read for why the flag is checked after the deadline has been set.
	if c.writeInterrupted.Load() {
		return 0, ErrInterrupted
	}
	c.out.partialOK = true
	n, err := c.write(p)
	c.out.partialOK = false
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = ErrInterrupted
	}
	return n, err
}

// InterruptWrite makes a blocked WriteSome, and every later one, return ErrInterrupted until
// ResumeWrite is called.
func (c *Conn) InterruptWrite() {
	c.writeInterrupted.Store(true)
	_ = c.SetWriteDeadline(longAgo)
}

// ResumeWrite undoes InterruptWrite. The caller must be the only writer.
func (c *Conn) ResumeWrite() {
	c.writeInterrupted.Store(false)
	c.out.deadline = 0
	_ = c.SetWriteDeadline(time.Time{})
}

// Interrupt makes a blocked Read, and every later one, return ErrInterrupted until Resume is
// called.
func (c *Conn) Interrupt() {
	c.readInterrupted.Store(true)
	_ = c.SetReadDeadline(longAgo) // fails only on a closed connection
}

// Resume undoes Interrupt. The caller must be the only reader.
func (c *Conn) Resume() {
	c.readInterrupted.Store(false)
	c.in.deadline = 0
}

// CloseWrite shuts down the sending side, if the connection supports that.
func (c *Conn) CloseWrite() error {
	if h, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return h.CloseWrite()
	}
	return nil
}

// Abort closes the connection with a reset. A body that is delimited by the end of the connection
// would otherwise look complete when it is not.
func (c *Conn) Abort() {
	conn := c.Conn
	for { // bypass TLS, whose Close would announce a proper end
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

// ReadLeased is like Read, but reads into a buffer from lease. If it reads data or reaches the end
// of the input, the caller is responsible for returning the buffer.
func (c *Conn) ReadLeased(lease Lease, deadline Instant) (n int, err error) {
	if c.raw == nil {
		return c.readLeasedPortable(lease, deadline)
	}
	c.in.lease = lease
	n, err = c.Read(nil, deadline)
	c.in.lease = nil
	return n, err
}

// LeasesCheaply reports whether ReadLeased can wait without a buffer at no extra cost. Otherwise
// ReadLeased may read a single byte first, which pays off only for a long wait.
func (c *Conn) LeasesCheaply() bool { return c.raw != nil }

// readLeasedPortable is ReadLeased without raw system calls. Unless the connection offers a better
// way, it waits for a single byte and leaves the rest for the next Read.
func (c *Conn) readLeasedPortable(lease Lease, deadline Instant) (n int, err error) {
	if r, ok := c.Conn.(interface{ Ready() bool }); ok && r.Ready() {
		return c.Read(lease.Take(), deadline)
	}
	if _, ok := c.Conn.(interface{ BlocksOnEmptyRead() }); ok { // a Read into an empty buffer blocks until there is data
		if _, err = c.Read(nil, deadline); err == nil || errors.Is(err, io.EOF) {
			return c.Read(lease.Take(), deadline)
		}
		return 0, err
	}
	n, err = c.Read(c.firstByte[:], deadline)
	if err == nil || errors.Is(err, io.EOF) {
		copy(lease.Take(), c.firstByte[:n])
	}
	return n, err
}

// HasInput reports whether a Read is known to return without waiting. No other goroutine may read
// at the same time.
func (c *Conn) HasInput() bool {
	if c.raw == nil {
		r, ok := c.Conn.(interface{ Ready() bool })
		return ok && r.Ready()
	}
	return !c.Quiet()
}

// setDeadline sets the deadline of the direction d by calling set.
func (c *Conn) setDeadline(d *direction, deadline Instant, set func(time.Time) error) {
	if deadline == 0 && d.deadline == 0 {
		if d == &c.out {
			return
		}
		// A deadline that has expired may still be set.
		_ = set(time.Time{})
		return
	}
	d.deadline = deadline
	if deadline == 0 {
		_ = set(time.Time{})
		return
	}
	_ = set(deadline.Time()) // fails only on a closed connection, which the read or write will report
}

func (c *Conn) read(p []byte) (int, error) {
	if c.raw == nil {
		return c.Conn.Read(p)
	}
	c.in.buf, c.in.n, c.in.err = p, 0, nil
	var err error
	if c.in.noWait {
		err = c.callWithoutWaiting(&c.in)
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
	if c.out.noWait {
		err = c.callWithoutWaiting(&c.out)
	} else {
		err = c.raw.Write(c.out.call)
	}
	c.out.buf = nil
	if c.out.err != nil {
		err = c.out.err
	}
	return c.out.n, err
}

// callWithoutWaiting makes the system call of d once, ignoring the deadline. It returns
// os.ErrDeadlineExceeded if the call would block.
func (c *Conn) callWithoutWaiting(d *direction) error {
	done := false
	err := c.raw.Control(func(fd uintptr) { done = d.call(fd) })
	if err == nil && !done {
		return os.ErrDeadlineExceeded
	}
	return err
}
