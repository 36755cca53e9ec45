package proxy

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
	"pingd/proxy/upstream"
)

// testRecord returns a successful request that took 10 ms.
func testRecord(id string) *exchange.Record {
	ms := rawconn.Instant(time.Millisecond)
	return &exchange.Record{
		ID: []byte(id), Client: []byte("10.0.0.1"), Method: []byte("GET"), Host: []byte("example.com"), Target: []byte("/a?b"), Service: "shop",
		Status: 200, End: exchange.EndOK, Start: ms, Picked: 2 * ms, Connected: 4 * ms, Responded: 7 * ms, Done: 11 * ms, In: 3, Out: 512,
	}
}

func twoBackends(t *testing.T) (a, b *upstream.Server) {
	t.Helper()
	s := upstream.NewSet(upstream.Config{})
	s.Update([]upstream.Backend{{Name: "app1", Addr: "10.0.0.1:80"}, {Name: "app2", Addr: "10.0.0.2:80"}})
	t.Cleanup(s.Close)
	return s.Servers()[0], s.Servers()[1]
}

// Find returns recent requests by their exact ID, newest first. Successful requests push out older
// successful requests, but not a failed request.
func TestHistoryFind(t *testing.T) {
	h := newRequestHistory()
	for i := range 3 * recentCapacity {
		h.Add(testRecord(fmt.Sprint("id", i)))
	}
	bad := testRecord("bad")
	bad.Status, bad.End = 502, "the backend closed the connection without a response"
	h.Add(bad)
	for i := range 3 * recentCapacity {
		h.Add(testRecord(fmt.Sprint("more", i)))
	}
	for id, want := range map[string]int{"bad": 1, "id5": 0, fmt.Sprint("more", 3*recentCapacity-1): 1, fmt.Sprint("more", 2*recentCapacity): 1, fmt.Sprint("more", 2*recentCapacity-1): 0, "": 0, "mor": 0} {
		if got := h.Find(id); len(got) != want {
			t.Errorf("%q: %d found, want %d", id, len(got), want)
		}
	}
	if len(h.recent.entries) != recentCapacity || len(h.troubled.entries) != 1 {
		t.Errorf("%d and %d stored", len(h.recent.entries), len(h.troubled.entries))
	}
	withoutID := testRecord("")
	h.Add(withoutID)
	again := testRecord("twice")
	h.Add(again)
	again.Status = 404
	h.Add(again)
	if got := h.Find("twice"); len(got) != 2 || got[0].Status != 404 {
		t.Errorf("%+v", got)
	}
	long := strings.Repeat("x", 100)
	h.Add(testRecord(long))
	if got := h.Find(long); len(got) != 1 || got[0].Target != "/a?b" || got[0].Client != "10.0.0.1" {
		t.Errorf("%+v", got)
	}
}

// TestHistoryTruncatesLongTexts: one long text does not displace the other texts.
func TestHistoryTruncatesLongTexts(t *testing.T) {
	h := newRequestHistory()
	r := testRecord("id")
	r.Host, r.Target, r.Method, r.Client = []byte(strings.Repeat("h", 500)), []byte(strings.Repeat("t", 5000)), []byte(strings.Repeat("M", 500)), []byte(strings.Repeat("1", 60))
	h.Add(r)
	got := h.Find("id")
	if len(got) != 1 || len(got[0].Host) != maxTextLen || len(got[0].Target) < 40 || strings.Trim(got[0].Target, "t") != "" {
		t.Errorf("%+v", got)
	}
}

