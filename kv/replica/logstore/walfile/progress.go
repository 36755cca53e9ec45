package walfile

import (
	"bufio"
	"errors"
	"io"
)

// Progress is how far a segment has been written. The zero value is the start of a segment.
type Progress struct {
	end     int64 // offset after the last frame
	entries int64
}

// Advance follows the frames that were written since the previous call. It does not verify them.
func (p *Progress) Advance(file io.ReaderAt, size int64) error {
	p.end = max(p.end, fileHeaderSize)
	r := bufio.NewReaderSize(io.NewSectionReader(file, p.end, max(0, size-p.end)), 16<<10)
	for {
		header, err := r.Peek(frameHeaderSize)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return readError(p.end, err)
		}
		f, ok := parseFrame(header)
		if !ok {
			return nil
		}
		p.end += f.length()
		if f.kind == frameEntry {
			p.entries++
		}
		if _, err := r.Discard(int(f.length())); err != nil && !errors.Is(err, io.EOF) {
			return readError(p.end, err)
		}
	}
}

// Bytes returns the size that the segment would have if it were sealed now, including its table of
// offsets.
func (p *Progress) Bytes() int64 {
	const indexBytesPerEntry = 4
	const sealBytes = 3 * frameHeaderSize // the index frame's header, its padding, and a commit frame
	return p.end + p.entries*indexBytesPerEntry + sealBytes
}
