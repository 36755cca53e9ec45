package http2

import (
	"net"
	"testing"

	"pingd/proxy/rawconn"
)

// TestWaitingStreamIsListedOnce: a stream that cannot send waits in connState.blockedWriters. Each
// update of its own window wakes it, and it waits again if the connection's window is still closed.
// The list must not grow because of that.
func TestWaitingStreamIsListedOnce(t *testing.T) {
	a, b := net.Pipe()
	defer a.Close()
	defer b.Close()
	s := &connState{conn: rawconn.New(a), machine: newServerMachine(nil /* handler */, 1 /* streams */)}
	s.machine.Swap(nil) // the server's settings
	st := newStream(s, &streamState{ID: 1})
	s.mu.Lock()
	defer s.mu.Unlock()
	for range 100 {
		wake(st.writable)
		if err := st.waitToSend(); err != nil {
			t.Fatal(err)
		}
	}
	if len(s.blockedWriters) != 1 {
		t.Errorf("one stream is listed %d times", len(s.blockedWriters))
	}
}
