package logstore

import (
	"os"

	"golang.org/x/sys/unix"
)

// boltReserve is several times the size that stable.db ever reaches.
const boltReserve = 512 << 10

// preallocate allocates disk space for the start of a bbolt file, without changing the file's size
// or contents. bbolt writes each change to new pages, which may be holes or lie beyond the end of
// the file. On a full disk the node could then not record a term or a vote, and would exit in the
// next election. Errors are ignored, because the file works without the extra space.
func preallocate(path string) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer f.Close()
	_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, boltReserve)
}
