//go:build amd64 || arm64

package eventloop

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// session is the TLS state of a client. A goroutine has made the handshake. TLS reads from and
// writes to the loop's pipe, between which and the socket the loop moves the data.
type session struct {
	conn *tls.Conn
	by   *rawconn.Carrier
	// kept is encrypted data that the socket has not taken yet. As long as there is some,
	// the last byte that the machine sent counts as unsent (owed), so that it waits.
	kept []byte
	owed bool

	streams *multiplex // nil: HTTP/1
}

const (
	// plainSize is more than one read can decrypt to, with the rest of the record before
	// it.
	plainSize = bodySize + 20<<10
	// mostKept limits the TLS protocol messages for a client that reads nothing.
	mostKept = 1 << 20
)

// pipe is the connection that TLS reads from and writes to while a loop serves a client.
type pipe struct {
	in    []byte
	ended bool // nothing comes behind in
	out   []byte
}

// again is the error of a read that would block.
type again struct{}

func (again) Error() string   { return "the read would block" }
func (again) Timeout() bool   { return true }
func (again) Temporary() bool { return true }

// Read implements io.Reader.
func (p *pipe) Read(b []byte) (int, error) {
	switch {
	case len(p.in) > 0:
		n := copy(b, p.in)
		p.in = p.in[n:]
		return n, nil
	case p.ended:
		return 0, io.EOF
	}
	return 0, again{}
}

// Write implements io.Writer.
func (p *pipe) Write(b []byte) (int, error) {
	p.out = append(p.out, b...)
	return len(b), nil
}

// Admit takes over the client at from, which has connected to on over TLS: conn, on the connection by. It speaks
// HTTP/1 or, with a lane, HTTP/2. Admit returns false and changes nothing if the loops are about to stop. The connection has
// a slot of the Gate, which is freed at its end.
func (e *Engine) Admit(conn *tls.Conn, by *rawconn.Carrier, from netip.Addr, on *exchange.Listener, lane exchange.StreamSlots) bool {
	e.admitting.RLock()
	defer e.admitting.RUnlock()
	tcp, ok := by.NetConn().(*net.TCPConn)
	if e.leaving || !ok {
		return false
	}
	fd, err := duplicate(tcp)
	if err != nil {
		return false // out of descriptors
	}
	_ = tcp.Close()
	to := e.loops[0]
	for _, l := range e.loops[1:] {
		if l.clients.Load() < to.clients.Load() {
			to = l
		}
	}
	to.clients.Add(1)
	to.post(func(l *loop) { l.admitSecure(fd, from, on, &session{conn: conn, by: by}, lane) })
	return true
}

// duplicate returns another descriptor of a connection, which Go's poller does not watch.
func duplicate(conn syscall.Conn) (int32, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return -1, err
	}
	var dup uintptr
	var errno syscall.Errno
	err = raw.Control(func(fd uintptr) {
		dup, _, errno = syscall.RawSyscall(syscall.SYS_FCNTL, fd, syscall.F_DUPFD_CLOEXEC, 0)
	})
	if err == nil && errno != 0 {
		err = errno
	}
	return int32(dup), err
}

// admitSecure starts to serve the client of a session.
func (l *loop) admitSecure(fd int32, from netip.Addr, on *exchange.Listener, s *session, lane exchange.StreamSlots) {
	if l.plain == nil {
		l.plain = make([]byte, plainSize)
	}
	s.by.Detach(&l.pipe)
	if lane != nil {
		s.streams = l.multiplex(s, lane)
	}
	c := l.admit(fd, from, on, s)
	if x := s.streams; c != nil && x != nil {
		x.c = c
		x.queue()
	}
	if c != nil {
		c.decrypt(nil, false) // its first request may have come with the handshake
	}
}

// readSecure handles a read from a TLS client.
func (c *client) readSecure(p []byte, errno syscall.Errno) {
	switch {
	case errno == syscall.EAGAIN:
	case errno == 0:
		c.decrypt(p, len(p) == 0)
	case c.m == nil:
		c.close(true)
	default:
		c.m.ClientFailed()
		c.drive()
	}
}

