package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shirou/gopsutil/v3/cpu"
	"github.com/shirou/gopsutil/v3/disk"
	"github.com/shirou/gopsutil/v3/load"
	"github.com/shirou/gopsutil/v3/mem"
	"github.com/shirou/gopsutil/v3/net"
)

// portableTimeout limits one sample or one scan of the processes. On some systems gopsutil runs
// programs such as netstat, and a program that hangs must not stop the monitor.
const portableTimeout = 3 * time.Second

// portableSystem holds the calls that differ between operating systems.
type portableSystem struct {
	// readCPU stores the CPU times in the Total and Cores fields of its argument.
	readCPU func(context.Context, *Stat) error
	// readDisks returns the I/O counters of the disks. It is nil if the system offers none.
	readDisks func(context.Context) ([]Disk, error)
	readSwap  func(context.Context) (*mem.SwapMemoryStat, error)
	// swapGrows is set if the system adds swap space on demand.
	swapGrows bool
	// listProcesses returns all processes, each with its total CPU time in ticks.
	listProcesses func(context.Context) ([]Process, error)
	// hidesMount reports whether a file system on a disk is of no interest to an operator.
	hidesMount func(disk.PartitionStat) bool
	// close releases whatever the other calls have started.
	close func()
}

// gopsutilSystem returns a portableSystem that leaves everything to gopsutil.
func gopsutilSystem() portableSystem {
	return portableSystem{
		readCPU:       readCPUTimes,
		readDisks:     readDiskCounters,
		readSwap:      mem.SwapMemoryWithContext,
		listProcesses: listProcesses,
		hidesMount:    func(p disk.PartitionStat) bool { return slices.Contains(p.Opts, "bind") },
		close:         func() {},
	}
}

// newPortableReaders returns readers that do not depend on /proc. Sampler and Processes pass ctx
// to gopsutil, which takes its settings from the context.
func newPortableReaders(ctx context.Context, system portableSystem) Readers {
	return Readers{
		Sampler:   &portableSampler{ctx: ctx, system: system},
		Processes: &portableProcesses{ctx: ctx, list: system.listProcesses},
		Spaces:    system.readSpaces,
	}
}

// portableSampler is the SampleReader for systems without /proc. It is not safe for concurrent use.
type portableSampler struct {
	ctx      context.Context
	system   portableSystem
	warnings []string // the failures of the last Read
}

// Read stores a sample in dst. The parts that cannot be read are listed in dst.Missing.
func (s *portableSampler) Read(now time.Time, dst *Sample) {
	ctx, cancel := context.WithTimeout(s.ctx, portableTimeout)
	defer cancel()
	*dst = Sample{Time: now, Missing: LinuxParts}
	s.warnings = nil
	check := func(part Parts, name string, err error) {
		if err == nil {
			return
		}
		dst.Missing |= part
		if !errors.Is(err, errNoCPUReport) {
			s.warnings = append(s.warnings, fmt.Sprintf("no %s metrics: %v", name, err))
		}
	}
	check(CPUPart, "CPU", s.system.readCPU(ctx, &dst.Stat))
	check(LoadPart, "load", readLoad(ctx, dst))
	check(MemoryPart, "memory", readMemory(ctx, &dst.Memory))
	check(NetworkPart, "network", readNets(ctx, dst))

	swap, err := s.system.readSwap(ctx)
	check(SwapPart, "swap", err)
	if err == nil {
		dst.Memory.SwapTotal, dst.Memory.SwapFree = swap.Total, swap.Free
		dst.Memory.SwapGrows = s.system.swapGrows
	}

	if s.system.readDisks == nil {
		dst.Missing |= DiskPart
		return
	}
	dst.Disks, err = s.system.readDisks(ctx)
	check(DiskPart, "disk", err)
}

// Warnings describes the failures of the last Read. Metrics that the system never offers are
// not failures.
func (s *portableSampler) Warnings() []string { return slices.Clone(s.warnings) }

// Mode reports that there are no cgroups.
func (s *portableSampler) Mode() CgroupMode { return CgroupNone }

// Close stops the programs that Read has started.
func (s *portableSampler) Close() { s.system.close() }

func readCPUTimes(ctx context.Context, to *Stat) error {
	total, err := cpu.TimesWithContext(ctx, false /* per CPU */)
	if err != nil {
		return err
	}
	if len(total) == 0 {
		return errors.New("the system reports no CPU times")
	}
	to.Total = cpuTicks(total[0])
	cores, err := cpu.TimesWithContext(ctx, true /* per CPU */)
	if err != nil {
		return err
	}
	for _, core := range cores {
		n, err := strconv.Atoi(strings.TrimPrefix(core.CPU, "cpu"))
		if err != nil || n < 0 || n >= maxCores {
			continue
		}
		for len(to.Cores) <= n {
			to.Cores = append(to.Cores, CPU{}) // offline cores stay zero
		}
		to.Cores[n] = cpuTicks(core)
	}
	return nil
}

