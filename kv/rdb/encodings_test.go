package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"strings"
	"testing"
)

// ziplist returns a ziplist of encoded entries. It prefixes each entry with the length of the
// previous entry.
func ziplist(entries ...[]byte) []byte {
	body, previousLen := []byte(nil), 0
	for _, e := range entries {
		if previousLen < 254 {
			body = append(body, byte(previousLen))
		} else {
			body = binary.LittleEndian.AppendUint32(append(body, 254), uint32(previousLen))
		}
		body = append(body, e...)
		previousLen = len(e) + 1
	}
	b := binary.LittleEndian.AppendUint32(nil, uint32(11+len(body)))
	b = binary.LittleEndian.AppendUint32(b, uint32(10))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(entries)))
	return append(append(b, body...), 255)
}

// listpack returns a listpack of encoded elements. It appends space for its length to each element.
func listpack(elements ...[]byte) []byte {
	var body []byte
	for _, e := range elements {
		body = append(body, e...)
		body = append(body, make([]byte, backLengthSize(len(e)))...) // the reader ignores the value
	}
	b := binary.LittleEndian.AppendUint32(nil, uint32(7+len(body)))
	b = binary.LittleEndian.AppendUint16(b, uint16(len(elements)))
	return append(append(b, body...), 255)
}

// encodeKey returns the record of a key with a type byte and an encoded value.
func encodeKey(kind byte, name string, value []byte) []byte {
	return append(append([]byte{kind}, encodeString(name)...), value...)
}

