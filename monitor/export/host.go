package export

import (
	"runtime"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/monitor/host"
)

// metric is one exported metric. It has the same name as in node_exporter or cAdvisor if it has the
// same meaning, even where promtool would prefer snake_case.
type metric struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

// catalog contains every metric: define adds them as the variables below are initialized.
var catalog []metric

func define(kind prometheus.ValueType, name, help string, labels ...string) metric {
	m := metric{prometheus.NewDesc(name, help, labels, nil), kind}
	catalog = append(catalog, m)
	return m
}

func defineCounter(name, help string, labels ...string) metric {
	return define(prometheus.CounterValue, name, help, labels...)
}

func defineGauge(name, help string, labels ...string) metric {
	return define(prometheus.GaugeValue, name, help, labels...)
}

// defineUntyped is for node_netstat_*, which node_exporter exports without a type.
func defineUntyped(name, help string) metric { return define(prometheus.UntypedValue, name, help) }

// emit sends one value.
func (m metric) emit(ch chan<- prometheus.Metric, v float64, labels ...string) {
	for i := range labels {
		labels[i] = strings.ToValidUTF8(labels[i], "\uFFFD") // invalid UTF-8 would make the whole scrape fail
	}
	ch <- prometheus.MustNewConstMetric(m.desc, m.kind, v, labels...)
}

// Describe sends the descriptions of all metrics.
func Describe(ch chan<- *prometheus.Desc) {
	for _, d := range catalog {
		ch <- d.desc
	}
}

var (
	cpuSeconds = defineCounter("node_cpu_seconds_total", "Seconds the CPUs spent in each mode.", "cpu", "mode")
	load1      = defineGauge("node_load1", "1m load average.")
	load5      = defineGauge("node_load5", "5m load average.")
	load15     = defineGauge("node_load15", "15m load average.")
	running    = defineGauge("node_procs_running", "Number of processes in runnable state.")
	blocked    = defineGauge("node_procs_blocked", "Number of processes blocked waiting for I/O to complete.")
	switches   = defineCounter("node_context_switches_total", "Total number of context switches.")
	interrupts = defineCounter("node_intr_total", "Total number of interrupts serviced.")
	forks      = defineCounter("node_forks_total", "Total number of forks.")
	bootTime   = defineGauge("node_boot_time_seconds", "Node boot time, in unixtime.")

	psiCPU     = defineCounter("node_pressure_cpu_waiting_seconds_total", "Total time in seconds that processes have waited for CPU time.")
	psiIO      = defineCounter("node_pressure_io_waiting_seconds_total", "Total time in seconds that processes have waited due to IO congestion.")
	psiIOFull  = defineCounter("node_pressure_io_stalled_seconds_total", "Total time in seconds no process could make progress due to IO congestion.")
	psiMem     = defineCounter("node_pressure_memory_waiting_seconds_total", "Total time in seconds that processes have waited for memory.")
	psiMemFull = defineCounter("node_pressure_memory_stalled_seconds_total", "Total time in seconds no process could make progress due to memory congestion.")
	psiIRQFull = defineCounter("node_pressure_irq_stalled_seconds_total", "Total time in seconds no process could make progress due to IRQ congestion.")

	uname = defineGauge("node_uname_info", "Labeled system information as provided by the uname system call.", "domainname", "machine", "nodename", "release", "sysname", "version")

	cpuGuest = defineCounter("node_cpu_guest_seconds_total", "Seconds the CPUs spent in guests (VMs) for each mode.", "cpu", "mode")

	timexOffset = defineGauge("node_timex_offset_seconds", "Time offset in between local system and reference clock.")
	timexSync   = defineGauge("node_timex_sync_status", "Is clock synchronized to a reliable server (1 = yes, 0 = no).")
	timexMax    = defineGauge("node_timex_maxerror_seconds", "Maximum error in seconds.")
	timexEst    = defineGauge("node_timex_estimated_error_seconds", "Estimated error in seconds.")

	vmSwapIn  = defineUntyped("node_vmstat_pswpin", "/proc/vmstat information field pswpin.")
	vmSwapOut = defineUntyped("node_vmstat_pswpout", "/proc/vmstat information field pswpout.")
	vmFault   = defineUntyped("node_vmstat_pgfault", "/proc/vmstat information field pgfault.")
	vmMajor   = defineUntyped("node_vmstat_pgmajfault", "/proc/vmstat information field pgmajfault.")
	vmOOM     = defineUntyped("node_vmstat_oom_kill", "/proc/vmstat information field oom_kill.")

	filesOpen    = defineGauge("node_filefd_allocated", "File descriptor statistics: allocated.")
	filesMax     = defineGauge("node_filefd_maximum", "File descriptor statistics: maximum.")
	conntrack    = defineGauge("node_nf_conntrack_entries", "Number of currently allocated flow entries for connection tracking.")
	conntrackMax = defineGauge("node_nf_conntrack_entries_limit", "Maximum size of connection tracking table.")
	entropy      = defineGauge("node_entropy_available_bits", "Bits of available entropy.")
)

