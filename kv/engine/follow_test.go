package engine

import (
	"bytes"
	"strconv"
	"strings"
	"testing"
)

// follow applies PINGD.FOLLOW, with which a migration passes on commands from the Redis server that
// is being copied (the source). The commands run in database 0 at the time at. state is the
// position of the copy, and an empty state ends the migration. The reply has the number of failed
// commands and the first error.
func follow(e *Engine, at int64, state string, commands ...string) string {
	words := []string{"PINGD.FOLLOW", strconv.FormatUint(e.Source().Version, 10), state}
	for _, c := range commands {
		w := strings.Fields(c)
		words = append(append(words, "0", strconv.Itoa(len(w))), w...)
	}
	return applyAtMillis(e, at, words...)
}

// The source decides when a key expires, because a command that it ran earlier may still need the
// key.
func TestFollowedKeysExpireBySource(t *testing.T) {
	const done = "*2\r\n:0\r\n$0\r\n\r\n" // no command has failed
	e := New(Options{})
	applyAtMillis(e, 1000, "SET", "/app/servers/a", "x", "PX", "500")
	for _, c := range []string{"SET n 5 PXAT 2000", "SET gone 1 PXAT 2000", "SET late 1 PXAT 9000"} {
		if got := follow(e, 1500, "s", c); got != done {
			t.Fatalf("%s: %q", c, got)
		}
	}
	if got := applyAtMillis(e, 5000, "GET", "n"); got != "$-1\r\n" {
		t.Errorf("an expired key is visible: %q", got)
	}
	if got := applyAtMillis(e, 5000, "EXISTS", "/app/servers/a"); got != ":0\r\n" || e.Stats().Expires[0] != 3 {
		t.Errorf("a system key did not expire: %q, %d", got, e.Stats().Expires[0])
	}
	// By log time n has expired, but the source keeps changing it, also after a restart from a
	// snapshot.
	follow(e, 5000, "s", "INCR n", "PEXPIREAT n 4000", "INCR n", "PEXPIREAT n 8000", "DEL gone")
	var image bytes.Buffer
	snap := e.Snapshot()
	if _, err := snap.WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	snap.Close()
	e = New(Options{})
	if err := e.Restore(&image); err != nil {
		t.Fatal(err)
	}
	follow(e, 8500, "s", "INCR n")
	if got := follow(e, 8500, "", "PEXPIREAT n 9000"); got != done {
		t.Error(got)
	}
	// n began at 5, and the source has incremented it three times.
	if got := applyAtMillis(e, 8600, "INCR", "n"); got != ":9\r\n" {
		t.Errorf("after the migration: %q", got)
	}
	applyAtMillis(e, 9000, "PING")
	if n := e.Stats().Keys[0]; n != 0 {
		t.Errorf("%d keys are left after their expiry", n)
	}
}

// During a migration, clients cannot change the copied data by any route. They can still read, and
// write system keys and users.
func TestFollowRefusesOtherWrites(t *testing.T) {
	e := New(Options{})
	follow(e, 1, "s", "SET a 1")
	for _, c := range []string{
		"SET a 2", "DEL a", "FLUSHALL", "ONCE t 1000 SET a 2", "ONCEINCR a 1000 t", "PINGD.LOAD x",
		"EVAL return{redis.call('set','a','2')} 0", "SWAPDB 0 1", "MSET /app/servers/a 1 a 2",
	} {
		if got := applyAtMillis(e, 2, strings.Fields(c)...); !strings.Contains(got, "READONLY") {
			t.Errorf("%s: %q", c, got)
		}
	}
	for _, c := range []string{"SET /app/servers/a h:1", "PINGD.USER u on ", "GET a", "EVAL return(1) 0"} {
		words := strings.Split(c, " ")
		if got := applyAtMillis(e, 2, words...); got[0] == '-' {
			t.Errorf("%s: %q", c, got)
		}
	}
	if got := applyAtMillis(e, 2, "GET", "a"); got != "$1\r\n1\r\n" {
		t.Errorf("a is %q", got)
	}
}

// A batch with an outdated version, an unknown command or invalid syntax changes nothing. The
// arguments are the version, the state, and then for each command its database, its number of words
// and the words. In a valid batch, commands that fail are only counted.
func TestFollowChangesAllOrNothing(t *testing.T) {
	e := New(Options{})
	follow(e, 1, "s", "SET a 1")
	before := e.Digest()
	for _, c := range []struct{ words, want string }{
		{"PINGD.FOLLOW 0 s 0 2 INCR a", "-OUTDATED"},
		{"PINGD.FOLLOW 1 s 0 2 INCR a 0 2 JSON.SET a", "-UNKNOWN JSON.SET"},
		{"PINGD.FOLLOW 1 s 0 2 INCR a 0 3 PINGD.FOLLOW 2 s", "-UNKNOWN PINGD.FOLLOW"},
		{"PINGD.FOLLOW 1 s 0 3 INCR a", "-ERR syntax"},
		{"PINGD.FOLLOW 1 s 16 2 INCR a", "-ERR syntax"},
		{"PINGD.FOLLOW 1 s 0 9223372036854775807 INCR a", "-ERR syntax"},
		{"PINGD.FOLLOW 1 s 0", "-ERR syntax"},
	} {
		if got := applyAtMillis(e, 1, strings.Fields(c.words)...); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q", c.words, got)
		}
	}
	if e.Digest() != before {
		t.Error("a refused call changed something")
	}
	if got := follow(e, 1, "s", "LPUSH a x", "SET b 1", "SADD b 1"); !strings.HasPrefix(got, "*2\r\n:2\r\n") || !strings.Contains(got, "LPUSH: WRONGTYPE") {
		t.Errorf("%q", got)
	}
}
