package engine

import (
	"math/rand"
	"strconv"
	"strings"
)

// generator makes random commands on a small set of keys.
type generator struct{ *rand.Rand }

func (g generator) pick(words ...string) string { return words[g.Intn(len(words))] }
func (g generator) key() string                 { return g.pick("a", "b", "c", "d", "e", "f") }

// val returns a string value: mostly a small integer, and sometimes text or a number that is hard
// to parse.
func (g generator) val() string {
	switch g.Intn(12) {
	case 0:
		return g.pick("9223372036854775807", "-9223372036854775808", "9223372036854775800", "-1", "007", "+5", " 5", "5 ", "-0", "0")
	case 1:
		return g.pick("1.5", "-2.25", "3e3", "0.1", "0.2", "abc", "nan", "inf", "1e400", "1e5000", "0x10", ".5", "5.", "1e", "")
	case 2:
		return strings.Repeat("x", g.Intn(100))
	case 3, 4:
		return g.pick("hello", "world", "hell", "ohello")
	}
	return strconv.Itoa(g.Intn(30) - 10)
}

// num returns an argument for a position or an increment, which may be invalid or extreme.
func (g generator) num() string {
	return g.pick("0", "1", "-1", "2", "-2", "3", "5", "-5", "10", "100", "-100", "x", "1.5", "9223372036854775807", "-9223372036854775808", "536870912")
}

// expiryTime returns a time that is clearly in the past or in the future, both for the engine and
// for Redis.
func (g generator) expiryTime() string {
	return g.pick("100000", "200000", "4000000000", "4000000001", "5000000000000", "9223372036854775", "9223372036854775807", "-5", "0", "x")
}

// uniqueTime returns a time that no other command uses. With equal times, the result of GT and LT
// would depend on a single millisecond.
func (g generator) uniqueTime() string {
	if g.Intn(4) == 0 {
		return g.pick("-5", "0", "x", "9223372036854775807")
	}
	return strconv.Itoa(1_000_000 + 1000*g.Intn(1_000_000))
}

