package proxy

import (
	"sync"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/health"
	"pingd/proxy/upstream"
)

// The capacities of the two rings of a requestHistory.
const (
	recentCapacity   = 1024
	troubledCapacity = 512

	// slowRequest is the duration at which a request counts as troubled.
	slowRequest = time.Second
)

// requestHistory holds the latest requests for "pingd explain". Troubled requests, which failed,
// were retried or were slow, have their own ring, so that the many successful requests do not push
// them out. Recording only copies bytes; strings are built when a request is looked up. Create a
// requestHistory with newRequestHistory.
type requestHistory struct {
	mu       sync.Mutex
	recent   requestRing
	troubled requestRing
}

// requestRing is a ring buffer that grows on demand up to its capacity.
type requestRing struct {
	entries  []storedRequest
	next     int // index of the next entry to write
	capacity int
}

// Indexes of the texts in a storedRequest.
const (
	textID = iota
	textClient
	textMethod
	textHost
	textTarget
	textCount
)

// maxTextLen is the length to which each text except the target is truncated.
const maxTextLen = 48

// storedRequest is a fixed-size copy of an exchange.Record.
type storedRequest struct {
	rec     exchange.Record // with its byte slices set to nil
	state   health.State    // state of the backend when the request ended
	texts   [192]byte       // the truncated contents of the byte slices, concatenated
	lengths [textCount]uint8
}

// newRequestHistory returns an empty requestHistory, which allocates memory as it is
// filled.
func newRequestHistory() *requestHistory {
	return &requestHistory{recent: requestRing{capacity: recentCapacity}, troubled: requestRing{capacity: troubledCapacity}}
}

// Add records r. It does not allocate once the rings are full.
func (g *requestHistory) Add(r *exchange.Record) {
	if len(r.ID) == 0 {
		return // cannot be looked up
	}
	ring := &g.recent
	if r.Status >= 500 || r.Status == 0 || r.FailedCount > 0 || r.End != exchange.EndOK || r.Done.Sub(r.Start) >= slowRequest {
		ring = &g.troubled
	}
	g.mu.Lock()
	ring.add(r)
	g.mu.Unlock()
}

func (g *requestRing) add(r *exchange.Record) {
	if g.next == len(g.entries) && len(g.entries) < g.capacity {
		g.entries = append(g.entries, storedRequest{})
	}
	if g.next == g.capacity {
		g.next = 0
	}
	k := &g.entries[g.next]
	g.next++
	k.rec = *r
	k.rec.ID, k.rec.Client, k.rec.Method, k.rec.Host, k.rec.Target = nil, nil, nil, nil, nil
	k.state = health.New
	if r.Server != nil {
		k.state = r.Server.State()
	}
	rest := k.texts[:]
	for i, text := range [textCount][]byte{textID: r.ID, textClient: r.Client, textMethod: r.Method, textHost: r.Host, textTarget: r.Target} {
		limit := len(rest)
		if i != textTarget { // the target gets all the remaining space
			limit = min(limit, maxTextLen)
		}
		n := copy(rest[:limit], text)
		k.lengths[i] = uint8(n)
		rest = rest[n:]
	}
}

// newest returns the ith newest entry, counting from 0.
func (g *requestRing) newest(i int) *storedRequest {
	return &g.entries[(g.next+len(g.entries)-1-i)%len(g.entries)]
}

// text returns one of the stored texts, such as textHost.
func (k *storedRequest) text(i int) string {
	from := 0
	for _, n := range k.lengths[:i] {
		from += int(n)
	}
	return string(k.texts[from : from+int(k.lengths[i])])
}

// Find returns the requests with the given ID, troubled ones first and otherwise newest first.
// There may be several, because clients can choose IDs.
func (g *requestHistory) Find(id string) (found []Request) {
	id = id[:min(len(id), maxTextLen)]
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range [...]*requestRing{&g.troubled, &g.recent} {
		for i := range r.entries {
			if k := r.newest(i); k.text(textID) == id {
				found = append(found, k.toRequest())
			}
		}
	}
	return found
}

// Troubled returns up to limit troubled requests, newest first.
func (g *requestHistory) Troubled(limit int) (found []Request) {
	g.mu.Lock()
	defer g.mu.Unlock()
	r := &g.troubled
	for i := range min(limit, len(r.entries)) {
		found = append(found, r.newest(i).toRequest())
	}
	return found
}

// serverName returns the name of s, or "" for nil.
func serverName(s *upstream.Server) string {
	if s == nil {
		return ""
	}
	return s.Name()
}
