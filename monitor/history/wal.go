package history

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// secondsPerHour is the length of a log file.
const secondsPerHour = 3600

// kindBlock marks a frame that holds a block, which is the values of all series for up to a minute.
// The other kinds of frames hold an event or saved state.
const kindBlock byte = 1

// A frame is a header (the size of the payload in 4 bytes, then the kind), the payload, and a
// checksum of the kind and the payload.
const (
	frameHeaderSize   = 5
	frameKindOffset   = frameHeaderSize - 1
	frameChecksumSize = 4
	maxFrame          = 16 << 20
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

// wal is the write-ahead log. It holds the data that is not archived yet, so that the history
// survives kill -9 and power failures. It is not safe for concurrent use.
type wal struct {
	dir   string
	hour  int64 // the start of the open file's hour; 0 if no file is open
	file  *os.File
	size  int64 // the end of the last complete frame
	dirty bool  // appended to since the last sync
	enc   blockEncoder
	buf   []byte
}

// openWAL returns the log in dir, which must exist. It opens no file yet.
func openWAL(dir string) *wal { return &wal{dir: dir} }

func (l *wal) path(hour int64) string {
	return filepath.Join(l.dir, "head-"+strconv.FormatInt(hour, 10)+".log")
}

// hours returns the hours that have a file, oldest first.
func (l *wal) hours() ([]int64, error) {
	entries, err := os.ReadDir(l.dir)
	if err != nil {
		return nil, fmt.Errorf("list the log in %s: %w", l.dir, err)
	}
	var hours []int64
	for _, e := range entries {
		name, hasPrefix := strings.CutPrefix(e.Name(), "head-")
		if name, isLog := strings.CutSuffix(name, ".log"); hasPrefix && isLog {
			if h, err := strconv.ParseInt(name, 10, 64); err == nil {
				hours = append(hours, h)
			}
		}
	}
	slices.Sort(hours)
	return hours, nil
}

// appendBlock appends a block to the file of its hour.
func (l *wal) appendBlock(b *block) error {
	l.buf = l.enc.encode(l.buf[:0], b)
	return l.append(b.start, kindBlock, l.buf)
}

// append writes a frame to the file for the hour that contains unix second now. If it fails, no
// partial frame is left behind. A frame survives a crash of the process immediately, and a power
// failure after the next sync.
func (l *wal) append(now int64, kind byte, payload []byte) error {
	if len(payload) > maxFrame {
		return fmt.Errorf("append to the log: the frame has %d bytes; the maximum is %d", len(payload), maxFrame)
	}
	if err := l.open(now - now%secondsPerHour); err != nil {
		return err
	}
	frame := make([]byte, 0, frameHeaderSize+len(payload)+frameChecksumSize)
	frame = binary.LittleEndian.AppendUint32(frame, uint32(len(payload)))
	frame = append(append(frame, kind), payload...)
	frame = binary.LittleEndian.AppendUint32(frame, crc32.Checksum(frame[frameKindOffset:], crcTable))
	if n, err := l.file.WriteAt(frame, l.size); err != nil {
		if n > 0 {
			err = errors.Join(err, l.file.Truncate(l.size)) // a full disk may have accepted part of the frame
		}
		return fmt.Errorf("append to the log: %w", err)
	}
	l.size += int64(len(frame))
	l.dirty = true
	return nil
}

// open opens the file of an hour and cuts off a torn frame at its end.
func (l *wal) open(hour int64) error {
	if l.file != nil && l.hour == hour {
		return nil
	}
	if err := l.closeFile(); err != nil {
		return err
	}
	f, err := os.OpenFile(l.path(hour), os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return fmt.Errorf("open the log: %w", err)
	}
	size, err := readFrames(f, func(byte, []byte) error { return nil })
	if err == nil {
		err = f.Truncate(size)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("open the log %s: %w", f.Name(), err), f.Close())
	}
	l.file, l.hour, l.size = f, hour, size
	return nil
}

// sync writes the appended frames to the disk, if there are any.
func (l *wal) sync() error {
	if !l.dirty {
		return nil
	}
	if err := l.file.Sync(); err != nil {
		return fmt.Errorf("sync the log: %w", err)
	}
	l.dirty = false
	return nil
}

// read calls fn for each complete frame of an hour, in order. It stops at a torn frame or when fn
// fails. A missing file has no frames.
func (l *wal) read(hour int64, fn func(kind byte, payload []byte) error) error {
	f, err := os.Open(l.path(hour))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the log: %w", err)
	}
	defer f.Close()
	_, err = readFrames(f, fn)
	return err
}

// readFrames calls fn for each valid frame, and returns the total size of those frames.
func readFrames(f io.ReadSeeker, fn func(kind byte, payload []byte) error) (size int64, err error) {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return 0, err
	}
	in := bufio.NewReaderSize(f, 64<<10)
	var header [frameHeaderSize]byte
	for {
		if _, err := io.ReadFull(in, header[:]); err != nil {
			return size, ignoreEOF(err)
		}
		n := binary.LittleEndian.Uint32(header[:])
		if n > maxFrame {
			return size, nil
		}
		// a corrupt size cannot allocate more than the file holds
		body, err := io.ReadAll(io.LimitReader(in, int64(n)+frameChecksumSize))
		if err != nil {
			return size, err
		}
		if len(body) < int(n)+frameChecksumSize {
			return size, nil
		}
		payload, sum := body[:n], body[n:]
		crc := crc32.Update(crc32.Checksum(header[frameKindOffset:], crcTable), crcTable, payload)
		if crc != binary.LittleEndian.Uint32(sum) {
			return size, nil
		}
		if err := fn(header[frameKindOffset], payload); err != nil {
			return size, err
		}
		size += frameHeaderSize + int64(n) + frameChecksumSize
	}
}

// ignoreEOF returns nil for the end of a file, torn or not.
func ignoreEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// remove deletes the file of an hour.
func (l *wal) remove(hour int64) error {
	if l.file != nil && l.hour == hour {
		l.dirty = false
		if err := l.closeFile(); err != nil {
			return err
		}
	}
	if err := os.Remove(l.path(hour)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove from the log: %w", err)
	}
	return nil
}

// closeFile closes the open file without a sync.
func (l *wal) closeFile() error {
	if l.file == nil {
		return nil
	}
	err := l.file.Close()
	l.file = nil
	l.hour, l.size = 0, 0
	l.dirty = false
	if err != nil {
		return fmt.Errorf("close the log: %w", err)
	}
	return nil
}

// close syncs and closes the log. It may be used again afterwards.
func (l *wal) close() error {
	if l.file == nil {
		return nil
	}
	return errors.Join(l.sync(), l.closeFile())
}

// hasFileFor reports whether there is a file for the hour of unix second now.
func (l *wal) hasFileFor(now int64) bool {
	hour := now - now%secondsPerHour
	if l.file != nil && l.hour == hour {
		return true
	}
	_, err := os.Stat(l.path(hour))
	return err == nil
}
