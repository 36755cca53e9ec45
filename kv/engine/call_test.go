package engine

import (
	"bytes"
	"math"
	"strconv"
	"strings"
	"testing"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// newCall returns a Call for a command named PROBE at log time 1000, on an empty store. flags make
// it a read or a write, and words are its arguments.
func newCall(flags spec.Flags, words ...string) *Call {
	cmd := &spec.Command{Name: "probe", Arity: -1, Flags: flags}
	c := &Call{Store: keyspace.New(0), Now: 1000, Writes: flags&spec.Write != 0, Writer: resp.Writer{Proto: 2}, Spec: cmd, implementations: implementations}
	for _, w := range words {
		c.Args = append(c.Args, []byte(w))
	}
	return c
}

// A key is absent from its expiry time on. A read only hides the key, whereas a write removes it
// and records an event. Only reads count hits and misses.
func TestGetOfExpiredEntry(t *testing.T) {
	for _, test := range []struct {
		name   string
		flags  spec.Flags
		expire int64    // the key's expiry time; the call runs at 1000
		found  bool     // Get returns the key
		left   int      // number of keys afterwards
		want   [3]int64 // hits, misses, expired keys
	}{
		{"read without an expiry", spec.ReadOnly, 0, true, 1, [3]int64{1, 0, 0}},
		{"read just before the expiry", spec.ReadOnly, 1001, true, 1, [3]int64{1, 0, 0}},
		{"read at the expiry", spec.ReadOnly, 1000, false, 1, [3]int64{0, 1, 0}},
		{"read after the expiry", spec.ReadOnly, 1, false, 1, [3]int64{0, 1, 0}},
		{"write just before the expiry", spec.Write, 1001, true, 1, [3]int64{}},
		{"write at the expiry", spec.Write, 1000, false, 0, [3]int64{0, 0, 1}},
	} {
		c := newCall(test.flags)
		var events []Event
		c.Events = &events
		c.SetExpire(c.Create([]byte("k"), value.NewString([]byte("v"))), test.expire)
		if ent := c.Get([]byte("k")); (ent != nil) != test.found {
			t.Errorf("%s: entry %v", test.name, ent)
		}
		hits, misses, expired := c.hits, c.misses, c.expired
		if got := [3]int64{hits, misses, expired}; got != test.want {
			t.Errorf("%s: hits, misses, expired %v, want %v", test.name, got, test.want)
		}
		if n := c.Store.Size(0); n != test.left {
			t.Errorf("%s: %d keys left, want %d", test.name, n, test.left)
		}
		wantEvent := test.left == 0
		gotEvent := len(events) == 1 && events[0].Name == "expired" && events[0].Class == ClassExpired && string(events[0].Key) == "k"
		if gotEvent != wantEvent {
			t.Errorf("%s: events %+v", test.name, events)
		}
	}
}

func TestSetKeyKeepsExpiryOnlyWithKeepTTL(t *testing.T) {
	c := newCall(spec.Write)
	ent := c.SetKey([]byte("k"), value.NewString([]byte("1")), false /* keepTTL */)
	first := ent.Version
	c.SetExpire(ent, 5000)
	ent = c.SetKey([]byte("k"), value.NewString([]byte("longer than a number")), true /* keepTTL */)
	if ent.ExpireAt != 5000 || ent.Version == first {
		t.Errorf("with keepTTL: expires at %d, version %d after %d", ent.ExpireAt, ent.Version, first)
	}
	ent = c.SetKey([]byte("k"), value.NewString([]byte("2")), false /* keepTTL */)
	if ent.ExpireAt != 0 || c.Store.Expires(0) != 0 {
		t.Errorf("without keepTTL: expires at %d, %d keys with an expiry", ent.ExpireAt, c.Store.Expires(0))
	}
	if got, want := c.Store.Bytes(0), ent.Size(); got != want {
		t.Errorf("%d bytes counted, the one key takes %d", got, want)
	}
	// The expiry of an expired key is not kept.
	c.SetExpire(ent, 999)
	ent = c.SetKey([]byte("k"), value.NewString([]byte("3")), true /* keepTTL */)
	if ent.ExpireAt != 0 {
		t.Errorf("the new key has the expiry time %d of the expired key", ent.ExpireAt)
	}
}

// The version that WATCH compares is 0 for a key in another or an invalid database, and for an
// expired key.
func TestVersion(t *testing.T) {
	c := newCall(spec.Write)
	ent := c.Create([]byte("k"), value.NewString([]byte("1")))
	if got := c.Version(0, []byte("k")); got == 0 || got != ent.Version {
		t.Errorf("version %d, want %d", got, ent.Version)
	}
	for _, db := range []uint8{1, keyspace.Databases - 1, keyspace.Databases, 255} {
		if got := c.Version(db, []byte("k")); got != 0 {
			t.Errorf("in database %d it has version %d", db, got)
		}
	}
	c.SetExpire(ent, 1000)
	if got := c.Version(0, []byte("k")); got != 0 || c.Store.Size(0) != 1 {
		t.Errorf("expired key: version %d and %d keys, want version 0 and the key still stored", got, c.Store.Size(0))
	}
}

// TestRandom compares the generator with the published vectors of SplitMix64. The generator must
// never change, because every release must make the same choices from the same log.
func TestRandom(t *testing.T) {
	c := &Call{}
	for i, want := range []uint64{0xe220a8397b1dcdaf, 0x6e789e6aa1b965f4, 0x06c45d188009454f, 0xf88bb8a8724c81ec} {
		if got := c.Random(); got != want {
			t.Errorf("number %d is %#x, want %#x", i, got, want)
		}
	}
	same := &Call{Seed: c.Seed}
	if same.Random() != c.Random() {
		t.Error("the same seed gives a different number")
	}
}

// An event carries the database and the client of the call, unless NotifyIn names another database.
func TestNotify(t *testing.T) {
	c := newCall(spec.Write)
	c.Notify(ClassString, "set", []byte("k")) // must not crash without a listener
	var events []Event
	c.Events, c.DB, c.Client = &events, 3, 77
	c.Notify(ClassString, "set", []byte("k"))
	c.NotifyIn(5, ClassGeneric, "flushdb", nil)
	if len(events) != 2 || events[0].DB != 3 || events[1].DB != 5 || events[0].Client != 77 || events[1].Key != nil {
		t.Errorf("%+v", events)
	}
}

// TestReplyMethods checks the exact bytes of the reply methods that Call adds to resp.Writer.
func TestReplyMethods(t *testing.T) {
	for want, do := range map[string]func(*Call){
		"$20\r\n-9223372036854775808\r\n":                                  func(c *Call) { c.replyString(value.NewString([]byte("-9223372036854775808"))) },
		"$3\r\n007\r\n":                                                    func(c *Call) { c.replyString(value.NewString([]byte("007"))) },
		"-ERR wrong number of arguments for 'probe' command\r\n":           (*Call).failWrongArity,
		"-ERR invalid expire time in 'probe' command\r\n":                  (*Call).failInvalidExpiry,
		"-ERR unknown command 'NO', with args beginning with: 'a' '' \r\n": func(c *Call) { c.Execute([][]byte{[]byte("NO"), []byte("a"), nil}) },
	} {
		c := newCall(spec.Write)
		do(c)
		if string(c.Out) != want {
			t.Errorf("%q, want %q", c.Out, want)
		}
	}
}

// A client's text must not end the line of an error early and forge another reply.
func TestErrorsAreOneLine(t *testing.T) {
	hostile := "x\r\n+OK\r\n:1\r\n"
	for name, do := range map[string]func(*Call){
		"name":     func(c *Call) { c.Execute([][]byte{[]byte(hostile)}) },
		"argument": func(c *Call) { c.Execute([][]byte{[]byte("NO"), []byte(hostile)}) },
		"long":     func(c *Call) { c.Execute([][]byte{bytes.Repeat([]byte("\r\n"), 1<<16)}) },
		"text":     func(c *Call) { c.Fail("ERR " + hostile) },
	} {
		c := newCall(spec.ReadOnly)
		do(c)
		if end := bytes.IndexAny(c.Out, "\r\n"); end != len(c.Out)-2 || c.Out[0] != '-' {
			t.Errorf("%s: %q is more than one line", name, c.Out)
		}
		if len(c.Out) > 1024 {
			t.Errorf("%s: %d bytes", name, len(c.Out))
		}
	}
}

// Integers and cursors follow Redis's syntax. Valid text gives no reply, and invalid text gives
// exactly the error.
func TestArgIntAndArgCursor(t *testing.T) {
	for text, want := range map[string]int64{"0": 0, "-1": -1, "9223372036854775807": math.MaxInt64, "-9223372036854775808": math.MinInt64} {
		c := newCall(spec.ReadOnly, "PROBE", text)
		if n, ok := c.ArgInt(1); !ok || n != want || len(c.Out) > 0 {
			t.Errorf("%s is %d, %v, reply %q", text, n, ok, c.Out)
		}
	}
	for _, text := range []string{"", "x", "+1", "01", "1.0", " 1", "9223372036854775808", "-9223372036854775809", "１"} {
		c := newCall(spec.ReadOnly, "PROBE", text)
		if n, ok := c.ArgInt(1); ok || string(c.Out) != "-"+msgNotInteger+"\r\n" {
			t.Errorf("%q is %d, reply %q", text, n, c.Out)
		}
	}
	for text, want := range map[string]uint64{"0": 0, "": 0, "-1": math.MaxUint64, "18446744073709551615": math.MaxUint64} {
		c := newCall(spec.ReadOnly, "SCAN", text)
		if n, ok := c.ArgCursor(1); !ok || n != want {
			t.Errorf("cursor %s is %d, %v", text, n, ok)
		}
	}
	for _, text := range []string{"x", "18446744073709551616", "1 ", "0x1", "1_0"} {
		c := newCall(spec.ReadOnly, "SCAN", text)
		if n, ok := c.ArgCursor(1); ok || string(c.Out) != "-"+msgCursor+"\r\n" {
			t.Errorf("cursor %q is %d, reply %q", text, n, c.Out)
		}
	}
}

// GetString accepts both representations of a string and an absent key, and replies with an error
// for any other type.
func TestGetString(t *testing.T) {
	c := newCall(spec.ReadOnly)
	c.Create([]byte("number"), value.NewString([]byte("1")))
	c.Create([]byte("text"), value.NewString([]byte("x")))
	c.Create([]byte("hash"), value.NewHash())
	for key, want := range map[string]struct{ found, ok bool }{
		"number": {true, true}, "text": {true, true}, "absent": {false, true}, "hash": {false, false},
	} {
		c.Out = nil
		ent, ok := c.GetString([]byte(key))
		if (ent != nil) != want.found || ok != want.ok || ok != (len(c.Out) == 0) {
			t.Errorf("%s: %v, %v, reply %q", key, ent, ok, c.Out)
		}
	}
}

// AddFloat returns the sum or replies with an error. "old" is the error text for an invalid old
// value.
func TestAddFloat(t *testing.T) {
	for _, test := range []struct{ old, delta, sum, reply string }{
		{"1", "0.5", "1.5", ""},
		{"", "2", "", "-old\r\n"}, // an empty old value is not a number
		{"none", "2", "2", ""},    // there is no old value
		{"x", "1", "", "-old\r\n"},
		{"1", "x", "", "-" + msgNotFloat + "\r\n"},
		{"1", "1e999999999", "", "-" + msgNotFloat + "\r\n"},
		{"inf", "1", "", "-" + msgNaN + "\r\n"},
		{"1", strings.Repeat("9", 6000), "", "-" + msgNotFloat + "\r\n"},
	} {
		c := newCall(spec.Write)
		old := []byte(test.old)
		if test.old == "none" {
			old = nil
		}
		sum, ok := c.AddFloat(old, []byte(test.delta), "old")
		if string(sum) != test.sum || ok != (test.reply == "") || string(c.Out) != test.reply {
			t.Errorf("%.20s + %.20s: %q, %v, reply %q", test.old, test.delta, sum, ok, c.Out)
		}
	}
}

// isWord ignores the case of ASCII letters, and of nothing else.
func TestIsWord(t *testing.T) {
	for _, test := range []struct {
		text, word string
		same       bool
	}{
		{"COUNT", "COUNT", true},
		{"count", "COUNT", true},
		{"CoUnT", "COUNT", true},
		{"", "", true},
		{"COUN", "COUNT", false},
		{"COUNTS", "COUNT", false},
		{"CO\x00NT", "COUNT", false},
		{"{", "[", false},
		{"ſ", "S", false},
	} {
		if isWord([]byte(test.text), test.word) != test.same {
			t.Errorf("%q and %s: %v", test.text, test.word, !test.same)
		}
	}
}

// Each row has the options of SCAN 0, followed by the expected COUNT, MATCH and TYPE, or by the
// expected error.
func TestParseScan(t *testing.T) {
	for _, test := range []struct {
		words string
		count int
		match string
		kind  string
		fail  string
	}{
		{"", 10, "", "", ""},
		{"COUNT 1", 1, "", "", ""},
		{"count 7 match a* type HASH", 7, "a*", "hash", ""},
		{"COUNT 5 COUNT 6 MATCH x MATCH y", 6, "y", "", ""}, // the last one counts, as in Redis
		{"MATCH *", 10, "", "", ""},
		{"COUNT 9223372036854775807", 1 << 20, "", "", ""},
		{"COUNT 0", 0, "", "", msgSyntax},
		{"COUNT -9223372036854775808", 0, "", "", msgSyntax},
		{"COUNT x", 0, "", "", msgNotInteger},
		{"COUNT", 0, "", "", msgSyntax},
		{"MATCH", 0, "", "", msgSyntax},
		{"TYPE", 0, "", "", msgSyntax},
		{"COUNTS 5", 0, "", "", msgSyntax},
		{"COUNT 5 MATCH", 0, "", "", msgSyntax},
	} {
		c := newCall(spec.ReadOnly, strings.Fields("SCAN 0 "+test.words)...)
		o, ok := c.parseScan(2, true /* withType */)
		if test.fail != "" {
			if ok || string(c.Out) != "-"+test.fail+"\r\n" {
				t.Errorf("%s: %+v, reply %q", test.words, o, c.Out)
			}
			continue
		}
		if !ok || o.Count != test.count || string(o.Match) != test.match || string(o.Type) != test.kind || len(c.Out) > 0 {
			t.Errorf("%s: %+v, %v, reply %q", test.words, o, ok, c.Out)
		}
	}
	c := newCall(spec.ReadOnly, "HSCAN", "k", "0", "TYPE", "hash")
	if _, ok := c.parseScan(3, false /* withType */); ok {
		t.Error("HSCAN accepts TYPE")
	}
	c = newCall(spec.ReadOnly, "SCAN", "0", "TYPE", "HASH")
	if _, ok := c.parseScan(2, true /* withType */); !ok || string(c.Args[3]) != "HASH" {
		t.Errorf("parseScan changed the argument to %q", c.Args[3])
	}
}

// Each row has options of SCAN, and whether they select the string a1 and the hash b1.
func TestScanOptionsSelectKeys(t *testing.T) {
	c := newCall(spec.Write)
	text, hash := c.Create([]byte("a1"), value.NewString([]byte("x"))), c.Create([]byte("b1"), value.NewHash())
	for _, test := range []struct {
		o          scanOptions
		text, hash bool
	}{
		{scanOptions{}, true, true},
		{scanOptions{Match: []byte("a*")}, true, false},
		{scanOptions{Type: []byte("hash")}, false, true},
		{scanOptions{Type: []byte("string"), Match: []byte("?1")}, true, false},
		{scanOptions{Type: []byte("stream")}, false, false},
		{scanOptions{Match: []byte("")}, false, false},
	} {
		if test.o.selects(&Call{}, text) != test.text || test.o.selects(&Call{}, hash) != test.hash {
			t.Errorf("%+v: %v %v", test.o, test.o.selects(&Call{}, text), test.o.selects(&Call{}, hash))
		}
	}
}

// FuzzParseScan checks that any options are either accepted, with values in range, or refused with
// exactly one error.
func FuzzParseScan(f *testing.F) {
	f.Add("COUNT 5 MATCH a* TYPE string")
	f.Add("count -1")
	f.Add("MATCH")
	f.Fuzz(func(t *testing.T, text string) {
		c := newCall(spec.ReadOnly, strings.Split("SCAN 0 "+text, " ")...)
		o, ok := c.parseScan(2, true /* withType */)
		if ok && (o.Count < 1 || o.Count > 1<<20 || len(c.Out) > 0) {
			t.Errorf("%q: %+v, reply %q", text, o, c.Out)
		}
		if !ok && (len(c.Out) < 3 || bytes.Count(c.Out, []byte("\r\n")) != 1) {
			t.Errorf("%q: refused with %q", text, c.Out)
		}
		n, ok := (&Call{Args: [][]byte{[]byte(text)}}).ArgCursor(0) // may have a sign, as for C's strtoul
		if digits := strings.TrimLeft(strings.TrimPrefix(text, "+"), "0"); ok && n != 0 && text[0] != '-' && strconv.FormatUint(n, 10) != digits {
			t.Errorf("cursor %q is %d", text, n)
		}
	})
}
