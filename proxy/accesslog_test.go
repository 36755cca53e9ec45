package proxy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// accessRecord returns a finished request whose target and service need escaping. It spent 1 ms in
// the queue, 2 ms connecting, 3 ms waiting for the response, and 10 ms in total.
func accessRecord() *exchange.Record {
	ms := rawconn.Instant(time.Millisecond)
	return &exchange.Record{
		Client: []byte("10.0.0.1"), Method: []byte("GET"), Host: []byte("example.com"), Target: []byte("/a\"\\\xff?b"),
		Status: 200, End: "ok", Start: ms, Picked: 2 * ms, Connected: 4 * ms, Responded: 7 * ms, Done: 11 * ms,
		Retries: 1, Redispatches: 1, In: 3, Out: 512, ID: []byte("id1"), Service: "sh\"op", Secure: true, HTTP2: true,
	}
}

func appendAccessText(b []byte, r *exchange.Record) []byte {
	return appendTextLine(b, r, new(timeFormatter))
}

func appendAccessJSON(b []byte, r *exchange.Record) []byte {
	return appendJSONLine(b, r, new(timeFormatter))
}

// The text format escapes special characters, and shows "-" for missing values.
func TestAccessLogText(t *testing.T) {
	line := string(appendAccessText(nil, accessRecord()))
	_, rest, _ := strings.Cut(line, "] ")
	want := "- 1.000/2.000/3.000/10.000 200 512 1/1 \"ok\" \"GET example.com /a\\u0022\\u005c\\u00ff?b\" id1 sh\\u0022op\n"
	if rest != want || !strings.HasPrefix(line, "10.0.0.1 [") {
		t.Errorf("got  %q\nwant %q", rest, want)
	}
	line = string(appendAccessText(nil, &exchange.Record{Start: 1, Done: 1, Status: 400, End: "request refused: x"}))
	if !strings.Contains(line, "] - -/-/-/0.000 400 0 0/0 ") || !strings.HasPrefix(line, "- [") {
		t.Errorf("got %q", line)
	}
}

func TestAccessLogNamesHTTP3(t *testing.T) {
	r := accessRecord()
	r.HTTP3 = true // such a record has HTTP2 set too
	if line := string(appendAccessJSON(nil, r)); !strings.Contains(line, `"protocol":"HTTP/3"`) {
		t.Errorf("got %s", line)
	}
}

// The JSON format can be parsed, and omits the phases that a request did not reach.
func TestAccessLogJSON(t *testing.T) {
	var got map[string]any
	if err := json.Unmarshal(appendAccessJSON(nil, accessRecord()), &got); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]any{
		"client": "10.0.0.1", "target": "/a\"\\\u00ff?b", "status": 200.0, "total_ms": 10.0, "queue_ms": 1.0,
		"bytes_in": 3.0, "end": "ok", "retries": 1.0,
		"id": "id1", "service": "sh\"op", "protocol": "HTTP/2", "tls": true,
	} {
		if got[key] != want {
			t.Errorf("%s = %v, want %v", key, got[key], want)
		}
	}
	clear(got)
	if err := json.Unmarshal(appendAccessJSON(nil, &exchange.Record{Start: 1, Done: 2}), &got); err != nil {
		t.Fatal(err)
	}
	if _, ok := got["response_ms"]; ok {
		t.Error("there is a time for a step that was not reached")
	}
}

// recordingWriter records what is written to it and counts the writes. Each write returns err.
type recordingWriter struct {
	mu     sync.Mutex
	buf    bytes.Buffer
	writes int
	err    error
}

func (s *recordingWriter) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writes++
	s.buf.Write(p)
	return len(p), s.err
}

func TestAccessLogBatchesAndFlushesOnStop(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var s recordingWriter
		l := newAccessLog(&s, false /* json */, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { l.Run(ctx); close(ended) }()
		for range 100 {
			l.Add(accessRecord())
		}
		<-time.After(flushEvery + time.Millisecond) // fake time
		synctest.Wait()
		if s.writes != 1 || bytes.Count(s.buf.Bytes(), []byte("\n")) != 100 {
			t.Errorf("%d writes of %d lines", s.writes, bytes.Count(s.buf.Bytes(), []byte("\n")))
		}
		l.Add(accessRecord())
		cancel()
		<-ended
		if s.writes != 2 {
			t.Errorf("%d writes after Run has returned, want 2", s.writes)
		}
	})
}

