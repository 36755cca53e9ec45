package respclient

import (
	"bytes"
	"errors"
	"io"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// connWithReplies returns a Conn that has received text.
func connWithReplies(text string) *Conn { return NewConn(&cannedConn{in: strings.NewReader(text)}) }

// cannedConn is a connection that reads prepared replies and records what is written.
type cannedConn struct {
	net.Conn
	in   io.Reader
	sent bytes.Buffer
}

func (c *cannedConn) Read(p []byte) (int, error)  { return c.in.Read(p) }
func (c *cannedConn) Write(p []byte) (int, error) { return c.sent.Write(p) }
func (c *cannedConn) Close() error                { return nil }

func TestAppendCommand(t *testing.T) {
	got := string(AppendCommand([]byte("before "), "SET", "k", ""))
	if want := "before *3\r\n$3\r\nSET\r\n$1\r\nk\r\n$0\r\n\r\n"; got != want {
		t.Errorf("encoded %q, want %q", got, want)
	}
}

// Read decodes every kind of reply in RESP2 and RESP3.
func TestRead(t *testing.T) {
	for _, tt := range []struct {
		text string
		want Reply
	}{
		{"+OK\r\n", Reply{Kind: '+', Text: "OK"}},
		{"-ERR no\r\n", Reply{Kind: '-', Text: "ERR no"}},
		{":-12\r\n", Reply{Kind: ':', Int: -12}},
		{"$2\r\na\n\r\n", Reply{Kind: '$', Text: "a\n"}},
		{"$0\r\n\r\n", Reply{Kind: '$'}},
		{"$-1\r\n", Reply{Kind: '$', Nil: true}},
		{"*-1\r\n", Reply{Kind: '*', Nil: true}},
		{"_\r\n", Reply{Kind: '_', Nil: true}},
		{"#t\r\n", Reply{Kind: '#', Text: "t"}},
		{",1.5\r\n", Reply{Kind: ',', Text: "1.5"}},
		{"=5\r\ntxt:a\r\n", Reply{Kind: '=', Text: "txt:a"}},
		{"%1\r\n+a\r\n:1\r\n", Reply{Kind: '%', Items: []Reply{{Kind: '+', Text: "a"}, {Kind: ':', Int: 1}}}},
		{">1\r\n~0\r\n", Reply{Kind: '>', Items: []Reply{{Kind: '~'}}}},
		{"*2\r\n:1\r\n*1\r\n+a\r\n", Reply{Kind: '*', Items: []Reply{
			{Kind: ':', Int: 1}, {Kind: '*', Items: []Reply{{Kind: '+', Text: "a"}}},
		}}},
	} {
		got, err := connWithReplies(tt.text).Read()
		if err != nil || !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%q is read as %+v, %v; want %+v", tt.text, got, err, tt.want)
		}
	}
}

// Read rejects malformed, oversized and too deeply nested replies, and reports truncated replies as
// EOF.
func TestReadRefuses(t *testing.T) {
	for _, text := range []string{
		"x\r\n", "+OK\n", "\r\n", ":1a\r\n", "$-2\r\n", "$99999999999\r\n", "*99999999999\r\n", "%99999999999\r\n", "=99999999999\r\n", "$x\r\n",
		strings.Repeat("*1\r\n", 20), strings.Repeat("+", 1<<15),
	} {
		if _, err := connWithReplies(text).Read(); err == nil {
			t.Errorf("%.20q is accepted as a reply", text)
		}
	}
	for _, text := range []string{"", "+OK", "$5\r\nab", "*2\r\n:1\r\n"} {
		if _, err := connWithReplies(text).Read(); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%q, cut short, gives %v", text, err)
		}
	}
}

// After an error reply, ReadInt can read the next reply. It accepts only integers.
func TestReadInt(t *testing.T) {
	c := connWithReplies("-ERR no\r\n:7\r\n+OK\r\n")
	var reply Error
	if _, err := c.ReadInt(); !errors.As(err, &reply) || reply != "ERR no" {
		t.Errorf("error reply is %v", err)
	}
	if n, err := c.ReadInt(); n != 7 || err != nil {
		t.Errorf("after an error reply: %d, %v; want 7", n, err)
	}
	if _, err := c.ReadInt(); !errors.Is(err, ErrProtocol) {
		t.Errorf("a status is accepted as a number: %v", err)
	}
}

// ReadInt is on the hot path of the load generators, so it must not allocate.
func TestReadIntDoesNotAllocate(t *testing.T) {
	c := connWithReplies(strings.Repeat(":123456\r\n", 2000))
	if n := testing.AllocsPerRun(1000, func() {
		if _, err := c.ReadInt(); err != nil {
			t.Fatal(err)
		}
	}); n != 0 {
		t.Errorf("%v allocations per reply, want 0", n)
	}
}

func TestDeadline(t *testing.T) {
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	c := NewConn(near)
	if err := c.SetDeadline(time.Now().Add(10 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	var timeout net.Error
	if _, err := c.Read(); !errors.As(err, &timeout) || !timeout.Timeout() {
		t.Errorf("a silent peer gives %v, want a timeout", err)
	}
}

func FuzzRead(f *testing.F) {
	f.Add("*2\r\n:1\r\n$1\r\na\r\n")
	f.Add("$1073741824\r\n")
	f.Fuzz(func(_ *testing.T, text string) { _, _ = connWithReplies(text).Read() })
}
