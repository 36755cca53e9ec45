package engine

import (
	"bytes"
	"fmt"
	"runtime"
	"strconv"
	"testing"

	"pingd/integration/testkit"
)

// TestMemoryOfKeys requires that a key takes at most 1.2 times as much memory as in Redis. Each row
// has the number of keys to create, the growth of used_memory per key in Redis 7.0.15, and the
// command that creates a key.
func TestMemoryOfKeys(t *testing.T) {
	skipIfShort(t)
	for _, test := range []struct {
		name        string
		keys, redis int
		command     func(key string) []string
	}{
		{"string", 50_000, 104, func(key string) []string { return []string{"SET", "key:" + key, "value:" + key} }},
		{"hash", 5_000, 267, func(key string) []string { return commandWithElements("HSET", "hash:"+key, 10, "field%d", "value%d") }},
		{"list", 1000, 1455, func(key string) []string { return commandWithElements("RPUSH", "list:"+key, 100, "element%d") }},
		{"set", 1000, 6480, func(key string) []string { return commandWithElements("SADD", "set:"+key, 100, "element%d") }},
		{"sorted set", 1000, 1619, func(key string) []string { return commandWithElements("ZADD", "zset:"+key, 100, "%d", "element%d") }},
	} {
		e := New(Options{})
		before := liveHeap()
		keys := test.keys / testkit.Cases(4, 1) // only the deep tests create all keys
		for i := range keys {
			applyAtMillis(e, 1, test.command(fmt.Sprintf("%07d", i))...)
		}
		got := int(liveHeap()-before) / keys
		t.Logf("%s: %d bytes, Redis %d", test.name, got, test.redis)
		if got > test.redis*12/10 {
			t.Errorf("a %s takes %d bytes, more than 1.2 times Redis's %d", test.name, got, test.redis)
		}
		runtime.KeepAlive(e)
	}
}

// commandWithElements returns a command with n elements. Each element has one argument per format,
// which is applied to the element's number.
func commandWithElements(command, key string, n int, formats ...string) []string {
	words := []string{command, key}
	for i := range n {
		for _, format := range formats {
			words = append(words, fmt.Sprintf(format, i))
		}
	}
	return words
}

// liveHeap returns the bytes on the heap after garbage collection.
func liveHeap() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// restoreFrom copies the state of another engine to e through a snapshot.
func restoreFrom(t *testing.T, e, from *Engine) {
	t.Helper()
	var buf bytes.Buffer
	snap := from.Snapshot()
	defer snap.Close()
	if _, err := snap.WriteTo(&buf); err != nil {
		t.Fatal(err)
	}
	if err := e.Restore(&buf); err != nil {
		t.Fatal(err)
	}
}

// TestRandomMembersAfterRestore takes random members from a set that was once larger, both on a
// replica that saw it shrink and on a replica that was restored from a snapshot. Their tables
// differ in size, but they must choose the same members.
func TestRandomMembersAfterRestore(t *testing.T) {
	a, b := New(Options{}), New(Options{})
	for i := range 3000 {
		applyAtMillis(a, 1, "SADD", "s", strconv.Itoa(i), "m"+strconv.Itoa(i))
	}
	for i := range 2800 {
		applyAtMillis(a, 1, "SREM", "s", strconv.Itoa(i), "m"+strconv.Itoa(i))
	}
	restoreFrom(t, b, a)
	for i := range 100 {
		cmds := []Command{{Proto: 2, Args: args("SPOP", "s")}, {Proto: 2, Args: args("SPOP", "s", "2")}}
		var ra, rb Replies
		stamp := Stamp{UnixMilli: 1, Seed: uint64(i) * 7919}
		a.Apply(stamp, cmds, &ra)
		b.Apply(stamp, cmds, &rb)
		if string(ra.Buf) != string(rb.Buf) || a.Digest() != b.Digest() {
			t.Fatalf("pop %d: %q on one replica, %q on the other", i, ra.Buf, rb.Buf)
		}
	}
}
