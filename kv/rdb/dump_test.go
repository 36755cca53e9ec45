package rdb

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing"
)

// dumpOf returns the dump of an encoded value.
func dumpOf(version uint16, kind byte, body []byte) []byte {
	b := append([]byte{kind}, body...)
	b = binary.LittleEndian.AppendUint16(b, version)
	return binary.LittleEndian.AppendUint64(b, checksum(0, b))
}

// ReadDump accepts the dumps of each supported version of Redis and Valkey, and rejects other dumps
// with the right error. An accepted dump is compared as the line that the test visitor, recorder,
// writes for it.
func TestDumpsOfOtherVersions(t *testing.T) {
	// A hash with the one field f=v, and the same with an expiry time of 8 bytes, as Valkey stores
	// it.
	hash := append(append([]byte{1}, encodeString("f")...), encodeString("v")...)
	expiring := append(append([]byte{1}, append(encodeString("f"), encodeString("v")...)...), 1, 2, 3, 4, 5, 6, 7, 8)
	flipped := dumpOf(9, typeString, encodeString("v"))
	flipped[1] ^= 1
	noChecksum := dumpOf(9, typeString, encodeString("v"))
	clear(noChecksum[len(noChecksum)-8:])
	for what, c := range map[string]struct {
		dump []byte
		want string // the line of the key, or a part of the error
		is   error
	}{
		"Redis 5":                   {dumpOf(9, typeString, encodeString("v")), `db0 string "": "v"`, nil},
		"Redis 7.4":                 {dumpOf(12, typeHash, hash), `db0 hash "": "f"="v"`, nil},
		"Redis 8.6":                 {dumpOf(13, typeHash, hash), `db0 hash "": "f"="v"`, nil},
		"Valkey 9":                  {dumpOf(80, typeHash, hash), `db0 hash "": "f"="v"`, nil},
		"Valkey 9, expiring fields": {dumpOf(80, valkeyTypeHashTTL, expiring), `db0 hash with expiring fields "": "f"="\x01\x02\x03\x04\x05\x06\a\bv"`, nil},
		"without a version":         {dumpOf(0, typeString, encodeString("v")), `db0 string "": "v"`, nil},
		"without a checksum":        {noChecksum, `db0 string "": "v"`, nil},
		"written by AppendDump":     {AppendDump(nil, String, 1, func(add func(a, b []byte)) { add([]byte("12345"), nil) }), `db0 string "": "12345"`, nil},
		"a newer version":           {dumpOf(15, typeString, encodeString("v")), "15 of Redis", ErrVersion},
		"between Redis and Valkey":  {dumpOf(79, typeString, encodeString("v")), "79 of Redis", ErrVersion},
		"a newer version of Valkey": {dumpOf(82, typeString, encodeString("v")), "82 of Valkey", ErrVersion},
		"a newer type":              {dumpOf(14, 28, nil), "unknown type or opcode 28", ErrVersion},
		"an unknown type":           {dumpOf(9, 99, nil), "unknown type 99", ErrFormat},
		"a flipped bit":             {flipped, "stored", ErrChecksum},
		"too short":                 {[]byte("123456789"), "9 bytes is too short", ErrChecksum},
		"no type":                   {dumpOf(9, 0, nil)[1:], "end after byte 0", ErrFormat},
		"data after the value":      {dumpOf(9, typeString, append(encodeString("v"), 0)), "bytes after the value", ErrFormat},
		"a value cut short":         {dumpOf(9, typeString, []byte{5, 'v'}), "unexpected end", ErrFormat},
	} {
		var got recorder
		err := ReadDump(c.dump, &got)
		switch {
		case c.is == nil && (err != nil || len(got.lines) != 1 || got.lines[0] != c.want):
			t.Errorf("%s: %q, %v", what, got.lines, err)
		case c.is != nil && (!errors.Is(err, c.is) || !strings.Contains(err.Error(), c.want)):
			t.Errorf("%s: %v, want %v with %q", what, err, c.is, c.want)
		}
	}
}
