package clusterstatus

import (
	"context"
	"encoding/json"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

// A silent process, which lets requests time out, delays only one poll by requestTimeout. Later
// polls wait only silentWait, and leave the request running in the background. The process is never
// shown as alive, and is shown again once it responds, even slowly. Process a always responds; b
// responds after the delay of each step.
func TestSilentProcessDelaysOnePoll(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var delay atomic.Int64
		server := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			select {
			case <-time.After(time.Duration(delay.Load())):
				_ = json.NewEncoder(w).Encode(ProcessStatus{Name: "b"})
			case <-r.Context().Done():
			}
		}))
		c := newCollector(t, "", startProcess(t, "a", &ProcessStatus{Name: "a"}, "", ""), Announcement{Name: "b", Admin: server.Listener.Addr().String()})
		const slow = 400 * time.Millisecond
		for i, step := range []struct {
			delay, took time.Duration // how long b takes to respond, and how long the poll must take
			alive       bool          // whether b must be shown as alive
		}{
			{0, 0, true},
			{time.Hour, requestTimeout, false},
			{time.Hour, silentWait, false},
			{0, 0, true},
			{time.Hour, requestTimeout, false},
			{slow, silentWait, false},
			{slow, slow, true},
		} {
			delay.Store(int64(step.delay))
			began := time.Now()
			ctx, cancel := context.WithCancel(t.Context())
			state, err := c.State(ctx)
			cancel()
			if err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took != step.took || !state.Nodes[0].Alive || state.Nodes[1].Alive != step.alive {
				t.Errorf("poll %d took %v, want %v; nodes %+v", i, took, step.took, state.Nodes)
			}
			time.Sleep(time.Second)
		}
	})
}
