package api

import (
	"math"
	"testing"
	"time"

	"pingd/monitor/history"
	"pingd/monitor/series"
)

// Periods without data do not count toward the uptime. Of 3000 seconds, the first 100 are an outage
// and 1000 have no data, so 1900 of 2000 known seconds were served.
func TestUptime(t *testing.T) {
	start := time.Unix(1_800_000_000, 0)
	h, err := history.Open(history.Config{Span: time.Hour}, start)
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if got := uptimeOf(h, start.Unix()); len(got) != 0 {
		t.Errorf("nothing is known: %+v", got)
	}
	var rec series.Recorder
	for i := range int64(3000) {
		if i >= 1000 && i < 2000 {
			continue // a period without data
		}
		rec.Begin(h.Ring, start.Unix()+i)
		rec.Put(100*series.Bool(i >= 100), "served.share")
		rec.End()
	}
	got := uptimeOf(h, start.Unix()+2999)
	if len(got) != 1 || got[0].Days != 1 || math.Abs(got[0].Served-95) > 0.5 || math.Abs(got[0].Down-100) > 10 {
		t.Errorf("%+v, want 95 %%, 100 s", got)
	}
}
