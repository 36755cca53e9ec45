package api

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/monitor/cluster"
	"pingd/monitor/demo"
	"pingd/monitor/series"
	"pingd/monitor/state"
)

// busyCluster is a cluster with many backends, all of which get requests.
type busyCluster struct {
	*state.State
	demo *demo.Cluster
	now  time.Time
	rand *rand.Rand
	rec  series.Recorder
}

func newBusyCluster(t testing.TB, backends int) *busyCluster {
	st, c := newTestState(t)
	c.Change(func(st *cluster.State) {
		for p := range st.Proxies {
			for i := range backends {
				more := st.Proxies[p].Backends[0]
				more.Name, more.Addr = fmt.Sprint("server-", i), fmt.Sprintf("10.1.%d.%d:8000", i/250, i%250)
				more.Latency.Counts = slices.Clone(more.Latency.Counts)
				st.Proxies[p].Backends = append(st.Proxies[p].Backends, more)
			}
		}
	})
	out := &busyCluster{State: st, demo: c, now: time.Now(), rand: rand.New(rand.NewPCG(1, 2))}
	for range 3 {
		out.advanceSecond()
	}
	return out
}

// advanceSecond simulates one second.
func (b *busyCluster) advanceSecond() {
	b.now = b.now.Add(time.Second)
	b.demo.Change(func(st *cluster.State) {
		for p := range st.Proxies {
			for i := range st.Proxies[p].Backends {
				s, n := &st.Proxies[p].Backends[i], b.rand.Uint64N(900)
				s.Requests += n
				s.Codes[1] += n      // 2xx
				s.Codes[3] += n / 50 // 4xx
				s.BytesOut += 2000*n + b.rand.Uint64N(10000)
			}
		}
	})
	b.UpdateCluster(b.demo.AdvanceTo(b.now), b.now)
	old, next := b.ClusterStates()
	b.rec.Begin(b.History.Ring, b.now.Unix())
	cluster.Record(&b.rec, &old, &next)
	b.rec.End()
}

// setState sets the state of the backend with the given index on all proxies. The demo cluster has
// three backends of its own, so index i is named "server-" followed by i-3.
func (b *busyCluster) setState(backend int, to string) {
	b.demo.Change(func(st *cluster.State) {
		for p := range st.Proxies {
			st.Proxies[p].Backends[backend].State = to
		}
	})
}

// pageState is the page's copy of the cluster, by list and name.
type pageState map[string]map[string]string

// apply applies the delta in a message of the stream, as the page does, and returns the message's
// state.
func (page pageState) apply(t *testing.T, message []byte) (state deltaState) {
	t.Helper()
	_, data, _ := strings.Cut(string(message), "data: ")
	envelope := struct{ State *deltaState }{&state}
	// The data of a "news" message is the state itself. The other messages wrap it.
	if !strings.Contains(string(message), "event: news") {
		if err := json.Unmarshal([]byte(data), &envelope); err != nil {
			t.Fatal(err)
		}
	} else if err := json.Unmarshal([]byte(data), &state); err != nil {
		t.Fatal(err)
	}
	for list, all := range state.Parts.Set {
		if page[list] == nil {
			page[list] = map[string]string{}
		}
		for _, text := range all {
			var object struct{ Name string }
			var row []any
			if json.Unmarshal(text, &row) == nil {
				object.Name = row[0].(string)
			} else if err := json.Unmarshal(text, &object); err != nil {
				t.Fatal(err)
			}
			page[list][object.Name] = string(text)
		}
	}
	for _, gone := range state.Parts.Gone {
		delete(page[gone[0]], gone[1])
	}
	return state
}

// pageQuery is the request with which the page opens the stream of changes.
const pageQuery = "/api/v1/stream?parts=1&range=300&fill=requests.*,latency.*,raft.*,store.*.p99,host.*.cpu,cpu.*,mem.used,backend.*.requests"

