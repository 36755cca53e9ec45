package engine

import (
	"bytes"
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/acl"
	"pingd/kv/spec"
)

var (
	accessSeed  = flag.Uint64("access.seed", 1, "seed of TestCommandsTouchOnlyPermittedKeys")
	accessCalls = flag.Int("access.calls", testkit.Cases(12, 200), "calls of each command in TestCommandsTouchOnlyPermittedKeys")
)

// The prefix of a key says what the user of the property test may do with it: m: everything,
// r: read, w: write, x: nothing. It may also use every key that is spelled like an option or a number.
const propertyRules = "on\n+@all\n~[^rwx]*\n%R~r:*\n%W~w:*"

var (
	keyPrefixes = []string{"m:", "r:", "w:", "x:"}
	// keySetup has pairs of a kind of key and a command that creates it. K stands for the key.
	keySetup = [][2]string{
		{"str", "SET K 1"},
		{"list", "RPUSH K 1 str"},
		{"set", "SADD K 1 a"},
		{"zset", "GEOADD K 1 1 a 1 1 1"},
		{"hash", "HSET K a 1 1 1"},
		{"hll", "PFADD K a"},
		{"stream", "XADD K 1 a 1"},
		{"stream", "XADD K 2 a 1"},
		{"stream", "XGROUP CREATE K a 0"},
		{"stream", "XGROUP CREATE K STREAMS 0"},
		{"stream", "XREADGROUP GROUP a a COUNT 1 STREAMS K >"},
		{"none", "DEL K"},
	}
	// confusingWords are the options that move keys or change what is done with them.
	confusingWords = strings.Fields("STORE STOREDIST BY GET LIMIT COUNT STREAMS GROUP NOACK ASC ALPHA WEIGHTS DB REPLACE SET LEFT 0 1 2 3 -1 +1 01")
)

// exampleCalls are valid calls of the commands whose arguments are more than keys and the number 1.
// Calls are separated by | or a newline. A word that begins with a colon is a key of that kind.
const exampleCalls = `
bitfield :str GET u8 0|bitfield :str SET u8 0 1|bitfield :str GET u8 0 INCRBY u8 0 1|bitop AND :none :str :str
blmove :list :list LEFT LEFT 1|lmove :list :none LEFT LEFT|blmpop 1 2 :none :list LEFT|lmpop 2 :none :list LEFT
bzmpop 1 2 :none :zset MIN|zmpop 2 :none :zset MIN|linsert :list BEFORE 1 1|copy :str :none DB 1 REPLACE
eval return(redis.call('GET',ARGV[1])) 1 :str :str|eval return(redis.call('DEL',ARGV[1])) 0 :str
eval_ro return(redis.call('GET',ARGV[1])) 0 :str|fcall run 0 DEL :str|fcall_ro read 0 GET :str
georadius :zset 1 1 9 km STORE :none|georadius :zset 1 1 9 km STOREDIST :str STOREDIST :zset|georadius_ro :zset 1 1 9 km
georadiusbymember :zset a 9 km STORE :none COUNT 1 STORE :str|georadiusbymember_ro :zset a 9 km
geosearch :zset FROMMEMBER a BYRADIUS 9 km|geosearchstore :none :zset FROMMEMBER a BYRADIUS 9 km STOREDIST
hexpire :hash 9 FIELDS 1 a|hexpireat :hash 9 FIELDS 1 a|hpexpire :hash 9 FIELDS 1 a|hpexpireat :hash 9 FIELDS 1 a
hexpiretime :hash FIELDS 1 a|hpexpiretime :hash FIELDS 1 a|httl :hash FIELDS 1 a|hpttl :hash FIELDS 1 a|hpersist :hash FIELDS 1 a
hgetdel :hash FIELDS 1 a|hgetex :hash EX 9 FIELDS 1 a|hsetex :hash FIELDS 1 a 1|msetex 2 :str 1 :none 1 EX 9|mset :str 1 :none 1
pfdebug ENCODING :hll|pfcount :hll :hll|pfmerge :hll :hll|set :str 1 GET|set :str 2 IFEQ 1|delex :str IFEQ 1
sort :list ALPHA STORE :none|sort :list ALPHA STORE BY STORE :str|sort :list BY nosort GET x:* GET r:* STORE :none
sort_ro :list BY x:* ALPHA|sort_ro :list BY nosort GET w:*
xackdel :stream a IDS 1 1|xadd :stream * a 1|xautoclaim :stream a a 0 0|xcfgset :stream IDMP-MAXSIZE 9|xclaim :stream a a 0 1
xdelex :stream IDS 1 1|xgroup create :stream b 0|xgroup createconsumer :stream a b|xgroup delconsumer :stream a a
xgroup setid :stream a 0|xinfo consumers :stream a|xnack :stream a FAIL IDS 1 1|xpending :stream a|xsetid :stream 9|xtrim :stream MAXLEN 0
xread COUNT 1 STREAMS :stream :stream 0 0|xreadgroup GROUP a a STREAMS :stream :stream > >|xreadgroup NOACK GROUP a STREAMS STREAMS :stream >
zdiff 2 :zset :set|zinter 2 :zset :set|zunion 2 :zset :set WEIGHTS 1 1|zintercard 2 :zset :set|sintercard 2 :set :set LIMIT 1
zdiffstore :none 2 :zset :set|zinterstore :str 2 :zset :set|zunionstore :none 2 :zset :set|zrangestore :none :zset 0 1
zlexcount :zset - +|zrangebylex :zset - +|zrevrangebylex :zset + -|zremrangebylex :zset - +`