// memoryMetric is a field of /proc/meminfo.
type memoryMetric struct {
	metric
	part  host.Parts // what a sample must contain for the field to be known
	value func(*host.Memory) uint64
}

func defineMemory(field string, part host.Parts, of func(*host.Memory) uint64) memoryMetric {
	return memoryMetric{defineGauge("node_memory_"+field+"_bytes", "Memory information field "+field+"_bytes."), part, of}
}

var memoryMetrics = []memoryMetric{
	defineMemory("MemTotal", host.MemoryPart, func(m *host.Memory) uint64 { return m.Total }),
	defineMemory("MemFree", host.MemoryPart, func(m *host.Memory) uint64 { return m.Free }),
	defineMemory("MemAvailable", host.MemoryPart, func(m *host.Memory) uint64 { return m.Available }),
	defineMemory("Buffers", host.LinuxParts, func(m *host.Memory) uint64 { return m.Buffers }),
	defineMemory("Cached", host.LinuxParts, func(m *host.Memory) uint64 { return m.Cached }),
	defineMemory("Slab", host.LinuxParts, func(m *host.Memory) uint64 { return m.Slab }),
	defineMemory("SReclaimable", host.LinuxParts, func(m *host.Memory) uint64 { return m.Reclaimable }),
	defineMemory("Dirty", host.LinuxParts, func(m *host.Memory) uint64 { return m.Dirty }),
	defineMemory("Writeback", host.LinuxParts, func(m *host.Memory) uint64 { return m.Writeback }),
	defineMemory("AnonPages", host.LinuxParts, func(m *host.Memory) uint64 { return m.AnonPages }),
	defineMemory("Shmem", host.LinuxParts, func(m *host.Memory) uint64 { return m.Shmem }),
	defineMemory("SwapTotal", host.SwapPart, func(m *host.Memory) uint64 { return m.SwapTotal }),
	defineMemory("SwapFree", host.SwapPart, func(m *host.Memory) uint64 { return m.SwapFree }),
	defineMemory("SwapCached", host.LinuxParts, func(m *host.Memory) uint64 { return m.SwapCached }),
	defineMemory("Committed_AS", host.LinuxParts, func(m *host.Memory) uint64 { return m.Committed }),
}

// Collect sends the metrics of the sample s and of slow. It calls name to get the name and image of
// a container from its ID. Before the first sample, when s is zero, Collect sends nothing.
func Collect(ch chan<- prometheus.Metric, s *host.Sample, slow Slow, name func(id string) (name, image string)) {
	if s.Time.IsZero() {
		return
	}
	collectCPU(ch, s)
	if s.Has(host.LoadPart) {
		load1.emit(ch, s.Load.One)
		load5.emit(ch, s.Load.Five)
		load15.emit(ch, s.Load.Fifteen)
	}
	for _, f := range memoryMetrics {
		if s.Has(f.part) {
			f.emit(ch, float64(f.value(&s.Memory)))
		}
	}
	if s.Has(host.LinuxParts) {
		collectKernelCounters(ch, s)
		collectLimits(ch, s)
		collectTCP(ch, s)
	}
	collectPressure(ch, &s.Pressure)
	collectDisks(ch, s.Disks)
	collectSpaces(ch, slow.Spaces)
	collectNets(ch, s)
	// The labels are domainname, machine, nodename, release, sysname and version.
	if i := &slow.Inventory; i.Kernel != "" {
		uname.emit(ch, 1, "(none)", i.Arch, i.Host, i.Kernel, systemName(), i.Version)
	}
	collectInterfaces(ch, slow.Interfaces)
	collectTemperatures(ch, slow.Temperatures)
	collectContainers(ch, s.Containers, name)
}

