package exchange

import (
	"time"

	"pingd/proxy/http1"
	"pingd/proxy/upstream"
)

// requestPick asks the engine to pick a backend. This begins an attempt: picking a backend,
// connecting to it, sending the request and waiting for the response. An attempt that fails ends in
// failAttempt.
func (m *Machine) requestPick() {
	m.stage, m.deadline = stagePicking, 0
	m.actions |= Pick
}

// Queued reports that the request waits for a backend with a free slot, for at most wait.
func (m *Machine) Queued(wait time.Duration) {
	m.stage, m.deadline = stageQueued, m.env.Now.After(wait)
}

// NoBackend reports that no backend is available, or that the request has already failed on all
// that are.
func (m *Machine) NoBackend() {
	if m.attempts.retried() {
		m.respondError(responseForFailure(m.attempts.failure))
		return
	}
	m.respondError(ErrNoBackend)
}

// switchEngineWithBody passes the request to the other engine. The parts of the body that were sent in
// failed attempts are put back into the input first.
func (m *Machine) switchEngineWithBody() {
	sent := m.headerSize + m.bodyInBuffer
	if len(m.body.saved) > 0 {
		rest := append([]byte(nil), m.in[sent:]...)
		m.in = append(append(m.in[:sent], m.body.saved...), rest...)
	}
	m.stop(SwitchEngine)
}

// Picked reports that the request now holds a slot of server, that is, one of the concurrent
// requests that this backend allows.
func (m *Machine) Picked(server *upstream.Server) {
	r := &m.Record
	if m.env.Now < m.attempts.pauseUntil && m.Want.Tried.Has(server) {
		// The request has just failed on this backend and there is no other. The backend is
		// probably stopping or starting, so wait before trying it again.
		m.actions |= DropBackend
		m.stage, m.deadline = stageRetryPause, m.attempts.pauseUntil
		return
	}
	if r.Server != nil && r.Server != server {
		r.Redispatches++
		r.Server.Redispatches.Add(1)
	}
	backend := server.Backend()
	// This can happen if the backend was added after the request had been routed.
	if backend.NeedsGeneralEngine() && !m.env.AllFeatures {
		m.actions |= DropBackend
		keyWasGenerated := len(m.idempotencyKey) > 0 && len(m.req.IdempotencyKey(m.in)) == 0
		if m.attempts.reachedBackend() && keyWasGenerated {
			// The proxy generated the Idempotency-Key, and the other engine would generate a
			// different one. A backend could then count the request twice.
			m.respondError(responseForFailure(m.attempts.failure))
			return
		}
		m.switchEngineWithBody()
		return
	}
	r.Server, r.Picked, r.Why = server, m.env.Now, m.Want.Why
	m.body.replayable = m.env.Config.Retry.allowsReplay(m.req.Method, backend.Keyed, backend.ConnectOnly)
	m.stage = stageConnecting
	m.deadline = m.env.Now.After(m.env.Config.Timeouts.Connect)
	m.actions |= Connect
}

// ConnectFailed reports that the connection to the backend could not be established.
func (m *Machine) ConnectFailed() { m.failAttempt(FailedConnect) }

// ConnectImpossible reports that this process has run out of descriptors, ports or memory. The
// backend is not at fault, and a retry would fail too.
func (m *Machine) ConnectImpossible() {
	m.actions |= DropBackend
	m.respondError(ErrExhausted)
}

// Connected reports that the connection to the backend is ready. reused is true if the connection
// has carried a request before.
func (m *Machine) Connected(reused bool) {
	r := &m.Record
	r.Connected, r.Reused = m.env.Now, reused
	r.Server.Requests.Add(1)
	m.stage, m.progressAt = stageForwarding, m.env.Now
	m.response, m.uploadAborted = responseNone, false
	m.respBuf = m.respBuf[:0]
	m.resp.Reset(http1.Limits{})
	m.sendRequest(r.Server.Backend())
	m.updateDeadline()
}

