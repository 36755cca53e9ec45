package balance

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func acceptAny(string) bool { return true }

// pickSequence returns the names of the next n picks, concatenated.
func pickSequence(r *RoundRobin[string], n int) string {
	var b strings.Builder
	for range n {
		s, _ := r.Pick(0, acceptAny)
		b.WriteString(s)
	}
	return b.String()
}

// TestSmooth: the turns of a heavy member are spread out between the turns of the light members.
// The first argument of Pick is a hash, which RoundRobin ignores.
func TestSmooth(t *testing.T) {
	var r RoundRobin[string]
	if _, ok := r.Pick(0, acceptAny); ok {
		t.Error("picked from an empty balancer")
	}
	r.Set("a", 5)
	r.Set("b", 1)
	r.Set("c", 1)
	if got := pickSequence(&r, 70); strings.Count(got, "a") != 50 || strings.Contains(got, "aaaa") || strings.Contains(got, "bc") || strings.Contains(got, "cb") {
		t.Errorf("got %s", got)
	}
}

// TestWeightZeroAndUnusable: members that have the weight 0, are unusable or have been removed are
// never picked.
func TestWeightZeroAndUnusable(t *testing.T) {
	var r RoundRobin[string]
	r.Set("a", 0)
	r.Set("b", 1)
	r.Set("c", 1)
	if got := pickSequence(&r, 4); strings.Contains(got, "a") {
		t.Errorf("got %s", got)
	}
	for range 5 {
		if s, ok := r.Pick(0, func(s string) bool { return s == "c" }); s != "c" || !ok {
			t.Errorf("picked %q %v", s, ok)
		}
	}
	if _, ok := r.Pick(0, func(string) bool { return false }); ok {
		t.Error("picked an unusable one")
	}
	r.Set("a", 2)
	r.Remove("b")
	r.Remove("unknown")
	if got := pickSequence(&r, 300); r.Len() != 2 || strings.Count(got, "a") != 200 {
		t.Errorf("a got %d of 300", strings.Count(got, "a"))
	}
}

// TestFair: over one complete round each member gets exactly its weight, whatever happened before.
func TestFair(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var r RoundRobin[int]
		n := rapid.IntRange(1, 8).Draw(t, "n")
		weights := make([]int, n)
		total := 0
		for i := range weights {
			weights[i] = rapid.IntRange(1, 20).Draw(t, "weight")
			total += weights[i]
			r.Set(i, weights[i])
		}
		r.Set(n, 7)
		r.Pick(0, func(int) bool { return true })
		r.Remove(n)
		got := make([]int, n)
		for range total {
			i, _ := r.Pick(0, func(int) bool { return true })
			got[i]++
		}
		for i := range got {
			if got[i] != weights[i] {
				t.Fatalf("weights %v got %v", weights, got)
			}
		}
	})
}

// TestNoBursts: a member never gets more than its share of a round at once, even when it has just
// been added or becomes usable after a long time.
func TestNoBursts(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var r RoundRobin[int]
		n := rapid.IntRange(2, 40).Draw(t, "n")
		for i := range n {
			r.Set(i, 3)
		}
		down := rapid.IntRange(1, n-1).Draw(t, "down")
		usable := func(i int) bool { return i >= down }
		for range rapid.IntRange(0, 500).Draw(t, "before") {
			r.Pick(0, usable)
		}
		for range rapid.IntRange(0, 50).Draw(t, "refused") {
			r.Pick(0, func(int) bool { return false })
		}
		r.Set(n, 3)
		r.Set(0, 6)
		got := make([]int, n+1)
		for range 3*(n+1) + 3 {
			i, _ := r.Pick(0, func(int) bool { return true })
			got[i]++
		}
		// One round gives each member its weight: 6 for member 0, and 3 for the others.
		for i, turns := range got {
			if want := 3 + 3*max(0, 1-i); turns < want-1 || turns > want+1 {
				t.Fatalf("%d got %d turns of a round, want %d: %v", i, turns, want, got)
			}
		}
	})
}
