package rawconn

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Carrier is the net.Conn underneath a TLS connection. It makes the raw system calls of a Conn. It
// can also buffer several writes and send them as one, which helps because crypto/tls writes each
// record separately and starts with small records.
//
// The socket can be replaced without disturbing TLS. An event loop calls Detach in order to read
// and write the socket itself, and Attach when it hands the connection back. No other goroutine may
// use the connection during either call.
type Carrier struct {
	net.Conn
	conn         *Conn
	detached     io.ReadWriter // replaces conn after Detach
	receivedData atomic.Bool   // the peer has sent data

	// mu guards the fields below, and serializes writes.
	mu       sync.Mutex
	stall    time.Duration // the write timeout while writes are being buffered, otherwise 0
	buffered []byte
}

// maxBuffered is the size of the write buffer.
const maxBuffered = 48 << 10

var writeBuffers = sync.Pool{New: func() any { return new([maxBuffered]byte) }}

// NewCarrier returns a Carrier that takes over c. It returns nil if c cannot use raw system calls.
func NewCarrier(c *Conn) *Carrier {
	if c.raw == nil {
		return nil
	}
	return &Carrier{Conn: c.Conn, conn: c}
}

// Detach redirects reads and writes to other, whose Read may fail with a temporary net.Error. The
// caller must close the TCP connection.
func (c *Carrier) Detach(other io.ReadWriter) { c.detached = other }

// Attach directs reads and writes to conn, which must be a TCP connection.
func (c *Carrier) Attach(conn net.Conn) {
	c.Conn, c.conn = conn, New(conn)
	c.detached = nil
}

// NetConn returns the TCP connection.
func (c *Carrier) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn.
func (c *Carrier) Read(p []byte) (int, error) {
	if c.detached != nil {
		return c.detached.Read(p)
	}
	n, err := c.conn.read(p)
	if n > 0 && !c.receivedData.Load() {
		c.receivedData.Store(true)
	}
	return n, err
}

// ReceivedData reports whether the peer has sent anything. Any goroutine may call it.
func (c *Carrier) ReceivedData() bool { return c.receivedData.Load() }

// Write implements net.Conn.
func (c *Carrier) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.detached != nil {
		return c.detached.Write(p)
	}
	if c.stall == 0 {
		return c.conn.write(p)
	}
	if c.buffered == nil {
		c.buffered = writeBuffers.Get().(*[maxBuffered]byte)[:0]
	}
	if len(c.buffered)+len(p) > maxBuffered {
		if err := c.flush(); err != nil {
			return 0, err
		}
	}
	if len(p) > maxBuffered {
		return len(p), c.conn.Write(p, c.stall)
	}
	c.buffered = append(c.buffered, p...)
	return len(p), nil
}

// startBuffering buffers writes until finishBuffering is called. stall is the timeout for writing
// the buffer, as in Conn.Write.
func (c *Carrier) startBuffering(stall time.Duration) {
	c.mu.Lock()
	c.stall = stall
	c.mu.Unlock()
}

// finishBuffering writes the buffered data and stops buffering.
func (c *Carrier) finishBuffering() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.flush()
	if c.buffered != nil {
		writeBuffers.Put((*[maxBuffered]byte)(c.buffered[:maxBuffered]))
		c.buffered = nil
	}
	c.stall = 0
	return err
}

func (c *Carrier) flush() error {
	err := c.conn.Write(c.buffered, c.stall)
	c.buffered = c.buffered[:0]
	return err
}
