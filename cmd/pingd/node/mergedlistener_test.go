package node

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"

	"pingd/integration/testkit"
)

// Simulate fails if a goroutine of the listener outlives Close.
func TestMergedListener(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		listeners := []net.Listener{testkit.Listen(t), testkit.Listen(t)}
		merged := mergeListeners(listeners)
		if merged.Addr().String() != listeners[0].Addr().String() {
			t.Errorf("address %v", merged.Addr())
		}
		for _, ln := range listeners {
			testkit.Dial(t, ln.Addr().String())
			conn, err := merged.Accept()
			if err != nil || conn.LocalAddr().String() != ln.Addr().String() {
				t.Fatalf("connection to %v: %v, %v", ln.Addr(), conn, err)
			}
			_ = conn.Close()
		}
		waiting := testkit.Dial(t, listeners[1].Addr().String())
		synctest.Wait()
		if err := errors.Join(merged.Close(), merged.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := waiting.Read(make([]byte, 1)); err == nil {
			t.Error("a connection that was never accepted is still open")
		}
		if _, err := merged.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept after Close: %v", err)
		}
	})
}
