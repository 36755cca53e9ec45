package api

import (
	"net/http"
	"sync"
	"time"

	"pingd/monitor/history"
)

// servedSeries is 100 in each second in which clients were served, and 0 during an outage.
const servedSeries = "served.share"

// Uptime is the availability during the last days. Periods without data are not counted.
type Uptime struct {
	Days   int     `json:"days"`
	Served float64 `json:"served"` // percent
	Down   float64 `json:"down"`   // seconds without service
}

// uptimeDays lists the periods that are computed, if the history reaches back that far.
var uptimeDays = [...]int{1, 7, 30, 90}

// uptimeOf returns the uptime of each period in uptimeDays, ending at unix second now.
func uptimeOf(h *history.History, now int64) []Uptime {
	const points = 10_000
	out := []Uptime{}
	for _, days := range uptimeDays {
		span := int64(days) * 86400
		if span > h.Reach() && len(out) > 0 {
			break
		}
		q := h.Fit(history.Query{From: now - span, To: now, Step: max(span/points, 1)})
		rows, err := h.Points([]string{servedSeries}, q)
		if err != nil || len(rows) == 0 {
			continue
		}
		known, served := 0.0, 0.0 // the number of points with data, and the sum of their percentages
		for _, p := range rows[0] {
			if !p.Empty() {
				known++
				served += float64(p.Avg)
			}
		}
		if len(out) > 0 && known*float64(q.Step) < float64(span)/2 {
			break // less than half of the period has data
		}
		if known > 0 {
			out = append(out, Uptime{Days: days, Served: served / known, Down: (100*known - served) / 100 * float64(q.Step)})
		}
	}
	return out
}

// uptimeEvery is how long the uptime is cached, because computing it reads months of history.
const uptimeEvery = 5 * time.Minute

// uptimeCache caches the uptime. The zero value is ready to use. It is safe for concurrent use.
type uptimeCache struct {
	mu   sync.Mutex
	at   time.Time
	list []Uptime
}

func (u *uptimeCache) get(h *history.History, now time.Time) []Uptime {
	u.mu.Lock()
	defer u.mu.Unlock()
	if age := now.Sub(u.at); age < 0 || age > uptimeEvery {
		u.at, u.list = now, uptimeOf(h, now.Unix())
	}
	return u.list
}

func (s *Server) serveUptime(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, r, s.uptimes.get(s.state.History, time.Now()))
}