// callGenerator makes calls of one command: valid ones, and mutations of calls that have succeeded.
type callGenerator struct {
	*rand.Rand
	succeeded [][]string
}

// startingCalls returns the example calls of a command. For a command without examples it builds
// one call for each kind of key, with 1 for every argument that is not a key.
func startingCalls(cmd *spec.Command) (calls [][]string) {
	for example := range strings.FieldsFuncSeq(exampleCalls, func(r rune) bool { return r == '|' || r == '\n' }) {
		if call := strings.Fields(example); spec.Find(args(call...)) == cmd {
			calls = append(calls, call)
		}
	}
	if len(calls) > 0 {
		return calls
	}
	for _, kind := range []string{"str", "list", "set", "zset", "hash", "hll", "stream", "none"} {
		call := strings.Split(cmd.Name, "|")
		for len(call) < max(cmd.Arity, -cmd.Arity) {
			call = append(call, "1")
		}
		if first, last, step := cmd.Range(); first > 0 {
			if last < 0 {
				last += len(call)
			}
			for i := first; i <= last; i += step {
				call[i] = ":" + kind
			}
		}
		calls = append(calls, call)
	}
	return calls
}

// word returns a random argument: a key of some kind, or one of confusingWords.
func (g *callGenerator) word() string {
	if g.IntN(2) == 0 {
		return ":" + keySetup[g.IntN(len(keySetup))][0]
	}
	return confusingWords[g.IntN(len(confusingWords))]
}

// mutate inserts, replaces, removes or repeats arguments of a call that has succeeded.
func (g *callGenerator) mutate() []string {
	call := slices.Clone(g.succeeded[g.IntN(len(g.succeeded))])
	for range g.IntN(3) {
		at := 1 + g.IntN(len(call))
		end := min(at+1+g.IntN(2), len(call))
		switch g.IntN(5) {
		case 0:
			call = slices.Insert(call, at, g.word())
		case 1:
			call = slices.Insert(call, at, g.word(), g.word())
		case 2:
			call = slices.Replace(call, at, min(at+1, len(call)), g.word())
		case 3:
			call = slices.Delete(call, at, end)
		case 4:
			call = append(call, call[at:end]...)
		}
	}
	return call
}

// withPrefixes completes the keys of a call with prefixes that pick returns.
func withPrefixes(call []string, pick func() string) []string {
	call = slices.Clone(call)
	for i, word := range call {
		if word[0] == ':' {
			call[i] = pick() + word[1:]
		}
	}
	return call
}

// accessFixture is an engine that is restored to its initial state after each call.
type accessFixture struct {
	*Engine
	image  []byte
	digest uint64
}

// newAccessFixture creates a key of each kind under each prefix, and the functions run and read,
// which run the command in their arguments.
func newAccessFixture(t *testing.T, prefixes []string) *accessFixture {
	t.Helper()
	f := &accessFixture{Engine: New(Options{})}
	applyAtMillis(f.Engine, 1, "FUNCTION", "LOAD", "#!lua name=l\nlocal function f(_, a) return redis.call(unpack(a)) end\n"+
		"redis.register_function('run', f) redis.register_function{function_name='read', callback=f, flags={'no-writes'}}")
	for _, prefix := range prefixes {
		for _, setup := range keySetup {
			call := strings.Fields(strings.Replace(setup[1], " K", " "+prefix+setup[0], 1))
			if reply := applyAtMillis(f.Engine, 1, call...); reply[0] == '-' {
				t.Fatalf("%q: %s", call, reply)
			}
		}
	}
	f.image, f.digest = snapshotImage(t, f.Engine), f.Digest()
	return f
}

// versions returns the versions of all keys that the user may not write.
func (f *accessFixture) versions() (list []uint64) {
	for db := range uint8(4) {
		for _, setup := range keySetup {
			list = append(list, f.Version(db, []byte("x:"+setup[0])))
			if setup[0] != "stream" { // XREADGROUP needs only the permission to read
				list = append(list, f.Version(db, []byte("r:"+setup[0])))
			}
		}
	}
	return list
}

