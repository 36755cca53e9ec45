package replica

import (
	"sync"
	"testing"

	"pingd/integration/testkit"
)

// notified reports whether c has received, without waiting.
func notified(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// A notifier signals each current listener, merges changes into one signal, and never blocks.
func TestNotifier(t *testing.T) {
	var h notifier
	h.notify() // without listeners
	a, b := h.listen(), h.listen()
	if notified(a) {
		t.Error("a listener was signaled for a change from before listen")
	}
	for range 100 {
		h.notify() // does not block without a reader
	}
	if !notified(a) || notified(a) {
		t.Error("100 changes did not arrive as one signal")
	}
	if !notified(b) {
		t.Error("only one listener was signaled")
	}
	h.notify()
	h.unlisten(b)
	h.unlisten(b) // a second time has no effect
	if !notified(b) {
		t.Error("a signal from before unlisten is lost")
	}
	h.notify()
	if notified(b) || !notified(a) {
		t.Error("the removed listener was signaled, or the remaining one was not")
	}
	h.unlisten(make(chan struct{})) // never listened
}

// TestNotifierSignalsLastChange: each listener gets a signal after the last change,
// with concurrent changes and listeners.
func TestNotifierSignalsLastChange(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var h notifier
		var value int
		var mu sync.Mutex
		const changes, listeners = 200, 4
		ready, done := make(chan struct{}, listeners), sync.WaitGroup{}
		for range listeners {
			done.Go(func() {
				c := h.listen()
				defer h.unlisten(c)
				ready <- struct{}{}
				for range c {
					mu.Lock()
					last := value == changes
					mu.Unlock()
					if last {
						return
					}
				}
			})
		}
		for range listeners {
			<-ready
		}
		var writers sync.WaitGroup
		for range 4 {
			writers.Go(func() {
				for range changes / 4 {
					mu.Lock()
					value++
					mu.Unlock()
					h.notify()
				}
			})
		}
		writers.Wait()
		done.Wait() // blocks if a listener misses the last change
	})
}
