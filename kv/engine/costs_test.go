package engine

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine/loadfmt"
	"pingd/kv/engine/value"
	"pingd/kv/rdb"
	"pingd/kv/spec"
)

// costSamples has at least one call of every command, on the data of costFixture. The work of a
// sample that follows "~" grows with the data; the work of the other samples does not. DUMPED,
// LOADED and FUNCTIONS are placeholders for payloads.
const costSamples = `
append str x | decr n | decrby n 2 | delex str IFEQ x | delifeq str x | getex n EX 9 | getdel n | getset n 1 | incr n | incrby n 2
incrbyfloat n 1.5 | incrbyfloat n 1e4000 | increx n BYFLOAT 1e-4000 | mset a 1 b 2 | msetex 1 a 1 | msetnx a 1 | psetex a 9 1 | set str 1 | setex a 9 1
setnx a 1 | setrange str 5 x | strlen str | getbit str 5 | setbit str 5 1 | bitfield str SET u8 0 1 | bitfield_ro str GET u8 0
~ get str | getrange str 0 -1 | substr str 0 -1 | mget str str | digest str | delex str IFDEQ 0000000000000000 | set str 1 GET
~ set str 1 IFDEQ 0000000000000000 | lcs str short LEN | bitcount str | bitpos zeros 1 | bitop XOR d str short short short | bitop ONE d str short
pfadd dense a | pfadd sparse a b c d e f g h | pfcount dense | pfcount sparse dense | pfmerge d sparse dense | pfdebug GETREG dense | pfselftest

del set | unlink set | exists set | touch set | type set | expire set 9 | pexpire set 9 | expireat set 9999999999 | pexpireat set 9999999999999
persist set | ttl set | pttl set | expiretime set | pexpiretime set | rename set d | renamenx set d | move set 1 | randomkey | scan 0
object encoding set | object freq set | object idletime set | object refcount set | object help | object what | memory usage set | memory what
dbsize | select 1 | pingd.sizes | pingd.removed a | pingd.version a | pingd.users | pingd.user u on x | pingd.load LOADED
once t 9 incr n | onceincr n 9 t u | pingd.full incr n | pingd.follow 0 state 0 2 incr n
~ copy str d | copy hash d | dump hash | dump zset | dump stream | dump list | restore d 0 DUMPED | keys * | keys *1*2*x | scan 0 COUNT 1000000
~ sort list ALPHA | sort set ALPHA STORE d | sort_ro list BY key:* GET key:* ALPHA | flushdb | flushall | swapdb 0 1

hdel hash 1 | hexists hash 1 | hget hash 1 | hincrby hash 1 1 | hincrbyfloat hash 1 1 | hlen hash | hmget hash 1 2 | hmset hash 1 1 | hset hash 1 1
hsetnx hash x 1 | hstrlen hash 1 | hrandfield hash | hscan hash 0 | hexpire hash 9 FIELDS 1 1 | hpexpire hash 9 FIELDS 1 1
hexpireat hash 9999999999 FIELDS 1 1 | hpexpireat hash 9999999999999 FIELDS 1 1 | hpersist hash FIELDS 1 1 | httl hash FIELDS 1 1
hpttl hash FIELDS 1 1 | hexpiretime hash FIELDS 1 1 | hpexpiretime hash FIELDS 1 1 | hgetdel hash FIELDS 1 1 | hgetex hash EX 9 FIELDS 1 1
hsetex hash EX 9 FIELDS 1 1 1 | hrandfield hash -1000
~ hgetall hash | hkeys hash | hvals hash | hrandfield hash 1000000 | hscan hash 0 COUNT 1000000 MATCH *x

lpush list a | rpush list a | lpushx list a | rpushx list a | lpop list | rpop list | blpop list 0 | brpop list 0 | llen list | lindex list 50
lset list 50 a | ltrim list 1 -2 | lmove list d LEFT RIGHT | blmove list d LEFT RIGHT 0 | rpoplpush list d | brpoplpush list d 0
~ lrange list 0 -1 | lpop list 1000000 | rpop list 1000000 | lmpop 1 list LEFT COUNT 1000000 | blmpop 0 1 list LEFT COUNT 1000000
~ linsert list BEFORE x y | lpos list x | lpos list x RANK -1 | lrem list 0 x | lrem same 0 x

sadd set a | srem set 1 | scard set | sismember set 1 | smismember set 1 2 | smove set d 1 | spop set | srandmember set | sscan set 0
srandmember sparseset -1000
~ smembers set | spop set 1000000 | srandmember set 1000000 | sscan set 0 COUNT 1000000 | sunion set set2 | sunionstore d set set2
~ sinter set set2 | sinterstore d set set2 | sintercard 2 set set2 | sdiff set none | sdiffstore d set none

zadd zset 1 a | zincrby zset 1 1 | zrem zset 1 | zcard zset | zscore zset 1 | zmscore zset 1 2 | zrank zset 1 | zrevrank zset 1 | zcount zset -inf +inf
zlexcount zset - + | zpopmin zset | zpopmax zset | bzpopmin zset 0 | bzpopmax zset 0 | zrandmember zset | zscan zset 0 | zrandmember zset -1000
~ zrange zset 0 -1 WITHSCORES | zrevrange zset 0 -1 | zrangebyscore zset -inf +inf | zrevrangebyscore zset +inf -inf | zrangebylex zset - +
~ zrevrangebylex zset + - | zrangestore d zset 0 -1 | zremrangebyrank zset 0 -1 | zremrangebyscore zset -inf +inf | zremrangebylex zset - +
~ zpopmin zset 1000000 | zmpop 1 zset MIN COUNT 1000000 | bzmpop 0 1 zset MAX COUNT 1000000 | zrandmember zset 1000000 | zscan zset 0 COUNT 1000000
~ zunion 2 zset set | zunionstore d 2 zset set | zinter 2 zset set | zinterstore d 2 zset set | zintercard 2 zset set | zdiff 2 zset none | zdiffstore d 1 zset

geoadd geo 1 1 a | geodist geo 1 2 | geohash geo 1 2 | geopos geo 1 2
~ georadius geo 0 0 9000 km ASC | georadius_ro geo 0 0 9000 km | georadiusbymember geo 1 9000 km STORE d | georadiusbymember_ro geo 1 9000 km
~ geosearch geo FROMMEMBER 1 BYBOX 9000 9000 km WITHCOORD | geosearchstore d geo FROMMEMBER 1 BYRADIUS 9000 km

xadd stream * f v | xlen stream | xdel stream 50-1 | xdelex stream DELREF IDS 1 50-1 | xackdel stream g IDS 1 50-1 | xack stream g 50-1
xnack stream g FAIL IDS 1 50-1 | xclaim stream g d 0 50-1 | xsetid stream 99999999-1 | xcfgset stream IDMP-MAXSIZE 5 | xpending stream g
xgroup create stream h 0 | xgroup createconsumer stream g d | xgroup setid stream g 0 | xgroup destroy stream g | xgroup help | xinfo help
xinfo stream stream | xinfo groups stream | xinfo consumers stream g | pingd.stream stream g | xrange stream 50 50 | xtrim stream MINID 50
~ xrange stream - + | xrevrange stream + - | xread STREAMS stream 0 | xreadgroup GROUP new c STREAMS stream > | xreadgroup GROUP g c STREAMS stream 0
~ xreadgroup GROUP g d CLAIM 0 STREAMS stream > | xautoclaim stream g d 0 0 COUNT 1000000 | xpending stream g - + 1000000 | xgroup delconsumer stream g c
~ xinfo stream stream FULL COUNT 0 | xtrim stream MAXLEN 0 DELREF | xadd stream DELREF MAXLEN 0 * f v

eval return 0 | eval_ro return 0 | evalsha SUM 0 | evalsha_ro SUM 0 | script load return | script exists SUM | script show SUM | script flush
~ fcall f0 0 | fcall_ro f0 0 | function list | function dump | function delete lib | function flush | function restore FUNCTIONS REPLACE
~ function load replace LIBRARY | function delegate LIBRARY
`

