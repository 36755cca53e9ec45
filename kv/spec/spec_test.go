package spec

import (
	"strings"
	"testing"
)

func split(text string) (args [][]byte) {
	for w := range strings.FieldsSeq(text) {
		args = append(args, []byte(w))
	}
	return args
}

// The first table maps a call to the name of the command that Find returns, or to "" if there is
// none.
func TestFind(t *testing.T) {
	for call, want := range map[string]string{
		"get": "get", "GeT a b": "get", "nope": "", "": "", strings.Repeat("x", 100): "", "client": "client",
		"CLIENT list": "client|list", "client nope": "", "client " + strings.Repeat("x", 100): "", "client|list": "",
		"get list": "get",
	} {
		got := ""
		if c := Find(split(call)); c != nil {
			got = c.Name
		}
		if got != want {
			t.Errorf("%q is %q, want %q", call, got, want)
		}
	}
	for call, want := range map[string]bool{"client nope": true, "CLIENT": true, "get nope": false, "nope": false, "": false} {
		if got := Container(split(call)) != nil; got != want {
			t.Errorf("%q begins with a container command: %v", call, got)
		}
	}
	if Named("Client|LIST") == nil || Named("nope") != nil {
		t.Error("Named must ignore case and return nil for an unknown name")
	}
}

// Each entry of the table is complete and in the right order.
func TestEntriesAreComplete(t *testing.T) {
	for i, c := range All() {
		if c.Index != i || c.Name != strings.ToLower(c.Name) || c.Arity == 0 || c.Summary == "" || c.Group == "" {
			t.Errorf("%+v", c)
		}
		for w := range strings.FieldsSeq(c.ACL) {
			if !c.HasCategory(w) || !strings.Contains(" "+strings.Join(Categories, " ")+" ", " "+w+" ") {
				t.Errorf("%s: ACL category %s", c.Name, w)
			}
		}
		if c.NonBlocking != "" && (Named(c.NonBlocking) == nil || !c.Is(Blocking)) {
			t.Errorf("%s has an invalid NonBlocking: %q", c.Name, c.NonBlocking)
		}
		for _, sub := range c.ShownSubs() {
			if !strings.HasPrefix(sub.Name, c.Name+"|") || sub.Group != c.Group {
				t.Errorf("%+v is a subcommand of %s", sub, c.Name)
			}
		}
	}
	for _, c := range Shown() {
		if c.Is(Hidden) || c.isSub {
			t.Errorf("%s is shown", c.Name)
		}
	}
}

// A positive arity is the exact number of words, and a negative arity is the minimum.
func TestArity(t *testing.T) {
	for _, test := range []struct {
		arity, words int
		ok           bool
	}{
		{2, 2, true},
		{2, 1, false},
		{2, 3, false},
		{2, 0, false},
		{-2, 2, true},
		{-2, 1, false},
		{-2, 1 << 20, true},
		{-1, 1, true},
		{-1, 0, false},
	} {
		if c := (&Command{Arity: test.arity}); c.ArityOK(test.words) != test.ok {
			t.Errorf("arity %d, %d words: ArityOK = %v", test.arity, test.words, !test.ok)
		}
	}
}

