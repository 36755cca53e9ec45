package exchange

import (
	"crypto/rand"
	"encoding/binary"
	"net/netip"

	"pingd/proxy/balance"
	"pingd/proxy/http1"
	"pingd/proxy/rawconn"
	"pingd/proxy/sticky"
	"pingd/proxy/upstream"
)

// Router decides where a request goes. All workers call Route concurrently. If Query.InEventLoop is
// true, Route must not block, because the loop serves thousands of other clients.
type Router interface {
	Route(q *Query, p *Plan)
}

// Query describes a request to the Router.
type Query struct {
	// Request holds the request headers, which were parsed from Buf.
	Request *http1.Request
	Buf     []byte
	// Client is the client's address as text. Trusted is true if the connection comes from a
	// trusted proxy. In that case Plan.Make replaces Client with the address of the original
	// client, if the forwarding headers give one, before the Router sees it.
	Client  []byte
	Trusted bool
	// Secure is true if the request came over TLS, or if a trusted proxy says that it received the
	// request over TLS.
	Secure bool
	// Listener is the listener to which the client has connected.
	Listener *Listener
	// InEventLoop is true if the engine is an event loop, which speaks only HTTP/1.1 over TCP to
	// backends. For a request that needs more, the Router must set Plan.SwitchEngine.
	InEventLoop bool
	// Now is the current time.
	Now rawconn.Instant
}

// Plan is the Router's decision about one request: where it goes and how it is modified. A Plan
// must not be copied between Make and the end of the request.
type Plan struct {
	// Set holds the backends for the request. If it is nil, the response is File or Own.
	Set *upstream.Set
	// Service names the Set in the log.
	Service string
	// Want holds the criteria for picking a backend.
	Want upstream.Want
	// File is the response if its Status is not 0.
	File File
	// Own is the proxy's own response. The next four fields add to it; see OwnResponse.
	Own        *http1.Error
	Location   string
	RetryAfter int
	Text       string
	Realm      string
	// User is the name with which the client has authenticated, or nil.
	User []byte
	// SwitchEngine passes the request to package perconn, which can serve every request.
	SwitchEngine bool
	// Cookie is the name of the sticky cookie (empty: none).
	Cookie string
	// Rules holds the route's changes to requests and responses, and Pages its error pages. Either
	// may be nil.
	Rules *Rules
	Pages *Pages
	// Request and Response are header edits for this request only. They are applied after the edits
	// in Rules.
	Request, Response []http1.Edit
	// OldCookie is true if the client's sticky cookie was made with an earlier secret, and should
	// be replaced.
	OldCookie bool

	id              []byte // the request ID; points to generatedID unless a trusted proxy sent one
	generatedID     [idLen]byte
	forwardedFor    []byte   // the original client's address according to a trusted proxy, or nil
	forwardedForBuf [48]byte // storage for forwardedFor
	secure          bool     // the original client uses TLS
	listenerHeaders string   // Listener.Extra
}

// RouteTo returns a Router that sends every request to one set.
func RouteTo(s *upstream.Set) Router { return singleSetRouter{s} }

type singleSetRouter struct{ set *upstream.Set }

// Route implements Router.
func (o singleSetRouter) Route(q *Query, p *Plan) {
	p.Set = o.set
	p.SwitchEngine = q.InEventLoop && o.set.NeedsGeneralEngine()
}

// Make resets p, asks the Router about the request q, and fills in the routing fields of record.
func (p *Plan) Make(cfg *Config, ids *IDs, q *Query, record *Record) {
	p.Set, p.Service, p.Want = nil, "", upstream.Want{}
	p.File = File{}
	p.Own, p.RetryAfter = nil, 0
	p.Location, p.Text, p.Realm = "", "", ""
	p.Rules, p.Pages = nil, nil
	p.Request, p.Response = nil, nil
	p.Cookie, p.OldCookie = "", false
	p.User, p.id, p.forwardedFor = nil, nil, nil
	p.SwitchEngine = false
	record.Secure = q.Secure
	if q.Trusted {
		p.resolveForwarded(cfg, q)
		record.Client = q.Client
	}
	p.secure, p.listenerHeaders = q.Secure, ""
	if q.Listener != nil {
		p.listenerHeaders = q.Listener.Extra
	}
	if !cfg.NoRequestID {
		p.assignID(ids, q)
	}
	cfg.Router.Route(q, p)
	if p.Set == nil && p.Own == nil && p.File.Status == 0 && !p.SwitchEngine {
		p.Own = ErrNoService
	}
	record.Service, record.ID = p.Service, p.id
}

