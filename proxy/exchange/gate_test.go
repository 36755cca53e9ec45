package exchange

import (
	"context"
	"testing"
	"testing/synctest"
)

// A Gate's slots are taken in two ways. Listeners block in Enter, whereas event loops, which must
// not block, call TryEnter after a notification. Under contention, each of two listeners gets as
// many slots as the event loops.
func TestGateIsFair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(2)
		notifications := 0
		g.Notify(func() { notifications++ })
		for range 2 {
			if !g.TryEnter() {
				t.Fatal("the Gate has fewer than two slots")
			}
		}
		if g.TryEnter() {
			t.Fatal("the Gate has more than two slots")
		}
		stop := make(chan struct{})
		var byListeners [2]int
		for i := range byListeners {
			go func() {
				for g.Enter(stop) {
					byListeners[i]++
				}
			}()
		}
		byLoops := 0
		for range 300 {
			synctest.Wait() // both listeners wait
			notifications = 0
			g.Cancel() // free one slot
			synctest.Wait()
			for notifications > 0 && g.TryEnter() {
				byLoops++
			}
		}
		if byLoops != 100 || byListeners != [2]int{100, 100} { // the 300 slots are shared by three
			t.Errorf("%d for listeners that wait, %d for loops", byListeners, byLoops)
		}
		close(stop)
		synctest.Wait()
	})
}

// TestCanceledWaiterTakesNoSlot: a caller that stops waiting takes no slot, even if it was just given one.
func TestCanceledWaiterTakesNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(1)
		g.TryEnter()
		stop, entered := make(chan struct{}), make(chan bool, 2)
		for range 2 {
			go func() { entered <- g.Enter(stop) }()
		}
		synctest.Wait()
		if !g.Crowded() {
			t.Error("no caller waits")
		}
		g.Cancel() // free the slot at the same moment as the callers stop waiting
		close(stop)
		for range 2 {
			if <-entered { // both outcomes are valid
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

// RunEvictions frees slots for the callers that are waiting. That includes callers that joined the
// queue, by a failed TryEnter, before RunEvictions started.
func TestGateEvictsForAnOldQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGate(1)
		if !g.TryEnter() || g.TryEnter() {
			t.Fatal("the Gate does not have exactly one slot")
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		evictions := 0
		go g.RunEvictions(ctx, func() { evictions++; g.Cancel() })
		synctest.Wait()
		if evictions != 1 || !g.TryEnter() {
			t.Errorf("evict was called %d times", evictions)
		}
	})
}
