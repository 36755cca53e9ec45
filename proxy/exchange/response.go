package exchange

import (
	"strconv"

	"pingd/proxy/compress"
	"pingd/proxy/http1"
)

// maxCopiedBody is the largest part of a body that is copied into the output buffer, so that it
// leaves in one write with the headers. A larger part is written from the read buffer.
const maxCopiedBody = 8 << 10

// responseBody is the state of a response body that is being forwarded to the client.
type responseBody struct {
	kind     http1.BodyKind
	left     int64 // bytes that remain of a body with a Content-Length
	unframed bool  // the client speaks HTTP/1.0, and only the end of the connection ends the body
	chunked  http1.Chunked
	noExcess bool // the backend sent nothing after the end of the response

	encoder *compress.Writer // nil if the body is not being compressed
	trailer []byte           // the trailers of a body that is being compressed
}

// BackendData handles bytes from the backend. It may modify p. The caller may overwrite p once it
// has performed the resulting actions.
//
// m.response says how far the response has got. Until the final headers are complete, the bytes
// collect in m.respBuf. A short response is then held back there until its body is complete, so
// that the request can still be retried. Once the response is being forwarded, all further bytes
// are body. Output for the client is appended to m.toClient.
func (m *Machine) BackendData(p []byte) {
	if m.stage != stageForwarding {
		return
	}
	firstBytes := m.response == responseNone
	if firstBytes {
		m.response = responseStarted
	}
	if m.response == responseForwarding {
		m.progressAt = m.env.Now
		m.toClient.prepare(m.env.toClient)
		m.forwardResponseBody(p, 0 /* headerSize */)
		return
	}
	m.toClient.prepare(m.env.toClient)
	if m.response == responseHeldBack {
		m.respBuf = append(m.respBuf, p...)
		m.handleFinalResponse(m.respBuf, m.heldHeaderSize)
		return
	}
	buf := p
	if len(m.respBuf) > 0 {
		m.respBuf = append(m.respBuf, p...)
		buf = m.respBuf
	}
	// Each iteration parses one response. Any number of interim (1xx) responses may precede the final one.
	for {
		n, err := m.resp.Parse(buf)
		switch {
		case err != nil && m.Record.Reused && firstBytes: // stray bytes after the previous response
			m.failAttempt(FailedDied)
			return
		case err != nil, m.resp.Status == 101 && !m.wantsUpgrade: // a 101 is invalid unless the client asked for it
			m.sendInterim()
			m.failAttempt(FailedInvalid)
			return
		case n == 0:
			m.respBuf = append(m.respBuf[:0], buf...)
			m.sendInterim()
			return
		case m.resp.Status == 101:
			m.startTunnel(buf, n)
			return
		case m.resp.Status >= 200:
			m.handleFinalResponse(buf, n)
			return
		}
		// HTTP/1.0 has no interim responses (RFC 9110 section 15.2).
		if m.req.Minor() > 0 {
			before := len(m.toClient.buf)
			m.toClient.buf = m.resp.Append(m.toClient.buf, buf, &http1.Reply{Method: m.req.Method, Minor: 1})
			m.trimSentPrefix(before)
		}
		buf = buf[n:]
		m.resp.Reset(http1.Limits{})
	}
}

// sendInterim sends the interim (1xx) responses that have been queued so far.
func (m *Machine) sendInterim() {
	if m.toClient.size() > 0 {
		m.progressAt = m.env.Now
		m.actions |= SendClient
	}
	m.updateDeadline()
}

