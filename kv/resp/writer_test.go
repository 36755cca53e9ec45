package resp

import (
	"math"
	"slices"
	"strings"
	"testing"
)

func words(s string) (args [][]byte) {
	for w := range strings.FieldsSeq(s) {
		args = append(args, []byte(w))
	}
	return args
}

// TestWriter checks the exact bytes of each kind of reply. An empty resp3 means the same as resp2.
func TestWriter(t *testing.T) {
	for _, c := range []struct {
		name         string
		write        func(w *Writer)
		resp2, resp3 string
	}{
		{"ok", (*Writer).OK, "+OK\r\n", ""},
		{"status", func(w *Writer) { w.Status("s") }, "+s\r\n", ""},
		{"int", func(w *Writer) { w.Int(-5) }, ":-5\r\n", ""},
		{"bulk", func(w *Writer) { w.Bulk([]byte("a\r\n")) }, "$3\r\na\r\n\r\n", ""},
		{"bulk string", func(w *Writer) { w.BulkString("") }, "$0\r\n\r\n", ""},
		{"verbatim", func(w *Writer) { w.Verbatim("v") }, "$1\r\nv\r\n", "=5\r\ntxt:v\r\n"},
		{"true", func(w *Writer) { w.Bool(true) }, ":1\r\n", "#t\r\n"},
		{"false", func(w *Writer) { w.Bool(false) }, ":0\r\n", "#f\r\n"},
		{"big number", func(w *Writer) { w.BigNumber([]byte("-12345678901234567890")) }, "$21\r\n-12345678901234567890\r\n", "(-12345678901234567890\r\n"},
		{"null", (*Writer).Null, "$-1\r\n", "_\r\n"},
		{"null array", (*Writer).NullArray, "*-1\r\n", "_\r\n"},
		{"array", func(w *Writer) { w.Array(1) }, "*1\r\n", ""},
		{"map", func(w *Writer) { w.Map(2) }, "*4\r\n", "%2\r\n"},
		{"set", func(w *Writer) { w.Set(3) }, "*3\r\n", "~3\r\n"},
		{"push", func(w *Writer) { w.Push(3) }, "*3\r\n", ">3\r\n"},
		{"strings", func(w *Writer) { w.Strings([]string{"a"}) }, "*1\r\n$1\r\na\r\n", ""},
		{"statuses", func(w *Writer) { w.Statuses([]string{"a"}) }, "*1\r\n+a\r\n", "~1\r\n+a\r\n"},
		{"error", func(w *Writer) { w.Fail("ERR x\r\ny") }, "-ERR x  y\r\n", ""},
	} {
		for proto, want := range map[uint8]string{RESP2: c.resp2, RESP3: c.resp3} {
			if want == "" {
				want = c.resp2
			}
			w := &Writer{Proto: proto}
			c.write(w)
			if string(w.Out) != want {
				t.Errorf("%s in RESP%d: %q, want %q", c.name, proto, w.Out, want)
			}
		}
	}
}

// The expected texts are the replies of ZSCORE in Redis 7.0.15.
func TestWriterDouble(t *testing.T) {
	for f, want := range map[float64]string{
		0: "0", 3: "3", 1.5: "1.5", 0.1: "0.10000000000000001", 1e16: "10000000000000000", 1e17: "1e+17", 1e20: "1e+20",
		123456789012345678: "1.2345678901234568e+17", 1e-5: "1.0000000000000001e-05", math.Inf(1): "inf", math.Inf(-1): "-inf",
	} {
		w := &Writer{Proto: RESP3}
		w.Double(f)
		if string(w.Out) != ","+want+"\r\n" {
			t.Errorf("%v: %q, want %s", f, w.Out, want)
		}
		w = &Writer{Proto: RESP2}
		w.Double(f)
		if string(w.Out) != string(AppendBulkString(nil, want)) {
			t.Errorf("%v: %q, want %s as a string", f, w.Out, want)
		}
	}
}

func TestWriterReportsErrors(t *testing.T) {
	var failed []string
	w := &Writer{Proto: RESP2, Failed: func(text string) { failed = append(failed, text) }}
	w.OK()
	w.Fail("ERR x")
	if !slices.Equal(failed, []string{"ERR x"}) {
		t.Errorf("reported %q", failed)
	}
}