// sendRequest queues the request for the backend: the headers, and as much of the body as has been
// read from the client.
func (m *Machine) sendRequest(backend *upstream.Backend) {
	env := m.env
	env.fwd = http1.Forward{ClientIP: m.ip, Proto: "http", Trusted: m.trusted, Secure: backend.TLS.On, Via: env.Config.Via, FastCGI: backend.FastCGI}
	m.Plan.fillForward(&env.fwd)
	switch {
	case m.HTTP3:
		env.fwd.Version = "3.0"
	case m.HTTP2:
		env.fwd.Version = "2.0"
	}
	if m.req.Minor() == 0 {
		env.fwd.DefaultHost = []byte(backend.Host())
	}
	// A "keyed" backend deduplicates requests by Idempotency-Key, so all attempts must send the
	// same key: the client's key if it has one, and a generated key otherwise.
	if backend.Keyed {
		if len(m.idempotencyKey) == 0 {
			if own := m.req.IdempotencyKey(m.in); len(own) > 0 {
				m.idempotencyKey = append(m.idempotencyKey, own...)
			} else {
				m.idempotencyKey = env.Keys.Append(m.idempotencyKey)
			}
		}
		env.fwd.IdempotencyKey = m.idempotencyKey
	}
	if r := m.Rules; r != nil {
		env.fwd.Cut, env.fwd.Path = r.Cut, r.Path
		if r.Rewrite != nil {
			env.fwd.Target = r.Target(m.req.Path(m.in))
		}
	}
	m.toBackend.prepare(env.toBackend)
	before := len(m.toBackend.buf)
	m.toBackend.buf = m.req.Append(m.toBackend.buf, m.in, &env.fwd)
	m.editRequest(before)
	m.toBackend.buf = append(m.toBackend.buf, m.in[m.headerSize:m.headerSize+m.bodyInBuffer]...)
	m.toBackend.buf = append(m.toBackend.buf, m.body.saved...)
	env.toBackend = m.toBackend.buf // keep the buffer if it has grown
	m.actions |= SendBackend
}

// BackendSent reports that n bytes were written to the backend.
func (m *Machine) BackendSent(n int) {
	switch m.stage {
	case stageTunneling: // the rest of the body goes through the tunnel
		m.toBackend.advance(n)
		return
	case stageForwarding:
	default:
		return
	}
	m.toBackend.advance(n)
	if n > 0 {
		m.progressAt = m.env.Now
	}
	if m.toBackend.size() == 0 && m.body.done {
		m.requestSentAt = m.env.Now
	}
	m.updateDeadline()
}

// BackendSendFailed reports that a write to the backend failed. A response may still arrive,
// because a backend may reject a large body and then close the connection.
func (m *Machine) BackendSendFailed() {
	if m.stage != stageForwarding {
		return
	}
	m.toBackend.clear()
	m.uploadAborted, m.requestSentAt = true, m.env.Now
	m.updateDeadline()
}

// BackendEnded reports that the backend has closed its sending side.
func (m *Machine) BackendEnded() {
	switch {
	case m.stage != stageForwarding:
	case m.response == responseForwarding && m.respBody.kind == http1.UntilClose:
		m.respBody.queueEnd(m)
		m.completeResponse()
	default:
		m.backendConnLost(FailedDied)
	}
}

// BackendFailed reports that the connection to the backend has failed.
func (m *Machine) BackendFailed() { m.backendConnLost(FailedReset) }

// backendConnLost handles the loss of the backend connection. f is the failure to record if the
// backend had sent nothing yet.
func (m *Machine) backendConnLost(f Failure) {
	if m.stage != stageForwarding {
		return
	}
	switch m.response {
	case responseNone:
		m.failAttempt(f)
	case responseStarted:
		m.failAttempt(FailedInvalid)
	case responseHeldBack:
		m.failAttempt(FailedCut)
	case responseForwarding:
		m.truncateResponse(EndTruncated)
	}
}

