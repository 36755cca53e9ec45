package exchange

import (
	"bytes"
	"time"

	"pingd/proxy/http1"
	"pingd/proxy/rawconn"
)

// Actions is a set of things that the engine must do. The engine performs them in the order of the
// constants.
type Actions uint16

const (
	// SendBackend: write BackendOutput, then call BackendSent or BackendSendFailed.
	SendBackend Actions = 1 << iota
	// SendClient: write ClientOutput, then call ClientSent or ClientFailed.
	SendClient
	// KeepBackend: keep the backend connection for another request, and release the backend's slot.
	KeepBackend
	// DropBackend: close the backend connection or stop connecting, leave the queue, and release
	// the backend's slot, whichever applies.
	DropBackend
	// Finish: store Record, then call Finished.
	Finish
	// Pick: pick a backend from Set, then call Picked, Queued or NoBackend.
	Pick
	// Connect: take an idle connection to the backend, or open a new one if there is none or if
	// NeedsNewConn is true. Then call Connected, ConnectFailed or ConnectImpossible.
	Connect
	// Tunnel: write BackendOutput and AfterRequest to the backend, copy bytes in both directions
	// until both have ended, then call TunnelEnded.
	Tunnel
	// SendFile: write the plan's File to the client, then call FileSent.
	SendFile
	// SwitchEngine: pass the connection and Unread to the code that can serve the request. An event
	// loop passes them to package perconn, and perconn passes them to its HTTP/2 server. The
	// machine is done.
	SwitchEngine
	// Idle: the connection is between requests. The engine may use the machine for another client,
	// and must call Begin when the next bytes arrive.
	Idle
	// HalfClose: shut down the sending side of the client connection.
	HalfClose
	// Close: close the client connection. The machine is done.
	Close
	// Abort: close the client connection with a reset. Without it, a truncated body that is
	// delimited by the end of the connection would look complete. The machine is done.
	Abort
)

// Env holds what the machines of one worker share. A worker is an event loop or a goroutine of
// package perconn. It must set Now before each event.
type Env struct {
	// Config is the configuration, with defaults filled in.
	Config *Config
	// Now is the time of the event.
	Now rawconn.Instant
	// Stopping is true once the proxy is shutting down. Responses then carry Connection: close.
	Stopping bool
	// AllFeatures is true for an engine that supports tunnels, open files, and backends that need
	// more than HTTP/1.1 over TCP (see upstream.Backend.NeedsGeneralEngine). Without it, the
	// machine asks for an engine switch when it meets such a request.
	AllFeatures bool
	// BackendHasMore reports whether more data from the backend can be read without waiting. It is
	// called only if responses are compressed.
	BackendHasMore func() bool
	// Keys generates Idempotency-Key values, and IDs generates request IDs.
	Keys *KeyGenerator
	IDs  IDs
	// Jitter returns a random number below its argument, to spread retries over time.
	Jitter func(int64) int64

	dates DateCache

	// The remaining fields are scratch space, which is valid during one event only. Sharing it
	// avoids allocations and keeps each Machine small.
	toBackend []byte
	toClient  []byte
	fwd       http1.Forward
	query     Query
	reply     http1.Reply
	extra     []byte // header lines to add to a response
}

// stage is the step that a request has reached. The package comment has the transitions.
type stage uint8

const (
	stageIdle           stage = iota // between requests
	stageReadingHeaders              // reading the request line and the headers
	stagePicking                     // the engine is picking a backend
	stageQueued                      // waiting for a backend with a free slot
	stageConnecting                  // the engine is connecting to the backend
	stageRetryPause                  // waiting before a retry on the backend that has just failed
	stageForwarding                  // passing the request and the response
	stageTunneling                   // the engine is copying bytes after a 101 response
	stageSendingFile                 // the engine is sending a static file
	stageFlushing                    // writing the rest of the response, then storing the record
	stageLingering                   // discarding the client's input before the connection is closed
	stageDone                        // the connection has been closed or has switched engines
)

// responseState is the progress of the backend's response in the current attempt.
type responseState uint8

const (
	// responseNone means that the backend has sent nothing.
	responseNone responseState = iota
	// responseStarted means that bytes have arrived, but not yet the complete headers of a final
	// response.
	responseStarted
	// responseHeldBack means that respBuf holds the beginning of a short response, which is
	// waiting for its remainder.
	responseHeldBack
	// responseForwarding means that the final response is being sent to the client. A retry is no
	// longer possible.
	responseForwarding
)

// afterResponse says what happens to the client connection when the response has been written.
type afterResponse uint8

const (
	thenKeepAlive afterResponse = iota // wait for the next request
	thenClose                          // close the connection
	thenLinger                         // discard what the client still sends, then close
	thenAbort                          // close the connection with a reset
)

// lingerIf returns thenLinger if closing is true, and thenKeepAlive otherwise.
func lingerIf(closing bool) afterResponse {
	if closing {
		return thenLinger
	}
	return thenKeepAlive
}

