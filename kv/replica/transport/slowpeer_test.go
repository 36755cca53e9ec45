package transport

import (
	"context"
	"sync"
	"testing"

	"pingd/integration/testkit"
)

// TestTooManyRepliesKeepConnection: a peer that reads slowly gets StatusBusy for some
// replies, and the others in full.
func TestTooManyRepliesKeepConnection(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const (
			size = 16 << 20              // bytes of one reply
			n    = 2*maxReplies/size + 4 // more replies than the queue and the write in progress can hold
		)
		var asked sync.WaitGroup
		asked.Add(n)
		large := make([]byte, size)
		_, addr := startBus(t, Identity{Cluster: "c", Name: "n1", Instance: "i"}, "", func(c *Config) {
			c.Handler = func(_ context.Context, _ Sender, kind byte, payload []byte, reply func(byte, []byte)) {
				// Requests of kind 1 are echoed. All others get a large reply.
				if kind == 1 {
					reply(StatusOK, payload)
					return
				}
				reply(StatusOK, large)
				asked.Done()
			}
		})
		b, _ := startBus(t, Identity{Cluster: "c", Name: "n2", Instance: "j"}, "")
		cl, err := b.Connect(testkit.Context(t), addr, Forward)
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		release := make(chan struct{}) // the reading goroutine waits for it
		defer sync.OnceFunc(func() { close(release) })()
		type result struct {
			status byte
			size   int
			err    error
		}
		results := make(chan result, n)
		for range n {
			if err := cl.Start(2, nil, func(status byte, payload []byte, err error) {
				<-release
				results <- result{status, len(payload), err}
			}); err != nil {
				t.Fatal(err)
			}
		}
		asked.Wait()
		release <- struct{}{} // for the first reply; the others follow below
		busy := 0
		for i := range n {
			if i > 0 {
				release <- struct{}{}
			}
			a := <-results
			switch {
			case a.err != nil:
				t.Fatal(a.err)
			case a.status == StatusBusy && a.size == 0:
				busy++
			case a.status != StatusOK || a.size != size:
				t.Errorf("reply %d: status %d, %d bytes", i, a.status, a.size)
			}
		}
		if busy == 0 || n-busy < maxReplies/size {
			t.Errorf("%d of %d replies were StatusBusy, want some but not all", busy, n)
		}
		if got, err := cl.Call(testkit.Context(t), 1, []byte("x")); string(got) != "x" || err != nil {
			t.Errorf("afterwards: %q, %v", got, err)
		}
	})
}