func TestWriterHelp(t *testing.T) {
	w := &Writer{Proto: RESP2}
	w.Help("FOO", "BAR", "    Does bar.")
	if got := string(w.Out); !strings.HasPrefix(got, "*5\r\n+FOO <subcommand>") || !strings.HasSuffix(got, "+HELP\r\n+    Prints this help.\r\n") {
		t.Errorf("%q", got)
	}
}

// ArrayFrom and SetFrom, which insert the header afterwards, must produce the same bytes as Array
// and Set.
func TestWriterArrayFrom(t *testing.T) {
	for _, n := range []int{0, 1, 9, 10, 100} {
		known, later := &Writer{Proto: RESP3}, &Writer{Proto: RESP3}
		known.OK()
		known.Array(n + 1)
		known.Set(n)
		later.OK()
		outer := len(later.Out)
		inner := outer
		for i := range n {
			known.Int(int64(i))
			later.Int(int64(i))
		}
		later.SetFrom(inner, n)
		for range n {
			known.BulkString("x")
			later.BulkString("x")
		}
		later.ArrayFrom(outer, n+1)
		if string(known.Out) != string(later.Out) {
			t.Errorf("%d elements: %q, want %q", n, later.Out, known.Out)
		}
	}
}

// A reply that exceeds the limit of Begin is removed by Finish, and earlier replies stay.
func TestWriterLimit(t *testing.T) {
	w := &Writer{Proto: RESP2}
	w.OK()
	w.Begin(1 << 20)
	w.Array(3)
	w.Bulk(make([]byte, 1<<19))
	if w.TooLarge() {
		t.Error("too large before the limit")
	}
	w.Bulk(make([]byte, 1<<20))
	w.BulkString("x")
	if !w.TooLarge() || len(w.Out) > 1<<20 {
		t.Errorf("%d bytes, too large %t", len(w.Out), w.TooLarge())
	}
	if w.Finish() || string(w.Out) != "+OK\r\n" {
		t.Errorf("%d bytes are left", len(w.Out))
	}
	w.Out = make([]byte, 2<<20)
	w.Begin(1 << 20) // earlier replies have used up the limit, but a small reply must still fit
	w.Bulk(make([]byte, minReply/2))
	if !w.Finish() || len(w.Out) < 2<<20+minReply/2 {
		t.Error("a small reply did not fit")
	}
}

func TestWriterDoesNotAllocate(t *testing.T) {
	w := &Writer{Out: make([]byte, 0, 1<<16), Proto: RESP3}
	value := []byte("value")
	allocs := testing.AllocsPerRun(100, func() {
		w.Out = w.Out[:0]
		w.Begin(1 << 20)
		start := len(w.Out)
		w.OK()
		w.Int(123456)
		w.Bulk(value)
		w.BulkString("text")
		w.Verbatim("text")
		w.Double(0.1)
		w.Bool(true)
		w.BigNumber(value)
		w.Null()
		w.ArrayFrom(start, 9)
		w.Map(1)
		w.Fail("ERR syntax error")
		w.Finish()
	})
	if allocs != 0 {
		t.Errorf("%v allocations", allocs)
	}
}

// The error for an unknown command quotes at most 128 bytes of its name and of its arguments, as in
// Redis.
func TestUnknownCommand(t *testing.T) {
	long := strings.Repeat("x", 200)
	for call, want := range map[string]string{
		"foo":         "ERR unknown command 'foo', with args beginning with: ",
		"foo a b":     "ERR unknown command 'foo', with args beginning with: 'a' 'b' ",
		"foo " + long: "ERR unknown command 'foo', with args beginning with: '" + long[:128] + "' ",
		long:          "ERR unknown command '" + long[:128] + "', with args beginning with: ",
	} {
		if got := MsgUnknownCommand(words(call)); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestErrorTexts(t *testing.T) {
	for got, want := range map[string]string{
		MsgWrongArity("client|id"):                   "ERR wrong number of arguments for 'client|id' command",
		MsgUnknownSubcommand("client", []byte("x")):  "ERR unknown subcommand 'x'. Try CLIENT HELP.",
		MsgBadSubcommand("pubsub", []byte("numpat")): "ERR unknown subcommand or wrong number of arguments for 'numpat'. Try PUBSUB HELP.",
	} {
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
