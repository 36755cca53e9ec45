package host

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"
)

// The same container is read with the same values in every cgroup layout, as far as the fixtures
// agree.
//
// The fixtures machineV1, machineV2 and machineHybrid are recorded copies of /proc and /sys, which
// their method write puts into a temporary directory. Each has a Docker container (dockerID), and
// machineV2 also has a Kubernetes container (podID).
func TestCgroupLayouts(t *testing.T) {
	full := Container{
		ID: dockerID, Engine: "docker",
		CPUNanos: 5e9, UserNanos: 3e9, SystemNanos: 2e9, Periods: 100, ThrottledPeriods: 7, ThrottledNanos: 4e8, CPULimit: 1.5,
		Memory: 104857600, Inactive: 4857600, RSS: 50000000, Cache: 40000000, MemoryLimit: 268435456, OOMKills: 1,
		ReadBytes: 4097, WriteBytes: 8194, Processes: 12,
		RxBytes: 1001, TxBytes: 2002, RxDrops: 1, TxDrops: 2, NetKnown: true,
	}
	full.Path = "/system.slice/docker-" + dockerID + ".scope"
	unlimited := full
	unlimited.Path = "/docker/" + dockerID
	unlimited.MemoryLimit = 0
	withCPUPressure := func(c Container, s Stall) Container { c.Pressure.CPU = s; return c }
	for _, tc := range []struct {
		name string
		tree tree
		mode CgroupMode
		want []Container
	}{
		{"v2", machineV2, CgroupV2, []Container{withCPUPressure(full, Stall{Some: 55, Full: 5, Known: true}), {ID: podID, Path: "/kubepods.slice/kubepods-besteffort.slice/pod1.slice/cri-containerd-" + podID + ".scope", Engine: "containerd", CPUNanos: 1000}}},
		{"v1", machineV1, CgroupV1, []Container{unlimited}},
		{"v1 combined", machineWithCombinedCPU(), CgroupV1, []Container{unlimited}},
		{"hybrid", machineHybrid, CgroupHybrid, []Container{withCPUPressure(unlimited, Stall{Some: 55, Known: true})}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := newCgroupReader(tc.tree.write(t))
			defer s.close()
			_, got := s.read(make([]byte, 4096), nil)
			if s.layout() != tc.mode {
				t.Errorf("mode %q, want %q", s.layout(), tc.mode)
			}
			if !reflect.DeepEqual(got, tc.want) {
				t.Errorf("containers\n got %+v\nwant %+v", got, tc.want)
			}
			if w := s.warnings(); len(w) > 0 {
				t.Errorf("warnings %q", w)
			}
			if ws := got[0].WorkingSet(); ws != 100000000 {
				t.Errorf("working set %d", ws)
			}
		})
	}
}

// The next read notices a container that has exited or started.
func TestContainersStartAndExit(t *testing.T) {
	proc, sys := machineV2.write(t)
	g := newCgroupReader(proc, sys)
	defer g.close()
	buf := make([]byte, 4096)
	var all []Container
	readAndCount := func() int {
		buf, all = g.read(buf, all)
		return len(all)
	}
	if n := readAndCount(); n != 2 {
		t.Fatalf("%d containers, want 2", n)
	}
	if err := os.RemoveAll(filepath.Join(sys, "fs/cgroup/kubepods.slice")); err != nil {
		t.Fatal(err)
	}
	if n := readAndCount(); n != 1 {
		t.Errorf("%d containers after one is gone, want 1", n)
	}
	dir := filepath.Join(sys, "fs/cgroup/docker", podID)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	mustWrite(t, filepath.Join(dir, "cpu.stat"), "usage_usec 7\n")
	if n := readAndCount(); n != 2 || all[1].Engine != "docker" || all[1].CPUNanos != 7000 || all[1].NetKnown {
		t.Fatalf("%d containers after one started, want 2: %+v", n, all)
	}
	// The first process starts after its group is created.
	mustWrite(t, filepath.Join(dir, "cgroup.procs"), "77\n")
	mustWrite(t, filepath.Join(proc, "77/net/dev"), "h\nh\n  eth0: 5 1 0 0 0 0 0 0 6 1 0 0 0 0 0 0\n")
	readAndCount()
	if !all[1].NetKnown || all[1].RxBytes != 5 || all[1].TxBytes != 6 {
		t.Errorf("no network: %+v", all[1])
	}
}

// A container with --net=host does not get the network counters of the machine. The test gives the
// container's process, 4242, the same network namespace as process 1.
func TestHostNetwork(t *testing.T) {
	proc, sys := machineV2.write(t)
	for _, pid := range []string{"1", "4242"} {
		if err := os.MkdirAll(filepath.Join(proc, pid, "ns"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink("net:[1]", filepath.Join(proc, pid, "ns/net")); err != nil {
			t.Fatal(err)
		}
	}
	g := newCgroupReader(proc, sys)
	defer g.close()
	if _, all := g.read(make([]byte, 4096), nil); all[0].NetKnown || all[0].RxBytes != 0 {
		t.Errorf("container %+v", all[0])
	}
}

func TestCgroupReadAllocations(t *testing.T) {
	for name, tree := range map[string]tree{"v2": machineV2, "v1": machineV1, "hybrid": machineHybrid} {
		g := newCgroupReader(tree.write(t))
		defer g.close()
		buf, all := g.read(make([]byte, 4096), nil)
		for range maxNetTries { // until the search for network counters has ended
			buf, all = g.read(buf, all)
		}
		// Fewer rounds than rescanEvery, as a scan allocates.
		if n := testing.AllocsPerRun(rescanEvery-5-maxNetTries, func() { buf, all = g.read(buf, all) }); n != 0 {
			t.Errorf("%s: reading allocates %v times, want 0", name, n)
		}
	}
}

func TestNoCgroupTree(t *testing.T) {
	g := newCgroupReader(machine.write(t))
	defer g.close()
	if _, all := g.read(make([]byte, 4096), nil); len(all) != 0 || g.layout() != CgroupNone {
		t.Errorf("%v in mode %q", all, g.layout())
	}
	if w := g.warnings(); len(w) != 1 {
		t.Errorf("warnings %q", w)
	}
}
