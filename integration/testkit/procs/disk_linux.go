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

// Disk is a separate file system that can lose power, hang, fail and fill up. It is ext4 in a file
// that is mounted through a loop device. It needs root, and is removed when the test ends. It is
// not safe for concurrent use.
type Disk struct {
	Dir    string // where it is mounted
	image  string
	frozen *os.File // nil unless the disk is frozen
}

// removeDisk unmounts disk $1 and deletes its image $2, whatever state it is in.
const removeDisk = `
fsfreeze -u "$1" 2>/dev/null
while mountpoint -q "$1"; do
	umount "$1" 2>/dev/null || umount -l "$1" || exit 1
done
rm -f "$2" "$2.new"`

// NewDisk creates dir and mounts a new file system of the given size there. The test fails if that
// is not permitted.
func NewDisk(t testkit.TB, dir string, mib int64) *Disk {
	t.Helper()
	mkfs := testkit.Need(t, "mkfs.ext4", "e2fsprogs")
	testkit.NeedRoot(t)
	d := &Disk{Dir: dir}
	var err error
	if d.image, err = createImage(dir, mib<<20); err != nil {
		t.Fatalf("make a disk: %v", err)
	}
	AtEnd(t, removeDisk, d.Dir, d.image)
	if err := errors.Join(os.MkdirAll(dir, 0o750), d.format(mkfs)); err != nil {
		t.Fatalf("make a disk: %v", err)
	}
	if err := d.mountAndCheckFaults(); err != nil {
		t.Fatalf("no disk that can be frozen and cut off is permitted here: %v", err)
	}
	t.Cleanup(func() {
		if err := d.Thaw(); err != nil {
			t.Errorf("thaw a disk: %v", err)
		}
	})
	return d
}

// mountAndCheckFaults mounts the disk and checks, while it is empty, that every fault is permitted.
func (d *Disk) mountAndCheckFaults() error {
	for _, step := range []func() error{d.makeMountShared, d.mount, d.Freeze, d.Thaw, d.Fail, d.Remount} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// memoryDir holds the disk images if it has room. A loop device on a real disk waits for the
// journals of both file systems, which takes seconds on a busy machine.
const memoryDir = "/dev/shm"

// createImage makes an empty file for a disk's content.
func createImage(dir string, size int64) (path string, err error) {
	parent := filepath.Dir(dir)
	var fs unix.Statfs_t
	if unix.Statfs(memoryDir, &fs) == nil && fs.Type == unix.TMPFS_MAGIC && int64(fs.Bavail)*fs.Bsize > size {
		parent = memoryDir
	}
	f, err := os.CreateTemp(parent, "pingd-disk-*.img")
	if err != nil {
		return "", err
	}
	return f.Name(), errors.Join(f.Truncate(size), f.Close())
}

func (d *Disk) format(mkfs string) error {
	return runProgram(mkfs, "-q", "-F", "-m", "0", "-E", "lazy_itable_init=1,lazy_journal_init=1,nodiscard", d.image)
}

// makeMountShared makes an unmount in this process take effect in all mount namespaces. A process
// that creates a namespace, as "ip netns exec" does, gets a copy of all mounts. If the file system
// stayed mounted there, the next mount would reuse it instead of reading the image again.
func (d *Disk) makeMountShared() error {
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

// Fail makes every operation fail until Remount, as if the disk had been pulled out. Data that was
// not synced is lost.
func (d *Disk) Fail() error { return d.ioctl(ext4Shutdown, noLogFlush) }

// Remount mounts the disk again after Fail, with the data that was synced. The processes that used
// the disk must have exited.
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

// Thaw undoes Freeze.
func (d *Disk) Thaw() error {
	f := d.frozen
	if f == nil {
		return nil
	}
	d.frozen = nil
	return errors.Join(ioctl(f, fiThaw, 0), f.Close())
}

// ballast is the name of the file that takes up the space of a filled disk.
const ballast = "ballast"

// Fill allocates space until only the given number of MiB is free.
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
