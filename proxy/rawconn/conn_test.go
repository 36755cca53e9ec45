package rawconn

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// pair returns both ends of a connection.
func pair(t *testing.T) (*Conn, net.Conn) {
	t.Helper()
	ln := testkit.Listen(t)
	defer ln.Close()
	a := testkit.Dial(t, ln.Addr().String())
	b, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return New(a), b
}

// timedOut reports whether err is a timeout that came after limit: exactly then in fake time, and not earlier
// in real time. A deadline is a nanosecond later than its Instant.
func timedOut(t *testing.T, err error, took, limit time.Duration) bool {
	took = took.Round(time.Microsecond)
	return errors.Is(err, os.ErrDeadlineExceeded) && (took == limit || (took > limit && !testkit.Simulated(t)))
}

func deadlineIn(d time.Duration) Instant { return Now().After(d) }

// TestReadWriteAndEnd: a large write is echoed completely, and the end of the input is io.EOF.
func TestReadWriteAndEnd(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		c, peer := pair(t)
		go func() { _, _ = io.Copy(peer, peer); _ = testkit.CloseWrite(peer) }()
		want := bytes.Repeat([]byte("0123456789"), 1<<17)
		go func() {
			if err := c.Write(want, testkit.Patience); err != nil {
				t.Error(err)
			}
			_ = c.CloseWrite()
		}()
		var got []byte
		buf := make([]byte, 50_000)
		for {
			n, err := c.Read(buf, deadlineIn(testkit.Patience))
			got = append(got, buf[:n]...)
			if err == io.EOF {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if !bytes.Equal(got, want) {
			t.Errorf("%d of %d bytes", len(got), len(want))
		}
	})
}

// TestLimits: a read times out at its own limit, not at an earlier one that is still set, and later reads
// work.
func TestLimits(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		c, peer := pair(t)
		buf := make([]byte, 8)
		for _, d := range []time.Duration{300, 20, 60} {
			began := time.Now()
			_, err := c.Read(buf, deadlineIn(d*time.Millisecond))
			if took := time.Since(began); !timedOut(t, err, took, d*time.Millisecond) {
				t.Errorf("%v after %v, want %v ms", err, took, int(d))
			}
		}
		if _, err := peer.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		if n, err := c.Read(buf, deadlineIn(testkit.Patience)); n != 1 || err != nil {
			t.Error(n, err)
		}
	})
}

// TestWriteStalls: a write to a peer that reads nothing times out.
func TestWriteStalls(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		c, _ := pair(t)
		began := time.Now()
		err := c.Write(make([]byte, 64<<20), 50*time.Millisecond)
		if !timedOut(t, err, time.Since(began), 50*time.Millisecond) {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

// TestInterrupt: Interrupt ends a blocked read and all later reads, until Resume is called.
func TestInterrupt(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		c, peer := pair(t)
		buf := make([]byte, 8)
		got := make(chan error)
		go func() { _, err := c.Read(buf, deadlineIn(testkit.Patience)); got <- err }()
		c.Interrupt()
		if err := <-got; err != ErrInterrupted {
			t.Error(err)
		}
		if _, err := c.Read(buf, deadlineIn(testkit.Patience)); err != ErrInterrupted {
			t.Error("the interruption did not last until Resume:", err)
		}
		c.Resume()
		_, _ = peer.Write([]byte("ab"))
		if n, err := c.Read(buf, deadlineIn(testkit.Patience)); n != 2 || err != nil {
			t.Error(n, err)
		}
	})
}

// countingLease is a Lease of 8-byte buffers that counts its calls.
type countingLease struct{ taken, returned int }

func (l *countingLease) Take() []byte { l.taken++; return make([]byte, 8) }
func (l *countingLease) Return()      { l.returned++ }

// closeRecorder is a connection that records how it is closed.
type closeRecorder struct {
	net.Conn
	calls []string
}

func (l *closeRecorder) SetLinger(seconds int) error {
	l.calls = append(l.calls, fmt.Sprint("linger ", seconds))
	return nil
}

func (l *closeRecorder) Close() error {
	l.calls = append(l.calls, "close")
	return nil
}

// TestAbortBelowTLS: Abort resets the connection below TLS, so that the peer gets no close_notify.
func TestAbortBelowTLS(t *testing.T) {
	below := &closeRecorder{}
	New(tls.Server(below, &tls.Config{})).Abort()
	if !slices.Equal(below.calls, []string{"linger 0", "close"}) {
		t.Errorf("calls %q", below.calls)
	}
}

// TestPlainConnection covers a connection that does not support raw system calls.
func TestPlainConnection(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		a, b := net.Pipe()
		c := New(a)
		go func() { _, _ = b.Write([]byte("abc")); _, _ = io.ReadFull(b, make([]byte, 2)); _ = b.Close() }()
		var l countingLease
		// It waits for one byte; the next Read gets the rest.
		if n, err := c.ReadLeased(&l, deadlineIn(testkit.Patience)); n != 1 || err != nil || !c.Quiet() {
			t.Error(n, err)
		}
		if n, err := c.Read(make([]byte, 10), deadlineIn(testkit.Patience)); n != 2 || err != nil {
			t.Error(n, err)
		}
		if err := c.Write([]byte("xy"), time.Second); err != nil {
			t.Error(err)
		}
		_ = c.CloseWrite()
		c.Abort()
	})
}

// emptyReadConn is a connection that needs no buffer to wait.
type emptyReadConn struct {
	net.Conn
	reads []int // sizes of the buffers
}

func (w *emptyReadConn) BlocksOnEmptyRead() {}

func (w *emptyReadConn) Read(p []byte) (int, error) {
	w.reads = append(w.reads, len(p))
	return copy(p, "all"), nil
}

// TestReadLeasedWithEmptyRead: on a connection with BlocksOnEmptyRead, ReadLeased waits with an
// empty buffer, and only then takes the buffer from the lease.
func TestReadLeasedWithEmptyRead(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		_, peer := pair(t)
		w := &emptyReadConn{Conn: peer}
		var l countingLease
		if n, err := New(w).ReadLeased(&l, deadlineIn(testkit.Patience)); n != 3 || err != nil || l.taken != 1 || !slices.Equal(w.reads, []int{0, 8}) {
			t.Errorf("%d bytes, %v, %d buffers, reads of %v", n, err, l.taken, w.reads)
		}
	})
}
