package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/history"
	"pingd/monitor/state"
)

const (
	// A client must accept each chunk of writeChunkSize bytes within writeTimeout.
	writeTimeout   = 10 * time.Second
	writeChunkSize = 64 << 10
	// fillPoints is the number of points per series with which a new page fills its charts. A
	// pattern that matches more than maxFillSeries series is skipped, and the page then requests
	// only the series that it draws.
	fillPoints    = 300
	maxFillSeries = 50
	// maxEvents is the number of events that a new page gets.
	maxEvents = 1000
	// For each largeStateBytes of its size, the cluster's state is left out of one tick, so that
	// clusters with hundreds of nodes do not overload a viewer. It is still sent at least every
	// maxSkip ticks. The series, the verdict and the alerts are sent in every tick.
	largeStateBytes = 256 << 10
	maxSkip         = 10
)

// mustJSON encodes values that cannot fail. If one does, pages get null instead of a
// broken stream.
func mustJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		return []byte("null")
	}
	return b
}

// appendEvent appends a Server-Sent Event. data must not contain a newline.
func appendEvent(b []byte, event, id string, data []byte) []byte {
	if id != "" {
		b = append(append(append(b, "id: "...), id...), '\n')
	}
	b = append(append(append(b, "event: "...), event...), '\n')
	return append(append(append(b, "data: "...), data...), "\n\n"...)
}

// publisher holds the state of the full stream between calls of Publish. The full stream is the
// default form of /api/v1/stream, in which a tick carries the complete state of the cluster.
type publisher struct {
	gen         uint64    // the history's generation, which changes with its set of series, when names was built
	names       []string  // all series; a tick carries their values in this order
	latest      []float32 // the buffer for those values
	buf         []byte    // the buffer for the message
	skip        int       // ticks until the cluster's state is sent again
	lastVersion string    // the time and error of the cluster state that was sent last
}

// Publish sends the second at now to all open pages, encoding it only once. If withDetails is true,
// the details are sent too. Only one goroutine may call Publish.
func (s *Server) Publish(now time.Time, withDetails bool) {
	s.deltas.publish(s.state, now, withDetails)
	p := &s.publisher
	if s.hub.count() == 0 {
		p.gen = 0 // the next page gets the names in its greeting
		return
	}
	b := p.buf[:0]
	ring := s.state.History.Ring
	if gen := ring.Generation(); gen != p.gen {
		p.gen, p.names = gen, ring.Names()
		b = appendEvent(b, "names", "", mustJSON(map[string]any{"gen": gen, "names": p.names}))
	}
	p.latest = ring.Latest(p.names, p.latest[:0])
	// The tick is {"t": unix second, "gen": generation, "v": values, "state": snapshot, "details":
	// ...}.
	b = append(b, "id: "...)
	b = strconv.AppendInt(b, now.Unix(), 10)
	b = append(b, "\ndata: {\"t\":"...)
	b = strconv.AppendInt(b, now.Unix(), 10)
	b = append(b, ",\"gen\":"...)
	b = strconv.AppendUint(b, p.gen, 10)
	b = append(b, ",\"v\":["...)
	for i, v := range p.latest {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendValue(b, v)
	}
	b = append(b, ']')
	c := s.state.Cluster()
	version := c.Time.String() + c.Error
	var state []byte
	if p.skip == 0 && version != p.lastVersion {
		state = mustJSON(s.fullSnapshot(now, nil))
		p.skip, p.lastVersion = min(len(state)/largeStateBytes, maxSkip-1), version
	} else {
		state = mustJSON(s.briefSnapshot(now))
		p.skip = max(p.skip-1, 0)
	}
	b = append(append(b, ",\"state\":"...), state...)
	if withDetails {
		b = append(append(b, ",\"details\":"...), mustJSON(s.state.Details())...)
	}
	b = append(b, "}\n\n"...)
	p.buf = b
	s.hub.send(append([]byte(nil), b...))
}

// PublishEvents sends events and the new state to all open pages at once, without waiting
// for the next second. Safe for concurrent use.
func (s *Server) PublishEvents(events []cluster.Event) {
	if len(events) == 0 {
		return
	}
	s.deltas.publishEvents(s.state, events)
	if s.hub.count() == 0 {
		return
	}
	s.hub.send(appendEvent(nil, "news", "", mustJSON(s.fullSnapshot(time.Now(), events))))
}

// snapshot is the current state without the series.
type snapshot struct {
	Cluster  *cluster.State    `json:"cluster,omitempty"` // nil if it is unchanged or skipped
	Verdict  cluster.Verdict   `json:"verdict"`
	Problems []cluster.Problem `json:"problems"`
	Alerts   []cluster.Alert   `json:"alerts"`
	Silences []alert.Silence   `json:"silences"`
	Events   []cluster.Event   `json:"events,omitempty"`
}

func (s *Server) fullSnapshot(now time.Time, events []cluster.Event) snapshot {
	out, c := s.briefSnapshot(now), s.state.Cluster().WithoutBuckets()
	out.Cluster, out.Events = &c, events
	return out
}

// briefSnapshot returns the current state without the cluster.
func (s *Server) briefSnapshot(now time.Time) snapshot {
	st := s.state
	return snapshot{Verdict: st.Verdict(now), Problems: st.Problems(now), Alerts: st.Alerts(now), Silences: st.Silences(now)}
}

