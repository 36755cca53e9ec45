package lua

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/kv/resp"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixedHost is a host that gives the same reply to every command.
type fixedHost string

func (f fixedHost) Command([][]byte, uint8) ([]byte, Cost) { return []byte(f), Cost{} }

func (f fixedHost) Permits([][]byte) (yes, known bool) { return true, true }
func (f fixedHost) Stop(bool) bool                     { return false }

// run returns the RESP reply of a script that has no budget, only the runtime's default step limit.
// args become ARGV, and every command replies "x".
func run(r *Runtime, source string, args ...string) string {
	out := resp.Writer{Proto: resp.RESP2}
	call := Call{Source: []byte(source), Sum: Sum([]byte(source)), Host: fixedHost("$1\r\nx\r\n")}
	for _, a := range args {
		call.Args = append(call.Args, []byte(a))
	}
	r.Run(call, &out)
	return string(out.Out)
}

// TestNoScriptEscapesTheLimit runs scripts that would never end or would use all memory. Each must
// be aborted. Operations on large operands must succeed once, but exceed the limit in a loop that
// is far too short to do so by itself.
func TestNoScriptEscapesTheLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("a long computation in one goroutine")
	}
	r := New()
	// A lower limit makes the test faster: a hundredth of the real limit, or a tenth with the tag deep.
	r.defaultStepLimit = MaxSteps / testkit.Cases(100, 10)
	for name, source := range map[string]string{
		"loop":                  `while true do end`,
		"loop with pcall":       `while true do pcall(function() while true do end end) end`,
		"xpcall":                `while true do xpcall(function() while true do end end, function() while true do end end) end`,
		"tail calls":            `local function f() return f() end return f()`,
		"doubled string":        `local s = 'x' while true do s = s .. s end`,
		"rep":                   `return string.rep('x', 1e10)`,
		"rep of rep":            `local s = string.rep('x', 1e5) while true do s = string.rep(s, 10) end`,
		"format":                `local s = 'x' while true do s = string.format('%s%s', s, s) end`,
		"gsub":                  `local s = 'xx' while true do s = string.gsub(s, 'x', 'xx') end`,
		"concat of a table":     `local s = 'x' while true do s = table.concat({s, s}) end`,
		"pattern":               `return string.find(string.rep('a', 5000), '.-.-.-.-.-b')`,
		"insert at the front":   `local t = {} while true do table.insert(t, 1, 1) end`,
		"sort without an order": `local t = {} for i = 1, 1000 do t[i] = i end while true do table.sort(t, function() return true end) end`,
		"coroutines":            `local t = {} while true do t[#t+1] = coroutine.create(function() end) end`,
		"in a coroutine":        `coroutine.wrap(function() while true do end end)()`,
		"resumed":               `local c = coroutine.create(function() while true do end end) while true do coroutine.resume(c) end`,
		"compiled":              `local s = 'return 1' while true do loadstring(s) end`,
		"sin":                   `while true do math.sin(1) end`,
		"commands":              `while true do redis.call('GET', 'x') end`,
		"nested reply":          `local t = {1} for i = 1, 60 do t = {t, t} end return t`,
		"long text as number":   `local s = string.rep('1', 1e6) while true do tonumber(s) end`,
		"tostring":              `local t t = setmetatable({}, {__tostring = function() return tostring(t) end}) return tostring(t)`,
		"index":                 `local t t = setmetatable({}, {__index = function(_, k) return t[k .. 'x'] end}) return t.x`,
	} {
		if got := run(r, source); !strings.HasPrefix(got, "-ERR ") {
			t.Errorf("%s: %.200q", name, got)
		}
		if got := run(r, "return 1"); got != ":1\r\n" {
			t.Fatalf("after %s: %q", name, got)
		}
	}

	r.defaultStepLimit = 200_000
	const operands = `local a, b = string.rep('x', 2e5) .. 'a', string.rep('x', 2e5) .. 'a'
local list, keyed = {}, {} for i = 1, 2000 do list[i] = -i end `
	for name, statement := range map[string]string{
		"compared strings": `local same = a == b`,
		"keys of tables":   `keyed[a] = 1`,
		"sort":             `table.sort(list)`,
		"json":             `cjson.encode(list)`,
		"sha1":             `redis.sha1hex(a)`,
	} {
		source := operands + "for i = 1, ARGV[1] do " + statement + " end return 1"
		once, often := run(r, source, "1"), run(r, source, "500")
		if once != ":1\r\n" || !strings.Contains(often, "limit of steps") {
			t.Errorf("%s: %.200q once, %.200q in a loop", name, once, often)
		}
	}
}

