package exchange

import "time"

// Many backends write the headers and the body of a response separately. If such a backend dies
// between the two writes and the proxy has already forwarded the headers, the client gets a
// truncated response. The proxy therefore holds a short response back until it is complete. If the
// connection ends first, the request can be retried on another backend.
const (
	// maxHeldBackSize is the size of the largest response that is held back, including its headers.
	maxHeldBackSize = 16 << 10
	// maxHoldBackTime limits the delay. A slower response may be a stream whose beginning must
	// reach the client.
	maxHoldBackTime = 50 * time.Millisecond
)

// handleFinalResponse holds back or forwards a final (not 1xx) response. buf contains all that has
// arrived, and buf[:headerSize] are the headers.
func (m *Machine) handleFinalResponse(buf []byte, headerSize int) {
	body := &m.respBody
	body.kind, body.left = m.resp.Body(m.req.Method)
	incomplete := body.left > int64(len(buf)-headerSize)
	if incomplete && m.holdBack(buf, headerSize) {
		m.sendInterim()
		return
	}
	m.startResponse(buf, headerSize)
}

// holdBack reports whether an incomplete response should wait for its remainder, and saves the
// response if so. Waiting is useful only if the request could be retried.
func (m *Machine) holdBack(buf []byte, headerSize int) bool {
	r := &m.Record
	if m.response == responseHeldBack {
		return m.env.Now < r.Responded.After(maxHoldBackTime)
	}
	requestSent := m.body.done && !m.uploadAborted && m.toBackend.size() == 0
	if int64(headerSize)+m.respBody.left > maxHeldBackSize || !requestSent || m.resp.IsStream(buf) {
		return false
	}
	// Ask the policy, with a copy of the history, whether it would retry if the response were cut off.
	history, backend := m.attempts, r.Server.Backend()
	history.failure, history.bodyAvailable = FailedCut, !m.body.dropped
	if !m.env.Config.Retry.allowsRetry(&history, m.req.Method, backend.Keyed, backend.ConnectOnly) {
		return false
	}
	m.respBuf = append(m.respBuf[:0], buf...)
	m.response, m.heldHeaderSize = responseHeldBack, headerSize
	r.Responded = m.env.Now
	return true
}

// releaseHeldBack starts to forward a response that has been held back, although it is incomplete.
func (m *Machine) releaseHeldBack() {
	m.toClient.prepare(m.env.toClient)
	m.startResponse(m.respBuf, m.heldHeaderSize)
}