// When the writer is slow, lines are dropped and counted, and requests do not wait.
func TestAccessLogDropsInsteadOfBlocking(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var logs bytes.Buffer
		var s recordingWriter
		l := newAccessLog(&s, true /* json */, slog.New(slog.NewTextHandler(&logs, nil)))
		r := accessRecord()
		b := l.NewBatch()
		added := int64(0)
		for l.dropped.Load() == 0 { // Run has not started
			b.Add(r)
			added++
		}
		dropped := l.dropped.Load()
		l.flush()
		if want := fmt.Sprintf("lines=%d", dropped); !strings.Contains(logs.String(), want) {
			t.Errorf("log is %q, want it to contain %s", logs.String(), want)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		b.Add(r)
		l.Run(ctx) // writes the remaining batches
		if lines := int64(bytes.Count(s.buf.Bytes(), []byte("\n"))); lines != added-dropped {
			t.Errorf("%d lines written of %d, %d dropped", lines, added, dropped)
		}
		b.Flush()
		if len(l.pending) != 1 {
			t.Error("no lines are accepted after some were dropped")
		}
	})
}

func TestAccessLogReportsWriteError(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var logs bytes.Buffer
		l := newAccessLog(&recordingWriter{err: errors.New("disk full")}, false /* json */, slog.New(slog.NewTextHandler(&logs, nil)))
		l.Add(accessRecord())
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		l.Run(ctx)
		if !strings.Contains(logs.String(), "disk full") {
			t.Errorf("log is %q, want the write error", logs.String())
		}
	})
}

// Every line of every goroutine is written once and intact.
func TestAccessLogConcurrentWriters(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var s recordingWriter
		l := newAccessLog(&s, false /* json */, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { l.Run(ctx); close(ended) }()
		want := string(appendAccessText(nil, accessRecord()))
		var wg sync.WaitGroup
		for i := range 4 {
			wg.Go(func() {
				b := l.NewBatch()
				defer b.Flush()
				for range 2000 {
					if i == 0 {
						l.Add(accessRecord())
					} else {
						b.Add(accessRecord())
					}
				}
			})
		}
		wg.Wait()
		cancel()
		<-ended
		lines := strings.SplitAfter(s.buf.String(), "\n")
		if len(lines) != 8001 { // 4 × 2000 lines, and an empty string after the last
			t.Fatalf("%d lines", len(lines)-1)
		}
		for _, line := range lines[:8000] {
			if line != want {
				t.Fatalf("a line is %q", line)
			}
		}
	})
}

// TestTimeFormatter: the cached text is replaced when the second changes.
func TestTimeFormatter(t *testing.T) {
	var s timeFormatter
	for _, at := range []time.Time{time.Unix(0, 0), time.Unix(0, 999_999_999), time.Unix(1, 0), time.Unix(0, 5_000_000), time.Unix(1e9, 120_000_000)} {
		want := at.UTC().Format("2006-01-02T15:04:05.000Z")
		if got := string(s.append(nil, at)); got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
}

func TestAppendMillis(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0.000", 499: "0.000", 500: "0.001", time.Microsecond: "0.001", time.Millisecond: "1.000", 12*time.Hour + 5*time.Microsecond: "43200000.005",
	} {
		if got := string(appendMillis(nil, d)); got != want {
			t.Errorf("%v is %s, want %s", d, got, want)
		}
	}
}

func TestAccessLogAddDoesNotAllocate(t *testing.T) {
	l := newAccessLog(&recordingWriter{}, false /* json */, nil)
	b := l.NewBatch()
	b.lines = make([]byte, 0, flushSize)
	r := accessRecord()
	if n := testing.AllocsPerRun(100, func() { b.Add(r) }); n > 0 {
		t.Errorf("%v allocations per line", n)
	}
}

func BenchmarkAccessLogAdd(b *testing.B) {
	l := newAccessLog(&recordingWriter{}, false /* json */, nil)
	batch, r := l.NewBatch(), accessRecord()
	for b.Loop() {
		batch.Add(r)
		batch.lines = batch.lines[:0]
	}
}
