package series

import (
	"slices"
	"strings"

	"pingd/monitor/history"
)

// Family is the group of all series whose names start with the same word.
type Family struct {
	Name string
	// Cluster is set if the series describe the whole cluster, so that every monitor records the
	// same values. Other series describe the monitor's own host.
	Cluster bool
	// Metrics is the prefix of the Prometheus metrics under which package export provides the same
	// data. It is empty if the measured process exports the data itself.
	Metrics string
	// Series lists the names without the family prefix, grouped by unit.
	Series []Unit
}

// Unit lists the series that have one unit. Series holds their names, separated by spaces. A "*"
// stands for a variable part, such as the name of a disk. Counts and rates of events have an empty
// unit.
type Unit struct{ Name, Series string }

const percentiles = "p50 p95 p99"

// Families lists every family. It is sorted by name, because FamilyOf uses binary search. Each
// inner literal is a Unit: the unit, then the series that have it.
var Families = []Family{
	{Name: "backend", Cluster: true, Series: []Unit{
		{"", "*.requests *.errors *.retries *.current *.queue *.up"}, {"%", "*.error_share"}, {"ms", "*.p50 *.p95 *.p99"},
	}},
	{Name: "backends", Cluster: true, Series: []Unit{{"", "up down"}}},
	// days until expiry, recorded for the last 30 days
	{Name: "certificate", Cluster: true, Series: []Unit{{"days", "*.days"}}},
	{Name: "clock", Metrics: "node_timex_", Series: []Unit{{"ms", "offset"}, {"", "synced"}}},
	{Name: "conntrack", Metrics: "node_nf_conntrack_", Series: []Unit{{"", "entries"}, {"%", "share"}}},
	{Name: "container", Metrics: "container_", Series: []Unit{
		{"%", "*.cpu *.cpu_share *.throttled *.memory_share *.psi_cpu *.psi_memory *.psi_memory_full *.psi_io *.psi_io_full *.psi_irq"},
		{"bytes", "*.memory"},
		{"bytes/s", "*.read *.write *.rx *.tx"},
		{"", "*.processes *.oom_kills"},
	}},
	{Name: "counter", Cluster: true, Series: []Unit{{"", "*.visits"}}},
	{Name: "cpu", Metrics: "node_cpu_", Series: []Unit{{"%", "busy user nice system irq iowait steal core.*"}}},
	{Name: "disk", Metrics: "node_disk_", Series: []Unit{
		{"bytes/s", "read write *.read *.write"}, {"%", "util *.util"}, {"ms", "await *.await"}, {"", "*.read_ops *.write_ops *.queue"},
	}},
	{Name: "etcd", Cluster: true, Series: []Unit{{"", "keys leases watches clients"}, {"bytes", "bytes history"}, {"%", "quota_share"}}},
	{Name: "fd", Metrics: "node_filefd_", Series: []Unit{{"", "open"}, {"%", "share"}}},
	{Name: "heat", Metrics: "node_hwmon_temp_", Series: []Unit{{"%", "*"}}}, // percent of the critical temperature
	{Name: "host", Cluster: true, Series: []Unit{
		{"%", "*.cpu *.iowait *.steal *.memory *.psi_io *.disk_util *.space"}, {"bytes/s", "*.rx *.tx"},
	}},
	{Name: "latency", Cluster: true, Series: []Unit{{"ms", percentiles}}},
	// 15_share is the 15-minute load average as a percentage of the number of cores.
	{Name: "load", Metrics: "node_load", Series: []Unit{{"", "1 5 15"}, {"%", "15_share"}}},
	{Name: "mem", Metrics: "node_memory_", Series: []Unit{
		{"bytes", "total used available free buffers cached slab dirty anon"}, {"%", "available_share"}, {"", "major_faults oom_kills"},
	}},
	{Name: "net", Metrics: "node_network_", Series: []Unit{
		{"bytes/s", "rx tx *.rx *.tx"}, {"%", "*.drop_share"}, {"", "*.rx_packets *.tx_packets *.errors *.drops"},
	}},
	{Name: "node", Cluster: true, Series: []Unit{{"ms", "*.skew"}, {"", "*.restarts"}}},
	{Name: "nodes", Cluster: true, Series: []Unit{{"", "alive dead"}}},
	{Name: "procs", Metrics: "node_procs_", Series: []Unit{{"", "running blocked count switches interrupts forks"}}},
	{Name: "proxies", Cluster: true, Series: []Unit{{"", "alive"}}},
	{Name: "proxy", Cluster: true, Series: []Unit{{"", "*.requests *.connections"}, {"%", "*.connection_share"}}},
	// percent of the time
	{Name: "psi", Metrics: "node_pressure_", Series: []Unit{{"%", "cpu memory memory_full io io_full irq"}}},
	{Name: "raft", Cluster: true, Series: []Unit{
		{"", "commits commands term has_leader leader_changes failovers alive margin lag"}, {"ms", "fsync.p50 fsync.p95 fsync.p99"},
	}},
	{Name: "requests", Cluster: true, Series: []Unit{
		{"", "rate errors retries redispatches queue connections usual 1xx 2xx 3xx 4xx 5xx"}, {"%", "error_share of_usual"}, {"bytes/s", "in out"},
	}},
	{Name: "self", Series: []Unit{{"%", "cpu"}, {"bytes", "memory"}}}, // this process
	// 100 while clients are served, 0 during an outage
	{Name: "served", Cluster: true, Series: []Unit{{"%", "share"}}},
	{Name: "space", Metrics: "node_filesystem_", Series: []Unit{{"%", "*.used *.inodes"}, {"bytes", "*.avail"}, {"h", "*.hours"}}}, // hours until full
	{Name: "store", Cluster: true, Series: []Unit{{"", "keys clients *.commands *.lag *.refuses *.diverged *.rebuilt *.disputed"}, {"ms", "*.last_contact *.p50 *.p95 *.p99"}}},
	{Name: "swap", Metrics: "node_memory_Swap", Series: []Unit{{"bytes", "total used"}, {"%", "used_share"}, {"bytes/s", "in out"}}},
	{Name: "tcp", Metrics: "node_netstat_Tcp", Series: []Unit{
		{"", "established active_opens passive_opens resets timeouts listen_overflows listen_drops inuse time_wait orphan"},
		{"%", "retrans"},
		{"bytes", "memory"},
	}},
	{Name: "temp", Metrics: "node_hwmon_temp_", Series: []Unit{{"°C", "*"}}},
	{Name: "vip", Cluster: true, Series: []Unit{{"", "*.held *.move_failed *.release_failed"}}}, // virtual addresses
	{Name: "visits", Cluster: true, Series: []Unit{{"", "rate batches errors"}}},
}

