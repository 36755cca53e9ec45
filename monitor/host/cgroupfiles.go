package host

import (
	"pingd/monitor/host/scan"
)

// The parsers below read one cgroup file each. Version 2 is described in
// Documentation/admin-guide/cgroup-v2.rst, version 1 in cgroup-v1/.

// cgroupFile is a file of a cgroup with its parser.
type cgroupFile struct {
	controller string // hierarchy of version 1; empty in version 2
	name       string
	parse      func([]byte, *Container)
}

// cgroupFilesV2 lists the files of a version 2 cgroup as controller, name and parser. The three
// pressure files must come last, for cgroupFilesHybrid.
var cgroupFilesV2 = []cgroupFile{
	{"", "cpu.stat", parseCPUStatV2},
	{"", "cpu.max", parseCPUMaxV2},
	{"", "memory.current", func(b []byte, c *Container) { c.Memory = scan.Number(b) }},
	{"", "memory.max", func(b []byte, c *Container) { c.MemoryLimit = parseLimit(b) }},
	{"", "memory.stat", parseMemoryStat},
	{"", "memory.events", parseOOMKills},
	{"", "io.stat", parseIOStatV2},
	{"", "pids.current", func(b []byte, c *Container) { c.Processes = scan.Number(b) }},
	{"", "cpu.pressure", func(b []byte, c *Container) { c.Pressure.CPU = ParseStall(b) }},
	{"", "memory.pressure", func(b []byte, c *Container) { c.Pressure.Memory = ParseStall(b) }},
	{"", "io.pressure", func(b []byte, c *Container) { c.Pressure.IO = ParseStall(b) }},
}

// cgroupFilesHybrid lists the pressure files. On a hybrid system, they are the only files that are
// read from the version 2 tree.
var cgroupFilesHybrid = cgroupFilesV2[len(cgroupFilesV2)-3:]

var cgroupFilesV1 = []cgroupFile{
	{"cpuacct", "cpuacct.usage", func(b []byte, c *Container) { c.CPUNanos = scan.Number(b) }},
	{"cpuacct", "cpuacct.stat", parseCPUAcctV1},
	{"cpu", "cpu.stat", parseThrottlingV1},
	{"cpu", "cpu.cfs_quota_us", parseQuotaV1},
	{"cpu", "cpu.cfs_period_us", parsePeriodV1},
	{"memory", "memory.usage_in_bytes", func(b []byte, c *Container) { c.Memory = scan.Number(b) }},
	{"memory", "memory.limit_in_bytes", func(b []byte, c *Container) { c.MemoryLimit = parseLimit(b) }},
	{"memory", "memory.stat", parseMemoryStat},
	{"memory", "memory.oom_control", parseOOMKills}, // also has an "oom_kill n" line
	{"blkio", "blkio.throttle.io_service_bytes", parseIOBytesV1},
	{"pids", "pids.current", func(b []byte, c *Container) { c.Processes = scan.Number(b) }},
}

// eachCounter calls fn for each line "key value" of b.
func eachCounter(b []byte, fn func(key []byte, n uint64, c *Container), c *Container) {
	for len(b) > 0 {
		var line []byte
		line, b = scan.Line(b)
		key, rest := scan.Field(line)
		n, _ := scan.NextNumber(rest)
		fn(key, n, c)
	}
}

// parseLimit parses a limit. It returns 0 if there is none: for "max", and for the huge number that
// version 1 uses instead.
func parseLimit(b []byte) uint64 {
	if n := scan.Number(b); n < minUnlimited {
		return n
	}
	return 0
}

func parseCPUStatV2(b []byte, c *Container) {
	eachCounter(b, func(key []byte, n uint64, c *Container) {
		switch string(key) {
		case "usage_usec":
			c.CPUNanos = n * 1000
		case "user_usec":
			c.UserNanos = n * 1000
		case "system_usec":
			c.SystemNanos = n * 1000
		case "nr_periods":
			c.Periods = n
		case "nr_throttled":
			c.ThrottledPeriods = n
		case "throttled_usec":
			c.ThrottledNanos = n * 1000
		}
	}, c)
}

