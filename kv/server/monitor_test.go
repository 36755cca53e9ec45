package server

import (
	"strings"
	"testing"
	"time"
)

// lineRecorder is a monitorClient that records its lines.
type lineRecorder struct{ got []string }

func (l *lineRecorder) seesCommand([][]byte) bool { return true }

func (l *lineRecorder) pushLine(b []byte) { l.got = append(l.got, string(b)) }

func args(words ...string) (list [][]byte) {
	for _, w := range words {
		list = append(list, []byte(w))
	}
	return list
}

// Each client of MONITOR gets a command once, in Redis's format, and gets none after it has left.
func TestMonitorClients(t *testing.T) {
	var clients monitorClients
	a, b := &lineRecorder{}, &lineRecorder{}
	if clients.active() {
		t.Error("active without clients")
	}
	clients.leave(a) // was not added
	clients.join(a)
	clients.join(b)
	clients.join(b)
	at := time.Unix(1700000000, 1234567)
	clients.show(at, 9 /* database */, "127.0.0.1:5", args("set", "k", "v"))
	clients.leave(b)
	clients.show(at, 0, "h:1", args("get", "k"))
	if want := "+1700000000.001234 [9 127.0.0.1:5] \"set\" \"k\" \"v\"\r\n|+1700000000.001234 [0 h:1] \"get\" \"k\"\r\n"; strings.Join(a.got, "|") != want {
		t.Errorf("got %q\nwant %q", a.got, want)
	}
	clients.leave(a)
	if clients.active() || len(b.got) != 1 {
		t.Errorf("active: %v; the client that left got %q", clients.active(), b.got)
	}
}

// MONITOR quotes arguments as Redis does, and shortens very long arguments.
func TestAppendQuoted(t *testing.T) {
	for in, want := range map[string]string{
		"": `""`, `a"b\c`: `"a\"b\\c"`, "\n\r\t\a\b\x00\x7f\xff": `"\n\r\t\a\b\x00\x7f\xff"`, "é": `"\xc3\xa9"`,
	} {
		if got := string(appendQuoted(nil, []byte(in))); got != want {
			t.Errorf("%q becomes %s, want %s", in, got, want)
		}
	}
	long := appendMonitorLine(nil, time.Now(), 0, "", args("x", strings.Repeat("y", 1<<20)))
	if len(long) > maxMonitorArg+100 {
		t.Errorf("a line of %d bytes", len(long))
	}
}

// No argument can put a line break into a line of MONITOR.
func FuzzAppendMonitorLine(f *testing.F) {
	f.Add([]byte("x\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		line := appendMonitorLine(nil, time.Unix(1, 0), 0, "a", [][]byte{b})
		if strings.ContainsAny(string(line[:len(line)-2]), "\r\n") || !strings.HasSuffix(string(line), "\r\n") {
			t.Errorf("%q breaks the protocol", line)
		}
	})
}
