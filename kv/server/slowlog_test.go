package server

import (
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// The slow log keeps the newest entries up to its size. latest(-1) returns all of them, newest
// first.
func TestSlowLog(t *testing.T) {
	l := newSlowLog()
	l.resize(3)
	for _, name := range []string{"a", "b", "c", "d"} {
		l.add(slowEntry{name: name})
	}
	got := ""
	for _, e := range l.latest(-1) {
		got += e.name
	}
	if got != "dcb" || l.len() != 3 || l.latest(1)[0].id != 3 || len(l.latest(99)) != 3 {
		t.Errorf("kept %s", got)
	}
	l.resize(1)
	if l.len() != 1 {
		t.Errorf("%d left", l.len())
	}
	l.reset()
	l.resize(0)
	l.add(slowEntry{})
	if l.len() != 0 {
		t.Error("not empty")
	}
}

// As in Redis, an entry has at most 32 arguments of 128 bytes, with notes about what was left out.
func TestShortenArgs(t *testing.T) {
	args := make([][]byte, 40)
	args[0] = []byte(strings.Repeat("x", 130))
	got := shortenArgs(args)
	if len(got) != 32 || got[0] != strings.Repeat("x", 128)+"... (2 more bytes)" || got[31] != "... (9 more arguments)" {
		t.Errorf("%d: %q", len(got), got)
	}
	if got := shortenArgs(args[:32]); len(got) != 32 || got[31] != "" {
		t.Errorf("%q", got)
	}
}

// The slow log also covers commands that the server handles itself and blocking commands, and
// redacts passwords.
func TestSlowLogHasAllCommands(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("CONFIG SET slowlog-log-slower-than 0", "+OK\r\n")
		client.exchange("SLOWLOG RESET", "+OK\r\n")
		client.exchange("PING", "+PONG\r\n")
		client.exchange("SET k v", "+OK\r\n")
		client.exchange("BLPOP none 0.001", "*-1\r\n")
		client.exchange("MULTI\r\nGET k\r\nPING\r\nEXEC", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$1\r\nv\r\n+PONG\r\n")
		client.send("CONFIG SET masterauth hidden\r\n")
		client.want("-ERR CONFIG SET failed (possibly related to argument 'masterauth') - can't set immutable config: nodes authenticate with the secret in --secret-file\r\n")
		client.exchange("CONFIG SET slowlog-log-slower-than -1", "+OK\r\n")
		var got []string
		for _, e := range srv.slowLog.latest(-1) {
			got = append(got, strings.Join(e.args, " "))
		}
		// The entries are listed newest first.
		want := "CONFIG SET masterauth (redacted)|PING|MULTI|BLPOP none 0.001|SET k v|PING|SLOWLOG RESET"
		if all := strings.Join(got, "|"); all != want {
			t.Errorf("got  %s\nwant %s", all, want)
		}
	})
}
