package host

import (
	"pingd/monitor/host/scan"
	"pingd/monitor/series"
)

// SectorSize is the unit of /proc/diskstats, whatever the sector size of the device.
const SectorSize = 512

// Disk is a line of /proc/diskstats (Documentation/admin-guide/iostats.rst). Times are
// milliseconds since boot.
type Disk struct {
	Name                      string
	Reads, Writes             uint64 // completed operations
	ReadSectors, WriteSectors uint64
	ReadMS, WriteMS           uint64 // summed over all operations
	ReadMerged, WriteMerged   uint64 // operations merged into another
	InFlight                  uint64 // operations in progress
	BusyMS                    uint64 // time with at least one operation
	WeightedMS                uint64 // BusyMS multiplied by the operations in flight
	layer                     layer  // physical disk, partition or logical volume, according to /sys
}

// ParseDisks reads /proc/diskstats into dst, whose elements it reuses. It skips devices without
// operations and the memory-backed loop and ram devices.
func ParseDisks(b []byte, dst []Disk) []Disk {
	dst = dst[:0]
	for len(b) > 0 {
		var line []byte
		line, b = scan.Line(b)
		_, rest := scan.Field(line) // major
		_, rest = scan.Field(rest)  // minor
		name, rest := scan.Field(rest)
		if len(name) == 0 || isVirtualDisk(name) {
			continue
		}
		d := Disk{}
		for _, n := range [...]*uint64{
			&d.Reads, &d.ReadMerged, &d.ReadSectors, &d.ReadMS,
			&d.Writes, &d.WriteMerged, &d.WriteSectors, &d.WriteMS,
			&d.InFlight, &d.BusyMS, &d.WeightedMS,
		} {
			*n, rest = scan.NextNumber(rest)
		}
		if d.Reads == 0 && d.Writes == 0 {
			continue
		}
		dst = scan.Grow(dst)
		last := &dst[len(dst)-1]
		d.Name = scan.ReuseString(last.Name, name)
		*last = d
	}
	return dst
}

func isVirtualDisk(name []byte) bool {
	return scan.HasPrefix(name, "loop") || scan.HasPrefix(name, "ram") || scan.HasPrefix(name, "zram")
}

// IsPartition reports whether the disk is a partition of another disk.
func (d *Disk) IsPartition(all []Disk) bool {
	if d.layer == layerUnknown {
		return !d.looksPhysical(all)
	}
	return d.layer == layerPartition
}

// IsPhysical reports whether the disk is a device of its own, rather than a partition or a logical
// volume. Totals include only such disks, so that each byte is counted once.
func (d *Disk) IsPhysical(all []Disk) bool {
	if d.layer == layerUnknown {
		return d.looksPhysical(all)
	}
	return d.layer == layerPhysical
}

// looksPhysical guesses from the name that a disk is not a partition. It is used if /sys is not
// mounted. A partition's name is the device's name followed by digits (sda1), or by p and digits if
// the device's name ends in a digit (nvme0n1p1, mmcblk0p2).
func (d *Disk) looksPhysical(all []Disk) bool {
	base := d.Name
	for len(base) > 0 && base[len(base)-1] >= '0' && base[len(base)-1] <= '9' {
		base = base[:len(base)-1]
	}
	if base == d.Name || base == "" {
		return true
	}
	for i := range all {
		switch n := all[i].Name; {
		case n == base && n != d.Name:
			return false
		case base[len(base)-1] == 'p' && n == base[:len(base)-1]:
			return false
		}
	}
	return true
}

// recordDisks records the series of each disk, and the totals of the physical disks, from two
// samples that are dt seconds apart.
func recordDisks(r *series.Recorder, old, now *Sample, dt float64) {
	var read, write, util, await float64
	for i := range now.Disks {
		n := &now.Disks[i]
		o := series.Find(old.Disks, i, n.Name, func(d *Disk) string { return d.Name })
		if o == nil {
			continue
		}
		diskRead := SectorSize * series.Rate(o.ReadSectors, n.ReadSectors, dt)
		diskWrite := SectorSize * series.Rate(o.WriteSectors, n.WriteSectors, dt)
		busy := min(series.Rate(o.BusyMS, n.BusyMS, dt)/10, 100) // milliseconds per second, as a percentage
		ops := series.Increase(o.Reads, n.Reads) + series.Increase(o.Writes, n.Writes)
		wait := series.Ratio(series.Increase(o.ReadMS, n.ReadMS)+series.Increase(o.WriteMS, n.WriteMS), ops)
		r.Put(diskRead, "disk", n.Name, "read")
		r.Put(diskWrite, "disk", n.Name, "write")
		r.Put(series.Rate(o.Reads, n.Reads, dt), "disk", n.Name, "read_ops")
		r.Put(series.Rate(o.Writes, n.Writes, dt), "disk", n.Name, "write_ops")
		r.Put(busy, "disk", n.Name, "util")
		r.Put(wait, "disk", n.Name, "await")
		r.Put(float64(n.InFlight), "disk", n.Name, "queue")
		if n.IsPhysical(now.Disks) {
			read, write = read+diskRead, write+diskWrite
			util, await = max(util, busy), max(await, wait)
		}
	}
	r.Put(read, "disk.read")
	r.Put(write, "disk.write")
	r.Put(util, "disk.util")
	r.Put(await, "disk.await")
}
