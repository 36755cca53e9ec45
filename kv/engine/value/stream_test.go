package value

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// modelStream is a stream as a sorted list of entries, and its only group.
type modelStream struct {
	ids     []StreamID
	fields  map[StreamID]string
	pending map[StreamID]string // the consumer of each pending entry, or "" if the entry was released
}

func (m *modelStream) clone() *modelStream {
	return &modelStream{ids: slices.Clone(m.ids), fields: maps.Clone(m.fields), pending: maps.Clone(m.pending)}
}

func formatFields(e *StreamEntry) string {
	var b strings.Builder
	e.EachField(func(name, value []byte) { fmt.Fprintf(&b, "%s=%s ", name, value) })
	return b.String()
}

// checkStream compares the entries and the group g of a stream with its model.
func checkStream(t *rapid.T, v *Stream, m *modelStream) {
	// The elements are the state, the entries, the groups, the pending entries and the consumers.
	wantElements := 1 + len(m.ids) + len(v.Groups()) + len(m.pending) + len(v.Group([]byte("g")).Consumers())
	if v.Len() != len(m.ids) || v.Elements() != wantElements {
		t.Fatalf("%d entries, %d elements, want %d entries and %d pending ones", v.Len(), v.Elements(), len(m.ids), len(m.pending))
	}
	var ids, back []StreamID
	v.Each(StreamID{}, func(e *StreamEntry) bool {
		ids = append(ids, e.ID)
		if formatFields(e) != m.fields[e.ID] {
			t.Fatalf("%v is %q, want %q", e.ID, formatFields(e), m.fields[e.ID])
		}
		return true
	})
	v.EachBack(MaxStreamID, func(e *StreamEntry) bool {
		back = append(back, e.ID)
		return true
	})
	slices.Reverse(back)
	if !slices.Equal(ids, m.ids) || !slices.Equal(back, m.ids) {
		t.Fatalf("entries %v, backwards %v, want %v", ids, back, m.ids)
	}
	for i := 0; i < len(m.ids); i += len(m.ids)/10 + 1 {
		id := m.ids[i]
		next, _ := id.Next()
		if v.Rank(id) != i || v.RankAfter(id) != i+1 || !v.Has(id) || v.Has(next) != (i+1 < len(m.ids) && m.ids[i+1] == next) {
			t.Fatalf("%v has rank %d, want %d", id, v.Rank(id), i)
		}
	}
	g := v.Group([]byte("g"))
	unmatched := 0 // pending entries that the group assigns to a consumer, minus those that the consumers list
	g.EachPending(StreamID{}, func(p Pending) bool {
		if m.pending[p.ID] != p.Consumer() {
			t.Fatalf("%v is pending for %q, want %q", p.ID, p.Consumer(), m.pending[p.ID])
		}
		if !p.Released() {
			unmatched++
		}
		return true
	})
	for _, c := range g.Consumers() {
		c.EachPending(StreamID{}, func(id StreamID) bool {
			unmatched--
			if m.pending[id] != c.Name() {
				t.Fatalf("%v is pending for %q, want %q", id, c.Name(), m.pending[id])
			}
			return true
		})
	}
	checkOldest(t, g)
	if unmatched != 0 || g.Pending() != len(m.pending) {
		t.Fatalf("%d pending, want %d; the consumers' lists differ by %d entries", g.Pending(), len(m.pending), unmatched)
	}
}

// checkOldest compares the order by delivery time with a sorted list.
func checkOldest(t *rapid.T, g *StreamGroup) {
	var want []Pending
	g.EachPending(StreamID{}, func(p Pending) bool {
		want = append(want, p)
		return true
	})
	slices.SortStableFunc(want, func(a, b Pending) int { return cmp.Compare(a.Delivered, b.Delivered) })
	all := func(StreamID) bool { return true }
	at, ok := g.OldestDelivery(all)
	if got := g.Oldest(len(want), math.MaxInt64, all); !slices.Equal(got, want) || ok != (len(want) > 0) || (ok && at != want[0].Delivered) {
		t.Fatalf("by age %v, want %v", got, want)
	}
}

