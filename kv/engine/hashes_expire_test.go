package engine

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

// newEngineWithEvents returns an engine, and a function that returns the names of the events since
// its previous call.
func newEngineWithEvents() (e *Engine, events func() string) {
	e = New(Options{})
	var list []string
	e.OnEvents(func(fired []Event) {
		for _, ev := range fired {
			list = append(list, ev.Name)
		}
	})
	return e, func() string {
		text := strings.Join(list, " ")
		list = nil
		return text
	}
}

// compactReply shortens a reply to its strings and numbers, separated by spaces. It drops the
// headers of arrays and strings, and writes a null as nil.
func compactReply(reply string) string {
	var out []string
	for line := range strings.SplitSeq(strings.TrimSuffix(reply, "\r\n"), "\r\n") {
		switch {
		case line == "$-1":
			out = append(out, "nil")
		case line[0] == '*', line[0] == '$':
		default:
			out = append(out, strings.TrimPrefix(line, ":"))
		}
	}
	return strings.Join(out, " ")
}

// TestFieldExpiryReplies checks the replies and keyspace events of Redis 8, all at one moment of
// log time. Each line has the form "command => reply | events".
func TestFieldExpiryReplies(t *testing.T) {
	const now = 1_000_000
	e, events := newEngineWithEvents()
	for i, step := range strings.Split(strings.TrimSpace(`
HSET h a 1 b 2 c 3 => 3 | hset
HEXPIRE h 10 FIELDS 2 a x => 1 -2 | hexpire
HTTL h FIELDS 3 a b x => 10 -1 -2 |
HPTTL none FIELDS 2 a b => -2 -2 |
HPERSIST none FIELDS 1 a => -2 |
HEXPIRE none 10 FIELDS 2 a b => -2 -2 |
HEXPIRE h 10 NX FIELDS 2 a b => 0 1 | hexpire
HEXPIRE h 20 GT FIELDS 3 a b c => 1 1 0 | hexpire
HEXPIRE h 5 LT FIELDS 3 a b c => 1 1 1 | hexpire
HEXPIRE h 100 FIELDS 1 a XX => 1 | hexpire
HEXPIRETIME h FIELDS 1 a => 1100 |
HPEXPIRETIME h FIELDS 1 a => 1100000 |
OBJECT ENCODING h => listpackex |
HPERSIST h FIELDS 3 a a x => 1 -1 -2 | hpersist
HINCRBY h b 1 => 3 | hincrby
HINCRBYFLOAT h b 0.5 => 3.5 | hincrbyfloat
HTTL h FIELDS 1 b => 5 |
HSET h b 1 => 0 | hset
HTTL h FIELDS 1 b => -1 |
HPEXPIREAT h 70368744177663 FIELDS 1 a => 1 | hexpire
HEXPIRE h 0 XX FIELDS 1 b => 0 |
HEXPIRE h 0 FIELDS 1 a => 2 | hdel
HEXPIREAT h 1 FIELDS 3 b c c => 2 2 -2 | hdel del
EXISTS h => 0 |
HSETEX h FIELDS 1 a 1 => 1 | hset
HSETEX h EX 100 FIELDS 2 a 1 b 2 => 1 | hset hexpire
HSETEX h KEEPTTL FIELDS 1 a 2 => 1 | hset
HSETEX h FIELDS 1 b 2 => 1 | hset
HTTL h FIELDS 2 a b => 100 -1 |
HSETEX h FNX FIELDS 2 a 1 z 1 => 0 |
HSETEX h FXX EX 10 FIELDS 2 z 2 a 2 => 0 |
HSETEX h FIELDS 1 z 1 PX 5000 FNX => 1 | hset hexpire
HSETEX h EXAT 1 FIELDS 1 z 1 => 1 | hset hdel
HSETEX none FXX FIELDS 1 a 1 => 0 |
HSETEX none PXAT 1 FIELDS 1 a 1 => 1 | hset hdel del
HGETEX h FIELDS 2 a x => 2 nil |
HGETEX h EX 50 FIELDS 2 a x => 2 nil | hexpire
HGETEX h PERSIST FIELDS 2 a b => 2 2 | hpersist
HGETEX h PXAT 1 FIELDS 1 a => 2 | hdel
HGETEX none EX 5 FIELDS 1 a => nil |
HGETDEL h FIELDS 3 b b x => 2 nil nil | hdel del
HGETDEL none FIELDS 1 a => nil |
HSET h a 1 b 2 => 2 | hset
HSCAN h 0 NOVALUES => 0 a b |
HSCAN h 0 MATCH b NOVALUES COUNT 5 => 0 b |
HEXPIRE h 10 FIELDS 0 a => -ERR Parameter `+"`numFields`"+` should be greater than 0 |
HEXPIRE h 10 FIELDS 2 a => -ERR wrong number of arguments |
HEXPIRE h 10 FIELDS 1 a b => -ERR unknown argument: b |
HEXPIRE h 10 FIELDS 1 a FIELDS 1 b => -ERR FIELDS keyword specified multiple times |
HEXPIRE h 10 GT LT FIELDS 1 a => -ERR Multiple condition flags specified |
HEXPIRE h 10 NX NX NX => -ERR missing FIELDS argument |
HEXPIRE h x FIELDS 1 a => -ERR value is not an integer or out of range |
HEXPIRE h -1 FIELDS 1 a => -ERR invalid expire time, must be >= 0 |
HEXPIRE h 999999999999999 FIELDS 1 a => -ERR invalid expire time in 'hexpire' command |
HPEXPIREAT h 70368744177664 FIELDS 1 a => -ERR invalid expire time in 'hpexpireat' command |
HTTL h FOO 1 a => -ERR Mandatory argument FIELDS is missing or not at the right position |
HTTL h FIELDS 0 a => -ERR Number of fields must be a positive integer |
HPERSIST h FIELDS 2 a => -ERR The `+"`numfields`"+` parameter must match the number of arguments |
HGETEX h EX 10 PERSIST FIELDS 1 a => -ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified |
HGETEX h FIELDS x a => -ERR invalid number of fields |
HGETEX h FIELDS 1 a EX => -ERR missing expire time |
HSETEX h FXX FNX FIELDS 1 a 1 => -ERR Only one of FXX or FNX arguments can be specified |
HSETEX h PERSIST FIELDS 1 a 1 => -ERR unknown argument: PERSIST |
HSETEX h FIELDS 1 a => -ERR wrong number of arguments for 'hsetex' command |
SET s v => +OK | set
HTTL s FIELDS 1 a => -WRONGTYPE Operation against a key holding the wrong kind of value |
HSETEX s FIELDS 1 a 1 => -WRONGTYPE Operation against a key holding the wrong kind of value |
`), "\n") {
		command, rest, _ := strings.Cut(step, " => ")
		reply, names, _ := strings.Cut(rest, " |")
		if got := compactReply(applyAtMillis(e, now, strings.Fields(command)...)); got != reply {
			t.Errorf("step %d, %s: %s, want %s", i, command, got, reply)
		}
		if got := events(); got != strings.TrimSpace(names) {
			t.Errorf("step %d, %s: events %s, want %s", i, command, got, names)
		}
	}
}

