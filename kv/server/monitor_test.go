package server

import (
	"net"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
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
	if want := "+OK\r\n|+1700000000.001234 [9 127.0.0.1:5] \"set\" \"k\" \"v\"\r\n|+1700000000.001234 [0 h:1] \"get\" \"k\"\r\n"; strings.Join(a.got, "|") != want {
		t.Errorf("got %q\nwant %q", a.got, want)
	}
	clients.leave(a)
	if clients.active() || len(b.got) != 3 { // two replies and one line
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

// A client must not miss a command that another client sends after the reply to MONITOR.
func TestMonitorStartsBeforeItsReply(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		srv := startServer(t, nil)
		near, far := net.Pipe() // has no buffer: the reply is being written until all of it is read
		c := newConn(t.Context(), srv.Server, near)
		returned := make(chan struct{})
		go func() {
			defer close(returned)
			c.cmdMonitor(nil)
		}()
		first := make([]byte, 1)
		if _, err := far.Read(first); err != nil || first[0] != '+' {
			t.Errorf("the reply begins with %q, %v", first, err)
		}
		if !srv.monitors.active() {
			t.Error("the reply was sent before the client received commands")
		}
		far.Close()
		<-returned
		c.close()
	})
}
