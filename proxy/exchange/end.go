package exchange

import (
	"pingd/proxy/upstream"
)

// ClientEnded reports that the client has closed its sending side. The client may still read the
// response.
func (m *Machine) ClientEnded() {
	m.clientEOF = true
	switch m.stage {
	case stageReadingHeaders, stageLingering, stageIdle:
		m.stop(Close)
	case stageForwarding:
		switch {
		case m.body.done:
		case m.response == responseForwarding:
			// The client stopped sending because the response had begun. It may still read the rest.
			m.uploadAborted = true
			m.toBackend.clear()
			m.updateDeadline()
		default:
			m.ClientFailed() // the body is incomplete
		}
	}
}

// ClientFailed reports that the connection to the client has failed.
func (m *Machine) ClientFailed() { m.dropClient(EndClientGone, Close) }

// Cut aborts the request and the connection. The engine calls it when the grace period of a
// shutdown is over.
func (m *Machine) Cut() { m.dropClient(EndStopped, Abort) }

// dropClient ends the connection without sending anything more. end becomes Record.End, and how is
// Close or Abort.
func (m *Machine) dropClient(end string, how Actions) {
	switch m.stage {
	case stageIdle, stageReadingHeaders, stageLingering:
		m.stop(how)
		return
	case stageDone:
		return
	case stageFlushing:
		if m.actions&Finish != 0 {
			return // the request has already finished
		}
	default:
		m.actions = DropBackend
		if m.response == responseForwarding {
			m.Record.Status = m.resp.Status
			if m.stage == stageForwarding { // startTunnel has counted a 101 already
				// Responses is indexed by status class. The modulo keeps codes up to 999 within the array.
				m.Record.Server.Responses[m.resp.Status/100%6].Add(1)
			}
		}
	}
	// Body bytes that the client never received do not count. The unsent output may also contain
	// headers, which Out does not include.
	m.Record.Out -= min(m.Record.Out, int64(m.toClient.size()))
	m.toBackend.clear()
	m.toClient.clear()
	m.Record.End = end
	m.afterResponse = thenClose
	if how == Abort {
		m.afterResponse = thenAbort
	}
	m.stage = stageFlushing
	m.finish()
}

// ClientSent reports that n bytes were written to the client.
func (m *Machine) ClientSent(n int) {
	m.toClient.advance(n)
	m.progressAt = m.env.Now
	if m.toClient.size() == 0 && m.stage == stageFlushing {
		m.finish()
		return
	}
	m.updateDeadline()
}

// finish completes the record and asks the engine to store it.
func (m *Machine) finish() {
	record := &m.Record
	record.Done = m.env.Now
	m.File.closeSource()
	if m.respBody.encoder != nil {
		m.respBody.encoder.Release()
		m.respBody.encoder = nil
	}
	if s := record.Server; s != nil {
		s.BytesIn.Add(record.In)
		s.BytesOut.Add(record.Out)
	}
	if m.headerSize > 0 {
		record.Method, record.Target, record.Host = m.req.MethodBytes(m.in), m.req.Target(m.in), m.req.Host(m.in)
	}
	m.deadline = 0
	m.actions |= Finish
}

// Finished reports that the engine has stored the record. The machine continues with the next
// request or ends the connection.
func (m *Machine) Finished() {
	rest := m.in[m.headerSize+m.bodyInBuffer:] // the beginning of the next request, if any
	switch {
	case m.afterResponse == thenAbort:
		m.stop(Abort)
	case m.afterResponse == thenLinger && !m.clientEOF:
		m.stage, m.lingerBudget = stageLingering, lingerBytes
		m.deadline = m.env.Now.After(lingerTime)
		m.actions |= HalfClose
	case m.afterResponse != thenKeepAlive, m.clientEOF && len(rest) == 0:
		m.stop(Close)
	case len(rest) == 0:
		m.stage = stageIdle
		m.in = m.in[:0]
		m.actions |= Idle
	default:
		m.in = m.in[:copy(m.in, rest)]
		m.beginRequest()
		m.parse()
	}
}

// stop ends the machine's work with the final action how.
func (m *Machine) stop(how Actions) {
	m.stage, m.deadline = stageDone, 0
	m.actions |= how
}

// Reset prepares m for use with another client, and frees buffers that have grown unusually large.
func (m *Machine) Reset() {
	const maxKeptBuffer = 16 << 10
	for _, b := range []*[]byte{&m.in, &m.respBuf, &m.body.saved, &m.toBackend.private, &m.toClient.private} {
		if cap(*b) > maxKeptBuffer {
			*b = nil
		}
	}
	m.toBackend.clear()
	m.toClient.clear()
	m.Record, m.Set, m.Want = Record{}, nil, upstream.Want{}
	m.stage, m.actions = stageIdle, 0
	m.Secure, m.HTTP2, m.HTTP3 = false, false, false
	m.Listener = nil
}
