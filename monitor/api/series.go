package api

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"pingd/monitor/history"
	"pingd/monitor/history/chunk"
)

const (
	defaultRange = 5 * 60 // seconds, if the request has no from
	maxPoints    = 4000   // for each series in a response
	maxNames     = 1000   // series in a response
	// maxValues limits the size of a response. If more series are requested, the step grows.
	maxValues = 600_000
	// maxEncoding limits the responses that are being encoded, and maxSending limits the responses
	// that are being encoded or sent. Further requests wait. A response takes tens of megabytes
	// while it is encoded, and several megabytes until a slow client has received it.
	maxEncoding = 2
	maxSending  = 32
)

// semaphore limits concurrent requests that need much memory.
type semaphore chan struct{}

// acquire waits until the request may proceed; release must be called afterwards. It
// returns false if the client is gone.
func (s semaphore) acquire(r *http.Request) (release func(), ok bool) {
	select {
	case s <- struct{}{}:
		return func() { <-s }, true
	case <-r.Context().Done():
		return nil, false
	}
}

// parseRange parses the query parameters that select a time range. The parameters from and to are
// unix seconds, or relative to the newest sample if they are zero or negative. The parameter step
// is in seconds, and points is the maximum number of points. History.Fit then adapts the result to
// the stored range and resolution.
func parseRange(r *http.Request, h *history.History) (history.Query, error) {
	q := r.URL.Query()
	out := history.Query{From: -defaultRange}
	points := int64(0)
	for _, f := range [...]struct {
		key string
		to  *int64
		min int64
	}{
		{"from", &out.From, math.MinInt64}, {"to", &out.To, math.MinInt64}, {"step", &out.Step, 1}, {"points", &points, 1},
	} {
		v := q.Get(f.key)
		if v == "" {
			continue
		}
		n, err := strconv.ParseInt(v, 10, 64)
		// The bound of 2^40 keeps the arithmetic below from overflowing.
		if err != nil || n < f.min || n > 1<<40 || n < -1<<40 {
			return out, fmt.Errorf("%s=%q is not a number of seconds", f.key, v)
		}
		*f.to = n
	}
	_, newest := h.Bounds()
	if out.From <= 0 {
		out.From += newest
	}
	if out.To <= 0 {
		out.To += newest
	}
	out.To = min(out.To, newest)
	out.From = max(min(out.From, out.To), newest-h.Reach())
	points = min(max(points, 0), maxPoints)
	if points == 0 {
		points = maxPoints
	}
	length := out.To - out.From + 1
	if out.Step == 0 {
		out.Step = (length + points - 1) / points
	}
	out.Step = max(out.Step, (length+maxPoints-1)/maxPoints, 1)
	return h.Fit(out), nil
}

// Series is the response of /api/v1/series. It holds the average of each step and, with minmax=1,
// also the minimum and maximum. Gaps are null.
type Series struct {
	From   int64             `json:"from"` // unix second of the first point
	Step   int64             `json:"step"`
	Points int               `json:"points"`
	Avg    map[string]values `json:"avg"`
	Min    map[string]values `json:"min,omitempty"`
	Max    map[string]values `json:"max,omitempty"`
}

func (s *Server) serveNames(w http.ResponseWriter, r *http.Request) {
	h := s.state.History
	q, err := parseRange(r, h)
	if err != nil {
		replyError(w, http.StatusBadRequest, err.Error(), "from=-3600")
		return
	}
	names := h.NamesIn(q.From, queryList(r, "name")...)
	if names == nil {
		names = []string{}
	}
	writeJSON(w, r, names)
}

func (s *Server) serveSeries(w http.ResponseWriter, r *http.Request) {
	h := s.state.History
	q, err := parseRange(r, h)
	if err != nil {
		replyError(w, http.StatusBadRequest, err.Error(), "from=-300&to=0&points=300")
		return
	}
	names := h.NamesIn(q.From, queryList(r, "name")...)
	if len(names) > maxNames {
		replyError(w, http.StatusBadRequest, fmt.Sprintf("%d series match, but the limit is %d per request", len(names), maxNames), "name=cpu.*,mem.*")
		return
	}
	minmax, csv := r.URL.Query().Get("minmax") == "1", r.URL.Query().Get("format") == "csv"
	q = limitPoints(h, q, len(names), minmax && !csv)
	releaseSending, ok := s.sending.acquire(r)
	if !ok {
		return
	}
	defer releaseSending()
	releaseEncoding, ok := s.encoding.acquire(r)
	if !ok {
		return
	}
	all, err := h.Points(names, q)
	if err != nil {
		s.cfg.Logger.Warn("could not read the history", "component", "monitor", "err", err)
	}
	if csv {
		releaseEncoding() // the lines are encoded one by one
		writeSeriesCSV(w, names, all, q)
		return
	}
	body := mustJSON(seriesOf(names, all, q, minmax && q.Step > 1))
	releaseEncoding() // a slow client must not block others
	sendJSON(w, r, body)
}

