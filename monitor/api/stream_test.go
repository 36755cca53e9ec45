package api

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/monitor/cluster"
)

// eventReader reads Server-Sent Events.
type eventReader struct{ in *bufio.Reader }

func newEventReader(r io.Reader) *eventReader { return &eventReader{bufio.NewReader(r)} }

func (e *eventReader) next(t *testing.T) (name, id, data string) {
	t.Helper()
	for {
		line, err := e.in.ReadString('\n')
		if err != nil {
			t.Fatalf("stream ended: %v", err)
		}
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch key {
		case "event":
			name = value
		case "id":
			id = value
		case "data":
			data = value
		case "":
			if data != "" {
				return name, id, data
			}
		}
	}
}

// The full stream starts with a "hello" message. Ticks follow, which have no event name, and "news"
// messages for events.
func TestStream(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, c := newTestState(t)
		s := newTestServer(t, Config{State: st, Rules: []string{"a: load.1 warn > 9"}})
		srv := simhttp.NewServer(t, s.Handler())
		res, err := simhttp.Client(t).Get(srv.URL + "/api/v1/stream?range=60&fill=raft.*")
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if res.Header.Get("Content-Type") != "text/event-stream" {
			t.Fatalf("type %q", res.Header.Get("Content-Type"))
		}
		in := newEventReader(res.Body)
		name, id, data := in.next(t)
		var h greeting
		if err := json.Unmarshal([]byte(data), &h); err != nil || name != "hello" || id == "" {
			t.Fatalf("greeting %q %q: %v", name, id, err)
		}
		if h.State.Cluster.Leader != "h1" || h.State.Verdict.Word != cluster.OK || len(h.Fill.Avg["raft.commits"]) != 60 || h.Fill.Avg["cpu.user"] != nil ||
			len(h.Names) != st.History.Len() || len(h.Rules) != 1 || len(h.State.Events) == 0 {
			t.Errorf("greeting %.400s", data)
		}
		if strings.Contains(data, `"bounds"`) {
			t.Error("the greeting contains the buckets of latency histograms")
		}

		now := time.Now()
		s.Publish(now, true /* withDetails */)
		if name, _, data = in.next(t); name != "names" {
			t.Errorf("the first tick must be preceded by the names of the series, got %q %.100s", name, data)
		}
		name, id, data = in.next(t)
		var tick struct {
			T       int64
			V       []*float64
			State   *snapshot
			Details *json.RawMessage
		}
		if err := json.Unmarshal([]byte(data), &tick); err != nil || len(tick.V) != st.History.Len() || tick.T != now.Unix() || id != fmt.Sprint(now.Unix()) ||
			name != "" || tick.State == nil || tick.Details == nil {
			t.Errorf("tick %q %q of %d values, %d series: %v", name, id, len(tick.V), st.History.Len(), err)
		}

		// Events are sent at once.
		c.SetLeader("h3")
		s.PublishEvents(st.UpdateCluster(c.AdvanceTo(now.Add(time.Second)), now))
		name, _, data = in.next(t)
		if name != "news" || !strings.Contains(data, "leader h1 → h3, term 9") || !strings.Contains(data, `"leader":"h3"`) {
			t.Errorf("news %q %.300s", name, data)
		}
		s.PublishEvents(nil)
		s.Publish(now.Add(time.Second), false /* withDetails */)
		if name, _, data = in.next(t); name != "" || strings.Contains(data, `"details"`) {
			t.Errorf("second tick %q %.100s", name, data)
		}
		s.Close()
		if _, err := io.ReadAll(in.in); err != nil {
			t.Errorf("end of the stream: %v", err)
		}
		if w := request(s, http.MethodGet, "/api/v1/stream", ""); w.Code != 503 || w.Header().Get("Retry-After") == "" {
			t.Errorf("a closed server accepts viewers: %d", w.Code)
		}
	})
}

