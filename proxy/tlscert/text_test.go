package tlscert

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"
	"unicode/utf16"
)

// FuzzText: DecodeText returns the same string for every encoding of a file.
func FuzzText(f *testing.F) {
	for _, text := range []string{"", "a", "role = proxy\r\n", "name = Zürich # 東京", "\x00\x00", "\ufeffa"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		units := utf16.Encode([]rune("\ufeff" + text))
		for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
			var data []byte
			for _, u := range units {
				data = order.AppendUint16(data, u)
			}
			if got, err := DecodeText(data); err != nil || got != string([]rune(text)) {
				t.Errorf("%q is %q, %v", data, got, err)
			}
			if _, err := DecodeText(append(data, 'a')); !errors.Is(err, ErrHalfCharacter) {
				t.Errorf("half a character: %v", err)
			}
		}
		_, _ = DecodeText([]byte(text))
	})
}

// Some programs omit the byte order mark. Random bytes, as in a secret, must not be taken for
// UTF-16.
func TestDecodeTextWithoutByteOrderMark(t *testing.T) {
	for data, want := range map[string]string{
		"a\x00 \x00=\x00\x71\x67\n\x00": "a =東\n",                        // UTF-16, little-endian
		"\x00a\x00\n":                   "a\n",                           // UTF-16, big-endian
		"a\x00b":                        "a\x00b",                        // too few zero bytes
		"\x00a\x01\x00\x17\x00\x99\x12": "\x00a\x01\x00\x17\x00\x99\x12", // zero bytes at even and odd offsets
		"\xef\xbb\xbfa\n":               "a\n",                           // UTF-8 with a byte order mark
	} {
		if got, err := DecodeText([]byte(data)); err != nil || got != want {
			t.Errorf("%q is %q, %v", data, got, err)
		}
	}
	if got, err := DecodeText(slices.Concat([]byte("a\x00b\x00"), []byte("c"))); got != "ab" || err == nil {
		t.Errorf("cut off: %q, %v", got, err)
	}
}
