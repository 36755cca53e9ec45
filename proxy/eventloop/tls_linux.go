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

// tlsState is the TLS state of a client whose handshake is complete. conn reads and writes the
// loop's tlsPipe, and the loop moves the data between that pipe and the socket.
type tlsState struct {
	conn    *tls.Conn
	carrier *rawconn.Carrier // the transport underneath conn; it can be switched between a socket and the tlsPipe
	// unsent is encrypted output that the socket has not accepted yet. While there is any, the
	// machine is told that its last byte has not been sent (owesByte), so that it waits.
	unsent   []byte
	owesByte bool

	h2 *h2Conn // nil for HTTP/1
}

const (
	// plaintextSize exceeds what one read can decrypt to, including an incomplete record from the
	// previous read.
	plaintextSize = bodyReadSize + 20<<10
	// maxUnsentTLS limits the TLS control messages that are queued for a client that does not read.
	maxUnsentTLS = 1 << 20
)

// tlsPipe is the in-memory transport that crypto/tls reads and writes while a loop serves a client.
type tlsPipe struct {
	in  []byte
	eof bool // no more input follows
	out []byte
}

// errWouldBlock is returned by tlsPipe.Read when the input is used up. It is a temporary net.Error,
// because crypto/tls treats every other error as permanent.
type errWouldBlock struct{}

func (errWouldBlock) Error() string   { return "the read would block" }
func (errWouldBlock) Timeout() bool   { return true }
func (errWouldBlock) Temporary() bool { return true }

// Read implements io.Reader.
func (p *tlsPipe) Read(b []byte) (int, error) {
	switch {
	case len(p.in) > 0:
		n := copy(b, p.in)
		p.in = p.in[n:]
		return n, nil
	case p.eof:
		return 0, io.EOF
	}
	return 0, errWouldBlock{}
}

// Write implements io.Writer.
func (p *tlsPipe) Write(b []byte) (int, error) {
	p.out = append(p.out, b...)
	return len(b), nil
}

