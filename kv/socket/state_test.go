package socket

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// connPair returns both ends of a connection.
func connPair(t *testing.T) (near, far net.Conn) {
	t.Helper()
	ln := testkit.Listen(t)
	far = testkit.Dial(t, ln.Addr().String())
	near, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = near.Close() })
	return near, far
}

func TestBelowTLS(t *testing.T) {
	conn, other := net.Pipe()
	defer other.Close()
	defer conn.Close()
	if BelowTLS(conn) != conn || BelowTLS(tls.Client(conn, &tls.Config{ServerName: "a"})) != conn {
		t.Error("BelowTLS did not return the underlying connection")
	}
}

// A connection that is not a socket has no known state, and waiting for it does not block.
func TestConnectionThatIsNotASocket(t *testing.T) {
	pipe, other := net.Pipe()
	_ = other.Close()
	if got := Peek(pipe); got != Unknown {
		t.Errorf("state %d of a pipe", got)
	}
	if !AwaitInput(pipe) || AwaitEnd(pipe) {
		t.Error("a pipe must count as readable and open")
	}
}

// AwaitEnd returns true when either side closes the connection, even with unread input, and false
// at the read deadline.
func TestAwaitEnd(t *testing.T) {
	for name, end := range map[string]func(near, far net.Conn){
		"closed by the other side": func(_, far net.Conn) { _ = far.Close() },
		"closed by this side":      func(near, _ net.Conn) { _ = near.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			testkit.InBothTiers(t, func(t *testing.T) {
				near, far := connPair(t)
				if _, err := far.Write([]byte("not read")); err != nil {
					t.Fatal(err)
				}
				_ = near.SetReadDeadline(time.Now().Add(time.Millisecond))
				if AwaitEnd(near) {
					t.Error("true after a deadline")
				}
				_ = near.SetReadDeadline(time.Time{})
				ended := make(chan bool)
				go func() { ended <- AwaitEnd(near) }()
				select {
				case <-ended:
					t.Fatal("returned for an open connection")
				case <-time.After(20 * time.Millisecond):
				}
				end(near, far)
				if !<-ended {
					t.Error("false after the end")
				}
			})
		})
	}
}

// AwaitInput returns true for input or a closed connection without consuming anything, and false at
// the read deadline.
func TestAwaitInput(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		near, far := connPair(t)
		_ = near.SetReadDeadline(time.Now().Add(time.Millisecond))
		if AwaitInput(near) {
			t.Error("true without input")
		}
		_ = near.SetReadDeadline(time.Now().Add(testkit.Patience))
		if _, err := far.Write([]byte("PING")); err != nil {
			t.Fatal(err)
		}
		if !AwaitInput(near) {
			t.Error("false with input")
		}
		if _, err := io.ReadFull(near, make([]byte, 4)); err != nil {
			t.Errorf("the input was consumed: %v", err)
		}
		_ = far.Close()
		if !AwaitInput(near) {
			t.Error("false after the end")
		}
	})
}
