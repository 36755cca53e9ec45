package logstore

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"golang.org/x/sys/unix"

	"pingd/kv/replica/logstore/boltfile"
	"pingd/kv/replica/logstore/walfile"
)

// ErrDamaged is wrapped by errors about files whose contents differ from what was written. No data
// from such a directory is used.
var ErrDamaged = errors.New("data directory is damaged")

const (
	stableFile   = "stable.db"
	boltLogFile  = "log.db"
	walDir       = "wal"
	snapshotsDir = "snapshots"
	// asideSuffix is appended to the name of a damaged snapshot that is not needed. Raft ignores
	// directories whose name ends in ".tmp".
	asideSuffix = ".damaged.tmp"
)

// damageError returns an ErrDamaged that names the damaged file in dir and explains how to replace
// the node.
func damageError(dir, file string, err error) error {
	return fmt.Errorf("%w: %s: %w\nhint: replace this node: mv %s %s.damaged, then start it with the same flags and --join to another node; "+
		"it gets all data from that node. Without another node: start it empty, then pingd restore the last backup",
		ErrDamaged, filepath.Join(dir, file), err, dir, dir)
}

// dirContents holds the result of inspecting a data directory.
type dirContents struct {
	fresh         bool              // no node has stored anything yet
	kind          string            // the kind of log store; empty if fresh
	facts         map[string][]byte // all values of the stable store, with their checksums removed
	unchecksummed []string          // keys of the values that had no checksum

	first, last uint64 // first and last log index; both 0 if the log is empty
	tornWrite   bool   // a crash has interrupted the last write
	segments    int

	snapshots []Snapshot // newest first
}

// Snapshot describes a snapshot of a data directory.
type Snapshot struct {
	ID          string
	Index, Term uint64
	Bytes       int64
	Err         error // why the snapshot is damaged; nil if it is intact
}

// inspect reads and verifies dir without changing it. Unless all is set, it reads snapshots only up
// to the first intact one. Its error wraps ErrDamaged if the directory must not be used.
func inspect(dir string, logger hclog.Logger, all bool) (*dirContents, error) {
	c := &dirContents{facts: map[string][]byte{}}
	if err := c.readStable(dir); err != nil {
		return nil, err
	}
	if err := c.checkLog(dir); err != nil {
		return nil, err
	}
	if err := c.listSnapshots(dir, logger, all); err != nil {
		return nil, err
	}
	return c, c.checkComplete(dir)
}

// walkBolt reads a bbolt file, which may contain only the named buckets.
func walkBolt(dir, file string, buckets []string, visit boltfile.Visit) error {
	f, err := os.Open(filepath.Join(dir, file))
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	err = boltfile.Walk(f, info.Size(), func(bucket, key, value []byte) error {
		if !slices.Contains(buckets, string(bucket)) {
			return fmt.Errorf("%w: a bucket is named %.40q", boltfile.ErrDamaged, bucket)
		}
		return visit(bucket, key, value)
	})
	if errors.Is(err, boltfile.ErrDamaged) {
		return damageError(dir, file, err)
	}
	return err
}

// factPrefix precedes the names of facts, which share the stable store with Raft's
// values.
const factPrefix = "pingd/"

func (c *dirContents) readStable(dir string) error {
	err := walkBolt(dir, stableFile, []string{"conf"}, func(_, key, sealed []byte) error {
		value, unchecksummed, err := openValue(key, sealed)
		if err != nil {
			return fmt.Errorf("%w: %w", boltfile.ErrDamaged, err)
		}
		if unchecksummed {
			c.unchecksummed = append(c.unchecksummed, string(key))
		}
		c.facts[string(key)] = bytes.Clone(value)
		return nil
	})
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err != nil {
		return err
	}
	c.fresh = len(c.facts) == 0
	if b, ok := c.facts[factPrefix+"log-store"]; ok {
		_ = json.Unmarshal(b, &c.kind) // checkKind reports errors
	}
	return nil
}

// ReadFact reads a fact from a directory that is not open, and returns the kind of its log store.
// If there is no such fact, v is left unchanged.
func ReadFact(dir, name string, v any) (kind string, err error) {
	c := &dirContents{facts: map[string][]byte{}}
	if err := c.readStable(dir); err != nil {
		return "", err
	}
	if b, ok := c.facts[factPrefix+name]; ok {
		if err := json.Unmarshal(b, v); err != nil {
			return "", fmt.Errorf("read fact %q: %w", name, err)
		}
	}
	return c.kind, nil
}

