package simdisk

import (
	"io/fs"
	"maps"
	"slices"
	"syscall"
	"time"
)

// Mount is a disk as one process sees it. It is safe for concurrent use.
type Mount struct {
	disk       *Disk
	files      directory     // the files of the disk, and a private copy once the process has ended
	ended      chan struct{} // closed by Kill and PowerOff, with disk.mu held
	onPowerCut func()
}

// Mount mounts the disk for a new process. The previous process must have ended.
//
// At a power cut that CutPowerAt has planned, onPowerCut runs on a new goroutine. It must end the
// process and call PowerOff. Until then, all operations that would change the disk block.
func (d *Disk) Mount(onPowerCut func()) *Mount {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.failing, d.opsUntilPowerCut = false, 0
	return &Mount{disk: d, files: d.files, ended: make(chan struct{}), onPowerCut: onPowerCut}
}

// Kill ends the process and keeps its unsynced writes in the page cache. It does nothing if the
// process has already ended.
func (m *Mount) Kill() { m.end(directory.clone) }

// PowerOff ends the process and loses some or all unsynced writes. It does nothing if the process has
// already ended.
func (m *Mount) PowerOff() {
	m.end(func(files directory) directory { return files.afterPowerCut(m.disk.cfg.Rand) })
}

// end ends the process. The disk gets the copy of the files that survivors returns, and the process
// keeps the originals as its private copy.
func (m *Mount) end(survivors func(directory) directory) {
	m.disk.Locked(func() {
		if !m.Ended() {
			close(m.ended)
			m.disk.files = survivors(m.disk.files)
		}
	})
}

// Done returns a channel that is closed when the process ends.
func (m *Mount) Done() <-chan struct{} { return m.ended }

// Ended reports whether the process has ended.
func (m *Mount) Ended() bool {
	select {
	case <-m.ended:
		return true
	default:
		return false
	}
}

// WaitForSync blocks while the disk is frozen, and then for the duration of a sync. It returns early if
// the process ends. The caller must not hold a mutex that other goroutines may wait for.
func (m *Mount) WaitForSync() {
	var took time.Duration
	m.disk.Locked(func() {
		cfg := m.disk.cfg
		took = cfg.SyncTime
		if !m.Ended() && cfg.SlowSyncTime > 0 && cfg.Rand.IntN(slowSyncEvery) == 0 {
			took = time.Duration(cfg.Rand.Int64N(int64(cfg.SlowSyncTime)))
		}
	})
	m.waitUntilThawed()
	if took == 0 || m.Ended() {
		return
	}
	timer := time.NewTimer(took)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-m.ended:
	}
}

func (m *Mount) waitUntilThawed() {
	for !m.Ended() {
		var thawed chan struct{}
		m.disk.Locked(func() { thawed = m.disk.thawed })
		if thawed == nil {
			return
		}
		select {
		case <-thawed:
		case <-m.ended:
		}
	}
}

// SyncError returns EIO while the disk is failing. It returns nil once the process has ended.
func (m *Mount) SyncError() (err error) {
	m.disk.Locked(func() { err = m.syncError() })
	return err
}

// syncError is SyncError with disk.mu held.
func (m *Mount) syncError() error {
	if m.disk.failing && !m.Ended() {
		return syscall.EIO
	}
	return nil
}

// SpaceError returns ENOSPC while the disk is full. It returns nil once the process has ended.
func (m *Mount) SpaceError() (err error) {
	m.disk.Locked(func() { err = m.spaceError() })
	return err
}

// spaceError is SpaceError with disk.mu held.
func (m *Mount) spaceError() error {
	if m.disk.free == 0 && !m.Ended() {
		return syscall.ENOSPC
	}
	return nil
}

// Commit is one atomic and durable operation on variables that the test keeps beside the files. It runs
// write with the disk locked, unless the process has ended, and reports whether write ran. Commit never
// fails: check SyncError or SpaceError first if the modeled store can fail.
func (m *Mount) Commit(write func()) (written bool) {
	m.change(func() {
		if written = !m.Ended(); written {
			write()
		}
	})
	return written
}

// change counts an operation and runs it with the disk locked. If the power fails before the operation,
// change first waits for the end of the process, so that the operation no longer affects the disk.
func (m *Mount) change(operation func()) {
	d := m.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if !m.Ended() && !m.countOperation() {
		d.mu.Unlock()
		<-m.ended
		d.mu.Lock()
	}
	operation()
}

// countOperation reports whether there is still power for one more operation. disk.mu is held.
func (m *Mount) countOperation() bool {
	d := m.disk
	switch d.opsUntilPowerCut {
	case 0: // no power cut is planned
		return true
	case -1: // the power is already cut
		return false
	case 1: // the power fails before this operation
		d.opsUntilPowerCut = -1
		go m.onPowerCut()
		return false
	}
	d.opsUntilPowerCut--
	return true
}

// List returns the sorted names of all files.
func (m *Mount) List() (names []string) {
	m.disk.Locked(func() { names = slices.Sorted(maps.Keys(m.files)) })
	return names
}

// Create creates a file of the given size, filled with zeros. A write beyond the end extends the file.
func (m *Mount) Create(name string, size int) (file *File, err error) {
	m.change(func() {
		if m.files[name] != nil {
			err = fs.ErrExist
		} else if err = m.spaceError(); err == nil {
			m.files[name] = &contents{size: size}
			file = &File{mount: m, contents: m.files[name]}
		}
	})
	return file, err
}

// Open opens a file for reading and writing.
func (m *Mount) Open(name string) (*File, error) {
	var c *contents
	m.disk.Locked(func() { c = m.files[name] })
	if c == nil {
		return nil, fs.ErrNotExist
	}
	return &File{mount: m, contents: c}, nil
}

// Remove removes a file. The removal is durable at once.
func (m *Mount) Remove(name string) (err error) {
	m.change(func() {
		if m.files[name] == nil {
			err = fs.ErrNotExist
		}
		delete(m.files, name)
	})
	return err
}
