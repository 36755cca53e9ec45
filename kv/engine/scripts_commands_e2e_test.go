//go:build e2e

package engine

import (
	"fmt"
	"strings"
	"testing"

	"pingd/kv/lua"
)

// TestScriptCommandsLikeRedis compares EVAL and related commands with a real Redis: flags, the
// script cache, and the effects of a script that fails.
func TestScriptCommandsLikeRedis(t *testing.T) {
	server := startRedis(t)
	const broken, good = "return 1 +", "return {KEYS[1], ARGV[1]}"
	sum := func(source string) string { return lua.Sum([]byte(source)) }
	e := New(Options{})
	for _, words := range [][]string{
		{"EVAL", "return 1", "x"},
		{"EVAL", "return 1", "-1"},
		{"EVAL", "return 1", "1"},
		{"EVAL", broken, "0"},
		{"SCRIPT", "EXISTS", sum(broken)},
		{"EVALSHA", sum(broken), "0"},
		{"SCRIPT", "LOAD", broken},
		{"EVALSHA", sum(good), "1", "k", "a"},
		{"EVAL", good, "1", "k", "a"},
		{"EVALSHA", sum(good), "1", "k", "a"},
		{"EVALSHA_RO", strings.ToUpper(sum(good)), "1", "k", "a"},
		{"EVALSHA", "short", "0"},
		{"SCRIPT", "FLUSH"},
		{"EVALSHA", sum(good), "1", "k", "a"},
		{"SCRIPT", "LOAD", good},
		{"SCRIPT", "EXISTS", sum(good), "x"},
		{"EVAL", "redis.call('SET', 'kept', 1) redis.call('INCR', 'kept') error('later')", "0"},
		{"GET", "kept"},
		{"EVAL", "redis.call('SET', 'kept', 'x') redis.call('INCR', 'kept') redis.call('SET', 'not', 1)", "0"},
		{"MGET", "kept", "not"},
		{"EVAL_RO", "return redis.call('SET', 'a', 1)", "0"},
		{"EVAL_RO", "return redis.pcall('SET', 'a', 1)", "0"},
		{"EVAL_RO", "return redis.call('GET', 'kept')", "0"},
		{"EVAL", "#!lua\nreturn 1", "0"},
		{"EVAL", "#!lua\nreturn redis.call('SET', 'a', 1)", "0"},
		{"EVAL_RO", "#!lua\nreturn 1", "0"},
		{"EVAL_RO", "#!lua flags=no-writes\nreturn 1", "0"},
		{"EVAL", "#!lua flags=no-writes\nreturn redis.call('SET', 'a', 1)", "0"},
		{"EVAL", "#!lua flags=no-writes,allow-oom\nreturn redis.call('GET', 'kept')", "0"},
		{"EVAL", "#!lua flags=allow-stale,no-cluster,allow-cross-slot-keys\nreturn 1", "0"},
		{"EVAL", "#!lua flags=\nreturn 1", "0"},
		{"EVAL", "#!lua flags=foo\nreturn 1", "0"},
		{"EVAL", "#!lua name=x\nreturn 1", "0"},
		{"EVAL", "#!lua x\nreturn 1", "0"},
		{"EVAL", "#!js\nreturn 1", "0"},
		{"EVAL", "#!lua", "0"},
		{"EVAL", "#!lua\n\nerror('third line')", "0"},
		{"SCRIPT", "LOAD", "#!js\nreturn 1"},
		{"SCRIPT", "FLUSH", "now"},
		{"EVAL", "return redis.call('EVAL', 'return 1', 0)", "0"},
		{"EVAL", "return redis.call('SCRIPT', 'FLUSH')", "0"},
		{"EVAL", "return redis.call('CONFIG', 'GET', 'x')", "0"},
		{"EVAL", "return redis.call('WATCH', 'x')", "0"},
		{"EVAL", "return redis.call('BLPOP', 'none', 0)", "0"},
		{"EVAL", "return redis.call('OBJECT', 'nosuch', 'x')", "0"},
		{"EVAL", "return redis.call('OBJECT')", "0"},
		{"EVAL", "return redis.call('SELECT', 99)", "0"},
		{"EVAL", "", "0"},
		{"EVAL", "return redis.call('SET', 'f', 0.1) and redis.call('GET', 'f')", "0"},
		{"EVAL", "return {redis.call('INCRBY', 'big', '9007199254740993'), redis.call('GET', 'big')}", "0"},
		{"EVAL", "return 9007199254740993", "0"},
		{"EVAL", "return {1e100, -1e100, 0/0}", "0"},
	} {
		got := applyAtMillis(e, 1_000_000, words...)
		if want := server.do(t, words...); got != want {
			t.Errorf("%q\n got %.300q\nwant %.300q", words, got, want)
		}
	}
}

// TestScriptRepliesLikeRedis compares how the results of a script are converted to replies, in
// RESP2 and RESP3.
func TestScriptRepliesLikeRedis(t *testing.T) {
	server := startRedis(t)
	server.do(t, "DEBUG", "SET-DISABLE-DENY-SCRIPTS", "1")
	e := New(Options{})
	for _, proto := range []uint8{2, 3} {
		server.do(t, "HELLO", fmt.Sprint(proto))
		for _, body := range []string{
			"redis.call('DEBUG', 'PROTOCOL', 'string')",
			"redis.call('DEBUG', 'PROTOCOL', 'integer')",
			"redis.call('DEBUG', 'PROTOCOL', 'double')",
			"redis.call('DEBUG', 'PROTOCOL', 'bignum')",
			"redis.call('DEBUG', 'PROTOCOL', 'null')",
			"redis.call('DEBUG', 'PROTOCOL', 'array')",
			"redis.call('DEBUG', 'PROTOCOL', 'verbatim')",
			"redis.call('DEBUG', 'PROTOCOL', 'attrib')",
			"redis.call('DEBUG', 'PROTOCOL', 'true')",
			"redis.call('DEBUG', 'PROTOCOL', 'false')",
			"redis.pcall('DEBUG', 'PROTOCOL', 'nosuch')",
			"{big_number='1234567890123456789012'}",
			"{big_number='1\\r\\n2'}",
			"{big_number=12}",
			"{verbatim_string={format='txt', string='a text'}}",
			"{verbatim_string={format='m', string='a\\r\\ntext'}}",
			"{verbatim_string={format='markdown', string=''}}",
			"{verbatim_string={format='txt'}}",
			"{verbatim_string='x', 1}",
			"{double=3.25}",
			"{double='3.25'}",
			"{map={a=1}}",
			"{set={a=true}}",
			"{set={[{big_number='1'}]=true}}",
			"{big_number='1', map={a=1}, set={b=1}}",
			"{double=1, big_number='2'}",
			"{ok='fine\\n', double=1}",
			"{err='BAD', ok='fine'}",
			"{err='-BAD news'}",
			"{err=1}",
			"{true, false, 1.5, 'x'}",
			"{1, nil, 3}",
			"{{}, {{}}, redis}",
			"cjson.null",
			"tostring",
		} {
			for _, setup := range []string{"", "redis.setresp(3) "} {
				words := []string{"EVAL", setup + "return " + body, "0"}
				got := apply(e, 1_000_000, proto, 0 /* db */, words...)
				if want := server.do(t, words...); got != want {
					t.Errorf("RESP%d %q\n got %.300q\nwant %.300q", proto, words[1], got, want)
				}
			}
		}
	}
}
