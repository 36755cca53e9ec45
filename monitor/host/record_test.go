package host

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"pingd/monitor/history"
	"pingd/monitor/series"
)

var t0 = time.Unix(1_800_000_000, 0)

// recorded runs fn for one second of a new ring and returns the ring.
func recorded(t *testing.T, fn func(*series.Recorder)) *history.Ring {
	t.Helper()
	ring := history.NewRing(300)
	var r series.Recorder
	r.Begin(ring, t0.Unix())
	fn(&r)
	r.End()
	for _, name := range ring.Names() {
		if _, known := series.UnitOf(name); !known {
			t.Errorf("series.Families lacks %s", name)
		}
	}
	return ring
}

// expect checks the values of series. A name that starts with "-" means that the series must have
// no value.
func expect(t *testing.T, ring *history.Ring, want map[string]float64) {
	t.Helper()
	for name, v := range want {
		got, ok := ring.Value(strings.TrimPrefix(name, "-"))
		switch {
		case name[0] == '-' && ok:
			t.Errorf("%s has %v, and should have nothing", name[1:], got)
		case name[0] != '-' && (!ok || math.Abs(got-v) > 1e-4*math.Max(1, math.Abs(v))):
			t.Errorf("%s = %v (%v), want %v", name, got, ok, v)
		}
	}
}

// Record derives the series from two samples that lie two seconds apart. A counter that has
// decreased gives 0, and a device or container that is new has no series yet.
func TestRecord(t *testing.T) {
	old := Sample{
		Time: t0,
		Stat: Stat{
			Total: CPU{User: 100, Idle: 900}, Cores: []CPU{{User: 50, Idle: 450}, {User: 50, Idle: 450}},
			Context: 10, Forks: 5, Intr: 7,
		},
		Disks:    []Disk{{Name: "vda", Reads: 10, ReadSectors: 8, ReadMS: 100}, {Name: "vda1", Reads: 10}},
		Nets:     []Net{{Name: "eth0", RxBytes: 1000, RxPackets: 10}, {Name: "lo", RxBytes: 5}, {Name: "gone"}, {Name: "veth1", RxBytes: 5}},
		TCP:      TCP{OutSegs: 1000, RetransSegs: 10},
		Pressure: Pressure{CPU: Stall{Some: 1e6, Known: true}, IRQ: Stall{Full: 0, Known: true}},
		Containers: []Container{
			{ID: "a", CPUNanos: 1e9}, {ID: "b", CPUNanos: 5, OOMKills: 1},
		},
	}
	now := old
	now.Time = t0.Add(2 * time.Second)
	now.Stat = Stat{
		Total: CPU{User: 190, System: 10, Iowait: 20, Steal: 10, Idle: 970}, Cores: []CPU{{User: 150, Idle: 450}, {User: 50, Idle: 550}},
		Context: 210, Forks: 3, Intr: 7, Running: 2,
	}
	now.Memory = Memory{Total: 1000, Available: 250, SwapTotal: 100, SwapFree: 40}
	now.Disks = []Disk{{Name: "vda", Reads: 30, ReadSectors: 4008, ReadMS: 300, BusyMS: 500}, {Name: "vda1", Reads: 30, ReadSectors: 4000}}
	now.Nets = []Net{{Name: "new", RxBytes: 7}, {Name: "eth0", RxBytes: 3000, RxPackets: 100, RxDrops: 10}, {Name: "lo", RxBytes: 9000}, {Name: "veth1", RxBytes: 9000}}
	now.TCP = TCP{OutSegs: 1200, RetransSegs: 20, ListenOverflows: 4, Established: 9}
	now.Pressure = Pressure{CPU: Stall{Some: 2e6, Known: true}, IRQ: Stall{Full: 5e5, Known: true}}
	now.Limits = Limits{Files: 50, FilesMax: 200, Conntrack: 5, ConntrackMax: 10}
	now.Clock = Clock{Known: true, Synced: true, Offset: 0.002}
	now.Containers = []Container{
		{ID: "b", CPUNanos: 3, OOMKills: 2},
		{ID: "a", CPUNanos: 4e9, CPULimit: 2, Memory: 300, Inactive: 100, MemoryLimit: 400, NetKnown: true, RxBytes: 10},
		{ID: strings.Repeat("c", 64)},
	}
	ring := recorded(t, func(r *series.Recorder) { Record(r, &old, &now) })
	// In the two seconds, the CPUs have used 200 ticks, 90 of them in user mode. Disk vda has read
	// 4000 sectors of 512 bytes, in 20 reads that took 200 ms. Container a has used 3 s of CPU time
	// with a limit of 2 cores, and its memory excludes the inactive part.
	expect(t, ring, map[string]float64{
		"cpu.user": 45, "cpu.system": 5, "cpu.iowait": 10, "cpu.steal": 5, "cpu.busy": 55, "cpu.core.0": 100, "cpu.core.1": 0,
		"procs.switches": 100, "procs.forks": 0, "procs.interrupts": 0, "procs.running": 2,
		"psi.cpu": 50, "psi.irq": 25, "-psi.io": 0,
		"mem.used": 750, "mem.available_share": 25, "swap.used": 60, "swap.used_share": 60,
		"disk.read": 512 * 2000, "disk.vda.read": 512 * 2000, "disk.vda1.read_ops": 10, "disk.vda.await": 10, "disk.util": 25,
		"-net.veth1.rx": 0, "net.rx": 1000, "net.eth0.drops": 5, "net.eth0.drop_share": 10, "net.lo.rx": 4497.5, "-net.new.rx": 0,
		"tcp.retrans": 5, "tcp.listen_overflows": 2, "tcp.established": 9,
		"fd.share": 25, "conntrack.share": 50, "clock.offset": 2, "clock.synced": 1,
		"container.a.cpu": 150, "container.a.cpu_share": 75, "container.a.memory": 200, "container.a.memory_share": 50, "container.a.rx": 5,
		"container.b.cpu": 0, "container.b.oom_kills": 1, "-container.b.rx": 0, "-container.b.memory_share": 0,
		"-container.cccccccccccc.cpu": 0,
	})
	if none := recorded(t, func(r *series.Recorder) { Record(r, &now, &old); Record(r, &now, &now) }); none.Len() != 0 {
		t.Errorf("samples in the wrong order give %q", none.Names())
	}
}

