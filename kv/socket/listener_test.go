package socket

import (
	"errors"
	"log/slog"
	"net"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// failingListener is a listener whose Accept fails a given number of times before it succeeds.
type failingListener struct {
	net.Listener
	failures int
}

func (f *failingListener) Accept() (net.Conn, error) {
	f.failures--
	if f.failures >= 0 {
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	}
	conn, _ := net.Pipe()
	return conn, nil
}

func (f *failingListener) Close() error   { return nil }
func (f *failingListener) Addr() net.Addr { return &net.TCPAddr{} }

// The delays are 5, 10 and 20 ms and so on, up to retryMax. The list has their sums, by number of
// failures.
func TestRetryWaitsLongerAfterEachFailure(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		for failures, want := range []time.Duration{0, 5 * time.Millisecond, 15 * time.Millisecond, 35 * time.Millisecond} {
			l := Retry(&failingListener{failures: failures}, slog.New(slog.DiscardHandler))
			start := time.Now()
			conn, err := l.Accept()
			if took := time.Since(start); err != nil || took != want {
				t.Errorf("%d failures: %v after %v, want %v", failures, err, took, want)
			}
			_ = conn.Close()
		}
		start := time.Now()
		l := Retry(&failingListener{failures: 100}, slog.New(slog.DiscardHandler))
		if _, err := l.Accept(); err != nil || time.Since(start) > 100*retryMax {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

// Close interrupts an Accept that keeps failing, and may be called twice.
func TestCloseEndsTheWait(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		l := Retry(&failingListener{failures: 1 << 30}, slog.New(slog.DiscardHandler))
		time.AfterFunc(time.Minute, func() { _, _ = l.Close(), l.Close() })
		start := time.Now()
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) || time.Since(start) != time.Minute {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

// The wrapper passes connections through, and does not retry once the inner listener is closed.
func TestRetryReturnsConnections(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		ln := testkit.Listen(t)
		l := Retry(ln, slog.New(slog.DiscardHandler))
		testkit.Dial(t, l.Addr().String())
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.Close()
		_ = ln.Close()
		if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}
