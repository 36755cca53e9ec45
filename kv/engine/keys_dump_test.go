package engine

import (
	"fmt"
	"strings"
	"testing"
)

// bulkOf returns the content of a bulk string reply.
func bulkOf(t *testing.T, reply string) string {
	t.Helper()
	_, body, ok := cutBulkReply(reply)
	if !ok || reply[0] != '$' || reply[1] == '-' {
		t.Fatalf("no bulk string: %q", reply)
	}
	return body
}

// encodingSamples returns commands that create values in each of Redis's encodings.
func encodingSamples() map[string][]string {
	many := []string{"HSET", "k"}
	for i := range 1000 {
		many = append(many, fmt.Sprint("field", i), fmt.Sprint(i))
	}
	return map[string][]string{
		"byte":              {"SET", "k", "-5"},
		"short integer":     {"SET", "k", "30000"},
		"integer":           {"SET", "k", "2000000000"},
		"long integer":      {"SET", "k", "9223372036854775807"},
		"empty":             {"SET", "k", ""},
		"text":              {"SET", "k", "hello\r\n\x00"},
		"compressible":      {"SET", "k", strings.Repeat("abcabcabd", 5000)},
		"small hash":        {"HSET", "k", "f", "v", "n", "12", "long", strings.Repeat("x", 60)},
		"hash, long value":  {"HSET", "k", "f", strings.Repeat("y", 1000)},
		"hash, many fields": many,
		"hash of one field": {"HSET", "k", "", ""},
		"list":              {"RPUSH", "k", "a", "b", "", "a", "12", strings.Repeat("z", 9000)},
		"set of integers":   {"SADD", "k", "1", "-2", "70000", "9223372036854775807"},
		"set":               {"SADD", "k", "a", "1", strings.Repeat("z", 100)},
		"sorted set":        {"ZADD", "k", "1", "a", "-2.5", "b", "inf", "c", "0.1", "12"},
		"large sorted set":  {"ZADD", "k", "1", "a", "1e300", strings.Repeat("z", 100), "-inf", ""},
	}
}

// Each value survives DUMP and RESTORE, and a damaged dump is refused.
func TestDumpAndRestore(t *testing.T) {
	for name, set := range encodingSamples() {
		original, restored := New(Options{}), New(Options{})
		applyAtMillis(original, 1, set...)
		dump := bulkOf(t, applyAtMillis(original, 1, "DUMP", "k"))
		// A dump ends with a version of 2 bytes and a checksum of 8 bytes. Damage the value and
		// each of these.
		for _, at := range []int{0, 1, len(dump) / 2, len(dump) - 9, len(dump) - 1} {
			damaged := string(flipBit([]byte(dump), at))
			if got := applyAtMillis(restored, 1, "RESTORE", "k", "0", damaged); got != "-ERR DUMP payload version or checksum are wrong\r\n" {
				t.Errorf("%s: a flipped bit at %d: %q", name, at, got)
			}
		}
		if got := applyAtMillis(restored, 1, "RESTORE", "k", "0", dump); got != "+OK\r\n" || describeData(restored) != describeData(original) {
			t.Errorf("%s: RESTORE replies %q, or the value differs", name, got)
		}
	}
}

// TestRestoreOptions checks the TTL argument and the options of RESTORE. The rows run in order on
// the same key.
func TestRestoreOptions(t *testing.T) {
	const now = 1_000_000
	e := New(Options{})
	do := func(words ...string) string { return applyAtMillis(e, now, words...) }
	do("SET", "k", "v")
	dump := bulkOf(t, do("DUMP", "k"))
	for _, c := range []struct {
		words []string
		want  string
	}{
		{[]string{"RESTORE", "k", "0", dump}, "-BUSYKEY Target key name already exists.\r\n"},
		{[]string{"RESTORE", "k", "x", dump, "REPLACE"}, "-ERR value is not an integer or out of range\r\n"},
		{[]string{"RESTORE", "k", "-1", dump, "REPLACE"}, "-ERR Invalid TTL value, must be >= 0\r\n"},
		{[]string{"RESTORE", "k", "9223372036854775807", dump, "REPLACE"}, "-ERR invalid expire time in 'restore' command\r\n"},
		{[]string{"RESTORE", "k", "5000", dump, "REPLACE", "IDLETIME", "5"}, "+OK\r\n"},
		{[]string{"PTTL", "k"}, ":5000\r\n"},
		{[]string{"RESTORE", "k", "1005000", dump, "REPLACE", "ABSTTL", "FREQ", "5"}, "+OK\r\n"},
		{[]string{"PTTL", "k"}, ":5000\r\n"},
		{[]string{"RESTORE", "k", "0", dump, "REPLACE"}, "+OK\r\n"},
		{[]string{"PTTL", "k"}, ":-1\r\n"},
		{[]string{"RESTORE", "k", "1", dump, "REPLACE", "ABSTTL"}, "+OK\r\n"}, // already expired
		{[]string{"EXISTS", "k"}, ":0\r\n"},
	} {
		if got := do(c.words...); got != c.want {
			t.Errorf("%.60q: %q, want %q", c.words, got, c.want)
		}
	}
}

