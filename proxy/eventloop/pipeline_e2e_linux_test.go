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

// grouped is a server that asks for pipelined requests and answers each with its path.
type grouped struct {
	addr    string
	hold    atomic.Int64 // it answers nothing before so many requests have come on a connection
	cut     atomic.Bool  // then it closes the connection instead
	close   atomic.Bool  // then it answers the first and announces the end of the connection
	most    atomic.Int64 // the most requests that one read has brought
	arrived atomic.Int64 // requests other than health checks; counted after most is updated
}

func newGrouped(t *testing.T) *grouped {
	t.Helper()
	ln := testkit.Listen(t)
	g := &grouped{addr: ln.Addr().String()}
	var wg sync.WaitGroup
	var open sync.Map
	wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			open.Store(c, nil)
			wg.Go(func() { defer c.Close(); g.serve(c) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		open.Range(func(c, _ any) bool { _ = c.(net.Conn).Close(); return true })
		wg.Wait()
	})
	return g
}

func (g *grouped) serve(c net.Conn) {
	buf := make([]byte, 64<<10)
	var text string
	var paths []string
	for {
		_ = c.SetReadDeadline(time.Now().Add(5 * time.Millisecond)) // hold may change
		n, err := c.Read(buf)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
		text += string(buf[:n])
		earlier := len(paths)
		for {
			head, rest, whole := strings.Cut(text, "\r\n\r\n")
			if !whole {
				break
			}
			paths, text = append(paths, strings.Fields(head)[1]), rest
		}
		for most := g.most.Load(); most < int64(len(paths)); most = g.most.Load() {
			g.most.CompareAndSwap(most, int64(len(paths)))
		}
		held := len(paths) > 0 && paths[0] != "/check"
		if held {
			g.arrived.Add(int64(len(paths) - earlier))
		}
		if held && int64(len(paths)) < g.hold.Load() {
			continue
		}
		if held && g.cut.Swap(false) {
			g.hold.Store(0)
			return
		}
		var out strings.Builder
		for _, p := range paths {
			if held && g.close.Swap(false) {
				g.hold.Store(0)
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

// newPipelined returns a lab whose first request has been answered, so that a connection is kept.
func newPipelined(t *testing.T, loops int) (*lab, *grouped) {
	t.Helper()
	g := newGrouped(t)
	l := newLab(t, loops, nil, g.addr+" check=/check")
	testkit.Eventually(t, "the server to ask for it", func() bool { return l.set.Servers()[0].Pipelines() })
	if got := l.ask("/first"); !strings.HasSuffix(got, "/first") {
		t.Fatalf("%q", got)
	}
	testkit.Eventually(t, "its connection to be kept", func() bool { return l.set.Servers()[0].View().Idle == 1 })
	g.arrived.Store(0)
	return l, g
}

// asked sends a request and returns a function that compares the path in the answer.
func (l *lab) asked(path string) (c net.Conn, answered func()) {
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
				l.t.Errorf("answer to %s after %q: %v", path, status, err)
				return
			}
		}
		body := make([]byte, len(path))
		if _, err := io.ReadFull(in, body); err != nil || string(body) != path {
			l.t.Errorf("%s: %q, %q, %v", path, status, body, err)
		}
	}
}

// Requests of many clients share a connection, and each client gets the response to its own, whatever happens to the
// others and to the connection.
func TestPipelined(t *testing.T) {
	const clients = 20
	for name, prepare := range map[string]func(g *grouped){
		"answered": func(*grouped) {},
		"cut":      func(g *grouped) { g.cut.Store(true) },
		"closing":  func(g *grouped) { g.close.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			l, g := newPipelined(t, 1)
			prepare(g)
			g.hold.Store(clients)
			var all []func()
			for i := range clients {
				c, answered := l.asked(fmt.Sprintf("/%d", i))
				all = append(all, func() { answered(); _ = c.Close() })
			}
			for _, answered := range all {
				answered()
			}
			if n := g.most.Load(); n != clients {
				t.Errorf("%d requests on one connection", n)
			}
			l.settled()
		})
	}
}

// The response to a client that has left does not go to another one. Later requests take another connection, and the
// shared one ends with the last client on it.
func TestPipelinedClientLeaves(t *testing.T) {
	l, g := newPipelined(t, 1)
	server := l.set.Servers()[0]
	g.hold.Store(3)
	gone, _ := l.asked("/gone")
	_, second := l.asked("/second")
	testkit.Eventually(t, "both to arrive", func() bool { return g.most.Load() == 2 })
	_ = gone.Close()
	testkit.Eventually(t, "it to be noticed", func() bool { return server.View().Active == 1 })
	_, third := l.asked("/third")
	testkit.Eventually(t, "the third to arrive", func() bool { return g.arrived.Load() == 3 })
	if g.most.Load() != 2 {
		t.Error("the third request is on a connection that ends")
	}
	g.hold.Store(0)
	second()
	third()
}

// TestPipelinedChurn is TestChurn with servers that ask for pipelined requests.
func TestPipelinedChurn(t *testing.T) {
	churn(t, newGrouped(t).addr+" check=/check", newGrouped(t).addr+" check=/check maxconn=3")
}

// Requests that may not be repeated, or have content, get a connection of their own.
func TestNotPipelined(t *testing.T) {
	l, g := newPipelined(t, 1)
	g.hold.Store(2)
	_, _ = l.asked("/waits")
	testkit.Eventually(t, "it to arrive", func() bool { return g.arrived.Load() == 1 })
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
	testkit.Eventually(t, "all to arrive", func() bool { return g.arrived.Load() == 6 })
	if n := g.most.Load(); n != 1 {
		t.Errorf("%d requests on one connection", n)
	}
}