// TestKeys covers every form of key specification. Each row has a call, the keys that must be found
// in it, and the specification.
func TestKeys(t *testing.T) {
	xread := keysAfter("STREAMS", 1, -1, 2, RO|Access)
	zunionstore := key(1, OW|Update).and(countedKeys(2, RO|Access))
	migrate := key(3, RW).and(keysAfter("KEYS", -2, -1, 0, RW|Incomplete))
	for _, test := range []struct {
		call, want string
		keys       KeySpecs
	}{
		{"GET a b", "a", key(1, RO)},
		{"MSET a 1 b 2", "a b", keys(1, -1, 2, OW)},
		{"BLPOP a b 0", "a b", keys(1, -2, 1, RW)},
		{"LCS a b LEN", "a b", keys(1, 2, 1, RO)},
		{"LMPOP 2 a b LEFT", "a b", countedKeys(1, RW)},
		{"LMPOP 3 a b", "", countedKeys(1, RW)},
		{"LMPOP 0 a b", "", countedKeys(1, RW)},
		{"LMPOP -1 a b", "", countedKeys(1, RW)},
		{"LMPOP 9223372036854775807 a b", "", countedKeys(1, RW)},
		{"LMPOP x a b", "", countedKeys(1, RW)},
		{"EVAL code 1 a b", "a", countedKeys(2, RW)},
		{"EVAL code 0", "", countedKeys(2, RW)},
		{"EVAL code", "", countedKeys(2, RW)},
		{"ZUNIONSTORE to 2 a b WEIGHTS 1 2", "to a b", zunionstore},
		{"XREAD COUNT 2 streams a b 0 0", "a b", xread},
		{"XREAD STREAMS", "", xread},
		{"XREAD a 0", "", xread},
		{"SORT a GET x STORE to", "a to", key(1, RO).and(unknownKeys(RO)).and(hiddenKeyAfter("STORE", 2, OW))},
		{"SORT a BY store LIMIT 0 1 STORE b STORE to", "a to", key(1, RO).and(unknownKeys(RO)).and(hiddenKeyAfter("STORE", 2, OW))},
		{"GEORADIUS a 1 2 3 km STORE to", "a to", key(1, RO).and(keysAfter("STORE", 6, 0, 0, OW))},
		{"MIGRATE h 1 k 0 5 KEYS a b", "k a b", migrate},
		{"MIGRATE h 1 k 0 5", "k", migrate},
		{"SPUBLISH c m", "", key(1, NotKey)},
	} {
		c := &Command{Name: "x", Keys: test.keys}
		var got, flagged []string
		c.EachKey(split(test.call), func(k []byte) { got = append(got, string(k)) })
		c.EachKeyFlags(split(test.call), func(k []byte, f KeyFlags) {
			flagged = append(flagged, string(k))
			if len(f.Names()) == 0 {
				t.Errorf("%s: no flags for %s", test.call, k)
			}
		})
		if strings.Join(got, " ") != test.want || strings.Join(flagged, " ") != test.want {
			t.Errorf("%s: keys %v, with flags %v, want %s", test.call, got, flagged, test.want)
		}
	}
}

// The keys that a call uses, and how it uses them, may depend on its options. Redis's key
// specifications, which COMMAND GETKEYS shows, miss some of the keys of these calls. shown is the
// result of EachKey, and used is the result of EachUsedKey, with which permissions are checked.
func TestUsedKeys(t *testing.T) {
	for _, tc := range []struct{ call, shown, used string }{
		{"georadius g 0 0 1 km STORE a STORE b", "g a", "g a b"},
		{"georadius g 0 0 1 km storedist a COUNT 1 storedist b", "g a", "g a b"},
		{"georadiusbymember g STORE 1 km STORE a STORE b", "g a", "g a b"},
		{"georadius g 0 0 1 km STORE STOREDIST ASC", "g STOREDIST ASC", "g STOREDIST"},
		{"sort k STORE BY STORE b", "k BY", "k b"},
		{"sort k STORE STORE ASC", "k ASC", "k STORE"},
		{"sort k STORE a STORE b", "k b", "k b"},
		{"xreadgroup COUNT 1 GROUP streams c STREAMS k >", "c STREAMS", "k"},
		{"xreadgroup NOACK GROUP g streams STREAMS k >", "STREAMS", "k"},
		{"xread COUNT 1 STREAMS a b 0 0", "a b", "a b"},
	} {
		args := split(tc.call)
		var shown, used []string
		Find(args).EachKey(args, func(key []byte) { shown = append(shown, string(key)) })
		Find(args).EachUsedKey(args, func(key []byte, _ KeyFlags) { used = append(used, string(key)) })
		if strings.Join(shown, " ") != tc.shown || strings.Join(used, " ") != tc.used {
			t.Errorf("%s: shown %q, used %q; want %q and %q", tc.call, shown, used, tc.shown, tc.used)
		}
	}
}

// The options of SET, DELEX and BITFIELD decide what the call does with its key.
func TestFlagsOfOptions(t *testing.T) {
	for call, want := range map[string]string{
		"SET k v": "OW update", "SET k v GET": "RW access update", "SET k v ifeq w": "RW update", "SET k ifeq NX": "OW update",
		"DELEX k": "RM delete", "DELEX k IFEQ v": "RW delete", "BITFIELD k GET u8 0": "RO access",
	} {
		args := split(call)
		Find(args).EachKeyFlags(args, func(_ []byte, f KeyFlags) {
			if got := strings.Join(f.Names(), " "); got != want {
				t.Errorf("%s: %s, want %s", call, got, want)
			}
		})
	}
}

