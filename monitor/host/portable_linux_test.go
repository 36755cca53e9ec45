package host

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shirou/gopsutil/v3/common"
	"github.com/shirou/gopsutil/v3/mem"

	"pingd/monitor/series"
)

// bothReaders writes the recorded machine with some extra files. It returns its /proc, the readers
// for /proc, the portable readers, and the context that points gopsutil at the same files.
func bothReaders(t *testing.T, extra tree) (proc string, native, portable Readers, ctx context.Context) {
	t.Helper()
	files := maps.Clone(machine)
	files["proc/net/dev"] = files["proc/1/net/dev"]                                                       // gopsutil reads the network of its own process
	files["proc/1/mountinfo"] = strings.Replace(files["proc/1/mountinfo"], "a line of tomorrow\n", "", 1) // the fixture's deliberately malformed line
	maps.Copy(files, extra)
	proc, sys := files.write(t)
	empty := t.TempDir()
	ctx = context.WithValue(t.Context(), common.EnvKey, common.EnvMap{
		common.HostProcEnvKey: proc, common.HostSysEnvKey: sys,
		common.HostDevEnvKey: empty, common.HostRunEnvKey: empty, common.HostEtcEnvKey: empty, common.HostRootEnvKey: empty,
	})
	system := gopsutilSystem()
	// On Linux, SwapMemory makes a system call, which a recorded tree cannot replace.
	system.readSwap = func(ctx context.Context) (*mem.SwapMemoryStat, error) {
		m, err := mem.VirtualMemoryWithContext(ctx)
		if err != nil {
			return nil, err
		}
		return &mem.SwapMemoryStat{Total: m.SwapTotal, Free: m.SwapFree}, nil
	}
	native = NewReaders(Roots{Proc: proc, Sys: sys, Root: "/"})
	t.Cleanup(native.Sampler.Close)
	t.Cleanup(native.Processes.Close)
	return proc, native, newPortableReaders(ctx, system), ctx
}

// Every series of the portable sampler has the value that the /proc sampler records.
func TestPortableSamplerAgreesWithProc(t *testing.T) {
	proc, native, portable, _ := bothReaders(t, nil)
	var nativeOld, nativeNew, portableOld, portableNew Sample
	native.Sampler.Read(t0, &nativeOld)
	portable.Sampler.Read(t0, &portableOld)

	// Let a second pass in the recorded files by raising some of their counters.
	advance := strings.NewReplacer(
		"cpu  1000 20 300 90000", "cpu  1090 20 330 90080",
		"cpu0 600 10 200 45000", "cpu0 670 10 220 45010",
		"cpu2 400 10 100 45000", "cpu2 420 10 110 45070",
		"vda 100 5 2048 30 200 6 4096 60 2 70", "vda 110 5 4096 50 230 6 5120 90 1 320",
		"eth0:336450072   12112    1", "eth0:336460072   12212    3",
		"936644    8752", "938644    8772",
	)
	for _, name := range []string{"stat", "diskstats", "net/dev", "1/net/dev"} {
		path := filepath.Join(proc, name)
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		mustWrite(t, path, advance.Replace(string(text)))
	}
	native.Sampler.Read(t0.Add(time.Second), &nativeNew)
	portable.Sampler.Read(t0.Add(time.Second), &portableNew)

	if w := portable.Sampler.Warnings(); len(w) > 0 || portableNew.Missing != LinuxParts {
		t.Fatalf("warnings %q, missing parts %b", w, portableNew.Missing)
	}
	if got, want := portableNew.Stat, nativeNew.Stat; got.Total != want.Total || !slices.Equal(got.Cores, want.Cores) {
		t.Errorf("CPU times %+v, want %+v", got, want)
	}
	want := recorded(t, func(r *series.Recorder) { Record(r, &nativeOld, &nativeNew) })
	got := recorded(t, func(r *series.Recorder) { Record(r, &portableOld, &portableNew) })
	for _, name := range got.Names() {
		gotValue, _ := got.Value(name)
		if wantValue, ok := want.Value(name); !ok || gotValue != wantValue {
			t.Errorf("%s = %v, but %v (%v) from /proc", name, gotValue, wantValue, ok)
		}
	}
	// A name that starts with "-" must have no value.
	expect(t, got, map[string]float64{
		"cpu.busy": 60, "cpu.core.0": 90, "load.15_share": 600, "mem.used": 7e6 * 1024, "swap.used_share": 25,
		"disk.read": 2048 * SectorSize, "disk.util": 25, "net.rx": 10000, "net.tx": 2000, "net.eth0.errors": 2,
		"-cpu.iowait": 0, "-mem.cached": 0, "-mem.oom_kills": 0, "-swap.in": 0, "-procs.forks": 0,
		"-net.eth0.drops": 0, "-tcp.established": 0, "-fd.open": 0,
	})
}

