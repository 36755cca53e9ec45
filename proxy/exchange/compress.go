package exchange

import (
	"pingd/proxy/http1"
)

// compressedChunkSize is how much compressed data is collected before it is sent, as long as more
// of the body can be read without waiting.
const compressedChunkSize = 8 << 10

// startCompression decides whether to compress the response whose headers are in buf, and adjusts
// the headers for the client.
func (m *Machine) startCompression(buf []byte) {
	e, c := m.env, m.env.Config.Compress
	v := c.Decide(&m.req, m.in, &m.resp, buf)
	if v.Coding != 0 {
		m.respBody.encoder = c.Writer(v.Coding)
		if m.respBody.encoder == nil {
			v.Weak = false
		}
	}
	if v.Vary {
		e.extra = append(append(e.extra[:0], e.reply.Extra...), "Vary: Accept-Encoding\r\n"...)
		e.reply.Extra = e.extra
	}
	e.reply.Weak = v.Weak
	if m.respBody.encoder != nil {
		e.reply.Coding, e.reply.Chunk = v.Coding.String(), m.respBody.kind != http1.ChunkedBody
		m.respBody.trailer = m.respBody.trailer[:0]
	}
}

// compressBody compresses p, a part of the response body, and queues the result as chunks. It
// reports whether the body is complete. The compressor is flushed whenever the backend has nothing
// more to read, so that event streams are not delayed.
func (m *Machine) compressBody(p []byte) (complete bool, err *http1.Error) {
	w := &m.respBody
	data, complete, err := w.stripFraming(p)
	if err != nil {
		return false, err
	}
	if len(data) > 0 {
		w.encoder.Write(data)
	}
	if complete {
		m.finishCompression()
		return true, nil
	}
	more := m.env.BackendHasMore()
	if !more && len(data) > 0 {
		w.encoder.Flush()
	}
	if !more || w.encoder.Size() >= compressedChunkSize {
		if part := w.encoder.Take(); len(part) > 0 {
			m.toClient.buf = appendChunk(m.toClient.buf, part)
		}
	}
	return false, nil
}

// flushCompressed queues the data that has been compressed of a truncated body. It adds neither the
// end of the compressed stream nor the last chunk, so the client can detect the truncation.
func (m *Machine) flushCompressed() {
	if w := &m.respBody; w.encoder != nil && w.encoder.Size() > 0 {
		m.toClient.prepare(m.env.toClient)
		m.toClient.buf = appendChunk(m.toClient.buf, w.encoder.Take())
		m.actions |= SendClient
	}
}

// finishCompression queues the end of the compressed stream, the last chunk and the trailers.
func (m *Machine) finishCompression() {
	w := &m.respBody
	w.encoder.Close()
	m.toClient.buf = appendChunk(m.toClient.buf, w.encoder.Take())
	m.toClient.buf = append(m.toClient.buf, "0\r\n"...)
	if len(w.trailer) == 0 {
		w.trailer = append(w.trailer, '\r', '\n')
	}
	m.toClient.buf = append(m.toClient.buf, w.trailer...)
}

// stripFraming removes the chunk framing from p in place. It returns the body data and whether the
// body is complete. If the body is being compressed, it saves the trailers.
func (w *responseBody) stripFraming(p []byte) (data []byte, complete bool, err *http1.Error) {
	switch w.kind {
	case http1.Length:
		n := min(int64(len(p)), w.left)
		w.left -= n
		w.noExcess = n == int64(len(p))
		return p[:n], w.left == 0, nil
	case http1.UntilClose:
		return p, false, nil
	}
	out, rest := 0, p
	for len(rest) > 0 && !w.chunked.Done() {
		before := w.chunked
		n, data, err := w.chunked.Next(rest)
		if err != nil {
			return nil, false, err
		}
		if data == nil && w.encoder != nil {
			w.trailer = before.AppendTrailers(w.trailer, rest[:n])
		}
		out += copy(p[out:], data)
		rest = rest[n:]
	}
	w.noExcess = len(rest) == 0
	return p[:out], w.chunked.Done(), nil
}