// templates are commands for strings, hashes and keys in general, separated by | or a newline.
// Single lower-case letters are placeholders that generator.command replaces: k is a key, h the key
// of a hash, f a field, v a value, n a number, t a time, d a database, p and q patterns, o and x
// options.
var templates = strings.Split(strings.TrimSpace(`
SET k v|SET k v|SET k v NX|SET k v XX GET|SET k v GET|SET k v o|SET k v o o|SET k v o t|SET k v o t o|SET k v EX 1000 EX 2000|SET k v px 500000 PX 900000 NX|SET k v PX 5000 EX 3|GETEX k EX 1000 ex 2000|SET k v o o t
GET k|GET k|GETSET k v|SETNX k v|SETEX k t v|PSETEX k t v|MGET k k k|MSET k v k v|MSET k v k|MSETNX k v k v|APPEND k v|STRLEN k
SETRANGE k n v|GETRANGE k n n|SUBSTR k n n|GETEX k|GETEX k o|GETEX k o t|GETDEL k|INCR k|INCR k|DECR k|INCRBY k n|INCRBY k v|DECRBY k n|DECRBY k v
INCRBYFLOAT k v|INCRBYFLOAT k v|LCS k k|LCS k k LEN|LCS k k IDX|LCS k k IDX MINMATCHLEN n WITHMATCHLEN|LCS k k LEN IDX|LCS k k MINMATCHLEN n|LCS k k MINMATCHLEN
HSET h f v|HSET h f v f v|HSET h f v f v f v|HSET h f|HSET h f v f|HMSET h f v f v|HMSET h f v f|HSETNX h f v|HSETNX h f v|HGET h f|HGET h f|HMGET h f f f|HGETALL h|HGETALL h
HDEL h f|HDEL h f f|HDEL h f f f f|HDEL h|HEXISTS h f|HINCRBY h f n|HINCRBY h f n|HINCRBY h f v|HINCRBYFLOAT h f v|HINCRBYFLOAT h f v|HINCRBYFLOAT h f n|HKEYS h|HVALS h|HLEN h|HSTRLEN h f|HSTRLEN h f f
HSCAN h 0 COUNT 1000|HSCAN h 0 MATCH q COUNT 1000|HSCAN h 0 TYPE hash|HSCAN h +0 COUNT 1000|HSCAN h -0 COUNT 1000|HSCAN h - COUNT 9|HSCAN h x|HSCAN h 0 COUNT 0|HSCAN h 0 COUNT|HSCAN h 0 foo|HSCAN h
HRANDFIELD h 1000|HRANDFIELD h 1000 WITHVALUES|HRANDFIELD h 0|HRANDFIELD h 0 withvalues|HRANDFIELD h x|HRANDFIELD h 5 foo|HRANDFIELD h 5 WITHVALUES x|HRANDFIELD h -9223372036854775808|HRANDFIELD h -9223372036854775807 WITHVALUES|HRANDFIELD h 9223372036854775807 WITHVALUES
OBJECT ENCODING h|TYPE h|COPY h h|COPY h k REPLACE|RENAME h h|RENAME k h|DEL h|EXPIRE h t|TTL h|MOVE h d|SET h v|GET h|INCR h|APPEND h v|MGET h k|STRLEN h|GETEX h|GETDEL h|SETNX h v|LCS h k|GETSET h v|SET h v GET|SETRANGE h 0 v|GETRANGE h 0 -1
DEL k|DEL k k|UNLINK k k k|EXISTS k k|TOUCH k|TYPE k|KEYS *|KEYS p|RENAME k k|RENAMENX k k|COPY k k|COPY k k REPLACE|COPY k k DB d|COPY k k d
MOVE k d|SWAPDB d d|EXPIRE k t|EXPIRE k t x|EXPIREAT k t x|PEXPIRE k t x x|PEXPIREAT k t x|PEXPIREAT k t|EXPIREAT k t|PERSIST k|SET k v PXAT 1|GETEX k PXAT 1|PEXPIREAT k 1|EXPIRE k -5|TTL k|EXPIRETIME k|PEXPIRETIME k
OBJECT ENCODING k|OBJECT FREQ k|OBJECT foo k|OBJECT ENCODING|OBJECT HELP|FLUSHDB|FLUSHDB d|FLUSHALL ASYNC
SCAN 0 COUNT 1000|SCAN 0 MATCH p COUNT 1000|SCAN 0 TYPE string|SCAN 0 TYPE hash|SCAN x|SCAN 0 COUNT 0|SCAN 0 COUNT -1|SCAN 0 COUNT x|SCAN 0 COUNT|SCAN 0 foo
GET|GET k k|NOSUCH k v|nosuch|SET k|DEL|INCRBY k
`), "\n")

