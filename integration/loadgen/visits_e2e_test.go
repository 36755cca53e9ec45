//go:build e2e

package loadgen

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
	"pingd/integration/testkit/thirdparty"
)

// startCounter starts an HTTP server that calls handle with the sequence number of each request,
// and returns its URL.
func startCounter(t *testing.T, handle func(n int64, w http.ResponseWriter)) string {
	t.Helper()
	var visits atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { handle(visits.Add(1), w) }))
	t.Cleanup(s.Close)
	return s.URL
}

func writeNumber(n int64, w http.ResponseWriter) { fmt.Fprintln(w, n) }

// runVisits makes at least 200 visits. It returns their recorder and the number of successful
// responses.
func runVisits(t *testing.T, url string) (*Recorder, uint64) {
	t.Helper()
	base, failed, err := VisitOnce(t.Context(), url, testkit.Patience)
	if err != nil || failed != 0 {
		t.Fatalf("first visit: %v after %d tries", err, failed)
	}
	rec := NewRecorder(base)
	var answered uint64
	for {
		h, err := Visits{URLs: []string{url}, Clients: 4, For: 100 * time.Millisecond, Timeout: testkit.Patience}.Run(t.Context(), rec)
		if err != nil {
			t.Fatal(err)
		}
		answered += h.Count()
		if failed, _ := rec.Errors(); answered+uint64(failed) >= 200 {
			break
		}
	}
	return rec, answered
}

// With a correct counter, every visit is acknowledged and none is lost or unclaimed. Account
// compares the numbers that clients received with the counter's final value. A number is unclaimed
// if the counter issued it and no client received it.
func TestVisitsOfACorrectCounter(t *testing.T) {
	url := startCounter(t, writeNumber)
	rec, answered := runVisits(t, url)
	final, _, err := VisitOnce(t.Context(), url, testkit.Patience)
	if err != nil {
		t.Fatal(err)
	}
	a := rec.Account(final - 1) // without the visit that read the value
	if a.Acked == 0 || uint64(a.Acked) != answered || a.Lost != 0 || a.Unclaimed != 0 {
		t.Errorf("account %+v of %d responses, want all of them and no loss", a, answered)
	}
	if n, kinds := rec.Errors(); n != 0 {
		t.Errorf("%d errors: %v", n, kinds)
	}
}

// A counter that repeats numbers is reported as losing visits.
func TestVisitsReportALoss(t *testing.T) {
	// Every tenth visit receives the previous number again.
	var counter atomic.Int64
	url := startCounter(t, func(n int64, w http.ResponseWriter) {
		if n%10 == 0 {
			writeNumber(counter.Load(), w)
			return
		}
		writeNumber(counter.Add(1), w)
	})
	rec, _ := runVisits(t, url)
	if a := rec.Account(counter.Load()); a.Duplicates == 0 || a.Lost < a.Duplicates {
		t.Errorf("account %+v, want duplicates and their loss", a)
	}
}

// Error statuses, broken connections and bodies that are not numbers are counted by kind.
func TestVisitsReportErrors(t *testing.T) {
	url := startCounter(t, func(n int64, w http.ResponseWriter) {
		switch {
		case n%3 == 0:
			http.Error(w, "no server", http.StatusServiceUnavailable)
		case n%5 == 0:
			panic(http.ErrAbortHandler) // closes the connection without a response
		case n%7 == 0:
			fmt.Fprint(w, "hello")
		default:
			writeNumber(n, w)
		}
	})
	rec, _ := runVisits(t, url)
	n, kinds := rec.Errors()
	var sum int64
	for _, k := range kinds {
		sum += k
	}
	if n == 0 || sum != n {
		t.Errorf("%d errors of kinds %v", n, kinds)
	}
	for _, want := range []string{"status 503", "read response", "response is not a number"} {
		if !strings.Contains(fmt.Sprint(kinds), want) {
			t.Errorf("no %q among %v", want, kinds)
		}
	}
}

// VisitOnce retries until its context ends, and then reports the last failure.
func TestVisitOnceIsBounded(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	url := startCounter(t, func(n int64, w http.ResponseWriter) {
		http.Error(w, "no", http.StatusServiceUnavailable)
		if n == 3 {
			cancel()
		}
	})
	_, failed, err := VisitOnce(ctx, url, testkit.Patience)
	if !errors.Is(err, context.Canceled) || failed < 2 || !strings.Contains(err.Error(), "503") {
		t.Errorf("after %d tries: %v, want the context's error and the last response", failed, err)
	}
}

