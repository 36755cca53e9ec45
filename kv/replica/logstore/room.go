package logstore

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"pingd/kv/replica/logstore/walfile"
)

// LastSegment describes the segment to which the log is appended. A segment is allocated at its
// full size, so a disk that has no space for the next segment can still take entries until this one
// is full.
type LastSegment struct {
	Room    int64  // bytes of entries that can be appended without allocating disk space
	First   uint64 // index of its first entry
	Earlier int    // number of earlier segments, whose space a snapshot can free
}

const (
	// roomMargin is the part of the last segment that is never counted as room. Filling a segment
	// makes the log allocate the next one, and the node exits if that fails.
	roomMargin = 256 << 10
	// encodedOverhead is an upper bound for the bytes that an entry takes in a segment in addition
	// to its data.
	encodedOverhead = 128
	// rewriteSpace is how much must be free on a file system that may allocate new blocks for
	// every write.
	rewriteSpace = 16 << 20
)

// LastSegment describes the last segment. It returns the zero value if the log has no segments, if
// the segment cannot be examined, or if the next append replaces it (see replacedLog). It reads from
// the disk.
func (l *Log) LastSegment() LastSegment {
	if segmented, ok := l.LogStore.(interface{ LastSegment() LastSegment }); ok && !l.replaced.hidden.Load() {
		return segmented.LastSegment()
	}
	return LastSegment{}
}

// fitsLastSegment reports whether entries can be appended without allocating disk space.
func (l *Log) fitsLastSegment(entries []*raft.Log) bool {
	var size int64
	for _, e := range entries {
		size += int64(len(e.Data) + len(e.Extensions) + encodedOverhead)
	}
	return size <= l.LastSegment().Room
}

// segmentCursor remembers how far the last segment has been read, so that each frame is read once.
type segmentCursor struct {
	mu       sync.Mutex
	name     string
	progress walfile.Progress
}

// LastSegment implements Log.LastSegment.
func (l *walLog) LastSegment() LastSegment {
	l.cursor.mu.Lock()
	defer l.cursor.mu.Unlock()
	dir := l.files.dir.Name()
	files, err := os.ReadDir(dir)
	if err != nil {
		return LastSegment{}
	}
	var last LastSegment
	var name string
	var lastID uint64
	for _, file := range files {
		var first, id uint64
		// A segment's name consists of the index of its first entry and its ID. The last segment
		// has the highest ID.
		if _, err := fmt.Sscanf(file.Name(), "%d-%x.wal", &first, &id); err != nil {
			continue
		}
		if name != "" {
			last.Earlier++
		}
		if name == "" || id > lastID {
			name, lastID, last.First = file.Name(), id, first
		}
	}
	if name != l.cursor.name {
		l.cursor.name, l.cursor.progress = name, walfile.Progress{}
	}
	if name != "" {
		last.Room = l.cursor.room(filepath.Join(dir, name))
	}
	return last
}

// room returns the unused bytes of a segment that are certain to have disk space.
func (c *segmentCursor) room(path string) int64 {
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()
	var file unix.Stat_t
	var fs unix.Statfs_t
	if unix.Fstat(int(f.Fd()), &file) != nil || unix.Fstatfs(int(f.Fd()), &fs) != nil {
		return 0
	}
	const blockBytes = 512 // the unit of Stat_t.Blocks
	allocated := file.Blocks*blockBytes >= file.Size
	mayNeedNewBlocks := !writesInPlace(&fs) && uint64(fs.Bavail)*uint64(fs.Bsize) < rewriteSpace
	if !allocated || mayNeedNewBlocks {
		return 0
	}
	if c.progress.Advance(f, file.Size) != nil {
		return 0
	}
	return max(0, file.Size-c.progress.Bytes()-roomMargin)
}

// writesInPlace reports whether a file system can write to an allocated part of a file without
// needing free space. Copy-on-write file systems such as Btrfs and ZFS cannot.
func writesInPlace(fs *unix.Statfs_t) bool {
	const ext4, xfs, tmpfs = 0xef53, 0x58465342, 0x01021994 // from statfs(2) of Linux
	return fs.Type == ext4 || fs.Type == xfs || fs.Type == tmpfs
}
