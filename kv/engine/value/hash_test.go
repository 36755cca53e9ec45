package value

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"pingd/integration/testkit"
)

// pairs returns the fields in order as name=value.
func pairs(h *Hash) (list []string) {
	h.Each(func(f Field) { list = append(list, string(f.Name())+"="+string(f.Value())) })
	return list
}

// recountSize computes the size of a hash from its fields.
func recountSize(h *Hash) int {
	n := hashOverhead
	h.Each(func(f Field) {
		n += packedSize(len(f.name))
		if h.table == nil {
			n += packedSize(len(f.val))
		} else {
			n += len(f.val) + fieldOverhead
		}
	})
	return n
}

// modelHash is a simple model of Hash, with the fields in insertion order.
type modelHash struct {
	names []string
	vals  map[string]string
	large bool
}

func (m *modelHash) clone() *modelHash {
	c := &modelHash{names: slices.Clone(m.names), vals: map[string]string{}, large: m.large}
	for k, v := range m.vals {
		c.vals[k] = v
	}
	return c
}

func (m *modelHash) set(name, val string) bool {
	_, had := m.vals[name]
	if !had {
		m.names = append(m.names, name)
	}
	m.vals[name] = val
	m.large = m.large || len(name) > HashSmallBytes || len(val) > HashSmallBytes || len(m.names) > HashSmallFields
	return !had
}

func (m *modelHash) remove(name string) bool {
	_, had := m.vals[name]
	delete(m.vals, name)
	m.names = slices.DeleteFunc(m.names, func(n string) bool { return n == name })
	return had
}

func (m *modelHash) pairs() (list []string) {
	for _, name := range m.names {
		list = append(list, name+"="+m.vals[name])
	}
	return list
}

// checkHash compares a hash with its model. The order matters only while the hash is small.
func checkHash(t *rapid.T, h *Hash, m *modelHash) {
	got, want := pairs(h), m.pairs()
	if m.large {
		slices.Sort(got)
		slices.Sort(want)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("fields %v, want %v", got, want)
	}
	if (h.Encoding() == "hashtable") != m.large || h.Len() != len(m.names) || h.Size() != recountSize(h) {
		t.Fatalf("%s of %d fields and %d bytes, want large %v, %d, %d", h.Encoding(), h.Len(), h.Size(), m.large, len(m.names), recountSize(h))
	}
}

// TestHashAgainstModel sets, deletes and clones at random. Clones must be independent of each
// other, and each must survive a snapshot.
func TestHashAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		hashes, models := []*Hash{NewHash()}, []*modelHash{{vals: map[string]string{}}}
		spread := rapid.SampledFrom([]int{5, 200, 600}).Draw(t, "spread")
		rounds := rapid.IntRange(1, 12).Draw(t, "rounds")
		for round := range rounds {
			i := rapid.IntRange(0, len(hashes)-1).Draw(t, "which")
			h, m := hashes[i], models[i]
			if round > 0 && rapid.Bool().Draw(t, "clone") {
				hashes = append(hashes, h.Clone().(*Hash))
				models = append(models, m.clone())
			}
			start := rapid.IntRange(0, spread).Draw(t, "start")
			for j := range rapid.IntRange(1, spread).Draw(t, "n") {
				name, val := fmt.Sprint((start+j*7)%spread), strings.Repeat("v", (round*7+j)%20)
				if h.Set([]byte(name), []byte(val)) != m.set(name, val) {
					t.Fatalf("Set(%s) is wrong about whether it is new", name)
				}
			}
			for j := range rapid.IntRange(0, spread).Draw(t, "deleted") {
				name := fmt.Sprint((start + j*11) % (spread + 3))
				if h.Delete([]byte(name)) != m.remove(name) {
					t.Fatalf("Delete(%s) is wrong about whether it was there", name)
				}
			}
			if n := rapid.IntRange(0, 90).Draw(t, "long"); n > 60 {
				long := strings.Repeat("x", n)
				h.Set([]byte("long"), []byte(long))
				m.set("long", long)
			}
		}
		for i, h := range hashes {
			checkHash(t, h, models[i])
			if h.Len() == 0 {
				continue
			}
			d := Decoder{B: Append(nil, h)}
			decoded := d.Value(KindHash).(*Hash)
			if d.Bad || len(d.B) > 0 || !slices.Equal(pairs(decoded), pairs(h)) {
				t.Fatal("a hash read from a snapshot differs")
			}
			checkHash(t, decoded, models[i])
		}
	})
}

// Sample returns as many distinct fields as requested, or all of them, from packed and from large
// hashes.
func TestHashGetAndSample(t *testing.T) {
	for _, size := range []int{1, 20, testkit.Cases(300, 1000)} {
		h := NewHash()
		for i := range size {
			h.Set(fmt.Append(nil, i), fmt.Append(nil, "v", i))
		}
		if val, ok := h.Get([]byte("0")); !ok || string(val) != "v0" {
			t.Errorf("Get = %q, %v", val, ok)
		}
		if _, ok := h.Get([]byte("no")); ok {
			t.Error("Get found an absent field")
		}
		seed := uint64(1)
		random := func() uint64 { seed = seed*6364136223846793005 + 1442695040888963407; return seed ^ seed>>33 } // a linear congruential generator
		for n := range size + 2 {
			seen := map[string]bool{}
			for _, f := range h.Sample(n, random) {
				seen[string(f.Name())] = true
			}
			if len(seen) != min(n, size) {
				t.Fatalf("%d different fields of %d, want %d", len(seen), size, n)
			}
		}
	}
}

// TestSampleIsFair repeatedly takes small and large samples of the fields. Each field must be
// chosen about equally often.
func TestSampleIsFair(t *testing.T) {
	h := NewHash()
	for i := range 30 {
		h.Set(fmt.Append(nil, i), nil)
	}
	seed := uint64(1)
	random := func() uint64 { seed = seed*6364136223846793005 + 1442695040888963407; return seed ^ seed>>33 }
	for _, n := range []int{3, 20} {
		count := map[string]int{}
		for range 3000 {
			for _, f := range h.Sample(n, random) {
				count[string(f.Name())]++
			}
		}
		for name, got := range count {
			if want := 3000 * n / 30; got < want*7/10 || got > want*13/10 {
				t.Errorf("%d of 30: field %s was chosen %d times, want about %d", n, name, got, want)
			}
		}
	}
}

// FuzzHashDecode decodes arbitrary bytes as a hash. A hash that is accepted must survive another
// round trip.
func FuzzHashDecode(f *testing.F) {
	h := NewHash()
	h.Set([]byte("f"), []byte("v"))
	f.Add(Append(nil, h))
	h.MakeLarge()
	f.Add(Append(nil, h))
	f.Fuzz(func(t *testing.T, data []byte) {
		d := Decoder{B: data}
		v := d.Value(KindHash)
		if d.Bad {
			return
		}
		again := Decoder{B: Append(nil, v)}
		if w := again.Value(KindHash); again.Bad || !slices.Equal(pairs(w.(*Hash)), pairs(v.(*Hash))) || w.Encoding() != v.Encoding() {
			t.Fatalf("%q changes in a round trip", data)
		}
	})
}