// On a connection of 200 KB/s, the page of a thousand backends must be useful within a second, and
// must then leave bandwidth for other traffic.
func TestStreamSizeWithAThousandBackends(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		b := newBusyCluster(t, 1000)
		b.setState(700, "MAINT")
		b.advanceSecond()
		s := newTestServer(t, Config{State: b.State})
		v := s.deltas.hub.join()
		defer s.deltas.hub.leave(v)
		next := s.deltaGreetings(httptest.NewRequest(http.MethodGet, pageQuery, nil), v)
		page := pageState{}
		first, rest := next(), 0
		page.apply(t, first)
		// The first message lists only a few healthy backends (greetingHealthy), and the unhealthy
		// backend. The other backends follow in later messages.
		if p := page["servers/h1"]; !strings.Contains(p["server-697"], "MAINT") || len(p) != greetingHealthy+1 {
			t.Errorf("the first message has %d backends, and the unhealthy backend is %q", len(p), p["server-697"])
		}
		for text := next(); text != nil; text = next() {
			rest += len((&message{plain: text}).compress())
			page.apply(t, text)
		}
		if n := len(page["servers/h1"]); n != 1003 {
			t.Errorf("the page knows %d backends, want 1003", n)
		}
		tick := 0
		for range 5 {
			b.advanceSecond()
			s.Publish(b.now, false /* withDetails */)
			tick = max(tick, len((<-v.queue).compress()))
		}
		hello := len((&message{plain: first}).compress())
		t.Logf("compressed: first message %d bytes, the others %d, a tick %d", hello, rest, tick)
		if hello > 15_000 || rest > 200_000 || tick > 10_000 {
			t.Error("the limits are 15,000 bytes for the first message, 200,000 for the others and 10,000 for a tick")
		}
	})
}

// However the cluster changes, a page that applies the deltas ends up with the same state as a
// newly opened page.
func TestDeltasAddUp(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		b := newBusyCluster(t, 300)
		s := newTestServer(t, Config{State: b.State})
		open := func() (pageState, *viewer) {
			v, page := s.deltas.hub.join(), pageState{}
			next := s.deltaGreetings(httptest.NewRequest(http.MethodGet, pageQuery, nil), v)
			for text := next(); text != nil; text = next() {
				page.apply(t, text)
			}
			return page, v
		}
		page, v := open()
		defer s.deltas.hub.leave(v)
		read := func() (last deltaState) {
			for len(v.queue) > 0 {
				last = page.apply(t, (<-v.queue).plain)
			}
			return last
		}
		for i := range 12 {
			switch i {
			case 1:
				b.setState(250, "MAINT")
			case 3:
				b.setState(250, "UP")
			case 5:
				b.demo.Change(func(st *cluster.State) { st.Proxies[0].Backends = slices.Delete(st.Proxies[0].Backends, 9, 12) })
			case 6:
				b.demo.SetDead("h3", true)
			case 8:
				b.demo.SetDead("h3", false)
			}
			b.advanceSecond()
			s.Publish(b.now, i%3 == 0 /* withDetails */)
			read()
			if row := page["servers/h2"]["server-247"]; strings.Contains(row, "MAINT") != (i == 1 || i == 2) {
				t.Errorf("second %d: a change of state is late: %s", i, row)
			}
		}
		// Nothing changes any more. Counters are sent a few at a time, so wait until all have had
		// their turn.
		for range 8 {
			s.Publish(b.now, false /* withDetails */)
			read()
		}
		fresh, w := open()
		s.deltas.hub.leave(w)
		for list, all := range fresh {
			for name, text := range all {
				if page[list][name] != text {
					t.Errorf("%s %s is %s, want %s", list, name, page[list][name], text)
				}
			}
			if len(page[list]) != len(all) {
				t.Errorf("%d %s, want %d", len(page[list]), list, len(all))
			}
		}
		s.PublishEvents([]cluster.Event{{ID: 1 << 40, Text: "something"}})
		if last := read(); len(last.Events) != 1 || last.Verdict == nil {
			t.Errorf("news %+v", last)
		}
	})
}