// systemName returns the name of the operating system as uname prints it.
func systemName() string { return strings.ToUpper(runtime.GOOS[:1]) + runtime.GOOS[1:] }

// Slow holds the data that is read less often than every second.
type Slow struct {
	Inventory    host.Inventory
	Spaces       []host.Space
	Interfaces   []host.Interface
	Temperatures []host.Temperature
}

func collectLimits(ch chan<- prometheus.Metric, s *host.Sample) {
	filesOpen.emit(ch, float64(s.Limits.Files))
	filesMax.emit(ch, float64(s.Limits.FilesMax))
	if s.Limits.ConntrackMax > 0 {
		conntrack.emit(ch, float64(s.Limits.Conntrack))
		conntrackMax.emit(ch, float64(s.Limits.ConntrackMax))
	}
	entropy.emit(ch, float64(s.Limits.Entropy))
	if s.Clock.Known {
		timexOffset.emit(ch, s.Clock.Offset)
		timexSync.emit(ch, boolValue(s.Clock.Synced))
		timexMax.emit(ch, s.Clock.MaxError)
		timexEst.emit(ch, s.Clock.Estimated)
	}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func collectCPU(ch chan<- prometheus.Metric, s *host.Sample) {
	for i, c := range s.Stat.Cores {
		if c.Total() == 0 {
			continue // offline
		}
		cpu := strconv.Itoa(i)
		for _, mode := range [...]struct {
			name  string
			ticks uint64
		}{
			{"user", c.User},
			{"nice", c.Nice},
			{"system", c.System},
			{"idle", c.Idle},
			{"iowait", c.Iowait},
			{"irq", c.IRQ},
			{"softirq", c.SoftIRQ},
			{"steal", c.Steal},
		} {
			cpuSeconds.emit(ch, float64(mode.ticks)/host.UserHZ, cpu, mode.name)
		}
		cpuGuest.emit(ch, float64(c.Guest)/host.UserHZ, cpu, "user")
		cpuGuest.emit(ch, float64(c.GuestNice)/host.UserHZ, cpu, "nice")
	}
}

func collectKernelCounters(ch chan<- prometheus.Metric, s *host.Sample) {
	vmSwapIn.emit(ch, float64(s.VM.SwapIn))
	vmSwapOut.emit(ch, float64(s.VM.SwapOut))
	vmFault.emit(ch, float64(s.VM.Faults))
	vmMajor.emit(ch, float64(s.VM.MajorFaults))
	vmOOM.emit(ch, float64(s.VM.OOMKills))
	running.emit(ch, float64(s.Stat.Running))
	blocked.emit(ch, float64(s.Stat.Blocked))
	switches.emit(ch, float64(s.Stat.Context))
	interrupts.emit(ch, float64(s.Stat.Intr))
	forks.emit(ch, float64(s.Stat.Forks))
	bootTime.emit(ch, float64(s.Stat.BootTime))
}

func collectPressure(ch chan<- prometheus.Metric, p *host.Pressure) {
	const micro = 1e6
	if p.CPU.Known {
		psiCPU.emit(ch, float64(p.CPU.Some)/micro)
	}
	if p.Memory.Known {
		psiMem.emit(ch, float64(p.Memory.Some)/micro)
		psiMemFull.emit(ch, float64(p.Memory.Full)/micro)
	}
	if p.IO.Known {
		psiIO.emit(ch, float64(p.IO.Some)/micro)
		psiIOFull.emit(ch, float64(p.IO.Full)/micro)
	}
	if p.IRQ.Known {
		psiIRQFull.emit(ch, float64(p.IRQ.Full)/micro)
	}
}
