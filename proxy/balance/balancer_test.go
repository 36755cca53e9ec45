package balance

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases; a command-line flag overrides this
}

// loads holds the requests in flight of each backend.
type loads map[int]int64

func (l loads) of(i int) int64 { return l[i] }

func allUsable(int) bool { return true }

// allBalancers returns one of each Balancer, all with the same loads.
func allBalancers(l loads, seed uint64) map[string]Balancer[int] {
	r := rand.New(rand.NewPCG(seed, 1))
	return map[string]Balancer[int]{
		"round robin": &RoundRobin[int]{},
		"least load":  NewLeastLoad(l.of),
		"two choices": NewTwoChoices(l.of, r.IntN),
		"hash":        NewHash(func(i int) uint64 { return uint64(i) }),
	}
}

// TestCommonRules checks the rules of the package comment for all balancers, with random
// members, weights and loads.
func TestCommonRules(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := loads{}
		weights := map[int]int{}
		all := allBalancers(l, rapid.Uint64().Draw(t, "seed"))
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			i := rapid.IntRange(0, 7).Draw(t, "item")
			switch rapid.IntRange(0, 3).Draw(t, "step") {
			case 0:
				w := rapid.IntRange(-1, 256).Draw(t, "weight")
				weights[i] = max(w, 0)
				for _, b := range all {
					b.Set(i, w)
				}
			case 1:
				delete(weights, i)
				for _, b := range all {
					b.Remove(i)
				}
			case 2:
				l[i] = rapid.Int64Range(-1, 1000).Draw(t, "load")
			}
			unusableMask := rapid.IntRange(0, 255).Draw(t, "unusable") // bit i makes member i unusable
			usable := func(i int) bool { return unusableMask>>i&1 == 0 }
			anyUsable := false
			for i, w := range weights {
				anyUsable = anyUsable || (w > 0 && usable(i))
			}
			for name, b := range all {
				got, ok := b.Pick(rapid.Uint64().Draw(t, "key"), usable)
				if ok != anyUsable || (ok && (weights[got] == 0 || !usable(got))) {
					t.Fatalf("%s picked %d, %v of weights %v without %b", name, got, ok, weights, unusableMask)
				}
			}
		}
	})
}

// TestSharesOnAnIdleSystem: without requests in flight all balancers give shares by weight.
func TestSharesOnAnIdleSystem(t *testing.T) {
	weights := []int{1, 2, 5, 8}
	const n = 16_000
	for name, b := range allBalancers(loads{}, 7) {
		for i, w := range weights {
			b.Set(i, w)
		}
		got := make([]float64, len(weights))
		for k := range n {
			i, _ := b.Pick(Mix(uint64(k)), allUsable)
			got[i]++
		}
		for i, w := range weights {
			want := float64(n * w / 16)                    // 16 is the sum of the weights
			if math.Abs(got[i]-want) > 5*math.Sqrt(want) { // five standard deviations
				t.Errorf("%s: %v by weights %v", name, got, weights)
				break
			}
		}
	}
}

// TestLeastLoad: the pick depends on the load relative to the weight, and members of equal load
// take turns.
func TestLeastLoad(t *testing.T) {
	l := loads{0: 3, 1: 3, 2: 10}
	b := NewLeastLoad(l.of)
	b.Set(0, 1)
	b.Set(1, 1)
	b.Set(2, 4)
	if i, _ := b.Pick(0, allUsable); i != 2 {
		t.Errorf("picked %d: 10 requests at weight 4 are fewer than 3 at weight 1", i)
	}
	l[2] = 13
	seen := loads{}
	for range 10 {
		i, _ := b.Pick(0, allUsable)
		seen[i]++
	}
	if seen[0] != 5 || seen[1] != 5 {
		t.Errorf("members of equal load do not take turns: %v", seen)
	}
	if i, _ := b.Pick(0, func(i int) bool { return i == 2 }); i != 2 {
		t.Errorf("picked %d, the only usable one is 2", i)
	}
}

// TestLoadIsShared keeps each request in flight until a thousand more have arrived. LeastLoad must
// spread them evenly, and TwoChoices nearly so.
func TestLoadIsShared(t *testing.T) {
	for name, most := range map[string]int64{"least load": 101, "two choices": 125} { // the highest load allowed; the average is 100
		l := loads{}
		b := allBalancers(l, 3)[name]
		for i := range 10 {
			b.Set(i, 1)
		}
		var inFlight []int
		for range 10_000 {
			i, _ := b.Pick(0, allUsable)
			l[i]++
			inFlight = append(inFlight, i)
			if len(inFlight) > 1000 {
				l[inFlight[0]]--
				inFlight = inFlight[1:]
			}
		}
		for i := range 10 {
			if l[i] > most {
				t.Errorf("%s: member %d has %d of 1000 requests", name, i, l[i])
			}
		}
	}
}

