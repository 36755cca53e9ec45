package history

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"pingd/monitor/history/chunk"
)

// lockTimeout is how long to wait for another process that has a file open.
const lockTimeout = 2 * time.Second

// eventsBucket holds the events. Its name is part of the file format.
var eventsBucket = []byte("notes")

// archive stores completed hours in bbolt files, at each of the resolutions. A point is the
// minimum, average and maximum of one step (ten seconds or a minute). A chunk is the compressed
// points of one series for res.chunkSpan seconds, and a file holds the chunks of res.fileSpan
// seconds, in one bucket for each chunk's start time.
//
// An archive is safe for concurrent use. It runs one operation at a time, because bbolt locks its
// files.
type archive struct {
	dir string

	mu  sync.Mutex
	enc chunk.Encoder
	dec chunk.Decoder
}

// openArchive returns the archive in dir, which must exist. Files are opened only while
// they are used, so that the monitor's memory does not grow with its history.
func openArchive(dir string) *archive { return &archive{dir: dir} }

// archiveFile is a file of the archive.
type archiveFile struct {
	path       string
	resolution resolution
	start      int64 // unix second
	size       int64
}

// files lists the files, oldest first. For equal start times, the finer resolution comes first.
func (a *archive) files() ([]archiveFile, error) {
	entries, err := os.ReadDir(a.dir)
	if err != nil {
		return nil, fmt.Errorf("list the archive in %s: %w", a.dir, err)
	}
	var all []archiveFile
	for _, e := range entries {
		res, start, ok := parseFileName(e.Name())
		if !ok {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("list the archive in %s: %w", a.dir, err)
		}
		all = append(all, archiveFile{path: filepath.Join(a.dir, e.Name()), resolution: res, start: start, size: info.Size()})
	}
	slices.SortFunc(all, func(a, b archiveFile) int {
		return cmp.Or(cmp.Compare(a.start, b.start), cmp.Compare(a.resolution.step, b.resolution.step))
	})
	return all, nil
}

// withFile calls fn in a transaction on the file that holds second t. If the file is damaged,
// withFile renames it, so that the history can continue. For a write it then creates a new file,
// and fn may run twice. For a read, a missing or damaged file is skipped.
func (a *archive) withFile(res resolution, t int64, write bool, fn func(*bbolt.Tx) error) error {
	path := filepath.Join(a.dir, res.fileName(t))
	if !write {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
	}
	err := runTransaction(path, write, fn)
	if isDamaged(err) {
		if err := os.Rename(path, path+".damaged"); err != nil {
			return fmt.Errorf("rename the damaged file %s: %w", path, err)
		}
		if !write {
			return nil
		}
		err = runTransaction(path, write, fn)
	}
	if err != nil {
		return fmt.Errorf("history in %s: %w", path, err)
	}
	return nil
}

// runTransaction opens a file for one transaction. Panics in bbolt, and faults on missing pages,
// become errors. The file stays locked in that case, which is harmless because the caller renames
// it.
func runTransaction(path string, write bool, fn func(*bbolt.Tx) error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", bolterrors.ErrInvalid, r)
		}
	}()
	db, err := bbolt.Open(path, 0o640, &bbolt.Options{
		Timeout: lockTimeout, ReadOnly: !write, FreelistType: bbolt.FreelistMapType, PageSize: boltPageSize,
	})
	if err != nil {
		return err
	}
	if write {
		err = db.Update(fn)
	} else {
		err = db.View(fn)
	}
	return errors.Join(err, db.Close())
}

// boltPageSize is large enough for several chunks, so that little space is wasted.
const boltPageSize = 16 << 10

func isDamaged(err error) bool {
	return errors.Is(err, bolterrors.ErrInvalid) || errors.Is(err, bolterrors.ErrChecksum) ||
		errors.Is(err, bolterrors.ErrVersionMismatch)
}

