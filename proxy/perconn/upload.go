package perconn

import (
	"errors"
	"io"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// upload is a helper goroutine that forwards the rest of a request body while the client's
// goroutine waits for the response. A backend may respond before it has read the complete request
// (RFC 9112 section 9.5). The client's goroutine remains responsible for the machine's other
// actions and its deadline.
//
// The machine is the exchange.Machine of the request. Both goroutines report events to it under
// machineMu, and the helper leaves the resulting actions in pendingActions.
type upload struct{ done chan struct{} }

// startUpload starts the helper goroutine. The caller must hold machineMu.
func (c *client) startUpload() {
	helper := &upload{done: make(chan struct{})}
	c.upload = helper
	go func() {
		defer close(helper.done)
		c.machineMu.Lock()
		defer c.machineMu.Unlock()
		c.forwardBody()
		// Wake the client's goroutine if it has actions to perform, or if the deadline is now
		// earlier than the deadline of its read.
		if c.pendingActions != 0 || c.machine.Deadline() < c.readDeadline {
			c.backend.Interrupt()
		}
	}()
}

// watchClientAfter is how long a backend may take before the proxy starts to watch whether the
// client leaves.
const watchClientAfter = 200 * time.Millisecond

// startClientWatch starts a helper goroutine that tells the machine if the client leaves. It takes
// the place of an upload, and stopUpload stops it. The caller must hold machineMu, and nothing may
// be reading from the client.
func (c *client) startClientWatch() {
	helper := &upload{done: make(chan struct{})}
	c.upload = helper
	presence := c.conn.Presence() // detects a disconnect without reading; nil if that is not supported
	if presence == nil {
		close(helper.done)
		return
	}
	report := func(event func()) {
		c.machineMu.Lock()
		defer c.machineMu.Unlock()
		if c.upload != helper { // stopUpload is waiting for this goroutine
			return
		}
		c.updateTime()
		event()
		c.pendingActions |= c.machine.TakeActions()
		if c.pendingActions != 0 {
			c.backend.Interrupt()
		}
	}
	go func() {
		defer close(helper.done)
		if presence.WaitClosing() {
			report(c.machine.ClientClosing)
			if presence.WaitGone() {
				report(c.machine.ClientFailed)
			}
		}
	}()
}

// stopUpload stops the helper goroutine, if there is one. Afterwards the machine knows about
// everything that has been read and written. The caller must hold machineMu.
func (c *client) stopUpload() {
	helper := c.upload
	if helper == nil {
		return
	}
	c.upload = nil
	select {
	case <-helper.done:
	default:
		c.conn.Interrupt()
		c.backend.InterruptWrite()
		c.machineMu.Unlock()
		<-helper.done
		c.machineMu.Lock()
		c.conn.Resume()
		c.backend.ResumeWrite()
	}
	c.backend.Resume()
}

// forwardBody forwards the request body until it is complete, the machine has another action, or
// stopUpload is called.
func (c *client) forwardBody() {
	buf := buffers.Get().(*[bufSize]byte)
	defer buffers.Put(buf)
	for c.flushBody() && c.machine.WantClient() {
		if !c.machine.IsStreaming() { // a client of gRPC or an event stream may be silent without being evicted
			c.setWaitReason(waitBody)
		}
		c.machineMu.Unlock()
		const noDeadline = 0 // the client's goroutine watches the machine's deadline
		n, err := c.conn.Read(buf[:], noDeadline)
		c.setWaitReason(notWaiting)
		c.machineMu.Lock()
		c.updateTime()
		switch {
		case err == nil && c.engine.cfg.Gate.Crowded() && c.machine.ClientTooSlow():
			c.machine.Expired() // other clients are waiting, so a slow upload times out
		case err == nil:
			c.machine.ClientData(buf[:n])
		case errors.Is(err, rawconn.ErrInterrupted):
			return
		case errors.Is(err, io.EOF):
			c.machine.ClientEnded()
		default:
			c.reportFailure(c.machine.ClientFailed)
		}
		// This goroutine sends the body itself, and leaves all other actions to the client's goroutine.
		if actions := c.machine.TakeActions() &^ exchange.SendBackend; actions != 0 {
			c.pendingActions |= actions
			return
		}
	}
}

// flushBody writes the machine's output to the backend. It returns false if it was interrupted.
func (c *client) flushBody() bool {
	for {
		output, next := c.machine.BackendOutput() // the output has up to two parts
		if len(output) == 0 {
			output = next
		}
		if len(output) == 0 {
			return true
		}
		c.machineMu.Unlock()
		n, err := c.backend.WriteSome(output)
		c.machineMu.Lock()
		c.updateTime()
		if a, b := c.machine.BackendOutput(); len(a)+len(b) == 0 {
			return true // the exchange has ended in the meantime
		}
		c.machine.BackendSent(n)
		switch {
		case err == nil:
		case errors.Is(err, rawconn.ErrInterrupted):
			return false
		default:
			c.machine.BackendSendFailed()
		}
	}
}