// TestTwoChoicesAvoidsTheBusyOne: with two members both are always drawn, so the busy one
// is never picked.
func TestTwoChoicesAvoidsTheBusyOne(t *testing.T) {
	l := loads{0: 50}
	b := allBalancers(l, 5)["two choices"]
	b.Set(0, 1)
	b.Set(1, 1)
	for range 100 {
		if i, _ := b.Pick(0, allUsable); i == 0 {
			t.Fatal("picked the busy one of two")
		}
	}
	if i, ok := b.Pick(0, func(i int) bool { return i == 0 }); i != 0 || !ok {
		t.Error("the only usable one was not picked")
	}
}

const keys = 20_000

// owners returns the member of each key.
func owners(b Balancer[int], usable func(int) bool) []int {
	own := make([]int, keys)
	for k := range own {
		own[k], _ = b.Pick(Mix(uint64(k)), usable)
	}
	return own
}

// TestHashMovesNoMoreThanItMust: keys move only to or from the changed member, and about as
// many as its share.
func TestHashMovesNoMoreThanItMust(t *testing.T) {
	id := func(i int) uint64 { return uint64(i) }
	for _, change := range []struct {
		name      string
		do        func(b *Hash[int]) (usable func(int) bool)
		member    int     // the member that changes
		gainsKeys bool    // keys move to the member, not away from it
		share     float64 // the expected fraction of keys that move
	}{
		{"removed", func(b *Hash[int]) func(int) bool { b.Remove(3); return allUsable }, 3, false, 1.0 / 10},
		{"down", func(*Hash[int]) func(int) bool { return func(i int) bool { return i != 3 } }, 3, false, 1.0 / 10},
		{"drained", func(b *Hash[int]) func(int) bool { b.Set(3, 0); return allUsable }, 3, false, 1.0 / 10},
		{"added", func(b *Hash[int]) func(int) bool { b.Set(10, 2); return allUsable }, 10, true, 1.0 / 11},
		{"heavier", func(b *Hash[int]) func(int) bool { b.Set(3, 4); return allUsable }, 3, true, 4.0/22 - 2.0/20},
		{"lighter", func(b *Hash[int]) func(int) bool { b.Set(3, 1); return allUsable }, 3, false, 2.0/20 - 1.0/19},
	} {
		b := NewHash(id)
		for i := range 10 {
			b.Set(i, 2)
		}
		before := owners(b, allUsable)
		after := owners(b, change.do(b))
		moved := 0
		for k := range before {
			if before[k] == after[k] {
				continue
			}
			moved++
			if (change.gainsKeys && after[k] != change.member) || (!change.gainsKeys && before[k] != change.member) {
				t.Fatalf("%s: a key moved from %d to %d", change.name, before[k], after[k])
			}
		}
		want := change.share * keys
		if math.Abs(float64(moved)-want) > 6*math.Sqrt(want) {
			t.Errorf("%s: %d keys moved, want about %.0f", change.name, moved, want)
		}
	}
}

// TestHashesAgree: the pick does not depend on the order in which backends were added.
func TestHashesAgree(t *testing.T) {
	a := NewHash(func(s string) uint64 { return uint64(len(s)) << 3 })
	b := NewHash(func(s string) uint64 { return uint64(len(s)) << 3 })
	names := []string{"x", "yy", "zzz", "four"}
	for i := range names {
		a.Set(names[i], i+1)
		b.Set(names[3-i], 4-i)
	}
	for k := range uint64(1000) {
		x, _ := a.Pick(k, func(string) bool { return true })
		y, _ := b.Pick(k, func(string) bool { return true })
		if x != y {
			t.Fatalf("key %d: %s and %s", k, x, y)
		}
	}
}