// Only log time removes fields, but a read does not see a field that has expired by the reader's
// clock.
func TestFieldsExpire(t *testing.T) {
	e, events := newEngineWithEvents()
	// do applies a command in a log entry with the given time, and read runs a command outside the
	// log with the given wall clock.
	do := func(at int64, line string) string { return compactReply(applyAtMillis(e, at, strings.Fields(line)...)) }
	read := func(at int64, line string) string {
		var out Replies
		e.Read(at, []Command{{Proto: 2, Args: args(strings.Fields(line)...)}}, &out)
		return compactReply(string(out.Buf))
	}
	do(1000, "HSET h a 1 b 2")
	do(1000, "HPEXPIRE h 500 FIELDS 1 a")
	do(1000, "HPEXPIRE h 900 FIELDS 1 b")
	if due, ok := e.NextDue(); !ok || due != 1500 {
		t.Errorf("next at %d, %v", due, ok)
	}
	version := e.Version(0, []byte("h"))
	events()
	for at, want := range map[int64]string{1499: "a 1 b 2", 1500: "b 2", 1900: ""} {
		if got := read(at, "HGETALL h"); got != want {
			t.Errorf("at %d there are %q, want %q", at, got, want)
		}
	}
	for line, want := range map[string]string{"HLEN h": "1", "EXISTS h": "1", "HGET h a": "nil", "HRANDFIELD h": "b", "HKEYS h": "b", "HTTL h FIELDS 2 a b": "-2 1", "HSCAN h 0": "0 b 2"} {
		if got := read(1500, line); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
	if got := read(1900, "EXISTS h") + read(1900, "HLEN h") + read(1900, "TYPE h"); got != "00+none" {
		t.Errorf("a hash without fields: %s", got)
	}
	if got := events(); got != "" {
		t.Errorf("reading has removed something: %s", got)
	}

	restored := New(Options{})
	var state bytes.Buffer
	snapshot := e.Snapshot()
	defer snapshot.Close()
	do(1500, "PING") // removes field a while the snapshot still needs it
	if got := events(); got != "hexpired" || e.Version(0, []byte("h")) == version {
		t.Errorf("events %s; the version has to change", got)
	}
	if _, err := snapshot.WriteTo(&state); err != nil {
		t.Fatal(err)
	}
	if err := restored.Restore(&state); err != nil {
		t.Fatal(err)
	}
	if got := compactReply(applyAtMillis(restored, 1400, "HPEXPIRETIME", "h", "FIELDS", "2", "a", "b")); got != "1500 1900" {
		t.Errorf("restored from a snapshot: %s", got)
	}
	applyAtMillis(restored, 1500, "PING")
	if restored.Digest() != e.Digest() {
		t.Error("a restored node differs")
	}

	do(1950, "PING")
	if got := events(); got != "hexpired del" || e.Stats().Keys[0] != 0 || e.Counters().ExpiredField != 2 {
		t.Errorf("events %s, %d keys, %d fields counted", got, e.Stats().Keys[0], e.Counters().ExpiredField)
	}
}

// Removing many fields takes several log entries, but no command sees the expired fields that
// remain.
func TestManyFieldsExpireAtOnce(t *testing.T) {
	e, _ := newEngineWithEvents()
	words := []string{"HSETEX", "h", "PX", "100", "FIELDS", "2000"}
	for i := range 2000 {
		words = append(words, fmt.Sprint("f", i), "v")
	}
	applyAtMillis(e, 1000, words...)
	applyAtMillis(e, 1000, "HSET", "h", "stays", "v")
	bytesBefore := e.Stats().Bytes
	applyAtMillis(e, 1100, "PING")
	if n := e.Counters().ExpiredField; n != expirePerApply {
		t.Errorf("%d fields removed at once", n)
	}
	if got := applyAtMillis(e, 1100, "HLEN", "h"); got != ":1\r\n" {
		t.Errorf("HLEN %q", got)
	}
	if n := e.Counters().ExpiredField; n != 2000 || e.Stats().Bytes > bytesBefore/10 {
		t.Errorf("%d fields removed, %d bytes of %d left", n, e.Stats().Bytes, bytesBefore)
	}
	if _, ok := e.NextDue(); ok || e.Stats().Fields[0] != 0 {
		t.Error("an expiry is still scheduled")
	}
}

// A watched hash counts as changed once one of its fields has expired.
func TestWatchedFieldExpires(t *testing.T) {
	e, _ := newEngineWithEvents()
	applyAtMillis(e, 1000, "HSETEX", "h", "PX", "100", "FIELDS", "1", "a", "1")
	applyAtMillis(e, 1000, "HSET", "h", "b", "1")
	var out Replies
	watch := []Watch{{Key: []byte("h"), Version: e.Version(0, []byte("h"))}}
	e.Apply(Stamp{UnixMilli: 1100}, []Command{{Proto: 2, Txn: &Txn{Watch: watch, Cmds: []Command{parseCommand("SET k v")}}}}, &out)
	if string(out.Buf) != "*-1\r\n" {
		t.Errorf("EXEC replies %q", out.Buf)
	}
}

// Commands that move or copy a hash keep the expiry times of its fields.
func TestFieldExpiryMovesAlong(t *testing.T) {
	const now = 1000
	e, _ := newEngineWithEvents()
	do := func(line string) string { return compactReply(applyAtMillis(e, now, strings.Fields(line)...)) }
	do("HSETEX a PX 500 FIELDS 1 f v")
	do("HSET a g w")
	do("COPY a b")
	do("RENAME a c")
	applyAtMillis(e, now, "RESTORE", "d", "0", bulkOf(t, applyAtMillis(e, now, "DUMP", "c")))
	for _, key := range []string{"b", "c", "d"} {
		if got := do("HPEXPIRETIME " + key + " FIELDS 2 f g"); got != "1500 -1" {
			t.Errorf("%s: %s", key, got)
		}
	}
	if n := e.Stats().Fields[0]; n != 3 {
		t.Errorf("%d hashes with fields that expire", n)
	}
	do("SET b v")
	do("DEL c")
	do("HSET d f v")
	if n := e.Stats().Fields[0]; n != 0 {
		t.Errorf("%d hashes with fields that expire are left", n)
	}
}