// parseCPUMaxV2 parses "QUOTA PERIOD" into a number of cores. The quota is "max" if there is no
// limit.
func parseCPUMaxV2(b []byte, c *Container) {
	line, _ := scan.Line(b)
	quota, rest := scan.Field(line)
	period, _ := scan.NextNumber(rest)
	if scan.IsNumber(quota) && period > 0 {
		c.CPULimit = float64(scan.Number(quota)) / float64(period)
	}
}

// parseMemoryStat parses memory.stat of both cgroup versions. Version 2 always includes child
// groups. In version 1, only the total_ lines include them.
func parseMemoryStat(b []byte, c *Container) {
	eachCounter(b, func(key []byte, n uint64, c *Container) {
		switch string(key) {
		case "anon", "total_rss":
			c.RSS = n
		case "file", "total_cache":
			c.Cache = n
		case "inactive_file", "total_inactive_file":
			c.Inactive = n
		}
	}, c)
}

func parseOOMKills(b []byte, c *Container) {
	eachCounter(b, func(key []byte, n uint64, c *Container) {
		if string(key) == "oom_kill" {
			c.OOMKills = n
		}
	}, c)
}

// parseIOStatV2 sums io.stat over all devices: "254:0 rbytes=1 wbytes=2 ...".
func parseIOStatV2(b []byte, c *Container) {
	for len(b) > 0 {
		var line, f []byte
		line, b = scan.Line(b)
		for f, line = scan.Field(line); len(f) > 0; f, line = scan.Field(line) {
			switch {
			case scan.HasPrefix(f, "rbytes="):
				c.ReadBytes += scan.Number(f[len("rbytes="):])
			case scan.HasPrefix(f, "wbytes="):
				c.WriteBytes += scan.Number(f[len("wbytes="):])
			}
		}
	}
}

func parseCPUAcctV1(b []byte, c *Container) {
	eachCounter(b, func(key []byte, n uint64, c *Container) {
		switch string(key) {
		case "user":
			c.UserNanos = n * (1e9 / UserHZ)
		case "system":
			c.SystemNanos = n * (1e9 / UserHZ)
		}
	}, c)
}

func parseThrottlingV1(b []byte, c *Container) {
	eachCounter(b, func(key []byte, n uint64, c *Container) {
		switch string(key) {
		case "nr_periods":
			c.Periods = n
		case "nr_throttled":
			c.ThrottledPeriods = n
		case "throttled_time":
			c.ThrottledNanos = n
		}
	}, c)
}

// parseQuotaV1 stores the quota in CPULimit, and parsePeriodV1, which runs next, divides it by the
// period. A quota of -1 means no limit and is read as 0.
func parseQuotaV1(b []byte, c *Container) { c.CPULimit = float64(scan.Number(b)) }

func parsePeriodV1(b []byte, c *Container) {
	if period := scan.Number(b); period > 0 {
		c.CPULimit /= float64(period)
	}
}

// parseIOBytesV1 sums lines such as "254:0 Read 4096". The last line is a total.
func parseIOBytesV1(b []byte, c *Container) {
	for len(b) > 0 {
		var line []byte
		line, b = scan.Line(b)
		_, rest := scan.Field(line)
		op, rest := scan.Field(rest)
		n, _ := scan.NextNumber(rest)
		switch string(op) {
		case "Read":
			c.ReadBytes += n
		case "Write":
			c.WriteBytes += n
		}
	}
}

// parseContainerNet sums the interfaces in /proc/<pid>/net/dev of a container, except for
// the loopback.
func parseContainerNet(b []byte, c *Container) {
	for len(b) > 0 {
		var line []byte
		line, b = scan.Line(b)
		name, rest, ok := scan.CutColon(line)
		if !ok || len(name) == 0 || string(name) == "lo" {
			continue
		}
		var rx, tx, rxDrop, txDrop, skip uint64
		// There are eight receive columns, then the transmit columns. Both begin with bytes,
		// packets, errors and drops.
		for _, f := range [...]*uint64{
			&rx, &skip, &skip, &rxDrop, &skip, &skip, &skip, &skip, &tx, &skip, &skip, &txDrop,
		} {
			*f, rest = scan.NextNumber(rest)
		}
		c.RxBytes += rx
		c.TxBytes += tx
		c.RxDrops += rxDrop
		c.TxDrops += txDrop
	}
	c.NetKnown = true
}
