package value

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"pingd/integration/testkit"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
	_ = flag.Set("rapid.checks", strconv.Itoa(testkit.Cases(25, 500)))
}

// roundTrip checks that a value can be rebuilt from its stored form and from its elements, both in
// one piece and in parts. It returns the copy from the stored form.
func roundTrip(t *rapid.T, v Value) Value {
	stored := Append(nil, v)
	d := Decoder{B: stored}
	c := d.Value(v.Kind())
	if d.Bad || len(d.B) > 0 || !bytes.Equal(Append(nil, c), stored) || c.Encoding() != v.Encoding() {
		t.Fatalf("a %s of %d elements changes in a round trip", v.Type().Name, v.Elements())
	}
	streamed := NewDecoder(bytes.NewReader(stored), uint64(len(stored)))
	if c := streamed.Value(v.Kind()); streamed.Bad || streamed.More() || !bytes.Equal(Append(nil, c), stored) {
		t.Fatalf("a %s of %d elements changes in a round trip through an io.Reader", v.Type().Name, v.Elements())
	}
	merged := v.Type().New()
	if err := Split(v, 300, func(part Value) error {
		var ok bool
		if merged, ok = Merge(merged, part); !ok {
			t.Fatal("a part of another type")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if merged.Elements() != v.Elements() {
		t.Fatalf("%d elements after merging the parts, want %d", merged.Elements(), v.Elements())
	}
	return c
}

// word returns the n-th test string. Most are short, and some are long or empty.
func word(n int) string {
	switch n % 11 {
	case 9:
		return strings.Repeat("x", n%200) + fmt.Sprint(n)
	case 10:
		return ""
	}
	return fmt.Sprint("w", n)
}

// listElements returns the elements of a list, starting at the position from.
func listElements(v *List, from int) (all []string) {
	v.Each(from, func(s []byte) bool {
		all = append(all, string(s))
		return true
	})
	return all
}

// checkList compares a list with its model m: forwards, backwards, and at some positions.
func checkList(t *rapid.T, v *List, m []string) {
	if v.Len() != len(m) || !slices.Equal(listElements(v, 0), m) {
		t.Fatalf("list %.300q, want %.300q", listElements(v, 0), m)
	}
	var back []string
	v.EachBack(len(m)-1, func(s []byte) bool {
		back = append(back, string(s))
		return true
	})
	slices.Reverse(back)
	if !slices.Equal(back, m) {
		t.Fatalf("backwards %.300q, want %.300q", back, m)
	}
	for i := 0; i < len(m); i += 1 + len(m)/20 {
		if string(v.At(i)) != m[i] || !slices.Equal(listElements(v, i), m[i:]) {
			t.Fatalf("element %d is %q, want %q", i, v.At(i), m[i])
		}
	}
}

// TestListAgainstModel inserts, sets, deletes and clones at random. Clones must be independent of
// each other. The model of a list is a slice. The larger counts exceed the 128 elements of a chunk,
// and multiplying by the prime 7919 scatters the positions.
func TestListAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		lists, models := []*List{NewList()}, [][]string{nil}
		for round := range rapid.IntRange(1, 8).Draw(t, "rounds") {
			i := rapid.IntRange(0, len(lists)-1).Draw(t, "which")
			if round > 0 && rapid.Bool().Draw(t, "clone") {
				lists, models = append(lists, lists[i].Clone().(*List)), append(models, slices.Clone(models[i]))
			}
			v, m := lists[i], models[i]
			where := rapid.SampledFrom([]string{"left", "right", "anywhere"}).Draw(t, "where")
			for j := range rapid.SampledFrom([]int{1, 20, 130, 700}).Draw(t, "inserted") {
				at := 0
				switch where {
				case "right":
					at = len(m)
				case "anywhere":
					at = j * 7919 % (len(m) + 1)
				}
				s := word(round*1000 + j)
				v.Insert(at, []byte(s))
				m = slices.Insert(m, at, s)
			}
			for range rapid.IntRange(0, 10).Draw(t, "changes") {
				if len(m) == 0 {
					break
				}
				from := rapid.IntRange(0, len(m)-1).Draw(t, "from")
				switch rapid.IntRange(0, 3).Draw(t, "what") {
				case 0:
					v.Set(from, []byte("set"))
					m[from] = "set"
				case 1:
					to := min(len(m), from+rapid.SampledFrom([]int{0, 1, 5, 128, 1000}).Draw(t, "n"))
					v.Delete(from, to)
					m = slices.Delete(m, from, to)
				case 2:
					back, limit := rapid.Bool().Draw(t, "back"), rapid.IntRange(1, 4).Draw(t, "limit")
					s := m[from]
					var at []int
					for k := range m {
						if back {
							k = len(m) - 1 - k
						}
						if m[k] == s && len(at) < limit {
							at = append(at, k)
						}
					}
					slices.Sort(at)
					if got := v.DeleteValue([]byte(s), limit, back); got != len(at) {
						t.Fatalf("%d deleted, want %d", got, len(at))
					}
					for _, k := range slices.Backward(at) {
						m = slices.Delete(m, k, k+1)
					}
				}
			}
			models[i] = m
		}
		for i, v := range lists {
			checkList(t, v, models[i])
			if v.Len() > 0 {
				checkList(t, roundTrip(t, v).(*List), models[i])
			}
		}
	})
}

