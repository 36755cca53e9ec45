//go:build linux

package procs

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// FillCompletely allocates every free block. Empty frees them again.
func (d *Disk) FillCompletely() error {
	f, err := os.Create(filepath.Join(d.Dir, ballast))
	if err != nil {
		return err
	}
	defer f.Close()
	const block = 1024
	// Grow the file in large steps, and halve the step whenever it no longer fits.
	for size, step := int64(0), int64(64<<20); step >= block; {
		switch err := unix.Fallocate(int(f.Fd()), 0, size, step); {
		case err == nil:
			size += step
		case errors.Is(err, unix.ENOSPC):
			step /= 2
		case !errors.Is(err, unix.EINTR):
			return err
		}
	}
	return nil
}
