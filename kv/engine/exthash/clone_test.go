package exthash

import (
	"flag"
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"pingd/integration/testkit"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
	_ = flag.Set("rapid.checks", strconv.Itoa(testkit.Cases(30, 500)))
}

// keyValue is an immutable item with a value.
type keyValue struct{ name, val string }

func (k *keyValue) Name() []byte { return []byte(k.name) }

// TestClonesAgainstMaps changes a table and its clones at random. Each must match its own map, and
// its order must not depend on its history.
func TestClonesAgainstMaps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		tables, models := []*Table[*keyValue]{New[*keyValue]()}, []map[string]string{{}}
		spread := rapid.SampledFrom([]int{10, 1000, 3000}).Draw(t, "spread") // the number of different names
		for round := range rapid.IntRange(1, 10).Draw(t, "rounds") {
			i := rapid.IntRange(0, len(tables)-1).Draw(t, "which")
			table, want := tables[i], models[i]
			if rapid.Bool().Draw(t, "clone") {
				copied := map[string]string{}
				for k, v := range want {
					copied[k] = v
				}
				tables, models = append(tables, table.Clone()), append(models, copied)
			}
			start, remove := rapid.IntRange(0, spread).Draw(t, "start"), rapid.Bool().Draw(t, "remove")
			for j := range rapid.IntRange(0, spread).Draw(t, "n") {
				name := fmt.Sprint((start + j*3) % spread)
				h := hash(name)
				old, ok := table.Get(h, []byte(name))
				if _, has := want[name]; ok != has || (ok && old.val != want[name]) {
					t.Fatalf("Get(%s) = %v, %v", name, old, ok)
				}
				item := &keyValue{name, fmt.Sprint(round)}
				switch {
				case ok && remove:
					table.Delete(h, []byte(name))
					delete(want, name)
					continue
				case ok:
					table.Replace(h, item)
				default:
					table.Put(h, item)
				}
				want[name] = item.val
			}
		}
		for i, table := range tables {
			compareWithMap(t, table, models[i])
		}
	})
}

// TestCloneOfManyPages changes a table with many pages and its clone at random. Neither may see the
// other's changes. Hashes with a common prefix crowd one part of the directory.
func TestCloneOfManyPages(t *testing.T) {
	if testing.Short() {
		t.Skip("a long computation in one goroutine")
	}
	changes := testkit.Cases(8000, 40_000)
	r := rand.New(rand.NewSource(1))
	// skewedHash gives a third of the names the same leading 12 bits.
	skewedHash := func(name string) uint64 {
		h := hash(name)
		if h%3 > 0 {
			return h
		}
		return h>>12 | 0xabc<<52
	}
	tables := []*Table[*keyValue]{New[*keyValue]()}
	contents := []map[string]string{{}}
	for round := range 4 {
		for i, table := range tables {
			for range changes {
				name, val := strconv.Itoa(r.Intn(changes*3/2)), fmt.Sprint(round, i)
				h := skewedHash(name)
				old, ok := table.Get(h, []byte(name))
				if want, has := contents[i][name]; ok != has || (ok && old.val != want) {
					t.Fatalf("round %d, table %d: %s is %v, want %q", round, i, name, old, want)
				}
				switch {
				case ok && r.Intn(4) == 0:
					table.Delete(h, []byte(name))
					delete(contents[i], name)
					continue
				case ok:
					table.Replace(h, &keyValue{name, val})
				default:
					table.Put(h, &keyValue{name, val})
				}
				contents[i][name] = val
			}
		}
		tables, contents = append(tables, tables[round/2].Clone()), append(contents, maps.Clone(contents[round/2]))
	}
	for i, table := range tables {
		n, last := 0, uint64(0)
		table.Each(func(k *keyValue) bool {
			h := skewedHash(k.name)
			if contents[i][k.name] != k.val || h < last {
				t.Fatalf("table %d: %v at %x after %x, want %q", i, k, h, last, contents[i][k.name])
			}
			n, last = n+1, h
			return true
		})
		if n != len(contents[i]) || n != table.Len() || len(table.dir) < 8 {
			t.Errorf("table %d: %d items, want %d; %d pages", i, n, len(contents[i]), len(table.dir))
		}
	}
}

// compareWithMap checks a table, through every way of iterating, against a map and against a
// freshly filled table.
func compareWithMap(t *rapid.T, table *Table[*keyValue], want map[string]string) {
	fresh := New[*keyValue]()
	for name, val := range want {
		fresh.Put(hash(name), &keyValue{name, val})
	}
	flat := func(items []*keyValue) (list []string) {
		for _, k := range items {
			list = append(list, k.name+"="+k.val)
		}
		return list
	}
	var got, ref, spans, scanned []*keyValue
	table.Each(func(k *keyValue) bool { got = append(got, k); return true })
	fresh.Each(func(k *keyValue) bool { ref = append(ref, k); return true })
	if !slices.Equal(flat(got), flat(ref)) || table.Len() != len(want) {
		t.Fatalf("%d items %v, want %d %v", table.Len(), flat(got), len(want), flat(ref))
	}
	for pos, first := uint64(0), true; first || pos != 0; first = false {
		items, end := table.Span(pos)
		if !slices.Equal(items, table.AppendRange(nil, pos, end)) {
			t.Fatalf("the range from %x to %x is not the span", pos, end)
		}
		spans, pos = append(spans, items...), end
	}
	limit := rapid.IntRange(1, 50).Draw(t, "limit")
	for pos, first := uint64(0), true; first || pos != 0; first = false {
		scanned, pos = table.Scan(scanned[:len(scanned):len(scanned)], pos, len(scanned)+limit)
	}
	if !slices.Equal(spans, got) || !slices.Equal(scanned, got) {
		t.Fatalf("Span returns %d items and Scan %d, want %d", len(spans), len(scanned), len(got))
	}
}
