package engine

import (
	"fmt"
	"math/rand"
	"strconv"
	"strings"
	"testing"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// commandRunner runs commands on a store of its own, through a Call and without an Engine.
type commandRunner struct {
	t      *testing.T
	call   Call
	events []Event
}

func newCommandRunner(t *testing.T) *commandRunner {
	s := &commandRunner{t: t, call: Call{Store: keyspace.New(0), Now: 1000, Writes: true, Level: spec.Level, Writer: resp.Writer{Proto: 2}, implementations: implementations}}
	s.call.Events = &s.events
	return s
}

// do runs a command as the engine does and returns its reply.
func (s *commandRunner) do(words ...string) string {
	s.t.Helper()
	s.call.Out = nil
	s.call.Begin(maxReply)
	s.call.Execute(args(words...))
	return string(s.call.Out)
}

// fill adds fields f<from> to f<to-1>.
func (s *commandRunner) fill(key string, from, to int) {
	for i := from; i < to; i++ {
		s.do("HSET", key, "f"+strconv.Itoa(i), "v"+strconv.Itoa(i))
	}
}

// bulkStrings returns the strings of a reply without their headers.
func bulkStrings(reply string) (out []string) {
	words := strings.Split(reply, "\r\n")
	for i, w := range words {
		if i > 0 && strings.HasPrefix(words[i-1], "$") {
			out = append(out, w)
		}
	}
	return out
}

// Of the hash commands, exactly those that are marked as writing change the data. None of them
// changes a key of another type.
func TestHashCommands(t *testing.T) {
	const wrongType = "-" + msgWrongType + "\r\n"
	extraArgs := map[string][]string{
		"hdel": {"f1"}, "hexists": {"f1"}, "hget": {"f1"}, "hincrby": {"n", "1"}, "hincrbyfloat": {"n", "1"},
		"hmget": {"f1"}, "hmset": {"f1", "x"}, "hscan": {"0"}, "hset": {"f1", "x"}, "hsetnx": {"new", "x"}, "hstrlen": {"f1"},
	}
	for name := range hashCommands {
		words := append([]string{name, "h"}, extraArgs[name]...)
		cmd := spec.Named(name)
		writes := cmd.Writes()
		if first, _, _ := cmd.Range(); cmd.Is(spec.ReadOnly) == writes || cmd.Group != "hash" || first != 1 {
			t.Errorf("%+v", cmd)
		}
		s := newCommandRunner(t)
		s.fill("h", 0, 3)
		before := s.call.Store.Digest()
		if reply := s.do(words...); reply[0] == '-' {
			t.Errorf("%q: %s", words, reply)
		}
		if changed := s.call.Store.Digest() != before; changed != writes {
			t.Errorf("%q: changed %v", words, changed)
		}
		words[1] = "string"
		s.call.Create([]byte("string"), value.NewString([]byte("x")))
		before, s.events = s.call.Store.Digest(), nil
		if reply := s.do(words...); reply != wrongType {
			t.Errorf("%q of a string: %q", words, reply)
		}
		if s.call.Store.Digest() != before || len(s.events) > 0 {
			t.Errorf("%q of a string changed something, events %v", words, s.events)
		}
	}
}

// Calls with wrong arguments change nothing.
func TestRefusedHashCommandChangesNothing(t *testing.T) {
	for command, want := range map[string]string{
		"HSET h a":                "-ERR wrong number of arguments for 'hset' command\r\n",
		"HSET h a 1 b":            "-ERR wrong number of arguments for 'hset' command\r\n",
		"HMSET h a 1 b":           "-ERR wrong number of arguments for 'hmset' command\r\n",
		"HINCRBY h max 1":         "-" + msgOverflow + "\r\n",
		"HINCRBY h min -1":        "-" + msgOverflow + "\r\n",
		"HINCRBY h word 1":        "-ERR hash value is not an integer\r\n",
		"HINCRBY h max x":         "-" + msgNotInteger + "\r\n",
		"HINCRBY h new +1":        "-" + msgNotInteger + "\r\n",
		"HINCRBY h new 01":        "-" + msgNotInteger + "\r\n",
		"HINCRBYFLOAT h word 1":   "-ERR hash value is not a float\r\n",
		"HINCRBYFLOAT h new nan":  "-" + msgNotFloat + "\r\n",
		"HINCRBYFLOAT h new -inf": "-ERR value is NaN or Infinity\r\n",
		"HINCRBYFLOAT no x y":     "-" + msgNotFloat + "\r\n",
		"HSETNX h word 1":         ":0\r\n",
		"HDEL h a b c":            ":0\r\n",
		"HDEL no a":               ":0\r\n",
	} {
		words := strings.Fields(command)
		s := newCommandRunner(t)
		s.do("HSET", "h", "max", "9223372036854775807", "min", "-9223372036854775808", "word", "x")
		before := s.call.Store.Digest()
		s.events = nil
		if command == "HSET h a" {
			words = append(words, "1", "b") // the fewest arguments that the arity allows
		}
		if got := s.do(words...); got != want {
			t.Errorf("%s: %q, want %q", command, got, want)
		}
		if s.call.Store.Digest() != before || len(s.events) > 0 || s.call.Store.Size(0) != 1 {
			t.Errorf("%s changed something, events %v", command, s.events)
		}
	}
}

// TestHIncrByAtIntegerLimits checks sums at the limits of 64 bits.
func TestHIncrByAtIntegerLimits(t *testing.T) {
	for _, test := range []struct{ old, delta, want string }{
		{"9223372036854775806", "1", ":9223372036854775807\r\n"},
		{"-9223372036854775807", "-1", ":-9223372036854775808\r\n"},
		{"9223372036854775807", "-9223372036854775808", ":-1\r\n"},
		{"-9223372036854775808", "9223372036854775807", ":-1\r\n"},
		{"-9223372036854775808", "0", ":-9223372036854775808\r\n"},
		{"1", "-9223372036854775808", ":-9223372036854775807\r\n"},
		{"0", "-9223372036854775808", ":-9223372036854775808\r\n"},
		{"-1", "-9223372036854775808", "-" + msgOverflow + "\r\n"},
		{"1", "9223372036854775807", "-" + msgOverflow + "\r\n"},
	} {
		s := newCommandRunner(t)
		s.do("HSET", "h", "n", test.old)
		if got := s.do("HINCRBY", "h", "n", test.delta); got != test.want {
			t.Errorf("%s + %s: %q, want %q", test.old, test.delta, got, test.want)
		}
	}
}

// TestHashAgainstGoMap compares random commands with a Go map. It checks replies, order and the
// count of memory, also across the conversion from the packed form to a hash table.
func TestHashAgainstGoMap(t *testing.T) {
	for seed := range int64(4) {
		r := rand.New(rand.NewSource(seed))
		s, model := newCommandRunner(t), map[string]string{}
		for step := range 3000 {
			f := "f" + strconv.Itoa(r.Intn(60+step/10)) // eventually exceeds 128 fields
			if r.Intn(200) == 0 {
				f = strings.Repeat("long", 20)
			}
			old, had := model[f]
			var got, want string
			switch r.Intn(7) {
			case 0, 1, 2:
				v := strconv.Itoa(r.Intn(100))
				got, want = s.do("HSET", "h", f, v), ":1\r\n"
				if had {
					want = ":0\r\n"
				}
				model[f] = v
			case 3:
				got, want = s.do("HDEL", "h", f, "never", f), ":0\r\n"
				if had {
					want = ":1\r\n"
				}
				delete(model, f)
			case 4:
				got, want = s.do("HGET", "h", f), "$-1\r\n"
				if had {
					want = fmt.Sprintf("$%d\r\n%s\r\n", len(old), old)
				}
			case 5:
				n, _ := strconv.Atoi(old)
				got, want = s.do("HINCRBY", "h", f, "7"), fmt.Sprintf(":%d\r\n", n+7)
				model[f] = strconv.Itoa(n + 7)
			case 6:
				got, want = s.do("HLEN", "h"), fmt.Sprintf(":%d\r\n", len(model))
			}
			if got != want {
				t.Fatalf("seed %d, step %d, field %s: %q, want %q", seed, step, f, got, want)
			}
			if step%100 == 0 {
				s.compare(model)
			}
		}
		s.compare(model)
		if s.call.Store.Lookup(0, []byte("h")).Val.Encoding() != "hashtable" {
			t.Errorf("seed %d never produced a large hash", seed)
		}
		for f := range model {
			s.do("HDEL", "h", f)
		}
		if s.call.Store.Size(0) != 0 || s.call.Store.Bytes(0) != 0 {
			t.Errorf("seed %d: empty at the end, and %d keys with %d bytes are counted", seed, s.call.Store.Size(0), s.call.Store.Bytes(0))
		}
	}
}

// compare compares the complete hash h with a map.
func (s *commandRunner) compare(model map[string]string) {
	s.t.Helper()
	all := bulkStrings(s.do("HGETALL", "h"))
	keys, vals := bulkStrings(s.do("HKEYS", "h")), bulkStrings(s.do("HVALS", "h"))
	if len(all) != 2*len(model) || len(keys) != len(model) || len(vals) != len(model) {
		s.t.Fatalf("%d words, %d keys, %d values of %d fields", len(all), len(keys), len(vals), len(model))
	}
	for i, f := range keys {
		if all[2*i] != f || all[2*i+1] != vals[i] || model[f] != vals[i] {
			s.t.Fatalf("field %d is %s %s in HGETALL, %s in HKEYS, %s in HVALS, want %s", i, all[2*i], all[2*i+1], f, vals[i], model[f])
		}
	}
	if ent := s.call.Store.Lookup(0, []byte("h")); ent != nil {
		if got, want := s.call.Store.Bytes(0), ent.Size(); got != want {
			s.t.Fatalf("%d bytes counted, %d taken", got, want)
		}
	}
}

// TestHScanGuarantee checks the guarantee of Redis's SCAN: a field that exists from the first call
// to the last is returned at least once, whatever else changes.
func TestHScanGuarantee(t *testing.T) {
	for _, test := range []struct {
		name         string
		stay, first  int // the number of permanent fields, and the initial number of others
		churn, count int // churn is how many other fields change between two calls
	}{
		{"small", 50, 0, 0, 10},
		{"large", 2000, 0, 0, 10},
		{"others come and go", 500, 300, 40, 7},
		{"grows large on the way", 120, 8, 30, 1},
		{"all in one step", 1000, 0, 10, 100_000},
	} {
		s := newCommandRunner(t)
		r := rand.New(rand.NewSource(1))
		s.fill("h", 0, test.stay)
		for i := range test.first {
			s.do("HSET", "h", "other"+strconv.Itoa(i), "x")
		}
		seen, cursor, steps := map[string]bool{}, "0", 0
		for ; steps < 10_000; steps++ {
			words := bulkStrings(s.do("HSCAN", "h", cursor, "COUNT", strconv.Itoa(test.count)))
			for i := 1; i < len(words); i += 2 { // words has the cursor, and then names and values
				seen[words[i]] = true
			}
			cursor = words[0]
			if cursor == "0" {
				break
			}
			for range test.churn {
				s.do("HSET", "h", "other"+strconv.Itoa(r.Intn(1000)), "x")
				s.do("HDEL", "h", "other"+strconv.Itoa(r.Intn(1000)))
			}
		}
		if cursor != "0" {
			t.Errorf("%s: the scan has not finished after %d steps", test.name, steps)
		}
		for i := range test.stay {
			if !seen["f"+strconv.Itoa(i)] {
				t.Errorf("%s: f%d was never returned", test.name, i)
			}
		}
	}
}

// A scan from any cursor terminates, and returns only existing fields.
func TestHScanFromAnyCursor(t *testing.T) {
	s := newCommandRunner(t)
	s.fill("large", 0, 500)
	s.fill("small", 0, 5)
	for _, key := range []string{"large", "small", "none"} {
		for _, cursor := range []string{"1", "18446744073709551615", "9223372036854775808", "7777777"} {
			words := bulkStrings(s.do("HSCAN", key, cursor, "COUNT", "3"))
			for i := 1; i < len(words); i += 2 {
				if _, v, _ := strings.Cut(words[i], "f"); "v"+v != words[i+1] {
					t.Errorf("%s from %s: %s %s", key, cursor, words[i], words[i+1])
				}
			}
		}
	}
	// The reply has the cursor, and the names and values of the ten fields f409 to f499.
	if got := bulkStrings(s.do("HSCAN", "large", "0", "COUNT", "1000", "MATCH", "f4?9")); len(got) != 1+2*10 {
		t.Errorf("matched %q", got)
	}
}

// TestRandFieldCounts checks the largest and smallest counts.
func TestRandFieldCounts(t *testing.T) {
	s := newCommandRunner(t)
	s.fill("h", 0, 2)
	const outOfRange = "-ERR value is out of range\r\n"
	for words, want := range map[string]string{
		"h 0":                               "*0\r\n",
		"h -0":                              "-" + msgNotInteger + "\r\n",
		"h 9223372036854775808":             "-" + msgNotInteger + "\r\n",
		"h -9223372036854775808":            "-ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807\r\n",
		"h 4611686018427387904 WITHVALUES":  outOfRange,
		"h -4611686018427387904 WITHVALUES": outOfRange,
		"h 1 WITHVALUE":                     "-" + msgSyntax + "\r\n",
		"h 1 WITHVALUES x":                  "-" + msgSyntax + "\r\n",
		"none -1":                           "*0\r\n",
		"none -9223372036854775807":         "*0\r\n",
		"none x":                            "-" + msgNotInteger + "\r\n",
	} {
		if got := s.do(append([]string{"HRANDFIELD"}, strings.Fields(words)...)...); got != want {
			t.Errorf("%s: %q, want %q", words, got, want)
		}
	}
	if got := bulkStrings(s.do("HRANDFIELD", "h", "9223372036854775807")); len(got) != 2 {
		t.Errorf("the largest count: %q", got)
	}
	if got := bulkStrings(s.do("HRANDFIELD", "h", "-3", "withvalues")); len(got) != 6 || "v"+got[4][1:] != got[5] {
		t.Errorf("three pairs: %q", got)
	}
}

// Every field of a small and of a large hash is chosen with the same probability.
func TestRandFieldIsFair(t *testing.T) {
	for _, n := range []int{5, 200} {
		s := newCommandRunner(t)
		s.fill("h", 0, n)
		const each = 400 // the expected number of draws of each field
		drawn := map[string]int{}
		for _, f := range bulkStrings(s.do("HRANDFIELD", "h", strconv.Itoa(-each*n))) {
			drawn[f]++
		}
		for i := range n {
			f := "f" + strconv.Itoa(i)
			if drawn[f] < each/4 || drawn[f] > each*4 {
				t.Errorf("%d fields: %s was chosen %d times, on average %d", n, f, drawn[f], each)
			}
		}
	}
}