// TestStreamAgainstModel appends, deletes, trims, delivers, acknowledges and clones at random.
// Clones must be independent of each other.
func TestStreamAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		first := NewStream()
		first.AddGroup([]byte("g"))
		streams, models := []*Stream{first}, []*modelStream{{fields: map[StreamID]string{}, pending: map[StreamID]string{}}}
		for round := range rapid.IntRange(1, 8).Draw(t, "rounds") {
			i := rapid.IntRange(0, len(streams)-1).Draw(t, "which")
			if round > 0 && rapid.Bool().Draw(t, "clone") {
				streams, models = append(streams, streams[i].Clone().(*Stream)), append(models, models[i].clone())
			}
			v, m := streams[i], models[i]
			ms := rapid.SampledFrom([]uint64{0, 1, 1 << 40}).Draw(t, "distance")
			for j := range rapid.SampledFrom([]int{1, 20, 130, 700}).Draw(t, "added") {
				id, _ := v.Last.Next()
				id.MS += ms
				if j%3 > 0 && ms > 0 {
					id.Seq = uint64(j)
				}
				fields := [][]byte{[]byte("name"), []byte(word(j)), []byte("n"), []byte(fmt.Sprint(j))}
				if j%7 == 0 { // field names that differ from those of the chunk
					fields = append(fields[:2:2], []byte(word(j)), nil)
				}
				v.Append(id, fields)
				v.Last = id
				m.ids = append(m.ids, id)
				var b strings.Builder
				for k := 0; k < len(fields); k += 2 {
					fmt.Fprintf(&b, "%s=%s ", fields[k], fields[k+1])
				}
				m.fields[id] = b.String()
			}
			changeStream(t, v, m)
		}
		for i, v := range streams {
			checkStream(t, v, models[i])
			c := roundTrip(t, v).(*Stream)
			checkStream(t, c, models[i])
			if c.Last != v.Last || c.Size() > 2*v.Size() {
				t.Fatalf("last %v, %d bytes; want %v, %d", c.Last, c.Size(), v.Last, v.Size())
			}
		}
	})
}

// changeStream makes the same random changes to a stream and to its model.
func changeStream(t *rapid.T, v *Stream, m *modelStream) {
	g := v.Group([]byte("g"))
	if rapid.Bool().Draw(t, "by age") {
		checkOldest(t, g)
	}
	for range rapid.IntRange(0, 30).Draw(t, "changes") {
		if len(m.ids) == 0 {
			return
		}
		at := rapid.IntRange(0, len(m.ids)-1).Draw(t, "at")
		id := m.ids[at]
		switch rapid.IntRange(0, 6).Draw(t, "what") {
		case 0:
			if !v.Delete(id) || v.Delete(id) {
				t.Fatalf("%v is deleted twice, or not at all", id)
			}
			m.ids = slices.Delete(m.ids, at, at+1)
		case 1:
			v.DeleteFirst(at)
			m.ids = slices.Delete(m.ids, 0, at)
		case 2, 3:
			name := rapid.SampledFrom([]string{"alice", "bob", "carol"}).Draw(t, "consumer")
			c := g.Consumer([]byte(name))
			if c == nil {
				c = g.AddConsumer([]byte(name))
			}
			g.SetPending(c, Pending{ID: id, Delivered: int64(at), Deliveries: 1})
			m.pending[id] = name
		case 4:
			_, has := m.pending[id]
			if g.Acknowledge(id) != has {
				t.Fatalf("%v was pending: %v", id, has)
			}
			delete(m.pending, id)
		case 6:
			g.Release(id, uint64(at))
			m.pending[id] = ""
			if last := g.Oldest(g.Released(), 0, func(StreamID) bool { return true }); last[len(last)-1].ID != id {
				t.Fatalf("%v is not the one released last: %v", id, last)
			}
		case 5:
			n, _ := g.DeleteConsumer([]byte("bob"))
			maps.DeleteFunc(m.pending, func(_ StreamID, name string) bool {
				if name == "bob" {
					n--
				}
				return name == "bob"
			})
			if n != 0 {
				t.Fatalf("DeleteConsumer's count of pending entries is off by %d", n)
			}
		}
	}
}
