package logstore

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncData syncs the contents of a file and the metadata needed to read them, such as its size.
// fsync would also write the modification time, for which ext4 and XFS have to commit their
// journals.
func syncData(f *os.File) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	if controlErr := raw.Control(func(fd uintptr) {
		for err = unix.EINTR; err == unix.EINTR; {
			err = unix.Fdatasync(int(fd))
		}
	}); controlErr != nil {
		return controlErr
	}
	if err != nil {
		return &os.PathError{Op: "sync", Path: f.Name(), Err: err}
	}
	return nil
}
