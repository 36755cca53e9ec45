//go:build e2e

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// findLeaks names the resource that grows steadily. Each case changes a sample according to part,
// the elapsed fraction of the run. Its key is the expected resource.
func TestSoakReportsGrowth(t *testing.T) {
	flat := resourceUse{Memory: 100, Files: 50, Goroutines: 300, Disk: 400}
	for want, change := range map[string]func(h *resourceUse, part float64){
		"":           func(*resourceUse, float64) {},
		"memory":     func(h *resourceUse, part float64) { h.Memory += 200 * part },
		"open files": func(h *resourceUse, part float64) { h.Files += 100 * part },
		"goroutines": func(h *resourceUse, part float64) { h.Goroutines += 300 * part },
		"disk":       func(h *resourceUse, part float64) { h.Disk += 2000 * part },
	} {
		var samples []resourceUse
		for i := range 40 {
			h := flat
			change(&h, float64(i)/40)
			samples = append(samples, h)
		}
		got := findLeaks(samples)
		if want == "" && got != nil {
			t.Errorf("constant use was reported as a leak: %q", got)
		}
		if want != "" && (len(got) != 1 || !strings.HasPrefix(got[0], want)) {
			t.Errorf("got leaks %q, want only %q", got, want)
		}
	}
	// Neither growth during the warm-up nor a single spike is a leak.
	var samples []resourceUse
	for i := range 40 {
		h := flat
		if i < 10 {
			h.Memory = 10
		}
		if i == 38 {
			h.Memory, h.Disk = 1000, 10000
		}
		samples = append(samples, h)
	}
	if got := findLeaks(samples); got != nil {
		t.Errorf("got leaks %q, want none", got)
	}
	if got := findLeaks(samples[:3]); got != nil {
		t.Errorf("too few values to compare: %q", got)
	}
}

// readMetric matches complete metric names, and dataDirSize counts neither the processes' logs nor
// the binary.
func TestSoakReadsMetricsAndDiskUse(t *testing.T) {
	text := []byte("# HELP go_goroutines x\ngo_goroutines 42\ngo_goroutines_other 7\nprocess_open_fds 1.5e+01\nbad x\n")
	for name, want := range map[string]float64{"go_goroutines": 42, "process_open_fds": 15, "go": 0, "bad": 0} {
		if got := readMetric(text, name); got != want {
			t.Errorf("%s: %g, want %g", name, got, want)
		}
	}
	dir := t.TempDir()
	var want int64
	for name, size := range map[string]int{"store1/raft.db": 100, "store1/wal/1": 50, "store1.log": 1000, "bin/pingd": 2000} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
		if size > 100 { // the log and the binary
			continue
		}
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		want += allocatedSize(info)
	}
	if got, err := dataDirSize(dir); got != want || got == 0 || err != nil {
		t.Errorf("%d bytes, %v; want %d for the data files", got, err, want)
	}
}

// "bench soak" rejects runs without clients or with fewer than four samples, and its report lists
// faults and errors.
func TestSoakValidatesAndPrints(t *testing.T) {
	good := soakCommand{For: time.Hour, Clients: 1, Every: time.Second}
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
	for _, bad := range []soakCommand{{}, {For: 3 * time.Second, Clients: 1, Every: time.Second}, {For: time.Hour, Every: time.Second}} {
		if err := bad.Validate(); err == nil {
			t.Errorf("%+v is valid", bad)
		}
	}
	var text bytes.Buffer
	r := &soakReport{
		Faults: map[string]int{"kill-app": 3}, Gaps: map[string]float64{"kill-app": 0.25},
		Samples: []resourceUse{{At: 1, Memory: 9}, {At: 2, Memory: 11}}, ErrorKinds: map[string]int64{"timeout": 2},
	}
	if err := r.print(&session{Stdout: &text}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"kill-app        3 times, longest gap 0.25 s", "2 x timeout", "no growth"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("no %q in:\n%s", want, &text)
		}
	}
}