func (c *dirContents) checkLog(dir string) error {
	var err error
	switch c.kind {
	case Bolt:
		err = c.checkBoltLog(dir)
	case WAL:
		err = c.checkWAL(dir)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// A node that has a term has a log.
	if _, hasTerm := c.facts["CurrentTerm"]; hasTerm {
		return damageError(dir, "the log", err)
	}
	return nil
}

// checkBoltLog checks that the entries of a log in bbolt are consecutive. Each key is an index of 8
// bytes, big-endian.
func (c *dirContents) checkBoltLog(dir string) error {
	return walkBolt(dir, boltLogFile, []string{"logs", "conf"}, func(_, key, _ []byte) error {
		if len(key) != 8 {
			return fmt.Errorf("%w: an entry is named %.40q", boltfile.ErrDamaged, key)
		}
		index := binary.BigEndian.Uint64(key)
		if c.first == 0 {
			c.first = index
		} else if index != c.last+1 {
			return fmt.Errorf("%w: entry %d follows entry %d", boltfile.ErrDamaged, index, c.last)
		}
		c.last = index
		return nil
	})
}

func (c *dirContents) checkWAL(dir string) error {
	path := filepath.Join(dir, walDir)
	files, err := filepath.Glob(filepath.Join(path, "*.wal"))
	if err != nil {
		return err
	}
	state, err := readWALIndex(dir)
	if errors.Is(err, fs.ErrNotExist) && len(files) > 0 {
		// Opening the log would remove the segments.
		return damageError(dir, filepath.Join(walDir, metadb.FileName), errors.New("it is missing"))
	}
	if err != nil {
		return err
	}
	for i, s := range state.Segments {
		if err := c.checkSegment(dir, s, i == len(state.Segments)-1); err != nil {
			return err
		}
		if s.ID >= state.NextSegmentID {
			return damageError(dir, filepath.Join(walDir, metadb.FileName), fmt.Errorf("segment %d is not below the next one, %d", s.ID, state.NextSegmentID))
		}
	}
	if c.last < c.first {
		c.first, c.last = 0, 0
	}
	return nil
}

// readWALIndex reads the index of the write-ahead log, which lists its segments.
func readWALIndex(dir string) (state types.PersistentState, err error) {
	file := filepath.Join(walDir, metadb.FileName)
	err = walkBolt(dir, file, []string{metadb.MetaBucket, metadb.StableBucket}, func(_, key, value []byte) error {
		d := json.NewDecoder(bytes.NewReader(value))
		d.DisallowUnknownFields()
		if string(key) != metadb.MetaKey {
			return fmt.Errorf("%w: unknown key %.40q", boltfile.ErrDamaged, key)
		}
		if err := d.Decode(&state); err != nil {
			return fmt.Errorf("%w: %w", boltfile.ErrDamaged, err)
		}
		return nil
	})
	return state, err
}

// checkSegment verifies one segment, and checks that it begins where the previous segment ends.
// tail is set for the last segment.
func (c *dirContents) checkSegment(dir string, s types.SegmentInfo, tail bool) error {
	index := filepath.Join(walDir, metadb.FileName)
	file := filepath.Join(walDir, segment.FileName(s))
	want := s.BaseIndex
	if c.segments == 0 {
		c.first, c.last = s.MinIndex, s.MinIndex-1
		want = s.MinIndex // earlier entries were removed
	}
	c.segments++
	// In the index, BaseIndex is the first entry in the file, and MinIndex to MaxIndex are the
	// entries that are still valid. Every segment but the tail must be sealed.
	badRange := s.BaseIndex == 0 || s.MinIndex < s.BaseIndex || (!tail && s.MaxIndex+1 < s.MinIndex)
	switch {
	case tail != s.SealTime.IsZero():
		return damageError(dir, index, fmt.Errorf("the seal of segment %d is wrong", s.ID))
	case badRange, want != c.last+1:
		return damageError(dir, index, fmt.Errorf("segment %d, of entries %d to %d, does not follow entry %d", s.ID, s.MinIndex, s.MaxIndex, c.last))
	}
	f, err := os.Open(filepath.Join(dir, file))
	if errors.Is(err, fs.ErrNotExist) && tail {
		return nil // the node crashed after updating the index and before creating the file
	}
	if errors.Is(err, fs.ErrNotExist) {
		return damageError(dir, file, errors.New("it is missing"))
	}
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := dataEnd(f)
	if err != nil {
		return err
	}
	described := walfile.Segment{ID: s.ID, Base: s.BaseIndex, Codec: s.Codec, Max: s.MaxIndex, IndexStart: s.IndexStart}
	if !tail {
		c.last = s.MaxIndex
		err = walfile.VerifySealed(f, size, described)
	} else {
		var end walfile.End
		end, err = walfile.VerifyTail(f, size, described)
		c.tornWrite = end.TornWrite
		if err == nil {
			err = checkNotTruncated(f, end, s.SizeLimit)
		}
		c.last = max(end.Last, s.MinIndex-1)
	}
	if errors.Is(err, walfile.ErrDamaged) {
		err = damageError(dir, file, err)
	}
	return err
}

// checkNotTruncated returns ErrDamaged if the file of the last segment ends in the middle of its
// entries. Segment files are allocated at their full size, so a crash cannot cause this, but an
// interrupted copy can.
func checkNotTruncated(f *os.File, end walfile.End, allocated uint32) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	const frameHeaderSize = 8
	size := info.Size()
	shortened := size > 0 && size < int64(allocated)
	endsInEntries := end.TornWrite || end.At >= size-frameHeaderSize
	if shortened && endsInEntries {
		return fmt.Errorf("%w: it has %d of %d bytes; was it copied in part?", walfile.ErrDamaged, size, allocated)
	}
	return nil
}

// dataEnd returns the end of the written part of a file. Segments are allocated in
// full, and reading the unwritten part takes time.
func dataEnd(f *os.File) (end int64, err error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	for end < info.Size() {
		data, err := unix.Seek(int(f.Fd()), end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return end, nil // no data after end
		}
		if err != nil {
			return info.Size(), nil // not supported by the file system
		}
		hole, err := unix.Seek(int(f.Fd()), data, unix.SEEK_HOLE)
		if err != nil || hole <= end {
			return info.Size(), nil
		}
		end = hole
	}
	return end, nil
}
