package host

import (
	"path/filepath"
	"time"

	"pingd/monitor/host/scan"

	"pingd/monitor/series"
)

const (
	initialBufferSize = 16 << 10
	// reopenEvery is the number of samples between two attempts to open missing files.
	reopenEvery = 30
)

// Sample holds the metrics that are read every second. The zero value is ready for Sampler.Read.
type Sample struct {
	Time       time.Time
	Stat       Stat
	Load       Load
	Memory     Memory
	VM         VM
	Disks      []Disk
	Nets       []Net
	TCP        TCP
	Sockets    Sockets
	Pressure   Pressure
	Limits     Limits
	Clock      Clock
	Containers []Container

	// Missing lists the parts that the portable sampler has not measured. Their fields are zero,
	// and they are neither recorded nor exported.
	Missing Parts
	// CoreCount is the number of cores on systems that have no per-core times in Stat.
	CoreCount int
}

// Parts is a set of the parts of a Sample.
type Parts uint8

// The parts of a Sample.
const (
	CPUPart     Parts = 1 << iota // user, system and idle time
	LoadPart                      // the load averages
	MemoryPart                    // total, free and available memory
	SwapPart                      // total and free swap space
	DiskPart                      // the I/O counters of disks
	NetworkPart                   // bytes, packets and errors of network interfaces
	LinuxParts                    // everything else, which only /proc provides
)

// Has reports whether all the given parts were measured.
func (s *Sample) Has(parts Parts) bool { return s.Missing&parts == 0 }

// Sampler reads samples from /proc and /sys. Create it with NewSampler. It is not safe for
// concurrent use.
type Sampler struct {
	sources  []source
	cgroups  *cgroupReader
	disks    layerCache // tells physical disks from partitions and logical volumes
	nets     layerCache // tells physical interfaces from virtual ones
	clockErr error      // why the state of the clock is unknown
	buf      []byte
	reads    int
}

// source is a file and the parser that stores it in a Sample.
type source struct {
	path     string
	file     scan.File
	open     bool
	optional bool // a missing file causes no warning
	// what is missing without the file, for the warning
	consequence string
	parse       func([]byte, *Sample)
}

// NewSampler returns a Sampler for the trees mounted at proc and sys, usually "/proc" and
// "/sys". It opens no file yet. Files that cannot be read leave their part of a Sample
// zero; see Warnings.
func NewSampler(proc, sys string) *Sampler {
	return &Sampler{
		buf: make([]byte, initialBufferSize), cgroups: newCgroupReader(proc, sys), sources: sourcesOf(proc),
		disks: layerCache{dir: filepath.Join(sys, "class", "block"), find: diskLayer}, nets: layerCache{dir: filepath.Join(sys, "class", "net"), find: netLayer},
	}
}

// sourcesOf lists the files that are read every second. It uses the network files of process 1,
// because <proc>/net shows the network of the reading process.
func sourcesOf(proc string) []source {
	at := func(parts ...string) string { return filepath.Join(append([]string{proc}, parts...)...) }
	required := func(path, consequence string, parse func([]byte, *Sample)) source {
		return source{path: path, consequence: consequence, parse: parse}
	}
	optional := func(path string, parse func([]byte, *Sample)) source {
		return source{path: path, optional: true, parse: parse}
	}
	return []source{
		required(at("stat"), "no CPU metrics", func(b []byte, s *Sample) { ParseStat(b, &s.Stat) }),
		required(at("loadavg"), "no load", func(b []byte, s *Sample) { s.Load = ParseLoad(b) }),
		required(at("meminfo"), "no memory metrics", func(b []byte, s *Sample) { ParseMemory(b, &s.Memory) }),
		required(at("vmstat"), "no swap and OOM counters", func(b []byte, s *Sample) { ParseVM(b, &s.VM) }),
		required(at("diskstats"), "no disk metrics", func(b []byte, s *Sample) { s.Disks = ParseDisks(b, s.Disks) }),
		required(at("1", "net", "dev"), "no network metrics", func(b []byte, s *Sample) { s.Nets = ParseNets(b, s.Nets) }),
		required(at("1", "net", "snmp"), "no TCP metrics", func(b []byte, s *Sample) { ParseTCP(b, &s.TCP) }),
		required(at("1", "net", "netstat"), "no TCP queue counters", func(b []byte, s *Sample) { ParseTCP(b, &s.TCP) }),
		required(at("1", "net", "sockstat"), "no socket counts", func(b []byte, s *Sample) { ParseSockets(b, &s.Sockets) }),
		required(at("pressure", "cpu"), "no pressure (PSI); enable it with kernel option psi=1", func(b []byte, s *Sample) { s.Pressure.CPU = ParseStall(b) }),
		optional(at("pressure", "memory"), func(b []byte, s *Sample) { s.Pressure.Memory = ParseStall(b) }),
		optional(at("pressure", "io"), func(b []byte, s *Sample) { s.Pressure.IO = ParseStall(b) }),
		optional(at("pressure", "irq"), func(b []byte, s *Sample) { s.Pressure.IRQ = ParseStall(b) }),
		required(at("sys", "fs", "file-nr"), "no open file count", func(b []byte, s *Sample) { s.Limits.Files, s.Limits.FilesMax = ParseFiles(b) }),
		optional(at("sys", "net", "netfilter", "nf_conntrack_count"), func(b []byte, s *Sample) { s.Limits.Conntrack = scan.Number(b) }),
		optional(at("sys", "net", "netfilter", "nf_conntrack_max"), func(b []byte, s *Sample) { s.Limits.ConntrackMax = scan.Number(b) }),
		optional(at("sys", "kernel", "random", "entropy_avail"), func(b []byte, s *Sample) { s.Limits.Entropy = scan.Number(b) }),
	}
}

