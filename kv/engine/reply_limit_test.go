package engine

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine/dedup"
)

const (
	replyReadTooLarge  = "-ERR reply exceeds the limit of 512 MB: request less at once\r\n"
	replyWriteTooLarge = "-ERR command applied, but its reply exceeds the 512 MB limit of a batch\r\n"
	replyOnceNotKept   = "-ERR ONCE ran this command before, and its reply was too long to keep: it is not run again\r\n"
)

// newEngineWithLargeValues returns an engine with a large string, a hash with large values, and
// many keys with long names.
func newEngineWithLargeValues(t *testing.T) *Engine {
	t.Helper()
	e, large := New(Options{}), strings.Repeat("x", 50_000)
	for _, words := range [][]string{{"SET", "a", large}, {"HSET", "h", "f", large, "g", large}} {
		if got := applyAtMillis(e, 1000, words...); got[0] == '-' {
			t.Fatal(got)
		}
	}
	for i := range 2000 {
		applyAtMillis(e, 1000, "SET", fmt.Sprintf("key %050d", i), "1")
	}
	return e
}

// A small request that asks for the same large values many times must not exhaust the memory. For a
// write, that would happen on every node at once. These tests lower Replies.Limit from 512 MB to
// 80,000 bytes, which is enough for one value of 50,000 bytes but not for two.
func TestRepliesAreLimited(t *testing.T) {
	many := func(name string, key ...string) [][]byte {
		return args(append(append([]string{name}, key...), strings.Fields(strings.Repeat(" a f", testkit.Cases(20, 500)))...)...)
	}
	large := []Command{
		{Args: many("MGET")},
		{Args: many("HMGET", "h")},
		{Args: args("KEYS", "*")},
		{Args: args("HGETALL", "h")},
		{Args: args("HVALS", "h")},
		{Txn: &Txn{Cmds: []Command{{Args: many("MGET")}, {Args: args("STRLEN", "a")}}}},
	}
	for i := range large {
		e := newEngineWithLargeValues(t)
		out := Replies{Limit: 80_000}
		cmds := []Command{{Args: args("STRLEN", "a")}, large[i], {Args: args("STRLEN", "a")}}
		e.Read(1000, cmds, &out)
		if got, want := string(out.Buf), ":50000\r\n"+replyReadTooLarge+":50000\r\n"; got != want || !out.Cut || out.Len() != 3 {
			t.Errorf("read %d: %d replies, %.200q, cut %v", i, out.Len(), got, out.Cut)
		}
		out.Reset()
		e.Apply(Stamp{UnixMilli: 1000}, cmds, &out)
		if got, want := string(out.Buf), ":50000\r\n"+replyWriteTooLarge+":50000\r\n"; got != want || !out.Cut {
			t.Errorf("apply %d: %.200q, cut %v", i, got, out.Cut)
		}
		out = Replies{}
		e.Read(1000, cmds, &out)
		if out.Cut || out.At(1)[0] == '-' || len(out.At(1)) < 80_000 {
			t.Errorf("read %d with the default limit: %.200q", i, out.At(1))
		}
	}
}

// A reply that is too large does not affect small replies to other commands of the batch.
func TestOnlyLargeRepliesAreDropped(t *testing.T) {
	e := newEngineWithLargeValues(t)
	out := Replies{Limit: 80_000}
	e.Apply(Stamp{UnixMilli: 1000}, []Command{
		{Args: args("GETEX", "a", "EX", "10")},
		{Args: args("HMGET", "h", "f", "g")},
		{Args: args("GETSET", "a", "1")},
		{Args: args("INCR", "a")},
	}, &out)
	want := []string{"$50000", replyWriteTooLarge, "$50000", ":2\r\n"}
	for i, w := range want {
		if got := string(out.At(i)); !strings.HasPrefix(got, w) {
			t.Errorf("reply %d: %.100q, want %q", i, got, w)
		}
	}
}