// TestRedis runs rounds and a writer against a real Redis.
func TestRedis(t *testing.T) {
	testkit.Need(t, "redis-server", "redis-server")
	lab := procs.ForTest(t)
	ctx := testkit.Context(t)
	g, err := thirdparty.StartRedisGroup(ctx, lab, "redis", 1)
	if err != nil {
		t.Fatal(err)
	}
	master, replica := g.Servers[0].Addr, g.Servers[1].Addr
	t.Run("round", func(t *testing.T) {
		// Redis may begin to stream to a new replica a second after it reports the replica as online.
		conn, err := respclient.Dial(ctx, master)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for _, command := range [][]string{{"SET", "ready", "1"}, {"WAIT", "1", "0"}} {
			if _, err := conn.Call(command...); err != nil {
				t.Fatal(err)
			}
		}
		r := Round{Addr: master, Clients: 3, Pipeline: 4, Replicas: 1, Warm: 10 * time.Millisecond, For: time.Second}
		got, err := r.Run(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if got.Samples == 0 || got.Samples%4 != 0 || got.P50 <= 0 || got.P99 < got.P50 || got.Ops != float64(got.Samples) {
			t.Errorf("result %+v", got)
		}
		stored, err := respclient.Ask(ctx, master, "GET", "bench:0")
		if err != nil || stored.Text == "" {
			t.Errorf("the first client's key holds %q, %v", stored.Text, err)
		}
	})
	t.Run("a server that refuses writes", func(t *testing.T) {
		r := Round{Addr: replica, Clients: 1, Pipeline: 1, For: 50 * time.Millisecond}
		var reply respclient.Error
		if _, err := r.Run(ctx); !errors.As(err, &reply) {
			t.Errorf("error %v, want the server's", err)
		}
	})
	t.Run("writer moves to the next node after an error", func(t *testing.T) {
		rec := NewRecorder(0)
		runCtx, stop := context.WithCancel(ctx)
		defer stop()
		go func() {
			_ = rec.AckedSince(0)(runCtx)
			stop()
		}()
		w := Writer{Key: "w", Every: time.Millisecond, Try: testkit.Patience, Locate: InTurn([]string{replica, master})}
		if err := w.Run(runCtx, rec); err != nil {
			t.Fatal(err)
		}
		final, err := respclient.Ask(ctx, master, "INCRBY", "w", "0")
		if err != nil {
			t.Fatal(err)
		}
		a := rec.Account(final.Int)
		if n, _ := rec.Errors(); n != 1 || a.Acked == 0 || a.Lost != 0 || a.Unclaimed != 0 {
			t.Errorf("account %+v with %d errors, want one error (the replica refuses) and no loss", a, n)
		}
	})
	t.Run("writer follows an announced leader before its next write", func(t *testing.T) {
		rec := NewRecorder(0)
		runCtx, stop := context.WithCancel(ctx)
		defer stop()
		moved := make(chan struct{}, 1)
		located := 0
		w := Writer{Key: "m", Try: testkit.Patience, Moved: moved, Locate: func(context.Context, string) (string, error) {
			located++
			if located < 3 {
				moved <- struct{}{}
			} else {
				stop()
			}
			return master, nil
		}}
		if err := w.Run(runCtx, rec); err != nil {
			t.Fatal(err)
		}
		if n, kinds := rec.Errors(); located != 3 || n != 0 {
			t.Errorf("located %d times with errors %v, want 3 without any", located, kinds)
		}
	})
}

// errorKind makes the same error at different addresses equal, and limits its length.
func TestKindDropsAddresses(t *testing.T) {
	refused := func() error {
		_, err := respclient.Dial(t.Context(), testkit.Addr(t))
		return fmt.Errorf("connect: %w", err)
	}
	if a, b := errorKind(refused()), errorKind(refused()); a != b || !strings.Contains(a, "refused") {
		t.Errorf("kinds %q and %q, want the same", a, b)
	}
	if got := errorKind(errors.New(strings.Repeat("x", 1000))); len(got) > 200 {
		t.Errorf("the error kind has %d bytes, want at most 200", len(got))
	}
}
