package host

import (
	"strconv"

	"pingd/monitor/host/scan"
	"pingd/monitor/series"
)

// UserHZ is the number of ticks per second in the CPU times of /proc. It is 100 on all
// architectures that Go supports, regardless of the kernel's HZ.
const UserHZ = 100

// maxCores bounds the memory that a malformed line can make ParseStat allocate.
const maxCores = 4096

// CPU holds the time that one core, or all cores together, spent in each mode since boot, in ticks
// (see /proc/stat in proc(5)). User and Nice include guest time.
type CPU struct {
	User, Nice, System, Idle, Iowait, IRQ, SoftIRQ, Steal uint64
	Guest, GuestNice                                      uint64 // parts of User and Nice
}

// Total returns the sum of all modes.
func (c CPU) Total() uint64 {
	return c.User + c.Nice + c.System + c.Idle + c.Iowait + c.IRQ + c.SoftIRQ + c.Steal
}

// Stat is /proc/stat. The index of Cores is the kernel's CPU number; offline cores are
// zero.
type Stat struct {
	Total    CPU
	Cores    []CPU
	Context  uint64 // context switches since boot
	Intr     uint64 // interrupts since boot
	Forks    uint64 // processes created since boot
	BootTime uint64 // unix seconds
	Running  uint64 // runnable threads now
	Blocked  uint64 // threads waiting for a device now
	SoftIntr uint64 // soft interrupts since boot
}

// ParseStat reads /proc/stat into s and reuses s.Cores.
func ParseStat(b []byte, s *Stat) {
	cores := s.Cores[:0]
	*s = Stat{}
	for len(b) > 0 {
		var line []byte
		line, b = scan.Line(b)
		key, rest := scan.Field(line)
		switch {
		case scan.HasPrefix(key, "cpu"):
			number := key[len("cpu"):]
			if len(number) == 0 { // the sum of all cores
				s.Total = parseCPU(rest)
				continue
			}
			n := scan.Number(number)
			if !scan.IsNumber(number) || n >= maxCores {
				continue
			}
			// Offline cores have no line. Leave their entries zero, so that the index is the
			// kernel's number.
			for uint64(len(cores)) <= n {
				cores = scan.Grow(cores)
				cores[len(cores)-1] = CPU{}
			}
			cores[n] = parseCPU(rest)
		default:
			s.parseCounter(key, rest)
		}
	}
	s.Cores = cores
}

func (s *Stat) parseCounter(key, rest []byte) {
	var to *uint64
	switch string(key) {
	case "ctxt":
		to = &s.Context
	case "intr":
		to = &s.Intr
	case "softirq":
		to = &s.SoftIntr
	case "processes":
		to = &s.Forks
	case "btime":
		to = &s.BootTime
	case "procs_running":
		to = &s.Running
	case "procs_blocked":
		to = &s.Blocked
	default:
		return
	}
	*to, _ = scan.NextNumber(rest)
}

func parseCPU(b []byte) (c CPU) {
	for _, to := range [...]*uint64{&c.User, &c.Nice, &c.System, &c.Idle, &c.Iowait, &c.IRQ, &c.SoftIRQ, &c.Steal, &c.Guest, &c.GuestNice} {
		*to, b = scan.NextNumber(b)
	}
	return c
}

// Load is /proc/loadavg: the load averages of 1, 5 and 15 minutes.
type Load struct{ One, Five, Fifteen float64 }

// ParseLoad reads /proc/loadavg.
func ParseLoad(b []byte) (l Load) {
	for _, to := range [...]*float64{&l.One, &l.Five, &l.Fifteen} {
		var f []byte
		f, b = scan.Field(b)
		*to = scan.Decimal(f)
	}
	return l
}

func recordCPU(r *series.Recorder, old, now *Sample) {
	o, n := &old.Stat.Total, &now.Stat.Total
	total := series.Increase(o.Total(), n.Total())
	percentOfTotal := func(o, n uint64) float64 { return series.Percent(series.Increase(o, n), total) }
	user, nice := percentOfTotal(o.User, n.User), percentOfTotal(o.Nice, n.Nice)
	system, irq := percentOfTotal(o.System, n.System), percentOfTotal(o.IRQ+o.SoftIRQ, n.IRQ+n.SoftIRQ)
	steal := percentOfTotal(o.Steal, n.Steal)
	r.Put(user, "cpu.user")
	r.Put(system, "cpu.system")
	if now.Has(LinuxParts) {
		r.Put(nice, "cpu.nice")
		r.Put(irq, "cpu.irq")
		r.Put(percentOfTotal(o.Iowait, n.Iowait), "cpu.iowait")
		r.Put(steal, "cpu.steal")
	}
	r.Put(user+nice+system+irq+steal, "cpu.busy")
	for i := range min(len(old.Stat.Cores), len(now.Stat.Cores)) {
		o, n := &old.Stat.Cores[i], &now.Stat.Cores[i]
		if n.Total() == 0 {
			continue // offline
		}
		all := series.Increase(o.Total(), n.Total())
		idle := series.Increase(o.Idle+o.Iowait, n.Idle+n.Iowait)
		r.Put(series.Percent(all-idle, all), "cpu.core", coreName(i))
	}
}

func recordLoad(r *series.Recorder, now *Sample) {
	// CoreCount is set only on systems without per-core times, so the cores are not counted twice.
	online := now.CoreCount
	for _, core := range now.Stat.Cores {
		if core.Total() > 0 {
			online++
		}
	}
	r.Put(now.Load.One, "load.1")
	r.Put(now.Load.Five, "load.5")
	r.Put(now.Load.Fifteen, "load.15")
	if online > 0 {
		r.Put(100*now.Load.Fifteen/float64(online), "load.15_share")
	}
}

func recordScheduler(r *series.Recorder, old, now *Sample, dt float64) {
	r.Put(float64(now.Stat.Running), "procs.running")
	r.Put(float64(now.Stat.Blocked), "procs.blocked")
	r.Put(series.Rate(old.Stat.Context, now.Stat.Context, dt), "procs.switches")
	r.Put(series.Rate(old.Stat.Intr, now.Stat.Intr, dt), "procs.interrupts")
	r.Put(series.Rate(old.Stat.Forks, now.Stat.Forks, dt), "procs.forks")
	recordPressure(r, &old.Pressure, &now.Pressure, dt, "psi")
}

// coreNames avoids an allocation for each core and sample.
var coreNames = func() (names [256]string) {
	for i := range names {
		names[i] = strconv.Itoa(i)
	}
	return names
}()

func coreName(i int) string {
	if i < len(coreNames) {
		return coreNames[i]
	}
	return strconv.Itoa(i)
}