// TestWorkIsLimited runs short commands that would otherwise block every node for minutes.
func TestWorkIsLimited(t *testing.T) {
	skipIfShort(t)
	e := New(Options{})
	members := []string{"SADD", "s"}
	scored := []string{"ZADD", "z"}
	for i := range 20_000 {
		members = append(members, fmt.Sprint("m", i))
		scored = append(scored, "1", fmt.Sprint("m", i))
	}
	applyAtMillis(e, 1000, members...)
	applyAtMillis(e, 1000, scored...)
	applyAtMillis(e, 1000, "SETRANGE", "text", "50000000", "x")
	many := func(words, key string) []string { return strings.Fields(words + strings.Repeat(" "+key, 1000)) }
	for _, words := range [][]string{
		many("SUNIONSTORE d", "s"),
		many("SUNION", "s"),
		many("SINTER", "s"),
		many("SDIFF", "s"),
		many("ZUNIONSTORE d 1000", "z"),
		many("ZINTERCARD 1000", "s"),
		many("BITOP AND d", "text"),
		many("SORT s BY nosort", "GET x*"),
		{"SRANDMEMBER", "s", "-2147483648"},
		{"ZRANDMEMBER", "z", "-2147483648", "WITHSCORES"},
	} {
		if got := applyAtMillis(e, 1000, words...); got[0] != '-' {
			t.Errorf("%.50q: %.100q", words, got)
		}
	}
	// A search in a long string quickly uses up most of a script's steps. The remaining steps must
	// be enough for a loop of cheap commands, but not for a loop of the commands under test.
	const prologue = "local s = string.rep('x', 32000) for i = 1, 19000 do s:find('y', 1, true) end "
	for command, tooMuch := range map[string]bool{
		"'DBSIZE'": false, "'SUNIONSTORE', 'd', 's', 's'": true, "'BITCOUNT', 'text'": true, "'SORT', 's', 'BY', 'nosort', 'STORE', 'd'": true,
	} {
		got := applyAtMillis(e, 1000, "EVAL", prologue+"for i = 1, 200 do redis.call("+command+") end", "0")
		if strings.Contains(got, "limit of steps") != tooMuch {
			t.Errorf("%s in a loop: %.200q", command, got)
		}
	}
}

// A script gets the complete replies of its commands, however large the earlier replies of the
// batch are.
func TestScriptsGetCompleteReplies(t *testing.T) {
	e := newEngineWithLargeValues(t)
	out := Replies{Limit: 80_000}
	e.Apply(Stamp{UnixMilli: 1000}, []Command{
		{Args: args("GETEX", "a")},
		{Args: args("EVAL", "local l = redis.call('MGET', 'a', 'a', 'a') return #l[1] + #l[2] + #l[3] + #redis.call('GET', 'a')", "0")},
	}, &out)
	if got := string(out.At(1)); got != ":200000\r\n" {
		t.Errorf("%.200q", got)
	}
}

// A command runs once per token even if its reply is too large to keep.
func TestOnceWithALargeReply(t *testing.T) {
	e := newEngineWithLargeValues(t)
	applyAtMillis(e, 1000, "SET", "huge", strings.Repeat("x", dedup.MaxReply))
	applyAtMillis(e, 1000, "ONCEINCR", "n", "60000", "visit")
	first := applyAtMillis(e, 1000, "ONCE", "whole", "5000", "GETSET", "huge", "other")
	if len(first) < dedup.MaxReply {
		t.Errorf("the first time: %.100q", first)
	}
	// This reply exceeds the limit of the batch.
	out := Replies{Limit: 80_000}
	cut := Command{Args: args("ONCE", "cut", "5000", "HMGET", "h", "f", "g")}
	e.Apply(Stamp{UnixMilli: 1000}, []Command{cut}, &out)
	if string(out.Buf) != replyWriteTooLarge {
		t.Errorf("cut: %.100q", out.Buf)
	}
	var snapshot bytes.Buffer
	frozen := e.Snapshot()
	defer frozen.Close()
	if _, err := frozen.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	restored := New(Options{})
	if err := restored.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}
	for name, e := range map[string]*Engine{"original": e, "restored": restored} {
		for _, step := range []struct{ command, reply string }{
			{"ONCE whole 5000 GETSET huge third", replyOnceNotKept},
			{"GET huge", "$5\r\nother\r\n"},
			{"ONCE cut 5000 HMGET h f g", replyOnceNotKept},
			{"ONCEINCR n 60000 visit", "*1\r\n:1\r\n"},
		} {
			if got := applyAtMillis(e, 1000, strings.Fields(step.command)...); got != step.reply {
				t.Errorf("%s: %s: got %.100q, want %q", name, step.command, got, step.reply)
			}
		}
	}
}

// A command with an endless reply must stop as soon as the reply is too large, because every node
// runs it.
func TestEndlessReplies(t *testing.T) {
	for _, endless := range []string{"HRANDFIELD h -9223372036854775807", "HRANDFIELD h -4000000000000000000 WITHVALUES"} {
		for proto := uint8(2); proto <= 3; proto++ {
			e := newEngineWithLargeValues(t)
			txn := Command{Proto: proto, Txn: &Txn{Cmds: []Command{
				{Proto: proto, Args: args("MGET", "a", "a", "a")}, {Proto: proto, Args: args(strings.Fields(endless)...)},
			}}}
			once := Command{Proto: proto, Args: args(append([]string{"ONCE", "token", "5000"}, strings.Fields(endless)...)...)}
			out := Replies{Limit: 80_000}
			e.Read(1000, []Command{txn}, &out)
			if string(out.Buf) != replyReadTooLarge {
				t.Errorf("read %s: %.100q", endless, out.Buf)
			}
			out = Replies{Limit: 80_000}
			e.Apply(Stamp{UnixMilli: 1000}, []Command{txn, once, {Args: args("STRLEN", "a")}}, &out)
			if got, want := string(out.Buf), replyWriteTooLarge+replyWriteTooLarge+":50000\r\n"; got != want {
				t.Errorf("apply %s: %.200q", endless, got)
			}
		}
	}
}
