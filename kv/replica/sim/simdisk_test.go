package sim

import (
	"bytes"
	"errors"
	"io/fs"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simdisk"
)

// The simulation would pass if its disks had no faults, so the tests in this file check that they do.

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A file has one synced sector and two unsynced ones. kill -9 loses none of them. A power cut keeps
// the synced sector, and keeps or loses each of the others as a whole.
func TestDiskLosesOnlyUnsyncedSectors(t *testing.T) {
	sector := bytes.Repeat([]byte{1}, simdisk.SectorSize)
	// sectors returns the first byte of each sector of the file.
	sectors := func(m *simdisk.Mount) (first [3]byte) {
		f, err := m.Open("file")
		must(t, err)
		for i := range first {
			b := make([]byte, simdisk.SectorSize)
			_, err := f.ReadAt(b, int64(i*len(b)))
			must(t, err)
			if bytes.Count(b, b[:1]) != len(b) {
				t.Fatalf("sector %d is torn", i)
			}
			first[i] = b[0]
		}
		return first
	}
	seen := map[[3]byte]bool{}
	for seed := range uint64(100) {
		d := simdisk.New(simdisk.Config{Rand: randomStream(seed, "disk", 0)})
		killed := d.Mount(nil)
		f, err := killed.Create("file", 3*len(sector))
		must(t, err)
		_, _ = f.WriteAt(sector, 0)
		must(t, f.Sync())
		_, _ = f.WriteAt(bytes.Repeat(sector, 2), simdisk.SectorSize)
		killed.Kill()
		must(t, f.Sync()) // too late to have an effect
		next := d.Mount(nil)
		if got := sectors(next); got != [3]byte{1, 1, 1} {
			t.Fatalf("sectors after a kill: %v", got)
		}
		next.PowerOff()
		got := sectors(d.Mount(nil))
		if got[0] != 1 {
			t.Fatalf("seed %d: the synced sector is lost", seed)
		}
		seen[got] = true
	}
	if len(seen) != 4 {
		t.Errorf("results of power cuts: %v, want all four combinations of the unsynced sectors", seen)
	}
}

// A simulated disk can be full, fail, hang, and lose power at a chosen operation.
func TestDiskFaults(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		d := simdisk.New(simdisk.Config{SyncTime: time.Millisecond})
		var m *simdisk.Mount
		m = d.Mount(func() { m.PowerOff() })
		f, err := m.Create("file", 0)
		must(t, err)

		d.SetFree(0)
		if _, err := m.Create("other", 0); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("create on a full disk: %v", err)
		}
		d.SetFailing(true)
		if err := f.Sync(); !errors.Is(err, syscall.EIO) {
			t.Errorf("sync on a failing disk: %v", err)
		}
		d.Repair()

		began := time.Now()
		d.Freeze()
		time.AfterFunc(time.Second, d.Thaw)
		m.WaitForSync()
		if took := time.Since(began); took != time.Second+time.Millisecond {
			t.Errorf("a sync on a disk that was frozen for 1 s took %s", took)
		}

		d.CutPowerAt(2)
		must(t, m.Remove("file"))
		if m.Ended() || m.Commit(func() {}) || !m.Ended() {
			t.Error("the power did not fail just before the second operation")
		}
		if _, err := d.Mount(nil).Open("file"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("open a removed file: %v", err)
		}
	})
}