// startResponse starts to forward the final response, after which no retry is possible. buf[:n] are
// its headers, and the caller has set the kind and the size of m.respBody.
func (m *Machine) startResponse(buf []byte, n int) {
	env, req, resp, record := m.env, &m.req, &m.resp, &m.Record
	if m.response != responseHeldBack {
		record.Responded = env.Now
	}
	record.Server.ResponseTime.Observe(record.Responded.Sub(record.Connected))
	body := &m.respBody
	body.noExcess = false
	if body.kind == http1.ChunkedBody {
		body.chunked.Reset(true /* response */)
	}
	http10 := req.Minor() == 0
	body.unframed = http10 && (body.kind == http1.UntilClose || body.kind == http1.ChunkedBody)
	// If the client still has a part of this request to send, the connection must be closed,
	// because that part would be mistaken for the next request.
	requestIncomplete := m.uploadAborted || !m.body.done
	closing := !req.KeepAlive() || body.unframed || requestIncomplete || env.Stopping || env.Config.Gate.Crowded()
	m.afterResponse = thenKeepAlive
	if closing {
		m.afterResponse = thenClose
	}
	before := len(m.toClient.buf)
	env.reply = http1.Reply{
		Method: req.Method, Minor: req.Minor(), Close: closing,
		Chunk: body.kind == http1.UntilClose && !http10, Date: env.dates.At(env.Now),
	}
	// Add the proxy's own headers, such as the request ID and the sticky cookie.
	env.extra = m.Plan.FillReply(&env.reply, record, env.extra)
	if env.Config.Compress != nil {
		m.startCompression(buf[:n])
	}
	m.toClient.buf = resp.Append(m.toClient.buf, buf[:n], &env.reply)
	// Apply the configured header edits. Then remove the start of the status line if the client has
	// already received it: the machine may send those bytes early, to find out whether a client
	// that has closed its sending side is still there. m.statusPrefix records that.
	m.editResponse(before)
	m.trimSentPrefix(before)
	m.response, m.progressAt = responseForwarding, env.Now
	headerSize := len(m.toClient.buf) - before
	m.forwardResponseBody(buf[n:], headerSize)
	if m.stage == stageForwarding {
		m.streaming = m.streaming || resp.IsStream(buf)
		m.updateDeadline()
	}
}

// forwardResponseBody queues p, a part of the response body, for the client. headerSize is the size
// of the response headers if they were queued in the same event, and 0 otherwise.
func (m *Machine) forwardResponseBody(p []byte, headerSize int) {
	body := &m.respBody
	before := m.toClient.size()
	complete := false
	switch {
	case body.encoder != nil:
		var err *http1.Error
		if complete, err = m.compressBody(p); err != nil {
			m.handleBadChunk(headerSize)
			return
		}
	case body.kind == http1.NoBody:
		complete, body.noExcess = true, len(p) == 0
	case body.kind == http1.Length:
		n := min(int64(len(p)), body.left)
		body.left -= n
		complete, body.noExcess = body.left == 0, n == int64(len(p))
		m.queueBody(p[:n])
	case body.kind == http1.ChunkedBody:
		data, err := body.scanChunks(p)
		if err != nil {
			m.handleBadChunk(headerSize)
			return
		}
		complete = body.chunked.Done()
		m.queueBody(data)
	default:
		body.queueUntilClose(m, p)
	}
	m.Record.Out += int64(m.toClient.size() - before)
	if m.toClient.size() > 0 {
		m.actions |= SendClient
		m.env.keepGrownBuffer(&m.toClient)
	}
	if complete {
		m.completeResponse()
		return
	}
	m.updateDeadline()
}

// keepGrownBuffer makes the buffer of o the shared buffer for client output, if appending has
// enlarged it.
func (e *Env) keepGrownBuffer(o *output) {
	if !o.isPrivate && cap(o.buf) > cap(e.toClient) {
		e.toClient = o.buf[:0]
	}
}

// queueBody adds p to the client's output. The output consists of buf, which holds copied bytes,
// and tail, which points into the engine's read buffer. isPrivate means that buf is the machine's
// own buffer instead of the buffer that all machines of a worker share.
func (m *Machine) queueBody(p []byte) {
	if len(p) <= maxCopiedBody || m.toClient.isPrivate {
		m.toClient.buf = append(m.toClient.buf, p...)
	} else {
		m.toClient.tail = p
	}
}

// handleBadChunk ends a response whose chunked encoding is invalid. If the headers have not been
// written yet, they are withdrawn and the client gets 502. Otherwise the response is truncated.
func (m *Machine) handleBadChunk(headerSize int) {
	if headerSize == 0 {
		m.truncateResponse(EndTruncated)
		return
	}
	m.toClient.buf = m.toClient.buf[:len(m.toClient.buf)-headerSize]
	m.response = responseStarted
	// If the start of the status line was sent early, the 502 must now omit it instead.
	if m.statusPrefix == prefixOmitted {
		m.statusPrefix = prefixSent
	}
	m.sendInterim()
	m.failAttempt(FailedInvalid)
}

