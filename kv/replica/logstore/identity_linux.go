package logstore

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

// stableInodeFileSystems keep a file's inode number and creation time for as long as the file
// exists. Other file systems, such as those shared between a virtual machine and its host, may
// change them.
var stableInodeFileSystems = []int64{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC, zfsMagic}

const zfsMagic = 0x2fc12fc1

// fileIdentity returns a string that distinguishes a file from its copies: its inode number and
// creation time. It returns "" if the file system does not provide them reliably.
func fileIdentity(path string) string {
	var fs unix.Statfs_t
	if err := unix.Statfs(path, &fs); err != nil || !slices.Contains(stableInodeFileSystems, int64(fs.Type)) {
		return ""
	}
	var s unix.Statx_t
	const want = unix.STATX_INO | unix.STATX_BTIME
	if err := unix.Statx(unix.AT_FDCWD, path, 0, want, &s); err != nil || s.Mask&want != want {
		return ""
	}
	return fmt.Sprintf("%d %d.%09d", s.Ino, s.Btime.Sec, s.Btime.Nsec)
}
