package logstore

import (
	"os"

	"golang.org/x/sys/unix"
)

// boltReserve is several times the size that the file of term, vote and facts reaches.
const boltReserve = 512 << 10

// preallocate gives the start of a bbolt file disk space, without changing the file's size or
// contents. bbolt writes each change to other pages, which may be holes or lie beyond the end. On a
// full disk the node could then not record a term or a vote, and would end in the next election.
// Errors are ignored because the file works without the space.
func preallocate(path string) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer f.Close()
	_ = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, boltReserve)
}