func TestPortableMountsAgreeWithProc(t *testing.T) {
	_, _, _, ctx := bothReaders(t, nil)
	got, err := gopsutilSystem().listMounts(ctx)
	want := parseMounts(machine["proc/1/mountinfo"])
	if err != nil || len(want) != 2 || !slices.Equal(got, want) {
		t.Errorf("mounts %+v, %v; want %+v", got, err, want)
	}
}

// processFiles returns the files of a process whose parent is process 1.
func processFiles(pid int, name, state string, ticks, pages int) tree {
	dir := fmt.Sprintf("proc/%d/", pid)
	return tree{
		dir + "stat":   fmt.Sprintf("%d (%s) %s 1 1 1 0 -1 0 0 0 0 0 %d 7 0 0 20 0 2 0 100 1000 %d 0 0\n", pid, name, state, ticks, pages),
		dir + "statm":  fmt.Sprintf("1000 %d 0 0 0 0 0\n", pages),
		dir + "status": fmt.Sprintf("Name:\t%s\nState:\t%s (some state)\n", name, state),
		dir + "comm":   name + "\n",
	}
}

// Both readers list the same processes. Between the two scans, which are 2 s apart, process 100
// uses 300 ticks of 10 ms, which is 1.5 cores.
func TestPortableProcessesAgreeWithProc(t *testing.T) {
	files := processFiles(100, "app", "R", 700, 900)
	maps.Copy(files, processFiles(200, "pingd", "S", 50, 300))
	proc, native, portable, _ := bothReaders(t, files)
	scan := func(table ProcessReader, now float64) (top []Process) {
		if err := table.Scan(now); err != nil {
			t.Fatal(err)
		}
		for _, p := range table.Top(10) {
			top = append(top, Process{PID: p.PID, Parent: p.Parent, Name: p.Name, State: p.State, RSS: p.RSS, CPU: p.CPU, Own: p.Own})
		}
		slices.SortFunc(top, func(a, b Process) int { return cmp.Compare(a.PID, b.PID) })
		return top
	}
	scan(native.Processes, 10)
	scan(portable.Processes, 10)
	mustWrite(t, filepath.Join(proc, "100", "stat"), processFiles(100, "app", "R", 1000, 900)["proc/100/stat"])
	want, got := scan(native.Processes, 12), scan(portable.Processes, 12)
	if len(want) != 2 || want[0].CPU != 1.5 || !reflect.DeepEqual(got, want) {
		t.Errorf("processes\n%+v, want\n%+v", got, want)
	}
}

// A part that cannot be read has no series, and its first second after the failure has no rates.
func TestPortableSamplerOmitsFailedParts(t *testing.T) {
	proc, _, portable, _ := bothReaders(t, nil)
	if err := os.Remove(filepath.Join(proc, "diskstats")); err != nil {
		t.Fatal(err)
	}
	var old, now Sample
	portable.Sampler.Read(t0, &old)
	if w := portable.Sampler.Warnings(); len(w) != 1 || !strings.HasPrefix(w[0], "no disk metrics: ") {
		t.Errorf("warnings %q", w)
	}
	mustWrite(t, filepath.Join(proc, "diskstats"), machine["proc/diskstats"])
	portable.Sampler.Read(t0.Add(time.Second), &now)
	ring := recorded(t, func(r *series.Recorder) { Record(r, &old, &now) })
	expect(t, ring, map[string]float64{"-disk.read": 0, "-disk.util": 0, "load.15": 12})
}
