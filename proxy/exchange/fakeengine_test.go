package exchange

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// fakeEngine is an engine without sockets for one machine. It performs the machine's actions, and
// checks that they are possible.
type fakeEngine struct {
	t        testing.TB
	machine  *Machine
	env      *Env
	set      *upstream.Set
	backends []*upstream.Server

	client     bytes.Buffer       // what the client got
	conns      []*fakeBackendConn // all connections to backends
	current    *fakeBackendConn   // the connection of the current request
	holdsSlot  bool               // the request holds a slot of a backend
	picked     int                // backends handed out
	records    []Record
	ended      Actions // Idle, SwitchEngine, Close or Abort; 0 while a request is in progress
	halfClosed bool    // the machine has asked for HalfClose
	tunnel     bool    // the machine has asked for Tunnel

	// These fields decide the outcome of actions.
	clientRoom        int  // bytes that the client accepts; -1 for no limit
	backendRoom       int  // bytes that a backend accepts; -1 for no limit
	mustQueue         bool // there is no slot
	noBackend         bool // there is no backend
	connectPending    bool // connections are neither made nor refused yet
	refusals          int  // connections to be refused
	backendWritesFail bool // writes to a backend fail
	clientGone        bool // writes to the client fail
}

// fakeBackendConn is a connection to a backend.
type fakeBackendConn struct {
	server *upstream.Server
	got    bytes.Buffer // what the backend has received
	uses   int          // requests that the connection has carried
	kept   bool         // the connection is idle and can be reused
	closed bool
}

// newFakeEngine returns an engine with one new client connection. change, which may be nil, adjusts
// the configuration. backends are descriptions for upstream.Parse; the default is three plain
// backends.
func newFakeEngine(t testing.TB, change func(*Config), backends ...string) *fakeEngine {
	w := &fakeEngine{t: t, clientRoom: -1, backendRoom: -1}
	w.set = upstream.NewSet(upstream.Config{})
	if len(backends) == 0 {
		backends = []string{"10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"}
	}
	var list []upstream.Backend
	for _, v := range backends {
		b, err := upstream.Parse("", v)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, b)
	}
	w.set.Update(list)
	w.backends = w.set.Servers()
	cfg := Config{NoRequestID: true, Router: RouteTo(w.set), Retry: RetryPolicy{Connects: 2, Replays: 1}, Via: "p"}
	if change != nil {
		change(&cfg)
	}
	cfg = cfg.WithDefaults()
	w.env = &Env{Config: &cfg, Now: rawconn.Instant(time.Hour), Keys: NewKeyGenerator(), Jitter: func(int64) int64 { return 0 }}
	w.machine = new(Machine)
	w.machine.Begin(w.env, []byte("192.0.2.1"), false /* trusted */)
	return w
}

// do runs event and carries out the actions that follow.
func (w *fakeEngine) do(event func()) {
	event()
	for o := w.machine.TakeActions(); o != 0; o = w.machine.TakeActions() {
		w.perform(o)
	}
	w.checkInvariants()
}

// perform carries out one set of actions, in the order that a real engine uses.
func (w *fakeEngine) perform(actions Actions) {
	if w.ended&^Idle != 0 {
		w.t.Fatalf("actions %b after the end", actions)
	}
	if actions&SendBackend != 0 {
		w.writeBackend()
	}
	if actions&SendClient != 0 && !w.writeClient() {
		actions &= KeepBackend | DropBackend
	}
	if actions&(KeepBackend|DropBackend) != 0 {
		w.releaseBackend(actions&KeepBackend != 0)
	}
	if actions&Finish != 0 {
		if w.holdsSlot {
			w.t.Fatal("finished with a slot held")
		}
		w.storeRecord()
		return
	}
	if actions&Pick != 0 {
		w.pick()
	}
	if actions&Connect != 0 {
		w.connect()
	}
	if actions&Tunnel != 0 {
		w.tunnel = true
	}
	if actions&HalfClose != 0 {
		w.halfClosed = true
	}
	if end := actions & (Idle | SwitchEngine | Close | Abort); end != 0 {
		if w.holdsSlot || w.current != nil {
			w.t.Fatal("ended while holding a backend slot or connection")
		}
		w.ended = end
	}
}

func (w *fakeEngine) storeRecord() {
	r := w.machine.Record
	r.Method, r.Target, r.Host = bytes.Clone(r.Method), bytes.Clone(r.Target), bytes.Clone(r.Host)
	w.records = append(w.records, r)
	w.machine.Finished()
}

// checkInvariants checks the invariants that must hold whenever the machine waits.
func (w *fakeEngine) checkInvariants() {
	m := w.machine
	if w.ended != 0 || w.tunnel {
		return
	}
	if m.Deadline() == 0 {
		w.t.Fatalf("waits without a deadline in stage %d", m.stage)
	}
	if m.toClient.size() > 0 && m.WantBackend() {
		w.t.Fatal("reads from the backend while output for the client is pending")
	}
	if m.toBackend.size() > 0 && m.WantClient() {
		w.t.Fatal("reads from the client while output for the backend is pending")
	}
	clientOutputShared := m.toClient.size() > 0 && !m.toClient.isPrivate
	backendOutputShared := m.toBackend.size() > 0 && !m.toBackend.isPrivate
	if clientOutputShared || backendOutputShared {
		w.t.Fatal("pending output is still in the shared buffer")
	}
	if (w.current != nil) && !w.holdsSlot {
		w.t.Fatal("a connection without a slot")
	}
}