func TestRecordAllocations(t *testing.T) {
	checkRecordAllocations(t, NewSampler(machineV2.write(t)))
}

// checkRecordAllocations checks that recording the samples of s allocates nothing. It closes s.
func checkRecordAllocations(t *testing.T, s *Sampler) {
	defer s.Close()
	var old, now Sample
	s.Read(t0, &old)
	s.Read(t0.Add(time.Second), &now)
	if now.Memory.Total == 0 {
		t.Fatal("the sample has no memory")
	}
	ring := history.NewRing(300)
	var r series.Recorder
	record := func() {
		r.Begin(ring, now.Time.Unix())
		Record(&r, &old, &now)
		r.End()
	}
	record()
	if n := testing.AllocsPerRun(50, record); n != 0 {
		t.Errorf("recording a second allocates %v times, want 0", n)
	}
}

func TestRecordSpaces(t *testing.T) {
	ring := recorded(t, func(r *series.Recorder) {
		RecordSpaces(r, []Space{
			{Mount: "/", Size: 100, Free: 20, Avail: 20, Files: 10, FilesFree: 1}, {Mount: "/srv", Size: 100, Free: 100, Avail: 100},
		}, map[string]float64{"/": 12})
		RecordTemperatures(r, []Temperature{{Chip: "nvme", Sensor: "temp1", Celsius: 41, Limit: 82}, {Chip: "core", Sensor: "temp1", Celsius: 70}})
		r.Put(1, strings.Repeat("x", 300)) // an overlong name is dropped
	})
	// "heat" is a temperature as a percentage of the sensor's limit, which is 100 °C by default.
	expect(t, ring, map[string]float64{
		"space./.used": 80, "space./.inodes": 90, "space./.hours": 12, "space./srv.used": 0, "-space./srv.inodes": 0, "-space./srv.hours": 0,
		"temp.nvme.temp1": 41, "heat.nvme.temp1": 50, "heat.core.temp1": 70,
	})
	for _, tc := range []struct{ before, now, seconds, want float64 }{
		{1000, 900, 3600, 9}, {900, 1000, 3600, 0}, {100, 100, 60, 0}, {1e15, 1e15 - 1, 60, 0}, {10, 5, 0, 0},
	} {
		if got := HoursLeft(tc.before, tc.now, tc.seconds); got != tc.want {
			t.Errorf("HoursLeft(%v) = %v", tc, got)
		}
	}
	if ring.Len() != 10 {
		t.Errorf("series %s", fmt.Sprint(ring.Names()))
	}
}
