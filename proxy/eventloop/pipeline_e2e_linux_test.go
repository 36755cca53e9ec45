//go:build e2e && (amd64 || arm64)

package eventloop

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// pipeliningBackend is a backend that asks for pipelined requests and responds to each with its
// path. A backend asks for them with the header Pingd-Pipelining in its response to the health
// check.
type pipeliningBackend struct {
	addr            string
	waitFor         atomic.Int64 // it sends no response until this many requests have arrived on a connection
	dropConn        atomic.Bool  // it then closes the connection instead of responding
	closeAfterFirst atomic.Bool  // it then responds to the first request only, with Connection: close
	maxPending      atomic.Int64 // the most requests that have been pending on one connection
	arrived         atomic.Int64 // requests other than health checks; counted after maxPending is updated
}

func newPipeliningBackend(t *testing.T) *pipeliningBackend {
	t.Helper()
	ln := testkit.Listen(t)
	backend := &pipeliningBackend{addr: ln.Addr().String()}
	var wg sync.WaitGroup
	var open sync.Map
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			open.Store(c, nil)
			wg.Go(func() { defer c.Close(); backend.serve(c) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		open.Range(func(c, _ any) bool { _ = c.(net.Conn).Close(); return true })
		wg.Wait()
	})
	return backend
}

func (backend *pipeliningBackend) serve(c net.Conn) {
	buf := make([]byte, 64<<10)
	var text string
	var paths []string
	for { // paths holds the requests that have no response yet
		_ = c.SetReadDeadline(time.Now().Add(5 * time.Millisecond)) // waitFor may change
		n, err := c.Read(buf)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		text += string(buf[:n])
		earlier := len(paths)
		for {
			head, rest, complete := strings.Cut(text, "\r\n\r\n")
			if !complete {
				break
			}
			paths, text = append(paths, strings.Fields(head)[1]), rest
		}
		for most := backend.maxPending.Load(); most < int64(len(paths)); most = backend.maxPending.Load() {
			backend.maxPending.CompareAndSwap(most, int64(len(paths)))
		}
		held := len(paths) > 0 && paths[0] != "/check" // health checks are answered at once
		if held {
			backend.arrived.Add(int64(len(paths) - earlier))
		}
		if held && int64(len(paths)) < backend.waitFor.Load() {
			continue
		}
		if held && backend.dropConn.Swap(false) {
			backend.waitFor.Store(0)
			return
		}
		var out strings.Builder
		for _, p := range paths {
			if held && backend.closeAfterFirst.Swap(false) {
				backend.waitFor.Store(0)
				fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(p), p)
				return
			}
			fmt.Fprintf(&out, "HTTP/1.1 200 OK\r\nPingd-Pipelining: yes\r\nContent-Length: %d\r\n\r\n%s", len(p), p)
		}
		paths = paths[:0]
		if out.Len() == 0 {
			continue
		}
		if _, err := io.WriteString(c, out.String()); err != nil {
			return
		}
	}
}

// newPipelined returns a testEngine that has served one request, so that it has an idle connection.
func newPipelined(t *testing.T, loops int) (*testEngine, *pipeliningBackend) {
	t.Helper()
	backend := newPipeliningBackend(t)
	l := newTestEngine(t, loops, nil, backend.addr+" check=/check")
	testkit.Eventually(t, "the backend to ask for pipelining", func() bool { return l.set.Servers()[0].Pipelines() })
	if got := l.get("/first"); !strings.HasSuffix(got, "/first") {
		t.Fatalf("%q", got)
	}
	testkit.Eventually(t, "its connection to be kept", func() bool { return l.set.Servers()[0].View().Idle == 1 })
	backend.arrived.Store(0)
	return l, backend
}

// startRequest sends a request, and returns a function that checks the path in the response.
func (l *testEngine) startRequest(path string) (c net.Conn, checkResponse func()) {
	l.t.Helper()
	c = l.dial()
	_, _ = io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: h\r\n\r\n")
	return c, func() {
		l.t.Helper()
		in := bufio.NewReader(c)
		status, _ := in.ReadString('\n')
		for head := status; head != "\r\n"; {
			var err error
			if head, err = in.ReadString('\n'); err != nil {
				l.t.Errorf("response to %s after %q: %v", path, status, err)
				return
			}
		}
		body := make([]byte, len(path))
		if _, err := io.ReadFull(in, body); err != nil || string(body) != path {
			l.t.Errorf("%s: %q, %q, %v", path, status, body, err)
		}
	}
}

// Requests of many clients share a connection. Each client gets the response to its own request,
// even if the backend closes the connection.
func TestPipelined(t *testing.T) {
	const clients = 20
	for name, prepare := range map[string]func(backend *pipeliningBackend){
		"answered": func(*pipeliningBackend) {},
		"cut":      func(g *pipeliningBackend) { g.dropConn.Store(true) },
		"closing":  func(g *pipeliningBackend) { g.closeAfterFirst.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			l, backend := newPipelined(t, 1)
			prepare(backend)
			backend.waitFor.Store(clients)
			var all []func()
			for i := range clients {
				c, checkResponse := l.startRequest(fmt.Sprintf("/%d", i))
				all = append(all, func() { checkResponse(); _ = c.Close() })
			}
			for _, checkResponse := range all {
				checkResponse()
			}
			if n := backend.maxPending.Load(); n != clients {
				t.Errorf("%d requests on one connection", n)
			}
			l.awaitIdle()
		})
	}
}

// The response for a client that has left must not go to another client. Later requests use another
// connection, and the shared connection is closed after its last response.
func TestPipelinedClientLeaves(t *testing.T) {
	l, backend := newPipelined(t, 1)
	server := l.set.Servers()[0]
	backend.waitFor.Store(3)
	gone, _ := l.startRequest("/gone")
	_, second := l.startRequest("/second")
	testkit.Eventually(t, "both to arrive", func() bool { return backend.maxPending.Load() == 2 })
	_ = gone.Close()
	testkit.Eventually(t, "the proxy to notice that the client has left", func() bool { return server.View().Active == 1 })
	_, third := l.startRequest("/third")
	testkit.Eventually(t, "the third to arrive", func() bool { return backend.arrived.Load() == 3 })
	if backend.maxPending.Load() != 2 {
		t.Error("the third request joined the retired connection")
	}
	backend.waitFor.Store(0)
	second()
	third()
}

// TestPipelinedChurn is TestChurn with backends that ask for pipelined requests.
func TestPipelinedChurn(t *testing.T) {
	churn(t, newPipeliningBackend(t).addr+" check=/check", newPipeliningBackend(t).addr+" check=/check maxconn=3")
}

// Requests that may not be retried, or that have a body, get their own connection.
func TestNotPipelined(t *testing.T) {
	l, backend := newPipelined(t, 1)
	backend.waitFor.Store(2)
	_, _ = l.startRequest("/waits")
	testkit.Eventually(t, "it to arrive", func() bool { return backend.arrived.Load() == 1 })
	for _, request := range []string{
		"POST / HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n",
		"HEAD / HTTP/1.1\r\nHost: h\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n\r\nx",
		"GET / HTTP/1.1\r\nHost: h\r\nA: " + strings.Repeat("a", maxPipelinedHeaderSize) + "\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: h\r\n" + strings.Repeat("A: a\r\n", maxPipelinedHeaderLines) + "\r\n",
	} {
		c := l.dial()
		_, _ = io.WriteString(c, request)
	}
	testkit.Eventually(t, "all to arrive", func() bool { return backend.arrived.Load() == 6 })
	if n := backend.maxPending.Load(); n != 1 {
		t.Errorf("%d requests on one connection", n)
	}
}