// Older clients find keys only through Range, so MovableKeys must be set wherever Range misses a
// key.
func TestRange(t *testing.T) {
	for _, test := range []struct {
		keys              KeySpecs
		first, last, step int
		movable           bool
	}{
		{nil, 0, 0, 0, false},
		{key(2, RO), 2, 2, 1, false},
		{keys(1, -1, 2, OW), 1, -1, 2, false},
		{key(1, RW).and(key(2, OW)), 1, 2, 1, false},
		{key(2, RW).and(keys(3, -1, 1, RO)), 2, -1, 1, false},
		{countedKeys(1, RW), 0, 0, 0, true},
		{key(1, OW).and(countedKeys(2, RO)), 1, 1, 1, true},
		{keysAfter("STREAMS", 1, -1, 2, RO), 0, 0, 0, true},
	} {
		c := &Command{Keys: test.keys}
		first, last, step, movable := c.keyRange()
		if first != test.first || last != test.last || step != test.step || movable != test.movable {
			t.Errorf("%+v: %d %d %d %v, want %d %d %d %v", test.keys, first, last, step, movable, test.first, test.last, test.step, test.movable)
		}
	}
}

// released lists the data commands of each log format version that has been released. The lists
// never change: a new command belongs to a later version.
var released = []string{
	1: "append copy dbsize decr decrby del dump exists expire expireat expiretime flushall flushdb get getdel getex getrange " +
		"getset hdel hexists hget hgetall hincrby hincrbyfloat hkeys hlen hmget hmset hrandfield hscan hset hsetnx hstrlen hvals " +
		"incr incrby incrbyfloat keys lcs memory|usage mget move mset msetnx object|encoding object|freq object|help " +
		"object|idletime object|refcount once onceincr persist pexpire pexpireat pexpiretime pingd.load pingd.sizes pingd.version " +
		"psetex pttl randomkey rename renamenx restore scan select set setex setnx setrange strlen substr swapdb touch ttl type unlink",
	2: "pingd.removed",
	3: "bitcount bitfield bitfield_ro bitop bitpos blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin eval eval_ro evalsha " +
		"evalsha_ro getbit lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset ltrim pingd.user pingd.users rpop " +
		"rpoplpush rpush rpushx sadd scard script|flush script|load sdiff sdiffstore setbit sinter sintercard sinterstore sismember " +
		"smembers smismember smove sort sort_ro spop srandmember srem sscan sunion sunionstore zadd zcard zcount zdiff zdiffstore " +
		"zincrby zinter zintercard zinterstore zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore " +
		"zrangestore zrank zrem zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank " +
		"zscan zscore zunion zunionstore",
	4: "fcall fcall_ro function|delete function|dump function|flush function|list function|load function|restore geoadd geodist " +
		"geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore hexpire hexpireat " +
		"hexpiretime hgetdel hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hsetex httl pfadd pfcount pfdebug pfmerge " +
		"pfselftest pingd.follow pingd.full pingd.stream xack xadd xautoclaim xclaim xdel xgroup|create xgroup|createconsumer " +
		"xgroup|delconsumer xgroup|destroy xgroup|setid xinfo|consumers xinfo|groups xinfo|stream xlen xpending xrange xread " +
		"xreadgroup xrevrange xsetid xtrim",
	5: "delex delifeq digest increx msetex script|show xackdel xcfgset xdelex xnack",
}

// A released command keeps its log format version, and a new command gets a later version.
func TestLevels(t *testing.T) {
	levelOf := map[string]uint8{}
	for level, names := range released {
		for name := range strings.FieldsSeq(names) {
			levelOf[name] = uint8(level)
			c := Named(name)
			missing := c == nil && level <= int(Level)
			changed := c != nil && int(c.Level) != level
			if missing || changed {
				t.Errorf("%s of level %d is missing or has another level, but the log of a released version may contain it", name, level)
			}
		}
	}
	for _, c := range All() {
		if c.Is(Write|ReadOnly) && levelOf[c.Name] == 0 && int(c.Level) < len(released) && !runByServer[c.Name] {
			t.Errorf("%s is new: give its entry Level: %d", c.Name, len(released))
		}
	}
}

// runByServer are the commands that the server handles itself, although Redis marks them as reads or
// writes.
var runByServer = map[string]bool{
	"lolwut": true,
}