// greeting is the first message of a full stream. It holds everything that a viewer needs to draw
// the page.
type greeting struct {
	Gen     uint64        `json:"gen"`
	Names   []string      `json:"names"`
	Newest  int64         `json:"newest"` // unix second
	Span    int64         `json:"span"`   // how many seconds are kept at full resolution
	Reach   int64         `json:"reach"`  // how many seconds the whole history covers
	State   snapshot      `json:"state"`
	Details state.Details `json:"details"`
	Rules   []string      `json:"rules"`
	Uptime  []Uptime      `json:"uptime"`
	Fill    Series        `json:"fill"` // the recent history of the series in ?fill=
}

// serveStream sends a greeting with the recent history, and then every tick. A page that reconnects
// gets a new greeting, because it has missed some ticks. With ?parts=1 the viewer joins the stream
// of changes (s.deltas) instead of the full stream.
func (s *Server) serveStream(w http.ResponseWriter, r *http.Request) {
	hub := &s.hub
	if r.URL.Query().Get("parts") == "1" {
		hub = &s.deltas.hub
	}
	v := hub.join()
	if v == nil {
		w.Header().Set("Retry-After", "5")
		replyError(w, http.StatusServiceUnavailable, "too many open pages", "")
		return
	}
	defer hub.leave(v)
	out := newStreamWriter(w, r)
	if !out.write(out.encoder.header()) || !s.sendGreetings(r, v, out) {
		return
	}
	for {
		select {
		case <-r.Context().Done():
			return
		case m, open := <-v.queue:
			if !out.writeMessage(m, open) {
				return
			}
		}
	}
}

// sendGreetings sends the opening messages of a stream, interleaved with the messages that are
// queued for v in the meantime. It returns false if the stream has ended.
func (s *Server) sendGreetings(r *http.Request, v *viewer, out *streamWriter) bool {
	nextGreeting := s.greetings(r, v)
	for {
		// s.encoding limits how many large responses are encoded at once. It is released before the
		// write, so that a slow viewer does not hold it.
		release, ok := s.encoding.acquire(r)
		if !ok {
			return false
		}
		text := nextGreeting()
		var packed []byte
		if text != nil {
			packed = out.encoder.encode(&message{plain: text})
		}
		release()
		if text == nil {
			return true
		}
		if !out.write(packed) {
			return false
		}
		for len(v.queue) > 0 {
			if m, open := <-v.queue; !out.writeMessage(m, open) {
				return false
			}
		}
	}
}

// streamWriter writes the messages of one stream.
type streamWriter struct {
	w          http.ResponseWriter
	controller *http.ResponseController
	encoder    streamEncoder
}

func newStreamWriter(w http.ResponseWriter, r *http.Request) *streamWriter {
	o := &streamWriter{w: w, controller: http.NewResponseController(w), encoder: streamEncoder{gzip: acceptsGzip(r)}}
	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // no buffering in reverse proxies
	h.Set("Vary", "Accept-Encoding")
	if o.encoder.gzip {
		h.Set("Content-Encoding", "gzip")
	}
	// The server's timeouts are meant for finite responses.
	_ = o.controller.SetReadDeadline(time.Time{}) // test recorders do not support it
	return o
}

// write sends b, and returns false if the client does not accept it in time.
func (o *streamWriter) write(b []byte) bool {
	for part := range slices.Chunk(b, writeChunkSize) {
		_ = o.controller.SetWriteDeadline(time.Now().Add(writeTimeout))
		if _, err := o.w.Write(part); err != nil {
			return false
		}
	}
	return o.controller.Flush() == nil
}

// writeMessage sends a message from the viewer's queue, or ends the stream if the queue was closed.
// It returns false if the stream has ended.
func (o *streamWriter) writeMessage(m *message, open bool) bool {
	if !open {
		o.write(o.encoder.trailer())
		return false
	}
	return o.write(o.encoder.encode(m))
}

// greetings returns a function that yields the opening messages of a stream, and then nil.
func (s *Server) greetings(r *http.Request, v *viewer) func() []byte {
	if r.URL.Query().Get("parts") == "1" {
		return s.deltaGreetings(r, v)
	}
	sent := false
	return func() []byte {
		if sent {
			return nil
		}
		sent = true
		return s.encodeGreeting(r)
	}
}

func (s *Server) encodeGreeting(r *http.Request) []byte {
	h, now := s.state.History, time.Now()
	_, newest := h.Bounds()
	g := greeting{
		Gen: h.Generation(), Names: h.Names(), Newest: newest, Span: h.Span(), Reach: h.Reach(),
		State: s.fullSnapshot(now, s.state.Events.Newest(maxEvents)), Details: s.state.Details(), Rules: s.cfg.Rules,
		Uptime: s.uptimes.get(h, now), Fill: s.recentHistory(r, queryList(r, "fill")),
	}
	return appendEvent([]byte("retry: 1000\n"), "hello", fmt.Sprint(newest), mustJSON(g))
}

// recentHistory returns the matching series for the time range that the page shows. It skips
// patterns that match more than maxFillSeries series.
func (s *Server) recentHistory(r *http.Request, matching []string) Series {
	h, length := s.state.History, int64(defaultRange)
	if n, err := strconv.ParseInt(r.URL.Query().Get("range"), 10, 64); err == nil && n > 0 {
		length = min(n, h.Span())
	}
	_, newest := h.Bounds()
	if newest == 0 {
		return Series{}
	}
	step := max((length+fillPoints-1)/fillPoints, 1)
	q := history.Query{From: newest - length + 1, To: newest, Step: step}
	q.From -= q.From % step
	var names []string
	for _, p := range matching {
		if found := h.Names(p); len(found) <= maxFillSeries {
			names = append(names, found...)
		}
	}
	slices.Sort(names)
	names = slices.Compact(names)
	points, err := h.Points(names, q)
	if err != nil {
		return Series{}
	}
	return seriesOf(names, points, q, false /* minmax */)
}
