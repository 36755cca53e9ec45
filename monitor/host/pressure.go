package host

import (
	"pingd/monitor/host/scan"
	"pingd/monitor/series"
)

// Stall holds one file of pressure stall information (Documentation/accounting/psi.rst): how long
// some or all runnable tasks have waited for a resource, in microseconds since boot. Known is false
// if the kernel does not provide the file.
type Stall struct {
	Some, Full uint64
	Known      bool
}

// Pressure holds the stall information of a machine or a container. IRQ has only the Full value,
// and only if the kernel was built with interrupt accounting.
type Pressure struct{ CPU, Memory, IO, IRQ Stall }

// ParseStall parses a pressure file. It uses only the totals, because the kernel's averages cover
// 10 seconds or more.
func ParseStall(b []byte) (s Stall) {
	for len(b) > 0 {
		var line []byte
		line, b = scan.Line(b)
		kind, rest := scan.Field(line)
		for {
			var f []byte
			f, rest = scan.Field(rest)
			if len(f) == 0 {
				break
			}
			if !scan.HasPrefix(f, "total=") {
				continue
			}
			total := scan.Number(f[len("total="):])
			switch string(kind) {
			case "some":
				s.Some, s.Known = total, true
			case "full":
				s.Full, s.Known = total, true
			}
		}
	}
	return s
}

// recordPressure records the waiting time as a percentage of the dt seconds between old and now.
// The prefix is "psi" for the machine, or "container" and the ID for a container.
func recordPressure(r *series.Recorder, old, now *Pressure, dt float64, prefix ...string) {
	// name and full are the series of Stall.Some and Stall.Full. Dividing by 1e6 converts
	// microseconds.
	recordResource := func(o, n Stall, name, full string) {
		if !o.Known || !n.Known {
			return
		}
		recordStall(r, 100*series.Rate(o.Some, n.Some, dt)/1e6, prefix, name)
		if full != "" {
			recordStall(r, 100*series.Rate(o.Full, n.Full, dt)/1e6, prefix, full)
		}
	}
	recordResource(old.CPU, now.CPU, "cpu", "")
	recordResource(old.Memory, now.Memory, "memory", "memory_full")
	recordResource(old.IO, now.IO, "io", "io_full")
	if old.IRQ.Known && now.IRQ.Known {
		recordStall(r, 100*series.Rate(old.IRQ.Full, now.IRQ.Full, dt)/1e6, prefix, "irq")
	}
}

// recordStall records the series psi.NAME or container.ID.psi_NAME, depending on the prefix.
func recordStall(r *series.Recorder, v float64, prefix []string, name string) {
	v = min(v, 100) // the kernel updates totals in steps that may exceed a second
	switch len(prefix) {
	case 1:
		r.Put(v, prefix[0], name)
	case 2:
		r.Put(v, prefix[0], prefix[1], "psi_"+name)
	}
}