// TestOldAndNewEncodings reads the encodings of Redis versions that are older or newer than the
// redis-server that TestReadRedis starts.
func TestOldAndNewEncodings(t *testing.T) {
	// zl and lp have one element in each encoding of a ziplist and a listpack. zlText and lpText
	// list their values in the same order.
	zl := ziplist([]byte{2, 'a', 'b'}, []byte{0xf1}, []byte{0xfd}, []byte{0xfe, 0x80}, []byte{0xc0, 0x00, 0x80}, []byte{0xf0, 0x00, 0x00, 0x80},
		[]byte{0xd0, 0, 0, 0, 0x80}, []byte{0xe0, 0, 0, 0, 0, 0, 0, 0, 0x80},
		append([]byte{0x40 | 1, 0x2c}, bytes.Repeat([]byte{'m'}, 300)...), append([]byte{0x80, 0, 0, 0, 2}, "xy"...))
	zlText := ` "ab"="0" "12"="-128" "-32768"="-8388608" "-2147483648"="-9223372036854775808" "` + strings.Repeat("m", 300) + `"="xy"`
	lp := listpack([]byte{0x82, 'a', 'b'}, []byte{127}, []byte{0xdf, 0xff}, []byte{0xcf, 0xff}, []byte{0xf1, 0xff, 0x7f}, []byte{0xf2, 0, 0, 0x80},
		[]byte{0xf3, 0, 0, 0, 0x80}, []byte{0xf4, 0, 0, 0, 0, 0, 0, 0, 0x80},
		append([]byte{0xe1, 0x2c}, bytes.Repeat([]byte{'m'}, 300)...), append([]byte{0xf0, 2, 0, 0, 0}, "xy"...))
	lpText := ` "ab"="127" "-1"="4095" "32767"="-8388608" "-2147483648"="-9223372036854775808" "` + strings.Repeat("m", 300) + `"="xy"`
	// A zipmap with a=xy (and one unused byte) and an empty foo, and a zipmap whose lengths have
	// four bytes.
	zipmap := []byte{2, 1, 'a', 2, 1, 'x', 'y', '?', 3, 'f', 'o', 'o', 0, 0, 255}
	long := append([]byte{1, 254, 44, 1, 0, 0}, bytes.Repeat([]byte{'n'}, 300)...)
	long = append(long, 254, 1, 0, 0, 0, 0, 'v', 255)
	bits := binary.LittleEndian.AppendUint64(nil, math.Float64bits(2.5))
	// A node of a stream. The first line is its header: one entry, one deleted entry, and the field
	// name f. The second line is the entry f=v, and the third is the deleted entry.
	node := listpack([]byte{1}, []byte{1}, []byte{1}, []byte{0x81, 'f'}, []byte{0},
		[]byte{2}, []byte{0}, []byte{0}, []byte{0x81, 'v'}, []byte{4},
		[]byte{1}, []byte{1}, []byte{0}, []byte{1}, []byte{0x81, 'g'}, []byte{0x81, 'w'}, []byte{6})
	// stream returns the start of a stream with one group and one consumer. extra is the number of
	// metadata fields that Redis 7.0 added, or 0 for the older format. The bytes are, in order:
	//
	//   - the number of nodes, and the node's first ID and listpack;
	//   - the stream's length (3), its last ID (9-0) and the extra fields;
	//   - the number of groups, and the group's name, last ID and, since 7.0, read counter;
	//   - the number of pending entries, and the entry's ID, delivery time and delivery count;
	//   - the number of consumers, and the consumer's name and the time when it was last seen.
	stream := func(extra int) []byte {
		b := append([]byte{1}, encodeString(strings.Repeat("\x00", 16))...)
		b = append(append(b, encodeString(string(node))...), 3, 9, 0)
		for range extra {
			b = append(b, 1)
		}
		b = append(append(b, 1), encodeString("group")...)
		b = append(b, 9, 0)
		if extra > 0 {
			b = append(b, 1)
		}
		b = append(b, 1)
		b = append(append(b, make([]byte, 24)...), 2) // one pending entry
		b = append(append(b, 1), encodeString("consumer")...)
		b = append(b, make([]byte, 8)...)
		return b
	}
	// pending is the consumer's list of pending IDs, which follows the result of stream.
	pending := append([]byte{1}, make([]byte, 16)...)
	streamText := func(state, read string) string {
		names := "\x05group\x08consumer"
		return `db0 stream "k":` + formatPairs([]any{
			"e" + strings.Repeat("\x00", 16), "\x01f\x01v", "s", state, "g\x05group", "\t\x00" + read, "c" + names, "\x00", "p" + names, "\x00\x00\x00\x02",
		})
	}
	// The only pending entry is released, and one entry has an idempotent ID.
	newer := append(append(append(stream(5), make([]byte, 8)...), 0), pending...)
	newer = append(append(append(newer, 0x41, 0xf4, 7, 1), encodeString("producer")...), append(append([]byte{1}, encodeString("name")...), 0, 0, 1, 0)...)
	newerText := `db0 stream of Redis 8.6 or later "k":` + formatPairs([]any{
		"e" + strings.Repeat("\x00", 16), "\x01f\x01v", "s", "\x03\x01\t\x00\x01\x01\x01", "g\x05group", "\t\x00\x02", "c\x05group\x08consumer", "\x00",
		"r\x05group", "\x00\x00\x00\x02", "l", "\xf4\x03\x07", "n\x08producer\x04name", "\x00\x00",
	})
	ttl := []byte{1, 2, 3, 4, 5, 6, 7, 8}
	// A module's ID, followed by one item of each kind: two integers, a float, a double and a
	// string.
	module := append([]byte{0x81, 1, 2, 3, 4, 5, 6, 7, 8, 1, 5, 2, 0x40, 9, 3, 0, 0, 0, 0, 4}, make([]byte, 8)...)
	module = append(append(append(module, 5), encodeString("data")...), 0)

	for _, c := range []struct {
		what    string
		version int
		body    []byte // the file's contents between its header and its end
		want    string // the line that recorder writes for the key
	}{
		{"hash as zipmap", 6, encodeKey(typeHashZipmap, "k", encodeString(string(zipmap))), `db0 hash "k": "a"="xy" "foo"=""`},
		{"hash as zipmap with long strings", 2, encodeKey(typeHashZipmap, "k", encodeString(string(long))), `db0 hash "k": "` + strings.Repeat("n", 300) + `"="v"`},
		{"hash as ziplist", 6, encodeKey(typeHashZiplist, "k", encodeString(string(zl))), `db0 hash "k":` + zlText},
		{"hash as listpack", 10, encodeKey(typeHashListpack, "k", encodeString(string(lp))), `db0 hash "k":` + lpText},
		{"list of strings", 6, encodeKey(typeList, "k", append(append([]byte{2}, encodeString("a")...), 0xc0, 5)), `db0 list "k": "a" "5"`},
		{"list as ziplist", 6, encodeKey(typeListZiplist, "k", encodeString(string(ziplist([]byte{1, 'a'}, []byte{0xf2})))), `db0 list "k": "a" "1"`},
		{"list of ziplists", 7, encodeKey(typeQuicklist, "k", append([]byte{1}, encodeString(string(ziplist([]byte{1, 'a'})))...)), `db0 list "k": "a"`},
		{"list of listpacks", 10, encodeKey(typeQuicklist2, "k", append(append([]byte{2, 1}, encodeString("plain")...), append([]byte{2}, encodeString(string(listpack([]byte{0x81, 'a'})))...)...)), `db0 list "k": "plain" "a"`},
		{"set as listpack", 11, encodeKey(typeSetListpack, "k", encodeString(string(listpack([]byte{0x81, 'a'}, []byte{5})))), `db0 set "k": "a" "5"`},
		{"sorted set with scores as text", 6, encodeKey(typeZSet, "k", append(append(append([]byte{3}, encodeString("a")...), 3, '2', '.', '5'), append(append(encodeString("b"), 254), append(encodeString("c"), 255)...)...)), `db0 sorted set "k": "a"="2.5" "b"="+Inf" "c"="-Inf"`},
		{"sorted set with binary scores", 8, encodeKey(typeZSet2, "k", append(append([]byte{1}, encodeString("a")...), bits...)), `db0 sorted set "k": "a"="2.5"`},
		{"sorted set as ziplist", 6, encodeKey(typeZSetZiplist, "k", encodeString(string(ziplist([]byte{1, 'a'}, []byte{3, '2', '.', '5'})))), `db0 sorted set "k": "a"="2.5"`},
		{"stream of 5.0", 9, encodeKey(typeStream, "k", append(stream(0), pending...)), streamText("\x03\x01\t\x00\x00\x00\x03", "\x00")},
		{"stream of 7.0", 10, encodeKey(typeStream2, "k", append(stream(5), pending...)), streamText("\x03\x01\t\x00\x01\x01\x01", "\x02")},
		{"stream of 7.2", 11, encodeKey(typeStream3, "k", append(append(stream(5), make([]byte, 8)...), pending...)), streamText("\x03\x01\t\x00\x01\x01\x01", "\x02")},
		{"stream of 8.8", 14, encodeKey(typeStream5, "k", newer), newerText},
		{"module value", 9, encodeKey(typeModule2, "k", module), `db0 module value "k":`},
		{"hash with expiring fields", 12, encodeKey(typeHashTTL, "k", append(append(ttl, 2, 0), append(append(append(encodeString("f"), encodeString("v")...), 0x80, 0, 0, 1, 0), append(encodeString("g"), encodeString("w")...)...)...)), `db0 hash with expiring fields "k": "f"="\x00\x00\x00\x00\x00\x00\x00\x00v" "g"="\x00\x03\x03\x04\x05\x06\a\bw"`},
		{"hash with expiring fields as listpack", 12, encodeKey(typeHashTTLPack, "k", append(ttl, encodeString(string(listpack([]byte{0x81, 'f'}, []byte{0x81, 'v'}, []byte{0})))...)), `db0 hash with expiring fields "k": "f"="\x00\x00\x00\x00\x00\x00\x00\x00v"`},
		{"expiry in seconds", 6, append([]byte{opExpire, 0, 0, 0, 0x10}, encodeKey(typeString, "k", encodeString("v"))...), `db0 string "k" until 268435456000: "v"`},
		{"expiry before 1970", 9, append([]byte{opExpireMS, 255, 255, 255, 255, 255, 255, 255, 255}, encodeKey(typeString, "k", encodeString("v"))...), `db0 string "k" until 1: "v"`},
		{"LFU, idle time, sizes and slots", 12, bytes.Join([][]byte{{opFreq, 9}, {opIdle, 0x40, 9}, {opResize, 1, 0}, {opSlotInfo, 1, 2, 3}, encodeKey(typeString, "k", encodeString("v"))}, nil), `db0 string "k": "v"`},
		{"data of a module", 9, append(append([]byte{opModuleAux, 0x81, 1, 2, 3, 4, 5, 6, 7, 8, 2, 1, 5}, append(encodeString("x"), 0)...), encodeKey(typeString, "k", encodeString("v"))...), `db0 string "k": "v"`},
		{"length of 64 bits", 9, encodeKey(typeString, "k", append([]byte{0x81, 0, 0, 0, 0, 0, 0, 0, 1}, 'v')), `db0 string "k": "v"`},
		{"string of Redis 8", 13, encodeKey(typeString, "k", encodeString("v")), `db0 string "k": "v"`},
		{"module data of a key", 14, append(append(append([]byte{opMeta, 2, 1, 2, 3, 4, 5}, append(encodeString("x"), 0)...), 9, 9, 9, 9, 2, 7, 0), encodeKey(typeString, "k", encodeString("v"))...), `db0 string "k": "v"`},
		{"hash of Valkey 9", 80, encodeKey(typeHash, "k", append(append([]byte{1}, encodeString("f")...), encodeString("v")...)), `db0 hash "k": "f"="v"`},
		{"hash of Valkey with expiring fields", 81, encodeKey(valkeyTypeHashTTL, "k", append(append(append([]byte{2}, append(encodeString("f"), encodeString("v")...)...), ttl...), append(append(encodeString("g"), encodeString("w")...), bytes.Repeat([]byte{255}, 8)...)...)), `db0 hash with expiring fields "k": "f"="\x01\x02\x03\x04\x05\x06\a\bv" "g"="\x00\x00\x00\x00\x00\x00\x00\x00w"`},
	} {
		t.Run(c.what, func(t *testing.T) {
			got, info := readFile(t, encodeFile(c.version, c.body))
			if len(got.lines) != 1 || got.lines[0] != c.want {
				t.Errorf("read %q\nwant %q", got.lines, c.want)
			}
			if info.Version != c.version || info.Valkey != (c.version >= minValkeyVersion) {
				t.Errorf("version %d, of Valkey: %v", info.Version, info.Valkey)
			}
		})
	}
}