// costSample is one call of costSamples.
type costSample struct {
	words []string
	grows bool
}

func parseCostSamples() (samples []costSample) {
	for line := range strings.Lines(costSamples) {
		line, grows := strings.CutPrefix(line, "~")
		for call := range strings.SplitSeq(line, "|") {
			if words := strings.Fields(call); len(words) > 0 {
				samples = append(samples, costSample{words: words, grows: grows})
			}
		}
	}
	return samples
}

// costFixture is an engine with values of n elements.
type costFixture struct {
	*Engine
	payloads map[string]string // the replacements for the placeholders in costSamples
}

// costTime is the log time of all samples, in unix ms.
const costTime = 1_700_000_000_000

func newCostFixture(n int) *costFixture {
	f := &costFixture{Engine: New(Options{})}
	// do runs a command that must succeed. If the reply is a bulk string, do returns its content.
	do := func(words ...string) string {
		var out Replies
		f.Apply(Stamp{UnixMilli: costTime}, []Command{{Proto: 2, Args: args(words...)}}, &out)
		if out.Buf[0] == '-' {
			panic(fmt.Sprintf("%.100q: %s", words, out.Buf))
		}
		_, bulk, _ := strings.Cut(string(out.Buf), "\r\n")
		return strings.TrimSuffix(bulk, "\r\n")
	}
	library := "#!lua name=lib\n"
	for i := range n {
		name := strconv.Itoa(i)
		do("SET", "key:"+name, name)
		do("HSET", "hash", name, name)
		do("RPUSH", "list", name)
		do("RPUSH", "same", "x", "y")
		do("SADD", "set", name, "m"+name)
		do("SADD", "set2", name, "m"+name)
		do("ZADD", "zset", "0", name)
		do("GEOADD", "geo", strconv.Itoa(i%40), strconv.Itoa(i%37), name)
		do("XADD", "stream", name+"-1", "field", name)
		if i%10 == 0 && i < 10_000 {
			library += "redis.register_function{function_name='f" + name + "', callback=function() end, flags={'no-writes'}}\n"
		}
	}
	do(commandWithElements("PFADD", "dense", 5000, "%d")...)
	do(commandWithElements("PFADD", "sparse", 1000, "%d")...)
	do("SADD", "sparseset", strings.Repeat("x", 100), "a")
	do("SREM", "sparseset", strings.Repeat("x", 100))
	do("SET", "n", "1")
	do("SET", "short", "abcdefgh")
	do("SET", "str", strings.Repeat("0123456789", 10*n))
	do("SETRANGE", "zeros", strconv.Itoa(100*n), "\x00")
	do("XGROUP", "CREATE", "stream", "new", "0")
	do("XGROUP", "CREATE", "stream", "g", "0")
	do("XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">")
	do("XNACK", "stream", "g", "FAIL", "IDS", "1", "0-1") // builds an index, once in the life of a group
	do("FUNCTION", "LOAD", library)
	var payload loadfmt.Payload
	payload.Key(0, []byte("d"), 0, &value.Number{N: 1})
	f.payloads = map[string]string{
		"DUMPED": do("DUMP", "zset"), "SUM": do("SCRIPT", "LOAD", "return 1"), "LIBRARY": library,
		"FUNCTIONS": string(rdb.AppendFunctionDump(nil, []string{library})), "LOADED": string(payload.Bytes()),
	}
	return f
}

// run runs a sample and rolls back its changes. It returns the reply and the steps that were
// charged. measure must call apply, which runs the command.
func (f *costFixture) run(sample costSample, measure func(apply func())) (reply string, steps int64) {
	words := append([]string(nil), sample.words...)
	for i, word := range words {
		if payload, ok := f.payloads[word]; ok {
			words[i] = payload
		}
	}
	cmd := Command{Proto: 2, Args: args(words...)}
	c := &Call{
		Store: f.store, Now: costTime, Writes: true, Level: spec.Level, implementations: implementations, usage: &f.usage,
		meter: meter{Budget: f.Budget(), entry: &entryMeter{progress: &f.progress}, allocated: f.store.Allocated()},
	}
	c.interpreter()
	f.store.Savepoint()
	defer f.store.Rollback()
	measure(func() {
		c.run(&cmd)
		c.settleCost()
		c.chargeReply(len(c.Out))
	})
	return string(c.Out), c.meter.steps
}

// allocatedBy returns how many bytes fn allocates.
func allocatedBy(fn func()) int64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	fn()
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}

