//go:build e2e

package engine

import (
	"flag"
	"math/rand"
	"regexp"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

var (
	scriptsCount = flag.Int("scripts.count", testkit.Cases(300, 3000), "how many random scripts TestScriptLibrariesLikeRedis compares")
	scriptsSeed  = flag.Int64("scripts.seed", 1, "seed of the first random script; each further script uses the next number")
)

// TestScriptLibrariesLikeRedis runs random programs here and in a real Redis: results and errors
// must be the same.
func TestScriptLibrariesLikeRedis(t *testing.T) {
	skipIfShort(t)
	server := startRedis(t)
	e := New(Options{})
	grammar := parseGrammar(luaGrammar)
	for seed := *scriptsSeed; seed < *scriptsSeed+int64(*scriptsCount) && !t.Failed(); seed++ {
		p := grammarWriter{rand.New(rand.NewSource(seed)), grammar}
		script := luaStart + p.expand("block", 0) + "\n" + luaEnd
		call := []string{"EVAL", script, "0"}
		if seed%4 == 0 { // run every fourth program as a function instead of a script
			library := "#!lua name=l\nredis.register_function('f', function(KEYS, ARGV) " + script + " end)"
			applyAtMillis(e, 1_000_000, "FUNCTION", "LOAD", "REPLACE", library)
			server.do(t, "FUNCTION", "LOAD", "REPLACE", library)
			call = []string{"FCALL", "f", "0"}
		}
		got := applyAtMillis(e, 1_000_000, call...)
		if want := server.do(t, call...); normalizeScriptReply(got) != normalizeScriptReply(want) && !knownDifference(got, want) {
			t.Errorf("-scripts.seed=%d\n%s\n got %q\nwant %q", seed, script, got, want)
		}
	}
}

// knownDifference reports whether two replies differ in a way that docs/store.md lists: only Redis
// decodes "-nan", and only Redis ends a recursion with "C stack overflow". This excuses the entire
// reply, so it applies only with the build tag deep; the first 300 scripts must match exactly.
func knownDifference(got, want string) bool {
	if !testkit.Deep {
		return false
	}
	const refusal, overflow = "found invalid number", "C stack overflow"
	negativeNaN := strings.Count(got, refusal) > strings.Count(want, refusal) && strings.Contains(want, "nan")
	return negativeNaN || strings.Count(want, overflow) > strings.Count(got, overflow)
}

// grammarWriter generates random programs from a grammar.
type grammarWriter struct {
	*rand.Rand
	grammar map[string]*rule
}

// rule holds all templates of one grammar symbol. leaves are the templates without placeholders.
type rule struct{ all, leaves []string }

func parseGrammar(text string) map[string]*rule {
	grammar := map[string]*rule{}
	for _, line := range strings.Split(strings.TrimSpace(text), "\n") {
		kind, template, _ := strings.Cut(line, " ")
		r := grammar[kind]
		if r == nil {
			r = &rule{}
			grammar[kind] = r
		}
		r.all = append(r.all, template)
		if !placeholder.MatchString(template) {
			r.leaves = append(r.leaves, template)
		}
	}
	return grammar
}

// placeholder matches a reference to a grammar symbol in a template.
var placeholder = regexp.MustCompile(`@[a-z]+`)

// maxProgramDepth is the depth from which expand prefers templates without placeholders, so that
// programs end.
const maxProgramDepth = 9

// expand picks a random template of a symbol, and expands the placeholders in it.
func (p grammarWriter) expand(kind string, depth int) string {
	r := p.grammar[kind]
	list := r.all
	if depth >= maxProgramDepth && len(r.leaves) > 0 {
		list = r.leaves
	}
	return placeholder.ReplaceAllStringFunc(list[p.Intn(len(list))], func(s string) string {
		return p.expand(s[1:], depth+1)
	})
}

// luaStart defines the variables that all templates use, and put, which adds values to the result.
// tick stops programs that would run forever.
const luaStart = `local out, ticks = {}, 0
local function tick() ticks = ticks + 1 if ticks > 300 then error('ticks', 0) end end
local function show(v, depth)
  if type(v) == 'number' then return v ~= v and 'nan' or v == 0 and '0' or string.format('%.17g', v) end
  if type(v) == 'string' then return (string.format('%q', string.sub(v, 1, 300)):gsub('0x%x+', 'address'):gsub('%-nan', 'nan')) end
  if type(v) ~= 'table' then return v == cjson.null and 'null' or type(v) == 'boolean' and tostring(v) or type(v) end
  if depth > 3 then return '...' end
  local list = {}
  for k, x in next, v do list[#list + 1] = show(k, depth + 1) .. '=' .. show(x, depth + 1) end
  table.sort(list)
  return '{' .. table.concat(list, ' ') .. '}'
end
local function put(...)
  for i = 1, select('#', ...) do if #out < 500 then out[#out + 1] = show((select(i, ...)), 0) end end
end
local n, m, s, r, b = 3, -1.5, 'ab', '12', true
local t, u = {1, 2, 3, x = 1}, {'b', 'a', y = {z = 5}}
local f = function(...) return ... end
local g = function(a, b) return b, a end
`

const luaEnd = `put(n, m, s, r, b, t, u) return out`

// luaGrammar has a grammar symbol and one template for it on each line. @name stands for another
// symbol, and repeating a line makes it more likely. The symbol wrong has expressions that are
// meant to fail, and lib has calls of the standard libraries.
const luaGrammar = `
block @stat
block @stat @block
block @stat @stat @block
block @stat @stat @stat
block @stat @stat @stat @stat @stat
stat put(@any)
stat put(@list)
stat put(pcall(@func, @list))
stat put(pcall(function() tick() @block return @list end))
stat put(pcall(function() tick() @block return @list end))
stat put(xpcall(function() @block end, function(e) return {e} end))
stat put(pcall(function() return @lib end))
stat put(pcall(function() return @lib end))
stat put(pcall(function() local a = @any; return @wrong end))
stat put(pcall(function() local a = @any; return @wrong end))
stat put(@lib)
stat n = @num
stat m = @num
stat s = string.sub(@str, 1, 50)
stat r = string.sub(@str, 1, 50)
stat b = @bool
stat t = @table
stat u = @table
stat f = @func
stat g = @func
stat n, m = @num, @num
stat n, s, t.x = @num, @str, @any
stat n, t[#t + 1], m = n + 1, #t, n
stat t[ @key ] = @some t = {t[1], y = t.y}
stat local h, i = {}, 1 i, h[i], h[ @key ] = i + 1, @any, i put(h)
stat u.y = @any
stat t[#t + 1] = @some
stat local n = @num
stat local n, m = @num
stat local s, r = @str, @str, @str
stat local t = @table
stat local a, b, c = f(@list) put(a, b, c)
stat local function f(a, ...) tick() put(a) if @bool then return f(...) end return @list end
stat function t.f(a, b) tick() @block return b, a end put(t.f(@list))
stat function t:g(a) tick() self.x = a return self, a end put(t:g(@any))
stat do @block end
stat if @cond then @block end
stat if @cond then @block else @block end
stat if @cond then @block elseif @cond then @block else @block end
stat for i = @num, @num do tick() put(i) @inner end
stat for i = 1, 3 do f = function(x) i = i + 1 n = n + i return i, x end @inner put(f(@any)) end
stat for i = 3, 1, -1 do tick() local n = i * 2 t[#t + 1] = function() n = n + 1 return n end @inner end
stat for i = @num, @num, @num do tick() put(i) @inner end
stat for i, v in ipairs(@table) do tick() put(i, v) @inner end
stat local h = {1, 2, 3, x = 4, y = 5} for k, v in pairs(h) do tick() if @cond then h[k] = nil end end put(h)
stat for k in next, u do u[k] = nil end
stat for w, x in string.gmatch(@str, @pat) do tick() put(w, x) @inner end
stat local i = 0 while i < 4 do tick() i = i + 1 @inner end put(i)
stat local i = 0 repeat tick() i = i + 1 local j = i @inner until j > 3 or @cond
stat local c = coroutine.wrap(function(...) tick() put(...) put(coroutine.yield(@list)) @block return @list end) put(pcall(c, @any)) put(pcall(c, @any)) put(pcall(c))
stat local c = coroutine.create(function(a) tick() @block local x = coroutine.yield(a) @block error(x) end) put(coroutine.resume(c, @any)) put(coroutine.status(c)) put(coroutine.resume(c, @any)) put(coroutine.status(c), coroutine.resume(c))
stat local c = coroutine.wrap(function() put(pcall(function() coroutine.yield(1) end)) return 2 end) put(pcall(c)) put(pcall(c))
stat for x in coroutine.wrap(function() for i = 1, 3 do coroutine.yield(i) end end) do tick() put(x) @inner end
stat local o = setmetatable(@table, {@meta, @meta, @meta}) put(pcall(function() return @object end)) put(pcall(function() return @object end))
stat local o = setmetatable({}, {__index = setmetatable({x = 1}, {__index = t, __newindex = u})}) put(o.x, o[1], o.y) o.z = @any put(rawget(o, 'z'), t.z)
stat table.insert(t, @any)
stat local h = {1, 2, 3} put(pcall(table.insert, h, @small, @any)) put(h)
stat put(table.remove(t))
stat put(pcall(table.sort, t)) put(t)
stat local l = {@num, @num, @num, @num, @num} table.sort(l, function(a, b) return a @less b end) put(l)
stat local l = {@str, @str, @str, @str} table.sort(l) put(l)
stat put(pcall(error, @any, @num))
stat put(pcall(function() error(@any) end))
stat put(pcall(function() error(@str, 2) end))
stat put(pcall(function() local function h() error(@str, 2) end h() end))
stat put(pcall(function() assert(@bool, @str) end))
stat put(cjson.encode({@num, @str, @bool, {@num}}))
stat put(pcall(cjson.decode, @json))
stat put(pcall(function() return cmsgpack.unpack(cmsgpack.pack(@list)) end))
stat put(cmsgpack.pack(@num), cmsgpack.pack(@str), cmsgpack.pack({@num, @str}))
inner @block
inner @block
inner if @cond then break end
inner if @cond then break end @block
inner put(f(n))
less <
less >
cond @bool
cond @any
any @num
any @num
any @str
any @str
any @bool
any @table
any @func
any nil
some @str
some @num
some true
some (@any or 0)
any (f(@list))
any (@any and @any)
any (@any or @any)
any t[ @key ]
any t.x
any u.y
list @any
list @any, @any
list @any, @any, @any
list f(@list)
list g(@list)
list @any, f(@list)
list f(@list), @any
list (f(@list))
list unpack(t)
list unpack(t, @small, 3)
list select(2, @list)
list select(-1, @list)
list nil, nil
num 0
num 1
num 2
num 3
num -1
num 10
num 0.1
num 2.5
num -0.5
num 1e15
num 1e100
num 0x10
num 123456789012
num 2^53
num n
num n
num m
num m
num @num + @num
num @num - @num
num @num * @num
num (@num / @num)
num (@num % @num)
num (@num ^ 2)
num (- @num)
num #@str
num #t
num (tonumber(@str) or 0)
num (tonumber(@str, @num) or 1)
num select('#', @list)
num math.floor(@num)
num math.ceil(@num)
num math.abs(@num)
num math.max(@num, @num)
num math.min(@num, @num, @num)
num math.fmod(@num, @num)
num (math.modf(@num))
num (string.find(@str, @pat) or 0)
num bit.band(@num, @num)
num (@num and @num)
num (@any and @num or @num)
num '10'
num '0x1F'
str ''
str 'a'
str 'abc'
str "hello world"
str '5'
str ' 7 '
str '1e2'
str [[x=1, y=22]]
str '%d'
str 'a.b'
str '\0\255\n\r"\\'
str s
str s
str r
str r
str @str .. @str
str @str .. @str .. @num
str @num .. ''
str tostring(@num)
str type(@any)
str string.sub(@str, @num, @num)
str string.rep(string.sub(@str, 1, 9), @small)
str (string.gsub(@str, @pat, @repl))
str string.upper(@str)
str string.reverse(@str)
str string.format('%s|%5s|%-6s|%.2s', @str, @str, @str, @str)
str string.format('@spec', @num)
str string.format('@spec @spec', @num, @num)
str string.format('%q', @str)
str table.concat({@num, @str, @num}, @str)
str s:sub(@num)
str (s):upper()
small 0
small 1
small 3
small -1
small 2.7
small nil
spec %d
spec %i
spec %5d
spec %-5d|
spec %05d
spec %+d
spec % d
spec %.3d
spec %8.3d
spec %-08d|
spec %u
spec %x
spec %X
spec %#x
spec %#o
spec %o
spec %08x
spec %c
spec %f
spec %.0f
spec %#.0f
spec %10.2f
spec %-10.2f|
spec %+.1f
spec %010.3f
spec % f
spec %e
spec %.0e
spec %E
spec %12.4e
spec %g
spec %G
spec %.3g
spec %#g
spec %.14g
spec %.17g
spec %+g
spec %10g
spec %010g
spec %.0g
spec %s
spec %10s
spec %.3s
spec %.99f
spec %%%d
pat 'a'
pat '.'
pat '%w+'
pat '%d+'
pat '(%w)(%w*)'
pat '(%a+)=(%d+)'
pat '[a-c]'
pat '[^a-c]+'
pat '%s*'
pat '^%s*(.-)%s*$'
pat '()'
pat '(.)%1'
pat 'l+'
pat 'o.-o'
pat '%.'
pat '^a'
pat 'b$'
pat '$'
pat '^'
pat ''
pat '%f[%w]%w+'
pat '%b()'
pat '[%]%-a]'
pat '[]a]'
pat '.?b?'
pat '%x%X*'
pat '%p'
pat '%c'
pat '%z'
pat @str
repl 'x'
repl '<%0>'
repl '%1%1'
repl '%%'
repl @str
repl {a = 'A', b = false, ['1'] = 5, hello = 'bye'}
repl t
repl function(a, b) return b end
repl function(a) tick() return a and a .. '!' end
repl string.upper
repl @num
bool true
bool false
bool b
bool not @any
bool @num < @num
bool @num <= @num
bool @num > @num
bool @num >= @num
bool @num == @num
bool @num ~= @num
bool @str < @str
bool @str <= @str
bool @str == @str
bool @any == @any
bool @any ~= @any
bool rawequal(@any, @any)
bool (@bool and @bool)
bool (@bool or @bool)
table {}
table t
table u
table {@some}
table {@some, @some, unpack({@some, @some})}
table {x = @any, @some; y = @any}
table {[1] = 5, @some, [2] = @some}
table {f = @func, [ @str ] = @any}
table {n, s}
func f
func g
func type
func tostring
func select
func string.len
func math.floor
func function(...) tick() return ... end
func function(a, b) tick() n = n + 1 return a, b, n end
func function(a, ...) tick() @block return select('#', ...), a end
func function(a) tick() local x = a return function() x = x return x end end
func function() tick() @block return @list end
func function(t, ...) tick() return select('#', ...), t end
key 1
key 2
key 1.0
key '1'
key #t
key #t + 1
key 'x'
key "y"
key s
key n
key @num
key @str
key @any
meta __index = function(o, k) return k end
meta __index = t
meta __newindex = function(o, k, v) rawset(o, k, {v}) end
meta __newindex = u
meta __call = function(self, ...) return select('#', ...), ... end
meta __eq = function(a, b) return @any end
meta __lt = function(a, b) return @any end
meta __le = function(a, b) return @any end
meta __concat = function(a, b) return type(a) .. type(b) end
meta __unm = function(a, b) return rawequal(a, b) end
meta __len = function() return 42 end
meta __add = function(a, b) return type(a), 1 end
meta __sub = @func
meta __mod = @any
meta __tostring = function() return @any end
meta __metatable = @any
meta __index = @any
meta __call = @any
object o.x
object o[ @key ]
object o(@list)
object o:x(@list)
object o == setmetatable({}, getmetatable(o))
object o == o, o ~= {}
object o < setmetatable({}, getmetatable(o))
object o <= setmetatable({}, getmetatable(o))
object o > o, o >= o
object o < @any
object o .. @any
object @num .. o
object @str .. @num .. o .. @str
object -o
object #o
object o + @any
object @table - o
object o % o
object tostring(o)
object getmetatable(o)
object (function() o[ @key ] = @any return o, rawget(o, @key) end)()
object unpack(o)
object setmetatable(o, nil)
object table.concat(o, ',')
object string.gsub('abc', '%w', o)
wrong a.x
wrong a.x.y
wrong a[1][2]
wrong a[n].x
wrong a.x.y.z
wrong a[s].x
wrong t.none.x
wrong t[s][r]
wrong a()
wrong a.x()
wrong a:x()
wrong t.none()
wrong t:none()
wrong t[1]()
wrong t[s]()
wrong s.none.x
wrong s:none()
wrong f().x
wrong f()()
wrong (f())()
wrong a + 1
wrong 1 + a
wrong a.x + 1
wrong t.none + 1
wrong t[n] * t[s]
wrong n + t
wrong t.x + u.y
wrong f() - 1
wrong 2 ^ a
wrong -a
wrong -t.none
wrong #a
wrong #t.none
wrong #n
wrong a .. 'x'
wrong 'x' .. a
wrong 'x' .. a .. 'y'
wrong n .. t.none .. s
wrong s .. {} .. a
wrong a < 1
wrong a < s
wrong a <= t
wrong a >= t
wrong a > b
wrong 1 < '2'
wrong none
wrong none.x
wrong none()
wrong (function() a.x = 1 end)()
wrong (function() a.x.y = 1 end)()
wrong (function() a[nil] = 1 end)()
wrong (function() t[nil] = 1 end)()
wrong (function() t[0/0] = 1 end)()
wrong (function() none = 1 end)()
wrong (function() for i = a, 2 do end end)()
wrong (function() for i = 1, a do end end)()
wrong (function() for i = 1, 2, a do end end)()
wrong (function() for i in a do break end end)()
wrong (function() return a.x end)()
wrong (function() return a + 1 end)()
wrong (function() return a() end)()
wrong (function() return a.b.c() end)()
wrong (function() local x = a() return x end)()
wrong (function() local x = a .. 1 return x end)()
wrong redis.call(a)
wrong redis.call('get', a)
wrong redis.pcall('get', a)
wrong redis.call('incrby', 'k', @any)
lib string.byte(@str, @num, @num)
lib string.char(@num, @num)
lib string.find(@str, @pat, @num)
lib string.find(@str, @pat, @num, @any)
lib string.find(@str, @str, 1, true)
lib string.match(@str, @pat, @num)
lib string.match(@str, @pat)
lib string.gsub(@str, @pat, @repl, @num)
lib string.gsub(@str, @pat, @repl)
lib string.format(@any, @list)
lib string.format('@spec', @any)
lib string.rep(@str, @any)
lib string.sub(@any, @any, @any)
lib string.len(@any)
lib string.lower(@any)
lib (@str):sub(@any)
lib s:rep(@any)
lib s:find(@any)
lib s:byte(@any)
lib s:gsub(@any, @any)
lib table.concat(@any, @any)
lib table.concat(t, ',', @num, @num)
lib table.insert(@any, @some)
lib table.insert(t)
lib table.remove(t, @num)
lib table.remove(@any)
lib table.getn(@any)
lib table.maxn(t)
lib table.sort(@any)
lib table.sort(t, @any)
lib table.foreach({x = 1}, f)
lib table.foreachi(t, g)
lib tonumber(@any)
lib tonumber(@any, @any)
lib tonumber(@str, 16)
lib tostring(@list)
lib type()
lib type(@list)
lib select(@any, @list)
lib unpack(@any, @any, 5)
lib next(@any)
lib ipairs(@any)
lib pairs(@any)
lib rawget(@any, @any)
lib rawset({}, @any, @any)
lib rawequal(@any)
lib setmetatable(@any, @any)
lib getmetatable(@any)
lib assert(@list)
lib error(@any, @any)
lib pcall(@any, @any)
lib xpcall(@any, @any)
lib loadstring('return ' .. @num)()
lib math.floor(@any)
lib math.max(@any, @any)
lib math.max()
lib math.pow(@num, 2)
lib math.sqrt(@num)
lib math.modf(@num)
lib math.frexp(@num)
lib math.ldexp(@num, @num)
lib math.fmod(@num, @num)
lib math.exp(@num)
lib math.log(@num)
lib math.random(4, @small)
lib coroutine.resume(@any)
lib coroutine.create(@any)
lib coroutine.wrap(@any)
lib coroutine.status(@any)
lib coroutine.running()
lib coroutine.yield(@any)
lib bit.band(@any, @any)
lib bit.bor(@num, @num)
lib bit.bxor(@num, @num, @num)
lib bit.bnot(@num)
lib bit.lshift(@num, @num)
lib bit.rshift(@num, @num)
lib bit.arshift(@num, @num)
lib bit.rol(@num, @num)
lib bit.ror(@num, @num)
lib bit.bswap(@num)
lib bit.tobit(@num)
lib bit.tohex(@num, @num)
lib cjson.encode(@num)
lib cjson.encode(@str)
lib cjson.encode({@list})
lib cjson.encode({x = @any})
lib cjson.encode({[ @key ] = @any})
lib cjson.decode(@any)
lib cjson.decode(cjson.encode(@str))
lib cmsgpack.pack(@list)
lib cmsgpack.unpack(@any)
lib cmsgpack.unpack(cmsgpack.pack(t))
lib struct.pack('@form', @any)
lib struct.pack('@form@form@form', @num, @num, @num)
lib struct.pack('@form', @str)
lib struct.unpack('@form', @str)
lib struct.unpack('@form@form', string.rep(@str, 4), @num)
lib struct.size('@form@form@form')
lib redis.sha1hex(@any)
lib redis.error_reply(@any)
lib redis.status_reply(@any)
lib redis.call('set', 'k', @any)
lib redis.pcall('set', 'k', @any)
lib redis.call('get', 'k')
lib redis.pcall('incr', 'k')
form b
form B
form h
form H
form i4
form I2
form i3
form l
form f
form d
form s
form c0
form c3
form x
form >
form <
form !4
form !
form i
json '1'
json '[1,2.5,-3e2]'
json '{"a":{"b":[1,null,true]}}'
json '"\\u00e9\\ud83d\\ude00\\n"'
json '[]'
json '{}'
json ' [ 1 , 2 ] '
json '[1,]'
json '[1 2]'
json '{"a" 1}'
json '{"a":1,}'
json '{a:1}'
json '[1'
json '"abc'
json '"\\x"'
json '"\\u12"'
json 'nul'
json 'null'
json 'truex'
json '01'
json '0x10'
json '-'
json '1.'
json '.5'
json '+1'
json 'NaN'
json 'Infinity'
json '1 2'
json ''
json '[1,2]]'
json '{"a":1}}'
json '"a	b"'
json "'a'"
json @str
`