// Each invalid file gives the expected kind of error, with a message that contains text.
func TestInvalidFilesAreRejected(t *testing.T) {
	good := encodeKey(typeString, "k", encodeString("v"))
	for _, c := range []struct {
		what string
		file []byte
		is   error
		text string
	}{
		{"empty file", nil, ErrFormat, "end after byte 0"},
		{"another file", []byte("PINGDBAK1 and more"), ErrFormat, "does not begin with REDIS"},
		{"no version", []byte("REDISabcd and more"), ErrFormat, "does not begin with REDIS"},
		{"a newer version", encodeFile(15, good), ErrVersion, "15 of Redis; supported are 1 to 14 of Redis, 80 and 81 of Valkey"},
		{"a newer version of Valkey", encodeFile(82, good), ErrVersion, "82 of Valkey; supported are"},
		{"version 0", encodeFile(0, good), ErrVersion, "supported are 1 to 14"},
		{"Redis with a version of Valkey", []byte("REDIS0080 and more"), ErrVersion, "80 of Redis"},
		{"Valkey with a version of Redis", []byte("VALKEY012 and more"), ErrVersion, "12 of Valkey"},
		{"Valkey without a version", []byte("VALKEY-12 and more"), ErrFormat, "does not begin with REDIS or VALKEY"},
		{"a newer type of Redis", encodeFile(14, encodeKey(28, "k", nil)), ErrVersion, "14 of Redis, with the unknown type or opcode 28"},
		{"a newer type of Valkey", encodeFile(80, encodeKey(23, "k", nil)), ErrVersion, "80 of Valkey, with the unknown type or opcode 23"},
		{"an opcode of Valkey Cluster", encodeFile(80, []byte{opMeta, 1, 1}), ErrVersion, "opcode 243"},
		{"module data of a key before version 13", encodeFile(12, []byte{opMeta, 1, 2, 3, 4, 5}), ErrFormat, "unknown type 243"},
		{"unknown type", encodeFile(9, encodeKey(99, "k", nil)), ErrFormat, "unknown type 99"},
		{"value of an old module", encodeFile(9, encodeKey(6, "k", nil)), ErrFormat, "unknown type 6"},
		{"unknown length encoding", encodeFile(9, []byte{typeString, 0x82}), ErrFormat, "unknown length encoding 0x82"},
		{"unknown string encoding", encodeFile(9, []byte{typeString, 0xc4}), ErrFormat, "unknown encoding 4"},
		{"string encoding in place of a length", encodeFile(9, []byte{opSelect, 0xc0}), ErrFormat, "in place of a length"},
		{"string longer than the limit", encodeFile(9, []byte{typeString, 0x81, 255, 255, 255, 255, 255, 255, 255, 255}), ErrFormat, "string of"},
		{"long string cut short", encodeFile(9, []byte{typeString, 0x80, 127, 255, 255, 255}), ErrFormat, "unexpected end"},
		{"no checksum", encodeFile(9, good)[:len(encodeFile(9, good))-8], ErrFormat, "unexpected end"},
		{"packed value cut short", encodeFile(10, encodeKey(typeHashListpack, "k", encodeString("abc"))), ErrFormat, "malformed packed value"},
		{"hash with a field without value", encodeFile(10, encodeKey(typeHashListpack, "k", encodeString(string(listpack([]byte{1}))))), ErrFormat, "malformed packed value"},
		{"score that is not a number", encodeFile(6, encodeKey(typeZSet, "k", append(append([]byte{1}, encodeString("m")...), 2, 'x', 'y'))), ErrFormat, "is not a number"},
		{"list node of unknown kind", encodeFile(10, encodeKey(typeQuicklist2, "k", []byte{1, 3})), ErrFormat, "unknown container 3"},
		{"module data of unknown kind", encodeFile(9, encodeKey(typeModule2, "k", []byte{1, 9})), ErrFormat, "unknown kind 9"},
	} {
		t.Run(c.what, func(t *testing.T) {
			_, err := Read(bytes.NewReader(c.file), &recorder{})
			if !errors.Is(err, c.is) || !strings.Contains(err.Error(), c.text) {
				t.Errorf("error %v, want %v with %q", err, c.is, c.text)
			}
		})
	}
}

// TestNoChecksum reads files without a checksum: old files, and files from a Redis with rdbchecksum
// off.
func TestNoChecksum(t *testing.T) {
	body := encodeKey(typeString, "k", encodeString("v"))
	old := encodeFile(4, body)
	if _, info := readFile(t, old[:len(old)-8]); info.Summed {
		t.Error("a file of version 4 has a checksum")
	}
	off := encodeFile(9, body)
	clear(off[len(off)-8:])
	if _, info := readFile(t, off); info.Summed {
		t.Error("0, which means no checksum, counts as one")
	}
}

func TestChecksumOfRedis(t *testing.T) {
	// The expected value of Redis's own test of crc64.
	if got := checksum(0, []byte("123456789")); got != 0xe9c6d914c4b8d9ca {
		t.Errorf("checksum = %016x", got)
	}
}
