package host

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"pingd/monitor/series"
)

// Space is a mounted file system. Sizes are bytes.
type Space struct {
	Mount     string `json:"mount"`
	Device    string `json:"device"`
	FS        string `json:"fs"`
	Size      uint64 `json:"size"`
	Free      uint64 `json:"free"`
	Avail     uint64 `json:"avail"` // free for users other than root
	Files     uint64 `json:"files"` // inodes; 0 where the file system creates them as needed
	FilesFree uint64 `json:"files_free"`
	ReadOnly  bool   `json:"read_only"`
}

// Used returns the used fraction, from 0 to 1, as df(1) computes it. Space that is reserved for
// root does not count as free.
func (s *Space) Used() float64 {
	used := s.Size - min(s.Free, s.Size)
	if used+s.Avail == 0 {
		return 0
	}
	return float64(used) / float64(used+s.Avail)
}

// mount is a line of mountinfo (proc(5)).
type mount struct {
	point, fs, device string
	readOnly          bool
}

// localFileSystems lists the file system types that live on local disks. Other types are skipped: file
// systems in memory cannot fill a disk, and network file systems may hang.
var localFileSystems = map[string]bool{
	"ext2": true, "ext3": true, "ext4": true, "xfs": true, "btrfs": true, "zfs": true, "f2fs": true, "jfs": true,
	"reiserfs": true, "bcachefs": true, "vfat": true, "exfat": true, "ntfs": true, "ntfs3": true, "hfsplus": true, "apfs": true,
	"hfs": true, "msdos": true, "ufs": true,
}

// Mounts at or below internalMounts are managed by the system, and mounts below engineMounts are
// managed by container engines. Both are skipped. A disk that is mounted exactly at one of
// engineMounts is a normal disk of the machine.
var (
	internalMounts = []string{"/proc", "/sys", "/dev", "/run", "/snap"}
	engineMounts   = []string{"/var/lib/docker", "/var/lib/containers", "/var/lib/kubelet", "/var/lib/containerd"}
)

func isInternal(point string) bool {
	below := func(d string) bool { return strings.HasPrefix(point, d+"/") }
	return slices.Contains(internalMounts, point) || slices.ContainsFunc(internalMounts, below) || slices.ContainsFunc(engineMounts, below)
}

// parseMounts parses /proc/<pid>/mountinfo and returns the file systems on local disks, with one
// mount for each device.
func parseMounts(text string) []mount {
	var all []mount
	for line := range strings.Lines(text) {
		// The format is "ID PARENT DEVICE ROOT POINT OPTIONS ... - TYPE SOURCE SUPER_OPTIONS".
		before, after, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " - ")
		mountFields, fsFields := strings.Fields(before), strings.Fields(after)
		if !ok || len(mountFields) < 6 || len(fsFields) < 2 {
			continue
		}
		root, point, options := mountFields[3], mountFields[4], mountFields[5]
		m := mount{point: unescapeMountField(point), fs: fsFields[0], device: unescapeMountField(fsFields[1])}
		// Skip bind mounts of a subtree, such as a file that is mounted into a container.
		subtree := root != "/" && m.fs != "btrfs"
		if !localFileSystems[m.fs] || subtree || isInternal(m.point) {
			continue
		}
		if len(fsFields) > 2 {
			options += "," + fsFields[2]
		}
		m.readOnly = slices.Contains(strings.Split(options, ","), "ro")
		all = append(all, m)
	}
	return oneMountPerDevice(all)
}

// oneMountPerDevice keeps the mount with the shortest path for each device, and sorts the result
// by mount point.
func oneMountPerDevice(all []mount) []mount {
	slices.SortStableFunc(all, func(a, b mount) int { return cmp.Compare(len(a.point), len(b.point)) })
	seen := map[string]bool{}
	all = slices.DeleteFunc(all, func(m mount) bool {
		duplicate := seen[m.device]
		seen[m.device] = true
		return duplicate
	})
	slices.SortFunc(all, func(a, b mount) int { return cmp.Compare(a.point, b.point) })
	return all
}

// unescapeMountField decodes the white space and backslashes that the kernel writes as \ooo.
func unescapeMountField(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+3 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				b.WriteByte(byte(n))
				i += 3
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return strings.ToValidUTF8(b.String(), "\uFFFD")
}

// Spaces measures the machine's file systems, sorted by mount point. It fails in a
// container that can see the host's mounts but not read them.
func (r Roots) Spaces() ([]Space, error) {
	text, err := os.ReadFile(filepath.Join(r.Proc, "1", "mountinfo"))
	if err != nil {
		return nil, err
	}
	root, err := r.rootDir()
	if err != nil {
		return nil, err
	}
	var all []Space
	for _, m := range parseMounts(string(text)) {
		s := Space{Mount: m.point, Device: m.device, FS: m.fs, ReadOnly: m.readOnly}
		if measureSpace(filepath.Join(root, m.point), &s) == nil && s.Size > 0 {
			all = append(all, s)
		}
	}
	return all, nil
}

// rootDir returns the directory through which the machine's root file system is visible.
func (r Roots) rootDir() (string, error) {
	if r.Root != "" {
		return r.Root, nil
	}
	root := filepath.Join(r.Proc, "1", "root")
	_, err := os.Stat(root + "/")
	return root, err
}

// RecordSpaces records the series of file systems. The map hours holds, by mount point, the hours
// until a file system is full, or 0 if it is not filling up.
func RecordSpaces(r *series.Recorder, all []Space, hours map[string]float64) {
	for i := range all {
		s := &all[i]
		r.Put(100*s.Used(), "space", s.Mount, "used")
		r.Put(float64(s.Avail), "space", s.Mount, "avail")
		if s.Files > 0 {
			r.Put(series.Percent(float64(s.Files-min(s.FilesFree, s.Files)), float64(s.Files)), "space", s.Mount, "inodes")
		}
		if h := hours[s.Mount]; h > 0 {
			r.Put(h, "space", s.Mount, "hours")
		}
	}
}

// HoursLeft estimates in how many hours a file system will be full, given that its available bytes
// went from before to now in the given number of seconds. It returns 0 if the file system is not
// filling up, or will last more than a year.
func HoursLeft(before, now, seconds float64) float64 {
	const year = 365 * 24
	if seconds <= 0 || now >= before {
		return 0
	}
	if h := now / (before - now) * seconds / 3600; h < year {
		return h
	}
	return 0
}
