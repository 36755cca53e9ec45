package server

import (
	"io"
	"time"
)

// writeChunk is how many bytes a client must read within Config.WriteTimeout.
const writeChunk = 256 << 10

// lastWrite is the timeout for the remaining output of a connection that ends.
const lastWrite = time.Second

// write sends the replies in c.Out.
func (c *conn) write() error {
	if len(c.Out) == 0 {
		return nil
	}
	if hard := c.srv.live.normal.Load().Hard; hard > 0 && int64(len(c.Out)) > hard && !c.subscribed.Load() {
		c.Out = nil
		c.Cut("replies exceed client-output-buffer-limit normal")
		return errClosing
	}
	c.countUnread(0)
	defer c.countRead()
	out := c.Out
	c.Out = c.Out[:0]
	if cap(out) > keptOut {
		c.Out = nil
	}
	return c.output.Write(out)
}

// Limits of linger.
const (
	lingerTime  = time.Second
	lingerBytes = 64 << 20
)

// linger ends the output and reads on for a while. Closing a socket with unread data resets the
// connection, and the reset could overtake the error that the client is to see.
func (c *conn) linger() {
	half, ok := c.nc.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		return
	}
	c.nc.SetReadDeadline(time.Now().Add(lingerTime)) //nolint:errcheck // closed next
	io.CopyN(io.Discard, c.nc, lingerBytes)          //nolint:errcheck // closed next
}

// send writes b with a deadline for each chunk. Setting a deadline takes about as long as a
// small write, so send renews it only after half of the time. The output buffer calls it,
// from one goroutine at a time. After a failed write it sends nothing more, because the client
// may have received only a part of a reply.
func (c *conn) send(b []byte) error {
	if c.writeErr != nil {
		return c.writeErr
	}
	for len(b) > 0 {
		timeout := c.srv.cfg.WriteTimeout
		if c.closing.Load() {
			timeout = min(timeout, lastWrite)
		}
		if now := time.Now(); c.writeUntil.Sub(now) < timeout/2 {
			c.writeUntil = now.Add(timeout)
			if err := c.nc.SetWriteDeadline(c.writeUntil); err != nil {
				return err
			}
		}
		n, err := c.nc.Write(b[:min(len(b), writeChunk)])
		c.srv.stats.bytesOut.Add(int64(n))
		if err != nil {
			c.writeErr = err
			return err
		}
		if b = b[n:]; len(b) > 0 {
			c.progress.Store(time.Now().UnixNano())
		}
	}
	return nil
}

// Push sends a message, which is encoded for RESP2. Safe for concurrent use.
func (c *conn) Push(message []byte) { c.output.add(message, c.isResp3.Load()) }

// pushLine sends a line of MONITOR. Safe for concurrent use.
func (c *conn) pushLine(line []byte) { c.output.add(line, false) }

// RESP3 reports whether the client uses RESP3. Safe for concurrent use.
func (c *conn) RESP3() bool { return c.isResp3.Load() }

// Subscribes reports whether the client has subscriptions. Safe for concurrent use.
func (c *conn) Subscribes() bool { return c.subscribed.Load() }

// finishOutput sends the remaining output within lastWrite.
func (c *conn) finishOutput() {
	c.closing.Store(true)
	c.nc.SetWriteDeadline(time.Now().Add(lastWrite)) //nolint:errcheck // closed next
	c.output.finish()
}
