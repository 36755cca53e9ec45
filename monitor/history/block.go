package history

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"pingd/monitor/history/chunk"
)

// These limits keep a damaged file from making a reader allocate a lot of memory.
const (
	maxBlockSeconds = 3600
	maxBlockSeries  = 1 << 16
	maxBlockName    = 512
	maxBlockBytes   = 64 << 20
)

// block holds the values of all series for some seconds, usually a minute. An encoded block is the
// payload of one frame in the write-ahead log.
type block struct {
	start   int64 // unix second of the first value
	seconds int
	names   []string
	values  [][]float32 // for each name, one value per second; NaN for a gap
}

// errBlock is wrapped by all errors of decodeBlock.
var errBlock = errors.New("block is malformed")

// blockEncoder encodes blocks and reuses its buffers. It is not safe for concurrent use.
type blockEncoder struct {
	raw    []byte
	flater *flate.Writer
}

// encode appends b to dst. The encoding consists of the start, the number of seconds and the number
// of series, followed by a compressed section with the names and the values. Each name omits the
// prefix that it shares with the previous name.
func (e *blockEncoder) encode(dst []byte, b *block) []byte {
	dst = binary.AppendVarint(dst, b.start)
	dst = binary.AppendUvarint(dst, uint64(b.seconds))
	dst = binary.AppendUvarint(dst, uint64(len(b.names)))
	raw, previous := e.raw[:0], ""
	for _, name := range b.names {
		shared := 0
		for shared < min(len(name), len(previous)) && name[shared] == previous[shared] {
			shared++
		}
		raw = binary.AppendUvarint(raw, uint64(shared))
		raw = binary.AppendUvarint(raw, uint64(len(name)-shared))
		raw = append(raw, name[shared:]...)
		previous = name
	}
	for _, v := range b.values {
		raw = chunk.AppendValues(raw, v)
	}
	e.raw = raw
	out := bytes.NewBuffer(dst)
	if e.flater == nil {
		e.flater, _ = flate.NewWriter(out, 5 /* compression level */) // fails only for an invalid level
	} else {
		e.flater.Reset(out)
	}
	_, _ = e.flater.Write(raw) // writes to a bytes.Buffer do not fail
	_ = e.flater.Close()
	return out.Bytes()
}

// decodeBlock decodes the payload of a frame.
func decodeBlock(payload []byte) (*block, error) {
	bad := func(what string) (*block, error) { return nil, fmt.Errorf("%w: %s", errBlock, what) }
	start, n := binary.Varint(payload)
	if n <= 0 {
		return bad("no start")
	}
	payload = payload[n:]
	var sizes [2]uint64
	for i := range sizes {
		u, n := binary.Uvarint(payload)
		if n <= 0 {
			return bad("no size")
		}
		sizes[i], payload = u, payload[n:]
	}
	seconds, series := sizes[0], sizes[1]
	if seconds == 0 || seconds > maxBlockSeconds || series > maxBlockSeries {
		return bad(fmt.Sprintf("%d series of %d s", series, seconds))
	}
	raw, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(payload)), maxBlockBytes))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errBlock, err)
	}
	// each series needs two lengths for its name and at least one byte per value
	if uint64(len(raw)) < series*(seconds+2) {
		return bad("shorter than its values")
	}
	b := &block{start: start, seconds: int(seconds)}
	if raw, err = b.readNames(raw, int(series)); err != nil {
		return nil, err
	}
	all := make([]float32, int(seconds)*int(series))
	for i := range int(series) {
		v := all[i*int(seconds) : (i+1)*int(seconds)]
		if raw, err = chunk.CutValues(raw, v); err != nil {
			return nil, fmt.Errorf("%w: %w", errBlock, err)
		}
		b.values = append(b.values, v)
	}
	if len(raw) > 0 {
		return bad("trailing bytes")
	}
	return b, nil
}

// readNames decodes count names from raw into b, and returns the bytes that follow them.
func (b *block) readNames(raw []byte, count int) (rest []byte, err error) {
	previous := ""
	for range count {
		shared, n := binary.Uvarint(raw)
		if n <= 0 || shared > uint64(len(previous)) {
			return nil, fmt.Errorf("%w: name", errBlock)
		}
		raw = raw[n:]
		size, n := binary.Uvarint(raw)
		if n <= 0 || size > maxBlockName || uint64(len(raw)-n) < size {
			return nil, fmt.Errorf("%w: name", errBlock)
		}
		previous = previous[:shared] + string(raw[n:n+int(size)])
		if len(previous) > maxBlockName {
			return nil, fmt.Errorf("%w: name of %d bytes", errBlock, len(previous))
		}
		raw = raw[n+int(size):]
		b.names = append(b.names, previous)
	}
	return raw, nil
}
