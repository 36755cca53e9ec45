package exchange

import (
	"context"
	"testing"
	"testing/synctest"
)

// TestGateIsFair: under contention, listeners that block in Enter and event loops that call TryEnter when
// notified get equal shares.
func TestGateIsFair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(2)
		heard := 0
		g.Notify(func() { heard++ })
		for range 2 {
			if !g.TryEnter() {
				t.Fatal("not a gate for two")
			}
		}
		if g.TryEnter() {
			t.Fatal("a gate for three")
		}
		stop := make(chan struct{})
		var waited [2]int
		for i := range waited {
			go func() {
				for g.Enter(stop) {
					waited[i]++
				}
			}()
		}
		tried := 0
		for range 300 {
			synctest.Wait() // both listeners wait
			heard = 0
			g.Cancel() // one leaves
			synctest.Wait()
			for heard > 0 && g.TryEnter() {
				tried++
			}
		}
		if tried != 100 || waited != [2]int{100, 100} {
			t.Errorf("%d for listeners that wait, %d for loops", waited, tried)
		}
		close(stop)
		synctest.Wait()
	})
}

// TestGateGivesUp: a caller that stops waiting takes no slot, even if it was just given one.
func TestGateGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(1)
		g.TryEnter()
		stop, answered := make(chan struct{}), make(chan bool, 2)
		for range 2 {
			go func() { answered <- g.Enter(stop) }()
		}
		synctest.Wait()
		if !g.Crowded() {
			t.Error("no caller waits")
		}
		g.Cancel()
		close(stop)
		for range 2 {
			if <-answered { // both outcomes are valid
				g.Cancel()
			}
		}
		if g.Crowded() || !g.TryEnter() {
			t.Error("the slot is lost")
		}
		if g.TryEnter() {
			t.Error("there are too many slots")
		}
	})
}

// TestGateEvictsForAnOldQueue: evictions also run for waiters that were queued before RunEvictions
// was called.
func TestGateEvictsForAnOldQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(1)
		if !g.TryEnter() || g.TryEnter() {
			t.Fatal("not a gate for one")
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		eased := 0
		go g.RunEvictions(ctx, func() { eased++; g.Cancel() })
		synctest.Wait()
		if eased != 1 || !g.TryEnter() {
			t.Errorf("made room %d times", eased)
		}
	})
}
