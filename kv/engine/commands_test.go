package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pingd/kv/spec"
)

// TestReplies checks exact replies in RESP2 and RESP3. Each row runs on an empty engine at the time
// 1000 ms. A | separates commands, and only the reply to the last command is checked. An empty
// resp3 means the same as resp2.
//
// Besides ONCE, two commands are pingd's own. PINGD.VERSION key returns the version that WATCH
// compares. ONCEINCR key ms token... increments the key once for each new token, and returns the
// number of each token.
func TestReplies(t *testing.T) {
	// A stream with three entries, of which the first two are pending for a consumer.
	const setup = "XADD s 1 f v|XADD s 2 f v|XADD s 3 f v|XGROUP CREATE s g 0|XREADGROUP GROUP g a COUNT 2 STREAMS s >|"
	pending := func(id string) string { return "*4\r\n$3\r\n" + id + "\r\n$1\r\na\r\n:0\r\n:1\r\n" }
	for _, test := range []struct{ commands, resp2, resp3 string }{
		{"GET no", "$-1\r\n", "_\r\n"},
		{"SET a 1 XX", "$-1\r\n", "_\r\n"},
		{"SET a 1|GETDEL a|EXISTS a", ":0\r\n", ":0\r\n"},
		{"SET a x|MGET a no", "*2\r\n$1\r\nx\r\n$-1\r\n", "*2\r\n$1\r\nx\r\n_\r\n"},
		{"SET a x EX 0", "-ERR invalid expire time in 'set' command\r\n", ""},
		{"SET a x EX 10|PTTL a", ":10000\r\n", ""},
		{"SET a x PX 1499|TTL a", ":1\r\n", ""},
		{"SET a x PX 1500|TTL a", ":2\r\n", ""},
		{"SET a x PX 10|SET a y KEEPTTL|PEXPIRETIME a", ":1010\r\n", ""},
		{"INCRBYFLOAT a 0.1|INCRBYFLOAT a 0.2", "$3\r\n0.3\r\n", ""},
		{"SET a x|INCR a", "-ERR value is not an integer or out of range\r\n", ""},
		{"SET a 9223372036854775807|INCR a", "-ERR increment or decrement would overflow\r\n", ""},
		{"GET", "-ERR wrong number of arguments for 'get' command\r\n", ""},
		{"FOO a b", "-ERR unknown command 'FOO', with args beginning with: 'a' 'b' \r\n", ""},
		{"RANDOMKEY", "$-1\r\n", "_\r\n"},
		{"SET a 1|RANDOMKEY", "$1\r\na\r\n", ""},
		{"SELECT 3", "+OK\r\n", ""},
		{"SELECT 99", "-ERR DB index is out of range\r\n", ""},
		{"SET a 1|MOVE a 2|DBSIZE", ":0\r\n", ""},
		{"SET a 1|SWAPDB 0 1|DBSIZE", ":0\r\n", ""},
		{"SET a 1|APPEND a 23|OBJECT ENCODING a", "$3\r\nraw\r\n", ""},
		{"PINGD.VERSION no", ":0\r\n", ""},
		{"SET a 1|SET a 1|PINGD.VERSION a", ":2\r\n", ""},
		{"ONCE t 0 INCR a", "-ERR invalid expire time in 'once' command\r\n", ""},
		{"ONCE t 5 ONCE u 5 INCR a", "-ERR ONCE cannot run ONCE\r\n", ""},
		{"ONCE t 5 GET|ONCE t 5 GET a", "-ERR wrong number of arguments for 'get' command\r\n", ""},
		{"ONCE t 5 BLPOP a 0|RPUSH a x|ONCE t 5 BLPOP a 0|RPUSH a y|ONCE t 5 BLPOP a 0", "*2\r\n$1\r\na\r\n$1\r\nx\r\n", ""},
		{"SET a x|ONCEINCR a 5 t u", "-ERR value is not an integer or out of range\r\n", ""},
		{"SET a x|SET a y IFEQ z|GET a", "$1\r\nx\r\n", ""},
		{"SET a x|SET a y IFEQ x|GET a", "$1\r\ny\r\n", ""},
		{"SET a x|SET a y IFNE z GET", "$1\r\nx\r\n", ""},
		{"SET a y IFEQ x|EXISTS a", ":0\r\n", ""},
		{"SET a y IFNE x|EXISTS a", ":1\r\n", ""},
		{"SET a v|DIGEST a", "$16\r\nf7042be43fb80714\r\n", ""},
		{"SET a v|SET a w IFDEQ F7042BE43FB80714|GET a", "$1\r\nw\r\n", ""},
		{"SET a v|DELEX a IFDNE f7042be43fb80714", ":0\r\n", ""},
		{"SET a v|DELEX a IFNE w|EXISTS a", ":0\r\n", ""},
		{"SET a token|DELIFEQ a other|DELIFEQ a token", ":1\r\n", ""},
		{"RPUSH a x|DELIFEQ a x", "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n", ""},
		{"MSETEX 2 a 1 b 2 EX 10|TTL b", ":10\r\n", ""},
		{"SET b x|MSETEX 2 a 1 b 2 NX|EXISTS a", ":0\r\n", ""},
		{"INCREX a BYINT 7 UBOUND 10 EX 10|INCREX a BYINT 7 UBOUND 10", "*2\r\n:7\r\n:0\r\n", ""},
		{"INCREX a BYINT 7|INCREX a BYINT 7 UBOUND 10 SATURATE", "*2\r\n:10\r\n:3\r\n", ""},
		{"INCREX a BYFLOAT 0.1", "*2\r\n$3\r\n0.1\r\n$3\r\n0.1\r\n", "*2\r\n,0.1\r\n,0.1\r\n"},
		{"INCREX a EX 10|INCREX a EX 99 ENX|TTL a", ":10\r\n", ""},
		{"SET a abc|SET b b|BITOP DIFF c a b|BITOP ONE c c c a|GET c", "$3\r\n`\x00\x00\r\n", ""},
		{"ZADD z 1 a 2.5 b|ZREVRANK z b WITHSCORE", "*2\r\n:0\r\n$3\r\n2.5\r\n", "*2\r\n:0\r\n,2.5\r\n"},
		{"ZADD z 1 a 2.5 b|ZRANK z c WITHSCORE", "*-1\r\n", "_\r\n"},
		{"ZADD z 7 a|ZUNIONSTORE z 2 z z AGGREGATE COUNT|ZSCORE z a", "$1\r\n2\r\n", ",2\r\n"},
		{"ZADD z 7 a 8 b|ZSCAN z 0 NOSCORES", "*2\r\n$1\r\n0\r\n*2\r\n$1\r\na\r\n$1\r\nb\r\n", ""},
		{
			"GEOADD g 0.5 0.5 in 2.5 0.5 out 1 1 middle|GEOSEARCH g BYPOLYGON 4 0 0 2 0 2 2 0 2 ASC WITHDIST",
			"*2\r\n*2\r\n$6\r\nmiddle\r\n$7\r\n16.9996\r\n*2\r\n$2\r\nin\r\n$10\r\n78657.4351\r\n", "",
		},
		{"HSETEX h XX FIELDS 1 f v|HSETEX h NX EX 10 FIELDS 1 f v|HSETEX h NX FIELDS 1 f w|HGET h f", "$1\r\nv\r\n", ""},
		{setup + "XDELEX s IDS 2 1 9|XPENDING s g - + 9", "*2\r\n" + pending("1-0") + pending("2-0"), ""},
		{setup + "XDELEX s DELREF IDS 1 1|XPENDING s g - + 9", "*1\r\n" + pending("2-0"), ""},
		{setup + "XDELEX s ACKED IDS 3 1 3 9", "*3\r\n:2\r\n:2\r\n:2\r\n", ""},
		{setup + "XACKDEL s g IDS 2 1 3|XLEN s", ":2\r\n", ""},
		{setup + "XACK s g 2|XADD s ACKED MAXLEN 2 4 f v|XLEN s", ":3\r\n", ""},
		{setup + "XTRIM s MAXLEN 0 DELREF|XPENDING s g - + 9", "*0\r\n", ""},
		{
			setup + "XCLAIM s g a 0 2 IDLE 500|XREADGROUP GROUP g b COUNT 1 CLAIM 100 STREAMS s >",
			"*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*4\r\n$3\r\n2-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n:500\r\n:2\r\n",
			"%1\r\n$1\r\ns\r\n*1\r\n*4\r\n$3\r\n2-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n:500\r\n:2\r\n",
		},
		{setup + "XNACK s g FAIL IDS 1 2|XREADGROUP GROUP g b COUNT 1 CLAIM 100 STREAMS s >|XPENDING s g - + 9 b", "*1\r\n*4\r\n$3\r\n2-0\r\n$1\r\nb\r\n:0\r\n:2\r\n", ""},
		{setup + "XNACK s g SILENT IDS 2 1 3|XPENDING s g - + 1", "*1\r\n*4\r\n$3\r\n1-0\r\n$0\r\n\r\n:-1\r\n:0\r\n", ""},
		{"XADD s IDMP p a * f v|XADD s IDMP p b * f v|XADD s IDMP p a * f v", "$6\r\n1000-0\r\n", ""},
		{"XADD s IDMPAUTO p * f v g w|XADD s IDMPAUTO p * g w f v|XLEN s", ":1\r\n", ""},
		{"XADD s IDMP p a * f v|XCFGSET s IDMP-MAXSIZE 1|XADD s IDMP p a * f v|XLEN s", ":2\r\n", ""},
		{setup + "XREAD STREAMS s +", "*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n3-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n", "%1\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n3-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n"},
		{"ONCEINCR a 5 t u t|ONCEINCR b 5 t|ONCEINCR a 5 u v", "*2\r\n:2\r\n:3\r\n", ""},
	} {
		for proto, want := range map[uint8]string{2: test.resp2, 3: test.resp3} {
			if want == "" {
				want = test.resp2
			}
			e, got := New(Options{}), ""
			for _, command := range strings.Split(test.commands, "|") {
				got = apply(e, 1000, proto, 0 /* db */, strings.Fields(command)...)
			}
			if got != want {
				t.Errorf("RESP%d %s: got %q, want %q", proto, test.commands, got, want)
			}
		}
	}
}