// TestLargeTables runs scripts that are typical of bulk loaders. With 100,000 rows, each must
// finish well within the step limit.
func TestLargeTables(t *testing.T) {
	if testing.Short() {
		t.Skip("a long computation in one goroutine")
	}
	r := New()
	rows := testkit.Cases(20_000, 100_000)
	for _, source := range []string{
		`local t = {} for i = 1, n do t[i] = i end while #t > 0 do table.remove(t) end return #t == 0`,
		`local t = {} for i = 1, n do t[i] = i end for i = 1, n do t[i] = nil end return #t == 0`,
		`local t = {} for i = 1, n do t['k' .. i] = i end while next(t) do t[next(t)] = nil n = n - 1 end return n == 0`,
		`local t = {} for i = 1, n do t[i * 500] = i end return t[n * 500] == n`,
		`local t = cjson.decode('[' .. string.rep('{"id":1,"name":"x"},', n) .. '1]') return #t == n + 1`,
		`local t = {} for i = 1, n do t[#t + 1] = 'value ' .. i + 1e6 end return #table.concat(t, ',') == 14 * n - 1`,
		`for i = 1, n do redis.call('HSET', 'row:' .. i, 'id', i, 'name', 'name of ' .. i) end return true`,
	} {
		if got := run(r, "local n = tonumber(ARGV[1]) "+source, strconv.Itoa(rows)); got != ":1\r\n" {
			t.Errorf("%s: %.200q", source, got)
		}
		const perRow = MaxSteps / 2 / 100_000 // 100,000 rows may use half of the limit
		if r.steps > perRow*rows {
			t.Errorf("%s: %d steps for %d rows", source, r.steps, rows)
		}
	}
}

// TestTable applies random changes to a Lua table and to a Go map, and compares the two. It then
// checks that a traversal visits every entry, even if entries are removed along the way.
func TestTable(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		tab, model := &table{}, map[value]value{}
		for range 1 + random.IntN(200) {
			var key value = float64(1 + random.IntN(20))
			if random.IntN(3) == 0 {
				key = fmt.Sprint(key)
			}
			var v value
			if random.IntN(3) > 0 {
				v = random.IntN(100)
			}
			tab.set(key, v)
			if v == nil {
				delete(model, key)
			} else {
				model[key] = v
			}
			if got := tab.get(key); got != v {
				t.Fatalf("%v is %v, want %v", key, got, v)
			}
		}
		// In Lua, n is a valid length if t[n] is set (or n is 0) and t[n+1] is nil.
		if n := float64(len(tab.list)); (n > 0 && model[n] == nil) || model[n+1] != nil {
			t.Fatalf("%v is not a valid length of %v", n, model)
		}
		for key, v, _, ok := tab.next(nil); key != nil; key, v, _, ok = tab.next(key) {
			if !ok || model[key] != v {
				t.Fatalf("%v: %v, want %v", key, v, model[key])
			}
			delete(model, key)
			if random.IntN(2) == 0 {
				tab.set(key, nil)
			}
		}
		if len(model) > 0 {
			t.Fatalf("the traversal missed: %v", model)
		}
	}
}

