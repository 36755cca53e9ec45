package tlscert

import (
	"encoding/binary"
	"errors"
	"strings"
	"unicode/utf16"
)

// ErrHalfCharacter is returned for UTF-16 text with an odd number of bytes.
var ErrHalfCharacter = errors.New("the file ends in the middle of a UTF-16 character; save it as UTF-8")

// DecodeText decodes the contents of a text file to UTF-8. It removes a byte order mark and
// converts UTF-16, both of which Windows tools produce. All code that reads certificates, htpasswd
// files or settings uses it.
func DecodeText(data []byte) (string, error) {
	order := detectUTF16(data)
	if order == nil {
		return strings.TrimPrefix(string(data), "\ufeff"), nil
	}
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	text := strings.TrimPrefix(string(utf16.Decode(units)), "\ufeff")
	if len(data)%2 != 0 {
		return text, ErrHalfCharacter
	}
	return text, nil
}

// detectUTF16 returns the byte order of data if it is UTF-16, and nil otherwise. Without a byte
// order mark, it relies on zero bytes: every second byte of ASCII text in UTF-16 is zero, while
// UTF-8 text has none.
func detectUTF16(data []byte) binary.ByteOrder {
	const sampleSize = 4096
	if len(data) < 2 {
		return nil
	}
	switch binary.BigEndian.Uint16(data) { // the byte order mark, U+FEFF
	case 0xfffe:
		return binary.LittleEndian
	case 0xfeff:
		return binary.BigEndian
	}
	var zeros [2]int // at even and odd offsets
	sample := data[:min(len(data), sampleSize)]
	for i, c := range sample {
		if c == 0 {
			zeros[i%2]++
		}
	}
	switch threshold := len(sample) / 3; {
	case zeros[0] == 0 && zeros[1] > threshold:
		return binary.LittleEndian
	case zeros[1] == 0 && zeros[0] > threshold:
		return binary.BigEndian
	}
	return nil
}
