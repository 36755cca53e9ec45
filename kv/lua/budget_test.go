package lua

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/resp"
)

// hookHost is a host that calls a function for each command, and then gives the fixed reply.
// Scripts use redis.call to mark the points at which a test takes a measurement.
type hookHost struct {
	fixedHost
	called func(args [][]byte)
}

func (h hookHost) Command(args [][]byte, proto uint8) ([]byte, Cost) {
	h.called(args)
	return h.fixedHost.Command(args, proto)
}

// runWithBudget returns the RESP reply of a script. A limit of 1<<40 in the budget is never
// reached.
func runWithBudget(r *Runtime, source string, budget Cost, host Host) string {
	out := resp.Writer{Proto: resp.RESP2}
	r.Run(Call{Source: []byte(source), Sum: Sum([]byte(source)), Host: host, Budget: budget}, &out)
	return string(out.Out)
}

// liveBytes returns the memory of the heap and the stacks after garbage collection.
func liveBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc + m.StackInuse)
}

// listReply is the reply to every command of the tests below.
const listReply = fixedHost("*3\r\n$40\r\n0123456789012345678901234567890123456789\r\n+OK\r\n*1\r\n:100000\r\n")

// allocatingExpressions create a new value for each i. long is a string of 2,000 bytes, and list is
// a table of 100 numbers.
var allocatingExpressions = []string{
	`i + 0.5`, `tostring(i)`, `'0123456789012345678901234567890123456789' .. i`, `long .. i`, `{}`, `{i, i, i}`, `{a = i, b = {}}`, `{unpack(list)}`,
	`function() return i, long end`, `(function(...) return arg end)(unpack(list))`, `coroutine.wrap(function() end)`,
	`(function() local c = coroutine.wrap(function(...) coroutine.yield() end) c(unpack(list)) return c end)()`,
	`long:upper()`, `long:rep(2)`, `long:gsub('x', 'yy')`, `long:gsub('y', '')`, `long:gmatch('x')`, `string.char(unpack(list))`,
	`string.format('%q', long:sub(1, 500))`, `string.format('%99d%99d', i, i)`, `string.format(long)`, `table.concat(list, ',')`,
	`cjson.encode(list)`, `cjson.encode(string.rep('\1', 100))`, `cjson.decode('[{},[],{"a":1.5}]')`, `cmsgpack.pack(list)`,
	`cmsgpack.unpack('\147\128\144\129\1\2')`, `struct.pack('c0', long)`, `loadstring('return {1, 2, function() end}')`,
	`select(2, pcall(error, long .. ''))`, `select(2, pcall(function() error(long) end))`, `redis.error_reply(long)`, `redis.status_reply('x')`,
	`redis.call('get')`, `redis.pcall()`, `(function() local t = {} for k = 1, 20 do t[k + 0.5] = k end return t end)()`,
	`(function() local t = {} for k = 1, 20 do table.insert(t, 1, k .. '') end return t end)()`,
}

const allocationPrologue = `local long, list, kept = string.rep('x', 2000), {}, {} for i = 1, 100 do list[i] = i end `

// TestCountedMemoryCoversWhatAScriptKeeps compares the count with the live heap while a script holds
// many values of one kind.
func TestCountedMemoryCoversWhatAScriptKeeps(t *testing.T) {
	const slack = 128 << 10 // bytes that the test and the runtime allocate meanwhile
	sources := []string{
		`local function deep(n, ...) if n == 0 then redis.call('measure') else deep(n - 1, ...) end end deep(2000, unpack(list))`,
		`local function deep(n) if n == 0 then redis.call('measure') else deep(n - 1) end end deep(10000)`,
	}
	for _, expression := range allocatingExpressions {
		count := 3000
		if strings.Contains(expression, "long") || strings.Contains(expression, "list") { // large values exceed the slack sooner
			count = testkit.Cases(500, count)
		}
		sources = append(sources, fmt.Sprintf(`for i = 1, %d do kept[i] = %s end redis.call('measure') return #kept`, count, expression))
	}
	for _, source := range sources {
		r := New()
		before, measured := liveBytes(), false
		reply := runWithBudget(r, allocationPrologue+source, Cost{Steps: 1 << 40, Bytes: 1 << 40}, hookHost{listReply, func(args [][]byte) {
			if string(args[0]) != "measure" {
				return
			}
			measured = true
			if live, counted := liveBytes()-before, r.Spent().Bytes; live > counted*3/2+slack {
				t.Errorf("%s: %d bytes are in use, %d are counted", source, live, counted)
			}
		}})
		if !measured {
			t.Errorf("%s: %q", source, reply)
		}
	}
}

// Each script exceeds a budget of 4 MiB, and must be aborted even if it tries to catch the error.
func TestScriptCannotCatchMemoryLimit(t *testing.T) {
	r := New()
	for _, source := range []string{
		`return string.rep('x', 1e8)`,
		`local s = 'x' while true do pcall(function() s = s .. s end) end`,
		`local t = {} while true do xpcall(function() t[#t + 1] = {} end, function() end) end`,
		`local t = {} coroutine.resume(coroutine.create(function() while true do t = {t} end end)) return 1`,
		`local t = {ok = string.rep('x', 1e5)} for i = 1, 20 do t = {t, t} end return t`,
		`local t = {1} for i = 1, 30 do t = {t, t} end return cjson.encode(t)`,
		`local s = string.rep('x', 1e5) local t = {} for i = 1, 5000 do t[i] = s end redis.call('set', unpack(t))`,
		`return struct.pack('!1073741824 b i8', 1, 1) .. string.rep('x', 1e7)`,
	} {
		reply := runWithBudget(r, source, Cost{Steps: 1 << 40, Bytes: 4 << 20}, listReply)
		if !errors.Is(r.Exceeded(), ErrMemory) || !strings.HasPrefix(reply, "-ERR script exceeds the limit of memory") {
			t.Errorf("%s: %.100q, %v", source, reply, r.Exceeded())
		}
	}
}