// failAttempt ends an attempt before the client has received any part of a final response. It then
// either starts another attempt or responds with an error.
func (m *Machine) failAttempt(f Failure) {
	server := m.Record.Server
	retry := m.spendRetry(server, f) || m.waitsForRestart(f)
	switch f {
	case FailedCut:
		if !retry { // the client gets the part that has arrived
			m.releaseHeldBack()
			m.truncateResponse(EndTruncated)
			return
		}
		server.Truncated.Add(1)
		m.Record.Responded = 0
	case FailedDied, FailedReset:
		server.Deaths.Add(1)
	case FailedTimeout:
		server.Timeouts.Add(1)
	case FailedInvalid:
		server.Invalid.Add(1)
	}
	m.Record.Fail(f, m.env.Now)
	m.toBackend.clear()
	m.actions |= DropBackend
	if !retry {
		m.respondError(responseForFailure(f))
		return
	}
	m.Want.Tried.Add(server)
	// If a reused connection fails, the backend may merely have closed it as idle, and there is no
	// reason to pause before trying the same backend again.
	if f == FailedConnect || f == FailedCut || !m.Record.Reused {
		m.attempts.pauseUntil = m.env.Now.After(m.env.Config.Timeouts.RetryPause(m.env.Jitter))
	}
	m.requestPick()
}

// waitsForRestart reports whether the request gets another attempt although it has used up its
// retries. That is the case for a limited time if the backend refuses connections, because it is
// probably being restarted. By the next attempt its health state will say so.
func (m *Machine) waitsForRestart(f Failure) bool {
	return f == FailedConnect && m.attempts.bodyAvailable && m.env.Now.Sub(m.Record.Start) < m.Set.Hold()
}

// spendRetry decides whether the request is retried after the failure f on server, and counts the
// retry if so.
func (m *Machine) spendRetry(server *upstream.Server, f Failure) bool {
	history, backend, cfg := &m.attempts, server.Backend(), m.env.Config
	history.failure, history.bodyAvailable = f, !m.body.dropped
	if !cfg.Retry.allowsRetry(history, m.req.Method, backend.Keyed, backend.ConnectOnly) {
		return false
	}
	// The budget protects overloaded backends, so it does not apply to a backend that has gone
	// silent. All requests to such a backend fail at the same moment, and none of them has added
	// load to the other backends yet.
	if cfg.Budget != nil && !server.Silent() && !cfg.Budget.Spend(m.env.Now.Sub(0)) {
		return false
	}
	server.Retries.Add(1)
	m.Record.Retries++
	switch f {
	case FailedConnect:
		history.connects++
		return true
	case FailedReset:
		history.resets++
	default:
		history.replays++
	}
	// If this backend may have processed the request under an Idempotency-Key, the retry must not
	// go to a backend that ignores the key.
	m.Want.Keyed = backend.Keyed
	return true
}

// Expired reports that Deadline has passed.
func (m *Machine) Expired() {
	m.deadline = 0
	switch m.stage {
	case stageReadingHeaders:
		m.rejectRequest(ErrSlowHeaders)
	case stageQueued:
		m.actions |= DropBackend
		switch {
		case m.attempts.retried():
			m.respondError(responseForFailure(m.attempts.failure))
		case m.Set.InOutage(), m.Set.Empty():
			m.respondError(ErrNoBackend)
		default:
			m.respondError(ErrQueue)
		}
	case stageConnecting:
		m.failAttempt(FailedConnect)
	case stageRetryPause:
		m.requestPick()
	case stageForwarding:
		m.expireForwarding()
	case stageFlushing, stageSendingFile:
		m.dropClient(EndClientStall, Abort)
	case stageLingering:
		m.stop(Close)
	}
}