// containerTemplates are the templates for lists (l), sets (s), sorted sets (z), sorted sets with
// equal scores (i) and bitmaps (g). e is an element, j a position, r a score, y a score bound, u a
// lexicographic bound, a an option of ZADD, b a type of BITFIELD, and o a bit offset.
var containerTemplates = strings.Split(strings.TrimSpace(`
LPUSH l e|LPUSH l e e e|RPUSH l e|RPUSH l e e e|RPUSH l e e e e e e|LPUSHX l e e|RPUSHX l e|LPOP l|RPOP l|LPOP l j|RPOP l j|LPOP l j j|LLEN l|LINDEX l j|LSET l j e|LINSERT l BEFORE e e|LINSERT l AFTER e e|LINSERT l x e e
LRANGE l j j|LRANGE l 0 -1|LRANGE l 0 -1|LTRIM l j j|LREM l j e|LREM l 0 e|LPOS l e|LPOS l e RANK j|LPOS l e COUNT j|LPOS l e COUNT 0 RANK j|LPOS l e MAXLEN j COUNT 0|LPOS l e RANK|LPOS l e foo 1
LMOVE l l LEFT RIGHT|LMOVE l l RIGHT LEFT|LMOVE l l LEFT LEFT|LMOVE l l RIGHT RIGHT|LMOVE l l x LEFT|RPOPLPUSH l l|RPOPLPUSH l s|LMPOP 1 l LEFT|LMPOP 2 l l RIGHT COUNT j|LMPOP 2 l LEFT|LMPOP 0 l LEFT|LMPOP 1 l x|LMPOP 1 l LEFT COUNT 2 COUNT 2|LMPOP x l LEFT
SADD s e|SADD s e e e|SADD s j j j|SADD s e e e e e|SREM s e|SREM s e e e|SCARD s|SISMEMBER s e|SMISMEMBER s e e e|SMEMBERS s|SMEMBERS s|SMOVE s s e|SMOVE s l e|SPOP s 1000|SPOP s 0|SPOP s j j|SPOP s -1|SRANDMEMBER s 1000|SRANDMEMBER s 0|SRANDMEMBER s x
SSCAN s 0 COUNT 1000|SSCAN s 0 MATCH q COUNT 1000|SSCAN s x|SINTER s s|SINTER s|SUNION s s s|SUNION s|SDIFF s s|SDIFF s s s|SINTERSTORE s s s|SUNIONSTORE s s s|SDIFFSTORE s s s|SDIFFSTORE l s|SINTERCARD 2 s s|SINTERCARD 2 s s LIMIT j|SINTERCARD 3 s s|SINTERCARD 0 s|SINTERCARD 1 s LIMIT|SINTERCARD x s|SINTER s l
ZADD z r e|ZADD z r e r e r e|ZADD z r e r e|ZADD z a r e|ZADD z a r e r e|ZADD z a a r e|ZADD z CH r e r e|ZADD z INCR r e|ZADD z a INCR r e|ZADD z INCR r e r e|ZADD z a a a r e|ZADD z r|ZINCRBY z r e|ZINCRBY z r e|ZCARD z|ZSCORE z e|ZMSCORE z e e|ZRANK z e|ZREVRANK z e|ZREM z e|ZREM z e e e
ZCOUNT z y y|ZADD i 0 e 0 e 0 e|ZLEXCOUNT i u u|ZRANGEBYLEX i u u|ZREVRANGEBYLEX i u u LIMIT j j|ZRANGE i u u BYLEX|ZRANGE i u u BYLEX REV LIMIT j j|ZREMRANGEBYLEX i u u|ZRANGESTORE i i u u BYLEX|ZRANGE z j j|ZRANGE z 0 -1 WITHSCORES|ZRANGE z 0 -1 WITHSCORES|ZRANGE z j j REV|ZRANGE z j j REV WITHSCORES|ZRANGE z y y BYSCORE|ZRANGE z y y BYSCORE REV|ZRANGE z y y BYSCORE LIMIT j j WITHSCORES|ZRANGE z y y REV BYSCORE LIMIT j j|ZRANGE z 0 -1 LIMIT 1 1|ZRANGE i u u BYLEX WITHSCORES|ZRANGE z 0 1 foo
ZREVRANGE z j j|ZREVRANGE z j j WITHSCORES|ZRANGEBYSCORE z y y|ZRANGEBYSCORE z y y WITHSCORES|ZRANGEBYSCORE z y y LIMIT j j|ZREVRANGEBYSCORE z y y|ZREVRANGEBYSCORE z y y LIMIT j j WITHSCORES|ZRANGEBYSCORE z y y REV|ZRANGESTORE z z j j|ZRANGESTORE z z y y BYSCORE|ZRANGESTORE z z y y BYSCORE LIMIT j j REV|ZRANGESTORE z z 0 -1 WITHSCORES
ZREMRANGEBYRANK z j j|ZREMRANGEBYSCORE z y y|ZPOPMIN z|ZPOPMAX z|ZPOPMIN z j|ZPOPMAX z j|ZPOPMIN z 1 1|ZMPOP 1 z MIN|ZMPOP 2 z z MAX COUNT j|ZMPOP 1 z LEFT|ZRANDMEMBER z 1000|ZRANDMEMBER z 1000 WITHSCORES|ZRANDMEMBER z 0|ZRANDMEMBER z 5 x|ZRANDMEMBER z -9223372036854775808|ZSCAN z 0 COUNT 1000|ZSCAN z 0 MATCH q COUNT 1000|ZSCAN z x
ZUNION 2 z z|ZUNION 2 z z WITHSCORES|ZUNION 2 z s WITHSCORES|ZUNION 2 z z WEIGHTS r r WITHSCORES|ZUNION 2 z z AGGREGATE MIN WITHSCORES|ZUNION 3 z z s AGGREGATE MAX WEIGHTS 1 2 3 WITHSCORES|ZINTER 2 z z WITHSCORES|ZINTER 2 z s WEIGHTS r r AGGREGATE SUM WITHSCORES|ZDIFF 2 z z|ZDIFF 2 z s WITHSCORES|ZDIFF 2 z z WEIGHTS 1 2|ZUNION 0 z|ZUNION x z|ZUNION 3 z z|ZUNION 1 l
ZUNIONSTORE z 2 z z|ZUNIONSTORE z 2 z s WEIGHTS r r|ZINTERSTORE z 2 z z AGGREGATE MAX|ZDIFFSTORE z 2 z z|ZUNIONSTORE z 2 z z WITHSCORES|ZUNIONSTORE z 2 z z AGGREGATE x|ZUNIONSTORE z 2 z z WEIGHTS 1 x|ZINTERCARD 2 z z|ZINTERCARD 2 z s LIMIT j|ZUNIONSTORE z 0 z
OBJECT ENCODING l|OBJECT ENCODING s|OBJECT ENCODING z|TYPE l|TYPE s|TYPE z|DEL l|DEL s|DEL z|EXISTS l s z|COPY l l|COPY z z REPLACE|COPY s s|RENAME l l|RENAME s s|RENAME z z|GET l|SET z v|APPEND s v|LPUSH z e|SADD l e|ZADD s r e|HSET l f v|INCR z|SCAN 0 TYPE list COUNT 1000|SCAN 0 TYPE zset COUNT 1000|SCAN 0 TYPE set COUNT 1000
SETBIT g o 1|SETBIT g o 0|SETBIT g o 2|GETBIT g o|BITCOUNT g|BITCOUNT g j j|BITCOUNT g j j BIT|BITCOUNT g j j x|BITCOUNT g 1|BITPOS g 0|BITPOS g 1|BITPOS g 0 j|BITPOS g 1 j|BITPOS g 0 j j|BITPOS g 1 j j|BITPOS g 0 j j BIT|BITPOS g 1 j j BIT|BITPOS g 2|SET g e|GET g|STRLEN g|DEL g|BITOP AND g g g|BITOP OR g g g|BITOP XOR g g g g|BITOP NOT g g|BITOP NOT g g g|BITOP x g g|GET g
BITFIELD g GET b o|BITFIELD g SET b o j|BITFIELD g SET b o j|BITFIELD g INCRBY b o j|BITFIELD g INCRBY b o j|BITFIELD g OVERFLOW SAT INCRBY b o j|BITFIELD g OVERFLOW FAIL INCRBY b o j GET b o|BITFIELD g OVERFLOW SAT SET b o j|BITFIELD g OVERFLOW FAIL SET b o j|BITFIELD g SET b #1 j GET b #1 INCRBY b #2 j|BITFIELD g OVERFLOW x GET b o|BITFIELD_RO g GET b o|BITFIELD_RO g SET b o j|BITFIELD g|BITFIELD g GET|GET g
SORT l ALPHA|SORT l ALPHA DESC LIMIT j j|SORT s ALPHA|SORT l BY nosort GET # GET w* GET h*->f GET x|SORT l ALPHA STORE l|SORT s BY nosort STORE l|SORT_RO l ALPHA|SORT_RO l STORE l|SORT g|SORT l foo|SORT l LIMIT 1
SET we1 j|SET we2 5|SET w1 j|SET w2 e|HSET he1 f 3 g 4|HSET he2 f j|HSET h1 f 9|DEL we1 w1 he1
EXPIRE l t|TTL l|PERSIST l|GETDEL l|LPUSH|ZADD z|SADD s|LRANGE l 0|MOVE l 1
`), "\n")