// FamilyOf returns the family of a series or a pattern, or nil if there is none.
func FamilyOf(name string) *Family {
	first, _, dotted := strings.Cut(name, ".")
	i, ok := slices.BinarySearchFunc(Families, first, func(f Family, name string) int { return strings.Compare(f.Name, name) })
	if !ok || !dotted {
		return nil
	}
	return &Families[i]
}

// UnitOf returns the unit of a series, and whether Families lists the series at all.
func UnitOf(name string) (unit string, known bool) {
	f := FamilyOf(name)
	if f == nil {
		return "", false
	}
	for _, u := range f.Series {
		for rest := range strings.FieldsSeq(u.Series) {
			if history.Match(f.Name+"."+rest, name) {
				return u.Name, true
			}
		}
	}
	return "", false
}

// ratios lists the percentage series together with the counts from which they are computed. The
// name of a count is the name of the percentage with its last word replaced by part or by a word of
// whole.
var ratios = [...]struct {
	share, part string
	whole       [2]string // the denominator is the sum of these
}{
	{share: "requests.error_share", part: "errors", whole: [2]string{"rate"}},
	{share: "backend.*.error_share", part: "errors", whole: [2]string{"requests"}},
	{share: "net.*.drop_share", part: "drops", whole: [2]string{"rx_packets", "tx_packets"}},
}

// Parts names the series from which a percentage is computed.
type Parts struct {
	Part  string   // the numerator
	Whole []string // the denominator is the sum of these
}

// PartsOf returns the parts of a percentage series, or nil for any other series.
func PartsOf(name string) *Parts {
	for i := range ratios {
		s := &ratios[i]
		if !history.Match(s.share, name) {
			continue
		}
		base := name[:strings.LastIndexByte(name, '.')+1]
		p := &Parts{Part: base + s.part}
		for _, w := range s.whole {
			if w != "" {
				p.Whole = append(p.Whole, base+w)
			}
		}
		return p
	}
	return nil
}