func (w *fakeEngine) writeBackend() {
	if w.current == nil {
		w.t.Fatal("SendBackend without a backend connection")
	}
	if w.backendWritesFail {
		w.machine.BackendSendFailed()
		return
	}
	a, b := w.machine.BackendOutput()
	all := append(bytes.Clone(a), b...)
	n := len(all)
	if w.backendRoom >= 0 {
		n = min(n, w.backendRoom)
		w.backendRoom -= n
	}
	w.current.got.Write(all[:n])
	w.machine.BackendSent(n)
}

func (w *fakeEngine) writeClient() bool {
	if w.clientGone {
		w.machine.ClientFailed()
		return false
	}
	a, b := w.machine.ClientOutput()
	all := append(bytes.Clone(a), b...)
	if len(all) == 0 {
		w.t.Fatal("SendClient without output")
	}
	n := len(all)
	if w.clientRoom >= 0 {
		n = min(n, w.clientRoom)
		w.clientRoom -= n
	}
	w.client.Write(all[:n])
	w.machine.ClientSent(n)
	return true
}

func (w *fakeEngine) releaseBackend(keep bool) {
	if c := w.current; c != nil {
		c.kept, c.closed = keep, !keep
		w.current = nil
	} else if keep {
		w.t.Fatal("no connection to keep")
	}
	w.holdsSlot = false
}

func (w *fakeEngine) pick() {
	switch {
	case w.holdsSlot:
		w.t.Fatal("Pick while holding a slot")
	case w.noBackend:
		w.machine.NoBackend()
	case w.mustQueue:
		w.machine.Queued(5 * time.Second)
	default:
		w.pickUntried()
	}
}

// pickUntried picks a backend that has not failed, if there is one.
func (w *fakeEngine) pickUntried() {
	w.holdsSlot = true
	for range w.backends {
		s := w.backends[w.picked%len(w.backends)]
		w.picked++
		if !w.machine.Want.Tried.Has(s) && (!w.machine.Want.Keyed || s.Backend().Keyed) {
			w.machine.Picked(s)
			return
		}
	}
	w.machine.Picked(w.backends[0])
}

func (w *fakeEngine) connect() {
	s := w.machine.Record.Server
	switch {
	case w.connectPending:
	case w.refusals > 0:
		w.refusals--
		w.machine.ConnectFailed()
	default:
		w.connected(s)
	}
}

// connected gives the request an idle connection to s if it may use one, and a new connection
// otherwise.
func (w *fakeEngine) connected(s *upstream.Server) {
	if !w.machine.NeedsNewConn() {
		for _, c := range w.conns {
			if c.kept && !c.closed && c.server == s {
				c.kept, c.uses = false, c.uses+1
				w.current = c
				w.machine.Connected(true /* reused */)
				return
			}
		}
	}
	w.current = &fakeBackendConn{server: s, uses: 1}
	w.conns = append(w.conns, w.current)
	w.machine.Connected(false /* reused */)
}

// The following methods are the steps of tests.

func (w *fakeEngine) clientSends(s string) *fakeEngine {
	if w.ended == Idle {
		w.ended = 0
		w.machine.Begin(w.env, []byte("192.0.2.1"), false /* trusted */)
	}
	w.do(func() { w.machine.ClientData([]byte(s)) })
	return w
}

func (w *fakeEngine) backendSends(s string) *fakeEngine {
	w.do(func() { w.machine.BackendData([]byte(s)) })
	return w
}

// advance moves the clock forward by d, and tells the machine if its deadline has passed.
func (w *fakeEngine) advance(d time.Duration) *fakeEngine {
	w.env.Now = w.env.Now.After(d)
	if at := w.machine.Deadline(); at != 0 && w.ended == 0 && at <= w.env.Now {
		w.do(w.machine.Expired)
	}
	return w
}

// sentToBackend returns what was sent on connection i.
func (w *fakeEngine) sentToBackend(i int) string { return w.conns[i].got.String() }

// received returns what the client has got since the last call.
func (w *fakeEngine) received() string {
	s := w.client.String()
	w.client.Reset()
	return s
}

func (w *fakeEngine) lastRecord() Record {
	if len(w.records) == 0 {
		w.t.Helper()
		w.t.Fatal("nothing recorded")
	}
	return w.records[len(w.records)-1]
}

// statusOf returns the status of the last response in raw, "-" if there is none.
func statusOf(raw string) string {
	i := strings.LastIndex(raw, "HTTP/1.1 ")
	const codeAt, codeEnd = len("HTTP/1.1 "), len("HTTP/1.1 200")
	if i < 0 || len(raw) < i+codeEnd {
		return "-"
	}
	return raw[i+codeAt : i+codeEnd]
}

// Two requests and a response that many tests use.
const (
	get   = "GET /x HTTP/1.1\r\nHost: h\r\n\r\n"
	post  = "POST /x HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\nabc"
	hello = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\nDate: d\r\n\r\nhello"
)