// decrypt decrypts p and passes the data to the machine; ended is set if the client has
// closed its sending side.
func (c *client) decrypt(p []byte, ended bool) {
	l, s := c.l, c.tls
	l.pipe.in, l.pipe.ended, l.pipe.out = p, ended, l.cipher[:0]
	n, err := 0, error(nil)
	for err == nil && n < len(l.plain) {
		var m int
		m, err = s.conn.Read(l.plain[n:])
		n += m
	}
	l.pipe.in = nil
	l.cipher = l.pipe.out[:0]
	if !c.sendProtocol(l.pipe.out) {
		err = net.ErrClosed
	}
	if s.streams != nil {
		s.streams.receive(l.plain[:n], err)
		return
	}
	if n > 0 {
		c.begin()
		c.m.ClientData(l.plain[:n])
	}
	_, more := err.(again) //nolint:errorlint // never wrapped, and checked for each read
	switch {
	case more && c.m == nil:
		return
	case more:
	case c.m == nil:
		c.close(false)
		return
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		c.m.ClientEnded()
	default: // invalid TLS
		c.m.ClientFailed()
	}
	c.drive()
}

// sendProtocol sends messages of TLS itself, such as alerts. It returns false if that fails.
func (c *client) sendProtocol(p []byte) bool {
	s := c.tls
	if len(p) == 0 {
		return true
	}
	if len(s.kept) > 0 {
		s.kept = append(s.kept, p...)
		return len(s.kept) < mostKept
	}
	n, errno := write(c.fd, p, nil)
	return errno == 0 && n == len(p)
}

// writeSecure is write for TLS clients.
func (c *client) writeSecure(a, b []byte) bool {
	l, s := c.l, c.tls
	if len(s.kept) > 0 {
		return c.flush()
	}
	l.pipe.out = l.cipher[:0]
	_, err := s.conn.Write(a)
	if err == nil && len(b) > 0 {
		_, err = s.conn.Write(b)
	}
	out := l.pipe.out
	l.cipher = out[:0]
	n, errno := write(c.fd, out, nil)
	if err != nil || errno != 0 {
		c.m.ClientFailed()
		return false
	}
	sent := len(a) + len(b)
	if n < len(out) {
		s.kept, s.owed = append(s.kept[:0], out[n:]...), true
		sent--
	}
	c.m.ClientSent(sent)
	return true
}

// flush writes the data that was kept. It returns false if that fails.
func (c *client) flush() bool {
	s := c.tls
	n, errno := write(c.fd, s.kept, nil)
	if errno != 0 {
		c.m.ClientFailed()
		return false
	}
	if s.kept = s.kept[n:]; len(s.kept) > 0 {
		c.m.ClientSent(0) // it has taken something
		return true
	}
	s.kept = nil
	if s.owed {
		s.owed = false
		c.m.ClientSent(1)
	}
	return true
}

// closeNotify sends the TLS alert that ends the data, unless earlier data is still unsent.
func (c *client) closeNotify() {
	l, s := c.l, c.tls
	if len(s.kept) > 0 {
		return
	}
	l.pipe.out = l.cipher[:0]
	_ = s.conn.CloseWrite()
	l.cipher = l.pipe.out[:0]
	_ = c.sendProtocol(l.pipe.out)
}

// adoptSecure is adopt for TLS clients.
func (e *Engine) adoptSecure(fd int32, early []byte, on *exchange.Listener, s *session) {
	e.adopting.Go(func() {
		f := os.NewFile(uintptr(fd), "client")
		conn, err := net.FileConn(f)
		_ = f.Close()
		if err != nil {
			e.cfg.Exchange.Logger.Warn("could not hand over a client", "err", err)
			e.cfg.Exchange.Gate.Leave()
			return
		}
		s.by.Attach(conn)
		if len(s.kept) > 0 {
			_, _ = conn.Write(s.kept) // the next read or write fails too
		}
		e.cfg.Adopt(s.conn, early, on)
	})
}
