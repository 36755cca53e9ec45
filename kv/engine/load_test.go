package engine

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/loadfmt"
	"pingd/kv/engine/value"
)

// applyPayload builds a payload, applies it with PINGD.LOAD at the time at, and returns the reply.
//
// PINGD.LOAD is the command that restores a backup. In its payload, Key(db, name, expiry time,
// value) sets a key, More adds a further part of a large value, and Flush removes all keys except
// those listed. The reply has three numbers: the keys that were set, the keys that had expired, and
// the parts whose key does not exist.
func applyPayload(e *Engine, at int64, build func(*loadfmt.Payload)) string {
	var p loadfmt.Payload
	build(&p)
	var out Replies
	e.Apply(Stamp{UnixMilli: at}, []Command{{Proto: 2, Args: [][]byte{[]byte("pingd.load"), p.Bytes()}}}, &out)
	return string(out.At(0))
}

func stringValue(s string) value.Value { return value.NewString([]byte(s)) }

func hashValue(pairs ...string) *value.Hash {
	h := value.NewHash()
	for i := 0; i < len(pairs); i += 2 {
		h.Set([]byte(pairs[i]), []byte(pairs[i+1]))
	}
	return h
}

// TestLoad loads a payload that replaces a key, has expired keys, and splits values into parts. It
// then checks the data with ordinary commands.
func TestLoad(t *testing.T) {
	e := New(Options{})
	applyAtMillis(e, 1000, "HSET", "old", "f", "v")
	applyAtMillis(e, 1000, "SET", "kept", "1", "PX", "5000")
	got := applyPayload(e, 1000, func(p *loadfmt.Payload) {
		p.Key(0, []byte("old"), 0, stringValue("new"))
		p.Key(0, []byte("number"), 9000, stringValue("41"))
		p.Key(0, []byte("over"), 999, stringValue("x")) // has expired
		p.Key(0, []byte("now"), 1000, stringValue("x")) // expires at this moment
		p.Key(5, []byte("h"), 0, hashValue("f", "1", "g", "2"))
		p.More(5, []byte("h"), hashValue("g", "3", "i", "4"))
		p.Key(5, []byte("s"), 0, stringValue("begin"))
		p.More(5, []byte("s"), stringValue("-end"))
		p.More(5, []byte("gone"), stringValue("-end"))
	})
	if got != "*3\r\n:4\r\n:2\r\n:1\r\n" {
		t.Errorf("reply %q", got)
	}
	for _, step := range []struct {
		db             uint8
		command, reply string
	}{
		{0, "GET old", "$3\r\nnew\r\n"},
		{0, "INCR number", ":42\r\n"},
		{0, "PEXPIRETIME number", ":9000\r\n"},
		{0, "EXISTS over now", ":0\r\n"},
		{0, "PTTL kept", ":5000\r\n"},
		{5, "HGETALL h", "*6\r\n$1\r\nf\r\n$1\r\n1\r\n$1\r\ng\r\n$1\r\n3\r\n$1\r\ni\r\n$1\r\n4\r\n"},
		{5, "GET s", "$9\r\nbegin-end\r\n"},
		{5, "EXISTS gone", ":0\r\n"},
		{0, "PINGD.SIZES", "*16\r\n:3\r\n:0\r\n:0\r\n:0\r\n:0\r\n:2\r\n" + strings.Repeat(":0\r\n", 10)}, // the keys in each database
	} {
		if got := apply(e, 1000, resp2, step.db, strings.Fields(step.command)...); got != step.reply {
			t.Errorf("db%d %s: got %q, want %q", step.db, step.command, got, step.reply)
		}
	}
}

// A malformed payload, or a part whose type differs from its key's type, gets an error and changes
// nothing.
func TestLoadRefusesInvalidPayloads(t *testing.T) {
	e := New(Options{})
	applyAtMillis(e, 1000, "SET", "s", "1")
	applyAtMillis(e, 1000, "HSET", "h", "f", "v")
	before := e.Digest()
	if got := applyAtMillis(e, 1000, "PINGD.LOAD", "garbage"); !strings.HasPrefix(got, "-ERR PINGD.LOAD: malformed bulk payload") {
		t.Errorf("garbage: %q", got)
	}
	if e.Digest() != before {
		t.Error("a malformed payload changed something")
	}
	for _, c := range []struct {
		key string
		val value.Value
	}{{"s", hashValue("f", "v")}, {"h", stringValue("x")}} {
		got := applyPayload(e, 1000, func(p *loadfmt.Payload) { p.More(0, []byte(c.key), c.val) })
		if !strings.HasPrefix(got, "-WRONGTYPE") {
			t.Errorf("More of another type: %q", got)
		}
	}
	if e.Digest() != before {
		t.Error("parts of another type changed something")
	}
}

