package engine

import (
	"fmt"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// ParseBytes accepts Redis's units. In the table, -1 means that the text is invalid.
func TestParseBytes(t *testing.T) {
	for in, want := range map[string]int64{
		"0": 0, "1": 1, "1b": 1, "1k": 1000, "1kb": 1024, "2MB": 2 << 20, "3m": 3e6, "1gb": 1 << 30, "1G": 1e9,
		"": -1, "x": -1, "1tb": -1, "-1": -1, "1.5mb": -1, "kb": -1, "99999999999gb": -1,
	} {
		got, ok := ParseBytes(in)
		if !ok {
			got = -1
		}
		if got != want {
			t.Errorf("%q is %d, want %d", in, got, want)
		}
	}
}

// makeRoom evicts until there is room, and returns the number of evicted keys.
func makeRoom(t *testing.T, e *Engine, now int64) int {
	t.Helper()
	before := e.Counters().Evicted
	for seed := uint64(1); ; seed++ {
		cmds := e.Evictions(now, 0 /* entrySize */, seed)
		if len(cmds) == 0 {
			return int(e.Counters().Evicted - before)
		}
		if level := LevelOf(cmds); level != 1 {
			t.Fatalf("evictions need log format version %d", level)
		}
		var out Replies
		e.Apply(Stamp{UnixMilli: now, Seed: seed}, cmds, &out)
		for i := range cmds {
			if got := string(out.At(i)); got != "*2\r\n+evicted\r\n:1\r\n" {
				t.Fatalf("an eviction has the reply %q", got)
			}
		}
	}
}

// TestPoliciesKeepTheRightKeys fills an engine beyond its limit. Every second key has an expiry
// time. Every tenth key is in use or expires last, and should survive.
func TestPoliciesKeepTheRightKeys(t *testing.T) {
	skipIfShort(t)
	const start = int64(1_700_000_000_000)
	keys := testkit.Cases(2000, 4000)
	for _, policy := range Policies[1:] { // all but noeviction
		t.Run(policy, func(t *testing.T) {
			e := New(Options{Keep: []string{"/mine/"}})
			e.SetLimit(Limit{Policy: policy, Samples: 5})
			protected := []string{"/app/servers/a", "/pingd/nodes/a", "/mine/a"}
			for _, key := range protected {
				applyAtMillis(e, start, "SET", key, "x", "EX", "7200")
			}
			name := func(i int) string { return fmt.Sprintf("key:%d", i) }
			for i := range keys {
				words := []string{"SET", name(i), "value"}
				switch {
				case i%10 == 0:
					words = append(words, "EX", "90000")
				case i%2 == 0:
					words = append(words, "EX", "10000")
				}
				apply(e, start, resp2, uint8(i%2), words...)
			}
			now := start + 60_000
			read := func(i int) {
				e.Read(now, []Command{{DB: uint8(i % 2), Proto: 2, Args: args("GET", name(i))}}, &Replies{})
			}
			reads := 1
			if strings.HasSuffix(policy, "-lfu") {
				reads = 300
			}
			for i := 0; i < keys; i += 10 {
				for range reads {
					read(i)
				}
			}
			if strings.HasSuffix(policy, "-lfu") { // the last use does not matter
				now += 30_000
				for i := range keys {
					read(i)
				}
			}
			used := e.Stats().Bytes
			limit := Limit{Bytes: used * 3 / 4, Policy: policy, Samples: 5}
			e.SetLimit(limit)
			if !e.OverLimit() {
				t.Error("the limit has no effect")
			}
			evicted := makeRoom(t, e, now)
			if got := e.Stats().Bytes; got > limit.Bytes || got < limit.Bytes*9/10 {
				t.Errorf("%d bytes of %d are in use, limit %d", got, used, limit.Bytes)
			}
			unusedLeft, usedLeft := 0, 0 // surviving keys
			for i := range keys {
				exists := apply(e, now, resp2, uint8(i%2), "EXISTS", name(i)) == ":1\r\n"
				if !exists && strings.HasPrefix(policy, "volatile-") && i%2 == 1 {
					t.Fatalf("%s has no expiry and was evicted", name(i))
				}
				if exists && i%10 == 0 {
					usedLeft++
				} else if exists {
					unusedLeft++
				}
			}
			if left := unusedLeft + usedLeft; left != keys-evicted {
				t.Errorf("%d keys are left after %d evictions", left, evicted)
			}
			if !strings.HasSuffix(policy, "-random") && usedLeft < keys/10*97/100 {
				t.Errorf("%d of %d keys in use are left, and %d others", usedLeft, keys/10, unusedLeft)
			}
			for _, key := range protected {
				if applyAtMillis(e, now, "EXISTS", key) != ":1\r\n" {
					t.Errorf("%s was evicted", key)
				}
			}
		})
	}
}

// An eviction is a transaction that watches the key's version, and holds the fixed reply "+evicted"
// and a DEL. Older releases do not know that mark, and run it as an ordinary transaction. The
// result must be the same. The test imitates an older release by changing the mark.
func TestEvictionInOlderVersions(t *testing.T) {
	current, old := New(Options{}), New(Options{})
	var events []string
	current.OnEvents(func(list []Event) {
		for _, ev := range list {
			events = append(events, fmt.Sprintf("%c %s %s", ev.Class, ev.Name, ev.Key))
		}
	})
	for _, e := range []*Engine{current, old} {
		apply(e, 1, resp2, 3 /* db */, "SET", "a", "1")
		apply(e, 1, resp2, 3 /* db */, "SET", "b", "1")
		apply(e, 1, resp2, 3 /* db */, "SET", "b", "2")
	}
	events = nil
	cmds := []Command{evictionCommand(3, []byte("a"), 1 /* version */), evictionCommand(3, []byte("b"), 2)} // b has changed since
	var got, want Replies
	current.Apply(Stamp{UnixMilli: 2}, cmds, &got)
	for i := range cmds {
		cmds[i].Txn.Cmds[0].Literal = []byte("+Evicted\r\n") // any other text
	}
	old.Apply(Stamp{UnixMilli: 2}, cmds, &want)
	if !strings.EqualFold(string(got.Buf), string(want.Buf)) || string(got.Buf) != "*2\r\n+evicted\r\n:1\r\n*-1\r\n" {
		t.Errorf("replies %q, in older versions %q", got.Buf, want.Buf)
	}
	if current.Digest() != old.Digest() {
		t.Error("the data differs")
	}
	if fmt.Sprint(events) != "[e evicted a]" {
		t.Errorf("events %q", events)
	}
}

// Over the memory limit, the leader refuses the commands that may need more memory and admits the
// others. The entries have log format version 3, in which a script is judged by the commands that
// it names.
func TestRefusalsOverTheLimit(t *testing.T) {
	const oom = "-OOM command not allowed when used memory > 'maxmemory'.\r\n"
	e := New(Options{})
	applyAtMillis(e, 1, "SET", "a", strings.Repeat("x", 1000))
	applyAtMillis(e, 1, "ONCE", "token", "1000", "SET", "a", "1")
	applyAtMillis(e, 1, "ONCEINCR", "n", "1000", "token")
	sum := strings.TrimSpace(strings.SplitN(applyAtMillis(e, 1, "SCRIPT", "LOAD", "redis.call('SET', 'a', 1)"), "\n", 2)[1])
	txn := func(words ...string) Command {
		return Command{Proto: 2, Txn: &Txn{Cmds: []Command{{Proto: 2, Args: args("GET", "a")}, {Proto: 2, Args: args(words...)}}}}
	}
	command := func(words ...string) Command { return Command{Proto: 2, Args: args(words...)} }
	for _, test := range []struct {
		cmd   Command
		reply string // empty: admitted
	}{
		{command("SET", "a", "1"), oom},
		{command("SET", "a"), ""}, // admitted, and fails with an arity error
		{command("NONSENSE"), ""},
		{command("GET", "a"), ""},
		{command("DEL", "a"), ""},
		{command("EXPIRE", "a", "1"), ""},
		{txn("INCR", "a"), "-EXECABORT Transaction discarded because of: " + oom[1:]},
		{txn("DEL", "a"), ""},
		{command("ONCE", "new", "1000", "SET", "a", "1"), oom},
		{command("ONCE", "new", "1000", "DEL", "a"), ""},
		{command("ONCE", "token", "1000", "SET", "a", "1"), ""}, // gets the stored reply
		{command("ONCEINCR", "n", "1000", "token"), ""},
		{command("ONCEINCR", "n", "1000", "token", "new"), oom},
		{command("EVAL", "return redis.call('set', KEYS[1], 1)", "1", "a"), oom},
		{command("EVALSHA", sum, "0"), oom},
		{command("EVAL", `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end`, "1", "a", "x"), ""},
		{command("EVAL", "#!lua flags=allow-oom\nreturn redis.call('set', KEYS[1], 1)", "1", "a"), ""},
	} {
		e.SetLimit(Limit{})
		if e.Admit([]Command{test.cmd}, 3 /* level */).Changed {
			t.Errorf("%q is refused without a limit", test.cmd.Args)
		}
		e.SetLimit(Limit{Bytes: 100})
		a := e.Admit([]Command{test.cmd, command("GET", "a")}, 3 /* level */)
		if len(a.Cmds) != 2 || string(a.Cmds[0].Literal) != test.reply || a.Refused != min(1, len(test.reply)) || a.Changed != (test.reply != "") {
			t.Errorf("%q: %d refused, reply %q, want %q", test.cmd.Args, a.Refused, a.Cmds[0].Literal, test.reply)
		}
	}
	// With a policy, writes are refused only if there is nothing to evict.
	e.SetLimit(Limit{Bytes: 100, Policy: "volatile-lru", Samples: 5})
	if e.Admit([]Command{command("SET", "a", "1")}, 3 /* level */).Changed {
		t.Error("a write is refused before evictions were tried")
	}
	if got := e.Evictions(1 /* now */, 0 /* entrySize */, 1 /* seed */); len(got) != 0 {
		t.Errorf("%d keys without an expiry are to be evicted", len(got))
	}
	if e.Admit([]Command{command("SET", "a", "1")}, 3 /* level */).Refused != 1 {
		t.Error("a write is admitted though nothing can be evicted")
	}
}

// A script runs even when memory is full, and may remove data, so that workers can drain their
// queues.
func TestScriptsOverTheLimit(t *testing.T) {
	const oom = "-OOM command not allowed when used memory > 'maxmemory'."
	e := New(Options{})
	applyAtMillis(e, 1, "RPUSH", "jobs", "a", "b", "c", "d")
	e.SetLimit(Limit{Bytes: 1})
	for _, c := range []struct {
		words []string
		want  string
	}{
		{[]string{"EVAL", "return redis.call('SET', 'k', 1)", "0"}, oom + " script: "},
		{[]string{"EVAL", "return redis.pcall('SET', 'k', 1).err", "0"}, "$55\r\n" + oom[1:]},
		{[]string{"EVAL", "local job = redis.call('LPOP', 'jobs') redis.call('RPUSH', 'done', job) return job", "0"}, "$1\r\na"},
		{[]string{"EVAL", "redis.call('LLEN', 'jobs') return redis.call('RPUSH', 'done', 1)", "0"}, oom},
		{[]string{"EVAL", "#!lua\nreturn 1", "0"}, "-" + OutOfMemory},
		{[]string{"EVAL", "#!lua flags=allow-oom\nreturn redis.call('SET', 'k', 1)", "0"}, "+OK"},
		{[]string{"ONCE", "t", "1000", "EVAL", "return redis.call('LPOP', 'jobs', redis.call('RPUSH', 'x'))", "0"}, "-ERR Wrong number of args"},
		{[]string{"SET", "k", "1"}, oom + "\r\n"},
	} {
		a := e.Admit([]Command{{Proto: 2, Args: args(c.words...)}, {Proto: 2, Txn: &Txn{Cmds: []Command{{Proto: 2, Args: args(c.words...)}}}}}, scriptLevel)
		if again := e.Admit(a.Cmds, scriptLevel); again.Changed || LevelOf(a.Cmds) > scriptLevel {
			t.Errorf("%q is changed by a second admission, or needs a newer log format", c.words)
		}
		var out Replies
		e.Apply(Stamp{UnixMilli: 1, Level: scriptLevel}, a.Cmds[:1], &out)
		if !strings.HasPrefix(string(out.Buf), c.want) {
			t.Errorf("%q: %q", c.words, out.Buf)
		}
	}
	if got := applyAtMillis(e, 1, "ONCE", "u", "1000", "PINGD.FULL", "FLUSHALL"); !strings.HasPrefix(got, "-ERR ONCE cannot") {
		t.Errorf("ONCE with PINGD.FULL: %q", got)
	}
}

// Expired keys free their memory without eviction. Until they are removed, no write is refused for
// lack of keys to evict.
func TestExpiredKeysMakeRoom(t *testing.T) {
	e := New(Options{})
	for i := range 2000 {
		applyAtMillis(e, 1, "SET", fmt.Sprint(i), "value", "PX", "1000")
	}
	for _, policy := range Policies[1:] { // all but noeviction
		e.SetLimit(Limit{Bytes: 1000, Policy: policy, Samples: 5})
		if got := e.Evictions(5000 /* now */, 0 /* entrySize */, 1 /* seed */); len(got) != 0 {
			t.Errorf("%s: %d expired keys are to be evicted", policy, len(got))
		}
		if e.Admit([]Command{{Proto: 2, Args: args("SET", "a", "1")}}, 3 /* level */).Changed {
			t.Errorf("%s: a write is refused while expired keys are there", policy)
		}
	}
}

// OBJECT IDLETIME and OBJECT FREQ report the statistics of the current policy, LRU or LFU. A
// frequency starts at 5, grows logarithmically, and falls by one each minute.
func TestObjectIdleTimeAndFreq(t *testing.T) {
	e := New(Options{})
	const start = int64(1_700_000_000_000)
	read := func(at int64, words ...string) string {
		var out Replies
		e.Read(at, []Command{{Proto: 2, Args: args(words...)}}, &out)
		return strings.TrimSpace(string(out.Buf))
	}
	applyAtMillis(e, start, "SET", "a", "1")
	if got := read(start+10_500, "OBJECT", "IDLETIME", "a"); got != ":10" {
		t.Errorf("idle for %s", got)
	}
	read(start+20_000, "TTL", "a") // does not count as a use
	if got := read(start+20_500, "OBJECT", "IDLETIME", "a"); got != ":20" {
		t.Errorf("idle for %s after TTL", got)
	}
	read(start+20_500, "GET", "a")
	if got := read(start+23_000, "OBJECT", "IDLETIME", "a"); got != ":2" {
		t.Errorf("idle for %s after GET", got)
	}
	if got := applyAtMillis(e, start+23_000, "EVAL", "return redis.call('object', 'idletime', 'a')", "0"); got != ":0\r\n" {
		t.Errorf("a script that all replicas run reads %q", got)
	}
	if got := read(start, "OBJECT", "FREQ", "a"); !strings.HasPrefix(got, "-ERR An LFU maxmemory policy is not selected") {
		t.Errorf("FREQ without LFU: %s", got)
	}
	e.SetLimit(Limit{Policy: "allkeys-lfu"})
	if got := read(start, "OBJECT", "IDLETIME", "a"); !strings.HasPrefix(got, "-ERR An LFU maxmemory policy is selected") {
		t.Errorf("IDLETIME with LFU: %s", got)
	}
	applyAtMillis(e, start+23_000, "SET", "b", "1")
	if got := read(start+23_000, "OBJECT", "FREQ", "b"); got != ":5" {
		t.Errorf("frequency of a new key: %s", got)
	}
	for range 1000 {
		read(start+23_000, "GET", "b")
	}
	var frequency int
	if _, err := fmt.Sscanf(read(start+23_000, "OBJECT", "FREQ", "b"), ":%d", &frequency); err != nil || frequency < 10 || frequency > 40 {
		t.Errorf("frequency after 1000 uses: %d, %v", frequency, err)
	}
	if got := read(start+23_000+3*60_000, "OBJECT", "FREQ", "b"); got != fmt.Sprintf(":%d", frequency-3) {
		t.Errorf("frequency three minutes later: %s, before %d", got, frequency)
	}
}

// A snapshot does not store when keys were used. Restored keys count as used at the time of the
// snapshot.
func TestIdleTimeAfterRestore(t *testing.T) {
	from, e := New(Options{}), New(Options{})
	for i := range 3 * minPages * pageSlots {
		applyAtMillis(from, 1_000_000, "SET", fmt.Sprint(i), "1")
	}
	restoreFrom(t, e, from)
	if e.usage.size() < 3*minPages*pageSlots {
		t.Errorf("%d slots for %d keys", e.usage.size(), 3*minPages*pageSlots)
	}
	var out Replies
	e.Read(1_005_500, []Command{{Proto: 2, Args: args("OBJECT", "IDLETIME", "7")}}, &out)
	if string(out.Buf) != ":5\r\n" {
		t.Errorf("idle for %q", out.Buf)
	}
}

// While the usage table grows page by page, each key keeps its statistics. For nine pages' worth of
// keys, the table doubles from 2 pages to 16. The last doubling leaves 8 pages to split, and each
// call of grow splits splitsPerApply of them.
func TestUsageTableGrowsIncrementally(t *testing.T) {
	store := keyspace.New(0)
	var u usageTable
	u.clear(store)
	hashes := make([]uint64, 2000)
	for i := range hashes {
		hashes[i] = mixBits(uint64(i))
		*u.slot(uint8(i%Databases), hashes[i]) = uint32(1 + i)
	}
	known := make([]uint32, len(hashes))
	for i, h := range hashes {
		known[i] = *u.slot(uint8(i%Databases), h)
	}
	for i := range 9 * pageSlots {
		store.Create(0, fmt.Append(nil, i), &value.Number{N: 1})
	}
	steps := 0
	// Overestimate the keys to make grow count them, and then call it until all pages are split.
	for u.keyEstimate = u.size() + 1; u.split < len(u.pages) || steps == 0; steps++ {
		u.grow(store)
		for i, h := range hashes {
			if got := *u.slot(uint8(i%Databases), h); got != known[i] {
				t.Fatalf("step %d, key %d: %d, want %d", steps, i, got, known[i])
			}
		}
	}
	if u.size() != 16*pageSlots || steps != 16/2/splitsPerApply {
		t.Errorf("%d slots after %d steps", u.size(), steps)
	}
}
