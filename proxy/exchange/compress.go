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
	env, compressor := m.env, m.env.Config.Compress
	decision := compressor.Decide(&m.req, m.in, &m.resp, buf)
	if decision.Coding != 0 { // the response should be compressed
		m.respBody.encoder = compressor.Writer(decision.Coding)
		if m.respBody.encoder == nil {
			decision.Weak = false // the body stays uncompressed, so its ETag need not become weak
		}
	}
	if decision.Vary {
		env.extra = append(append(env.extra[:0], env.reply.Extra...), "Vary: Accept-Encoding\r\n"...)
		env.reply.Extra = env.extra
	}
	env.reply.Weak = decision.Weak
	if m.respBody.encoder != nil {
		env.reply.Coding, env.reply.Chunk = decision.Coding.String(), m.respBody.kind != http1.ChunkedBody
		m.respBody.trailer = m.respBody.trailer[:0]
	}
}

// compressBody compresses p, a part of the response body, and queues the result as chunks. It
// reports whether the body is complete. The compressor is flushed whenever the backend has nothing
// more to read, so that event streams are not delayed.
func (m *Machine) compressBody(p []byte) (complete bool, err *http1.Error) {
	body := &m.respBody
	data, complete, err := body.stripFraming(p)
	if err != nil {
		return false, err
	}
	if len(data) > 0 {
		body.encoder.Write(data)
	}
	if complete {
		m.finishCompression()
		return true, nil
	}
	more := m.env.BackendHasMore()
	if !more && len(data) > 0 {
		body.encoder.Flush()
	}
	if !more || body.encoder.Size() >= compressedChunkSize {
		if part := body.encoder.Take(); len(part) > 0 {
			m.toClient.buf = appendChunk(m.toClient.buf, part)
		}
	}
	return false, nil
}

// flushCompressed queues the data that has been compressed of a truncated body. It adds neither the
// end of the compressed stream nor the last chunk, so the client can detect the truncation.
func (m *Machine) flushCompressed() {
	if body := &m.respBody; body.encoder != nil && body.encoder.Size() > 0 {
		m.toClient.prepare(m.env.toClient)
		m.toClient.buf = appendChunk(m.toClient.buf, body.encoder.Take())
		m.actions |= SendClient
	}
}

// finishCompression queues the end of the compressed stream, the last chunk and the trailers.
func (m *Machine) finishCompression() {
	body := &m.respBody
	body.encoder.Close()
	m.toClient.buf = appendChunk(m.toClient.buf, body.encoder.Take())
	m.toClient.buf = append(m.toClient.buf, "0\r\n"...)
	if len(body.trailer) == 0 {
		body.trailer = append(body.trailer, '\r', '\n')
	}
	m.toClient.buf = append(m.toClient.buf, body.trailer...)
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
	out, rest := 0, p // p[:out] is the data so far, and rest has not been scanned
	for len(rest) > 0 && !w.chunked.Done() {
		before := w.chunked // a copy of the scanner, which AppendTrailers needs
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