// TestDeepNesting uses sources and values that are nested too deeply for unbounded recursion.
func TestDeepNesting(t *testing.T) {
	r := New()
	const many = 30_000
	for name, source := range map[string]string{
		"large text": "return 1 --" + strings.Repeat("x", MaxSource),
		"tables":     "return " + strings.Repeat("{", many) + strings.Repeat("}", many),
		"not":        "return " + strings.Repeat("not ", many) + "1",
		"minus":      "return " + strings.Repeat("- ", many) + "1",
		"sum":        "return 1" + strings.Repeat("+1", many),
		"concat":     "return 1" + strings.Repeat("..1", many),
		"power":      "return 1" + strings.Repeat("^1", many),
		"functions":  strings.Repeat("return function() ", many) + strings.Repeat("end ", many),
		"blocks":     strings.Repeat("do ", many) + strings.Repeat("end ", many),
		"calls":      "return type" + strings.Repeat("()", many),
		"fields":     "return redis" + strings.Repeat(".x", many),
		"else":       "if 1 then " + strings.Repeat("elseif 1 then ", many) + "end",
		"recursion":  "local function f(s) return (string.gsub(s, '.', f)) end return f('x')",
		"msgpack":    "return cmsgpack.unpack(string.rep(string.char(0x91), 100000))",
		"captures":   "return string.find('x', string.rep('(', 100000))",
		"metatables": "local t = {} for i = 1, 100000 do t = setmetatable({}, {__index = t}) end return t.x",
	} {
		if got := run(r, source); !strings.HasPrefix(got, "-ERR ") {
			t.Errorf("%s: %.200q", name, got)
		}
	}
	if got := run(r, "local t = {} t[1] = t return t"); !strings.Contains(got, "-ERR reached lua stack limit") {
		t.Errorf("a table that contains itself: %.200q", got)
	}
}

// TestScriptsLeaveNothingBehind tries to leave state for the next script.
func TestScriptsLeaveNothingBehind(t *testing.T) {
	// inspect reports on everything that the scripts below try to change.
	const inspect = `local t = {rawget(_G, 'x') == nil, string.x == nil, ('a').x == nil, #KEYS, math.floor(math.pi * 100), cjson.encode({{}}),
		type(coroutine.create)} for i, v in ipairs(t) do t[i] = tostring(v) end return table.concat(t, ' ')`
	const unchanged = "$34\r\ntrue true true 0 314 [{}] function\r\n"
	r := New()
	for _, source := range []string{
		`x = 1`, `_G.x = 1`, `rawset(_G, 'x', 1)`, `string.x = 1`, `rawset(string, 'x', 1)`, `table.insert(string, 1)`,
		`getmetatable('').x = 1`, `getmetatable('').__index = function() return 1 end`, `getmetatable(_G).x = 1`,
		`setmetatable(string, {})`, `table.sort(_G)`, `KEYS = {}`, `math.pi = 3`, `cjson.encode_max_depth(1)`,
		`local t = {} table.foreach(_G, function(k, v) t[k] = v end) t.string.x = 1`, `pairs(string)(string).x = 1`,
		`debug.setmetatable('', {})`, `setfenv(1, {})`, `coroutine.create = nil`, `redis.setresp(3)`,
	} {
		run(r, source)
		if got := run(r, inspect); got != unchanged {
			t.Errorf("after %s: %q", source, got)
		}
	}
}

// TestRandomNumbersFollowTheSeed checks that replicas get the same numbers.
func TestRandomNumbersFollowTheSeed(t *testing.T) {
	source := []byte(`return {tostring(math.random()), math.random(100), math.random(5, 6)}`)
	reply := func(seed uint64) string {
		out := resp.Writer{Proto: resp.RESP2}
		New().Run(Call{Source: source, Sum: Sum(source), Seed: seed}, &out)
		return string(out.Out)
	}
	if a, b, c := reply(1), reply(1), reply(2); a != b || a == c {
		t.Errorf("%q, %q, with another seed %q", a, b, c)
	}
}

