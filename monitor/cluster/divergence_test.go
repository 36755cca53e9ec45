package cluster

import "testing"

// The verdict's headline says if a store's data differs with no majority (Disputed) or differs from
// the majority (Diverged). A store that has been rebuilt is healthy again.
func TestStoresWithDifferentDataAreNotHealthy(t *testing.T) {
	for want, store := range map[string]Store{
		"The stores hold different data": {Disputed: true},
		"The data of s2 has diverged":    {Diverged: true},
		Healthy:                          {Rebuilt: true},
	} {
		store.Name, store.Alive = "s2", true
		state := State{Time: t0, Leader: "s1", Stores: []Store{{Name: "s1", Alive: true}, store}}
		if v := VerdictOf(state, Responses{}); v.Headline != want {
			t.Errorf("%+v, want %q", v, want)
		}
	}
}
