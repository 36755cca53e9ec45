package rdb

import (
	"encoding/binary"
	"strconv"
)

// Special encodings of a string (rdb.h, RDB_ENC_*).
const (
	encInt8  = 0
	encInt16 = 1
	encInt32 = 2
	encLZF   = 3
)

// maxString is the longest string accepted. The limit of Redis, proto-max-bulk-len, is
// 512 MiB by default and can be raised.
const maxString = 4 << 30

// readString reads a string in any encoding and appends it to dst.
func (s *source) readString(dst []byte) ([]byte, error) {
	n, encoded, err := s.readLengthOrEncoding()
	switch {
	case err != nil:
		return dst, err
	case !encoded && n > maxString:
		return dst, s.formatError("string of %d bytes", n)
	case !encoded:
		return s.appendBytes(dst, n)
	}
	switch n {
	case encInt8:
		b, err := s.readFixed(1)
		if err != nil {
			return dst, err
		}
		return strconv.AppendInt(dst, int64(int8(b[0])), 10), nil
	case encInt16:
		b, err := s.readFixed(2)
		if err != nil {
			return dst, err
		}
		return strconv.AppendInt(dst, int64(int16(binary.LittleEndian.Uint16(b))), 10), nil
	case encInt32:
		b, err := s.readFixed(4)
		if err != nil {
			return dst, err
		}
		return strconv.AppendInt(dst, int64(int32(binary.LittleEndian.Uint32(b))), 10), nil
	case encLZF:
		return s.readCompressedString(dst)
	}
	return dst, s.formatError("string of unknown encoding %d", n)
}

// readCompressedString reads an LZF-compressed string and appends it to dst.
func (s *source) readCompressedString(dst []byte) ([]byte, error) {
	packed, err := s.readLength()
	if err != nil {
		return dst, err
	}
	size, err := s.readLength()
	if err != nil {
		return dst, err
	}
	if packed > maxString || size > maxString {
		return dst, s.formatError("string of %d bytes, compressed %d", size, packed)
	}
	in, err := s.appendBytes(nil, packed)
	if err != nil {
		return dst, err
	}
	if s.expander != nil {
		s.expander.Expand(min(int(size), MaxExpansion*len(in)))
	}
	out, ok := decompressLZF(dst, in, int(size))
	if !ok {
		return dst, s.formatError("malformed LZF data")
	}
	return out, nil
}

// skipString skips a string.
func (s *source) skipString() error {
	n, encoded, err := s.readLengthOrEncoding()
	switch {
	case err != nil:
		return err
	case !encoded:
		return s.skip(n)
	case n <= encInt32:
		return s.skip(1 << n) // an integer of 1, 2 or 4 bytes
	case n == encLZF:
		packed, err := s.readLength()
		if err == nil {
			err = s.skipLengths(1)
		}
		if err == nil {
			err = s.skip(packed)
		}
		return err
	}
	return s.formatError("string of unknown encoding %d", n)
}

// decompressLZF decompresses in (liblzf's format) and appends the result to dst. ok is false unless
// the result has exactly size bytes.
//
// Each item begins with a control byte. If its top three bits are zero, control+1 literal bytes
// follow. Otherwise the item repeats earlier output. The top three bits are then the length minus
// 2, to which the next byte is added if they are all set. The low five bits and one more byte are
// the distance minus 1.
func decompressLZF(dst, in []byte, size int) (out []byte, ok bool) {
	begin, want := len(dst), len(dst)+size
	for len(in) > 0 {
		control := int(in[0])
		in = in[1:]
		if control < 32 { // a run of literals
			n := control + 1
			if n > len(in) || len(dst)+n > want {
				return dst[:begin], false
			}
			dst = append(dst, in[:n]...)
			in = in[n:]
			continue
		}
		n := control >> 5
		if n == 7 {
			if len(in) == 0 {
				return dst[:begin], false
			}
			n += int(in[0])
			in = in[1:]
		}
		if len(in) == 0 {
			return dst[:begin], false
		}
		from := len(dst) - (control&0x1f)<<8 - int(in[0]) - 1
		in = in[1:]
		n += 2
		if from < begin || len(dst)+n > want {
			return dst[:begin], false
		}
		for i := range n { // source and destination may overlap
			dst = append(dst, dst[from+i])
		}
	}
	return dst, len(dst) == want
}
