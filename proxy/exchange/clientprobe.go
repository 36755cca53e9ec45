package exchange

import "pingd/proxy/http1"

// TCP sends the same FIN for a client that has left as for a client that has only closed its
// sending side and is waiting for the response. To distinguish the two, the proxy sends a few bytes
// that the client would receive anyway. If the client has left, its host responds with a reset, and
// the proxy can close the backend connection at once.

// statusLinePrefix is the beginning of every response that the proxy sends.
const statusLinePrefix = "HTTP/1.1 "

// statusPrefixState tracks whether statusLinePrefix has been sent ahead of its response.
type statusPrefixState uint8

const (
	// prefixNotSent is the normal case: the next response is sent in full.
	prefixNotSent statusPrefixState = iota
	// prefixSent means that the prefix has been sent and must be omitted from the next response.
	prefixSent
	// prefixOmitted means that the prefix was omitted from the most recent response. If that
	// response is withdrawn before it is written, the state returns to prefixSent.
	prefixOmitted
)

// ClientClosing reports that the client has closed its sending side while the machine did not want
// to read. There may still be unread bytes before the end.
func (m *Machine) ClientClosing() {
	if m.HTTP2 || m.toClient.size() > 0 {
		return
	}
	m.toClient.prepare(m.env.toClient)
	inProgress := m.stage >= stagePicking && m.stage <= stageForwarding
	switch {
	case !inProgress:
	case m.response != responseForwarding && m.statusPrefix != prefixSent:
		m.toClient.buf = append(m.toClient.buf, statusLinePrefix...)
		m.statusPrefix = prefixSent
	case m.response == responseForwarding && m.respBody.betweenChunks():
		m.toClient.buf = append(m.toClient.buf, '0') // a leading zero does not change a chunk size
	}
	if m.toClient.size() > 0 {
		m.actions |= SendClient
	}
}

// trimSentPrefix removes statusLinePrefix from the response that starts at offset at of the
// client's output, if the client has already received the prefix.
func (m *Machine) trimSentPrefix(at int) {
	if m.statusPrefix != prefixSent {
		m.statusPrefix = prefixNotSent
		return
	}
	m.statusPrefix = prefixOmitted
	m.toClient.buf = append(m.toClient.buf[:at], m.toClient.buf[at+len(statusLinePrefix):]...)
}

// betweenChunks reports whether the next thing that the client will receive is a chunk size. A
// client of HTTP/1.0 (unframed) gets no chunks. The proxy frames a body itself if it compresses the
// body, or if the backend ends the body by closing the connection. Otherwise it forwards the
// backend's own chunks, if there are any.
func (w *responseBody) betweenChunks() bool {
	switch {
	case w.unframed:
		return false
	case w.encoder != nil, w.kind == http1.UntilClose:
		return true
	}
	return w.kind == http1.ChunkedBody && w.chunked.BetweenChunks()
}
