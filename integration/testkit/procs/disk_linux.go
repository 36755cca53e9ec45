//go:build linux

package procs

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"

	"pingd/integration/testkit"
)

// Requests of ioctl(2), from linux/fs.h and fs/ext4/ext4.h.
const (
	fiFreeze     = 0xc0045877
	fiThaw       = 0xc0045878
	ext4Shutdown = 0x8004587d
	noLogFlush   = 2 // EXT4_GOING_FLAGS_NOLOGFLUSH: the journal is not written either
)

// Disk is a file system of its own that can lose power, hang, fail and fill up: ext4 in a
// file that is mounted through a loop device. It needs root, and is removed when the test
// ends. It is not safe for concurrent use.
type Disk struct {
	Dir    string // where it is mounted
	image  string
	frozen *os.File // nil while it is not
}

// removeDisk unmounts disk $1 and deletes its image $2, whatever state it is in.
const removeDisk = `
fsfreeze -u "$1" 2>/dev/null
while mountpoint -q "$1"; do
	umount "$1" 2>/dev/null || umount -l "$1" || exit 1
done
rm -f "$2" "$2.new"`

// NewDisk creates dir and mounts a new file system of so many MiB there. The test is
// skipped if that is not permitted.
func NewDisk(t testkit.TB, dir string, mib int64) *Disk {
	t.Helper()
	mkfs := testkit.Need(t, "mkfs.ext4", "e2fsprogs")
	testkit.NeedRoot(t)
	d := &Disk{Dir: dir}
	var err error
	if d.image, err = imageFor(dir, mib<<20); err != nil {
		t.Fatalf("make a disk: %v", err)
	}
	AtEnd(t, removeDisk, d.Dir, d.image)
	if err := errors.Join(os.MkdirAll(dir, 0o750), d.make(mkfs)); err != nil {
		t.Fatalf("make a disk: %v", err)
	}
	if err := d.try(); err != nil {
		t.Fatalf("no disk that can be frozen and cut off is permitted here: %v", err)
	}
	t.Cleanup(func() {
		if err := d.Thaw(); err != nil {
			t.Errorf("thaw a disk: %v", err)
		}
	})
	return d
}

// try mounts the disk and checks, while it is empty, that every fault is permitted.
func (d *Disk) try() error {
	for _, step := range []func() error{d.share, d.mount, d.Freeze, d.Thaw, d.Fail, d.Remount} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// inMemory holds the images if there is room: a loop device on a real disk waits for the
// journals of both file systems, which takes seconds on a busy machine.
const inMemory = "/dev/shm"

// imageFor makes an empty file for a disk's content.
func imageFor(dir string, size int64) (path string, err error) {
	parent := filepath.Dir(dir)
	var fs unix.Statfs_t
	if unix.Statfs(inMemory, &fs) == nil && fs.Type == unix.TMPFS_MAGIC && int64(fs.Bavail)*fs.Bsize > size {
		parent = inMemory
	}
	f, err := os.CreateTemp(parent, "pingd-disk-*.img")
	if err != nil {
		return "", err
	}
	return f.Name(), errors.Join(f.Truncate(size), f.Close())
}

func (d *Disk) make(mkfs string) error {
	return runProgram(mkfs, "-q", "-F", "-m", "0", "-E", "lazy_itable_init=1,lazy_journal_init=1,nodiscard", d.image)
}

// share makes an unmount here take effect in all mount namespaces. A process that creates
// one, as "ip netns exec" does, gets a copy of all mounts, and a file system that is still
// mounted anywhere would not be read anew by the next mount.
func (d *Disk) share() error {
	if err := runProgram("mount", "--bind", d.Dir, d.Dir); err != nil {
		return err
	}
	return runProgram("mount", "--make-shared", d.Dir)
}

func (d *Disk) mount() error { return runProgram("mount", "-o", "loop", d.image, d.Dir) }

func (d *Disk) ioctl(request uint, arg uint32) error {
	f, err := os.Open(d.Dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return ioctl(f, request, arg)
}

func ioctl(f *os.File, request uint, arg uint32) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), uintptr(request), uintptr(unsafe.Pointer(&arg))); errno != 0 {
		return fmt.Errorf("ioctl %#x of %s: %w", request, f.Name(), errno)
	}
	return nil
}

// Fail makes every operation fail, like a disk that was pulled out. What was not synced is
// lost. Only Remount ends it.
func (d *Disk) Fail() error { return d.ioctl(ext4Shutdown, noLogFlush) }

// Remount mounts the disk again after Fail, with what was synced. The processes that used
// it must have ended.
func (d *Disk) Remount() error {
	if err := runProgram("umount", d.Dir); err != nil {
		return err
	}
	// A private mount namespace of another test may still have the failed file system, and mount would
	// share it. A copy of the image gets a loop device of its own.
	if err := runProgram("sh", "-ec", `cp --sparse=always "$1" "$1.new"; mv "$1.new" "$1"`, "sh", d.image); err != nil {
		return err
	}
	return d.mount()
}

// Freeze makes every write hang until Thaw. A process that hangs in one cannot be killed.
func (d *Disk) Freeze() error {
	f, err := os.Open(d.Dir)
	if err != nil {
		return err
	}
	if err := ioctl(f, fiFreeze, 0); err != nil {
		return errors.Join(err, f.Close())
	}
	d.frozen = f
	return nil
}

// Thaw ends Freeze.
func (d *Disk) Thaw() error {
	f := d.frozen
	if f == nil {
		return nil
	}
	d.frozen = nil
	return errors.Join(ioctl(f, fiThaw, 0), f.Close())
}

const ballast = "ballast"

// Fill allocates space until only so many MiB are free.
func (d *Disk) Fill(free int64) error {
	var fs unix.Statfs_t
	if err := unix.Statfs(d.Dir, &fs); err != nil {
		return err
	}
	f, err := os.Create(filepath.Join(d.Dir, ballast))
	if err != nil {
		return err
	}
	defer f.Close()
	take := int64(fs.Bavail)*fs.Bsize - free<<20
	if take <= 0 {
		return fmt.Errorf("fill %s: less than %d MiB are free already", d.Dir, free)
	}
	return unix.Fallocate(int(f.Fd()), 0, 0, take)
}

// Empty frees the space that Fill allocated.
func (d *Disk) Empty() error { return os.Remove(filepath.Join(d.Dir, ballast)) }
