package transport

import (
	"encoding/binary"
	"fmt"
	"io"
)

// Frames of request connections begin with a head.
const frameHeadLen = 4 + 8 + 1 // length of the payload, number, kind or status

func appendFrameHead(dst []byte, size int, number uint64, kind byte) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(size))
	dst = binary.LittleEndian.AppendUint64(dst, number)
	return append(dst, kind)
}

// readFrame reads one frame.
func readFrame(r io.Reader, limit int) (number uint64, kind byte, payload []byte, err error) {
	var head [frameHeadLen]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, 0, nil, err
	}
	size := int(binary.LittleEndian.Uint32(head[:]))
	if size > limit {
		return 0, 0, nil, fmt.Errorf("read frame: %d bytes, limit %d", size, limit)
	}
	if payload, err = readSized(r, size); err != nil {
		return 0, 0, nil, err
	}
	return binary.LittleEndian.Uint64(head[4:]), head[12], payload, nil
}

// readSized reads size bytes. Its buffer grows with the bytes that arrive, so a false size allocates
// little memory.
func readSized(r io.Reader, size int) ([]byte, error) {
	const step = 2 << 20 // holds a full batch of commands
	var b []byte
	for {
		longer := make([]byte, min(size, max(step, 2*len(b))))
		if _, err := io.ReadFull(r, longer[copy(longer, b):]); err != nil {
			return nil, err
		}
		if b = longer; len(b) == size {
			return b, nil
		}
	}
}
