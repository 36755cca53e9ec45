package engine

import (
	"strings"
	"testing"

	"pingd/kv/spec"
)

// TestScriptsFindNoCommandOfAHigherLevel checks that a script gets the same error from releases
// that know a command and from releases that do not. LPUSH is newer than log format version 2.
func TestScriptsFindNoCommandOfAHigherLevel(t *testing.T) {
	h := scriptHost{call: &Call{Level: 2}}
	refuse := func(words ...string) string { return h.checkCommand(spec.Find(args(words...)), args(words...)) }
	if known, unknown := refuse("LPUSH", "l", "x"), refuse("NOSUCH", "l", "x"); known != unknown || known == "" {
		t.Errorf("%q, for an unknown command %q", known, unknown)
	}
}

// Entries from an earlier release keep their original effect. Each script has its expected reply in
// log format versions 3 and 4.
func TestOldEntriesKeepTheirParser(t *testing.T) {
	for source, want := range map[string][2]string{
		"local goto = 1 return goto": {"-ERR Error compiling script", ":1\r\n"},
		"return 1;;":                 {"-ERR Error compiling script", "-ERR Error compiling script"},
		"local a = 1;; return a":     {":1\r\n", "-ERR Error compiling script"},
		"local function f(...) return arg.n end return f(1)":            {"-ERR user_script:1: Script attempted", ":1\r\n"},
		"#!lua flags=no-writes\nreturn redis.call('publish', 'a', 'b')": {":0\r\n", "-ERR Write commands are not allowed"},
	} {
		for i, level := range []uint8{3, 4} {
			var out Replies
			New(Options{}).Apply(Stamp{UnixMilli: 1, Level: level}, []Command{{Proto: 2, Args: args("EVAL", source, "0")}}, &out)
			if !strings.HasPrefix(string(out.Buf), want[i]) {
				t.Errorf("level %d, %q: %q", level, source, out.Buf)
			}
		}
	}
	var out Replies
	repeated := Command{Proto: 2, Args: args("SET", "k", "v", "EX", "10", "EX", "20")}
	New(Options{}).Apply(Stamp{UnixMilli: 1, Level: 3}, []Command{repeated}, &out)
	if string(out.Buf) != "-ERR syntax error\r\n" || LevelWanted([]Command{repeated}) != repeatedExpiryLevel {
		t.Errorf("SET with a repeated expiry in an old entry: %q", out.Buf)
	}
	if got := LevelWanted([]Command{{Txn: &Txn{Cmds: []Command{{Args: args("ONCE", "t", "9", "EVALSHA", "x", "0")}}}}}); got != spec.Level {
		t.Errorf("a script within ONCE and a transaction wants log format version %d", got)
	}
}