// The output of "pingd explain" for a request that failed on one backend and succeeded on another,
// and for a request that never got a backend.
func TestRequestTimeline(t *testing.T) {
	a, b := twoBackends(t)
	h := newRequestHistory()
	r := testRecord("id")
	r.Secure, r.HTTP2, r.Reused, r.Retries, r.Why = true, true, true, 1, upstream.ByCookie
	r.Server = a
	r.Fail(exchange.FailedConnect, rawconn.Instant(1500*time.Microsecond))
	r.Server = b
	h.Add(r)
	q := h.Find("id")[0]
	if len(q.Attempts) != 1 || q.Attempts[0] != (Attempt{Server: "app1", What: "no connection could be made", At: 0.5}) || q.Server != "app2" || *q.Done != 10 || q.State != "NEW" {
		t.Errorf("%+v", q)
	}
	q.Proxy = "p1"
	var text strings.Builder
	q.Write(&text)
	want := "request id\n  GET example.com/a?b from 10.0.0.1 by HTTP/2 over TLS, at " + q.Time.Format("2006-01-02 15:04:05.000 MST") + `, proxy p1
  service shop
      0.000 ms  first byte received
      0.500 ms  app1: no connection could be made
      1.000 ms  app2 (10.0.0.2:80) was picked: the client's cookie names it
      3.000 ms  sent on a reused connection
      6.000 ms  response began
     10.000 ms  ended: ok, status 200, 3 bytes in, 512 bytes out, 1 retries
  the backend was NEW at that time
`
	if text.String() != want {
		t.Errorf("got\n%s\nwant\n%s", text.String(), want)
	}
	if raw, err := json.Marshal(q); err != nil || !strings.Contains(string(raw), `"picked_ms":1,`) {
		t.Errorf("%s, %v", raw, err)
	}
	refused := testRecord("no")
	refused.Server, refused.Picked, refused.Connected, refused.Responded, refused.Status, refused.End = nil, 0, 0, 0, 503, "no backend is available"
	h.Add(refused)
	text.Reset()
	q = h.Find("no")[0]
	q.Write(&text)
	if strings.Contains(text.String(), "picked") || !strings.Contains(text.String(), "ended: no backend is available, status 503") {
		t.Error(text.String())
	}
	for f, want := range map[exchange.Failure]string{exchange.FailedDied: "ended before", exchange.FailedTimeout: "in time", exchange.FailedInvalid: "response was invalid"} {
		if !strings.Contains(failureText(f), want) {
			t.Error(failureText(f))
		}
	}
}

func TestHistoryAddDoesNotAllocate(t *testing.T) {
	h := newRequestHistory()
	r := testRecord("id")
	for range recentCapacity {
		h.Add(r)
	}
	if n := testing.AllocsPerRun(100, func() { h.Add(r) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// TestHistoryConcurrentUse: while requests are added, Find returns only complete records, the latest first. All
// fields of a record are derived from its number, so a record that is read while it is overwritten is noticed.
func TestHistoryConcurrentUse(t *testing.T) {
	const ids, perID = 8, recentCapacity / 8
	h := newRequestHistory()
	add := func(n int) {
		r := testRecord(strconv.Itoa(n % ids))
		r.Target, r.Out = []byte("/"+strconv.Itoa(n)), int64(n)
		h.Add(r)
	}
	for n := range recentCapacity {
		add(n)
	}
	var stop atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := recentCapacity; !stop.Load(); n++ {
			add(n)
		}
	})
	defer wg.Wait()
	defer stop.Store(true)
	for i := range 200 {
		id := i % ids
		found := h.Find(strconv.Itoa(id))
		if len(found) != perID {
			t.Fatalf("%d requests with ID %d, want %d", len(found), id, perID)
		}
		for age, q := range found {
			n := found[0].Out - int64(age*ids)
			if q.Out != n || q.Target != fmt.Sprint("/", n) || n%ids != int64(id) {
				t.Fatalf("ID %d: got %+v, want request %d", id, q, n)
			}
		}
	}
}

func BenchmarkHistoryAdd(b *testing.B) {
	h := newRequestHistory()
	r := testRecord("5e41ab087439611e")
	b.ReportAllocs()
	for b.Loop() {
		h.Add(r)
	}
}
