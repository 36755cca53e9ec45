package backup

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/cespare/xxhash/v2"

	"pingd/kv/engine/keyspace"
)

const (
	magic    = "PINGDBAK"
	endMagic = "PINGDEND"
	// Version is the latest version of the backup format. A backup has version 1, or, from log
	// format version 3 on, the log format version that its data needs. Read accepts all versions up
	// to this one.
	Version       = keyspace.Level
	maxHeaderSize = 1 << 20
)

// Head is the header of a backup, which describes its origin.
type Head struct {
	Created time.Time `json:"created"`
	Cluster string    `json:"cluster"`
	Node    string    `json:"node"`
	Program string    `json:"program"` // version of pingd
	// Index and Term identify the last log entry that the backup includes.
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Level is the highest log format version among the entries that produced the data. It is
	// stored as the backup's version, so that an older pingd refuses data it would not understand.
	Level uint8 `json:"-"`
}

// version returns the format version under which the backup is written. Data of the first log
// formats gets version 1, which release 0.1 can read.
func (h *Head) version() uint8 {
	if h.Level < 3 {
		return 1
	}
	return min(h.Level, Version)
}

// Errors of Read, wrapped with the cause.
var (
	// ErrFormat means that the input is not a backup, or is damaged or cut short.
	ErrFormat = errors.New("not an intact backup")
	// ErrVersion means that a newer pingd made the backup.
	ErrVersion = errors.New("unsupported backup version\nhint: use the pingd that made it, or a newer one")
)

// Write writes a backup of the engine snapshot in r to w.
func Write(w io.Writer, h Head, r io.Reader) error {
	body, err := json.Marshal(h)
	if err != nil {
		return fmt.Errorf("encode backup header: %w", err)
	}
	sum := xxhash.New()
	both := io.MultiWriter(w, sum)
	head := append([]byte(magic), h.version())
	head = append(binary.LittleEndian.AppendUint32(head, uint32(len(body))), body...)
	head = binary.LittleEndian.AppendUint64(head, xxhash.Sum64(head))
	if _, err := both.Write(head); err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	if _, err := io.CopyBuffer(both, onlyReader{r}, make([]byte, 64<<10)); err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	if _, err := io.WriteString(both, endMagic); err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	if _, err := w.Write(binary.LittleEndian.AppendUint64(nil, sum.Sum64())); err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	return nil
}

// onlyReader hides a WriteTo method, so that io.CopyBuffer uses its buffer.
type onlyReader struct{ io.Reader }

// Read reads a complete backup and calls fn for each key. It stops if fn returns an error.
//
// It returns ErrFormat, ErrVersion, or an error of r or fn. Damage may be found after fn has been
// called, so a caller that must not act on damaged data should read the backup twice.
func Read(r io.Reader, fn func(keyspace.Stored) error) (Head, keyspace.Scanned, error) {
	return read(r, func(snapshot io.Reader) (keyspace.Scanned, error) { return keyspace.Walk(snapshot, fn) })
}

// read implements Read. It calls walk to read the engine's snapshot.
func read(r io.Reader, walk func(snapshot io.Reader) (keyspace.Scanned, error)) (Head, keyspace.Scanned, error) {
	sum := xxhash.New()
	in := bufio.NewReaderSize(r, 256<<10)
	summed := io.TeeReader(in, sum)
	h, err := readHeader(summed)
	if err != nil {
		return h, keyspace.Scanned{}, err
	}
	scanned, err := walk(summed)
	if errors.Is(err, keyspace.ErrSnapshotCorrupt) || errors.Is(err, keyspace.ErrSnapshotFormat) {
		err = fmt.Errorf("%w: %w", ErrFormat, err)
	}
	if err != nil {
		return h, scanned, err
	}
	end := make([]byte, len(endMagic)+8)
	if _, err := io.ReadFull(summed, end[:len(endMagic)]); err != nil {
		return h, scanned, readError(err)
	}
	want := sum.Sum64()
	if _, err := io.ReadFull(in, end[len(endMagic):]); err != nil {
		return h, scanned, readError(err)
	}
	if string(end[:len(endMagic)]) != endMagic || binary.LittleEndian.Uint64(end[len(endMagic):]) != want {
		return h, scanned, fmt.Errorf("%w: checksum does not match", ErrFormat)
	}
	return h, scanned, nil
}

// readHeader reads the magic, the version (1 byte), the size of the JSON (4 bytes), the JSON, and
// the checksum of all of these (8 bytes).
func readHeader(r io.Reader) (h Head, err error) {
	head := make([]byte, len(magic)+1+4)
	if _, err := io.ReadFull(r, head); err != nil {
		return h, readError(err)
	}
	size := binary.LittleEndian.Uint32(head[len(magic)+1:])
	switch {
	case string(head[:len(magic)]) != magic:
		return h, fmt.Errorf("%w: begins with %q", ErrFormat, head[:len(magic)])
	case head[len(magic)] == 0 || head[len(magic)] > Version:
		return h, fmt.Errorf("%w (%d, this pingd supports up to %d)", ErrVersion, head[len(magic)], Version)
	case size > maxHeaderSize:
		return h, fmt.Errorf("%w: header of %d bytes", ErrFormat, size)
	}
	buf := bytes.NewBuffer(head)
	if _, err := io.CopyN(buf, r, int64(size)); err != nil {
		return h, readError(err)
	}
	var sum [8]byte
	if _, err := io.ReadFull(r, sum[:]); err != nil {
		return h, readError(err)
	}
	if binary.LittleEndian.Uint64(sum[:]) != xxhash.Sum64(buf.Bytes()) {
		return h, fmt.Errorf("%w: checksum of the header does not match", ErrFormat)
	}
	if err := json.Unmarshal(buf.Bytes()[len(magic)+1+4:], &h); err != nil {
		return h, fmt.Errorf("%w: %w", ErrFormat, err)
	}
	h.Level = head[len(magic)]
	return h, nil
}

func readError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: unexpected end", ErrFormat)
	}
	return fmt.Errorf("read backup: %w", err)
}
