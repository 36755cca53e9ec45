//go:build e2e

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	libraries "pingd/integration/clients"
	"pingd/integration/testkit/procs"
)

// acksAt builds acknowledgements from pairs of a time in milliseconds and a number.
func acksAt(pairs ...int64) (acks []ack) {
	for i := 0; i < len(pairs); i += 2 {
		acks = append(acks, ack{time.Duration(pairs[i]) * time.Millisecond, pairs[i+1]})
	}
	return acks
}

// losslessSince finds the first acknowledgement after the last lost increment. final is the
// counter's value at the end.
func TestLosslessSince(t *testing.T) {
	for _, tt := range []struct {
		name  string
		acks  []ack
		final int64
		want  int64 // ms
	}{
		{"none", nil, 0, 0},
		{"all kept", acksAt(20, 1, 40, 2, 60, 3), 3, 0},
		{"all kept, and an unacknowledged increment", acksAt(20, 1, 40, 3, 60, 4), 4, 0},
		{"the counter was rolled back and repeats numbers", acksAt(20, 1, 40, 2, 60, 3, 500, 2, 520, 3), 3, 500},
		{"the counter was rolled back and ends below an acknowledged number", acksAt(20, 1, 40, 2, 60, 3, 500, 2), 2, 500},
		{"the last increment is lost", acksAt(20, 1, 40, 2, 60, 3), 2, 60},
		{"lost twice", acksAt(20, 1, 40, 2, 60, 2, 80, 3, 100, 3, 120, 4), 4, 100},
	} {
		if got := losslessSince(tt.acks, tt.final).Milliseconds(); got != tt.want {
			t.Errorf("%s: %d ms, want %d", tt.name, got, tt.want)
		}
	}
}

// longestGap measures the pause between the fault (start) and the end of the round. All times are
// in milliseconds.
func TestLongestGap(t *testing.T) {
	for _, tt := range []struct {
		name            string
		acks            []ack
		start, end      int64
		longest, gapEnd int64
	}{
		{"nothing was acknowledged", nil, 50, 200, 200, 200},
		{"one gap", acksAt(20, 1, 40, 2, 340, 3, 360, 4), 50, 370, 300, 340},
		{"a gap that began before the fault", acksAt(20, 1, 340, 2, 360, 3), 100, 370, 320, 340},
		{"a gap that ended before the fault is ignored", acksAt(20, 1, 900, 2, 920, 3, 960, 4, 980, 5), 930, 985, 40, 960},
		{"the last gap has not ended", acksAt(20, 1, 40, 2), 30, 500, 460, 500},
		{"a gap after the end is ignored", acksAt(20, 1, 40, 2, 60, 3, 900, 4), 30, 70, 20, 40},
		{"a later gap is slightly longer by chance", acksAt(20, 1, 200, 2, 220, 3, 420, 4, 440, 5), 30, 445, 200, 200},
		{"a short gap precedes the long gap", acksAt(20, 1, 60, 2, 500, 3, 520, 4), 30, 525, 440, 500},
	} {
		ms := func(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
		longest, gapEnd := longestGap(tt.acks, ms(tt.start), ms(tt.end))
		if longest != ms(tt.longest) || gapEnd != ms(tt.gapEnd) {
			t.Errorf("%s: gap of %v that ends at %v, want %d ms and %d ms", tt.name, longest, gapEnd, tt.longest, tt.gapEnd)
		}
	}
}

// Writes that a library sends to the old master after a failover are counted as missing. Here the
// counter falls back after 6 and ends at 5, so three increments are missing: the repeated 3 and 4,
// and the 6. The gap lasts from 120 to 300 ms, and writes are safe from 300 ms on, which is 250 ms
// after the fault.
func TestLibraryRun(t *testing.T) {
	recorded := newTally()
	for _, n := range []int64{1, 2, 3, 4, 5, 6, 3, 4} {
		if err := recorded.Ack(n); err != nil {
			t.Fatal(err)
		}
	}
	recorded.Fail("closed")
	recorded.acks = acksAt(20, 1, 40, 2, 60, 3, 80, 4, 100, 5, 120, 6, 300, 3, 320, 4)
	s := libraryRun{faultAt: 50 * time.Millisecond, endAt: 330 * time.Millisecond}
	s.finish(recorded, 5 /* final value */)
	want := clientsCounts{Acked: 8, Missing: 3, Duplicates: 2, Errors: 1}
	if s.clientsCounts != want {
		t.Errorf("counted %+v, want %+v", s.clientsCounts, want)
	}
	if s.gap != 180*time.Millisecond || s.safeAfter != 250*time.Millisecond {
		t.Errorf("gap %v, safe after %v; want 180 and 250 ms", s.gap, s.safeAfter)
	}
}

// sampleClientsReport returns a report of two rounds.
func sampleClientsReport() *clientsReport {
	r := &clientsReport{Notes: []string{"a note"}}
	for _, system := range []string{"redis-sentinel", "pingd", "pingd", "redis-sentinel"} {
		for _, name := range []string{"go-redis", "redis-py"} {
			s := libraryRun{clientsCounts: clientsCounts{Acked: 1000, Unacked: 1}, gap: 100 * time.Millisecond, safeAfter: 90 * time.Millisecond}
			if system == "redis-sentinel" {
				s.Missing, s.Duplicates = 40, 10
				s.gap, s.safeAfter = 2*time.Second, 9*time.Second
				s.stuck = name == "redis-py"
			}
			r.resultFor(faultFailover, &libraries.Library{Name: name}, system).add(s)
		}
	}
	r.computeRatios()
	return r
}

// The table sums the rounds and compares Redis with pingd, and the JSON form has the same values.
func TestClientsReport(t *testing.T) {
	var out bytes.Buffer
	if err := sampleClientsReport().print(&session{Stdout: &out}); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"a note",
		"failover go-redis pingd 2,000 0 0 2 0 100 100 100 90.0 90.0 90.0 0 failover go-redis redis-sentinel 2,000 80 20 2 0 2000 2000 2000 9000 9000 9000 0",
		"failover redis-py redis-sentinel 2,000 80 20 2 0 2000 2000 2000 9000 9000 9000 2",
		"failover go-redis 20.0 100.0 failover redis-py 20.0 100.0",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("not in the report: %s\n%s", want, out.String())
		}
	}
	out.Reset()
	if err := sampleClientsReport().print(&session{Stdout: &out, Flags: Flags{JSON: true}}); err != nil {
		t.Fatal(err)
	}
	var decoded clientsReport
	if err := json.Unmarshal(out.Bytes(), &decoded); err != nil || len(decoded.Results) != 4 || decoded.Results[1].Missing != 80 || decoded.Ratios[1].Gap != 20 {
		t.Errorf("as JSON %s\n%v", out.String(), err)
	}
	if ours, theirs := decoded.totalMissing("pingd"), decoded.totalMissing("redis-sentinel"); ours != 0 || theirs != 160 {
		t.Errorf("missing %d and %d, want 0 and 160", ours, theirs)
	}
}