// Admit takes over a TLS client after its handshake. conn runs on carrier, from is the client's
// address, and on is its listener. slots is nil for HTTP/1, and required for HTTP/2. The connection
// must hold a slot of the Gate, which is freed when the connection ends.
//
// Admit returns false and changes nothing if the loops are about to stop or cannot use the
// connection.
func (e *Engine) Admit(conn *tls.Conn, carrier *rawconn.Carrier, from netip.Addr, on *exchange.Listener, slots exchange.StreamSlots) bool {
	e.admitMu.RLock()
	defer e.admitMu.RUnlock()
	tcp, ok := carrier.NetConn().(*net.TCPConn)
	if e.admitClosed || !ok {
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
	to.post(func(l *loop) { l.admitTLS(fd, from, on, &tlsState{conn: conn, carrier: carrier}, slots) })
	return true
}

// duplicate returns a new descriptor for conn, which Go's poller does not watch.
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

// admitTLS starts to serve a TLS client that Admit has passed to this loop.
func (l *loop) admitTLS(fd int32, from netip.Addr, on *exchange.Listener, state *tlsState, slots exchange.StreamSlots) {
	if l.plaintext == nil {
		l.plaintext = make([]byte, plaintextSize)
	}
	state.carrier.Detach(&l.pipe)
	if slots != nil {
		state.h2 = l.newH2Conn(state, slots)
	}
	c := l.admit(fd, from, on, state)
	if x := state.h2; c != nil && x != nil {
		x.owner = c
		x.queueFlush()
	}
	if c != nil {
		c.decrypt(nil, false /* ended */) // the first request may have arrived with the handshake
	}
}

// readTLS handles the result of a read from a TLS client.
func (c *client) readTLS(p []byte, errno syscall.Errno) {
	switch {
	case errno == syscall.EAGAIN:
	case errno == 0:
		c.decrypt(p, len(p) == 0)
	case c.machine == nil:
		c.close(withReset)
	default:
		c.machine.ClientFailed()
		c.runActions()
	}
}

// decrypt decrypts p and passes the plaintext on. ended is true if the client has closed its
// sending side.
//
// The plaintext goes to the HTTP/2 connection, or else to the client's machine, the state
// machine of an HTTP/1 request. c.machine is nil between requests.
func (c *client) decrypt(p []byte, ended bool) {
	l, state := c.loop, c.tls
	l.pipe.in, l.pipe.eof = p, ended
	l.pipe.out = l.ciphertext[:0]
	var n int
	var err error
	for err == nil && n < len(l.plaintext) {
		var m int
		m, err = state.conn.Read(l.plaintext[n:])
		n += m
	}
	l.pipe.in = nil
	l.ciphertext = l.pipe.out[:0]
	if !c.writeTLSControl(l.pipe.out) {
		err = net.ErrClosed
	}
	if state.h2 != nil {
		state.h2.receive(l.plaintext[:n], err)
		return
	}
	if n > 0 {
		c.ensureMachine()
		c.machine.ClientData(l.plaintext[:n])
	}
	_, wouldBlock := err.(errWouldBlock) //nolint:errorlint // never wrapped, and checked for each read
	switch {
	case wouldBlock && c.machine == nil:
		return
	case wouldBlock:
	case c.machine == nil:
		c.close(withoutReset)
		return
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		c.machine.ClientEnded()
	default: // invalid TLS
		c.machine.ClientFailed()
	}
	c.runActions()
}

// writeTLSControl writes messages that TLS itself has generated, such as alerts. It returns false
// if the write fails.
func (c *client) writeTLSControl(p []byte) bool {
	state := c.tls
	if len(p) == 0 {
		return true
	}
	if len(state.unsent) > 0 {
		state.unsent = append(state.unsent, p...)
		return len(state.unsent) < maxUnsentTLS
	}
	n, errno := write(c.fd, p, nil)
	return errno == 0 && n == len(p)
}

// writeTLS encrypts and writes the machine's output, a followed by b. It returns false if the write
// fails.
func (c *client) writeTLS(a, b []byte) bool {
	l, state := c.loop, c.tls
	if len(state.unsent) > 0 {
		return c.flushUnsent()
	}
	l.pipe.out = l.ciphertext[:0]
	_, err := state.conn.Write(a)
	if err == nil && len(b) > 0 {
		_, err = state.conn.Write(b)
	}
	out := l.pipe.out
	l.ciphertext = out[:0]
	n, errno := write(c.fd, out, nil)
	if err != nil || errno != 0 {
		c.machine.ClientFailed()
		return false
	}
	sent := len(a) + len(b)
	if n < len(out) {
		state.unsent, state.owesByte = append(state.unsent[:0], out[n:]...), true
		sent--
	}
	c.machine.ClientSent(sent)
	return true
}

// flushUnsent writes the encrypted output that an earlier write left over. It returns false if the
// write fails.
func (c *client) flushUnsent() bool {
	state := c.tls
	n, errno := write(c.fd, state.unsent, nil)
	if errno != 0 {
		c.machine.ClientFailed()
		return false
	}
	state.unsent = state.unsent[n:]
	if len(state.unsent) > 0 {
		c.machine.ClientSent(0) // the client is making progress, so restart the timeout
		return true
	}
	state.unsent = nil
	if state.owesByte {
		state.owesByte = false
		c.machine.ClientSent(1)
	}
	return true
}

// closeNotify sends the TLS alert that ends the data, unless earlier data is still unsent.
func (c *client) closeNotify() {
	l, state := c.loop, c.tls
	if len(state.unsent) > 0 {
		return
	}
	l.pipe.out = l.ciphertext[:0]
	_ = state.conn.CloseWrite()
	l.ciphertext = l.pipe.out[:0]
	_ = c.writeTLSControl(l.pipe.out)
}

// adoptTLS passes a TLS client to Config.Adopt, for an engine switch. early is decrypted input that
// has already been read.
func (e *Engine) adoptTLS(fd int32, early []byte, on *exchange.Listener, state *tlsState) {
	e.adopting.Go(func() {
		f := os.NewFile(uintptr(fd), "client")
		conn, err := net.FileConn(f)
		_ = f.Close()
		if err != nil {
			e.cfg.Exchange.Logger.Warn("could not move a client out of its event loop", "err", err)
			e.cfg.Exchange.Gate.Leave()
			return
		}
		state.carrier.Attach(conn)
		if len(state.unsent) > 0 {
			_, _ = conn.Write(state.unsent) // if this fails, so will the next read or write
		}
		e.cfg.Adopt(state.conn, early, on)
	})
}
