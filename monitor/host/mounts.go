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

// Used returns the used share, 0 to 1, as df(1) computes it: space reserved for root does
// not count as free.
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

// onDisk are the types of file systems on devices of the machine. Others are skipped:
// those in memory cannot fill a disk, and those in the network may hang.
var onDisk = map[string]bool{
	"ext2": true, "ext3": true, "ext4": true, "xfs": true, "btrfs": true, "zfs": true, "f2fs": true, "jfs": true,
	"reiserfs": true, "bcachefs": true, "vfat": true, "exfat": true, "ntfs": true, "ntfs3": true, "hfsplus": true, "apfs": true,
	"hfs": true, "msdos": true, "ufs": true,
}

// internalMounts are managed by the kernel, and what is below engineMounts by container engines. A disk
// of its own where containers live is one of the machine.
var (
	internalMounts = []string{"/proc", "/sys", "/dev", "/run", "/snap"}
	engineMounts   = []string{"/var/lib/docker", "/var/lib/containers", "/var/lib/kubelet", "/var/lib/containerd"}
)

func isInternal(point string) bool {
	below := func(d string) bool { return strings.HasPrefix(point, d+"/") }
	return slices.Contains(internalMounts, point) || slices.ContainsFunc(internalMounts, below) || slices.ContainsFunc(engineMounts, below)
}

// parseMounts reads /proc/<pid>/mountinfo. It returns the file systems on disks, each
// device once, at the mount with the shortest path.
func parseMounts(text string) []mount {
	var all []mount
	for line := range strings.Lines(text) {
		before, after, ok := strings.Cut(strings.TrimSuffix(line, "\n"), " - ")
		head, tail := strings.Fields(before), strings.Fields(after)
		if !ok || len(head) < 6 || len(tail) < 2 {
			continue
		}
		m := mount{point: unescape(head[4]), fs: tail[0], device: unescape(tail[1])}
		// A mount of a part, such as a file mounted into a container, is not a file system.
		part := head[3] != "/" && m.fs != "btrfs"
		if !onDisk[m.fs] || part || isInternal(m.point) {
			continue
		}
		m.readOnly = slices.Contains(strings.Split(head[5], ","), "ro") ||
			len(tail) > 2 && slices.Contains(strings.Split(tail[2], ","), "ro")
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

// unescape decodes the white space and backslashes that the kernel writes as \ooo.
func unescape(s string) string {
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
	root, err := r.lookInto()
	if err != nil {
		return nil, err
	}
	var all []Space
	for _, m := range parseMounts(string(text)) {
		s := Space{Mount: m.point, Device: m.device, FS: m.fs, ReadOnly: m.readOnly}
		if measure(filepath.Join(root, m.point), &s) == nil && s.Size > 0 {
			all = append(all, s)
		}
	}
	return all, nil
}

// lookInto returns the directory that shows the machine's root.
func (r Roots) lookInto() (string, error) {
	if r.Root != "" {
		return r.Root, nil
	}
	root := filepath.Join(r.Proc, "1", "root")
	_, err := os.Stat(root + "/")
	return root, err
}

// RecordSpaces records file systems. hours has the hours until each is full, 0 if it is
// not filling.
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

// HoursLeft returns in how many hours a file system will be full that had before bytes
// available and has now bytes left after that many seconds. It returns 0 if it is not
// filling, or only in more than a year.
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
