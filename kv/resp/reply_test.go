package resp

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
)

// ReadReply decodes each kind of reply and reads nothing beyond it. A Kind is the reply's first
// byte, and '_' is null.
func TestReadReply(t *testing.T) {
	one, null := Reply{Kind: ':', Text: "1"}, Reply{Kind: '_'}
	long := strings.Repeat("e", 100) // longer than the reader's buffer
	for wire, want := range map[string]Reply{
		"+OK\r\n":                    {Kind: '+', Text: "OK"},
		"-" + long + "\r\n":          {Kind: '-', Text: long},
		"$4\r\na\r\nb\r\n":           {Kind: '$', Text: "a\r\nb"},
		"=6\r\ntxt:hi\r\n":           {Kind: '=', Text: "hi"},
		"$-1\r\n":                    null,
		"*-1\r\n":                    null,
		"*0\r\n":                     {Kind: '*'},
		"%1\r\n:1\r\n*1\r\n_\r\n":    {Kind: '%', List: []Reply{one, {Kind: '*', List: []Reply{null}}}},
		"|1\r\n+ttl\r\n:9\r\n:1\r\n": one,
	} {
		r := bufio.NewReaderSize(strings.NewReader(wire+"next"), 16)
		got, err := ReadReply(r, 1000 /* maxBytes */)
		rest, _ := io.ReadAll(r)
		if err != nil || !reflect.DeepEqual(got, want) || string(rest) != "next" {
			t.Errorf("%q: got %+v, %v and left %q; want %+v", wire, got, err, rest, want)
		}
	}
}

func TestReadReplyRefusesMalformedAndOversizedReplies(t *testing.T) {
	for _, wire := range []string{
		"HTTP/1.1 400 Bad Request\r\n",
		"\r\n",
		"$x\r\n",
		"$1001\r\n",
		"*9223372036854775807\r\n",
		"+" + strings.Repeat("x", 1000),
		"*300\r\n" + strings.Repeat(":1\r\n", 300),
		strings.Repeat("*1\r\n", 100),
		strings.Repeat("|0\r\n", 100),
	} {
		if _, err := ReadReply(bufio.NewReader(strings.NewReader(wire)), 1000 /* maxBytes */); !errors.Is(err, ErrBadReply) {
			t.Errorf("%.30q: %v, want ErrBadReply", wire, err)
		}
	}
}

// ReadReply and Skip must agree on where a reply with CRLF line endings ends.
func FuzzReadReply(f *testing.F) {
	f.Add([]byte("%1\r\n$1\r\na\r\n*2\r\n:1\r\n_\r\n+next\r\n"))
	f.Add([]byte("|1\r\n+a\r\n#t\r\n=5\r\ntxt:x\r\n"))
	f.Fuzz(func(t *testing.T, wire []byte) {
		r := bufio.NewReader(bytes.NewReader(wire))
		_, err := ReadReply(r, len(wire))
		rest, _ := io.ReadAll(r)
		onlyCRLF := bytes.Count(wire, []byte("\n")) == bytes.Count(wire, []byte(crlf))
		unusual := bytes.Contains(wire, []byte("\r\r")) || bytes.Contains(wire, []byte("|-"))
		if err == nil && onlyCRLF && !unusual && Skip(wire) != len(wire)-len(rest) {
			t.Errorf("ReadReply read %d bytes of %q, Skip %d", len(wire)-len(rest), wire, Skip(wire))
		}
	})
}
