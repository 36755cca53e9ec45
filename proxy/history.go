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

// Indexes of the text fields of a storedRequest.
const (
	textID = iota
	textClient
	textMethod
	textHost
	textTarget
	textCount
)

// maxTextLen is the length to which each text except the request target is truncated.
const maxTextLen = 48

// storedRequest is a fixed-size copy of an exchange.Record.
type storedRequest struct {
	rec     exchange.Record  // with its byte slices set to nil
	state   health.State     // state of the backend when the request ended
	texts   [192]byte        // the truncated contents of the byte slices, concatenated
	lengths [textCount]uint8 // length of each part of texts
}

// newRequestHistory returns an empty requestHistory, which allocates memory as it is
// filled.
func newRequestHistory() *requestHistory {
	return &requestHistory{recent: requestRing{capacity: recentCapacity}, troubled: requestRing{capacity: troubledCapacity}}
}

// Add records r. It does not allocate once the rings are full.
func (h *requestHistory) Add(r *exchange.Record) {
	if len(r.ID) == 0 {
		return // the request could never be looked up
	}
	ring := &h.recent
	failed := r.Status >= 500 || r.Status == 0 || r.End != exchange.EndOK // status 0: no response was sent
	retried := r.FailedCount > 0
	slow := r.Done.Sub(r.Start) >= slowRequest
	if failed || retried || slow {
		ring = &h.troubled
	}
	h.mu.Lock()
	ring.add(r)
	h.mu.Unlock()
}

func (ring *requestRing) add(r *exchange.Record) {
	if ring.next == len(ring.entries) && len(ring.entries) < ring.capacity {
		ring.entries = append(ring.entries, storedRequest{})
	}
	if ring.next == ring.capacity {
		ring.next = 0
	}
	entry := &ring.entries[ring.next]
	ring.next++
	entry.rec = *r
	entry.rec.ID, entry.rec.Client, entry.rec.Method, entry.rec.Host, entry.rec.Target = nil, nil, nil, nil, nil
	entry.state = health.New
	if r.Server != nil {
		entry.state = r.Server.State()
	}
	rest := entry.texts[:]
	for i, text := range [textCount][]byte{textID: r.ID, textClient: r.Client, textMethod: r.Method, textHost: r.Host, textTarget: r.Target} {
		limit := len(rest)
		if i != textTarget { // the target gets all the remaining space
			limit = min(limit, maxTextLen)
		}
		n := copy(rest[:limit], text)
		entry.lengths[i] = uint8(n)
		rest = rest[n:]
	}
}

// newest returns the ith newest entry, counting from 0.
func (ring *requestRing) newest(i int) *storedRequest {
	return &ring.entries[(ring.next+len(ring.entries)-1-i)%len(ring.entries)]
}

// text returns one of the stored texts, such as textHost.
func (s *storedRequest) text(i int) string {
	from := 0
	for _, n := range s.lengths[:i] {
		from += int(n)
	}
	return string(s.texts[from : from+int(s.lengths[i])])
}

// Find returns the requests with the given ID, troubled ones first and otherwise newest first.
// There may be several, because clients can choose IDs.
func (h *requestHistory) Find(id string) (found []Request) {
	id = id[:min(len(id), maxTextLen)]
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, ring := range [...]*requestRing{&h.troubled, &h.recent} {
		for i := range ring.entries {
			if entry := ring.newest(i); entry.text(textID) == id {
				found = append(found, entry.toRequest())
			}
		}
	}
	return found
}

// Troubled returns up to limit troubled requests, newest first.
func (h *requestHistory) Troubled(limit int) (found []Request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ring := &h.troubled
	for i := range min(limit, len(ring.entries)) {
		found = append(found, ring.newest(i).toRequest())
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