// TestEveryCommandChargesForItsWork requires a sample for each command in the table. The charge for
// a sample must grow with the data if its work does, and must cover the memory that the sample
// really allocates. BenchmarkStep compares the charges with the time.
func TestEveryCommandChargesForItsWork(t *testing.T) {
	skipIfShort(t)
	const (
		bytesPerStep = 256      // the most that may really be allocated for a step
		slack        = 64 << 10 // bytes that the test and the runtime allocate meanwhile
	)
	n := testkit.Cases(250, 600)
	small, large := newCostFixture(n), newCostFixture(10*n)
	sampled := map[*spec.Command]bool{}
	for _, sample := range parseCostSamples() {
		cmd := spec.Find(args(sample.words...))
		if cmd == nil {
			cmd = spec.Container(args(sample.words...))
		}
		sampled[cmd] = true
		var allocated int64
		_, smallSteps := small.run(sample, func(apply func()) { apply() })
		reply, largeSteps := large.run(sample, func(apply func()) { allocated = allocatedBy(apply) })
		switch {
		case reply[0] == '-' && cmd.Name != "object|freq" && len(cmd.Subs) == 0:
			t.Errorf("%v: %.100q", sample.words, reply)
		case sample.grows && largeSteps < 4*smallSteps:
			t.Errorf("%v: %d steps, and %d for ten times the data", sample.words, smallSteps, largeSteps)
		case sample.grows && isBounded(&Command{Spec: cmd, Args: args(sample.words...)}):
			t.Errorf("%v counts as bounded, but its work grows with the data", sample.words)
		case allocated > largeSteps*bytesPerStep+slack && cmd.Name != "append": // APPEND reallocates the string once in many calls
			t.Errorf("%v: allocates %d bytes for %d steps", sample.words, allocated, largeSteps)
		}
	}
	for _, cmd := range spec.All() {
		// The etcd commands refuse the savepoint of a sample. TestEtcdRequestsStayWithinTheBudget covers them.
		if Runs(cmd) && !sampled[cmd] && etcdCommands[cmd.Name] == nil {
			t.Errorf("%s has no sample in costSamples; if its work grows with the data, it must call charge or require", cmd.Name)
		}
	}
	for _, name := range boundedCommands {
		if spec.Named(name) == nil {
			t.Errorf("boundedCommands has the unknown command %s", name)
		}
	}
	for name := range slowArgumentSteps {
		if spec.Named(name) == nil {
			t.Errorf("slowArgumentSteps has the unknown command %s", name)
		}
	}
}

