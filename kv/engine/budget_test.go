package engine

import (
	"bytes"
	"math/rand"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// smallBudget aborts endless scripts quickly.
var smallBudget = Budget{Steps: 1_000_000, Bytes: 8 << 20}

// newCommand returns a RESP2 command for database 0.
func newCommand(words ...string) Command { return Command{Proto: 2, Args: args(words...)} }

func newTransaction(cmds ...Command) Command { return Command{Proto: 2, Txn: &Txn{Cmds: cmds}} }

// applyEntry applies one entry with a budget and returns its replies.
func applyEntry(e *Engine, budget Budget, cmds ...Command) []string {
	var out Replies
	e.Apply(Stamp{UnixMilli: 1000, Budget: budget}, cmds, &out)
	replies := make([]string, out.Len())
	for i := range replies {
		replies[i] = string(out.At(i))
	}
	return replies
}

// describeData returns a string for comparisons. It covers the keys with their values, versions and
// expiry times, the number of tokens and libraries, and the migration state.
func describeData(e *Engine) string {
	var b []byte
	for db := range uint8(Databases) {
		e.store.Each(db, func(ent *keyspace.Entry) bool {
			b = append(append(b, db, byte(ent.Val.Kind())), ent.Name()...)
			b = strconv.AppendUint(strconv.AppendInt(b, ent.ExpireAt, 10), ent.Version, 10)
			b = value.Append(b, ent.Val)
			return true
		})
	}
	libraries, _ := e.store.Functions.Len()
	return string(b) + strconv.Itoa(e.store.Tokens.Len()) + " " + strconv.Itoa(libraries) + e.store.Source.State
}

// filledEngine returns an engine with a key of each type, and a string of 1 MB in the key big.
func filledEngine() *Engine {
	e := New(Options{})
	for _, line := range []string{
		"SET n 1", "SET text abc PX 5000", "SETRANGE big 1000000 x", "HSET h a 1 b 2", "HPEXPIRE h 5000 FIELDS 1 a", "RPUSH l a b c", "SADD s a b", "ZADD z 1 a",
		"XADD x 1-1 f v", "XGROUP CREATE x g 0", "SET /pingd/own 1",
	} {
		applyAtMillis(e, 1000, strings.Fields(line)...)
	}
	return e
}

// changeEverything changes each key of filledEngine, using every kind of change that the store
// supports.
const changeEverything = `
redis.call('incr', 'n') redis.call('append', 'text', 'd') redis.call('persist', 'text') redis.call('setbit', 'big', 7, 1) redis.call('append', 'big', 'y')
redis.call('bitfield', 'big', 'set', 'u32', 100, 12345) redis.call('hdel', 'h', 'a') redis.call('lpop', 'l', 3) redis.call('rename', 's', 's2')
redis.call('sadd', 's2', 'c') redis.call('zincrby', 'z', 1, 'a') redis.call('move', 'z', 1) redis.call('xreadgroup', 'group', 'g', 'c', 'streams', 'x', '>')
redis.call('once', 'token', 9000, 'incr', 'n') redis.call('publish', 'news', 'hello') redis.call('swapdb', 0, 1) redis.call('set', 'new', 1)
redis.call('swapdb', 0, 1) redis.call('copy', 'big', 'kept') redis.call('flushall') redis.call('setrange', 'big', 1000000, 'z') `

// Each command of the table exceeds smallBudget, most of them after they have changed data. The
// reply must be the expected error, and no change, event or message may remain.
func TestCommandOverBudgetChangesNothing(t *testing.T) {
	skipIfShort(t)
	script := func(source string) Command { return newCommand("EVAL", changeEverything+source, "0") }
	library := "#!lua name=lib\nredis.register_function('f', function() " + changeEverything + " while true do end end)"
	set := newCommand("SET", "n", "2")
	for name, c := range map[string]struct {
		cmd  Command
		want string
	}{
		"endless loop":             {script("while true do end"), msgScriptSteps},
		"endless commands":         {script("while true do pcall(redis.call, 'incr', 'n') end"), msgScriptSteps},
		"copies":                   {script("for i = 1, 1e5 do redis.call('copy', 'big', 'big' .. i) end"), msgMemory},
		"replaced copies":          {script("while true do redis.pcall('copy', 'big', 'other', 'replace') end"), msgMemory},
		"Lua string":               {script("return string.rep('x', 2e7)"), msgMemory},
		"in a coroutine":           {script("coroutine.resume(coroutine.create(function() redis.call('setbit', 'b', 4e9, 1) end))"), msgMemory},
		"reply of a command":       {script("return #redis.call('mget', unpack({'big', 'big', 'big', 'big', 'big', 'big', 'big', 'big'}))"), msgMemory},
		"messages":                 {script("local s = string.rep('x', 1e6) while true do redis.call('publish', 'c', s) end"), msgMemory},
		"ONCE":                     {newCommand("ONCE", "outer", "9000", "EVAL", changeEverything+"while true do end", "0"), msgScriptSteps},
		"function":                 {newTransaction(newCommand("FUNCTION", "LOAD", library), newCommand("FCALL", "f", "0")), msgScriptSteps},
		"transaction":              {newTransaction(set, newCommand("DEL", "h"), newCommand("SETBIT", "b", "4000000000", "1")), msgMemory},
		"steps of a transaction":   {newTransaction(append([]Command{set}, slices.Repeat([]Command{newCommand("DIGEST", "big")}, 100)...)...), msgSteps},
		"replies of a transaction": {newTransaction(append([]Command{set}, slices.Repeat([]Command{newCommand("GET", "big")}, 100)...)...), msgMemory},
		"PINGD.FOLLOW":             {newCommand("PINGD.FOLLOW", "0", "state", "0", "2", "DEL", "n", "0", "4", "SETBIT", "b", "4000000000", "1"), msgMemory},
		"SETRANGE":                 {newCommand("SETRANGE", "text", "500000000", "x"), msgMemory},
		"BITFIELD":                 {newCommand("BITFIELD", "n", "SET", "u8", "0", "1", "SET", "u8", "4000000000", "1"), msgMemory},
		"BITOP":                    {newCommand(append([]string{"BITOP", "OR", "n", "big"}, slices.Repeat([]string{"text"}, 1000)...)...), msgSteps},
		"SORT":                     {newCommand(append([]string{"SORT", "l", "BY", "nosort", "STORE", "n"}, slices.Repeat([]string{"GET", "#"}, 50_000)...)...), msgSteps},
		"pattern":                  {newCommand("KEYS", "*["+strings.Repeat("y", 3_000_000)+"]"), msgSteps},
	} {
		e := filledEngine()
		reported := 0
		e.OnEvents(func(events []Event) { reported += len(events) })
		e.OnMessages(func(messages []Message) { reported += len(messages) })
		before, bytes := describeData(e), e.Stats().Bytes-int64(e.Stats().ScriptMem)
		if got := applyEntry(e, smallBudget, c.cmd)[0]; got[0] != '-' || !strings.HasSuffix(got, c.want+"\r\n") {
			t.Errorf("%s: %.200q, want %q", name, got, c.want)
		}
		if after := e.Stats(); describeData(e) != before || after.Bytes-int64(after.ScriptMem) != bytes || reported > 0 {
			t.Errorf("%s: the data has changed, or %d events and messages were reported", name, reported)
		}
		if got := applyEntry(e, smallBudget, newCommand("INCR", "n"))[0]; got != ":2\r\n" {
			t.Errorf("%s: the next command gets %q", name, got)
		}
	}
}

// As in Redis, a script that fails in an ordinary way keeps what it has written.
func TestFailedScriptKeepsItsWrites(t *testing.T) {
	for _, failure := range []string{"error('no')", "redis.call('lpush', 'n', 'x')", "return undefined"} {
		e := filledEngine()
		got := applyEntry(e, smallBudget, newCommand("EVAL", "redis.call('incr', 'n') "+failure, "0"), newCommand("GET", "n"))
		if got[0][0] != '-' || got[1] != "$1\r\n2\r\n" {
			t.Errorf("%s: %q", failure, got)
		}
	}
}

// Commands that run other commands must not recurse without a limit, which would overflow the stack
// of every replica.
func TestNestingOfCommandsIsLimited(t *testing.T) {
	e := New(Options{})
	const recursive = `return redis.call('once', math.random(), 9000, 'eval', ARGV[1], 0, ARGV[1])`
	got := applyEntry(e, smallBudget, newCommand("EVAL", recursive, "0", recursive), newCommand(append(slices.Repeat([]string{"PINGD.FULL"}, 20), "DBSIZE")...))
	if !strings.HasPrefix(got[0], "-"+msgNotFromScript) || !strings.Contains(got[1], "nested too deeply") {
		t.Errorf("replies are %q", got)
	}
}

// An entry postpones its remaining commands, which get an empty reply, once it has used a tenth of
// the budget's steps or a quarter of its bytes, has filled the store, or has had a command exceed
// the budget. Here an entry has ten copies of a command. The name of each case is the reason why
// the entry stops running them, and want is how many run before that.
func TestEntryPostponesCommandsOnceItHasUsedItsShare(t *testing.T) {
	work := newCommand("EVAL", "for i = 1, 60000 do end return redis.call('incr', 'n')", "0")
	for name, c := range map[string]struct {
		budget Budget
		cmd    Command
		want   int // commands that run
	}{
		"work":         {smallBudget, work, 2},
		"replies":      {smallBudget, newCommand("GETRANGE", "big", "0", "300000"), 3},
		"new memory":   {smallBudget, newCommand("COPY", "big", "other", "REPLACE"), 3},
		"a failure":    {smallBudget, newCommand("SETBIT", "b", "4000000000", "1"), 1},
		"a full store": {Budget{Steps: 1e6, Bytes: 1e8, MaxMemory: 10_000, Used: 7_500}, newCommand("APPEND", "n", strings.Repeat("x", 1000)), 3},
		"no growth":    {Budget{Steps: 1e6, Bytes: 1e8, MaxMemory: 10_000, Used: 20_000}, newCommand("SET", "text", "xyz"), 10},
	} {
		e := filledEngine()
		var first, second Replies
		e.ApplyTogether(func(apply func(Stamp, []Command, *Replies)) { // the groups of an entry share its budget
			stamp := Stamp{UnixMilli: 1000, Budget: c.budget}
			apply(stamp, []Command{c.cmd}, &first)
			apply(stamp, slices.Repeat([]Command{c.cmd}, 9), &second)
		})
		if ran := first.Applied(0) + second.Applied(0); ran != c.want || second.Len() != 9 {
			t.Errorf("%s: %d commands ran, want %d; %d replies", name, ran, c.want, second.Len())
		}
		if got := applyEntry(e, c.budget, c.cmd); got[0] == "" {
			t.Errorf("%s: the first command of the next entry is postponed", name)
		}
	}
}

// Redis lets a script that has written exceed maxmemory without any bound. The engine has a bound,
// here minOvershoot (16 MiB). Each copy adds 1 MB, so 10 copies are allowed and 100 are not.
func TestScriptOvershootOfMemoryLimitIsBounded(t *testing.T) {
	budget := Budget{Steps: DefaultSteps, Bytes: 1 << 30, MaxMemory: 2 << 20, Used: 1 << 20}
	const copies = "for i = 1, ARGV[1] do redis.call('copy', 'big', i) end return 1"
	e := filledEngine()
	before := describeData(e)
	if got := applyEntry(e, budget, newCommand("EVAL", copies, "0", "100"))[0]; got != "-"+OutOfMemory+"\r\n" || describeData(e) != before {
		t.Errorf("100 MB: %q", got)
	}
	if got := applyEntry(e, budget, newCommand("EVAL", copies, "0", "10"))[0]; got != ":1\r\n" {
		t.Errorf("10 MB: %q", got)
	}
}

// SCRIPT KILL stops a script on only one node. Later commands must not depend on that.
func TestKilledScriptLeavesReplicasEqual(t *testing.T) {
	incr := newCommand("INCR", "n")
	for _, source := range []string{"while true do end", "for i = 1, 200000 do end"} {
		loop := newCommand("EVAL", source, "0")
		for _, cmds := range [][]Command{{loop, incr}, {newTransaction(incr, loop, incr), incr}} {
			killed, other := filledEngine(), filledEngine()
			killed.ObserveScripts(&killingObserver{})
			budget := Budget{Steps: 3_000_000, Bytes: 1 << 20}
			a, b := applyEntry(killed, budget, cmds...), applyEntry(other, budget, cmds...)
			if killed.Digest() != other.Digest() || a[1] != b[1] {
				t.Errorf("%s: %q on the replica that killed the script, %q on the other", source, a, b)
			}
		}
	}
}

// A read that exceeds the budget gets an error, and the next read of the same batch still works.
func TestReadsHaveABudget(t *testing.T) {
	e := filledEngine()
	e.SetLimit(Limit{BudgetSteps: smallBudget.Steps, BudgetBytes: smallBudget.Bytes})
	for _, c := range []struct {
		cmd  Command
		want string
	}{
		{newCommand("EVAL_RO", "return string.rep('x', 2e7)", "0"), msgMemory},
		{newCommand("EVAL_RO", "while true do redis.call('get', 'n') end", "0"), msgScriptSteps},
		{newCommand(append([]string{"MGET"}, slices.Repeat([]string{"big"}, 20)...)...), msgMemory},
	} {
		var out Replies
		e.Read(1000, []Command{c.cmd, newCommand("GET", "n")}, &out)
		if got := string(out.Buf); got != "-"+c.want+"\r\n$1\r\n1\r\n" {
			t.Errorf("%s: %.200q", c.cmd.Args[0], got)
		}
	}
}

// The limit for the data and the memory budget are derived from the memory of the node (the
// capacity), unless the operator sets them. After 64 MiB for the process, the limit is 60 % of the
// rest, and the budget of an empty store is a third of the rest, up to 2 GiB. Both are at least 16
// MiB.
func TestLimitsFollowTheCapacity(t *testing.T) {
	const mib = 1 << 20
	e := New(Options{})
	for _, c := range []struct {
		capacity             int64
		limit                Limit
		wantData, wantBudget int64 // MiB
	}{
		{capacity: 1064 * mib, wantData: 599, wantBudget: 333},
		{capacity: 1064 * mib, limit: Limit{Bytes: 50 * mib}, wantData: 50, wantBudget: 333},
		{capacity: 1064 * mib, limit: Limit{BudgetBytes: 900 * mib}, wantData: 599, wantBudget: 900},
		{capacity: 64 * mib, wantData: 16, wantBudget: 16},
		{capacity: 64_064 * mib, wantData: 38_399, wantBudget: 2048},
	} {
		e.SetCapacity(c.capacity)
		e.SetLimit(c.limit)
		b := e.Budget()
		wrongLimit := (b.MaxMemory+100)/mib-c.wantData > 1 || b.MaxMemory/mib < c.wantData // allows for rounding
		if wrongLimit || b.Bytes/mib != c.wantBudget || b.Steps != DefaultSteps {
			t.Errorf("%+v: the budget is %+v", c, b)
		}
	}
}

// anyCommand returns a random command for any data type.
func (g generator) anyCommand() []string {
	switch g.Intn(12) {
	case 0:
		return g.bulkAddCommand()
	case 1, 2:
		return g.streamCommand()
	case 3:
		return g.redis8StreamCommand()
	case 4:
		return g.geoCommand()
	case 5:
		return g.command([]string{readInScripts})
	case 6:
		return []string{"HPEXPIRE", "ha", strconv.Itoa(g.Intn(3000)), "FIELDS", "2", g.pick("f1", "f2", "f3"), strconv.Itoa(g.Intn(100))}
	case 7:
		words := []string{"XADD", g.pick("x2", "x3"), "MAXLEN", strconv.Itoa(100 + g.Intn(200)), "*"}
		return append(words, g.pick("f", "g", "field"), strings.Repeat("v", g.Intn(300)))
	}
	for {
		words := g.command(slices.Concat(templates, containerTemplates))
		if !strings.HasPrefix(words[0], "FLUSH") || g.Intn(30) == 0 {
			return words
		}
	}
}

// anyCommandOrBatch returns a random command, a script of several commands, or a transaction.
func (g generator) anyCommandOrBatch() Command {
	switch g.Intn(4) {
	case 0:
		txn := newTransaction()
		for range 1 + g.Intn(5) {
			txn.Txn.Cmds = append(txn.Txn.Cmds, newCommand(g.anyCommand()...))
		}
		return txn
	case 1:
		// The arguments of the script are a series of commands, each preceded by its number of
		// words.
		words := []string{"EVAL", "local at = 1 while ARGV[at] do redis.pcall(unpack(ARGV, at + 1, at + ARGV[at])) at = at + ARGV[at] + 1 end", "0"}
		for range 1 + g.Intn(8) {
			cmd := g.anyCommand()
			words = append(append(words, strconv.Itoa(len(cmd))), cmd...)
		}
		return newCommand(words...)
	}
	return newCommand(g.anyCommand()...)
}

// TestReplicasAgreeOnBudgets applies random entries with budgets so small that many commands exceed
// them. One replica has a snapshot open and reports events. The other is restored from snapshots,
// so that its values have a different layout. Both must count exactly the same costs, and a command
// that exceeds its budget must change nothing.
func TestReplicasAgreeOnBudgets(t *testing.T) {
	skipIfShort(t)
	g := generator{rand.New(rand.NewSource(6))}
	a, b := New(Options{}), New(Options{})
	a.OnEvents(func([]Event) {})
	a.OnMessages(func([]Message) {})
	a.ReportNewKeys(true)
	now, exceeded := int64(1_000_000), 0
	steps := testkit.Cases(500, 5000)
	for step := range steps {
		if step%40 == 0 {
			b = New(Options{})
			restoreFrom(t, b, a)
			defer a.Snapshot().Close()
		}
		now += int64(g.Intn(20))
		budget := Budget{Steps: 1 << (7 + g.Intn(12)), Bytes: 1 << (12 + g.Intn(10)), MaxMemory: int64(g.Intn(2)) * 100_000, Used: 99_000}
		stamp := Stamp{UnixMilli: now, Seed: g.Uint64(), Budget: budget}
		a.Apply(stamp, nil, &Replies{}) // lets keys expire
		b.Apply(stamp, nil, &Replies{})
		cmds := []Command{g.anyCommandOrBatch(), g.anyCommandOrBatch(), g.anyCommandOrBatch()}
		before := describeData(a)
		var ra, rb Replies
		a.Apply(stamp, cmds, &ra)
		b.Apply(stamp, cmds, &rb)
		if !bytes.Equal(ra.Buf, rb.Buf) || a.entry.steps != b.entry.steps || a.entry.bytes != b.entry.bytes || a.store.Weight() != b.store.Weight() {
			t.Fatalf("step %d: %d steps, %d bytes, weight %d, %.200q here; %d, %d, %d, %.200q there", step,
				a.entry.steps, a.entry.bytes, a.store.Weight(), ra.Buf, b.entry.steps, b.entry.bytes, b.store.Weight(), rb.Buf)
		}
		if bytes.HasSuffix(ra.At(0), []byte("Nothing was changed\r\n")) {
			exceeded++
			if describeData(a) != before {
				t.Fatalf("step %d: %q, but the data has changed", step, ra.At(0))
			}
		}
	}
	if a.Digest() != b.Digest() || exceeded < steps/15 {
		t.Errorf("digests %x and %x; %d commands exceeded their budget", a.Digest(), b.Digest(), exceeded)
	}
}

// BenchmarkSavepoint measures the overhead of a savepoint for a script and a transaction that
// change large values.
func BenchmarkSavepoint(b *testing.B) {
	e := New(Options{})
	for i := range 100_000 {
		applyAtMillis(e, 1, "ZADD", "z", strconv.Itoa(i), strconv.Itoa(i))
		applyAtMillis(e, 1, "RPUSH", "l", strconv.Itoa(i))
	}
	for name, cmd := range map[string]Command{
		"command":     newCommand("INCR", "n"),
		"limiter":     newCommand("EVAL", "redis.call('incr', 'n') redis.call('pexpire', 'n', 9000) return redis.call('pttl', 'n')", "0"),
		"queue":       newCommand("EVAL", "redis.call('zincrby', 'z', 1, redis.call('rpoplpush', 'l', 'l')) return 1", "0"),
		"transaction": newTransaction(newCommand("RPOPLPUSH", "l", "l"), newCommand("ZINCRBY", "z", "1", "7")),
	} {
		for kind, budget := range map[string]Budget{"without": {}, "with": e.Budget()} {
			b.Run(name+"/"+kind, func(b *testing.B) {
				var out Replies
				start, cmds := cpuTime(), slices.Repeat([]Command{cmd}, 10)
				for b.Loop() {
					out.Reset()
					e.Apply(Stamp{UnixMilli: 1, Budget: budget}, cmds, &out)
				}
				b.ReportMetric(float64(cpuTime()-start)/float64(10*b.N), "ns/op")
			})
		}
	}
}
