package fastcgi

import (
	"bytes"
	"testing"
)

// event is one parsed record.
type event struct {
	kind recordType
	text string
}

// parseRecords parses input in pieces of the given size, and joins the parts of each record.
func parseRecords(input []byte, piece int) (all []event, err error) {
	var r recordParser
	var part []byte
	for len(input) > 0 {
		p := input[:min(piece, len(input))]
		for len(p) > 0 {
			n, k, data, last, err := r.Next(p)
			if err != nil {
				return all, err
			}
			if n <= 0 || n > len(p) {
				panic("recordParser.Next made no progress")
			}
			p, input = p[n:], input[n:]
			part = append(part, data...)
			if last {
				all, part = append(all, event{kind: k, text: string(part)}), nil
			}
		}
	}
	return all, nil
}

// TestRecords parses records in pieces of several sizes. A header that is written out here has the
// version, the type, 2 bytes of request ID, 2 bytes of content length, the padding length and a
// reserved byte. A record of another request is reported with the type 0.
func TestRecords(t *testing.T) {
	t.Parallel()
	long := bytes.Repeat([]byte("long "), 20000) // more than one record holds
	input := appendRecord(nil, stdout, []byte("a"))
	input = append(input, version, byte(stderr), 0, requestID, 0, 3, 5, 0, 'b', 'c', 'd', 0, 0, 0, 0, 0) // padded
	input = append(input, version, byte(stdout), 0, 7, 0, 1, 0, 0, 'x')                                  // of another request
	input = append(input, version, byte(stdout), 0, requestID, 0, 0, 2, 0, 0, 0)                         // only padding
	input = append(appendRecord(input, stdout, long), appendRecord(nil, endRequest, make([]byte, 8))...)
	want := []event{{stdout, "a"}, {stderr, "bcd"}, {0, "x"}, {stdout, ""}, {stdout, string(long[:maxContent])}, {stdout, string(long[maxContent:])}, {endRequest, string(make([]byte, 8))}}
	for _, piece := range []int{1, 7, 8, 9, 4096, len(input)} {
		got, err := parseRecords(input, piece)
		if err != nil || len(got) != len(want) {
			t.Fatalf("in pieces of %d: %d records, %v", piece, len(got), err)
		}
		for i := range want {
			if got[i] != want[i] {
				t.Errorf("in pieces of %d: record %d is %d %.20q", piece, i, got[i].kind, got[i].text)
			}
		}
	}
}

// The result does not depend on how the input is split.
func FuzzRecords(f *testing.F) {
	f.Add(appendRecord(appendRecord(nil, stdout, []byte("Status: 200\n\nx")), endRequest, make([]byte, 8)), 3)
	f.Add([]byte("HTTP/1.1 400 Bad Request\r\n"), 1)
	f.Add([]byte{version, byte(stderr), 0, requestID, 0, 1, 255, 0, 'x', 0, 0}, 2)
	f.Fuzz(func(t *testing.T, input []byte, piece int) {
		if piece < 1 {
			return
		}
		whole, err := parseRecords(bytes.Clone(input), len(input)+1)
		parts, err2 := parseRecords(input, piece)
		if (err == nil) != (err2 == nil) || len(whole) != len(parts) {
			t.Fatalf("%d records, %v; in pieces of %d: %d, %v", len(whole), err, piece, len(parts), err2)
		}
		for i := range whole {
			if whole[i] != parts[i] {
				t.Errorf("record %d: %q, in pieces of %d %q", i, whole[i].text, piece, parts[i].text)
			}
		}
	})
}