// expireForwarding handles the deadline of the forwarding stage. The outcome depends on the side
// for which the request was waiting.
func (m *Machine) expireForwarding() {
	switch {
	case m.toClient.size() > 0:
		m.dropClient(EndClientStall, Abort)
	case m.response == responseForwarding:
		m.truncateResponse(EndStalled)
	case m.response == responseHeldBack:
		m.releaseHeldBack()
	case m.toBackend.size() == 0 && !m.body.done && !m.uploadAborted:
		m.rejectRequest(ErrSlowBody)
	default:
		m.failAttempt(FailedTimeout)
	}
}

// updateDeadline sets the deadline of the forwarding and flushing stages according to what the
// request is waiting for.
func (m *Machine) updateDeadline() {
	timeouts := &m.env.Config.Timeouts
	switch {
	case m.stage == stageFlushing:
		m.deadline = m.progressAt.After(timeouts.Body)
	case m.stage != stageForwarding:
	case m.toClient.size() > 0, m.toBackend.size() > 0:
		m.deadline = m.progressAt.After(timeouts.Body)
	case m.response == responseHeldBack:
		m.deadline = m.Record.Responded.After(maxHoldBackTime)
	case m.streaming:
		m.deadline = m.progressAt.After(Forever)
	case !m.body.done && !m.uploadAborted:
		m.deadline = m.progressAt.After(timeouts.Body)
	case m.response == responseForwarding:
		_, silence := m.timeouts()
		m.deadline = m.progressAt.After(silence)
	default: // the response timeout starts when the backend has the complete request
		response, _ := m.timeouts()
		m.deadline = m.requestSentAt.After(response)
	}
}

// rejectRequest responds to an invalid or stalled request with e. It closes the connection, because
// the start of the next request cannot be found.
func (m *Machine) rejectRequest(e *http1.Error) {
	if m.stage == stageForwarding {
		m.actions |= DropBackend
		if m.response == responseForwarding { // too late for an own response
			m.dropClient(EndRefused+e.Reason, Close)
			return
		}
	}
	m.sendOwnResponse(e, true /* closing */)
	m.Record.End = EndRefused + e.Reason
}

// respondError responds with e to a valid request that is not forwarded. The connection can be kept
// if the request has been read completely.
func (m *Machine) respondError(e *http1.Error) {
	closing := !m.body.done || !m.req.KeepAlive() || m.env.Stopping
	m.sendOwnResponse(e, closing)
	m.Record.End = e.Reason
}

// noStore is the header edit that keeps caches from storing a response.
var noStore = func() []http1.Edit {
	e, _ := http1.SetField("Cache-Control", "no-store")
	return []http1.Edit{e}
}()

// sendOwnResponse queues the proxy's own response e. If closing is true, the connection ends after
// it.
func (m *Machine) sendOwnResponse(e *http1.Error, closing bool) {
	env := m.env
	env.Config.Gate.CountOwnResponse(e.Status)
	m.afterResponse = lingerIf(closing)
	m.Record.Status = e.Status
	own := OwnResponse{
		Status: e.Status, Reason: e.Reason, Date: env.dates.At(env.Now),
		Close: closing, Minor: m.req.Minor(), OmitBody: m.req.Method == http1.HEAD,
	}
	m.Plan.Annotate(&own, e)
	if own.Text == "" {
		own.Page = m.pageFor(e)
	}
	m.toBackend.clear()
	m.toClient.prepare(env.toClient)
	before := len(m.toClient.buf)
	m.toClient.buf = own.AppendHeaders(m.toClient.buf)
	m.editResponse(before)
	// The route's rules may have set Cache-Control for its content. That must not apply to an error.
	if r := m.Rules; r != nil && len(r.Response) > 0 && e.Status >= 400 && e != r.Own {
		m.toClient.buf = http1.Apply(m.toClient.buf, before, noStore, nil)
	}
	m.trimSentPrefix(before)
	if own.Page != nil && !own.OmitBody {
		m.queueBody(own.Page.Body)
	} else {
		m.toClient.buf = own.AppendBody(m.toClient.buf)
	}
	m.stage, m.progressAt = stageFlushing, env.Now
	m.actions |= SendClient
	m.updateDeadline()
}