// A read hides a key that has expired by the wall clock, but only a log entry removes it. Log time
// never goes back.
func TestExpiryByLogTime(t *testing.T) {
	e := New(Options{})
	applyAtMillis(e, 1000, "SET", "a", "1", "PX", "500")
	if ms, ok := e.NextDue(); !ok || ms != 1500 {
		t.Errorf("NextDue = %d, %v", ms, ok)
	}
	read := func(now int64) string {
		var out Replies
		e.Read(now, []Command{{Proto: 2, Args: args("GET", "a")}}, &out)
		return string(out.Buf)
	}
	if got := read(1499); got != "$1\r\n1\r\n" {
		t.Errorf("before the expiry: %q", got)
	}
	if got := read(1500); got != "$-1\r\n" {
		t.Errorf("at the expiry by the wall clock: %q", got)
	}
	if e.Version(0, []byte("a")) == 0 {
		t.Error("the wall clock removed the key")
	}
	var events []Event
	e.OnEvents(func(list []Event) { events = slices.Clone(list) })
	var out Replies
	e.Apply(Stamp{UnixMilli: 1500}, nil, &out)
	if len(events) != 1 || events[0].Name != "expired" || string(events[0].Key) != "a" {
		t.Errorf("events %v", events)
	}
	if e.Version(0, []byte("a")) != 0 || e.Stats().Keys[0] != 0 {
		t.Error("the key still exists after log time reached its expiry")
	}
	e.Apply(Stamp{UnixMilli: 5}, nil, &out)
	if e.Now() != 1500 {
		t.Errorf("log time went back to %d", e.Now())
	}
}