// TestSetAgainstModel adds, deletes and clones at random, and compares each set with a map. The
// forms of the members lead to every representation: integers of 2, 4 and 8 bytes, packed strings
// and a table.
func TestSetAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sets, models := []*Set{NewSet()}, []map[string]bool{{}}
		for round := range rapid.IntRange(1, 8).Draw(t, "rounds") {
			i := rapid.IntRange(0, len(sets)-1).Draw(t, "which")
			if round > 0 && rapid.Bool().Draw(t, "clone") {
				sets, models = append(sets, sets[i].Clone().(*Set)), append(models, maps.Clone(models[i]))
			}
			v, m := sets[i], models[i]
			form := rapid.SampledFrom([]func(int) string{
				func(n int) string { return fmt.Sprint(n - 50) },
				func(n int) string { return fmt.Sprint(n * 10_000_000) },
				func(n int) string { return fmt.Sprint(n * 10_000_000_000_000) },
				word,
			}).Draw(t, "form")
			for j := range rapid.SampledFrom([]int{1, 20, 130, 600}).Draw(t, "added") {
				s := form(j * 3)
				if v.Add([]byte(s)) == m[s] {
					t.Fatalf("Add(%q) is wrong about whether it is new", s)
				}
				m[s] = true
			}
			for j := range rapid.SampledFrom([]int{0, 1, 20, 600}).Draw(t, "deleted") {
				s := form(j * 2)
				if v.Delete([]byte(s)) != m[s] {
					t.Fatalf("Delete(%q) is wrong about whether it was there", s)
				}
				delete(m, s)
			}
		}
		for i, v := range sets {
			checkSet(t, v, models[i])
			if v.Len() > 0 {
				checkSet(t, roundTrip(t, v).(*Set), models[i])
			}
		}
	})
}

// checkSet compares a set with its model m, through every way of reading it.
func checkSet(t *rapid.T, v *Set, m map[string]bool) {
	seen := map[string]bool{}
	v.Each(func(s []byte) bool {
		seen[string(s)] = true
		return true
	})
	if v.Len() != len(m) || !maps.Equal(seen, m) {
		t.Fatalf("%d members %.300v, want %d %.300v", v.Len(), seen, len(m), m)
	}
	for s := range m {
		if !v.Has([]byte(s)) {
			t.Fatalf("%q is listed and not found", s)
		}
	}
	if v.Has([]byte("absent")) || v.Has([]byte("123456")) {
		t.Fatal("found an absent member")
	}
	scanned := map[string]bool{}
	for cursor, first := uint64(0), true; first || cursor != 0; first = false {
		cursor = v.Scan(cursor, 10, func(s []byte) { scanned[string(s)] = true })
	}
	if !maps.Equal(scanned, m) {
		t.Fatalf("%d members by cursor, want %d", len(scanned), len(m))
	}
	if len(m) > 0 {
		if s := v.Random(func() uint64 { return 0x9e3779b97f4a7c15 }); !m[string(s)] {
			t.Fatalf("Random returned %q, which is not a member", s)
		}
	}
}

type scoredName struct {
	name  string
	score float64
}

func sortByScore(m map[string]float64) []scoredName {
	var all []scoredName
	for name, score := range m {
		all = append(all, scoredName{name, score})
	}
	slices.SortFunc(all, func(a, b scoredName) int {
		return cmp.Or(cmp.Compare(a.score, b.score), strings.Compare(a.name, b.name))
	})
	return all
}

// TestSortedSetAgainstModel sets scores, deletes and clones at random.
func TestSortedSetAgainstModel(t *testing.T) {
	scores := []float64{0, 1, -1, 2.5, -0.1, 1e300, math.Inf(1), math.Inf(-1), 1 << 52, math.MaxFloat64, math.SmallestNonzeroFloat64}
	rapid.Check(t, func(t *rapid.T) {
		sets, models := []*SortedSet{NewSortedSet()}, []map[string]float64{{}}
		for round := range rapid.IntRange(1, 8).Draw(t, "rounds") {
			i := rapid.IntRange(0, len(sets)-1).Draw(t, "which")
			if round > 0 && rapid.Bool().Draw(t, "clone") {
				sets, models = append(sets, sets[i].Clone().(*SortedSet)), append(models, maps.Clone(models[i]))
			}
			v, m := sets[i], models[i]
			for j := range rapid.SampledFrom([]int{1, 20, 130, 600}).Draw(t, "set") {
				name, score := word(j*3), float64(j*7919%1000)
				if j%5 == 0 {
					score = scores[(j/5+round)%len(scores)]
				}
				_, had := m[name]
				if v.Set([]byte(name), score) == had {
					t.Fatalf("Set(%q) is wrong about whether it is new", name)
				}
				m[name] = score
			}
			for j := range rapid.SampledFrom([]int{0, 1, 20, 300}).Draw(t, "deleted") {
				name := word(j * 2)
				if _, had := m[name]; v.Delete([]byte(name)) != had {
					t.Fatalf("Delete(%q) is wrong about whether it was there", name)
				}
				delete(m, name)
			}
			if all := sortByScore(m); rapid.Bool().Draw(t, "range") && len(all) > 0 {
				from := rapid.IntRange(0, len(all)-1).Draw(t, "from")
				to := min(from+rapid.SampledFrom([]int{0, 1, 100}).Draw(t, "n"), len(all))
				v.DeleteRange(from, to)
				for _, p := range all[from:to] {
					delete(m, p.name)
				}
			}
		}
		for i, v := range sets {
			checkSortedSet(t, v, sortByScore(models[i]))
			if v.Len() > 0 {
				checkSortedSet(t, roundTrip(t, v).(*SortedSet), sortByScore(models[i]))
			}
		}
	})
}

