package perconn

import (
	"errors"
	"io"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// upload is a goroutine that forwards the rest of a request body while the client's goroutine
// waits for the response: a server may answer before it has read everything (RFC 9112 section
// 9.5). It leaves the machine's other actions and its deadline to the client's goroutine.
type upload struct{ done chan struct{} }

// startUpload starts an upload. The caller holds state.
func (c *client) startUpload() {
	u := &upload{done: make(chan struct{})}
	c.upload = u
	go func() {
		defer close(u.done)
		c.state.Lock()
		defer c.state.Unlock()
		c.passBody()
		// The client's goroutine has something to do, or waits with a later deadline.
		if c.actions != 0 || c.m.Deadline() < c.limit {
			c.server.Interrupt()
		}
	}()
}

// patience is how long a server may take before the client is watched.
const patience = 200 * time.Millisecond

// startWatch starts a goroutine in the place of an upload that tells the machine if the client
// leaves. The caller holds state, and the client is not read.
func (c *client) startWatch() {
	u := &upload{done: make(chan struct{})}
	c.upload = u
	client := c.conn.Presence()
	if client == nil {
		close(u.done)
		return
	}
	tell := func(event func()) {
		c.state.Lock()
		defer c.state.Unlock()
		if c.upload != u { // it is being stopped
			return
		}
		c.now()
		event()
		if c.actions |= c.m.TakeActions(); c.actions != 0 {
			c.server.Interrupt()
		}
	}
	go func() {
		defer close(u.done)
		if client.Closing() {
			tell(c.m.ClientClosing)
			if client.Gone() {
				tell(c.m.ClientFailed)
			}
		}
	}()
}

// stopUpload ends the upload, if there is one, so that the machine knows everything that
// was read and written. The caller holds state.
func (c *client) stopUpload() {
	u := c.upload
	if u == nil {
		return
	}
	c.upload = nil
	select {
	case <-u.done:
	default:
		c.conn.Interrupt()
		c.server.InterruptWrite()
		c.state.Unlock()
		<-u.done
		c.state.Lock()
		c.conn.Resume()
		c.server.ResumeWrite()
	}
	c.server.Resume()
}

// passBody forwards the body until it is complete, the machine has another action, or stopUpload
// is called.
func (c *client) passBody() {
	buf := buffers.Get().(*[bufSize]byte)
	defer buffers.Put(buf)
	for c.sendBody() && c.m.WantClient() {
		if !c.m.IsStreaming() {
			c.awaits(more)
		}
		c.state.Unlock()
		n, err := c.conn.Read(buf[:], 0)
		c.awaits(nothing)
		c.state.Lock()
		c.now()
		switch {
		case err == nil && c.e.cfg.Gate.Crowded() && c.m.ClientTooSlow():
			c.m.Expired()
		case err == nil:
			c.m.ClientData(buf[:n])
		case errors.Is(err, rawconn.ErrInterrupted):
			return
		case errors.Is(err, io.EOF):
			c.m.ClientEnded()
		default:
			c.lost(c.m.ClientFailed)
		}
		if o := c.m.TakeActions() &^ exchange.SendBackend; o != 0 {
			c.actions |= o
			return
		}
	}
}

// sendBody writes what the machine has for the server. It returns false if it was interrupted.
func (c *client) sendBody() bool {
	for {
		a, b := c.m.BackendOutput()
		if len(a) == 0 {
			a = b
		}
		if len(a) == 0 {
			return true
		}
		c.state.Unlock()
		n, err := c.server.WriteSome(a)
		c.state.Lock()
		c.now()
		if a, b := c.m.BackendOutput(); len(a)+len(b) == 0 {
			return true // the exchange has ended meanwhile
		}
		c.m.BackendSent(n)
		switch {
		case err == nil:
		case errors.Is(err, rawconn.ErrInterrupted):
			return false
		default:
			c.m.BackendSendFailed()
		}
	}
}
