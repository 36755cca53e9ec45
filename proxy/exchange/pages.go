package exchange

import (
	"bytes"
	"strconv"
	"sync/atomic"

	"pingd/proxy/http1"
)

// Page is a custom body for the proxy's own responses. It never changes.
type Page struct {
	Type string // Content-Type
	Body []byte
}

// Pages is a set of custom error pages. The zero value is an empty set. It is safe for concurrent
// use.
type Pages struct {
	set atomic.Pointer[map[string]Variants]
}

// Variants holds the pages for one status: Text for people, and JSON for programs that ask for it.
// Either may be nil.
type Variants struct{ Text, JSON *Page }

// Replace replaces all pages. A key is a status ("503"), a class ("5xx") or "maintenance".
func (p *Pages) Replace(all map[string]Variants) { p.set.Store(&all) }

// For returns the most specific page for e, or nil if there is none. accept is the request's Accept
// header.
func (p *Pages) For(e *http1.Error, accept []byte) *Page {
	if p == nil || e.Status < 400 {
		return nil
	}
	set := p.set.Load()
	if set == nil {
		return nil
	}
	status := strconv.Itoa(e.Status)
	names := [...]string{"maintenance", status, status[:1] + "xx"}
	candidates := names[1:]
	if e == ErrMaintenance {
		candidates = names[:]
	}
	for _, name := range candidates {
		v, ok := (*set)[name]
		if !ok {
			continue
		}
		wantsJSON := bytes.Contains(accept, []byte("json")) && !bytes.Contains(accept, []byte("html"))
		if v.Text == nil || (v.JSON != nil && wantsJSON) {
			return v.JSON
		}
		return v.Text
	}
	return nil
}

// pageFor returns the custom page for the own response e, or nil. The route's pages take precedence
// over the global pages.
func (m *Machine) pageFor(e *http1.Error) *Page {
	global := m.env.Config.Pages
	if m.Pages == nil && global == nil {
		return nil
	}
	var accept []byte
	if m.headerSize > 0 {
		accept = m.req.Value(m.in, "accept")
	}
	if page := m.Pages.For(e, accept); page != nil {
		return page
	}
	return global.For(e, accept)
}
