package api

import (
	"compress/gzip"
	"context"
	"encoding/csv"
	"fmt"
	"hash/maphash"
	"log/slog"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/cluster"
	"pingd/monitor/state"
)

// Config configures a Server.
type Config struct {
	State *state.State
	// Rules are the active alert rules.
	Rules []string
	// Hosts are further accepted values of the Host header, besides addresses, localhost
	// and names without a dot. The check stops DNS rebinding: a foreign site that points
	// its own name at this address cannot read the page.
	Hosts []string
	// Authorize, if set, decides whether a request is served. Rejected requests get status 401.
	// Usually the admin listener has already checked the request.
	Authorize func(*http.Request) bool
	// Peer returns the address of another node's monitor, or false if that node has none. It may be
	// nil.
	Peer func(node string) (Peer, bool)
	// Dial opens HTTP connections to peers. If it is nil, the default of net/http is used.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// DialTLS opens HTTPS connections to peers. If it is nil, the default of net/http is used.
	DialTLS func(ctx context.Context, network, addr string) (net.Conn, error)
	// Sockets counts TCP connections by state. If it is nil, the route responds with 404.
	Sockets func(ctx context.Context) (map[string]int, error)
	Inspect Inspect
	// Operator performs the actions that State.Actions allows.
	Operator Operator
	// Logger records the actions of users. If it is nil, they are discarded.
	Logger *slog.Logger
}

// Peer is the address of another monitor.
type Peer struct {
	Base   string      // http://host:port
	Header http.Header // sent with each request
}

// Operator performs actions from the page.
type Operator interface {
	Silence(ctx context.Context, s alert.Silence) error
	Unsilence(ctx context.Context, id string) error
	Note(ctx context.Context, text string) error
	Drain(ctx context.Context, backend string, drain bool) error
	SetWeight(ctx context.Context, backend string, weight int) error
}

// Server serves the page and the API. Create it with New. It is safe for concurrent use.
type Server struct {
	cfg       Config
	state     *state.State
	hub       hub            // the viewers of the full stream
	publisher publisher      // builds the messages of the full stream
	deltas    deltaPublisher // builds the messages of the stream of changes, and has its own viewers
	uptimes   uptimeCache
	handler   http.Handler

	encoding, sending semaphore // limit the large responses that are being encoded and sent

	transport *http.Transport // to other monitors
}

// New creates a Server.
func New(cfg Config) *Server {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}
	s := &Server{
		cfg: cfg, state: cfg.State,
		encoding: make(semaphore, maxEncoding), sending: make(semaphore, maxSending),
		transport: &http.Transport{
			ResponseHeaderTimeout: 5 * time.Second, MaxIdleConnsPerHost: 4, IdleConnTimeout: 30 * time.Second,
			DialContext: withDialTimeout(cfg.Dial), DialTLSContext: withDialTimeout(cfg.DialTLS),
		},
	}
	s.deltas.seed = maphash.MakeSeed()
	s.handler = s.routes()
	return s
}

// Handler serves the page and the API; see the package comment.
func (s *Server) Handler() http.Handler { return s.handler }

// Viewers returns the number of open pages.
func (s *Server) Viewers() int { return s.hub.count() + s.deltas.hub.count() }

// Close closes all streams and refuses new streams.
func (s *Server) Close() {
	s.hub.close()
	s.deltas.hub.close()
	s.transport.CloseIdleConnections()
}

func (s *Server) routes() http.Handler {
	page := pageHandler()
	st := s.state
	api := http.NewServeMux()
	get := func(path string, fn http.HandlerFunc) { api.HandleFunc("GET /api/v1/"+path, fn) }
	value := func(path string, of func() any) {
		get(path, func(w http.ResponseWriter, r *http.Request) { writeJSON(w, r, of()) })
	}
	value("cluster", func() any { return st.Cluster() })
	value("verdict", func() any { return st.Verdict(time.Now()) })
	value("details", func() any { return st.Details() })
	value("host", func() any { return st.Host() })
	value("status", func() any { return st.Details().Monitor })
	value("alerts", func() any { return s.currentAlerts() })
	get("now", s.serveNow)
	get("names", s.serveNames)
	get("series", s.serveSeries)
	get("events", s.serveEvents)
	get("sockets", s.serveSockets)
	s.handleInspect(get)
	get("uptime", s.serveUptime)
	get("stream", s.serveStream)
	s.handleActions(api)

	mux := http.NewServeMux()
	mux.Handle("/api/", s.forwardToNode(api))
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" && wantsText(r) {
			s.serveText(w, r)
			return
		}
		page.ServeHTTP(w, r)
	})
	return s.guard(mux)
}

func writeJSON(w http.ResponseWriter, r *http.Request, v any) {
	sendJSON(w, r, mustJSON(v))
}

// minGzip is the size in bytes from which responses are compressed.
const minGzip = 16 << 10

func sendJSON(w http.ResponseWriter, r *http.Request, b []byte) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-store")
	h.Set("Vary", "Accept-Encoding")
	b = append(b, '\n')
	if len(b) < minGzip || !acceptsGzip(r) {
		_, _ = w.Write(b) // fails if the client is gone
		return
	}
	h.Set("Content-Encoding", "gzip")
	z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // fails only for an invalid level
	_, _ = z.Write(b)
	_ = z.Close()
}