// checkSortedSet compares a sorted set with the expected members, in both directions and by rank,
// name and score.
func checkSortedSet(t *rapid.T, v *SortedSet, want []scoredName) {
	var got, back []scoredName
	v.Each(0, func(name []byte, score float64) bool {
		got = append(got, scoredName{string(name), score})
		return true
	})
	v.EachBack(len(want)-1, func(name []byte, score float64) bool {
		back = append(back, scoredName{string(name), score})
		return true
	})
	slices.Reverse(back)
	if v.Len() != len(want) || !slices.Equal(got, want) || !slices.Equal(back, want) {
		t.Fatalf("%d members %.300v, want %d %.300v", v.Len(), got, len(want), want)
	}
	for i := 0; i < len(want); i += 1 + len(want)/30 {
		p := want[i]
		if rank, ok := v.Rank([]byte(p.name)); !ok || rank != i {
			t.Fatalf("%q has rank %d, want %d", p.name, rank, i)
		}
		if score, ok := v.Score([]byte(p.name)); !ok || score != p.score {
			t.Fatalf("%q has score %v, want %v", p.name, score, p.score)
		}
		first := slices.IndexFunc(want, func(q scoredName) bool { return q.score >= p.score })
		if at := v.Search(func(_ []byte, score float64) bool { return score >= p.score }); at != first {
			t.Fatalf("the first score of at least %v is at %d, want %d", p.score, at, first)
		}
	}
	if _, ok := v.Rank([]byte("absent")); ok {
		t.Fatal("found an absent member")
	}
}

// TestPackedScores checks that packing preserves every bit of a score.
func TestPackedScores(t *testing.T) {
	for _, score := range []float64{0, math.Copysign(0, -1), 1, -1, 63, 64, -64, 1e15, -1e15, 1e16, 0.1, math.Inf(1), math.Inf(-1), 1<<50 - 1, 1 << 50, math.MaxFloat64} {
		packed := appendScore(nil, score)
		got, rest := packedScore(packed)
		d := Decoder{B: packed}
		if stored := d.score(); math.Float64bits(got) != math.Float64bits(score) || math.Float64bits(stored) != math.Float64bits(score) || len(rest) > 0 || d.Bad {
			t.Errorf("%v is decoded as %v and %v", score, got, stored)
		}
	}
}

// FuzzDecode decodes arbitrary bytes as a value of each kind. A value that is accepted must survive
// another round trip.
func FuzzDecode(f *testing.F) {
	for _, k := range kinds {
		v := k.of.New()
		v.AddElement([]byte("5"), []byte("1"))
		v.AddElement([]byte("b"), []byte("2.5"))
		f.Add(byte(v.Kind()), Append(nil, v))
	}
	f.Fuzz(func(t *testing.T, kind byte, data []byte) {
		d := Decoder{B: data}
		v := d.Value(Kind(kind))
		if d.Bad {
			return
		}
		stored := Append(nil, v)
		again := Decoder{B: stored}
		if w := again.Value(v.Kind()); again.Bad || !bytes.Equal(Append(nil, w), stored) || v.Elements() != w.Elements() {
			t.Fatalf("kind %d: %q changes in a round trip", kind, data)
		}
	})
}

func BenchmarkSortedSet(b *testing.B) {
	v := NewSortedSet()
	name := func(i int) []byte { return strconv.AppendInt([]byte("member:"), int64(i), 10) }
	for i := range 200_000 {
		v.Set(name(i), float64(i*7919%1000_003))
	}
	b.ResetTimer()
	for i := range b.N {
		v.Set(name(i%200_000), float64(i*104729%1000_003))
	}
}

func BenchmarkList(b *testing.B) {
	v := NewList()
	s := []byte("an element of a queue")
	for range 100_000 {
		v.Insert(v.Len(), s)
	}
	b.ResetTimer()
	for range b.N {
		v.Insert(0, s)
		v.Delete(v.Len()-1, v.Len())
	}
}