// scanChunks validates the chunks in p and returns the bytes for the client. An HTTP/1.1 client
// gets the chunks unchanged. For an HTTP/1.0 client the framing is removed in place.
func (w *responseBody) scanChunks(p []byte) ([]byte, *http1.Error) {
	if !w.unframed {
		n, _, err := w.chunked.Scan(p)
		w.noExcess = n == len(p)
		return p[:n], err
	}
	data, _, err := w.stripFraming(p)
	return data, err
}

// queueUntilClose queues a part of a body that ends when the backend closes the connection. An
// HTTP/1.1 client gets the body chunked, so that it can detect truncation and keep its connection.
func (w *responseBody) queueUntilClose(m *Machine, p []byte) {
	if w.unframed {
		m.queueBody(p)
		return
	}
	if len(p) > 0 {
		m.toClient.buf = appendChunk(m.toClient.buf, p)
	}
}

func appendChunk(dst, p []byte) []byte {
	dst = strconv.AppendInt(dst, int64(len(p)), 16)
	dst = append(dst, '\r', '\n')
	dst = append(dst, p...)
	return append(dst, '\r', '\n')
}

// queueEnd queues the end of a body that the backend has ended by closing the connection.
func (w *responseBody) queueEnd(m *Machine) {
	if w.unframed {
		return
	}
	m.toClient.prepare(m.env.toClient)
	before := m.toClient.size()
	if w.encoder != nil {
		m.finishCompression()
	} else {
		m.toClient.buf = append(m.toClient.buf, "0\r\n\r\n"...)
	}
	m.Record.Out += int64(m.toClient.size() - before)
	m.actions |= SendClient
}

// completeResponse ends a response that has been received completely, and decides which connections
// are kept.
func (m *Machine) completeResponse() {
	record := &m.Record
	// Status codes go up to 999, and the modulo keeps the index of the class within the array.
	record.Server.Responses[m.resp.Status/100%6].Add(1)
	record.Status, record.End = m.resp.Status, EndOK
	// If the request was not sent completely, the backend would mistake the next request on the
	// connection for the rest of this one.
	sent := m.body.done && !m.uploadAborted && m.toBackend.size() == 0
	// Faulty backends send a body where HTTP forbids one, such as in response to HEAD.
	strayBodyLikely := m.Bodiless() && m.resp.AnnouncesBody(m.req.Method)
	if sent && m.respBody.noExcess && m.resp.KeepAlive() && !strayBodyLikely {
		m.actions |= KeepBackend
	} else {
		m.actions |= DropBackend
	}
	m.toBackend.clear()
	// Closing a socket with unread input sends a reset, which can destroy the response. If the
	// client may still send, linger instead: discard its input for a while before closing.
	clientMaySendMore := m.req.KeepAlive() || len(m.in) > m.headerSize+m.bodyInBuffer
	if !m.body.done || m.uploadAborted {
		record.End = EndEarly
		m.afterResponse = thenLinger
	} else if m.afterResponse == thenClose && clientMaySendMore {
		m.afterResponse = thenLinger
	}
	m.flushAndFinish()
}

// truncateResponse ends an incomplete response. The client gets the part that has arrived, and then
// its connection is closed without a proper end of the body.
func (m *Machine) truncateResponse(end string) {
	record := &m.Record
	record.Server.Truncated.Add(1)
	record.Server.Responses[m.resp.Status/100%6].Add(1)
	record.Status, record.End = m.resp.Status, end
	m.actions |= DropBackend
	m.toBackend.clear()
	m.flushCompressed()
	m.afterResponse = thenClose
	if m.respBody.unframed {
		m.afterResponse = thenAbort
	}
	m.flushAndFinish()
}

// flushAndFinish finishes the request as soon as all output has been written to the client.
func (m *Machine) flushAndFinish() {
	m.stage, m.progressAt = stageFlushing, m.env.Now
	if m.toClient.size() == 0 {
		m.finish()
		return
	}
	m.updateDeadline()
}