// Read stores a sample in dst and reuses its slices. As long as the disks, interfaces and
// containers stay the same, it allocates only when it searches for new files, every 30 seconds.
func (s *Sampler) Read(now time.Time, dst *Sample) {
	if s.reads%reopenEvery == 0 {
		s.reopen()
		s.disks.reset()
		s.nets.reset()
	}
	s.reads++
	dst.Time = now
	dst.TCP = TCP{}
	dst.Limits = Limits{}
	dst.Pressure = Pressure{}
	for i := range s.sources {
		src := &s.sources[i]
		if !src.open {
			continue
		}
		var data []byte
		var err error
		if s.buf, data, err = src.file.ReadAll(s.buf); err != nil {
			src.file.Close()
			src.open = false
			continue
		}
		src.parse(data, dst)
	}
	for i := range dst.Disks {
		dst.Disks[i].layer = s.disks.lookup(dst.Disks[i].Name)
	}
	for i := range dst.Nets {
		dst.Nets[i].layer = s.nets.lookup(dst.Nets[i].Name)
	}
	s.clockErr = readClock(&dst.Clock)
	s.buf, dst.Containers = s.cgroups.read(s.buf, dst.Containers)
}

// reopen tries to open the missing files, which may appear when a kernel module is loaded.
func (s *Sampler) reopen() {
	for i := range s.sources {
		src := &s.sources[i]
		if src.open {
			continue
		}
		if f, err := scan.Open(src.path); err == nil {
			src.file, src.open = f, true
		}
	}
}

// Warnings describes the files that the last Read could not read, and what is missing
// without them.
func (s *Sampler) Warnings() []string {
	var w []string
	for _, src := range s.sources {
		if !src.open && !src.optional {
			w = append(w, src.path+" cannot be read: "+src.consequence)
		}
	}
	if s.clockErr != nil {
		w = append(w, "the clock's synchronization status cannot be read, so there is no alert for it: allow the system call adjtimex ("+s.clockErr.Error()+")")
	}
	return append(w, s.cgroups.warnings()...)
}

// Mode returns the layout of the machine's cgroups.
func (s *Sampler) Mode() CgroupMode { return s.cgroups.layout() }

// Close closes the files. Read opens them again.
func (s *Sampler) Close() {
	for i := range s.sources {
		if s.sources[i].open {
			s.sources[i].file.Close()
			s.sources[i].open = false
		}
	}
	s.cgroups.close()
	s.reads = 0
}

// Record records the series of a second from two successive samples. If now is not later
// than old it records nothing.
func Record(r *series.Recorder, old, now *Sample) {
	dt := now.Time.Sub(old.Time).Seconds()
	if dt <= 0 {
		return
	}
	// A rate needs its counter in both samples.
	if old.Has(CPUPart) && now.Has(CPUPart) {
		recordCPU(r, old, now)
	}
	if now.Has(LoadPart) {
		recordLoad(r, now)
	}
	if now.Has(MemoryPart) {
		recordMemory(r, &now.Memory)
	}
	if now.Has(SwapPart) {
		recordSwap(r, &now.Memory)
	}
	if old.Has(DiskPart) && now.Has(DiskPart) {
		recordDisks(r, old, now, dt)
	}
	if old.Has(NetworkPart) && now.Has(NetworkPart) {
		recordNetwork(r, old, now, dt)
	}
	if now.Has(LinuxParts) {
		recordScheduler(r, old, now, dt)
		recordKernelMemory(r, old, now, dt)
		recordTCP(r, old, now, dt)
		recordContainers(r, old, now, dt)
		recordLimits(r, now)
	}
}
