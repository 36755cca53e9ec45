package counter

import (
	"errors"
	"net/http"
	"time"
)

// replyState is the progress of a response. A visit goes from replyPreparing through replyWaiting to
// replyReady or replyAbandoned. Any other request goes directly to replyReady.
type replyState uint8

const (
	// replyPreparing means that the request has been parsed but not handled yet.
	replyPreparing replyState = iota
	// replyWaiting means that the visit is waiting for its number.
	replyWaiting
	// replyReady means that the response can be written.
	replyReady
	// replyAbandoned means that the visit timed out during a call to the store. The response can be
	// written, but the batcher still refers to the visit, so the visit must not be reused.
	replyAbandoned
)

// reply is the response to one request. The mutex of its conn protects it.
type reply struct {
	state replyState

	// These fields come from the request.
	close        bool // the connection ends after this response
	sayKeepAlive bool // an HTTP/1.0 client needs "Connection: keep-alive"
	unreadBody   bool // the request has a body

	// The first of these fields that is set determines the response.
	text   textResponse
	head   bool  // the request was HEAD /
	number int64 // the number of a counted visit
}

// ready reports whether the response can be written.
func (r *reply) ready() bool { return r.state == replyReady || r.state == replyAbandoned }

// append appends the response.
func (r *reply) append(dst []byte, date string, connection connHeader) []byte {
	switch {
	case r.text.status != 0:
		return appendTextResponse(dst, r.text, date, connection)
	case r.head:
		return appendHeadOnly(dst, date, connection)
	}
	return appendNumber(dst, r.number, date, connection)
}

// handle either sets the response to a request, or prepares its visit for the batcher, which sends
// many visits to the store in one call. Every request has a visit v that holds its reply, even if
// the request is not counted.
//
// Only GET / is counted, with any query. HEAD is a safe method (RFC 9110, section 9.2.1), so it
// gets a response without being counted.
func (c *conn) handle(v *visit, r request) {
	head := r.method == "HEAD"
	switch {
	case r.path == "": // neither / nor /healthz
		c.respond(v, textResponse{status: http.StatusNotFound, text: "not found\n", omitBody: head})
		return
	case r.method == "": // neither GET nor HEAD
		c.respond(v, textResponse{status: http.StatusMethodNotAllowed, text: "method not allowed\n", header: headerAllow})
		return
	case r.hasBody:
		c.respond(v, textResponse{status: errBody.Status, text: errBody.Reason + "\n", omitBody: head})
		return
	case r.path == "/healthz":
		resp := textResponse{status: http.StatusOK, text: "ok\n", header: headerPipelining, omitBody: head}
		if c.counter.draining.Load() {
			resp.status, resp.text = http.StatusServiceUnavailable, "draining\n"
		}
		c.respond(v, resp)
		return
	}
	now := time.Now()
	c.counter.lastVisit.Store(int64(now.Sub(c.counter.started)))
	if head {
		c.mu.Lock()
		v.reply.head, v.reply.state = true, replyReady
		c.mu.Unlock()
		return
	}
	token, err := c.counter.tokens.next(r.keyCount, r.key)
	if err != nil {
		c.respond(v, textResponse{status: http.StatusBadRequest, text: err.Error() + "\n"})
		return
	}
	c.mu.Lock() // enforceTimeouts reads the deadline
	v.token = token
	v.start, v.deadline = now, now.Add(c.counter.cfg.VisitTimeout)
	v.reply.state = replyWaiting
	c.mu.Unlock()
	c.unsubmitted = append(c.unsubmitted, v)
}

// respond sets the response to a request that is not counted. flush writes it.
func (c *conn) respond(v *visit, resp textResponse) {
	c.mu.Lock()
	v.reply.text, v.reply.state = resp, replyReady
	c.mu.Unlock()
}

// done sets the response to a visit, unless the visit has timed out or the client has disconnected.
// flush writes it.
func (c *conn) done(v *visit, o outcome, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || v.reply.state == replyAbandoned {
		return
	}
	v.reply.state = replyReady
	if o.err == nil {
		v.reply.number = o.number
		c.counter.stats.recordVisit(o.number, now.Sub(v.start))
		return
	}
	c.counter.stats.recordFailure(o.err)
	v.reply.text = unavailable(failureText(o.err))
}

// timeOut sets the response to a visit whose deadline has passed. The caller holds c.mu.
func (c *conn) timeOut(v *visit) {
	c.counter.stats.recordFailure(errTimedOut)
	if c.counter.batcher.withdraw(v) { // it had not been sent to the store
		v.reply.text, v.reply.state = unavailable(textNotCounted), replyReady
	} else {
		v.reply.text, v.reply.state = unavailable(textUncertain), replyAbandoned
	}
}

// unavailable returns a response with status 503.
func unavailable(text string) textResponse {
	return textResponse{status: http.StatusServiceUnavailable, text: text, header: headerRetryAfter}
}

// failureText returns the response body for err.
func failureText(err error) string {
	switch {
	case errors.Is(err, errFull):
		return textFull
	case definitelyNotCounted(err):
		return textNotCounted
	}
	return textUncertain
}

// enforceTimeouts fails the visits whose deadlines have passed, and closes the connection if it is
// too slow or has been idle too long.
func (c *conn) enforceTimeouts(now time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
	case len(c.pending) > 0:
		for _, v := range c.pending {
			if v.reply.state == replyWaiting && v.deadline.Sub(c.counter.started) <= now {
				c.timeOut(v)
			}
		}
		c.flushLocked()
	case c.busy(): // writing and lingering have their own deadlines
	case c.requestStart != never: // a request has begun, but its headers are incomplete
		if now-c.requestStart >= readHeaderTimeout {
			c.closeLocked()
		}
	case now-c.idleSince >= idleTimeout:
		c.closeLocked()
	}
}

// closeIfIdle closes the connection unless a request is in progress. A new connection that has not
// sent anything is closed only if graceOver is true.
func (c *conn) closeIfIdle(graceOver bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	betweenRequests := c.requestStart == never
	if !c.busy() && (betweenRequests || (c.nothingReceived && graceOver)) {
		c.closeLocked()
	}
}
