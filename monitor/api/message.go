package api

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"hash/crc32"
	"net/http"
	"strings"
	"sync"
)

// message is one message for all open pages. It is compressed at most once, however many pages
// accept gzip.
type message struct {
	plain      []byte
	once       sync.Once
	compressed []byte
}

var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestSpeed) // fails only for an invalid level
	return w
}}

// compress returns the message as DEFLATE blocks. The blocks refer to no earlier data and end on a
// byte boundary, so they can be appended to the gzip stream of any viewer.
func (m *message) compress() []byte {
	m.once.Do(func() {
		var b bytes.Buffer
		w := compressors.Get().(*flate.Writer)
		defer compressors.Put(w)
		w.Reset(&b)
		_, _ = w.Write(m.plain) // writes to a bytes.Buffer do not fail
		_ = w.Flush()
		m.compressed = b.Bytes()
	})
	return m.compressed
}

// streamEncoder joins messages into one stream, either uncompressed or in the gzip format (RFC
// 1952).
type streamEncoder struct {
	gzip      bool
	sum, size uint32 // the CRC and length of all messages so far, for the trailer
}

// header returns the bytes that precede the first message.
func (e *streamEncoder) header() []byte {
	if !e.gzip {
		return nil
	}
	// The magic number, the method (8 is DEFLATE), no flags, four bytes of no time, no extra flags,
	// and an unknown operating system.
	return []byte{0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff}
}

// encode returns the bytes to send for m, and adds m to the checksum of the stream.
func (e *streamEncoder) encode(m *message) []byte {
	if !e.gzip {
		return m.plain
	}
	e.sum = crc32.Update(e.sum, crc32.IEEETable, m.plain)
	e.size += uint32(len(m.plain))
	return m.compress()
}

// trailer returns the bytes that follow the last message.
func (e *streamEncoder) trailer() []byte {
	if !e.gzip {
		return nil
	}
	b := []byte{1, 0, 0, 0xff, 0xff} // a final, empty DEFLATE block
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(b, e.sum), e.size)
}

// acceptsGzip reports whether the client accepts gzip-compressed responses.
func acceptsGzip(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}
