//go:build e2e

package engine

import (
	"strings"
	"testing"
)

// sharedLibrary has functions that share variables, and functions that fail in various ways.
const sharedLibrary = `#!lua name=lib
local version = redis.REDIS_VERSION_NUM
local names = {'a', 'b'}
local function add(a, b) return a + b end
local function args(keys, args) return {#keys, #args, keys[1], args[1]} end
redis.log(redis.LOG_NOTICE, 'loaded')
redis.register_function('args', args)
redis.register_function{function_name='sum', callback=function(k, a) return add(a[1], a[2]) end, flags={'no-writes'}, description='adds'}
redis.register_function{function_name='set', callback=function(k, a) return redis.call('SET', k[1], a[1]) end, flags={'allow-oom', 'ALLOW-STALE'}}
redis.register_function{Function_Name='get', callback=function(k, a) return redis.call('GET', k[1]) end, flags={'no-writes', 'no-cluster', 'allow-cross-slot-keys'}, description=''}
redis.register_function('fails', function() error('why') end)
redis.register_function('failsWithCode', function() error({err='CODE why'}) end)
redis.register_function('unknown', function() return redis.call('nosuch') end)
redis.register_function('global', function() x = 1 end)
redis.register_function('noKEYS', function() return KEYS end)
redis.register_function('late', function() return redis.register_function('x', function() end) end)
redis.register_function('api', function() local t = {} for k in pairs(redis) do t[#t + 1] = k end table.sort(t) return t end)
redis.register_function('globals', function() local t = {} for k in pairs(_G) do t[#t + 1] = k end table.sort(t) return t end)
redis.register_function('version', function() return {version, #names, _G.redis == redis} end)
redis.register_function('resp3', function() redis.setresp(3) return redis.call('HGETALL', 'none') end)
`

// TestFunctionsLikeRedis runs the same calls, in order, on the engine and on a real Redis, and
// requires identical replies. The groups are: calling functions, loading invalid libraries, and
// managing libraries.
func TestFunctionsLikeRedis(t *testing.T) {
	server := startRedis(t)
	e := New(Options{})
	lib := func(body string) []string { return []string{"FUNCTION", "LOAD", "#!lua name=other\n" + body} } // loads a library with this code
	const fn = "redis.register_function"
	calls := [][]string{
		{"FUNCTION", "LOAD", sharedLibrary},
		{"FUNCTION", "LOAD", sharedLibrary},
		{"FUNCTION", "LOAD", "replace", sharedLibrary},
		{"FUNCTION", "LOAD", "x", sharedLibrary},
		{"FUNCTION", "LOAD", "REPLACE"},
		{"FCALL", "args", "1", "k", "a"},
		{"FCALL", "args", "0"},
		{"FCALL", "args", "1"},
		{"FCALL", "args", "-1"},
		{"FCALL", "args", "x"},
		{"FCALL", "ARGS", "x"},
		{"FCALL", "sum", "0", "1", "2"},
		{"FCALL_RO", "sum", "0", "1", "2"},
		{"FCALL", "sum", "0", "1"},
		{"FCALL_RO", "args", "0"},
		{"FCALL", "set", "1", "k", "v"},
		{"FCALL_RO", "set", "1", "k", "v"},
		{"FCALL_RO", "get", "1", "k"},
		{"FCALL", "get", "1", "k"},
		{"FCALL", "fails", "0"},
		{"FCALL", "failsWithCode", "0"},
		{"FCALL", "unknown", "0"},
		{"FCALL", "global", "0"},
		{"FCALL", "noKEYS", "0"},
		{"FCALL", "late", "0"},
		{"FCALL", "api", "0"},
		{"FCALL", "globals", "0"},
		{"FCALL", "version", "0"},
		{"FCALL", "resp3", "0"},
		{"EVAL", "return redis.call('FCALL', 'args', 0)", "0"},
		{"EVAL", "return redis.register_function('x', function() end)", "0"},

		{"FUNCTION", "LOAD", "return 1"},
		{"FUNCTION", "LOAD", "#!lua name=x"},
		{"FUNCTION", "LOAD", "#!lua\nreturn 1"},
		{"FUNCTION", "LOAD", "#!js name=x\nreturn 1"},
		{"FUNCTION", "LOAD", "#! name=x\nreturn 1"},
		{"FUNCTION", "LOAD", "#!lua name=x name=y\nreturn 1"},
		{"FUNCTION", "LOAD", "#!lua name=x flags=y\nreturn 1"},
		{"FUNCTION", "LOAD", "#!lua name=x name\nreturn 1"},
		{"FUNCTION", "LOAD", "#!lua name=x-y\nreturn 1"},
		{"FUNCTION", "LOAD", "#!lua name=\nreturn 1"},
		{"FUNCTION", "LOAD", "#!lua name=\"x\nreturn 1"},
		{"FUNCTION", "LOAD", "#!LUA NAME='quoted'\n" + fn + "('quoted', function() return 1 end)"},
		{"FUNCTION", "DELETE", "quoted"},
		lib(""),
		lib("return 1 +"),
		lib("x = 1"),
		lib("redis.x = 1"),
		lib("redis.call('GET', 'x')"),
		lib("redis.pcall('GET', 'x')"),
		lib("redis.setresp(3)"),
		lib("return math.random()"),
		lib("getmetatable(redis)"),
		lib("while true do end"),
		lib(fn + "('args', function() end)"),
		lib(fn + "('x', function() end) " + fn + "('x', function() end)"),
		lib(fn + "()"),
		lib(fn + "(1, 2, 3)"),
		lib(fn + "(1)"),
		lib(fn + "({}, 1)"),
		lib(fn + "('x', 1)"),
		lib(fn + "('x y', function() end)"),
		lib(fn + "{}"),
		lib(fn + "{function_name='x'}"),
		lib(fn + "{callback=function() end}"),
		lib(fn + "{function_name={}}"),
		lib(fn + "{description={}}"),
		lib(fn + "{callback=1}"),
		lib(fn + "{flags=1}"),
		lib(fn + "{flags={'x'}}"),
		lib(fn + "{flags={{}}}"),
		lib(fn + "{x=1}"),
		lib(fn + "{[redis]=1}"),
		lib(fn + "{1}"),
		lib(fn + "(1, function() return 'one' end)"),
		{"FCALL", "1", "0"},

		{"FUNCTION", "LIST", "LIBRARYNAME", "OTH*", "WITHCODE"},
		{"FUNCTION", "LIST", "LIBRARYNAME", "x"},
		{"FUNCTION", "DELETE", "Other"},
		{"FUNCTION", "DELETE", "other"},
		{"FUNCTION", "DELETE", "other"},
		{"FCALL", "1", "0"},
		{"FLUSHALL"},
		{"FCALL", "version", "0"},
		{"FUNCTION", "RESTORE", "x"},
		{"FUNCTION", "RESTORE", "x", "y"},
		{"FUNCTION", "RESTORE", "x", "y", "z"},
		{"FUNCTION", "FLUSH", "x"},
		{"FUNCTION", "FLUSH", "x", "y"},
		{"FUNCTION", "FLUSH", "async"},
		{"FUNCTION", "LIST"},
		{"FCALL", "version", "0"},
	}
	for _, words := range calls {
		got := applyAtMillis(e, 1_000_000, words...)
		if want := server.do(t, words...); got != want {
			t.Errorf("%q\n got %.300q\nwant %.300q", words, got, want)
		}
	}
}

