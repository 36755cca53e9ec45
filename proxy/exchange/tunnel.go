package exchange

import (
	"pingd/proxy/http1"
)

// startTunnel forwards a 101 response, after which the connection carries another protocol. buf[:n]
// are the headers, and the rest of buf already belongs to the new protocol.
func (m *Machine) startTunnel(buf []byte, n int) {
	env, record := m.env, &m.Record
	record.Responded = env.Now
	record.Server.Responses[1].Add(1) // the class 1xx
	// env.reply describes how to rewrite the headers for the client. FillReply adds the proxy's own
	// headers, such as the request ID, and uses env.extra as its buffer.
	env.reply = http1.Reply{Method: m.req.Method, Minor: 1, Switch: true}
	env.extra = m.Plan.FillReply(&env.reply, record, env.extra)
	before := len(m.toClient.buf) // where this response begins in the output
	m.toClient.buf = m.resp.Append(m.toClient.buf, buf[:n], &env.reply)
	m.trimSentPrefix(before) // omits the start of the status line if that was sent early
	m.toClient.buf = append(m.toClient.buf, buf[n:]...)
	m.stage, m.deadline = stageTunneling, 0
	m.response = responseForwarding
	m.actions |= SendClient | Tunnel
}

// TunnelEnded reports the end of a tunnel. in is the number of bytes from the client, and out the
// number of bytes from the backend.
func (m *Machine) TunnelEnded(in, out int64) {
	r := &m.Record
	r.Status, r.End, r.Out = m.resp.Status, EndTunnel, out
	r.In += in // in addition to the request body
	m.actions |= DropBackend
	if m.afterResponse != thenAbort { // Cut may have been called in the meantime
		m.afterResponse = thenClose
	}
	m.finish()
}
