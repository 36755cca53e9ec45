package mvcc

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
)

const benchKeys = 100_000

var benchValue = make([]byte, 256)

// benchFixture returns a store with benchKeys keys, and these keys in random order.
func benchFixture(b *testing.B) (*fixture, [][]byte) {
	f := newFixture(b, Settings{})
	f.fill("/bench/", benchKeys, benchValue, 0)
	var keys [][]byte
	for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(benchKeys) {
		keys = append(keys, fmt.Appendf(nil, "/bench/%07d", i))
	}
	b.ReportAllocs()
	return f, keys
}

// BenchmarkPut overwrites random keys, and takes a view after each log entry.
func BenchmarkPut(b *testing.B) {
	for _, perEntry := range []int{1, 25} {
		b.Run(fmt.Sprint(perEntry, " per entry"), func(b *testing.B) {
			f, keys := benchFixture(b)
			req := &Request{Op: Op{Put: &Put{Value: benchValue}}}
			for i := 0; b.Loop(); i++ {
				if i%perEntry == 0 {
					f.now++
					f.View()
					f.Maintain(f.now)
				}
				req.Put.Key = keys[i%benchKeys]
				if _, err := f.Apply(Env{Now: f.now}, req); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkGet(b *testing.B) {
	f, keys := benchFixture(b)
	v, op := f.View(), &Op{Range: &Range{}}
	for i := 0; b.Loop(); i++ {
		op.Range.Key = keys[i%benchKeys]
		if result, err := v.Read(op); err != nil || result.Range.Count != 1 {
			b.Fatal(result, err)
		}
	}
}

// BenchmarkStep shows how long a step of the budget takes in requests that work on all keys.
func BenchmarkStep(b *testing.B) {
	all := Prefix(nil)
	for _, tc := range []struct {
		name string
		op   Op
	}{
		{"delete", Op{Delete: &Delete{KeyRange: all}}},
		{"range", Op{Range: &Range{KeyRange: all, KeysOnly: true}}},
		{"old range", Op{Range: &Range{KeyRange: all, KeysOnly: true, Revision: 1 + benchKeys/100}}},
		{"sort", Op{Range: &Range{KeyRange: all, KeysOnly: true, SortOrder: Descending, SortTarget: ByModRevision}}},
		{"compare", Op{Txn: &Txn{Compare: []Compare{{KeyRange: all, Result: Greater}}}}},
	} {
		b.Run(tc.name, func(b *testing.B) {
			f, keys := benchFixture(b)
			for _, key := range keys {
				f.run(Op{Put: &Put{Key: key}})
			}
			start := f.View()
			var total int64
			for b.Loop() {
				f.Store = &Store{state: *start, frozen: start}
				steps, _ := f.cost(tc.op)
				total += steps
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(total), "ns/step")
		})
	}
}

// BenchmarkMemory reports the heap per key, beyond the key and the value, and what Stats counts.
func BenchmarkMemory(b *testing.B) {
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	const keyBytes, valueBytes = 16, 48
	for b.Loop() {
		before := heap()
		f := newFixture(b, Settings{})
		for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(benchKeys) {
			f.run(Op{Put: &Put{Key: fmt.Appendf(nil, "%0*d", keyBytes, i), Value: benchValue[:valueBytes]}})
		}
		b.ReportMetric((heap()-before)/benchKeys-keyBytes-valueBytes, "heap-B/key")
		b.ReportMetric(float64(f.stats().Bytes+f.stats().HistoryBytes)/benchKeys-keyBytes-valueBytes, "counted-B/key")
	}
}