// Machine makes the decisions for one client connection, or for one stream of HTTP/2 or HTTP/3. It
// handles one request at a time. The zero value is ready for Begin.
type Machine struct {
	// Record is complete when TakeActions returns Finish.
	Record Record
	// Plan is valid once TakeActions has returned Pick.
	Plan
	// Secure is true for requests over TLS. HTTP2 is true for both HTTP/2 and HTTP/3, and HTTP3
	// only for HTTP/3. The engine sets these fields before Begin, and Reset clears them.
	Secure, HTTP2, HTTP3 bool
	// Listener is the listener to which the client has connected. It is set and cleared like
	// Secure.
	Listener *Listener

	env     *Env
	ip      []byte // the client's address as text
	trusted bool   // the client is a trusted proxy

	stage         stage
	response      responseState
	afterResponse afterResponse
	statusPrefix  statusPrefixState // whether "HTTP/1.1 " has been sent ahead of the response

	// These conditions are independent of each other and of the states above.
	clientEOF     bool // the client has closed its sending side
	uploadAborted bool // the rest of the request will not be sent to the backend
	wantsUpgrade  bool // the request asks to switch protocols
	streaming     bool // both sides may be silent for any length of time

	actions       Actions         // not yet taken by the engine
	deadline      rawconn.Instant // 0 for none
	progressAt    rawconn.Instant // when data last moved in either direction
	requestSentAt rawconn.Instant // when the backend had been sent the complete request
	lingerBudget  int             // bytes that may still be discarded while lingering

	// in holds input from the client: headerSize bytes of request headers, bodyInBuffer bytes of
	// the body that arrived with them, and then any pipelined requests.
	in           []byte
	headerSize   int
	bodyInBuffer int

	req            http1.Request
	body           requestBody
	idempotencyKey []byte // for backends that deduplicate requests; the same in every attempt
	attempts       attempts

	resp           http1.Response
	respBody       responseBody
	respBuf        []byte // incomplete response headers, or a response that is held back
	heldHeaderSize int    // size of the headers in respBuf, in the state responseHeldBack

	toBackend output
	toClient  output
}

// lingerBytes and lingerTime limit how much is read and discarded after the last response on a
// connection. Closing a socket with unread input sends a reset, which can destroy the response
// before the client has read it (RFC 9112 section 9.6).
const (
	lingerBytes = 1 << 20
	lingerTime  = 2 * time.Second
)

// Begin prepares m for the first bytes of a request. ip is the client's address as text, and must
// not change until the request has ended. trusted says whether the client is a trusted proxy.
func (m *Machine) Begin(env *Env, ip []byte, trusted bool) {
	m.env, m.ip, m.trusted = env, ip, trusted
	m.in = m.in[:0]
	m.clientEOF = false
	m.actions = 0
	m.beginRequest()
}

func (m *Machine) beginRequest() {
	m.stage = stageReadingHeaders
	m.Record = Record{Client: m.ip, Start: m.env.Now, HTTP2: m.HTTP2, HTTP3: m.HTTP3}
	m.deadline = m.env.Now.After(m.env.Config.Timeouts.Headers)
	m.headerSize, m.bodyInBuffer = 0, 0
	m.uploadAborted = false
	m.response = responseNone
	m.afterResponse = thenKeepAlive
	m.statusPrefix = prefixNotSent
	m.req.Reset(m.env.Config.Limits)
	m.Plan.clearForNextRequest()
}

// TakeActions returns the pending actions and clears them.
func (m *Machine) TakeActions() Actions {
	actions := m.actions
	m.actions = 0
	return actions
}

// Deadline returns the time at which the engine must call Expired, or 0 for never.
func (m *Machine) Deadline() rawconn.Instant { return m.deadline }

// BackendOutput returns the bytes to write to the backend: a, followed by b.
func (m *Machine) BackendOutput() (a, b []byte) { return m.toBackend.buf, m.toBackend.tail }

// ClientOutput returns the bytes to write to the client: a, followed by b.
func (m *Machine) ClientOutput() (a, b []byte) { return m.toClient.buf, m.toClient.tail }

// NeedsNewConn reports whether the request must not use an idle connection. That is the case after
// it has failed on an established connection, because the backend has probably closed the others
// too.
func (m *Machine) NeedsNewConn() bool { return m.attempts.reachedBackend() }

// Replayable reports whether the request may be retried if the backend connection ends without a
// response. If not, the engine should check that an idle connection is still open before using it.
func (m *Machine) Replayable() bool { return m.body.replayable }

// Bodiless reports whether the response had no body only because HTTP forbids one. Faulty backends
// send a body anyway, so the engine should check the connection for stray data before reusing it.
func (m *Machine) Bodiless() bool { return m.resp.Bodiless(m.req.Method) }

// Request returns the parsed request headers and the buffer from which they were parsed.
func (m *Machine) Request() (*http1.Request, []byte) { return &m.req, m.in }