// Validate reports all invalid flags at once.
func TestClientsValidate(t *testing.T) {
	good := clientsCommand{Only: []string{"pingd"}, Libraries: []string{"ioredis-5", "go-redis"}, Faults: []string{"kill"}, Rounds: 1, Patience: 1, DownAfter: 1}
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
	bad := clientsCommand{Only: []string{"etcd"}, Libraries: []string{"jedis"}, Faults: []string{"flood"}}
	err := bad.Validate()
	for _, want := range []string{"--only=etcd: unknown system", "--libraries=jedis: unknown library", "redis-py", "--faults=flood: unknown fault", "failover,kill", "--rounds=0", "hint:"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("no %q in %v", want, err)
		}
	}
}

// The command runs from start to finish with one library and one graceful failover.
func TestClientsRun(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	c := clientsCommand{
		Only: []string{"pingd"}, Libraries: []string{"redis-py"}, Faults: []string{faultFailover},
		Rounds: 1, Patience: time.Minute, DownAfter: time.Second,
	}
	env := &session{Stdout: &out, Log: slog.New(slog.DiscardHandler), Flags: Flags{JSON: true}}
	err := c.Run(t.Context(), env)
	if err != nil {
		t.Fatal(err)
	}
	var r clientsReport
	if err := json.Unmarshal(out.Bytes(), &r); err != nil || len(r.Results) != 1 {
		t.Fatalf("%v\n%s", err, out.String())
	}
	f := r.Results[0]
	if f.Acked < 20 || f.Missing != 0 || f.Stuck != 0 || len(f.Gaps) != 1 || f.Gaps[0] <= 0 || !strings.HasPrefix(f.Version, "redis-py ") {
		t.Errorf("%+v", f)
	}
}

// If a library's interpreter is missing, the error names the package to install. The benchmark
// fails if no library can run.
func TestMissingLibraryNamesItsPackage(t *testing.T) {
	path, err := exec.LookPath("go")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir() // a PATH that contains only the go command
	if err := os.Symlink(path, filepath.Join(dir, "go")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	env := &session{Log: slog.New(slog.DiscardHandler)}
	lab := procs.ForTest(t)
	report := &clientsReport{Notes: []string{"a note"}}
	c := clientsCommand{Libraries: []string{"ioredis"}}
	_, err = c.prepareLibraries(t.Context(), env, lab, report)
	if !errors.Is(err, errNoLibrary) || !strings.Contains(err.Error(), "nodejs and npm") {
		t.Errorf("got %v, want errNoLibrary with an installation hint", err)
	}
}