// A loop that only passes short-lived values to commands needs no memory, however long it runs.
func TestGarbageOfOrdinaryLoopsIsNotCounted(t *testing.T) {
	r := New()
	source := `local function key(i) return 'job:' .. i end for i = 1, 25000 do redis.call('set', key(i), i) end return 1`
	if reply := runWithBudget(r, source, Cost{Steps: 1 << 40, Bytes: 16 << 10}, fixedHost("+OK\r\n")); reply != ":1\r\n" {
		t.Errorf("%q", reply)
	}
}

// slowOperations are statements whose work is proportional to long, a string of a million bytes, or
// to holes, a table with a million empty slots.
var slowOperations = map[string]string{
	"rawequal": `rawequal(long, same)`, "rawget": `rawget(keyed, long)`, "next": `next(keyed, long)`, "constructor": `local t = {[long] = 1}`,
	"newindex": `watched[long] = 1`, "error": `pcall(function() error(long) end)`, "assert": `pcall(assert, false, long)`,
	"pattern": `string.find('', long .. '.', 1)`, "class": `string.find('yyyyyyyy', class)`, "gmatch": `string.gmatch('', long)`,
	"base": `tonumber(long, 16)`, "error_reply": `redis.error_reply(long)`, "quote": `string.format('%q', long)`,
	"layout": `struct.size(blanks)`, "unfinished": `pcall(struct.unpack, 's', long)`, "maxn": `table.maxn(holes)`,
	"foreach": `table.foreach(holes, type)`, "json": `pcall(cjson.encode, holes)`, "msgpack": `cmsgpack.pack(holes)`,
	"escapes": `cjson.encode(controls)`, "decode": `cjson.decode(quoted)`, "needle": `string.find(long, needle, 1, true)`,
}

const slowPrologue = `local long = string.rep('x', 1e6) local same, blanks, controls = long .. '', string.rep(' ', 1e6), string.rep('\1', 1e6)
local class, quoted, needle = '[' .. long .. ']', '"' .. long .. '"', string.rep('x', 100) .. 'y'
local keyed, watched, holes = {}, setmetatable({}, {__newindex = type}), {}
for i = 1, 20 do keyed[i .. ''] = 1 end keyed[long] = 1
for i = 1, 1e6 do holes[i] = 1 end for i = 1, 1e6 - 1 do holes[i] = nil end `

// Each of slowOperations must be charged in proportion to the size of its operand. Otherwise a
// script could run far longer than its budget suggests. The script calls a command before and after
// each operation, at which the host notes the steps spent.
func TestLongOperandsAreCharged(t *testing.T) {
	r := New()
	size := testkit.Cases(100_000, 1_000_000)
	source, names := strings.ReplaceAll(slowPrologue, "1e6", strconv.Itoa(size))+"redis.call('mark') ", slices.Sorted(maps.Keys(slowOperations))
	for _, name := range names {
		source += slowOperations[name] + " redis.call('mark') "
	}
	var marks []int
	reply := runWithBudget(r, source, Cost{Steps: 1 << 40, Bytes: 1 << 40}, hookHost{listReply, func([][]byte) { marks = append(marks, r.Spent().Steps) }})
	if len(marks) != len(names)+1 {
		t.Fatalf("after %d operations: %q", len(marks), reply)
	}
	for i, name := range names {
		if steps := marks[i+1] - marks[i]; steps < size/bytesPerStep {
			t.Errorf("%s counts %d steps", name, steps)
		}
	}
}

// BenchmarkStep reports the CPU time of a step in endless loops of many kinds.
func BenchmarkStep(b *testing.B) {
	loops := maps.Clone(slowOperations)
	for _, expression := range allocatingExpressions {
		loops[expression] = "local i = 7 local x = " + expression
	}
	for _, statement := range []string{
		``, `local x = digits + 1`, `local x = tonumber('12')`, `local x = 1e300 .. ''`, `local x = string.format('%.99f', 1e300)`, `local x = math.sin(1)`,
		`local x = cjson.decode('[1.5,true,null]')`, `for k, v in pairs(list) do end`, `local x = long:match('^(x-)y')`, `table.sort(list)`, `redis.sha1hex('')`,
	} {
		loops[statement] = statement
	}
	for _, name := range slices.Sorted(maps.Keys(loops)) {
		prologue := allocationPrologue + `local digits = string.rep('1', 900) `
		if slowOperations[name] != "" {
			prologue = slowPrologue
		}
		b.Run(name, func(b *testing.B) {
			r := New()
			var start time.Duration
			var before int
			host := hookHost{listReply, func(args [][]byte) {
				if string(args[0]) == "start" {
					start, before = cpuTime(), r.Spent().Steps
				}
			}}
			steps := 2_000_000
			if prologue == slowPrologue {
				steps += 7_000_000
			}
			for b.Loop() {
				runWithBudget(r, prologue+"redis.call('start') while true do "+loops[name]+" end", Cost{Steps: steps, Bytes: 1 << 40}, host)
			}
			b.ReportMetric(float64(cpuTime()-start)/float64(r.Spent().Steps-before), "ns/step")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// cpuTime returns the CPU time that the process has used, garbage collection included.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