// run runs a call as the user. It fails the test if a key without write permission changes, or if
// a refused call changes anything.
func (f *accessFixture) run(t *testing.T, call []string) string {
	t.Helper()
	versions, entries := f.versions(), applyAtMillis(f.Engine, 1, "XRANGE", "r:stream", "-", "+")
	reply := applyAs(f.Engine, spec.Level, propertyRules, call...)
	if f.Digest() == f.digest {
		return reply
	}
	if strings.HasPrefix(reply, "-NOPERM") {
		t.Errorf("%q was refused, but has changed the data", call)
	}
	if !slices.Equal(versions, f.versions()) || entries != applyAtMillis(f.Engine, 1, "XRANGE", "r:stream", "-", "+") {
		t.Errorf("%q has changed a key without the permission to write it", call)
	}
	if err := f.Restore(bytes.NewReader(f.image)); err != nil {
		t.Fatal(err)
	}
	return reply
}

// TestCommandsTouchOnlyPermittedKeys runs generated calls of every command that has keys:
//
//   - No call changes a key that the user may not write, and a refused call changes nothing.
//   - No reply depends on whether the forbidden keys exist.
//   - The engine refuses exactly the calls that the client's node refuses. So package spec finds
//     every key that a command touches.
//   - The first two properties also hold if the keys are predicted as inexactly as in 0.2, so that
//     only the keyGuard protects them.
func TestCommandsTouchOnlyPermittedKeys(t *testing.T) {
	skipIfShort(t)
	user := acl.DecodeUser(propertyRules)
	complete, withoutForbidden := newAccessFixture(t, keyPrefixes), newAccessFixture(t, keyPrefixes[:3])
	guardOnly, guardOnlyWithoutForbidden := newAccessFixture(t, keyPrefixes), newAccessFixture(t, keyPrefixes[:3])
	for _, f := range []*accessFixture{guardOnly, guardOnlyWithoutForbidden} {
		// Replace the cached user by the one for old log entries, which predicts keys as 0.2 does.
		cache := &f.writeCall.(*Call).access.users
		*cache.Resolve(propertyRules, accessLevel, nil) = *cache.Resolve(propertyRules, accessLevel-1, nil)
	}

	for _, cmd := range spec.All() {
		if !Runs(cmd) || !cmd.HasKeys() || strings.HasPrefix(cmd.Name, "evalsha") { // EVALSHA is EVAL with another first argument
			continue
		}
		g := callGenerator{Rand: rand.New(rand.NewPCG(*accessSeed, uint64(cmd.Index)))}
		starts := startingCalls(cmd)
		if cmd.Name == "restore" {
			dump := applyAtMillis(complete.Engine, 1, "DUMP", "m:str")
			starts = [][]string{{"restore", ":none", "0", dump[strings.Index(dump, "\n")+1 : len(dump)-2], "REPLACE"}}
		}
		for _, call := range starts {
			reply := complete.run(t, withPrefixes(call, func() string { return "m:" }))
			if reply[0] != '-' || strings.HasPrefix(reply, "-NOPERM") || cmd.Name == "object|freq" { // OBJECT FREQ needs an eviction policy
				g.succeeded = append(g.succeeded, call)
			}
		}
		if len(g.succeeded) == 0 {
			t.Errorf("no call of %s succeeds: add one to exampleCalls", cmd.Name)
			continue
		}
		calls := *accessCalls
		if cmd.Is(spec.MovableKeys) {
			calls *= 10
		}
		for range calls {
			template := g.mutate()
			// Half of the keys get the prefix m:, so that many calls are permitted.
			call := withPrefixes(template, func() string { return keyPrefixes[max(0, g.IntN(6)-2)] })
			if g.IntN(8) == 0 && cmd.Name != "onceincr" {
				call = append([]string{"ONCE", "token", "1000"}, call...)
			}
			outer := spec.Find(args(call...))
			inner, innerArgs := spec.Innermost(outer, args(call...))
			if inner != cmd || !cmd.ArityOK(len(innerArgs)) {
				continue
			}
			reply := complete.run(t, call)
			if reply[0] != '-' && len(template) < 14 {
				g.succeeded = append(g.succeeded, template)
			}
			refused := strings.HasPrefix(reply, "-NOPERM")
			predicted := user.Check(outer, args(call...)).Reason != acl.Permitted
			// The engine may refuse more than the node predicts only for the patterns of SORT,
			// which have a check of their own.
			if refused != predicted && (predicted || user.CheckSort(outer, args(call...)) == "") {
				t.Errorf("%q: the node refuses it: %v, but the engine replies %q", call, predicted, reply)
			}
			if other := withoutForbidden.run(t, call); other != reply && cmd.Name != "pingd.removed" { // its number counts all changes
				t.Errorf("%q reveals a forbidden key: %q with it, %q without it", call, reply, other)
			}
			if !cmd.Is(spec.MovableKeys) && cmd.Name != "onceincr" {
				continue
			}
			if with, without := guardOnly.run(t, call), guardOnlyWithoutForbidden.run(t, call); with != without {
				t.Errorf("%q reveals a forbidden key with the guard alone: %q with it, %q without it", call, with, without)
			}
		}
	}
}