// limitPoints increases the step of q until the response has at most maxValues values.
func limitPoints(h *history.History, q history.Query, series int, minmax bool) history.Query {
	if minmax {
		series *= 3 // minimum, average and maximum
	}
	length, points := q.To-q.From+1, int64(maxValues/max(series, 1))
	if q.Step*points < length {
		q.Step = (length + points - 1) / points
		q = h.Fit(q)
	}
	return q
}

// seriesOf builds a response from the points of the named series. It omits series without data.
func seriesOf(names []string, all [][]chunk.Point, q history.Query, minmax bool) Series {
	out := Series{From: q.From, Step: q.Step, Avg: make(map[string]values, len(names))}
	if minmax {
		out.Min, out.Max = make(map[string]values, len(names)), make(map[string]values, len(names))
	}
	for i, name := range names {
		points := all[i]
		if !slices.ContainsFunc(points, func(p chunk.Point) bool { return !p.Empty() }) {
			continue
		}
		out.Points = len(points)
		out.Avg[name] = column(points, func(p chunk.Point) float32 { return p.Avg })
		if minmax {
			out.Min[name] = column(points, func(p chunk.Point) float32 { return p.Min })
			out.Max[name] = column(points, func(p chunk.Point) float32 { return p.Max })
		}
	}
	return out
}

// values is encoded as a JSON array of short numbers, with null for gaps.
type values []float32

// MarshalJSON implements json.Marshaler; it never fails.
func (v values) MarshalJSON() ([]byte, error) {
	b := make([]byte, 0, 6*len(v)+2)
	b = append(b, '[')
	for i, f := range v {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendValue(b, f)
	}
	return append(b, ']'), nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *values) UnmarshalJSON(b []byte) error {
	var list []*float32
	if err := json.Unmarshal(b, &list); err != nil {
		return err
	}
	*v = make(values, len(list))
	for i, f := range list {
		(*v)[i] = float32(math.NaN())
		if f != nil {
			(*v)[i] = *f
		}
	}
	return nil
}

// appendValue appends f as JSON with at most five digits, null for a gap.
func appendValue(b []byte, f float32) []byte {
	switch {
	case math.IsNaN(float64(f)):
		return append(b, "null"...)
	case f == float32(int32(f)) && f < 1e6 && f > -1e6:
		return strconv.AppendInt(b, int64(f), 10)
	}
	return strconv.AppendFloat(b, float64(f), 'g', 5, 32)
}

func column(points []chunk.Point, of func(chunk.Point) float32) values {
	out := make(values, len(points))
	for i, p := range points {
		out[i] = of(p)
	}
	return out
}

func writeSeriesCSV(w http.ResponseWriter, names []string, all [][]chunk.Point, q history.Query) {
	out := startCSV(w, "series")
	row := append([]string{"time"}, escapeFormulas(names...)...)
	_ = out.Write(row) // Flush returns the error, too
	for t, i := q.From, 0; t <= q.To; t, i = t+q.Step, i+1 {
		row = append(row[:0], time.Unix(t, 0).UTC().Format(time.RFC3339))
		for _, points := range all {
			cell := ""
			if i < len(points) && !points[i].Empty() {
				cell = strconv.FormatFloat(float64(points[i].Avg), 'g', 6, 32)
			}
			row = append(row, cell)
		}
		_ = out.Write(row)
	}
	out.Flush()
}

// Unpack returns the points of each series and the unix second of the first point. If the response
// has no minimum and maximum, both are set to the average.
func (s *Series) Unpack() (start int64, all map[string][]chunk.Point) {
	all = make(map[string][]chunk.Point, len(s.Avg))
	for name, avg := range s.Avg {
		points := make([]chunk.Point, len(avg))
		least, greatest := s.Min[name], s.Max[name]
		for i, v := range avg {
			points[i] = chunk.Point{Min: v, Avg: v, Max: v}
			if i < len(least) && i < len(greatest) && !math.IsNaN(float64(v)) {
				points[i].Min, points[i].Max = least[i], greatest[i]
			}
		}
		all[name] = points
	}
	return s.From, all
}
