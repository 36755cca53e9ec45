//go:build e2e

package engine

import (
	"strings"
	"testing"
)

// TestScriptsLikeRedis runs scripts here and in a real Redis: the replies must be the same.
func TestScriptsLikeRedis(t *testing.T) {
	server := startRedis(t)
	for _, proto := range []string{"2", "3"} {
		e := New(Options{})
		server.do(t, "HELLO", proto)
		server.do(t, "FLUSHALL")
		for _, line := range strings.Split(strings.TrimSpace(scripts), "\n") {
			script, rest, _ := strings.Cut(line, " ~~ ")
			words := append([]string{"EVAL", script}, strings.Fields(rest)...)
			if rest == "" {
				words = append(words, "0")
			}
			got := apply(e, 1_000_000, proto[0]-'0' /* RESP version */, 0 /* db */, words...)
			if want := server.do(t, words...); got != want {
				t.Errorf("RESP%s %s\n got %q\nwant %q", proto, line, got, want)
			}
		}
	}
}

// scripts has a script on each line. After " ~~ " follow its numkeys, keys and arguments, if it has
// any.
const scripts = `
return 1
return 3.99
return -3.99
return 'text'
return nil
return true
return false
return {1,2,'a',nil,4}
return {1,{2,{3,'x'}}}
return {err='MY problem'}
return {ok='fine'}
return {}
return {KEYS[1],KEYS[2],ARGV[1],ARGV[2]} ~~ 2 a b c d
return #KEYS .. ' ' .. #ARGV ~~ 1 a b c
return redis.call('SET', KEYS[1], ARGV[1]) ~~ 1 k v
return redis.call('get', KEYS[1]) ~~ 1 k
return redis.call('get', 'absent')
return redis.call('INCR', 'n')
return redis.call('INCR', 'k')
return redis.pcall('INCR', 'k')
return redis.pcall('INCR', 'k').err
local r = redis.pcall('INCR', 'k') return {type(r), r.err}
return pcall(function() error('x') end)
return {pcall(error, 'x')}
local ok, e = pcall(redis.call, 'INCR', 'k') return {tostring(ok), e.err}
return redis.call('lpush', 'l', 1, 2, 3)
return redis.call('lrange', 'l', 0, -1)
return redis.call('hset', 'h', 'f', 1.5)
return redis.call('hgetall', 'h')
return redis.call('hget', 'h', 'f') + 1
return redis.call('zadd', 'z', 1.5, 'a', 2, 'b')
return redis.call('zrange', 'z', 0, -1, 'withscores')
return redis.call('zscore', 'z', 'a')
return redis.call('type', 'z')
return redis.call('type', 'z').ok
return redis.call('sadd', 's', 'a')
return redis.call('smembers', 's')
redis.setresp(3) return redis.call('hgetall', 'h')
redis.setresp(3) return redis.call('zscore', 'z', 'a')
redis.setresp(3) return redis.call('smembers', 's')
redis.setresp(3) return redis.call('get', 'absent')
redis.setresp(3) return redis.call('hgetall', 'h').map.f
redis.setresp(3) return true
redis.setresp(4)
return redis.call('ping')
return redis.call('echo', 'x')
return redis.call('nosuch')
return redis.call('get')
return redis.call()
return redis.call({})
return redis.call('get', nil)
return redis.call('subscribe', 'a')
return redis.call('multi')
return redis.call('eval', 'return 1', 0)
redis.call('select', 1) redis.call('set', 'other', 1) return redis.call('dbsize')
return redis.call('exists', 'other')
return redis.error_reply('MY ERR')
return redis.error_reply('oops')
return redis.status_reply('FINE')
return redis.error_reply()
return redis.sha1hex('abc')
return cmsgpack.pack(math.fmod(1, 0)) .. bit.band(math.fmod(1, 0), 1) .. struct.pack('df', math.fmod(1, 0), math.fmod(1, 0))
return {pcall(cjson.decode, '[1x]')}
for i = 1, 30 do redis.call('sadd', 'letters', string.rep('b', i), 'a' .. i) end return redis.call('sort', 'letters', 'by', '_')
return redis.call('sort', 'letters', 'by', 'nosort', 'desc', 'limit', 0, 3)
return redis.call('sort', 'letters', 'by', 'nosort', 'store', 'sorted')
return redis.call('lrange', 'sorted', 0, -1)
local g = getmetatable(_G) g.__index = {}
getmetatable('').__index = nil
return getmetatable({})
return redis.sha1hex()
error('boom')
error({err='MY boom'})
error('boom', 0)
error({err='MY boom'}, 2)
return x
x = 1
_G.x = 1
string.rep = nil
rawset(_G, 'x', 1)
setmetatable(_G, nil)
KEYS = 1
return 1 +
local x = 'a
return tostring(1e15)..' '..tostring(0.1)..' '..tostring(1e100)..' '..tostring(123456789012345678)..' '..tostring(100)
return 1/3 .. ' ' .. 10/2 .. ' ' .. 2^53 .. ' ' .. 2^0.5 .. ' ' .. 7 % 3 .. ' ' .. -7 % 3 .. ' ' .. 5.5 % 2
return '010'+0
return '0x10'*2
return '10' / 4 .. ''
return 'a'+1
return {} + 1
return {} .. 'a'
return nil .. 'a'
return tonumber('0x10')..tonumber('010')..tonumber('1e3')..tonumber(' 5 ')..tonumber('ff', 16)..tonumber('777', 8)
return {tostring(tonumber('')), tostring(tonumber('x')), tostring(tonumber('1 2')), tostring(tonumber('9', 8)), tostring(tonumber(nil))}
return {type(nil), type(1), type('a'), type({}), type(type), type(cjson.null)}
return string.format('%d %5d %-5d| %05d %x %X %o %c %s %q %%', 42, 42, 42, 42, 255, 255, 8, 65, 'text', 'a"b')
return string.format('%.2f %e %g %10.3f %G %i', 3.14159, 12345.678, 0.00001, 2.5, 1e20, 7)
return string.format('%5s|%-5s|%.2s', 'a', 'b', 'cde')
return string.format('%d', 'x')
return string.format('%d')
return string.format('%y', 1)
return string.rep('ab', 3) .. string.reverse('abc') .. string.upper('aä') .. string.lower('ABC') .. string.len('abc')
return {string.byte('abc', 1, -1)}
return string.char(104, 105)
return {string.find('hello world', 'o w'), string.find('hello', 'l+'), string.find('hello', 'xyz'), string.find('a.b', '.', 1, true)}
return {string.find('hello', '(l)(l)')}
return {string.match('key=value', '(%w+)=(%w+)')}
return {string.match('  trim  ', '^%s*(.-)%s*$')}
return {string.match('2024-01-02', '(%d+)-(%d+)-(%d+)')}
return {string.match('f(a(b)c)d', '%b()')}
return {string.match('THE (quick) fox', '%f[%a]%a+%f[%A]')}
return {string.match('hello', '()ll()')}
return {string.gsub('hello world', 'o', '0')}
return {string.gsub('hello world', '(%w+)', '<%1>')}
return {string.gsub('hello', '', '-')}
return {string.gsub('abc', '%w', {a='1', b=true})}
return {string.gsub('abc', '%w', function(c) return c .. c end, 2)}
return {string.gsub('abc', '^a', 'x')}
return {string.gsub('$name is $age', '%$(%w+)', {name='Bob', age=42})}
return string.gsub('abc', '(', 'x')
return string.find('abc', '[a')
return string.find('abc', '%')
local t = {} for w in string.gmatch('one two  three', '%a+') do t[#t+1] = w end return t
local t = {} for k, v in string.gmatch('a=1, b=2', '(%w+)=(%w+)') do t[#t+1] = k .. v end return t
return ('x'):rep(3) .. #'abc'
return string.sub('hello', 2, 3) .. string.sub('hello', -3) .. string.sub('hello', 0) .. string.sub('hello', 10) .. string.sub('hello', 2, -2)
return table.concat({1, 2, 3}, ', ')
return table.concat({1, {}, 3})
return table.concat({'a', 'b', 'c'}, '-', 2, 3)
local t = {3, 1, 2} table.sort(t) return t
local t = {3, 1, 2} table.sort(t, function(a, b) return a > b end) return t
local t = {1, 2, 3} table.insert(t, 4) table.insert(t, 1, 0) return t
local t = {1, 2, 3} return {table.remove(t), table.remove(t, 1), #t}
local t = {} return {tostring(table.remove(t))}
return table.getn({1, 2, 3}) + table.maxn({1, 2, [10] = 3})
return {unpack({1, 2, 3})}
return {select('#', 1, 2, 3), select(2, 'a', 'b', 'c')}
return {math.floor(2.7), math.ceil(2.1), math.max(1, 5, 3), math.min(4, 2), math.abs(-3), math.sqrt(16), math.pow(2, 10), math.fmod(7, 3)}
return string.format('%.12f %.12f %.12f %.12f', math.sin(1), math.cos(1), math.tan(1), math.atan(1))
return string.format('%.12f %.12f %.12f %.12f', math.exp(1), math.log(10), math.log10(1000), math.atan2(1, -2))
return string.format('%.12f %.12f %.12f', math.asin(0.5), math.acos(0.5), math.pow(2, 0.5))
return string.format('%.12f %.12f %.12f %.12f', math.sinh(1), math.cosh(1), math.tanh(1), math.pi)
return math.random(1, 0)
return {math.modf(3.7)}
return {math.frexp(8), math.ldexp(0.5, 4)}
return cjson.encode({1, 2, {a = 1}}) .. cjson.encode({}) .. cjson.encode('a/b"\n') .. cjson.encode(1.5) .. cjson.encode(cjson.null)
return cjson.encode({[1] = 'a', [100] = 'b'})
return cjson.encode(function() end)
return cjson.encode(1/0)
return cjson.decode('{"a":[1,2,{"b":null}],"c":"x\\u00e9\\n"}').c
return cjson.decode('[1,2.5,"x",true,false,null]')
return cjson.decode('{"a":1}').a + 1
return tostring(cjson.decode('[null]')[1] == cjson.null)
return cjson.decode('{"a":')
return cjson.decode('[1,2')
return cjson.decode('x')
return cmsgpack.unpack(cmsgpack.pack({1, 2, 3}))
return cmsgpack.pack(1, -1, 300, 'abc', 1.5, true, nil, {a = 1})
return {cmsgpack.unpack(cmsgpack.pack(1, -100, 70000, 'abc', 1.5, true, 'x'))}
return {cmsgpack.unpack_one(cmsgpack.pack('a', 'b'))}
return {cmsgpack.unpack_limit(cmsgpack.pack('a', 'b', 'c'), 2)}
return {bit.band(12, 10), bit.bor(12, 10), bit.bxor(12, 10), bit.bnot(0), bit.lshift(1, 4), bit.rshift(256, 4), bit.arshift(-16, 2), bit.tobit(4294967295)}
return {bit.tohex(255), bit.tohex(255, 4), bit.tohex(-1, -4), bit.rol(1, 31), bit.ror(1, 1), bit.bswap(1)}
return struct.pack('>I2i4s', 1, -2, 'abc')
return {struct.unpack('>I2i4s', struct.pack('>I2i4s', 1, -2, 'abc'))}
return {struct.unpack('<dfb', struct.pack('<dfb', 1.5, 0.5, -3)), struct.size('>I2i4')}
local co = coroutine.wrap(function() coroutine.yield(1) coroutine.yield(2) end) return {co(), co()}
local f = loadstring('return 1 + 1') return f()
return {loadstring('return +')}
local s = 0 for i = 1, 100 do s = s + i end return s
local i = 0 while true do i = i + 1 if i > 5 then break end end return i
local i = 0 repeat i = i + 1 until i >= 3 return i
local t = setmetatable({}, {__index = function(t, k) return k .. '!' end}) return t.x
local t = setmetatable({}, {__add = function(a, b) return 42 end}) return t + 1
local t = setmetatable({}, {__concat = function(a, b) return 'joined' end}) return t .. 'x'
local t = setmetatable({}, {__tostring = function() return 'me' end}) return tostring(t)
return {'a' < 'b', 1 < 2, 'a' == 'a', 1 ~= 1}
return tostring(nil) .. tostring(true)
local function f(...) return select('#', ...) end return f(nil, nil)
local a, b = (function() return 1, 2 end)() return a .. b
return _VERSION
return redis.REDIS_VERSION_NUM
return redis.log(redis.LOG_WARNING, 'x')
return redis.replicate_commands()
local ok, e = pcall(redis.call, 'INCR', 'k') return {type(e), tostring(e)}
local e = redis.pcall('INCR', 'k') local t = {} for k, v in pairs(e) do t[#t+1] = k end table.sort(t) return t
return {xpcall(function() redis.call('INCR', 'k') end, function(e) return type(e) end)}
local ok, e = pcall(function() local a = nil; a.b = 1 end) return e
local ok, e = pcall(function() return x.y.z end) return e
local a = {} ; a.b.c = 1
local a = {} ; return a.b()
local a = {} ; return a:b()
local a ; return a()
local a return (function() return a.b end)()
local a return (function() return a + 1 end)()
return ('x')()
local a = {}; return a + 1
local a = {}; return a.x + 1
local a = {}; return 'x' .. a.x
local a; return a .. 'x'
return 1 < 'x'
return 1 > 'x'
return {} < {}
return nil < 1
return nil >= 1
local a; return #a
return -{}
local a; return -a
local a = {}; a[nil] = 1
local a = {}; a[0/0] = 1
return next({}, 'x')
for i = 'a', 2 do end
for i = 1, {} do end
for i = 1, 2, 'x' do end
for k in 5 do end
return string.rep()
return ('x'):rep({})
return string.rep('x', {})
return math.floor('x')
return setmetatable(1, {})
return setmetatable({}, 1)
local t = setmetatable({}, {__metatable=1}) return setmetatable(t, {})
return getmetatable(setmetatable({}, {__metatable=1}))
return tostring()
return ipairs()
return pairs(nil)
return unpack({}, 1, 1e8)
local function f() return f() + 1 end return f()
return select(0)
return {select(-1, 1, 2)}
table.sort({3,1,'x'})
local t = {} for i = 1, 100 do t[i] = i % 7 end table.sort(t, function(a,b) return true end)
local t = {} for i = 1, 50 do t[i] = {i * 7 % 5, i} end table.sort(t, function(a, b) return a[1] < b[1] end) local s = '' for i, v in ipairs(t) do s = s .. v[2] .. ' ' end return s
error()
error(nil)
error(5)
error('boom', 2)
error(true)
local function f() error('boom', 2) end f()
local function f() error('boom') end f()
local function f() error('boom', 3) end local function g() f() return 1 end g() return 1
local ok, e = pcall(function() error({err='E x'}) end) error(e)
return coroutine.resume(5)
local c = coroutine.create(function() error('x') end) return {tostring(coroutine.resume(c))}
local c = coroutine.create(function() error('x') end) local ok, e = coroutine.resume(c) return e
local c = coroutine.wrap(function() error('x') end) c()
local c = coroutine.wrap(function() end) c() c()
local c c = coroutine.create(function(a, b) local x = coroutine.yield(a + b) return x, coroutine.status(c) end) local t = {coroutine.resume(c, 1, 2)} t[#t+1] = coroutine.status(c) local u = {coroutine.resume(c, 'in')} return {t[2], t[3], u[2], u[3], coroutine.status(c)}
coroutine.yield(1)
return tostring(print)
return newproxy()
return _G.foo
assert(false)
assert(nil, 'msg')
assert()
assert(false, {err='X y'})
return {assert(1, 2, 3)}
return {xpcall(function() error('a') end, function(e) return e .. '!' end)}
return getfenv
return os.clock() >= 0
break
return ...
return '\65\066' .. [[x]] .. #'\z'
return 0x10 .. 1e2 .. .5
local t = {1, 2, nil, 4} return #t
local t = {n = 1, 10, 20, [3] = 30, [1] = 99} return {#t, t[1], t[3], t.n}
local t = {} for i = 1, 10 do t[i] = i end for i = 1, 10 do t[i] = nil end return {#t, tostring(next(t))}
local t = {} for i = 1, 10 do t['k' .. i] = i end for k in pairs(t) do t[k] = nil end return tostring(next(t))
local t = {5, 6, 7} table.insert(t, 2, 9) table.insert(t, 5, 1) return {table.remove(t, 1), table.remove(t), unpack(t)}
local f = {} for i = 1, 3 do f[i] = function() i = i + 1 return i end end return {f[1](), f[1](), f[2](), f[3]()}
local function f(...) local a, b = ... return b, a, select('#', ...) end return {f(1, 2, 3)}
local function f(...) return ... end return {f(1, 2), f(3, 4)}
local function f(...) return ... end return {(f(1, 2)), (f(3, 4))}
local t = {} function t.a(x) return x end function t:b(x) return self == t and x end return {t.a(1), t:b(2), t.b(t, 3)}
local a, b, c = 1 return {tostring(a), tostring(b), tostring(c)}
local a, b = 1, 2 a, b = b, a return {a, b}
local t, i = {}, 1 i, t[i] = i + 1, 20 return {i, t[1], tostring(t[2])}
local i = 10 repeat local j = i i = i - 1 until j < 5 return i
for i = 3, 1 do return i end return 'none'
local s = '' for i = 3, 1, -1 do s = s .. i end for i = 1, 2, 0.5 do s = s .. i end return s
local function f(n) if n == 0 then return 'done' end return f(n - 1) end return f(100000)
local t = setmetatable({}, {__newindex = function(t, k, v) rawset(t, k, v * 2) end, __call = function(self, x) return x + 1 end}) t.a = 5 return {t.a, t(1)}
local mt = {__eq = function() return true end, __lt = function() return true end, __le = function() return false end} local a, b = setmetatable({}, mt), setmetatable({}, mt) return {a == b, a < b, a <= b, a ~= b, a > b}
local t = setmetatable({}, {__unm = function() return 7 end, __len = function() return 9 end}) return {-t, #t}
return {tostring(1 == 1.0), tostring('1' == 1), tostring(0 == -0), 7 / 2 * 2, 2 ^ 3 ^ 2, -2 ^ 2, 1 .. 2}
return {tostring(nil and 1), tostring(false or nil), 1 and 2, nil or 3, tostring(not nil)}
if nil then return 1 elseif false then return 2 elseif 1 then return 3 else return 4 end
return #('a' .. 1 .. 2.5)
return string.format('%s %s %s', nil, true, {1} ~= nil)
return tostring(-0) .. ' ' .. tostring(1/1) .. ' ' .. 100000000000000 .. ' ' .. 1e14 .. ' ' .. 123456789012345
return {pcall(string.rep)}
return {pcall(string.rep, 'x', -1)}
local x <const> = 1
x.y.z = 1
for i, v in ipairs({1, 2, nil, 4}) do if i > 2 then return i end end return 'two'
`