// TestExactFunctions checks the mathematical functions to the last bit, because replicas must agree
// on their results.
func TestExactFunctions(t *testing.T) {
	for expression, want := range map[string]string{
		"math.exp(1)":          "2.7182818284590451",
		"math.exp(-745)":       "4.9406564584124654e-324",
		"math.log(2)":          "0.69314718055994529",
		"math.log(1e300)":      "690.77552789821368",
		"math.log10(1000)":     "3",
		"math.sin(1)":          "0.8414709848078965",
		"math.sin(1e15)":       "0.85827279317023586",
		"math.cos(1)":          "0.54030230586813977",
		"math.atan(1)":         "0.78539816339744828",
		"math.atan2(1, -1)":    "2.3561944901923448",
		"math.asin(1)":         "1.5707963267948966",
		"2^0.5":                "1.4142135623730951",
		"2^-1074":              "4.9406564584124654e-324",
		"10^15":                "1000000000000000",
		"(-8)^3":               "-512",
		"(-8)^0.5":             "-nan",
		"math.exp(1000)":       "inf",
		"math.pow(1.1, 1000)":  "2.4699329180060256e+41",
		"math.log(0)":          "-inf",
		"0^-1":                 "inf",
		"(-2)^1001":            "-2.1430172143725346e+301",
		"0.5^math.huge":        "0",
		"math.atan2(0, -1)":    "3.1415926535897931",
		"math.atan2(-1, 0)":    "-1.5707963267948966",
		"math.sinh(1)":         "1.1752011936438014",
		"math.fmod(-7, 3)":     "-1",
		"math.floor(-0.5) + 1": "0",
	} {
		got := run(New(), fmt.Sprintf("return string.format('%%.17g', %s)", expression))
		if _, text, _ := strings.Cut(got, "\r\n"); strings.TrimSpace(text) != want {
			t.Errorf("%s = %s, want %s", expression, strings.TrimSpace(text), want)
		}
	}
}

// FuzzRun runs arbitrary sources. Each must produce exactly one reply and must not affect the next
// script.
func FuzzRun(f *testing.F) {
	for _, source := range []string{
		`return {KEYS[1], ARGV[1]}`, `for i = 1, 3 do redis.call('SET', i, i) end`, `return cjson.decode('{"a":[1,2]}')`,
		`return string.gsub('hello', '(l+)', '%1%1')`, `return struct.unpack('>I2', 'ab')`, `return cmsgpack.unpack('\147\1\2\3')`,
		`local t = setmetatable({}, {__index = function(t, k) return k end}) return t.x`, `return string.format('%5.2f', 1)`,
	} {
		f.Add(source, "arg")
	}
	r := New()
	f.Fuzz(func(t *testing.T, source, arg string) {
		reply := run(r, source, arg)
		panicked := strings.Contains(reply, "could not be run") // the reply after a Go panic in the interpreter
		if reply == "" || !strings.HasSuffix(reply, "\r\n") || panicked {
			t.Errorf("%q: reply %q", source, reply)
		}
		if got := run(r, "return 1"); got != ":1\r\n" {
			t.Fatalf("after %q: %q", source, got)
		}
	})
}

// BenchmarkRateLimiter runs a script that is typical of rate-limiting libraries.
func BenchmarkRateLimiter(b *testing.B) {
	source := []byte(`local n = redis.call('INCR', KEYS[1])
		if tonumber(n) == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
		local ttl = redis.call('PTTL', KEYS[1])
		return {n, ttl}`)
	r, call := New(), Call{Source: source, Sum: Sum(source), Keys: [][]byte{[]byte("key")}, Args: [][]byte{[]byte("1000")}, Host: fixedHost(":1\r\n")}
	out := resp.Writer{Proto: resp.RESP2}
	for range b.N {
		out.Out = out.Out[:0]
		r.Run(call, &out)
	}
}

// TestCompiledCodeIsBounded checks that many large scripts and libraries, each of which runs once,
// do not stay in memory.
func TestCompiledCodeIsBounded(t *testing.T) {
	r := New()
	const size = 300_000
	text := strings.Repeat(" ", size)
	for i := range 20 {
		if err := r.Load(fmt.Sprint(i), []byte("return 1"+text), false /* old */); err != nil {
			t.Fatal(err)
		}
		lib, err := ParseLibrary([]byte("#!lua name=l\nredis.register_function('f', function() end)" + text))
		if err == nil {
			_, err = r.Register(lib, MaxSteps, Cost{})
		}
		if err != nil {
			t.Fatal(err)
		}
		if kept := len(r.compiled) + len(r.libraries); kept == 0 || kept*size > MaxCompiledText {
			t.Fatalf("%d compiled scripts and libraries are cached", kept)
		}
	}
}
