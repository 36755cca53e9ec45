package host

import (
	"pingd/monitor/host/scan"
	"pingd/monitor/series"
)

// Memory is /proc/meminfo in bytes. Fields that the kernel does not have are zero.
type Memory struct {
	Total, Free, Available, Buffers, Cached        uint64
	Slab, Reclaimable, Dirty, Writeback, AnonPages uint64
	Shmem, SwapTotal, SwapFree, SwapCached         uint64
	Committed, HugeTotal, HugeFree                 uint64 // the last two in pages

	// SwapGrows is set if the system adds swap space on demand. Nearly full swap space is then
	// normal, so the used percentage is not recorded and raises no alert.
	SwapGrows bool
}

// Used returns the memory that cannot be freed without swapping.
func (m *Memory) Used() uint64 {
	if m.Available > m.Total {
		return 0
	}
	return m.Total - m.Available
}

// ParseMemory reads /proc/meminfo into m.
func ParseMemory(b []byte, m *Memory) {
	*m = Memory{}
	for len(b) > 0 {
		var line []byte
		line, b = scan.Line(b)
		key, rest := scan.Field(line)
		to := m.field(key)
		if to == nil {
			continue
		}
		n, unit := scan.NextNumber(rest)
		if u, _ := scan.Field(unit); string(u) == "kB" && n < 1<<54 { // a larger number would overflow
			n *= 1024
		}
		*to = n
	}
}

// field returns the field for a key of /proc/meminfo, or nil if the key is of no interest.
func (m *Memory) field(key []byte) *uint64 {
	switch string(key) {
	case "MemTotal:":
		return &m.Total
	case "MemFree:":
		return &m.Free
	case "MemAvailable:":
		return &m.Available
	case "Buffers:":
		return &m.Buffers
	case "Cached:":
		return &m.Cached
	case "Slab:":
		return &m.Slab
	case "SReclaimable:":
		return &m.Reclaimable
	case "Dirty:":
		return &m.Dirty
	case "Writeback:":
		return &m.Writeback
	case "AnonPages:":
		return &m.AnonPages
	case "Shmem:":
		return &m.Shmem
	case "SwapTotal:":
		return &m.SwapTotal
	case "SwapFree:":
		return &m.SwapFree
	case "SwapCached:":
		return &m.SwapCached
	case "Committed_AS:":
		return &m.Committed
	case "HugePages_Total:":
		return &m.HugeTotal
	case "HugePages_Free:":
		return &m.HugeFree
	}
	return nil
}

// VM holds selected counters from /proc/vmstat.
type VM struct {
	SwapIn, SwapOut uint64 // pages since boot
	Faults          uint64 // page faults since boot
	MajorFaults     uint64 // page faults that read from a disk
	OOMKills        uint64 // processes killed because memory ran out
}

// ParseVM reads /proc/vmstat into v.
func ParseVM(b []byte, v *VM) {
	*v = VM{}
	for len(b) > 0 {
		var line []byte
		line, b = scan.Line(b)
		key, rest := scan.Field(line)
		var to *uint64
		switch string(key) {
		case "pswpin":
			to = &v.SwapIn
		case "pswpout":
			to = &v.SwapOut
		case "pgfault":
			to = &v.Faults
		case "pgmajfault":
			to = &v.MajorFaults
		case "oom_kill":
			to = &v.OOMKills
		default:
			continue
		}
		*to, _ = scan.NextNumber(rest)
	}
}

func recordMemory(r *series.Recorder, m *Memory) {
	r.Put(float64(m.Total), "mem.total")
	r.Put(float64(m.Used()), "mem.used")
	r.Put(float64(m.Available), "mem.available")
	r.Put(float64(m.Free), "mem.free")
	r.Put(series.Percent(float64(m.Available), float64(m.Total)), "mem.available_share")
}

func recordSwap(r *series.Recorder, m *Memory) {
	used := float64(m.SwapTotal - min(m.SwapFree, m.SwapTotal))
	r.Put(float64(m.SwapTotal), "swap.total")
	r.Put(used, "swap.used")
	if m.SwapTotal > 0 && !m.SwapGrows {
		r.Put(series.Percent(used, float64(m.SwapTotal)), "swap.used_share")
	}
}

// recordKernelMemory records the memory metrics that only Linux provides, from two samples that are
// dt seconds apart.
func recordKernelMemory(r *series.Recorder, old, now *Sample, dt float64) {
	m := &now.Memory
	r.Put(float64(m.Buffers), "mem.buffers")
	r.Put(float64(m.Cached), "mem.cached")
	r.Put(float64(m.Slab), "mem.slab")
	r.Put(float64(m.Dirty), "mem.dirty")
	r.Put(float64(m.AnonPages), "mem.anon")
	r.Put(float64(pageSize)*series.Rate(old.VM.SwapIn, now.VM.SwapIn, dt), "swap.in")
	r.Put(float64(pageSize)*series.Rate(old.VM.SwapOut, now.VM.SwapOut, dt), "swap.out")
	r.Put(series.Rate(old.VM.MajorFaults, now.VM.MajorFaults, dt), "mem.major_faults")
	r.Put(series.Increase(old.VM.OOMKills, now.VM.OOMKills), "mem.oom_kills")
}
