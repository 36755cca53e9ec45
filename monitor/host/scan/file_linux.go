package scan

import "golang.org/x/sys/unix"

// File is an open file of /proc or /sys. It does not use os.File, which would register pressure and
// cgroup files with the runtime's poller and wake the poller whenever they change.
type File struct{ fd int }

// Open opens the file at path for reading.
func Open(path string) (File, error) {
	for {
		fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err == unix.EINTR {
			continue
		}
		return File{fd}, err
	}
}

// A read that returns fewer than shortRead bytes has reached the end of the file, which saves a
// system call. If more data follows, the kernel returns as many complete lines as fit in a page of
// at least 4 KiB (fs/seq_file.c).
const shortRead = 2048

// ReadAll reads the whole file into buf. It returns buf, which may have grown, and the
// bytes read.
func (f File) ReadAll(buf []byte) (grown, data []byte, err error) {
	n := 0
	for {
		if n == len(buf) {
			if n >= MaxFileSize {
				return buf, buf, nil
			}
			buf = append(buf, make([]byte, max(len(buf), shortRead))...)
		}
		free := len(buf) - n
		m, err := unix.Pread(f.fd, buf[n:], int64(n))
		switch {
		case err == unix.EINTR:
			continue
		case err != nil:
			return buf, nil, err
		}
		n += m
		if m < min(free, shortRead) {
			return buf, buf[:n], nil
		}
	}
}

// Close closes the file. On the zero File it does nothing.
func (f File) Close() {
	if f.fd > 0 {
		_ = unix.Close(f.fd) // nothing was written, so the error does not matter
	}
}
