package logstore

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncData syncs the contents of a file and what is needed to read them, such as its size. fsync would also
// write its time of modification, for which ext4 and XFS commit their journals.
func syncData(f *os.File) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) {
		for err = unix.EINTR; err == unix.EINTR; {
			err = unix.Fdatasync(int(fd))
		}
	}); closed != nil {
		return closed
	}
	if err != nil {
		return &os.PathError{Op: "sync", Path: f.Name(), Err: err}
	}
	return nil
}
