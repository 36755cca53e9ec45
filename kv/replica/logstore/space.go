package logstore

import (
	"errors"
	"fmt"
	"math"

	"golang.org/x/sys/unix"
)

// SegmentBytes is the size of a log segment, which is allocated at once.
const SegmentBytes = 64 << 20

// explainWriteError adds a cause and a hint to a write error if the disk of dir is failing, is
// read-only, or has no space for another segment. In the last case, raft-wal's own error ("segment
// is sealed") does not name the cause.
func explainWriteError(dir string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.EROFS):
		return fmt.Errorf("%w\nhint: the kernel makes a file system read-only when its disk fails: dmesg | tail. Once it is repaired: mount -o remount,rw \"$(findmnt -nT %s -o TARGET)\", then start again; acknowledged writes are kept",
			err, dir)
	case errors.Is(err, unix.EIO):
		return fmt.Errorf("%w\nhint: the disk fails: dmesg | tail. On another disk this node joins again by itself: start it with an empty --data and --join", err)
	}
	free, statErr := freeBytes(dir)
	if statErr != nil || free >= SegmentBytes {
		return err
	}
	return fmt.Errorf("%w: the disk of %q has %d MiB free, the log needs %d\nhint: free disk space, then start again; acknowledged writes are kept",
		err, dir, free>>20, SegmentBytes>>20)
}

// freeBytes returns how many bytes on the disk of dir are available to this process.
func freeBytes(dir string) (int64, error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return 0, fmt.Errorf("ask for the free space of %q: %w", dir, err)
	}
	return int64(min(uint64(fs.Bavail)*uint64(fs.Bsize), math.MaxInt64)), nil
}
