//go:build e2e && !386 && !s390x

package rawconn

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// These tests need the raw system calls, and therefore real sockets. pair returns a Conn and its
// peer, and a countingLease counts the buffers that are taken and returned.

// readLate calls read, whose deadline has passed, until data has arrived.
func readLate(t *testing.T, read func() (int, error)) (n int) {
	t.Helper()
	var err error
	testkit.Eventually(t, "bytes to arrive", func() bool {
		n, err = read()
		return !errors.Is(err, os.ErrDeadlineExceeded)
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestDataSeenAfterDeadline: a read or write that can proceed at once succeeds even after its
// deadline. The process may have been stopped, and the peer must not time out because of that.
func TestDataSeenAfterDeadline(t *testing.T) {
	c, peer := pair(t)
	buf := make([]byte, 8)
	for name, read := range map[string]func() (int, error){
		"read":        func() (int, error) { return c.Read(buf, Now()) },
		"leased read": func() (int, error) { return c.ReadLeased(&countingLease{}, Now()) },
	} {
		if _, err := read(); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s without data: %v, want a timeout", name, err)
		}
		if _, err := peer.Write([]byte("ab")); err != nil {
			t.Fatal(err)
		}
		if n := readLate(t, read); n != 2 {
			t.Errorf("%s: %d bytes of 2", name, n)
		}
	}
	if err := c.Write([]byte("cd"), 0 /* stall */); err != nil {
		t.Errorf("write to an empty socket: %v", err)
	}
	if err := c.Write(make([]byte, 64<<20), 0 /* stall */); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("write to a full socket: %v, want a timeout", err)
	}
}

// TestLeaseHoldsNothingWhileWaiting: ReadLeased keeps a buffer only if it has read data.
func TestLeaseHoldsNothingWhileWaiting(t *testing.T) {
	c, peer := pair(t)
	var l countingLease
	if _, err := c.ReadLeased(&l, deadlineIn(20*time.Millisecond)); !errors.Is(err, os.ErrDeadlineExceeded) || l.taken != l.returned {
		t.Error(err, l)
	}
	_, _ = peer.Write([]byte("abc"))
	if n, err := c.ReadLeased(&l, deadlineIn(testkit.Patience)); n != 3 || err != nil || l.taken != l.returned+1 {
		t.Error(n, err, l)
	}
}

// TestQuiet: a connection is quiet only while it is open and has nothing to read.
func TestQuiet(t *testing.T) {
	c, peer := pair(t)
	if !c.Quiet() {
		t.Error("an open connection is not quiet")
	}
	_, _ = peer.Write([]byte("x"))
	testkit.Eventually(t, "the connection not to be quiet", func() bool { return !c.Quiet() })
	buf := make([]byte, 8)
	_, _ = c.Read(buf, deadlineIn(testkit.Patience))
	if !c.Quiet() {
		t.Error("not quiet after the read")
	}
	_ = peer.Close()
	testkit.Eventually(t, "the connection not to be quiet", func() bool { return !c.Quiet() })
}

// TestAbortIsAReset: after Abort the peer sees an error, not a proper end.
func TestAbortIsAReset(t *testing.T) {
	c, peer := pair(t)
	c.Abort()
	if _, err := io.ReadAll(peer); err == nil {
		t.Error("the peer saw an orderly close, want a reset")
	}
}

// TestInterruptWrite: WriteSome reports at once how much the socket has accepted, and can be
// continued even after an interruption.
func TestInterruptWrite(t *testing.T) {
	c, peer := pair(t)
	sent := make([]byte, 64<<20)
	for i := range sent {
		sent[i] = byte(i >> 12)
	}
	type result struct {
		n   int
		err error
	}
	ended := make(chan result)
	write := func(from int) {
		var r result
		for r.err == nil && from+r.n < len(sent) {
			var n int
			n, r.err = c.WriteSome(sent[from+r.n:])
			r.n += n
		}
		ended <- r
	}
	begun, err := c.WriteSome(sent)
	if begun == 0 || begun == len(sent) || err != nil {
		t.Fatalf("%d bytes, %v although the peer does not read", begun, err)
	}
	go write(begun)
	got := make([]byte, len(sent))
	if _, err := io.ReadFull(peer, got[:begun+1]); err != nil { // the write goes on
		t.Fatal(err)
	}
	c.InterruptWrite()
	first := <-ended
	first.n += begun
	if !errors.Is(first.err, ErrInterrupted) || first.n == begun || first.n == len(sent) {
		t.Fatalf("%+v", first)
	}
	if n, err := c.WriteSome(sent); n != 0 || !errors.Is(err, ErrInterrupted) {
		t.Errorf("before ResumeWrite: %d, %v", n, err)
	}
	c.ResumeWrite()
	go write(first.n)
	if _, err := io.ReadFull(peer, got[begun+1:]); err != nil {
		t.Fatal(err)
	}
	if last := <-ended; last.err != nil || first.n+last.n != len(sent) || !bytes.Equal(got, sent) {
		t.Errorf("%+v, then %+v; the same: %v", first, last, bytes.Equal(got, sent))
	}
}

// TestCarrierDataSeenAfterDeadline is TestDataSeenAfterDeadline over TLS.
func TestCarrierDataSeenAfterDeadline(t *testing.T) {
	c, client := tlsPair(t)
	if _, err := client.Write([]byte("ab")); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 8)
	if got := readLate(t, func() (int, error) { return c.Read(buf, Now()) }); got != 2 {
		t.Errorf("%d bytes of 2", got)
	}
	if _, err := c.Read(buf, Now()); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read without data: %v, want a timeout", err)
	}
}