func cpuTicks(t cpu.TimesStat) CPU {
	return CPU{
		User: secondsToTicks(t.User), Nice: secondsToTicks(t.Nice),
		System: secondsToTicks(t.System), Idle: secondsToTicks(t.Idle),
		Iowait: secondsToTicks(t.Iowait), Steal: secondsToTicks(t.Steal),
		IRQ: secondsToTicks(t.Irq), SoftIRQ: secondsToTicks(t.Softirq),
		Guest: secondsToTicks(t.Guest), GuestNice: secondsToTicks(t.GuestNice),
	}
}

func secondsToTicks(seconds float64) uint64 { return uint64(math.Round(seconds * UserHZ)) }

func readLoad(ctx context.Context, to *Sample) error {
	avg, err := load.AvgWithContext(ctx)
	if err != nil {
		return err
	}
	to.Load = Load{One: avg.Load1, Five: avg.Load5, Fifteen: avg.Load15}
	if len(to.Stat.Cores) == 0 {
		to.CoreCount, _ = cpu.CountsWithContext(ctx, true /* logical */) // 0 omits the load per core
	}
	return nil
}

func readMemory(ctx context.Context, to *Memory) error {
	m, err := mem.VirtualMemoryWithContext(ctx)
	if err != nil {
		return err
	}
	*to = Memory{Total: m.Total, Free: m.Free, Available: m.Available}
	return nil
}

func readDiskCounters(ctx context.Context) ([]Disk, error) {
	counters, err := disk.IOCountersWithContext(ctx)
	if err != nil {
		return nil, err
	}
	var disks []Disk
	for name, c := range counters {
		unused := c.ReadCount == 0 && c.WriteCount == 0
		if unused || isVirtualDisk([]byte(name)) {
			continue
		}
		disks = append(disks, Disk{
			Name:  name,
			Reads: c.ReadCount, Writes: c.WriteCount,
			ReadSectors: c.ReadBytes / SectorSize, WriteSectors: c.WriteBytes / SectorSize,
			ReadMS: c.ReadTime, WriteMS: c.WriteTime,
			ReadMerged: c.MergedReadCount, WriteMerged: c.MergedWriteCount,
			InFlight: c.IopsInProgress, BusyMS: c.IoTime, WeightedMS: c.WeightedIO,
		})
	}
	slices.SortFunc(disks, func(a, b Disk) int { return cmp.Compare(a.Name, b.Name) })
	return disks, nil
}

// virtualNetPrefixes start the names of the loopback interface, tunnels, bridges and virtual
// machine interfaces of macOS. Their traffic is either local or also counted by a real interface.
var virtualNetPrefixes = []string{"lo0", "utun", "ipsec", "gif", "stf", "bridge", "vmenet", "vlan", "bond"}

// readNets reads the counters of all interfaces that have carried a packet. A Mac has a dozen
// interfaces that are never used.
func readNets(ctx context.Context, to *Sample) error {
	counters, err := net.IOCountersWithContext(ctx, true /* per interface */)
	if err != nil {
		return err
	}
	for _, c := range counters {
		if c.PacketsRecv == 0 && c.PacketsSent == 0 {
			continue
		}
		n := Net{
			Name:    c.Name,
			RxBytes: c.BytesRecv, RxPackets: c.PacketsRecv, RxErrors: c.Errin,
			TxBytes: c.BytesSent, TxPackets: c.PacketsSent, TxErrors: c.Errout,
			layer: layerPhysical,
		}
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(n.Name, prefix) }
		if n.IsLocal() || slices.ContainsFunc(virtualNetPrefixes, hasPrefix) {
			n.layer = layerStacked // virtual, or built on other interfaces
		}
		to.Nets = append(to.Nets, n)
	}
	return nil
}

// readSpaces measures the file systems on disks, sorted by mount point.
func (system portableSystem) readSpaces(ctx context.Context) ([]Space, error) {
	mounts, err := system.listMounts(ctx)
	if err != nil {
		return nil, err
	}
	var spaces []Space
	for _, m := range mounts {
		u, err := disk.UsageWithContext(ctx, m.point)
		if err != nil || u.Total == 0 {
			continue
		}
		spaces = append(spaces, Space{
			Mount: m.point, Device: m.device, FS: m.fs, ReadOnly: m.readOnly,
			Size: u.Total, Free: u.Total - u.Used, Avail: u.Free,
			Files: u.InodesTotal, FilesFree: u.InodesFree,
		})
	}
	return spaces, nil
}

func (system portableSystem) listMounts(ctx context.Context) ([]mount, error) {
	partitions, err := disk.PartitionsWithContext(ctx, true /* all */)
	if err != nil {
		return nil, err
	}
	var mounts []mount
	for _, p := range partitions {
		if localFileSystems[p.Fstype] && !isInternal(p.Mountpoint) && !system.hidesMount(p) {
			mounts = append(mounts, mount{point: p.Mountpoint, fs: p.Fstype, device: p.Device, readOnly: slices.Contains(p.Opts, "ro")})
		}
	}
	return oneMountPerDevice(mounts), nil
}