// TestHashIsPlainRendezvous: the member with the highest score wins, as in every release. Proxies
// of different versions therefore agree, and an upgrade moves no key.
func TestHashIsPlainRendezvous(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := NewHash(func(i int) uint64 { return uint64(i) })
		weights := make([]int, rapid.IntRange(1, 60).Draw(t, "members"))
		heaviest := rapid.SampledFrom([]int{1, 3, 25600}).Draw(t, "heaviest")
		plain := func(key uint64, usable func(int) bool) (best int) {
			best, score := -1, 0.0
			for i, w := range weights {
				u := (float64(Mix(key^Mix(uint64(i)))>>11) + 0.5) / (1 << 53)
				if s := -float64(w) / math.Log(u); w > 0 && s > score && usable(i) {
					best, score = i, s
				}
			}
			return best
		}
		keys := rapid.SliceOfN(rapid.Uint64(), 1, 20).Draw(t, "keys")
		for range 3 {
			for i := range weights {
				weights[i] = rapid.IntRange(0, heaviest).Draw(t, "weight")
				b.Set(i, weights[i])
			}
			down := rapid.IntRange(1, 5).Draw(t, "down")
			for _, usable := range []func(int) bool{allUsable, func(i int) bool { return i%down != 0 }, allUsable} {
				for _, key := range keys {
					want := plain(key, usable)
					if got, ok := b.Pick(key, usable); ok != (want >= 0) || (ok && got != want) {
						t.Fatalf("key %d: %d %v, want %d of weights %v", key, got, ok, want, weights)
					}
				}
			}
		}
	})
}

// TestLeastLoadIsTheLeast compares each pick with a scan of all members, whose loads, weights and
// health change at random. An increased load must be seen at once, and a decreased load after a few
// picks.
func TestLeastLoadIsTheLeast(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := loads{}
		b := NewLeastLoad(l.of)
		weights := map[int]int{}
		down := map[int]bool{}
		usable := func(i int) bool { return !down[i] }
		n := rapid.SampledFrom([]int{3, refreshPerPick, refreshPerPick + 1, 100}).Draw(t, "members")
		for i := range n {
			weights[i] = 1 + i%3
			b.Set(i, weights[i])
		}
		settled := 0 // picks since a load fell or a member came back
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			i := rapid.IntRange(0, n-1).Draw(t, "member")
			switch rapid.IntRange(0, 9).Draw(t, "step") {
			case 0:
				l[i], settled = rapid.Int64Range(0, l[i]).Draw(t, "fall"), 0
			case 1:
				l[i] += 5
			case 2:
				down[i] = true
			case 3:
				down[i], settled = false, 0
			case 4:
				weights[i], settled = rapid.SampledFrom([]int{0, 1, 7, 25600}).Draw(t, "weight"), 0
				b.Set(i, weights[i])
			case 5:
				delete(weights, i)
				b.Remove(i)
			}
			least := -1
			for i, w := range weights {
				if w > 0 && usable(i) && (least < 0 || lighter(l[i], w, l[least], weights[least])) {
					least = i
				}
			}
			got, ok := b.Pick(0, usable)
			if ok != (least >= 0) || (ok && (down[got] || weights[got] == 0)) {
				t.Fatalf("picked %d %v, least is %d", got, ok, least)
			}
			settled++
			// Each pick re-reads refreshPerPick loads, so after this many picks it has seen them
			// all.
			if ok && settled > (n+refreshPerPick-1)/refreshPerPick && lighter(l[least], weights[least], l[got], weights[got]) {
				t.Fatalf("picked %d with %d of weight %d, %d has %d of %d", got, l[got], weights[got], least, l[least], weights[least])
			}
			if ok {
				l[got]++
			}
		}
	})
}

// TestLeastLoadCostIsConstant: a pick examines no more of 1,000 members than of 100, even if most of them
// are unusable.
func TestLeastLoadCostIsConstant(t *testing.T) {
	for _, n := range []int{100, 1000} {
		examined := 0
		l := loads{}
		b := NewLeastLoad(func(i int) int64 { examined++; return l[i] })
		for i := range n {
			b.Set(i, 1)
		}
		usable := func(i int) bool { examined++; return i%10 == 0 }
		var inFlight []int
		pick := func() {
			i, _ := b.Pick(0, usable)
			l[i]++
			inFlight = append(inFlight, i)
			if len(inFlight) > n/2 {
				l[inFlight[0]]--
				inFlight = inFlight[1:]
			}
		}
		for range n {
			pick()
		}
		examined = 0
		for range 5000 {
			pick()
		}
		if examined > 5000*5*refreshPerPick {
			t.Errorf("each pick examines %d of %d members", examined/5000, n)
		}
	}
}

func BenchmarkPick(b *testing.B) {
	l := loads{}
	for name, x := range allBalancers(l, 1) {
		for _, n := range []int{10, 1000} {
			for i := range n {
				x.Set(i, 1)
			}
			b.Run(fmt.Sprintf("%s of %d", name, n), func(b *testing.B) {
				b.ReportAllocs()
				for k := uint64(0); b.Loop(); k++ {
					x.Pick(k, allUsable)
				}
			})
		}
	}
}
