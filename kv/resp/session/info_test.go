package session

import (
	"strings"
	"testing"
	"time"
)

// A connection's line in CLIENT LIST has Redis's fields in Redis's order. A connection without
// flags shows N.
func TestLine(t *testing.T) {
	now := time.Now()
	c := Info{
		ID: 7, Addr: "a:1", LAddr: "b:2", Name: "me", DB: 3, Proto: 3, Patterns: 2, Queued: 4, ReadOnly: true, Redirect: -1,
		Created: now.Add(-time.Minute), Active: now.Add(-time.Second), Last: "get", Unread: 5, Lib: [2]string{"lib", "1"},
	}
	want := "id=7 addr=a:1 laddr=b:2 fd=0 name=me age=60 idle=1 flags=Pxr db=3 sub=0 psub=2 ssub=0 multi=4 qbuf=0 " +
		"qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=5 tot-mem=5 events=r cmd=get user=default " +
		"redir=-1 resp=3 lib-name=lib lib-ver=1"
	if got := c.line(now); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if plain := (&Info{Queued: -1}).line(now); !strings.Contains(plain, " flags=N ") {
		t.Error(plain)
	}
}

// Each key is the options of CLIENT KILL. Its value says whether they select the client c, or is
// the error reply.
func TestKillFilter(t *testing.T) {
	c := Info{ID: 7, Addr: "a:1", LAddr: "b:2", Channels: 1, Created: time.Now().Add(-time.Hour)}
	for call, want := range map[string]string{
		"ID 7": "yes", "ID 8": "no", "ADDR a:1": "yes", "ADDR a:2": "no", "LADDR b:2 ID 7": "yes", "LADDR x": "no",
		"TYPE pubsub": "yes", "type NORMAL": "no", "TYPE slave": "no", "USER default": "yes", "SKIPME no": "yes",
		"ID": "ERR syntax error", "ID 0": "ERR client-id should be greater than 0", "FOO x": "ERR syntax error",
		"TYPE foo": "ERR Unknown client type 'foo'", "USER x": "ERR No such user 'x'", "SKIPME x": "ERR syntax error",
		"MAXAGE 3600": "yes", "MAXAGE 9999": "no", "MAXAGE 0": "ERR maxage should be greater than 0", "MAXAGE x": "ERR maxage is not an integer or out of range",
	} {
		var f filter
		got := f.parseKill(args(call), nil)
		if got == "" {
			got = map[bool]string{true: "yes", false: "no"}[f.matches(&c)]
		}
		if got != want {
			t.Errorf("%s: %s, want %s", call, got, want)
		}
	}
}

// Each key is the options of CLIENT LIST. Its value says whether they select the client c, or is
// the error reply.
func TestListFilter(t *testing.T) {
	c := Info{ID: 7}
	for call, want := range map[string]string{
		"": "yes", "ID 7 8": "yes", "ID 8": "no", "TYPE normal": "yes", "TYPE pubsub": "no",
		"ID x": "ERR Invalid client ID", "ID": "ERR syntax error", "TYPE x": "ERR Unknown client type 'x'", "x": "ERR syntax error",
	} {
		var f filter
		got := f.parseList(args(call))
		if got == "" {
			got = map[bool]string{true: "yes", false: "no"}[f.matches(&c)]
		}
		if got != want {
			t.Errorf("%q: %s, want %s", call, got, want)
		}
	}
}
