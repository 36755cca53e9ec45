//go:build e2e && (amd64 || arm64)

package eventloop

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/proxy/exchange"
)

// logBuffer is a log that the test can read.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *logBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *logBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// TestOutOfDescriptors: a connection that cannot be accepted stays in the backlog, and epoll
// reports it again and again. The loops must not spin. They must log the cause, and continue once
// descriptors are available.
func TestOutOfDescriptors(t *testing.T) {
	var log logBuffer
	gate := exchange.NewGate(100)
	for range 100 { // the clients stay in the backlog while all slots are taken
		gate.TryTake()
	}
	e := newTestEngine(t, 2 /* loops */, func(c *exchange.Config) {
		c.Gate, c.Logger = gate, slog.New(slog.NewTextHandler(&log, nil))
	}, echoBackend(t))
	waiting := []io.ReadWriter{e.dial(), e.dial()}
	var old syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	low := old
	low.Cur = 3 // only the descriptors 0 to 2 are allowed, and those are in use
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &low); err != nil {
		t.Fatal(err)
	}
	restore := sync.OnceFunc(func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old) })
	defer restore()
	began := time.Now()
	for range 100 { // free the slots, so that the loops try to accept the clients
		gate.Cancel()
	}
	testkit.Eventually(t, "the shortage to be logged", func() bool { return strings.Contains(log.String(), "could not accept a client") })
	// The pause doubles with each failed accept, and is 640 ms after seven of them. A loop that did
	// not really pause would get there almost at once.
	testkit.Eventually(t, "a long pause", func() (long bool) {
		e.onLoops(func(l *loop) {
			delays := l.acceptDelays // a copy, because Next changes it
			long = long || delays.Next() >= 640*time.Millisecond
		})
		return long
	})
	if took := time.Since(began); took < 160*time.Millisecond {
		t.Errorf("seven attempts to accept within %v", took)
	}
	restore()
	for _, c := range waiting {
		_, _ = io.WriteString(c, "GET /x HTTP/1.1\r\nHost: h\r\n\r\n")
		buf := make([]byte, 1000)
		if n, err := c.Read(buf); err != nil || !strings.HasSuffix(string(buf[:n]), "/x") {
			t.Errorf("served %q, %v", buf[:n], err)
		}
	}
}

// TestNoDescriptorForABackend: the client gets a 503, and it does not count as an error of the backend.
func TestNoDescriptorForABackend(t *testing.T) {
	e := newTestEngine(t, 1 /* loops */, nil, echoBackend(t))
	e.onLoops(func(l *loop) { l.engine.firstReservedFD = 3 }) // backend connections may not use descriptors from 3 on
	c := e.dial()
	_, _ = io.WriteString(c, "GET /x HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
	if b, _ := io.ReadAll(c); !strings.Contains(string(b), "503 Service Unavailable: the proxy is out of file descriptors") {
		t.Errorf("got %q", b)
	}
	if s := e.set.Servers()[0]; s.ConnectErrors.Load() != 0 {
		t.Error("the shortage counts as an error of the backend")
	}
}
