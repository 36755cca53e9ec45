package host

import (
	"errors"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shirou/gopsutil/v3/disk"
)

// The columns of ps are PID, parent, state, memory in KiB, CPU time and name. A tick is a hundredth
// of a second, and invalid lines are skipped.
func TestParsePS(t *testing.T) {
	got := parsePS(`    1     0 Ss    12000  75:03.21 launchd         
  412     1 U     20480   0:08.09 Google Chrome   
  413     1 S
  bad     1 S         1   0:00.00 name
`)
	want := []Process{
		{PID: 1, Name: "launchd", State: "S", RSS: 12000 << 10, ticks: 450321},
		{PID: 412, Parent: 1, Name: "Google Chrome", State: "D", RSS: 20480 << 10, ticks: 809},
	}
	if !slices.Equal(got, want) {
		t.Errorf("processes\n%+v, want\n%+v", got, want)
	}
}

func TestMacOSMounts(t *testing.T) {
	for _, tc := range []struct {
		mount  string
		opts   []string
		hidden bool
	}{
		{"/", []string{"ro", "journaled"}, true},
		{"/System/Volumes/Data", []string{"rw", "nobrowse"}, false},
		{"/System/Volumes/VM", []string{"rw", "nobrowse"}, true},
		{"/Volumes/Backup", []string{"rw"}, false},
	} {
		if got := hidesMacOSMount(disk.PartitionStat{Mountpoint: tc.mount, Opts: tc.opts}); got != tc.hidden {
			t.Errorf("%s hidden: %v", tc.mount, got)
		}
	}
}

// The reader ignores iostat's first report, adds the later ones to its counters, and restarts
// iostat after a delay if it exits. A pipe stands in for iostat.
func TestIostatReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var iostat *io.PipeWriter
		starts := 0
		r := &iostatReader{start: func() (io.ReadCloser, error) {
			starts++
			output, input := io.Pipe()
			iostat = input
			return output, nil
		}}
		defer r.close()
		var stat Stat
		readAfter := func(text string) error {
			_, _ = io.WriteString(iostat, text)
			synctest.Wait()
			return r.read(t.Context(), &stat)
		}
		const header = "      cpu    load average\n us sy id   1m   5m   15m\n"

		if err := r.read(t.Context(), &stat); !errors.Is(err, errNoCPUReport) {
			t.Fatalf("at the start: %v", err)
		}
		if err := readAfter(header + "  5  3 92  1.50 1.60 1.70\n"); !errors.Is(err, errNoCPUReport) {
			t.Fatalf("the average since boot was used: %v", err)
		}
		if err := readAfter(" 20 10 70  1.50 1.60 1.70\n"); err != nil || stat.Total != (CPU{User: 20, System: 10, Idle: 70}) {
			t.Fatalf("first report: %+v, %v", stat.Total, err)
		}
		if err := readAfter(header + "  0  0 100  1.50 1.60 1.70\n"); err != nil || stat.Total != (CPU{User: 20, System: 10, Idle: 170}) {
			t.Fatalf("second report: %+v, %v", stat.Total, err)
		}

		_ = iostat.Close()
		time.Sleep(iostatMaxAge + time.Second)
		if err := r.read(t.Context(), &stat); err == nil || errors.Is(err, errNoCPUReport) || starts != 1 {
			t.Fatalf("after iostat exited: %v, %d starts", err, starts)
		}
		time.Sleep(iostatRestartDelay)
		if err := r.read(t.Context(), &stat); !errors.Is(err, errNoCPUReport) || starts != 2 {
			t.Fatalf("after the restart delay: %v, %d starts", err, starts)
		}
	})
}
