package host

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pingd/monitor/series"
)

// Container holds the values from a container's cgroup. The counters start at zero when the
// container starts. Fields are zero if the cgroup version lacks them or if they cannot be read.
type Container struct {
	ID     string // as the engine names it: 64 hex digits for Docker and similar engines
	Path   string // the cgroup's path within its hierarchy, such as "/docker/<id>"
	Engine string // docker, containerd, crio, podman, lxc, nspawn; empty if unknown

	CPUNanos, UserNanos, SystemNanos uint64
	Periods, ThrottledPeriods        uint64 // CFS bandwidth periods
	ThrottledNanos                   uint64
	CPULimit                         float64 // cores; 0: no limit

	Memory      uint64 // including page cache
	Inactive    uint64 // page cache that can be dropped at once
	RSS, Cache  uint64
	MemoryLimit uint64 // 0: no limit
	OOMKills    uint64

	ReadBytes, WriteBytes uint64
	Processes             uint64
	Pressure              Pressure

	RxBytes, TxBytes, RxDrops, TxDrops uint64
	NetKnown                           bool // the container has its own network, and its counters are readable
}

// WorkingSet returns the memory without inactive page cache, as kubelet and cAdvisor
// define it.
func (c *Container) WorkingSet() uint64 {
	if c.Inactive > c.Memory {
		return 0
	}
	return c.Memory - c.Inactive
}

// cgroup v1 writes "no limit" as the largest multiple of the page size that fits in an int64. No
// real limit is as large as minUnlimited.
const minUnlimited = 1 << 62

// enginePrefixes maps the prefixes of scopes, as the systemd cgroup driver names them, to
// engines.
var enginePrefixes = [...]struct{ prefix, name string }{
	{"docker-", "docker"},
	{"cri-containerd-", "containerd"},
	{"crio-", "crio"},
	{"libpod-", "podman"},
}

// parseCgroupName reports whether the cgroup directory name in parent belongs to a
// container, with its ID and engine.
func parseCgroupName(parent, name string) (id, engine string, ok bool) {
	base := strings.TrimSuffix(name, ".scope")
	if machine, ok := strings.CutPrefix(base, "lxc.payload."); ok {
		return machine, "lxc", machine != ""
	}
	if machine, ok := strings.CutPrefix(strings.TrimSuffix(name, ".service"), "systemd-nspawn@"); ok {
		return machine, "nspawn", machine != ""
	}
	if parent == "lxc" {
		return name, "lxc", true
	}
	if parent == "docker" || parent == "podman" {
		engine = parent
	}
	for _, e := range enginePrefixes {
		if rest, ok := strings.CutPrefix(base, e.prefix); ok {
			base, engine = rest, e.name
			break
		}
	}
	return base, engine, isContainerID(base)
}

func isContainerID(s string) bool {
	if len(s) != 64 {
		return false
	}
	for i := range len(s) {
		c := s[i]
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}

// OwnContainerID returns the ID of the container in which the process at dir, such as
// "/proc/self", runs. It is empty outside containers, or if it is unknown.
func OwnContainerID(dir string) string {
	// A private cgroup namespace hides the path of the cgroup. However, engines mount files such as
	// /etc/hosts from a directory that is named after the container's ID.
	for _, file := range [...]string{"mountinfo", "cgroup"} {
		text, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			continue
		}
		if id := findContainerID(string(text), file == "mountinfo"); id != "" {
			return id
		}
	}
	return ""
}

// findContainerID searches the lines of a cgroup or mountinfo file for a container ID. In mountinfo
// it considers only the mounts that every engine creates, because other mounts may belong to
// another container.
func findContainerID(text string, mounts bool) string {
	for line := range strings.Lines(text) {
		path := line
		if mounts {
			const rootField, mountPointField = 3, 4
			engineFiles := []string{"/etc/hostname", "/etc/hosts", "/etc/resolv.conf"}
			fields := strings.Fields(line)
			if len(fields) <= mountPointField || !slices.Contains(engineFiles, fields[mountPointField]) {
				continue
			}
			path = fields[rootField]
		}
		parent := ""
		for part := range strings.SplitSeq(strings.TrimSpace(path), "/") {
			if id, _, ok := parseCgroupName(parent, part); ok && isContainerID(id) {
				return id
			}
			parent = part
		}
	}
	return ""
}

// recordContainers records the series of each container from two samples that are dt seconds apart.
func recordContainers(r *series.Recorder, old, now *Sample, dt float64) {
	for i := range now.Containers {
		n := &now.Containers[i]
		o := series.Find(old.Containers, i, n.ID, func(c *Container) string { return c.ID })
		if o == nil {
			continue
		}
		id := ShortID(n.ID)
		const nano = 1e9
		cpu := series.Rate(o.CPUNanos, n.CPUNanos, dt) / nano
		r.Put(100*cpu, "container", id, "cpu")
		if n.CPULimit > 0 {
			r.Put(100*cpu/n.CPULimit, "container", id, "cpu_share")
		}
		r.Put(100*series.Rate(o.ThrottledNanos, n.ThrottledNanos, dt)/nano, "container", id, "throttled")
		r.Put(float64(n.WorkingSet()), "container", id, "memory")
		if n.MemoryLimit > 0 {
			r.Put(series.Percent(float64(n.WorkingSet()), float64(n.MemoryLimit)), "container", id, "memory_share")
		}
		r.Put(series.Rate(o.ReadBytes, n.ReadBytes, dt), "container", id, "read")
		r.Put(series.Rate(o.WriteBytes, n.WriteBytes, dt), "container", id, "write")
		r.Put(float64(n.Processes), "container", id, "processes")
		r.Put(series.Increase(o.OOMKills, n.OOMKills), "container", id, "oom_kills")
		if n.NetKnown {
			r.Put(series.Rate(o.RxBytes, n.RxBytes, dt), "container", id, "rx")
			r.Put(series.Rate(o.TxBytes, n.TxBytes, dt), "container", id, "tx")
		}
		recordPressure(r, &o.Pressure, &n.Pressure, dt, "container", id)
	}
}

// ShortID returns the first 12 digits of a container's ID, as engines show it.
func ShortID(id string) string {
	if len(id) == 64 {
		return id[:12]
	}
	return id
}