// command picks one of the templates and replaces its placeholders with random arguments.
func (g generator) command(templates []string) []string {
	lines := strings.Split(g.pick(templates...), "|")
	var words []string
	line := g.pick(lines...)
	for i, w := range strings.Fields(line) {
		switch {
		case i == 0: // the name of the command
		case w == "k":
			w = g.key()
		case w == "h":
			// Mostly use dedicated keys, which other commands rarely touch.
			w = g.pick("ha", "hb", "hc")
			if g.Intn(20) == 0 {
				w = g.key()
			}
		case w == "q":
			w = g.pick("*", "f1", "f[12]", "ff*", "?")
		case w == "v":
			w = g.val()
		case w == "n":
			w = g.num()
		case w == "t" && (line == "EXPIRE k t x" || line == "PEXPIRE k t x x"):
			w = g.uniqueTime()
		case w == "t":
			w = g.expiryTime()
		case w == "d":
			w = g.pick("0", "1", "2", "15", "16", "-1", "x")
		case w == "p":
			w = g.pick("*", "a", "[a-c]", "[^a]", "?", "??", "[c-a]*", "\\a", "[", "[a", "")
		case w == "o" && !strings.Contains(line, " g "): // an option of SET or GETEX, unless the command is for a bitmap
			w = g.pick("EX", "PX", "EXAT", "PXAT", "KEEPTTL", "NX", "XX", "GET", "PERSIST", "foo", "ex", "pxat")
		case w == "x":
			w = g.pick("NX", "XX", "GT", "LT", "foo", "gt")
		case w == "l" || w == "s" || w == "z":
			w += g.pick("1", "1", "2", "3")
			if g.Intn(50) == 0 {
				w = g.pick("l1", "s1", "z1")
			}
		case w == "g":
			w = g.pick("g1", "g2", "g3")
		case w == "o": // a bit offset
			w = g.pick("0", "1", "7", "8", "9", "13", "40", "100", "-1", "x", "4294967295", "4294967296")
			if w == "4294967295" && !strings.Contains(line, "GETBIT") { // takes 512 MB
				w = "200"
			}
		case w == "b":
			w = g.pick("u1", "u8", "i8", "i5", "u13", "i16", "u32", "i64", "u63", "i1", "u64", "i65", "x8", "u")
		case w == "i": // equal scores, because only then is the order by name defined
			w = g.pick("i1", "i2")
		case w == "e":
			w = g.pick("e1", "e2", "e3", "1", "2", "-3", "70000", "", "E", "e10")
			if g.Intn(100) == 0 {
				w = strings.Repeat("e", 70)
			}
		case w == "j":
			w = g.pick("0", "1", "-1", "2", "-2", "3", "-3", "5", "10", "-10", "100", "x", "9223372036854775807", "-9223372036854775808")
		case w == "r":
			w = g.pick("0", "1", "-1", "2", "2", "1.5", "0.1", "1e3", "-2.25", "3.3333333333333335", "inf", "-inf", "+inf", "nan", "x", "1e400", "1e-400", "0x10", "-0", "12345678901234567890", " 1", "1 ", "")
		case w == "a":
			w = g.pick("NX", "XX", "GT", "LT", "CH", "INCR", "foo")
		case w == "y":
			w = g.pick("0", "1", "(1", "2", "(2", "-inf", "+inf", "-inf", "+inf", "inf", "(0.1", "x", "", "(", "1.5", "nan")
		case w == "u":
			w = g.pick("-", "+", "[e1", "(e1", "[e2", "(e3", "[", "(", "e", "", "++", "[1")
		case w == "f":
			w = g.pick("f1", "f2", "f3", "f4", strings.Repeat("f", 70))
		}
		words = append(words, w)
	}
	return words
}