// One entry removes at most expirePerApply expired keys, and NextDue then asks for another entry.
func TestExpiryIsBounded(t *testing.T) {
	e := New(Options{})
	for i := range 2 * expirePerApply {
		applyAtMillis(e, 1, "SET", fmt.Sprint(i), "x", "PX", "10")
	}
	var out Replies
	e.Apply(Stamp{UnixMilli: 100}, nil, &out)
	if n := e.Stats().Keys[0]; n != expirePerApply {
		t.Errorf("%d keys left, want %d", n, expirePerApply)
	}
	if ms, ok := e.NextDue(); !ok || ms > 100 {
		t.Errorf("NextDue = %d, %v: the rest would never be removed", ms, ok)
	}
}

// The same transaction is applied twice. The first run continues after an error and changes a
// watched key, so the second run is aborted.
func TestTransaction(t *testing.T) {
	e := New(Options{})
	applyAtMillis(e, 1, "SET", "a", "1")
	watch := []Watch{{Key: []byte("a"), Version: e.Version(0, []byte("a"))}, {Key: []byte("no")}}
	txn := Command{Proto: 2, Txn: &Txn{Watch: watch, Cmds: []Command{
		{Proto: 2, Args: args("INCR", "a")},
		{Literal: []byte("+PONG\r\n")},
		{Proto: 2, Args: args("INCR")},
		{Proto: 2, DB: 4, Args: args("SET", "b", "x")},
	}}}
	var out Replies
	e.Apply(Stamp{}, []Command{txn, txn}, &out)
	want := "*4\r\n:2\r\n+PONG\r\n-ERR wrong number of arguments for 'incr' command\r\n+OK\r\n"
	if got := string(out.At(0)); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := string(out.At(1)); got != "*-1\r\n" {
		t.Errorf("with a changed key: got %q", got)
	}
	if e.Stats().Keys[4] != 1 {
		t.Error("a command of the transaction was not run in its own database")
	}
}