// MEMORY USAGE reports what a key adds to the statistics.
func TestMemoryUsage(t *testing.T) {
	e := New(Options{})
	before := e.Stats().Bytes
	applyAtMillis(e, 1, "HSET", "h", "f", strings.Repeat("v", 1000))
	var n int64
	var out Replies
	e.Read(1, []Command{{Proto: 2, Args: args("MEMORY", "USAGE", "h", "SAMPLES", "0")}}, &out)
	if _, err := fmt.Sscanf(string(out.Buf), ":%d", &n); err != nil || n != e.Stats().Bytes-before {
		t.Errorf("%d bytes, %v, the statistics say %d", n, err, e.Stats().Bytes-before)
	}
	if got := applyAtMillis(e, 1, "MEMORY", "USAGE", "none"); got != "$-1\r\n" {
		t.Error(got)
	}
}

// FuzzRestoreCommand restores arbitrary bytes, with a checksum of zero, which is not verified. A
// value that is accepted must be the same after a further DUMP and RESTORE.
func FuzzRestoreCommand(f *testing.F) {
	e := New(Options{})
	for _, set := range encodingSamples() {
		applyAtMillis(e, 1, "DEL", "k")
		applyAtMillis(e, 1, set...)
		_, body, _ := cutBulkReply(applyAtMillis(e, 1, "DUMP", "k"))
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, dump []byte) {
		if len(dump) >= 8 {
			clear(dump[len(dump)-8:]) // no checksum
		}
		e := New(Options{})
		if got := applyAtMillis(e, 1, "RESTORE", "k", "0", string(dump)); got != "+OK\r\n" {
			return
		}
		first := applyAtMillis(e, 1, "DUMP", "k")
		if got := applyAtMillis(e, 1, "RESTORE", "l", "0", bulkOf(t, first)); got != "+OK\r\n" {
			t.Fatalf("our own dump is refused: %s", got)
		}
		if second := applyAtMillis(e, 1, "DUMP", "l"); second != first {
			t.Fatalf("%q becomes %q", first, second)
		}
	})
}

// OBJECT ENCODING reports the encoding that Redis would use with the configured limits. Each %d in
// a command is replaced by a different number.
func TestObjectEncodingUsesConfiguredLimits(t *testing.T) {
	e := New(Options{})
	e.SetEncodingLimits(EncodingLimits{HashEntries: 200, HashBytes: 8, SortedSetEntries: 2, SortedSetBytes: 64, IntSetEntries: 3})
	for _, c := range []struct{ line, want string }{
		{"HSET k f 12345678", "listpack"},
		{"HSET k f 123456789", "hashtable"},
		{"ZADD k 1 a 2 b", "listpack"},
		{"ZADD k 1 a 2 b 3 c", "skiplist"},
		{"SADD k 1 2 3", "intset"},
		{"SADD k 1 2 3 4", "hashtable"},
		{"HSET k" + strings.Repeat(" f%d v", 150), "listpack"},
		{"HSET k" + strings.Repeat(" f%d v", 201), "hashtable"},
	} {
		for i := 0; strings.Contains(c.line, "%d"); i++ {
			c.line = strings.Replace(c.line, "%d", fmt.Sprint(i), 1)
		}
		applyAtMillis(e, 1, "DEL", "k")
		applyAtMillis(e, 1, strings.Fields(c.line)...)
		var out Replies
		e.Read(1, []Command{{Proto: 2, Args: args("OBJECT", "ENCODING", "k")}}, &out)
		if got := compactReply(string(out.Buf)); got != c.want {
			t.Errorf("%.30s: %s, want %s", c.line, got, c.want)
		}
	}
}

// RESTORE can set the idle time or the use frequency of a key, for eviction.
func TestRestoreSetsIdleTimeAndFrequency(t *testing.T) {
	const now = 1_700_000_000_000
	e := New(Options{})
	applyAtMillis(e, now, "SET", "k", "v")
	dump := bulkOf(t, applyAtMillis(e, now, "DUMP", "k"))
	read := func(line string) string {
		var out Replies
		e.Read(now, []Command{{Proto: 2, Args: args(strings.Fields(line)...)}}, &out)
		return compactReply(string(out.Buf))
	}
	applyAtMillis(e, now, "RESTORE", "k", "0", dump, "REPLACE", "IDLETIME", "1000")
	if got := read("OBJECT IDLETIME k"); got != "1000" {
		t.Errorf("idle for %s s", got)
	}
	e.SetLimit(Limit{Policy: "allkeys-lfu"})
	applyAtMillis(e, now, "RESTORE", "k", "0", dump, "REPLACE", "FREQ", "100")
	if got := read("OBJECT FREQ k"); got != "100" {
		t.Errorf("used %s times", got)
	}
}

// Reads that are a millisecond apart make independent random choices.
func TestReadsMakeIndependentRandomChoices(t *testing.T) {
	e := New(Options{})
	applyAtMillis(e, 1, "SADD", "s", "a", "b", "c", "d", "e", "f", "g", "h")
	seen := map[string]int{}
	for i := range int64(400) {
		var out Replies
		e.Read(1_000_000+i, []Command{{Proto: 2, Args: args("SRANDMEMBER", "s")}}, &out)
		seen[string(out.Buf)]++
	}
	for member, n := range seen {
		if len(seen) != 8 || n > 100 {
			t.Errorf("%q in %d of 400 reads, %d members", member, n, len(seen))
		}
	}
}
