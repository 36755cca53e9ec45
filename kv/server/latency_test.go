package server

import (
	"testing"
	"time"

	"pingd/kv/resp"
)

// captureReply returns the reply of a handler.
func captureReply(f func(*resp.Writer)) string {
	w := &resp.Writer{Proto: resp.RESP2}
	f(w)
	return string(w.Out)
}

// The monitor records only durations from the threshold on, keeps a limited history for each event,
// and forgets events on LATENCY RESET. LATENCY LATEST has the name, time, latest and worst
// milliseconds of each event.
func TestLatencyMonitor(t *testing.T) {
	var m latencyMonitor
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	m.record("command", at(1), time.Hour) // off
	if got := captureReply(m.replyLatest); got != "*0\r\n" {
		t.Errorf("off: %q", got)
	}
	m.setThreshold(10)
	m.record("command", at(1), 9*time.Millisecond)
	m.record("command", at(2), 30*time.Millisecond)
	m.record("command", at(2), 20*time.Millisecond) // the worst of each second is kept
	m.record("command", at(3), 11*time.Millisecond)
	m.record("fast-command", at(4), 10*time.Millisecond)
	if got, want := captureReply(m.replyLatest), "*2\r\n*4\r\n$7\r\ncommand\r\n:3\r\n:11\r\n:30\r\n*4\r\n$12\r\nfast-command\r\n:4\r\n:10\r\n:10\r\n"; got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	history := func(event string) string {
		return captureReply(func(w *resp.Writer) { m.replyHistory(w, args("LATENCY", "HISTORY", event)) })
	}
	if got := history("command"); got != "*2\r\n*2\r\n:2\r\n:30\r\n*2\r\n:3\r\n:11\r\n" {
		t.Errorf("history %q", got)
	}
	if got := history("none"); got != "*0\r\n" {
		t.Errorf("history of nothing %q", got)
	}
	for i := range int64(1000) {
		m.record("command", at(100+i), time.Second)
	}
	if n := len(m.events["command"].samples); n != maxLatencySamples {
		t.Errorf("%d samples are kept", n)
	}
	reset := func(words ...string) string {
		return captureReply(func(w *resp.Writer) { m.replyReset(w, args(append([]string{"LATENCY", "RESET"}, words...)...)) })
	}
	if got := reset("none", "command"); got != ":1\r\n" || history("command") != "*0\r\n" {
		t.Errorf("reset of one: %q", got)
	}
	if got := reset(); got != ":1\r\n" {
		t.Errorf("reset of all: %q", got)
	}
}

// LATENCY HISTOGRAM lists pairs of a power of two and the number of calls up to that many
// microseconds. It omits commands without calls.
func TestHistogram(t *testing.T) {
	var h, unused histogram
	for _, us := range []time.Duration{0, 1, 2, 3, 4, 5, 1000, 1024, 1025} {
		h.record(us * time.Microsecond)
	}
	h.record(100 * time.Hour)
	got := captureReply(func(w *resp.Writer) { replyHistograms(w, []namedHistogram{{"get", &h}, {"set", &unused}}) })
	want := "*2\r\n$3\r\nget\r\n*4\r\n$5\r\ncalls\r\n:10\r\n$14\r\nhistogram_usec\r\n*14\r\n" +
		":1\r\n:2\r\n:2\r\n:3\r\n:4\r\n:5\r\n:8\r\n:6\r\n:1024\r\n:8\r\n:2048\r\n:9\r\n:2147483648\r\n:10\r\n"
	if got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	h.reset()
	if h.calls() != 0 {
		t.Error("not reset")
	}
}

// The upper bound of a duration's bucket exceeds the duration by at most an eighth.
func TestHistogramBuckets(t *testing.T) {
	last := 0
	for us := int64(1); us < 1<<30; us += 1 + us/50 {
		i := bucketOf(us)
		bound := bucketBound(i)
		fitsEarlierBucket := i > 0 && bucketBound(i-1) >= us
		if bound < us || bound-us > us/8 || i < last || fitsEarlierBucket {
			t.Fatalf("%d us are in bucket %d up to %d us", us, i, bound)
		}
		last = i
	}
}

// Each spike is a column of the graph, with its age (43m, 10m and 5s) written downwards below it.
func TestLatencyGraph(t *testing.T) {
	spikes := []latencySample{{at: 1000, ms: 10}, {at: 3000, ms: 80}, {at: 3595, ms: 45}}
	got := drawSpikes(spikes, 10 /* low */, 80 /* high */, 3600 /* now */)
	want := "\n #\n #\n #\n #\n ##\n ##\n ##\n###\n\n415\n30s\nmm\n"
	if got != want[1:] {
		t.Errorf("got\n%s\nwant\n%s", got, want[1:])
	}
}
