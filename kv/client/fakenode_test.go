package client

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeNode is a node whose replies the test defines.
type fakeNode struct {
	addr     string
	listener net.Listener
	release  chan struct{} // closing it sends the pending replies of kind replyLate
	wg       sync.WaitGroup

	mu      sync.Mutex
	handle  func(args []string) string
	calls   [][]string // without HELLO
	conns   []net.Conn
	stopped bool
}

// A fakeNode's handler can return these values instead of a reply.
const (
	replyHang  = "hang" // never reply
	replyClose = "cut"  // close the connection
	replyLate  = "late" // reply +late once fakeNode.release is closed
)

// startFake starts a fakeNode. handle returns a RESP reply, one of the special values, or "" for an
// unknown command. Its calls are serialized.
func startFake(t testing.TB, handle func(args []string) string) *fakeNode {
	t.Helper()
	l := testkit.Listen(t)
	f := &fakeNode{addr: l.Addr().String(), listener: l, handle: handle, release: make(chan struct{})}
	f.wg.Go(f.accept)
	t.Cleanup(f.stop)
	return f
}

func (f *fakeNode) stop() {
	f.listener.Close()
	f.mu.Lock()
	f.stopped = true
	for _, c := range f.conns {
		c.Close()
	}
	f.mu.Unlock()
	f.wg.Wait()
}

func (f *fakeNode) accept() {
	for {
		conn, err := f.listener.Accept()
		if err != nil {
			return
		}
		f.mu.Lock()
		f.conns = append(f.conns, conn)
		if f.stopped {
			conn.Close()
		}
		f.mu.Unlock()
		f.wg.Go(func() {
			f.serve(conn)
			conn.Close()
		})
	}
}

func (f *fakeNode) serve(conn net.Conn) {
	r := bufio.NewReader(conn)
	for {
		args, err := readArgs(r)
		if err != nil {
			return
		}
		reply := "-ERR unknown command\r\n"
		if name := strings.ToUpper(args[0]); name != "HELLO" {
			f.mu.Lock()
			f.calls = append(f.calls, args)
			if handled := f.handle(args); handled != "" {
				reply = handled
			}
			f.mu.Unlock()
		}
		switch reply {
		case replyHang:
			_, _ = io.Copy(io.Discard, r)
			return
		case replyClose:
			return
		case replyLate:
			<-f.release
			reply = "+late\r\n"
		}
		if _, err := io.WriteString(conn, reply); err != nil {
			return
		}
	}
}

// readArgs reads one RESP array of bulk strings.
func readArgs(r *bufio.Reader) ([]string, error) {
	number := func(kind byte) (int, error) {
		line, err := r.ReadString('\n')
		if err != nil || line[0] != kind {
			return 0, fmt.Errorf("line %q: %w", line, err)
		}
		return strconv.Atoi(strings.TrimSpace(line[1:]))
	}
	n, err := number('*')
	if err != nil {
		return nil, err
	}
	args := make([]string, n)
	for i := range args {
		size, err := number('$')
		if err != nil {
			return nil, err
		}
		b := make([]byte, size+2)
		if _, err := io.ReadFull(r, b); err != nil {
			return nil, err
		}
		args[i] = string(b[:size])
	}
	return args, nil
}

// count returns how many times the node has received the named command.
func (f *fakeNode) count(name string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := 0
	for _, c := range f.calls {
		if strings.EqualFold(c[0], name) {
			n++
		}
	}
	return n
}

// received reports whether the node has received exactly this command.
func (f *fakeNode) received(words ...string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.calls, func(c []string) bool { return slices.Equal(c, words) })
}

func (f *fakeNode) setHandler(handle func(args []string) string) {
	f.mu.Lock()
	f.handle = handle
	f.mu.Unlock()
}

// replying returns a handler that gives the same reply to every command except PINGD.
func replying(reply string) func([]string) string {
	return func(args []string) string {
		if strings.EqualFold(args[0], "PINGD") {
			return ""
		}
		return reply
	}
}

// connect returns a client of the given nodes that is closed after the test.
func connect(t testing.TB, addrs ...string) *Client {
	t.Helper()
	return connectWith(t, Config{Addrs: addrs})
}

// forTier puts cfg on the simulated network if the test has one. In real time it sets a
// timeout that does not expire.
func forTier(t testing.TB, cfg Config) Config {
	if testkit.Simulated(t) {
		cfg.dialTCP = testkit.Dialer(t).DialContext
	} else {
		cfg.TryTimeout = testkit.Patience
	}
	return cfg
}

func connectWith(t testing.TB, cfg Config) *Client {
	t.Helper()
	c, err := New(forTier(t, cfg))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// timeoutContext returns a context that ends after d.
func timeoutContext(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// mustDo runs a command and fails the test if it returns an error.
func mustDo(t *testing.T, c *Client, args ...any) any {
	t.Helper()
	reply, err := c.Do(testkit.Context(t), args...)
	if err != nil {
		t.Fatalf("%v: %v", args, err)
	}
	return reply
}
