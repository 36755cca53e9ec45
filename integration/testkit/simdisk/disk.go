// Package simdisk is a disk in memory that can fail, for tests that run in the fake time of
// testing/synctest.
//
// A Disk is one flat directory of files. It outlives the processes that use it. Each process gets a
// Mount, which ends in one of two ways:
//
//   - Kill is like kill -9. The next process sees all writes, but the writes that were not synced are
//     still only in the page cache, and a later power cut can lose them.
//   - PowerOff is like a power cut. Each file loses all unsynced writes, the later ones, or random sectors
//     of them. A file that was never synced may disappear.
//
// A test cannot stop the goroutines of a simulated process. They continue on a private copy of the
// files, so their operations succeed and have no effect on the disk.
//
// A test can also slow down or freeze the disk, make syncs fail, fill the disk, cut the power at the
// n-th operation, and restore an earlier image.
//
// File operations take no time. Code under test often holds a mutex during a sync, and fake time stands
// still while another goroutine waits for that mutex. The test therefore calls Mount.WaitForSync at a
// place where no mutex is held.
//
// A test may model a store with atomic writes, such as a database, as variables of its own instead of
// as files. It changes these variables in Mount.Commit and reads them in Disk.Locked.
package simdisk

import (
	"math/rand/v2"
	"sync"
	"time"
)

// Capacity is the number of free bytes of a disk that is not full.
const Capacity = 1 << 40

// slowSyncEvery is the average number of syncs per slow sync.
const slowSyncEvery = 50

// Config describes a Disk. The zero value is a disk without delays.
type Config struct {
	SyncTime     time.Duration // the usual duration of a sync
	SlowSyncTime time.Duration // if set, one sync in 50 takes a random time below this instead
	Rand         *rand.Rand    // decides what a power cut loses and which syncs are slow; default: a fixed seed
}

// Disk is the disk of one machine. It is safe for concurrent use.
type Disk struct {
	mu      sync.Mutex // guards the fields below, and the contents of all files
	cfg     Config
	files   directory
	free    int64
	failing bool          // syncs fail with EIO
	thawed  chan struct{} // nil unless the disk is frozen; closed by Thaw

	// opsUntilPowerCut is 0 if no power cut is planned, and -1 once the planned power cut has happened.
	opsUntilPowerCut int
}

// New returns an empty disk without faults.
func New(cfg Config) *Disk {
	if cfg.Rand == nil {
		cfg.Rand = rand.New(rand.NewPCG(1, 1))
	}
	return &Disk{cfg: cfg, files: directory{}, free: Capacity}
}

// Locked runs f while no operation can change the disk. f must not call methods of the disk or its mounts.
func (d *Disk) Locked(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

// SyncTime returns the usual duration of a sync.
func (d *Disk) SyncTime() (took time.Duration) {
	d.Locked(func() { took = d.cfg.SyncTime })
	return took
}

// SetSyncTime changes the usual duration of a sync.
func (d *Disk) SetSyncTime(took time.Duration) { d.Locked(func() { d.cfg.SyncTime = took }) }

// Free returns the number of free bytes. Only SetFree changes it; writes do not.
func (d *Disk) Free() (bytes int64) {
	d.Locked(func() { bytes = d.free })
	return bytes
}

// SetFree sets the number of free bytes. With 0, creating a file fails with ENOSPC. Existing files can
// still be written, as if their space had been allocated in advance.
func (d *Disk) SetFree(bytes int64) { d.Locked(func() { d.free = bytes }) }

// SetFailing sets whether syncs fail with EIO. The failure ends at the next Mount.
func (d *Disk) SetFailing(failing bool) { d.Locked(func() { d.failing = failing }) }

// CutPowerAt plans a power cut just before the n-th next operation that changes the disk. The next
// Mount cancels the plan.
func (d *Disk) CutPowerAt(n int) { d.Locked(func() { d.opsUntilPowerCut = n }) }

// Doomed reports whether the disk is failing or a power cut is planned.
func (d *Disk) Doomed() (doomed bool) {
	d.Locked(func() { doomed = d.failing || d.opsUntilPowerCut != 0 })
	return doomed
}

// Freeze makes Mount.WaitForSync block until Thaw.
func (d *Disk) Freeze() {
	d.Locked(func() {
		if d.thawed == nil {
			d.thawed = make(chan struct{})
		}
	})
}

// Thaw undoes Freeze.
func (d *Disk) Thaw() {
	d.Locked(func() {
		if d.thawed != nil {
			close(d.thawed)
			d.thawed = nil
		}
	})
}

// Repair undoes SetFree, SetFailing and CutPowerAt.
func (d *Disk) Repair() {
	d.Locked(func() { d.free, d.failing, d.opsUntilPowerCut = Capacity, false, 0 })
}

// Image holds the files of a disk at one moment. The zero value is the image of an empty disk.
type Image struct{ files directory }

// Image returns the files that a power cut at this moment would leave. It calls copyState at the same
// moment and with the disk locked, to copy the variables that the test changes in Mount.Commit.
func (d *Disk) Image(copyState func()) (image Image) {
	d.Locked(func() {
		image.files = d.files.afterPowerCut(d.cfg.Rand)
		copyState()
	})
	return image
}

// Restore replaces all files with the files of an image. The disk must not be mounted.
func (d *Disk) Restore(image Image) { d.Locked(func() { d.files = image.files.clone() }) }