// resolveForwarded replaces the address and the scheme of a trusted proxy's connection with the
// address and the scheme of the original client. The original client is the last forwarded address
// that does not belong to a trusted proxy.
func (p *Plan) resolveForwarded(c *Config, q *Query) {
	var from netip.Addr
	q.Request.EachForwardedFor(q.Buf, func(a netip.Addr) bool {
		from = a
		return c.Trusts(a)
	})
	if from.IsValid() {
		p.forwardedFor = from.AppendTo(p.forwardedForBuf[:0])
		q.Client = p.forwardedFor
	}
	q.Secure = q.Secure || q.Request.ForwardedSecure(q.Buf)
}

// maxIDLen is the length of the longest request ID that is accepted from a trusted proxy.
const maxIDLen = 128

// assignID keeps a valid request ID from a trusted proxy, or generates a new one.
func (p *Plan) assignID(ids *IDs, q *Query) {
	if q.Trusted {
		if id := q.Request.RequestID(q.Buf); len(id) <= maxIDLen && http1.IsURI(id) {
			p.id = id
			return
		}
	}
	p.generatedID = ids.next()
	p.id = p.generatedID[:]
}

// fillForward puts the plan's additions to the request headers into f.
func (p *Plan) fillForward(f *http1.Forward) {
	f.RequestID = p.id
	f.OriginalClient = p.forwardedFor
	if p.secure {
		f.Proto = "https"
	}
}

// FillReply puts the plan's additions to the response headers into reply. It builds header lines in the
// buffer extra, and returns that buffer because it may have grown.
func (p *Plan) FillReply(reply *http1.Reply, record *Record, extra []byte) []byte {
	reply.RequestID = p.id
	// The sticky cookie names the backend that the client prefers. It is set if another backend has
	// served the request, or if the cookie must be replaced.
	setCookie := p.Cookie != "" && (record.Server != p.Want.Prefer || p.OldCookie)
	if !setCookie && p.listenerHeaders == "" {
		return extra
	}
	extra = append(extra[:0], p.listenerHeaders...)
	if setCookie {
		extra = sticky.AppendSetCookie(extra, p.Cookie, record.Server.Mark(), p.secure)
	}
	reply.Extra = extra
	return extra
}

// Annotate puts the plan's additions to the own response e into own.
func (p *Plan) Annotate(own *OwnResponse, e *http1.Error) {
	own.RequestID = p.id
	if e == p.Own {
		own.Location, own.RetryAfter, own.Text, own.Realm = p.Location, p.RetryAfter, p.Text, p.Realm
	}
}

// clearForNextRequest clears the fields that would otherwise affect the response to a request that
// is rejected before routing.
func (p *Plan) clearForNextRequest() {
	p.id, p.Own, p.Rules, p.Pages, p.Response = nil, nil, nil, nil, nil
}

// idLen is the length of a generated request ID: 64 bits in hex.
const idLen = 16

// IDs generates request IDs that are unique and do not reveal the number of requests. Create it
// with NewIDs. It is not safe for concurrent use.
type IDs struct{ seed, count uint64 }

// NewIDs returns a generator with a random seed.
func NewIDs() IDs {
	var b [16]byte
	_, _ = rand.Read(b[:]) // crypto/rand crashes the process rather than return an error
	return IDs{seed: binary.BigEndian.Uint64(b[:]), count: binary.BigEndian.Uint64(b[8:])}
}

// next returns the next ID: the counter, scrambled with the seed by the hash function balance.Mix,
// in hex.
func (i *IDs) next() (id [idLen]byte) {
	const hex = "0123456789abcdef"
	i.count++
	v := balance.Mix(i.seed ^ balance.Mix(i.count))
	for k := range id {
		id[k] = hex[v>>60]
		v <<= 4
	}
	return id
}
