package socket

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// At the limit of four connections, a new connection displaces the oldest replaceable connection,
// and is refused if there is none.
func TestOldestReplaceableConnectionLosesItsSlot(t *testing.T) {
	var l Limiter
	var dropped []int
	slots := map[int]*Slot{}
	add := func(id int, replaceable bool) (added, displaced bool) {
		slots[id], displaced = l.Add(4, replaceable, func() { dropped = append(dropped, id) })
		return slots[id] != nil, displaced
	}
	for id := 1; id <= 4; id++ {
		if added, displaced := add(id, id > 1); !added || displaced {
			t.Fatalf("connection %d: added %t, displaced %t", id, added, displaced)
		}
	}
	slots[2].SetReplaceable(false) // authenticated
	for id := 5; id <= 6; id++ {
		if added, displaced := add(id, false /* replaceable */); !added || !displaced {
			t.Fatalf("connection %d: added %t, displaced %t", id, added, displaced)
		}
	}
	if !slices.Equal(dropped, []int{3, 4}) {
		t.Errorf("dropped %v", dropped)
	}
	if added, displaced := add(7, true /* replaceable */); added || displaced {
		t.Error("added although every connection keeps its slot")
	}
	slots[3].Release() // its goroutine ends late: the slot is not given back twice
	slots[3].SetReplaceable(true)
	if added, _ := add(8, true); added {
		t.Error("releasing a displaced connection freed a slot")
	}
	slots[1].Release()
	if added, displaced := add(9, true); !added || displaced {
		t.Error("no room after a connection has ended")
	}
}

// Unauthenticated clients cannot exhaust the memory of a small machine, however high the connection
// limit is.
func TestReplaceableConnectionsAreLimited(t *testing.T) {
	l := Limiter{Replaceable: 2}
	var dropped []int
	for id := range 5 {
		if slot, _ := l.Add(100 /* limit */, id != 1 /* replaceable */, func() { dropped = append(dropped, id) }); slot == nil {
			t.Errorf("connection %d is refused", id)
		}
	}
	if !slices.Equal(dropped, []int{0, 2}) {
		t.Errorf("dropped %v", dropped)
	}
}

// After each of many random calls, the Limiter agrees with a simple list of connections.
func TestLimiterModel(t *testing.T) {
	type conn struct {
		slot        *Slot
		replaceable bool
	}
	rng := rand.New(rand.NewPCG(1, 2))
	var l Limiter
	var dropped *conn
	var open []*conn // the replaceable connections are in order, oldest first
	for step := range 20000 {
		limit := 1 + rng.IntN(10)
		switch at := rng.IntN(max(len(open), 1)); {
		case len(open) > 0 && rng.IntN(3) == 0:
			open[at].slot.Release()
			open = slices.Delete(open, at, at+1)
		case len(open) > 0 && rng.IntN(3) == 0:
			c := open[at]
			if yes := rng.IntN(2) == 0; yes != c.replaceable {
				c.replaceable = yes
				c.slot.SetReplaceable(yes)
				open = append(slices.Delete(open, at, at+1), c)
			}
		default:
			first := slices.IndexFunc(open, func(c *conn) bool { return c.replaceable })
			wantDisplaced := len(open) >= limit && first >= 0
			c := &conn{replaceable: rng.IntN(2) == 0}
			dropped = nil
			var displaced bool
			c.slot, displaced = l.Add(limit, c.replaceable, func() { dropped = c })
			if displaced != wantDisplaced || displaced != (dropped != nil) {
				t.Fatalf("step %d: displaced %t, want %t", step, displaced, wantDisplaced)
			}
			if displaced {
				if dropped != open[first] {
					t.Fatalf("step %d: the displaced connection was not the oldest", step)
				}
				open = slices.Delete(open, first, first+1)
			}
			if wantAdded := len(open) < limit; (c.slot != nil) != wantAdded {
				t.Fatalf("step %d: added %t, want %t", step, c.slot != nil, wantAdded)
			}
			if c.slot != nil {
				open = append(open, c)
			}
		}
		if l.open != len(open) {
			t.Fatalf("step %d: %d open, want %d", step, l.open, len(open))
		}
	}
}