func TestPublishWithoutViewers(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, _ := newTestState(t)
		s := newTestServer(t, Config{State: st})
		if n := testing.AllocsPerRun(20, func() { s.Publish(time.Now(), true) }); n != 0 {
			t.Errorf("a tick without viewers allocates %v times", n)
		}
	})
}

// A viewer whose queue overflows is disconnected, and the other viewers are not held up.
func TestSlowViewer(t *testing.T) {
	var h hub
	slow, quick := h.join(), h.join()
	for range viewerQueue + 1 {
		h.send([]byte("x"))
		<-quick.queue
	}
	if h.count() != 1 {
		t.Errorf("%d viewers, want only the quick viewer", h.count())
	}
	n := 0
	for range slow.queue {
		n++
	}
	if n != viewerQueue {
		t.Errorf("the slow viewer got %d messages before it was disconnected, want %d", n, viewerQueue)
	}
	h.leave(slow)
	h.close()
	if h.join() != nil {
		t.Error("joined a closed hub")
	}
}

func TestViewerLimit(t *testing.T) {
	var h hub
	for range maxViewers {
		h.join()
	}
	if h.join() != nil {
		t.Error("one viewer too many")
	}
	h.close()
}

func BenchmarkPublish(b *testing.B) {
	st, _ := newTestState(b)
	s := newTestServer(b, Config{State: st})
	v := s.hub.join()
	now := time.Now()
	b.ReportAllocs()
	for b.Loop() {
		s.Publish(now, false)
		for len(v.queue) > 0 {
			b.SetBytes(int64(len((<-v.queue).plain)))
		}
	}
}

// The state of a very large cluster is sent less often, but the verdict is sent every second.
func TestLargeCluster(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, c := newTestState(t)
		c.Change(func(st *cluster.State) {
			for i := range 4000 {
				n := st.Nodes[0]
				n.Name = fmt.Sprint("more", i)
				st.Nodes = append(st.Nodes, n)
			}
		})
		st.UpdateCluster(c.AdvanceTo(time.Now()), time.Now())
		s := newTestServer(t, Config{State: st})
		v := s.hub.join()
		defer s.hub.leave(v)
		pattern := ""
		for i := range 14 {
			now := time.Now().Add(time.Duration(i) * time.Second)
			st.UpdateCluster(c.AdvanceTo(now), now)
			s.Publish(now, false /* withDetails */)
			msg := string((<-v.queue).plain)
			if !strings.Contains(msg, `"verdict":{"word":"OK"`) {
				t.Fatalf("a tick without a verdict: %.300s", msg)
			}
			if strings.Contains(msg, `"more3999"`) {
				pattern += "C"
			} else {
				pattern += "."
			}
		}
		if n := strings.Count(pattern, "C"); pattern[0] != 'C' || n < 2 || n > 7 {
			t.Errorf("ticks with the cluster's state (C): %s", pattern)
		}
	})
}

// A page that accepts gzip receives each message as soon as it is sent.
func TestCompressedStream(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		st, c := newTestState(t)
		s := newTestServer(t, Config{State: st})
		srv := simhttp.NewServer(t, s.Handler())
		// The client asks for gzip, and unpacks the stream.
		res, err := simhttp.Client(t).Get(srv.URL + "/api/v1/stream?range=60&fill=raft.*")
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if !res.Uncompressed {
			t.Error("the stream is not compressed")
		}
		in := newEventReader(res.Body)
		if name, _, _ := in.next(t); name != "hello" {
			t.Errorf("got %q", name)
		}
		for _, leader := range []string{"h3", "h2"} {
			c.SetLeader(leader)
			now := time.Now()
			s.PublishEvents(st.UpdateCluster(c.AdvanceTo(now), now))
			if name, _, data := in.next(t); name != "news" || !strings.Contains(data, `"leader":"`+leader+`"`) {
				t.Errorf("%q %.200s", name, data)
			}
		}
		s.Close()
	})
}
