package transport

import (
	"encoding/binary"
	"fmt"
	"io"
)

// frameHeaderLen is the size of the header of a frame on a Forward or Control connection. The
// header holds the length of the payload, the request number, and the kind of a request or the
// status of a response.
const frameHeaderLen = 4 + 8 + 1

func appendFrameHeader(dst []byte, size int, number uint64, kind byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(size))
	dst = binary.LittleEndian.AppendUint64(dst, number)
	return append(dst, kind)
}

// readFrame reads one frame whose payload has at most limit bytes.
func readFrame(r io.Reader, limit int) (number uint64, kind byte, payload []byte, err error) {
	var header [frameHeaderLen]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, 0, nil, err
	}
	size := int(binary.LittleEndian.Uint32(header[:]))
	if size > limit {
		return 0, 0, nil, fmt.Errorf("read frame: %d bytes, limit %d", size, limit)
	}
	if payload, err = readSized(r, size); err != nil {
		return 0, 0, nil, err
	}
	return binary.LittleEndian.Uint64(header[4:]), header[frameHeaderLen-1], payload, nil
}

// readSized reads size bytes. Its buffer grows only as the bytes arrive, so a bogus size allocates
// little memory.
func readSized(r io.Reader, size int) ([]byte, error) {
	const step = 2 << 20 // large enough for a full batch of commands
	var b []byte
	for {
		longer := make([]byte, min(size, max(step, 2*len(b))))
		if _, err := io.ReadFull(r, longer[copy(longer, b):]); err != nil {
			return nil, err
		}
		b = longer
		if len(b) == size {
			return b, nil
		}
	}
}