// replyError sends an error response with a reason and an optional hint.
func replyError(w http.ResponseWriter, status int, reason, hint string) {
	if hint != "" {
		reason += "\nhint: " + hint
	}
	http.Error(w, reason, status)
}

// queryList returns the values of a query parameter, given either as name=a&name=b* or as
// name=a,b*.
func queryList(r *http.Request, key string) []string {
	var out []string
	for _, v := range r.URL.Query()[key] {
		for p := range strings.SplitSeq(v, ",") {
			if p != "" {
				out = append(out, p)
			}
		}
	}
	return out
}

// Now is the response of /api/v1/now: the newest value of each series.
type Now struct {
	Time   time.Time          `json:"time"`
	Values map[string]float64 `json:"values"`
}

func (s *Server) serveNow(w http.ResponseWriter, r *http.Request) {
	ring := s.state.History.Ring
	names := ring.Names(queryList(r, "name")...)
	_, newest := ring.Bounds()
	out := Now{Time: time.Unix(newest, 0).UTC(), Values: make(map[string]float64, len(names))}
	for i, v := range ring.Latest(names, nil) {
		if !math.IsNaN(float64(v)) {
			out.Values[names[i]] = round6(v)
		}
	}
	writeJSON(w, r, out)
}

// round6 rounds v to six significant digits.
func round6(v float32) float64 {
	f, err := strconv.ParseFloat(strconv.FormatFloat(float64(v), 'g', 6, 32), 64)
	if err != nil {
		return float64(v)
	}
	return f
}

// Alerts is the response of /api/v1/alerts.
type Alerts struct {
	Problems []cluster.Problem     `json:"problems"` // the causes of the active alerts
	Active   []cluster.Alert       `json:"active"`
	Past     []cluster.PastProblem `json:"past"` // newest first
	Silences []alert.Silence       `json:"silences"`
	Rules    []string              `json:"rules"`
}

func (s *Server) currentAlerts() Alerts {
	now := time.Now()
	return Alerts{
		Problems: notNil(s.state.Problems(now)),
		Active:   s.state.Alerts(now),
		Past:     notNil(s.state.Past.Newest(maxPast)),
		Silences: s.state.Silences(now),
		Rules:    s.cfg.Rules,
	}
}

// maxPast is the maximum number of resolved problems in a response.
const maxPast = 100

// notNil turns a nil slice into an empty slice, which JSON encodes as [] instead of null.
func notNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

func (s *Server) serveEvents(w http.ResponseWriter, r *http.Request) {
	var since, limit uint64
	for key, to := range map[string]*uint64{"since": &since, "limit": &limit} {
		if text := r.URL.Query().Get(key); text != "" {
			n, err := strconv.ParseUint(text, 10, 63)
			if err != nil {
				replyError(w, http.StatusBadRequest, fmt.Sprintf("%s=%q is not a number", key, text), "since=ID of the last event known, limit=100")
				return
			}
			*to = n
		}
	}
	events := s.state.Events.Since(since)
	if limit > 0 && uint64(len(events)) > limit {
		events = events[uint64(len(events))-limit:]
	}
	if r.URL.Query().Get("format") == "csv" {
		writeEventsCSV(w, events)
		return
	}
	if events == nil {
		events = []cluster.Event{}
	}
	writeJSON(w, r, events)
}

func writeEventsCSV(w http.ResponseWriter, events []cluster.Event) {
	out := startCSV(w, "events")
	_ = out.Write([]string{"id", "time", "severity", "kind", "subject", "text"}) // Flush returns the error, too
	for _, e := range events {
		_ = out.Write(slices.Concat([]string{strconv.FormatUint(e.ID, 10), e.Time.UTC().Format(time.RFC3339Nano), string(e.Severity)},
			escapeFormulas(e.Kind, e.Subject, e.Text)))
	}
	out.Flush()
}

func startCSV(w http.ResponseWriter, name string) *csv.Writer {
	w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	w.Header().Set("Content-Disposition", `attachment; filename="pingd-`+name+`.csv"`)
	w.Header().Set("Cache-Control", "no-store")
	return csv.NewWriter(w)
}

// escapeFormulas prevents spreadsheets from reading names as formulas. A spreadsheet that expects
// semicolons or tabs as separators splits one of our cells into several, so the text after each
// such character is escaped too.
func escapeFormulas(texts ...string) []string {
	out := make([]string, len(texts))
	for i, t := range texts {
		var b strings.Builder
		for j := range len(t) {
			startsCell := j == 0 || strings.IndexByte(";\t\r\n", t[j-1]) >= 0
			if startsCell {
				cell := strings.TrimLeft(t[j:], `"`)
				looksLikeFormula := cell != "" && strings.IndexByte("=+-@\t\r", cell[0]) >= 0
				if looksLikeFormula {
					b.WriteByte('\'')
				}
			}
			b.WriteByte(t[j])
		}
		out[i] = b.String()
	}
	return out
}

func (s *Server) serveSockets(w http.ResponseWriter, r *http.Request) {
	if s.cfg.Sockets == nil {
		replyError(w, http.StatusNotFound, "this monitor does not count sockets", "")
		return
	}
	counts, err := s.cfg.Sockets(r.Context())
	if err != nil {
		replyError(w, http.StatusServiceUnavailable, err.Error(), "")
		return
	}
	writeJSON(w, r, counts)
}