// A flush removes all keys except the listed keys of database 0, in the same step as the load.
func TestLoadFlush(t *testing.T) {
	e := New(Options{})
	applyAtMillis(e, 1000, "SET", "lease", "me", "PX", "5000")
	applyAtMillis(e, 1000, "SET", "data", "1")
	apply(e, 1000, resp2, 9 /* db */, "SET", "lease", "of another database")
	var events []string
	e.OnEvents(func(list []Event) {
		for _, ev := range list {
			events = append(events, fmt.Sprintf("%s %s", ev.Name, ev.Key))
		}
	})
	got := applyPayload(e, 1000, func(p *loadfmt.Payload) {
		p.Flush([][]byte{[]byte("lease"), []byte("no such key"), []byte("lease")})
		p.Key(0, []byte("new"), 0, stringValue("1"))
	})
	if got != "*3\r\n:1\r\n:0\r\n:0\r\n" {
		t.Errorf("reply %q", got)
	}
	if got := applyAtMillis(e, 1000, "PTTL", "lease"); got != ":5000\r\n" {
		t.Errorf("the lease that was to be kept: PTTL %q", got)
	}
	if got := applyAtMillis(e, 1000, "EXISTS", "data"); got != ":0\r\n" {
		t.Errorf("EXISTS data = %q", got)
	}
	if got := apply(e, 1000, resp2, 9 /* db */, "DBSIZE"); got != ":0\r\n" {
		t.Errorf("DBSIZE of 9 = %q", got)
	}
	if want := "[flushall  restore new]"; fmt.Sprint(events) != want {
		t.Errorf("events %v, want %s", events, want)
	}
	if s := e.Stats(); s.Keys[0] != 2 || s.Expires[0] != 1 {
		t.Errorf("stats %+v", s)
	}
}

// Each part of a value causes an event, because a client may have cached the first part.
func TestEventsOfLoad(t *testing.T) {
	e := New(Options{})
	var events []string
	e.OnEvents(func(list []Event) {
		for _, ev := range list {
			events = append(events, fmt.Sprintf("%s %s", ev.Name, ev.Key))
		}
	})
	applyPayload(e, 1000, func(p *loadfmt.Payload) { p.Key(0, []byte("s"), 0, stringValue("half")) })
	applyPayload(e, 1000, func(p *loadfmt.Payload) { p.More(0, []byte("s"), stringValue("whole")) })
	applyPayload(e, 1000, func(p *loadfmt.Payload) { p.More(0, []byte("none"), stringValue("orphan")) })
	if want := "[restore s restore s]"; fmt.Sprint(events) != want {
		t.Errorf("events %v, want %s", events, want)
	}
}

// A snapshot holds the state from before a load that runs while it is written.
func TestLoadDuringSnapshot(t *testing.T) {
	e := New(Options{})
	applyAtMillis(e, 1000, "HSET", "h", "f", "old")
	applyAtMillis(e, 1000, "SET", "s", "old")
	before := e.Digest()
	snap := e.Snapshot()
	defer snap.Close()
	applyPayload(e, 1000, func(p *loadfmt.Payload) {
		p.More(0, []byte("h"), hashValue("f", "new", "g", "new"))
		p.More(0, []byte("s"), stringValue("new"))
		p.Flush(nil)
		p.Key(0, []byte("s"), 0, stringValue("newest"))
	})
	var buf bytes.Buffer
	if _, err := snap.WriteTo(&buf); err != nil {
		t.Fatal(err)
	}
	restored := New(Options{})
	if err := restored.Restore(&buf); err != nil {
		t.Fatal(err)
	}
	if restored.Digest() != before {
		t.Error("the snapshot is not the state at the moment it was taken")
	}
}

// Loaded values count as much memory as the same values created by commands.
func TestLoadCountsBytes(t *testing.T) {
	loaded, built := New(Options{}), New(Options{})
	applyPayload(loaded, 1, func(p *loadfmt.Payload) {
		p.Key(0, []byte("s"), 0, stringValue("abc"))
		p.More(0, []byte("s"), stringValue("def"))
		p.Key(0, []byte("h"), 0, hashValue("f", "1"))
		p.More(0, []byte("h"), hashValue("f", "22", "g", "3"))
	})
	for _, c := range []string{"SET s abc", "APPEND s def", "HSET h f 1", "HSET h f 22 g 3"} {
		applyAtMillis(built, 1, strings.Fields(c)...)
	}
	if a, b := loaded.Stats(), built.Stats(); a.Bytes != b.Bytes || a.Keys != b.Keys {
		t.Errorf("loaded %+v, built %+v", a, b)
	}
}

// keyspace.Walk reports every key of a snapshot without restoring it.
func TestWalk(t *testing.T) {
	e := New(Options{})
	want := map[string]string{}
	for i := range 3000 {
		db := uint8(i % 3)
		key := fmt.Sprintf("key%d", i)
		apply(e, 1000, resp2, db, "SET", key, fmt.Sprint(i), "PXAT", fmt.Sprint(10_000+i))
		want[fmt.Sprintf("%d/%s", db, key)] = fmt.Sprintf("%d until %d", i, 10_000+i)
	}
	applyAtMillis(e, 1000, "ONCE", "t", "1000", "PING") // stores a token, which is counted separately from the keys
	snap := e.Snapshot()
	defer snap.Close()
	var buf bytes.Buffer
	if _, err := snap.WriteTo(&buf); err != nil {
		t.Fatal(err)
	}
	scanned, err := keyspace.Walk(&buf, func(k keyspace.Stored) error {
		id := fmt.Sprintf("%d/%s", k.DB, k.Name)
		got := fmt.Sprintf("%s until %d", value.Bytes(k.Value, make([]byte, 20)), k.ExpireAt)
		if want[id] != got {
			t.Errorf("%s: %s, want %s", id, got, want[id])
		}
		delete(want, id)
		return nil
	})
	if err != nil || len(want) > 0 {
		t.Errorf("%v, %d keys missing", err, len(want))
	}
	if scanned.Keys != 3000 || scanned.Tokens != 1 || scanned.Now != 1000 {
		t.Errorf("scanned %+v", scanned)
	}
}