// A cluster that runs only bounded commands, whose cost follows from their arguments, keeps its log
// format version, and so can be downgraded to 0.2. The table maps commands to the version that they
// want, or to 0 for none.
func TestOnlyUnboundedCommandsWantABudget(t *testing.T) {
	for line, want := range map[string]uint8{
		"SET k v PX 5 NX": 0, "ONCE t 9 INCR k": 0, "ONCEINCR k 9 t": 0, "HSET h f v": 0, "XADD s * f v": 0, "DEL a b": 0, "NOSUCH": 0,
		"SET k v PX 5 GET": 0, "SET k v GET": BudgetLevel, "XADD s DELREF MAXLEN 1 * f v": BudgetLevel, "ONCE t 9 COPY a b": BudgetLevel, "GET k": BudgetLevel,
		"SETBIT k 1 1": BudgetLevel, "ONCE t 9 PINGD.FOLLOW 0 x": BudgetLevel,
	} {
		cmd := newCommand(strings.Fields(line)...)
		if alone, within := LevelWanted([]Command{cmd}), LevelWanted([]Command{newTransaction(cmd)}); alone != want || within != want {
			t.Errorf("%s wants level %d, in a transaction %d; want %d", line, alone, within, want)
		}
	}
}

// BenchmarkStep reports the CPU time per step of each command on values of 50,000 elements. It
// takes the fastest of several rounds.
func BenchmarkStep(b *testing.B) {
	fixture := newCostFixture(50_000)
	for _, sample := range parseCostSamples() {
		b.Run(strings.Join(sample.words, " "), func(b *testing.B) {
			shortest, steps := time.Duration(1<<62), int64(0)
			for b.Loop() {
				_, steps = fixture.run(sample, func(apply func()) {
					start := cpuTime()
					apply()
					shortest = min(shortest, cpuTime()-start)
				})
			}
			b.ReportMetric(float64(shortest)/float64(steps), "ns/step")
			b.ReportMetric(float64(steps), "steps")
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
