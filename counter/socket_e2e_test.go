//go:build e2e

package counter

import (
	"bufio"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// The error for a port that is in use has a hint.
func TestAddressInUse(t *testing.T) {
	l := testkit.Listen(t)
	_, err := New(Config{Addr: l.Addr().String(), Store: instantStore{}})
	if err == nil || !strings.Contains(err.Error(), "hint: ") {
		t.Errorf("error %v", err)
	}
}

// On a real socket the batcher writes responses itself, with system calls that do not block. A client that
// sends many requests before it reads fills the socket, and still gets every response in order.
func TestResponsesFillTheSocket(t *testing.T) {
	const visits = 5000
	ln := smallBuffers{testkit.Listen(t)}
	c, err := New(Config{Listener: ln, Store: &memoryStore{}, VisitTimeout: testkit.Patience, Grace: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := c.Run(t.Context()); err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	conn := testkit.Dial(t, ln.Addr().String())
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	running.Go(func() { _, _ = io.WriteString(conn, strings.Repeat(getVisit, visits)) })
	// The count stops growing once the socket is full. If the client starts to read earlier, the
	// test still passes but checks less.
	var counted uint64
	testkit.Eventually(t, "the counter to stop reading", func() bool {
		before := counted
		time.Sleep(20 * time.Millisecond)
		counted = uint64(c.Status().(Status).Visits)
		return counted > 0 && counted == before
	})
	in := bufio.NewReader(conn)
	for _, want := range numberedResponses(visits) {
		if got, _, err := readResponse(in, false /* head */); got != want {
			t.Fatalf("response %q, %v, want %q", got, err, want)
		}
	}
}

// smallBuffers is a listener whose connections have a small send buffer.
type smallBuffers struct{ net.Listener }

func (l smallBuffers) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return conn, conn.(*net.TCPConn).SetWriteBuffer(64 << 10)
}
