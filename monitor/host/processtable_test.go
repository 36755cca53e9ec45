package host

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// procStat returns the content of /proc/<pid>/stat.
func procStat(pid int, name string, ticks, start, pages int) string {
	return fmt.Sprintf("%d (%s) R 1 1 1 0 -1 0 0 0 0 0 %d 0 0 0 20 0 2 0 %d 1000 %d 0 0", pid, name, ticks, start, pages)
}

// The table follows 50 fake processes as they use CPU, are replaced and exit. Each process has as
// many pages of memory as its PID. The argument of Scan and Refresh is the time in seconds, and 100
// ticks are a second of CPU.
func TestProcessTable(t *testing.T) {
	f := tree{"proc/uptime": "x"}
	for pid := 10; pid < 60; pid++ {
		f[fmt.Sprintf("proc/%d/stat", pid)] = procStat(pid, fmt.Sprintf("p%d", pid), 0, pid, pid)
	}
	f["proc/59/cmdline"] = "/bin/p59\x00--flag\x00" + strings.Repeat("x", 300)
	proc, _ := f.write(t)
	table := NewProcessTable(proc)
	defer table.Close()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	writeStat := func(pid, ticks, start int) {
		must(os.WriteFile(filepath.Join(proc, fmt.Sprint(pid), "stat"), []byte(procStat(pid, fmt.Sprintf("p%d", pid), ticks, start, pid)), 0o644))
	}
	must(table.Scan(100))
	if table.Count() != 50 || len(table.busy) != busyCount {
		t.Fatalf("%d processes, %d busy", table.Count(), len(table.busy))
	}
	writeStat(12, 100, 12) // 1 s of CPU within 2 s
	must(table.Scan(102))
	top := table.Top(3)
	if top[0].PID != 12 || top[0].CPU != 0.5 {
		t.Errorf("busiest %+v, want pid 12 at 0.5", top[0])
	}
	if top[1].PID != 59 || top[1].RSS != 59*pageSize || top[1].Command != "/bin/p59 --flag …" {
		t.Errorf("largest %+v, want pid 59 with the start of its command line", top[1])
	}
	writeStat(12, 300, 12)
	table.Refresh(103)
	if top = table.Top(1); top[0].CPU != 2 {
		t.Errorf("refreshed share %v, want 2", top[0].CPU)
	}
	writeStat(12, 9000, 777) // another process with the same PID
	table.Refresh(104)
	for _, p := range table.Top(50) {
		if p.PID == 12 && p.CPU != 0 {
			t.Errorf("a new process with the same PID inherits %v", p.CPU)
		}
	}
	must(os.RemoveAll(filepath.Join(proc, "12")))
	must(table.Scan(105))
	if table.Count() != 49 {
		t.Errorf("%d processes after one exited, want 49", table.Count())
	}
	if err := NewProcessTable(proc + "/none").Scan(1); err == nil {
		t.Error("no error for a missing tree")
	}
}

// A process may exit between the reads of its stat and io files. However often that happens, it
// does not mean that access to the I/O counters is denied.
func TestExitingProcessesDoNotDisableIO(t *testing.T) {
	f := tree{}
	for pid := 10; pid < 10+ioTries; pid++ {
		f[fmt.Sprintf("proc/%d/stat", pid)] = procStat(pid, "app", 0, pid, 1)
		f[fmt.Sprintf("proc/%d/io", pid)] = "read_bytes: 1\nwrite_bytes: 1\n"
	}
	proc, _ := f.write(t)
	if err := os.Remove(filepath.Join(proc, "10", "io")); err != nil {
		t.Fatal(err)
	}
	table := NewProcessTable(proc)
	defer table.Close()
	for second := range 2 * ioTries {
		if err := table.Scan(float64(100 + second)); err != nil {
			t.Fatal(err)
		}
	}
	if w := table.Warnings(); len(w) > 0 {
		t.Errorf("warnings %q", w)
	}
}
