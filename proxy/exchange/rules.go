package exchange

import (
	"bytes"
	"cmp"
	"strings"
	"time"

	"pingd/proxy/http1"
)

// Rules holds a route's changes to requests and responses. The zero value changes nothing.
type Rules struct {
	// Path replaces the first Cut bytes of the request path. If both are zero, the path is
	// unchanged.
	Cut  int
	Path string
	// Rewrite replaces paths by regular expression. The first match is used.
	Rewrite []Rewrite
	// Request and Response edit the headers that are sent to the backend and to the client.
	Request, Response []http1.Edit
	// Own, if not nil, is the response to all requests, and no backend is used. Text is its body.
	Own *http1.Error
	// Redirect makes Own a redirect to Location, followed by the request path without its first
	// Cut bytes.
	Redirect bool
	// Exact means that nothing is appended to Location. Instead, {host}, {proto} and {uri} in
	// Location are replaced with the values from the request.
	Exact          bool
	Text, Location string
	// ResponseTimeout and SilenceTimeout override Timeouts.Response and Timeouts.Silence, unless
	// they are 0.
	ResponseTimeout, SilenceTimeout time.Duration
	// MaxBody is the largest allowed request body in bytes (0: no limit).
	MaxBody int64
}

// WithDefaults returns r with the header edits, timeouts and body limit of common as defaults. r
// may be nil.
func (r *Rules) WithDefaults(common *Rules) *Rules {
	if r == nil {
		return common
	}
	merged := *r
	merged.Request, merged.Response = http1.Merge(common.Request, r.Request), http1.Merge(common.Response, r.Response)
	merged.ResponseTimeout = cmp.Or(r.ResponseTimeout, common.ResponseTimeout)
	merged.SilenceTimeout = cmp.Or(r.SilenceTimeout, common.SilenceTimeout)
	merged.MaxBody = cmp.Or(r.MaxBody, common.MaxBody)
	return &merged
}

// FillOwnResponse puts the route's own response to a request for path into p. host must not include
// a port.
func (r *Rules) FillOwnResponse(p *Plan, path []byte, host string, secure bool) {
	p.Own, p.Text = r.Own, r.Text
	switch {
	case !r.Redirect:
		return
	case r.Exact:
		p.Location = r.expandLocation(path, host, secure)
		return
	}
	cut := r.Cut
	if r.Rewrite != nil {
		path, cut = r.Target(path), 0
	}
	rest := ""
	if len(path) >= cut && !bytes.HasPrefix(path, []byte("*")) { // the target "*" of OPTIONS is not a path
		rest = string(path[cut:])
	}
	if r.Location == "" { // a Location that starts with two slashes would name another host
		rest = "/" + strings.TrimLeft(rest, "/")
	}
	p.Location = r.Location + rest
}

// expandLocation returns Location with its variables replaced.
func (r *Rules) expandLocation(path []byte, host string, secure bool) string {
	if !strings.Contains(r.Location, "{") {
		return r.Location
	}
	proto := "http"
	if secure {
		proto = "https"
	}
	uri := "/" + strings.TrimLeft(string(bytes.TrimPrefix(path, []byte("*"))), "/")
	return strings.NewReplacer("{host}", host, "{proto}", proto, "{uri}", uri).Replace(r.Location)
}

// timeouts returns the backend timeouts for the current request, which its route may override.
func (m *Machine) timeouts() (response, silence time.Duration) {
	t := &m.env.Config.Timeouts
	response, silence = t.Response, t.Silence
	if r := m.Rules; r != nil {
		if r.ResponseTimeout > 0 {
			response = r.ResponseTimeout
		}
		if r.SilenceTimeout > 0 {
			silence = r.SilenceTimeout
		}
	}
	return response, silence
}

// tooLarge reports whether the request body exceeds the route's limit, judging by its
// Content-Length or by the chunks received so far.
func (m *Machine) tooLarge() bool {
	r := m.Rules
	if r == nil || r.MaxBody == 0 {
		return false
	}
	_, size := m.req.Body()
	if m.body.kind == http1.ChunkedBody {
		size = m.body.chunked.Size()
	}
	return size > r.MaxBody
}

// editRequest applies the header edits to the request that starts at offset at of the backend's
// output.
func (m *Machine) editRequest(at int) {
	if r := m.Rules; r != nil && len(r.Request) > 0 {
		m.toBackend.buf = http1.Apply(m.toBackend.buf, at, r.Request, m.editValues())
	}
	if len(m.Plan.Request) > 0 {
		m.toBackend.buf = http1.Apply(m.toBackend.buf, at, m.Plan.Request, nil)
	}
}

// editResponse applies the header edits to the response that starts at offset at of the client's
// output.
func (m *Machine) editResponse(at int) {
	if r := m.Rules; r != nil && len(r.Response) > 0 {
		m.toClient.buf = http1.Apply(m.toClient.buf, at, r.Response, m.editValues())
	}
	if len(m.Plan.Response) > 0 {
		m.toClient.buf = http1.Apply(m.toClient.buf, at, m.Plan.Response, nil)
	}
}

// editValues returns the values of the variables that header edits may contain, in the order that
// http1.Values defines.
func (m *Machine) editValues() *http1.Values {
	scheme := "http"
	if m.secure {
		scheme = "https"
	}
	var port []byte
	if m.Listener != nil {
		port = []byte(m.Listener.Port)
	}
	var backend []byte
	if m.Record.Server != nil {
		backend = []byte(m.Record.Server.Name())
	}
	return &http1.Values{
		m.Record.Client,  // {client}
		m.req.Host(m.in), // {host}
		[]byte(scheme),   // {proto}
		m.id,             // {id}
		m.User,           // {user}
		port,             // {port}
		m.req.Path(m.in), // {uri}
		backend,          // {server}
	}
}