// bucketKey encodes a time or an ID in big endian, so that bbolt sorts the keys numerically.
func bucketKey(n int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }

// merge writes points over the stored points of a resolution. The points of each series begin at
// unix second start, which must be a multiple of the step, and must lie within one chunk. A gap
// leaves the stored point unchanged. The events are stored in the same transaction. Callers pass
// events only for the one-minute resolution.
func (a *archive) merge(res resolution, start int64, series iter.Seq2[string, []chunk.Point], events ...event) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	chunkStart := floor(start, res.chunkSpan)
	offset := int((start - chunkStart) / res.step)
	return a.withFile(res, start, true /* write */, func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucketIfNotExists(bucketKey(chunkStart))
		if err != nil {
			return err
		}
		b.FillPercent = 0.9 // keys are written in order
		var old []chunk.Point
		var packed []byte
		for name, points := range series {
			old = a.readChunk(b, res, name, old[:0])
			touched := false
			for i, p := range points {
				if j := offset + i; !p.Empty() && j < len(old) {
					old[j], touched = p, true
				}
			}
			if !touched || len(name) == 0 || len(name) > bbolt.MaxKeySize {
				continue
			}
			packed = a.enc.Append(packed[:0], old)
			if err := b.Put([]byte(name), slices.Clone(packed)); err != nil { // bbolt uses the slice until the commit
				return err
			}
		}
		return putEvents(tx, events)
	})
}

// readChunk appends the stored points of a series to dst. It appends gaps if the chunk is missing
// or damaged.
func (a *archive) readChunk(b *bbolt.Bucket, res resolution, name string, dst []chunk.Point) []chunk.Point {
	if packed := b.Get([]byte(name)); packed != nil {
		got, err := a.dec.Append(dst, packed)
		if err == nil && len(got) == res.pointsPerChunk() {
			return got
		}
	}
	for range res.pointsPerChunk() {
		dst = append(dst, chunk.Gap)
	}
	return dst
}

// read calls fn for each stored point of the named series between the seconds from and to. The
// argument series is an index into names, and t is the second at which the point begins.
func (a *archive) read(res resolution, names []string, from, to int64, fn func(series int, t int64, p chunk.Point)) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	var points []chunk.Point
	for t := floor(from, res.fileSpan); t <= to; t += res.fileSpan {
		err := a.withFile(res, t, false /* write */, func(tx *bbolt.Tx) error {
			for chunkStart := max(t, floor(from, res.chunkSpan)); chunkStart < t+res.fileSpan && chunkStart <= to; chunkStart += res.chunkSpan {
				b := tx.Bucket(bucketKey(chunkStart))
				if b == nil {
					continue
				}
				for i, name := range names {
					packed := b.Get([]byte(name))
					if packed == nil {
						continue
					}
					var err error
					if points, err = a.dec.Append(points[:0], packed); err != nil {
						continue // a damaged chunk counts as a gap
					}
					for j, p := range points {
						if s := chunkStart + int64(j)*res.step; s >= from && s <= to && !p.Empty() {
							fn(i, s, p)
						}
					}
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// names returns the sorted names of the series that are stored between the seconds from and to.
func (a *archive) names(res resolution, from, to int64) ([]string, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	seen := map[string]bool{}
	for t := floor(from, res.fileSpan); t <= to; t += res.fileSpan {
		err := a.withFile(res, t, false /* write */, func(tx *bbolt.Tx) error {
			for chunkStart := max(t, floor(from, res.chunkSpan)); chunkStart < t+res.fileSpan && chunkStart <= to; chunkStart += res.chunkSpan {
				if b := tx.Bucket(bucketKey(chunkStart)); b != nil {
					if err := b.ForEach(func(k, _ []byte) error { seen[string(k)] = true; return nil }); err != nil {
						return err
					}
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	names := make([]string, 0, len(seen))
	for name := range seen {
		names = append(names, name)
	}
	slices.Sort(names)
	return names, nil
}
