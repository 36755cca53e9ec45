//go:build e2e && linux

package procs

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
)

func writeTestFile(t *testing.T, path, text string, sync bool) {
	t.Helper()
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString(text); err != nil {
		t.Fatal(err)
	}
	if !sync {
		return
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Sync(), dir.Sync(), dir.Close()); err != nil {
		t.Fatal(err)
	}
}

// holdMountsInOtherNamespace starts a process whose mount namespace has a copy of all mounts. Other
// programs on the machine may do the same, and the disk must work regardless.
func holdMountsInOtherNamespace(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	lab := ForTest(t)
	unshare := testkit.Need(t, "unshare", "util-linux")
	p, err := lab.Start(ctx, Spec{Name: "elsewhere", Path: unshare, Args: []string{"--mount", "--propagation=slave", "sh", "-c", "echo here; exec sleep 100"}})
	if err != nil {
		t.Fatal(err)
	}
	err = p.WaitReady(ctx, func(context.Context) error {
		if p.Tail(1) != "here" {
			return errors.New("not started yet")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// After Fail and Remount, as after a power cut, synced data is intact and unsynced data is gone.
func TestPowerCutKeepsOnlySyncedData(t *testing.T) {
	d := NewDisk(t, filepath.Join(t.TempDir(), "d"), 64 /* MiB */)
	holdMountsInOtherNamespace(t)
	synced, unsynced := filepath.Join(d.Dir, "synced"), filepath.Join(d.Dir, "not")
	writeTestFile(t, synced, "kept", true /* sync */)
	writeTestFile(t, unsynced, "gone", false /* sync */)
	if err := d.Fail(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Create(filepath.Join(d.Dir, "more")); !errors.Is(err, syscall.EIO) {
		t.Errorf("a disk without power accepts a file: %v", err)
	}
	if err := d.Remount(); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(synced); string(got) != "kept" {
		t.Errorf("synced data: %q, %v", got, err)
	}
	if got, err := os.ReadFile(unsynced); len(got) > 0 {
		t.Errorf("unsynced data after a power cut: %q, %v", got, err)
	}
}

// A write to a frozen disk hangs, and completes after Thaw.
func TestFrozenDiskWritesAfterThaw(t *testing.T) {
	d := NewDisk(t, filepath.Join(t.TempDir(), "d"), 64)
	if err := d.Freeze(); err != nil {
		t.Fatal(err)
	}
	wrote := make(chan error, 1)
	go func() { wrote <- os.WriteFile(filepath.Join(d.Dir, "f"), []byte("x"), 0o600) }()
	select {
	case err := <-wrote:
		t.Errorf("a frozen disk completed a write: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	if err := d.Thaw(); err != nil {
		t.Fatal(err)
	}
	if err := <-wrote; err != nil {
		t.Error(err)
	}
}

// Fill leaves the given number of MiB free, and Empty frees the rest again.
func TestFillLeavesTheGivenSpace(t *testing.T) {
	d := NewDisk(t, filepath.Join(t.TempDir(), "d"), 64)
	if err := d.Fill(8); err != nil {
		t.Fatal(err)
	}
	big := make([]byte, 16<<20)
	if err := os.WriteFile(filepath.Join(d.Dir, "f"), big, 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("writing 16 MiB with 8 MiB free: got %v, want ENOSPC", err)
	}
	if err := d.Fill(64); err == nil {
		t.Error("Fill claims to leave 64 MiB free on a disk of 64 MiB")
	}
	if err := d.Empty(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(d.Dir, "f"), big, 0o600); err != nil {
		t.Error(err)
	}
}

// A disk is unmounted at the end of its test, even if it is frozen.
func TestDiskIsUnmountedAtEnd(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "d")
	t.Run("", func(t *testing.T) {
		d := NewDisk(t, dir, 64)
		writeTestFile(t, filepath.Join(dir, "f"), "x", false)
		if err := d.Freeze(); err != nil { // the test ends with a frozen disk
			t.Fatal(err)
		}
	})
	if list, err := os.ReadDir(dir); len(list) > 0 {
		t.Errorf("still mounted: %v, %v", list, err)
	}
}
