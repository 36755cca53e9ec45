//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// newCounterStack returns a stack that consists of a counter in this process. If loses is set,
// every third response repeats the previous number.
func newCounterStack(t *testing.T, loses bool) *stack {
	t.Helper()
	var n, visits atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Server", "here")
		if visits.Add(1)%3 == 0 && loses {
			fmt.Fprint(w, n.Load())
			return
		}
		fmt.Fprint(w, n.Add(1))
	}))
	t.Cleanup(func() { http.DefaultClient.CloseIdleConnections(); s.Close() })
	url := s.URL + "/"
	return &stack{
		Name: "counting", url: url, exactURL: url,
		processes:   func() []*procs.Process { return nil },
		app:         func() *procs.Process { return nil },
		waitHealthy: func(context.Context) error { return nil },
	}
}

// A round of visits reports plausible numbers, and duplicates only if the counter repeats numbers.
func TestMeasureVisits(t *testing.T) {
	for _, loses := range []bool{false, true} {
		f, err := newCounterStack(t, loses).MeasureVisits(t.Context(), 2 /* clients */, 500*time.Millisecond)
		if err != nil {
			t.Fatal(err)
		}
		if f.Stack != "counting" || f.Clients != 2 || f.Acked < 1 || f.Rate <= 0 || f.P50 <= 0 || f.P99 < f.P50 || f.Errors != 0 {
			t.Errorf("loses %v: %+v", loses, f)
		}
		if (f.Duplicates > 0) != loses {
			t.Errorf("loses %v: %d duplicates", loses, f.Duplicates)
		}
	}
}

// The result of a fault counts the visits that were lost during the fault.
func TestMeasureFault(t *testing.T) {
	s := newCounterStack(t, true /* loses */)
	polls := 0
	s.addApp = func(context.Context) (time.Time, func(context.Context) error, error) {
		return time.Now(), func(context.Context) error {
			polls++
			if polls < 3 {
				return errNoVisitYet
			}
			return nil
		}, nil
	}
	f, err := s.MeasureFault(t.Context(), "add-app")
	if err != nil {
		t.Fatal(err)
	}
	if f.Fault != "add-app" || f.Stack != "counting" || polls != 3 || f.Joined <= 0 || f.Acked == 0 || f.Duplicates == 0 || f.Lost == 0 || f.Gap <= 0 {
		t.Errorf("%+v, polled %d times", f, polls)
	}
	// No fault is injected into a stack that has not recovered.
	errDown := errors.New("gone")
	s.waitHealthy = func(context.Context) error { return errDown }
	if _, err := s.MeasureFault(t.Context(), "add-app"); !errors.Is(err, errDown) {
		t.Error(err)
	}
}

// processState returns the letter that proc(5) shows for a process's state.
func processState(t *testing.T, p *procs.Process) string {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID()))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), ") ")
	return rest[:1]
}

// Only the measured stack runs, so that the other stack does not affect the results.
func TestRunAlone(t *testing.T) {
	lab := procs.ForTest(t)
	var all []*stack
	var processes []*procs.Process
	for _, name := range []string{"one", "two"} {
		p, err := lab.Start(t.Context(), procs.Spec{Name: name, Path: "/bin/sleep", Args: []string{"600"}})
		if err != nil {
			t.Fatal(err)
		}
		processes = append(processes, p)
		all = append(all, &stack{Name: name, processes: func() []*procs.Process { return []*procs.Process{p} }})
	}
	isPaused := func(p *procs.Process, want bool) func(context.Context) error {
		return func(context.Context) error {
			if got := processState(t, p); (got == "T") != want { // T means stopped
				return fmt.Errorf("%s is %s", p.Name(), got)
			}
			return nil
		}
	}
	for _, running := range []int{0, 0, 1, 0} {
		if err := all[running].RunAlone(all); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		if err := errors.Join(testkit.Poll(ctx, isPaused(processes[running], false)), testkit.Poll(ctx, isPaused(processes[1-running], true))); err != nil {
			t.Errorf("%s alone: %v", all[running].Name, err)
		}
		cancel()
	}
	if f, err := all[0].Footprint(); err != nil || f.Processes != 1 || f.Memory <= 0 {
		t.Errorf("%+v, %v", f, err)
	}
	if err := processes[0].Kill(); err != nil {
		t.Fatal(err)
	}
	if _, err := all[0].Footprint(); !errors.Is(err, procs.ErrNotRunning) {
		t.Errorf("footprint of an exited process: got %v, want ErrNotRunning", err)
	}
}

// fetch returns the body and the headers, and fails for unreachable or malformed URLs.
func TestFetch(t *testing.T) {
	s := newCounterStack(t, false /* loses */)
	body, header, err := fetch(t.Context(), s.url)
	if err != nil || string(body) != "1" || header.Get("X-Server") != "here" {
		t.Errorf("%q, %v, %v", body, header, err)
	}
	for _, url := range []string{"http://127.0.0.1:1/", "://", "http://\x7f/"} {
		if _, _, err := fetch(t.Context(), url); err == nil {
			t.Errorf("%q was fetched", url)
		}
	}
}
