package engine

import (
	"math/rand"
	"runtime"
	"slices"
	"strconv"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/value"
)

// TestCountedMemoryMatchesRecount runs random commands of all types while snapshots are open, and
// compares the running count of memory with a recount. Most flushes are skipped, so that data
// accumulates.
func TestCountedMemoryMatchesRecount(t *testing.T) {
	skipIfShort(t)
	g := generator{rand.New(rand.NewSource(2))}
	list := slices.Concat(templates, containerTemplates)
	e := New(Options{})
	now := int64(1_000_000)
	for step := range testkit.Cases(120, 1000) {
		now += int64(g.Intn(300))
		cmds := []Command{{Proto: 2, Args: args(g.bulkAddCommand()...)}}
		for range 30 {
			words := g.command(list)
			if (words[0] == "FLUSHALL" || words[0] == "FLUSHDB") && g.Intn(20) > 0 {
				continue
			}
			cmds = append(cmds, Command{DB: uint8(g.Intn(2)), Proto: 2, Args: args(words...)})
		}
		if step%10 == 0 {
			defer e.Snapshot().Close()
		}
		e.Apply(Stamp{UnixMilli: now, Seed: g.Uint64()}, cmds, &Replies{})
		for db := range uint8(Databases) {
			sum := int64(0)
			e.store.Each(db, func(ent *keyspace.Entry) bool {
				sum += ent.Size()
				// The running size of a value must match its elements. A new value with the same
				// elements has the same size, except for the spare room in lists and integer sets.
				d := value.Decoder{B: value.Append(nil, ent.Val)}
				rebuilt := d.Value(ent.Val.Kind())
				got, want := ent.Val.Size(), rebuilt.Size()
				hasSpareRoom := ent.Val.Kind() == value.KindList || ent.Val.Encoding() == "intset"
				if got != want && (!hasSpareRoom || got > 4*want+1000) {
					t.Fatalf("step %d: %s counts as %d bytes, a new one as %d", step, ent.Name(), got, want)
				}
				return true
			})
			if counted := e.store.Bytes(db); counted != sum {
				t.Fatalf("step %d: database %d counts as %d bytes, its keys as %d", step, db, counted, sum)
			}
		}
	}
}

// TestCountedMemoryIsCloseToHeap requires the counted memory to be within 25% of the real heap, for
// several shapes of data. A memory limit is useful only if the two are close.
func TestCountedMemoryIsCloseToHeap(t *testing.T) {
	skipIfShort(t)
	total := testkit.Cases(10_000, 50_000) // keys or elements
	// fillContainers spreads total elements over n keys. Each element has one argument per format,
	// which is applied to the element's number.
	fillContainers := func(n int, command, key string, formats ...string) func(*Engine) {
		return func(e *Engine) {
			for i := range n {
				applyAtMillis(e, 1, commandWithElements(command, key+strconv.Itoa(i), total/n, formats...)...)
			}
		}
	}
	for name, fill := range map[string]func(*Engine){
		"numbers": func(e *Engine) {
			for i := range total {
				applyAtMillis(e, 1, "SET", "key:"+strconv.Itoa(i), strconv.Itoa(i))
			}
		},
		"keys that expire": func(e *Engine) {
			for i := range total {
				applyAtMillis(e, 1, "SET", "key:"+strconv.Itoa(i), "value", "PX", strconv.Itoa(1000+i))
			}
		},
		"large strings": func(e *Engine) {
			for i := range total / 100 {
				applyAtMillis(e, 1, "SET", "key:"+strconv.Itoa(i), string(make([]byte, 10_000)))
			}
		},
		"tokens": func(e *Engine) {
			for i := range total {
				applyAtMillis(e, 1, "ONCE", strconv.Itoa(i), "60000", "INCR", "n")
			}
		},
		"scripts": func(e *Engine) {
			for i := range total / 40 {
				applyAtMillis(e, 1, "EVAL", "return '"+string(make([]byte, 2000))+strconv.Itoa(i)+"'", "0")
			}
		},
		"small hashes":      fillContainers(total/10, "HSET", "key:", "field%d", "value%d"),
		"large hashes":      fillContainers(total/10_000, "HSET", "key:", "field%d", "value%d"),
		"small lists":       fillContainers(total/10, "RPUSH", "key:", "element%d"),
		"large lists":       fillContainers(total/10_000, "RPUSH", "key:", "element%d"),
		"small sets":        fillContainers(total/10, "SADD", "key:", "element%d"),
		"large sets":        fillContainers(total/10_000, "SADD", "key:", "element%d"),
		"sets of integers":  fillContainers(total/10, "SADD", "key:", "%d"),
		"small sorted sets": fillContainers(total/10, "ZADD", "key:", "%d", "element%d"),
		"large sorted sets": fillContainers(total/10_000, "ZADD", "key:", "%d", "element%d"),
	} {
		e := New(Options{})
		before := liveHeap()
		fill(e)
		e.writeCall = new(Call) // drop the reused buffers and the Lua runtime, which are not data
		counted, got := e.Stats().Bytes, int64(liveHeap()-before)
		t.Logf("%s: counted %d, real %d, %.2f", name, counted, got, float64(got)/float64(counted))
		if got > counted*5/4 || got < counted*3/4 {
			t.Errorf("%s take %d bytes and count as %d", name, got, counted)
		}
		runtime.KeepAlive(e)
	}
}
