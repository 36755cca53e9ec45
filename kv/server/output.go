package server

import (
	"io"
	"time"
)

// writeChunk is how many bytes a client must read within Config.WriteTimeout.
const writeChunk = 256 << 10

// finalWriteTimeout limits the time for sending the remaining output of a closing connection.
const finalWriteTimeout = time.Second

// writeOutput sends the replies in c.Out.
func (c *conn) writeOutput() error {
	if len(c.Out) == 0 {
		return nil
	}
	hardLimit := c.srv.live.normalLimit.Load().Hard
	overLimit := hardLimit > 0 && int64(len(c.Out)) > hardLimit
	// Subscribers have a limit of their own, which the output buffer enforces.
	if overLimit && !c.subscribed.Load() {
		c.Out = nil
		c.Cut("replies exceed client-output-buffer-limit normal")
		return errClosing
	}
	// While the write is in progress, large replies count toward the node's budget for unread
	// replies.
	c.chargeUnread(0 /* bytes besides c.Out */)
	defer c.releaseUnread()
	out := c.Out
	c.Out = c.Out[:0]
	if cap(out) > maxReusedBuffer {
		c.Out = nil
	}
	return c.output.Write(out)
}

// The limits of linger.
const (
	lingerTime  = time.Second
	lingerBytes = 64 << 20
)

// linger closes the sending side of the socket and discards input for a while. Closing a socket
// that has unread input resets the connection, and the reset could overtake the error reply that
// the client should see.
func (c *conn) linger() {
	half, ok := c.nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	c.nc.SetReadDeadline(time.Now().Add(lingerTime)) //nolint:errcheck // the connection is about to be closed
	io.CopyN(io.Discard, c.nc, lingerBytes)          //nolint:errcheck // the connection is about to be closed
}

// send writes b with a deadline for each chunk. Setting a deadline costs about as much as a small
// write, so the deadline is renewed only when half of the timeout has passed. After a failed write,
// send refuses all further output, because the client may have received a partial reply. The output
// buffer ensures that only one goroutine at a time calls send.
func (c *conn) send(b []byte) error {
	if c.writeErr != nil {
		return c.writeErr
	}
	for len(b) > 0 {
		timeout := c.srv.cfg.WriteTimeout
		if c.closing.Load() {
			timeout = min(timeout, finalWriteTimeout)
		}
		if now := time.Now(); c.writeDeadline.Sub(now) < timeout/2 {
			c.writeDeadline = now.Add(timeout)
			if err := c.nc.SetWriteDeadline(c.writeDeadline); err != nil {
				return err
			}
		}
		n, err := c.nc.Write(b[:min(len(b), writeChunk)])
		c.srv.stats.bytesOut.Add(int64(n))
		if err != nil {
			c.writeErr = err
			return err
		}
		b = b[n:]
		if len(b) > 0 {
			c.lastWriteProgress.Store(time.Now().UnixNano())
		}
	}
	return nil
}

// Push sends a message, which must be encoded for RESP2. It is safe for concurrent use.
func (c *conn) Push(message []byte) { c.output.add(message, c.usesRESP3.Load()) }

// pushLine sends a line of MONITOR. It is safe for concurrent use.
func (c *conn) pushLine(line []byte) { c.output.add(line, false /* push */) }

// RESP3 reports whether the client uses RESP3. It is safe for concurrent use.
func (c *conn) RESP3() bool { return c.usesRESP3.Load() }

// Subscribes reports whether the client has subscriptions. It is safe for concurrent use.
func (c *conn) Subscribes() bool { return c.subscribed.Load() }

// finishOutput sends the remaining output within finalWriteTimeout.
func (c *conn) finishOutput() {
	c.closing.Store(true)
	c.nc.SetWriteDeadline(time.Now().Add(finalWriteTimeout)) //nolint:errcheck // the connection is about to be closed
	c.output.finish()
}
