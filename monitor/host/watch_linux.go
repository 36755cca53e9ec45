package host

import "golang.org/x/sys/unix"

// treeWatch uses inotify(7) to notice new and removed cgroups. It is polled, so it needs no
// goroutine. The zero value is a closed watch.
type treeWatch struct {
	fd      int // 0 means closed, because descriptor 0 is standard input
	openErr error
}

// open prepares the watch.
func (w *treeWatch) open() error {
	if w.fd != 0 || w.openErr != nil {
		return w.openErr
	}
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		w.openErr = err
		return err
	}
	w.fd = fd
	return nil
}

// add watches a directory. Adding it again is harmless. If the limit on watches has been reached,
// the periodic scan finds the changes instead.
func (w *treeWatch) add(dir string) {
	if w.fd != 0 {
		_, _ = unix.InotifyAddWatch(w.fd, dir, unix.IN_CREATE|unix.IN_DELETE|unix.IN_MOVED_TO|unix.IN_ONLYDIR|unix.IN_EXCL_UNLINK)
	}
}

// changed reports whether a group was created or removed since the last call.
func (w *treeWatch) changed(buf []byte) bool {
	sawEvent := false
	for w.fd != 0 {
		n, err := unix.Read(w.fd, buf)
		if err == unix.EINTR {
			continue
		}
		if err != nil || n <= 0 {
			break
		}
		sawEvent = true
	}
	return sawEvent
}

func (w *treeWatch) close() {
	if w.fd != 0 {
		_ = unix.Close(w.fd) // nothing was written, so the error does not matter
	}
	*w = treeWatch{}
}
