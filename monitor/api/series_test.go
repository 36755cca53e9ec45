package api

import (
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
	"pingd/monitor/history"
	"pingd/monitor/state"
)

// newServerWithFullHistory returns a server with an hour of maxNames series.
func newServerWithFullHistory(t *testing.T) *Server {
	t.Helper()
	now := time.Now().Truncate(time.Second)
	h, err := history.Open(history.Config{Span: time.Hour}, now.Add(-time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	hour := make([]float32, 3600)
	for i := range hour {
		hour[i] = float32(i) * 1.2345
	}
	h.Begin(now.Unix()).Close()
	for i := range maxNames {
		h.Fill(fmt.Sprintf("s%03d", i), now.Unix()-3599, hour)
	}
	return newTestServer(t, Config{State: state.New("h1", "test", h, func() any { return nil })})
}

// TestResponseLimits requests everything at once. The step must grow so that the response covers
// the whole period with bounded memory.
func TestResponseLimits(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := newServerWithFullHistory(t)
		for _, tc := range []struct {
			query    string
			values   int    // for each point of a series
			maxAlloc uint64 // bytes that the request may allocate
		}{
			{"", 1, 120 << 20},
			{"&minmax=1&step=1", 1, 120 << 20}, // seconds have no minimum and maximum
			{"&minmax=1&points=4000", 3, 120 << 20},
			{"&name=s000&step=1", 1, 8 << 20},
			{"&format=csv", 1, 200 << 20},
		} {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			w := request(s, "GET", "/api/v1/series?from=-3599&to=0"+tc.query, "")
			runtime.ReadMemStats(&after)
			if used := after.TotalAlloc - before.TotalAlloc; w.Code != 200 || used > tc.maxAlloc {
				t.Errorf("%s: status %d, %d bytes, %d MB allocated", tc.query, w.Code, w.Body.Len(), used>>20)
			}
			if strings.Contains(tc.query, "csv") {
				continue
			}
			var out Series
			if err := json.Unmarshal(w.Body.Bytes(), &out); err != nil {
				t.Fatal(err)
			}
			_, newest := s.state.History.Bounds()
			end := out.From + int64(out.Points)*out.Step
			// The response must cover the whole hour. Rounding to the step may add two points to
			// each series.
			if out.From > newest-3590 || end < newest || len(out.Avg)*out.Points*tc.values > maxValues+2*maxNames*tc.values {
				t.Errorf("%s: %d points of %d s from %d s ago, %d series", tc.query, out.Points, out.Step, newest-out.From, len(out.Avg))
			}
			if strings.Contains(tc.query, "s000") && (out.Step != 1 || out.Points != 3600) {
				t.Errorf("%s: step %d, %d points", tc.query, out.Step, out.Points)
			}
		}
	})
}

// Requests wait while other responses are being encoded, and all of them are served.
func TestSemaphore(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, _ := newTestState(t)
		s := newTestServer(t, Config{State: st})
		var releases []func()
		for range maxEncoding {
			release, ok := s.encoding.acquire(httptest.NewRequest("GET", "/", nil))
			if !ok {
				t.Fatal("could not acquire the semaphore")
			}
			releases = append(releases, release)
		}
		bodySizes := make(chan int)
		for range 3 {
			go func() { bodySizes <- request(s, "GET", "/api/v1/series?name=cpu.busy", "").Body.Len() }()
		}
		synctest.Wait()
		select {
		case <-bodySizes:
			t.Fatal("a request did not wait for the semaphore")
		default:
		}
		for _, release := range releases {
			release()
		}
		for range 3 {
			if n := <-bodySizes; n == 0 {
				t.Error("an empty response")
			}
		}
		if len(s.encoding) != 0 || len(s.sending) != 0 {
			t.Errorf("%d and %d requests still hold the semaphores", len(s.encoding), len(s.sending))
		}
	})
}
