//go:build e2e

package socket

import (
	"net"
	"testing"

	"pingd/integration/testkit"
)

// Peek reports Ended however a real TCP connection ends. near is the end that is inspected.
func TestPeek(t *testing.T) {
	for name, end := range map[string]func(near, far net.Conn){
		"closed by the other side":      func(_, far net.Conn) { _ = far.Close() },
		"reset by the other side":       func(_, far net.Conn) { _, _ = far.(*net.TCPConn).SetLinger(0), far.Close() },
		"half closed by the other side": func(_, far net.Conn) { _ = far.(*net.TCPConn).CloseWrite() },
		"closed by this side":           func(near, _ net.Conn) { _ = near.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			near, far := connPair(t)
			if got := Peek(near); got != Quiet {
				t.Errorf("state %d of a new connection", got)
			}
			end(near, far)
			testkit.Eventually(t, "the state Ended", func() bool { return Peek(near) == Ended })
		})
	}
}

// Input that Peek has reported can still be read.
func TestPeekReadsNothing(t *testing.T) {
	near, far := connPair(t)
	if _, err := far.Write([]byte("PING")); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the state Input", func() bool { return Peek(near) == Input })
	b := make([]byte, 10)
	if n, err := near.Read(b); n != 4 || err != nil {
		t.Errorf("%q, %v", b[:n], err)
	}
}