// TestFunctionsMoveToRedisAndBack transfers libraries in the format of FUNCTION DUMP.
func TestFunctionsMoveToRedisAndBack(t *testing.T) {
	server := startRedis(t)
	e := New(Options{})
	ours := func(words ...string) string { return apply(e, 1_000_000, resp3, 0 /* db */, words...) }
	bulk := func(reply string) string {
		_, rest, _ := strings.Cut(reply, "\r\n")
		return strings.TrimSuffix(rest, "\r\n")
	}
	one := "#!lua name=one\nredis.register_function{function_name='one', callback=function() return 1 end, flags={'no-writes'}, description='d'}"
	two := strings.Replace(strings.ReplaceAll(one, "one", "two"), "return 1", "return 2", 1)
	server.do(t, "HELLO", "3")
	for _, f := range []func(...string) string{ours, func(words ...string) string { return server.do(t, words...) }} {
		if got := f("FUNCTION", "RESTORE", bulk(ours("FUNCTION", "DUMP"))); got != "+OK\r\n" {
			t.Errorf("a dump without functions: %q", got)
		}
	}
	ours("FUNCTION", "LOAD", one)
	dump := bulk(ours("FUNCTION", "DUMP"))
	server.do(t, "FUNCTION", "LOAD", two)
	for i, policy := range []string{"", "", "REPLACE", "FLUSH"} {
		words := []string{"FUNCTION", "RESTORE", dump}
		if policy != "" {
			words = append(words, policy)
		}
		got, want := server.do(t, words...), "+OK\r\n"
		if i == 1 { // the second restore without a policy
			want = "-ERR Library one already exists\r\n"
		}
		if got != want {
			t.Errorf("%s: %q", policy, got)
		}
	}
	if got, want := server.do(t, "FUNCTION", "LIST", "WITHCODE"), ours("FUNCTION", "LIST", "WITHCODE"); got != want {
		t.Errorf("Redis lists %q\nthe engine lists %q", got, want)
	}
	server.do(t, "FUNCTION", "LOAD", two)
	dump = bulk(server.do(t, "FUNCTION", "DUMP"))
	// Each pair is a policy of FUNCTION RESTORE and the expected reply.
	for _, c := range [][2]string{{"", "-ERR Library one already exists\r\n"}, {"REPLACE", "+OK\r\n"}, {"FLUSH", "+OK\r\n"}} {
		words := []string{"FUNCTION", "RESTORE", dump}
		if c[0] != "" {
			words = append(words, c[0])
		}
		if got := ours(words...); got != c[1] {
			t.Errorf("%q: %q", c[0], got)
		}
		if got := ours("FCALL", "two", "0"); c[0] != "" && got != ":2\r\n" {
			t.Errorf("%q: %q", c[0], got)
		}
	}
	clash := strings.Replace(two, "name=two", "name=clash", 1)
	ours("FUNCTION", "DELETE", "two")
	ours("FUNCTION", "LOAD", clash)
	if got := ours("FUNCTION", "RESTORE", dump, "REPLACE"); got != "-ERR Function two already exists\r\n" {
		t.Errorf("%q", got)
	}
	if got := ours("FCALL", "one", "0") + ours("FCALL", "two", "0"); got != ":1\r\n:2\r\n" {
		t.Errorf("after a failed RESTORE: %q", got)
	}
}
