package exchange

import (
	"time"

	"pingd/proxy/http1"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// choose orders a server to be picked.
func (m *Machine) choose() {
	m.stage, m.limit = choosing, 0
	m.actions |= Pick
}

// Queued reports that the request waits for a free slot, for at most wait.
func (m *Machine) Queued(wait time.Duration) {
	m.stage, m.limit = queued, m.env.Now.After(wait)
}

// NoServer reports that no server is available, or none that has not failed already.
func (m *Machine) NoServer() {
	if m.tries.any() {
		m.page(Failed(m.tries.failure))
		return
	}
	m.page(ErrNoServer)
}

// yield hands over the request, with the body parts that were sent to servers that
// failed.
func (m *Machine) yield() {
	sent := m.head + m.inBody
	if len(m.body.held) > 0 {
		rest := append([]byte(nil), m.in[sent:]...)
		m.in = append(append(m.in[:sent], m.body.held...), rest...)
	}
	m.end(HandOver)
}

// Picked reports that the request holds a slot of s.
func (m *Machine) Picked(s *upstream.Server) {
	r := &m.Record
	if m.env.Now < m.tries.rest && m.Want.Tried.Has(s) {
		// There is no other server, and this one is probably ending or starting.
		m.actions |= DropServer
		m.stage, m.limit = pausing, m.tries.rest
		return
	}
	if r.Server != nil && r.Server != s {
		r.Redispatches++
		r.Server.Redispatches.Add(1)
	}
	b := s.Backend()
	if b.Special() && !m.env.Full { // added while the request waited
		m.actions |= DropServer
		if m.tries.seen() && len(m.key) > 0 && len(m.req.IdempotencyKey(m.in)) == 0 {
			// The proxy made the key, and the other engine would make another: a server
			// would count the request twice.
			m.page(Failed(m.tries.failure))
			return
		}
		m.yield()
		return
	}
	r.Server, r.Picked, r.Why = s, m.env.Now, m.Want.Why
	m.body.hold = m.env.Config.Retry.repeats(m.req.Method, b.Keyed, b.ConnectOnly)
	m.stage = connecting
	m.limit = m.env.Now.After(m.env.Config.Timeouts.Connect)
	m.actions |= Connect
}

// ConnectFailed reports that no connection could be made.
func (m *Machine) ConnectFailed() { m.fail(FailedConnect) }

// ConnectImpossible reports that this process lacks what any new connection needs.
func (m *Machine) ConnectImpossible() {
	m.actions |= DropServer
	m.page(ErrExhausted)
}

// Connected reports that the connection to the server is ready; reused is set if it has
// carried requests before.
func (m *Machine) Connected(reused bool) {
	r := &m.Record
	r.Connected, r.Reused = m.env.Now, reused
	r.Server.Requests.Add(1)
	m.stage, m.moved = working, m.env.Now
	m.spoke, m.unsent, m.answers, m.held = false, false, false, 0
	m.up = m.up[:0]
	m.resp.Reset(http1.Limits{})
	m.send(r.Server.Backend())
	m.arm()
}

// send orders the request for b to be written: the head and the body as far as it is held.
func (m *Machine) send(b *upstream.Backend) {
	e := m.env
	e.fwd = http1.Forward{ClientIP: m.ip, Proto: "http", Trusted: m.trusted, Secure: b.TLS.On, Via: e.Config.Via, Scripts: b.FastCGI}
	m.Plan.Forward(&e.fwd)
	switch {
	case m.HTTP3:
		e.fwd.Version = "3.0"
	case m.HTTP2:
		e.fwd.Version = "2.0"
	}
	if m.req.Minor() == 0 {
		e.fwd.DefaultHost = []byte(b.Host())
	}
	if b.Keyed {
		if len(m.key) == 0 {
			if own := m.req.IdempotencyKey(m.in); len(own) > 0 {
				m.key = append(m.key, own...)
			} else {
				m.key = e.Keys.Append(m.key)
			}
		}
		e.fwd.IdempotencyKey = m.key
	}
	if r := m.Rules; r != nil {
		e.fwd.Cut, e.fwd.Path = r.Cut, r.Path
		if r.Rewrite != nil {
			e.fwd.Target = r.Target(m.req.Path(m.in))
		}
	}
	m.toS.open(e.toServer)
	before := len(m.toS.a)
	m.toS.a = m.req.Append(m.toS.a, m.in, &e.fwd)
	m.editRequest(before)
	m.toS.a = append(m.toS.a, m.in[m.head:m.head+m.inBody]...)
	m.toS.a = append(m.toS.a, m.body.held...)
	e.toServer = m.toS.a // it may have grown
	m.actions |= SendServer
}

// ServerSent reports that n bytes were written to the server.
func (m *Machine) ServerSent(n int) {
	switch m.stage {
	case tunneling: // the rest of the body goes through the tunnel
		m.toS.sent(n)
		return
	case working:
	default:
		return
	}
	m.toS.sent(n)
	if n > 0 {
		m.moved = m.env.Now
	}
	if m.toS.size() == 0 && m.body.done {
		m.whole = m.env.Now
	}
	m.arm()
}

// ServerSendFailed reports that a write to the server failed. A response may still come:
// a server may refuse a large body and close.
func (m *Machine) ServerSendFailed() {
	if m.stage != working {
		return
	}
	m.toS.clear()
	m.unsent, m.whole = true, m.env.Now
	m.arm()
}

// ServerEnded reports that the server has closed its sending side.
func (m *Machine) ServerEnded() {
	switch {
	case m.stage != working:
	case m.answers && m.reply.kind == http1.UntilClose:
		m.reply.close(m)
		m.answered()
	default:
		m.unanswered(FailedDied)
	}
}

// ServerFailed reports that the server's connection has failed.
func (m *Machine) ServerFailed() { m.unanswered(FailedReset) }

// unanswered handles the end of the server's connection. f is what it means before a response.
func (m *Machine) unanswered(f Failure) {
	switch {
	case m.stage != working:
	case m.answers:
		m.broken(EndTruncated)
	case m.held > 0:
		m.fail(FailedCut)
	case m.spoke:
		m.fail(FailedInvalid)
	default:
		m.fail(f)
	}
}

// fail ends an attempt before any part of its response was sent to the client, and starts
// another one or answers the request.
func (m *Machine) fail(f Failure) {
	s := m.Record.Server
	again := m.again(s, f) || m.holds(f)
	switch f {
	case FailedCut:
		if !again { // the client gets what has come
			m.release()
			m.broken(EndTruncated)
			return
		}
		s.Truncated.Add(1)
		m.Record.Answered = 0
	case FailedDied, FailedReset:
		s.Deaths.Add(1)
	case FailedTimeout:
		s.Timeouts.Add(1)
	case FailedInvalid:
		s.Invalid.Add(1)
	}
	m.Record.Fail(f, m.env.Now)
	m.toS.clear()
	m.actions |= DropServer
	if !again {
		m.page(Failed(f))
		return
	}
	m.Want.Tried.Add(s)
	if f == FailedConnect || f == FailedCut || !m.Record.Reused { // else the server may only have closed an idle connection
		m.tries.rest = m.env.Now.After(m.env.Config.Timeouts.Pause(m.env.Jitter))
	}
	m.choose()
}

// holds reports whether the request waits although it has no attempt left: the last server refuses
// connections, and is probably being restarted. Its state will tell so at the next attempt.
func (m *Machine) holds(f Failure) bool {
	return f == FailedConnect && m.tries.whole && m.env.Now.Sub(m.Record.Start) < m.Set.Hold()
}

// again decides whether the request is sent once more.
func (m *Machine) again(s *upstream.Server, f Failure) bool {
	t, b, c := &m.tries, s.Backend(), m.env.Config
	t.failure, t.whole = f, !m.body.over
	if !c.Retry.again(t, m.req.Method, b.Keyed, b.ConnectOnly) {
		return false
	}
	// The budget protects overloaded servers. All requests of a silent server fail at the same moment,
	// and none of them has added to the load of the others yet.
	if c.Budget != nil && !s.Silent() && !c.Budget.Spend(m.env.Now.Sub(0)) {
		return false
	}
	s.Retries.Add(1)
	m.Record.Retries++
	switch f {
	case FailedConnect:
		t.connects++
		return true
	case FailedReset:
		t.resets++
	default:
		t.replays++
	}
	// What one server may have counted under a key must not go to a server that ignores
	// keys.
	m.Want.Keyed = b.Keyed
	return true
}

// Expired reports that Deadline has passed.
func (m *Machine) Expired() {
	m.limit = 0
	switch m.stage {
	case reading:
		m.refuse(ErrSlow)
	case queued:
		m.actions |= DropServer
		switch {
		case m.tries.any():
			m.page(Failed(m.tries.failure))
		case m.Set.Out(), m.Set.Empty():
			m.page(ErrNoServer)
		default:
			m.page(ErrQueue)
		}
	case connecting:
		m.fail(FailedConnect)
	case pausing:
		m.choose()
	case working:
		m.stalled()
	case ending, filing:
		m.lost(EndClientStall, Abort)
	case lingering:
		m.end(Close)
	}
}

// stalled ends a request under way, depending on which side it waits for.
func (m *Machine) stalled() {
	switch {
	case m.toC.size() > 0:
		m.lost(EndClientStall, Abort)
	case m.answers:
		m.broken(EndStalled)
	case m.held > 0:
		m.release()
	case m.toS.size() == 0 && !m.body.done && !m.unsent:
		m.refuse(ErrSlowBody)
	default:
		m.fail(FailedTimeout)
	}
}

// arm sets the time limit of a request under way.
func (m *Machine) arm() {
	t := &m.env.Config.Timeouts
	switch {
	case m.stage == ending:
		m.limit = m.moved.After(t.Body)
	case m.stage != working:
	case m.toC.size() > 0, m.toS.size() > 0:
		m.limit = m.moved.After(t.Body)
	case m.held > 0:
		m.limit = m.Record.Answered.After(heldFor)
	case m.stream:
		m.limit = m.moved.After(Forever)
	case !m.body.done && !m.unsent:
		m.limit = m.moved.After(t.Body)
	case m.answers:
		_, silence := m.timeouts()
		m.limit = m.moved.After(silence)
	default: // the server's time begins when it has the whole request
		response, _ := m.timeouts()
		m.limit = rawconn.Instant(m.whole).After(response)
	}
}

// refuse answers an invalid request and ends the connection: it is not known where the
// next request begins.
func (m *Machine) refuse(e *http1.Error) {
	if m.stage == working {
		m.actions |= DropServer
		if m.answers { // a response is under way already
			m.lost(EndRefused+e.Reason, Close)
			return
		}
	}
	m.respond(e, true)
	m.Record.End = EndRefused + e.Reason
}

// page answers a request that could not be served. The connection is kept if all of the
// request has been read.
func (m *Machine) page(e *http1.Error) {
	m.respond(e, !m.body.done || !m.req.KeepAlive() || m.env.Stopping)
	m.Record.End = e.Reason
}

// notKept is the edit that keeps caches from storing a response.
var notKept = func() []http1.Edit {
	e, _ := http1.SetField("Cache-Control", "no-store")
	return []http1.Edit{e}
}()

// respond orders the proxy's own answer to be sent.
func (m *Machine) respond(e *http1.Error, closing bool) {
	env := m.env
	env.Config.Gate.Refused(e.Status)
	m.closing, m.linger = closing, true
	m.Record.Status = e.Status
	a := Answer{
		Status: e.Status, Reason: e.Reason, Date: env.clock.At(env.Now),
		Close: closing, Minor: m.req.Minor(), Head: m.req.Method == http1.HEAD,
	}
	if m.Plan.Annotate(&a, e); a.Text == "" {
		a.Page = m.pageFor(e)
	}
	m.toS.clear()
	m.toC.open(env.toClient)
	before := len(m.toC.a)
	m.toC.a = a.AppendHead(m.toC.a)
	m.editResponse(before)
	if r := m.Rules; r != nil && len(r.Response) > 0 && e.Status >= 400 && e != r.Own { // how long the content may be kept says nothing about a failure
		m.toC.a = http1.Apply(m.toC.a, before, notKept, nil)
	}
	m.headAt(before)
	if a.Page != nil && !a.Head {
		m.emit(a.Page.Body)
	} else {
		m.toC.a = a.AppendBody(m.toC.a)
	}
	m.stage, m.moved = ending, env.Now
	m.actions |= SendClient
	m.arm()
}