// Unread returns all input for a request that switches engines, including any bytes after the
// request.
func (m *Machine) Unread() []byte { return m.in }

// AfterRequest returns the bytes that the client has sent after its request.
func (m *Machine) AfterRequest() []byte { return m.in[m.headerSize+m.bodyInBuffer:] }

// Uploaded reports whether the complete request body has been read from the client.
func (m *Machine) Uploaded() bool { return m.body.done }

// WantClient reports whether the engine should read from the client.
func (m *Machine) WantClient() bool {
	switch m.stage {
	case stageReadingHeaders, stageLingering:
		return true
	case stageForwarding:
		return !m.body.done && !m.uploadAborted && m.toBackend.size() == 0
	}
	return false
}

// WantBackend reports whether the engine should read from the backend.
func (m *Machine) WantBackend() bool { return m.stage == stageForwarding && m.toClient.size() == 0 }

// ClientData handles bytes from the client. The caller may overwrite p once it has performed the
// resulting actions.
func (m *Machine) ClientData(p []byte) {
	switch m.stage {
	case stageReadingHeaders:
		m.in = append(m.in, p...)
		m.parse()
	case stageLingering:
		m.lingerBudget -= len(p)
		if m.lingerBudget < 0 {
			m.stop(Close)
		}
	case stageForwarding:
		m.forwardRequestBody(p)
	default: // not wanted in this stage; keep it for the next request
		m.in = append(m.in, p...)
	}
}

// http2Preface is the first line from a client that speaks HTTP/2 with prior knowledge (RFC 9113
// section 3.3).
const http2Preface = "PRI * HTTP/2.0\r\n"

// parse continues to parse the request headers, and routes the request once they are complete.
func (m *Machine) parse() {
	n, err := m.req.Parse(m.in)
	switch {
	case err != nil && bytes.HasPrefix(m.in, []byte(http2Preface)):
		m.stop(SwitchEngine)
		return
	case err != nil:
		m.rejectRequest(err)
		return
	case n == 0:
		if m.clientEOF {
			m.stop(Close) // the client left in the middle of the headers
		}
		return
	}
	m.headerSize = n
	m.wantsUpgrade = m.req.Upgrade(m.in) != nil
	if m.wantsUpgrade && !m.env.Stopping && !m.env.AllFeatures {
		m.stop(SwitchEngine)
		return
	}
	cfg := m.env.Config
	m.body.begin(&m.req)
	m.bodyInBuffer, err = m.body.consume(m.in[n:])
	if err != nil {
		m.rejectRequest(err)
		return
	}
	m.Record.In = int64(m.bodyInBuffer)
	if cfg.Budget != nil {
		cfg.Budget.Request(m.env.Now.Sub(0))
	}
	m.idempotencyKey = m.idempotencyKey[:0]
	m.attempts = attempts{}
	// gRPC has its own deadlines, and its streams may begin with silence.
	m.streaming = m.HTTP2 && m.req.Method == http1.POST && m.req.IsStream(m.in)
	if m.wantsUpgrade && m.env.Stopping {
		m.respondError(ErrStopping)
		return
	}
	if m.req.MaxForwardsReached() {
		m.respondError(maxForwardsResponse(m.req.Method))
		return
	}
	m.route()
}

// route asks the Router where the request goes, and acts on the plan.
func (m *Machine) route() {
	env := m.env
	env.query = Query{
		Request: &m.req, Buf: m.in, Client: m.ip, Trusted: m.trusted, Secure: m.Secure,
		Listener: m.Listener, InEventLoop: !env.AllFeatures, Now: env.Now,
	}
	m.Plan.Make(env.Config, &env.IDs, &env.query, &m.Record)
	switch {
	case m.SwitchEngine:
		m.stop(SwitchEngine)
	case m.File.Status != 0:
		m.serveFile()
	case m.Set == nil:
		m.respondError(m.Own)
	case m.tooLarge():
		m.respondError(ErrTooLarge)
	default:
		m.requestPick()
	}
}

// forwardRequestBody queues p, a part of the request body, for the backend.
func (m *Machine) forwardRequestBody(p []byte) {
	used, err := m.body.consume(p)
	if err == nil && m.tooLarge() {
		err = ErrTooLarge
	}
	if err != nil {
		m.rejectRequest(err)
		return
	}
	if m.body.done {
		// Keep the bytes after the body, which belong to the next request.
		m.in = append(m.in[:m.headerSize+m.bodyInBuffer], p[used:]...)
	}
	m.body.save(p[:used])
	m.Record.In += int64(used)
	m.progressAt = m.env.Now
	// p is normally written straight from the engine's read buffer. If earlier output is already in
	// the machine's private buffer, p is appended there; see output.
	m.toBackend.prepare(m.env.toBackend)
	m.toBackend.tail = p[:used]
	if m.toBackend.isPrivate {
		m.toBackend.makePrivate()
	}
	m.actions |= SendBackend
	m.updateDeadline()
}