// Read refuses exactly the commands that write. Each command is called with its minimum number of
// arguments, all of them 1.
func TestReadRefusesWrites(t *testing.T) {
	e := New(Options{})
	before := e.Digest()
	for _, cmd := range spec.All() {
		if !Runs(cmd) {
			continue
		}
		words := strings.Split(cmd.Name, "|")
		for len(words) < max(cmd.Arity, -cmd.Arity) {
			words = append(words, "1")
		}
		var out Replies
		e.Read(1, []Command{{Proto: 2, Args: args(words...)}}, &out)
		if refused := string(out.Buf) == "-"+msgReadOnly+"\r\n"; refused != cmd.Writes() {
			t.Errorf("%s: %q", cmd.Name, out.Buf)
		}
	}
	if e.Digest() != before {
		t.Error("a read changed the state")
	}
}

// Every implementation has a line in package spec.
func TestEveryImplementationHasASpec(t *testing.T) {
	for name := range dataCommands() {
		if spec.Named(name) == nil {
			t.Errorf("package spec does not describe %s", name)
		}
	}
}

// TestEvents checks that keyspace events have Redis's names. Each expected event is written as the
// letter of its class, followed by its name.
func TestEvents(t *testing.T) {
	for commands, want := range map[string]string{
		"SET a 1":                         "$set",
		"SET a 1 EX 5":                    "$set gexpire",
		"INCR a":                          "$incrby",
		"APPEND a x":                      "$append",
		"SET a 1|RENAME a b":              "$set grename_from grename_to",
		"SET a 1|COPY a b":                "$set gcopy_to",
		"SET a 1|MOVE a 2":                "$set gmove_from gmove_to",
		"SET a 1|PERSIST a|DEL a":         "$set gdel",
		"SET a 1|EXPIRE a 9|PERSIST a":    "$set gexpire gpersist",
		"SET a 1|EXPIRE a -1":             "$set gdel",
		"SETRANGE a 1 x|GETDEL a":         "$setrange gdel",
		"MSET a 1 b 2|FLUSHALL":           "$set $set gflushall",
		"ONCE t 9 INCR a|ONCE t 9 INCR a": "$incrby",
	} {
		e := New(Options{})
		var got []string
		e.OnEvents(func(list []Event) {
			for _, ev := range list {
				got = append(got, string(rune(ev.Class))+ev.Name)
			}
		})
		for _, command := range strings.Split(commands, "|") {
			applyAtMillis(e, 1000, strings.Fields(command)...)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", commands, got, want)
		}
	}
}

// A scan can continue on another replica.
func TestScanOnTwoReplicas(t *testing.T) {
	a, b := New(Options{}), New(Options{})
	for i := range 1000 {
		applyAtMillis(a, 1, "SET", fmt.Sprint(i), "x")
		applyAtMillis(b, 1, "SET", fmt.Sprint(999-i), "x")
	}
	seen := map[string]bool{}
	cursor := "0"
	for i := 0; ; i++ {
		e := []*Engine{a, b}[i%2]
		words := strings.Split(applyAtMillis(e, 1, "SCAN", cursor, "COUNT", "13"), "\r\n")
		// The lines of the reply are *2, a length, the cursor, the array header, and then a length
		// and a name for each key.
		cursor = words[2]
		for j := 5; j < len(words); j += 2 {
			if seen[words[j]] {
				t.Fatalf("%s was returned twice", words[j])
			}
			seen[words[j]] = true
		}
		if cursor == "0" {
			break
		}
	}
	if len(seen) != 1000 {
		t.Errorf("%d of 1000 keys seen", len(seen))
	}
}

// The most frequent commands allocate nothing.
func TestNoAllocation(t *testing.T) {
	e := New(Options{})
	var out Replies
	cmds := []Command{{Proto: 2, Args: args("INCR", "a")}}
	get := []Command{{Proto: 2, Args: args("GET", "a")}}
	hget := []Command{{Proto: 2, Args: args("HGET", "small", "f7")}, {Proto: 2, Args: args("HGET", "large", "f7")}}
	fillHash(e, "small", 10)
	fillHash(e, "large", 1000)
	e.Apply(Stamp{}, cmds, &out)
	name := args("incrby")
	for what, fn := range map[string]func(){
		"INCR": func() { out.Reset(); e.Apply(Stamp{}, cmds, &out) },
		"GET":  func() { out.Reset(); e.Read(0, get, &out) },
		"HGET": func() { out.Reset(); e.Read(0, hget, &out) },
		"Find": func() { spec.Find(name) },
	} {
		if n := testing.AllocsPerRun(100, fn); n >= 1 {
			t.Errorf("%s allocates %v times", what, n)
		}
	}
}
