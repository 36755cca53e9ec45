package engine

import (
	"strings"
	"testing"

	"pingd/kv/engine/keyspace"
)

// TestSystemKeysAreHiddenFromUsers counts, lists, flushes and swaps databases that also hold a
// registration and shared state.
func TestSystemKeysAreHiddenFromUsers(t *testing.T) {
	e := New(Options{})
	// do applies a command in an entry of the given log format version. From flushLevel on, a flush
	// keeps the system keys.
	do := func(level uint8, words ...string) string {
		var out Replies
		e.Apply(Stamp{UnixMilli: 1000, Level: level}, []Command{{Proto: 2, Args: args(words...)}}, &out)
		return string(out.Buf)
	}
	read := func(words ...string) string {
		var out Replies
		e.Read(1000, []Command{{Proto: 2, Args: args(words...)}}, &out)
		return string(out.Buf)
	}
	do(flushLevel, "SET", "/app/servers/app1", "127.0.0.1:9000")
	do(flushLevel, "SET", "/pingd/nodes/n1", "x", "EX", "100")
	for _, words := range [][]string{{"DBSIZE"}, {"KEYS", "*"}, {"KEYS", "*app*"}, {"SCAN", "0", "COUNT", "100"}, {"RANDOMKEY"}} {
		if got := read(words...); strings.Contains(got, "/") || (words[0] == "DBSIZE" && got != ":0\r\n") {
			t.Errorf("%q shows %q", words, got)
		}
	}
	if s := e.Stats(); s.Keys[0] != 0 || s.Expires[0] != 0 {
		t.Errorf("INFO shows %d keys, of which %d expire", s.Keys[0], s.Expires[0])
	}
	if got := read("KEYS", "/app/servers/*"); got != "*1\r\n$17\r\n/app/servers/app1\r\n" {
		t.Errorf("KEYS with the prefix of the system keys returns %q", got)
	}
	do(flushLevel, "SET", "mine", "1")
	version := e.Version(0, []byte("/app/servers/app1"))
	for _, words := range [][]string{{"FLUSHALL"}, {"FLUSHDB"}, {"SWAPDB", "0", "1"}, {"SWAPDB", "0", "0"}} {
		if got := do(flushLevel, words...); got != "+OK\r\n" {
			t.Fatalf("%q: %q", words, got)
		}
		if got := read("GET", "/app/servers/app1") + read("TTL", "/pingd/nodes/n1") + read("DBSIZE"); got != "$14\r\n127.0.0.1:9000\r\n:100\r\n:0\r\n" {
			t.Errorf("after %q: %q", words, got)
		}
	}
	if e.Version(0, []byte("/app/servers/app1")) == version {
		t.Error("a key that was moved kept its version")
	}
	// Entries from an earlier release keep their original effect.
	do(flushLevel-1, "FLUSHALL")
	if read("EXISTS", "/app/servers/app1") != ":0\r\n" || e.store.SystemKeys(0) != 0 {
		t.Error("an entry of level 2 kept a key that earlier versions remove")
	}
	if !keyspace.IsSystemKey([]byte("/pingd/x")) || keyspace.IsSystemKey([]byte("/pingdx")) || keyspace.IsSystemKey(nil) {
		t.Error("a key is wrongly classified as a system key or a user key")
	}
}
