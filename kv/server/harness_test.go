package server

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/replica/consistency"
)

// This file holds the fake store, the server and the client that the tests of this package share.
// testkit.Simulate runs a test in fake time on a simulated network. testkit.InBothTiers does the
// same, but uses real time and sockets with the build tag e2e.

// Event loops need real sockets, so only the e2e tier uses them. There, connections join a loop
// immediately, and again after each command that makes them leave it.
var loops = flag.Int("server.loops", 1, "number of event loops with the build tag e2e; -1: none")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// singleNodeStore is a Store that consists of an engine without a log. It claims to be node n1 of a
// cluster with one other node, n2.
type singleNodeStore struct {
	mu           sync.Mutex // serializes Do as the log would
	engine       *engine.Engine
	deliver      func(channel, payload []byte) int64
	isFollower   atomic.Bool // the node claims not to be the leader
	yields       atomic.Bool // the latest argument of Yield
	lackingLevel uint8       // the first log format version that another node lacks; 0 = none

	snapshot  string // ID of the latest snapshot
	state     string // the state that Status reports
	changed   chan replica.Status
	watched   chan struct{}                 // closed when the server calls Changes
	shortened atomic.Int64                  // calls of ShortenLog
	doCalls   atomic.Int64                  // calls of Do
	wait      func(ctx context.Context) int // if set, replaces WaitReplicas
	// If before is set, it runs before each Do, and its error makes Do fail.
	before func(ctx context.Context, cmds []engine.Command) error
}

func newSingleNodeStore() *singleNodeStore {
	return &singleNodeStore{engine: engine.New(engine.Options{}), changed: make(chan replica.Status, 1), watched: make(chan struct{})}
}

func (s *singleNodeStore) Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	s.doCalls.Add(1)
	if s.before != nil {
		if err := s.before(ctx, cmds); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	stamp := engine.Stamp{UnixMilli: now.UnixMilli(), Seed: uint64(now.UnixNano())}
	if allReads(cmds) {
		s.engine.Apply(stamp, nil, &engine.Replies{}) // keys expire only when an entry is applied
		s.engine.Read(now.UnixMilli(), cmds, out)
		return nil
	}
	s.engine.Apply(stamp, cmds, out)
	return nil
}

func (s *singleNodeStore) Start(ctx context.Context, list []*replica.Request) {
	for _, q := range list {
		go q.Run(func() error { return s.Do(ctx, q.Cmds, &q.Replies) })
	}
}

// allReads reports whether none of the commands writes.
func allReads(cmds []engine.Command) bool {
	for i := range cmds {
		if c := &cmds[i]; c.Txn != nil {
			if !allReads(c.Txn.Cmds) {
				return false
			}
		} else if cmd := c.Resolve(); cmd != nil && cmd.Writes() {
			return false
		}
	}
	return true
}

func (s *singleNodeStore) ReadLocal(cmds []engine.Command, out *engine.Replies) error {
	s.engine.Read(time.Now().UnixMilli(), cmds, out)
	return nil
}

func (s *singleNodeStore) Lacks(level uint8) bool {
	return s.lackingLevel != 0 && level >= s.lackingLevel
}

func (s *singleNodeStore) Engine() *engine.Engine { return s.engine }

func (s *singleNodeStore) Publish(_ context.Context, channel, payload []byte) (int64, error) {
	return s.deliver(channel, payload), nil
}
func (s *singleNodeStore) OnPublish(fn func(channel, payload []byte) int64) { s.deliver = fn }

func (s *singleNodeStore) Backup(context.Context, bool) (replica.Point, io.ReadCloser, error) {
	snap := s.engine.Snapshot()
	defer snap.Close()
	var buf bytes.Buffer
	_, err := snap.WriteTo(&buf)
	return replica.Point{Node: "n1", Index: 7}, io.NopCloser(&buf), err
}

func (s *singleNodeStore) IsLeader() bool { return !s.isFollower.Load() }

func (s *singleNodeStore) Members() []replica.Member {
	return []replica.Member{
		{Name: "n1", Redis: "127.0.0.1:7001", Voter: true, Leader: !s.isFollower.Load(), Alive: true},
		{Name: "n2", Redis: "127.0.0.1:7002", Voter: true, Leader: s.isFollower.Load(), Alive: true},
	}
}

func (s *singleNodeStore) Leader() (replica.Member, bool) {
	for _, m := range s.Members() {
		if m.Leader {
			return m, true
		}
	}
	return replica.Member{}, false
}

func (s *singleNodeStore) Status() replica.Status {
	return replica.Status{SnapshotID: s.snapshot, State: s.state}
}

func (s *singleNodeStore) Changes(ctx context.Context) <-chan replica.Status {
	close(s.watched)
	ch := make(chan replica.Status)
	go func() {
		defer close(ch)
		for {
			select {
			case <-ctx.Done():
				return
			case st := <-s.changed:
				select {
				case ch <- st:
				case <-ctx.Done():
				}
			}
		}
	}()
	return ch
}

func (s *singleNodeStore) Yield(yields bool) { s.yields.Store(yields) }

func (s *singleNodeStore) ShortenLog() { s.shortened.Add(1) }

func (s *singleNodeStore) Compare(context.Context) (*consistency.Report, error) {
	return nil, consistency.ErrNoLeader
}

func (s *singleNodeStore) Transfer(context.Context, string) error { return nil }

func (s *singleNodeStore) Remove(_ context.Context, name string) error {
	if name != "n2" {
		return errors.New("ERR no such node " + name)
	}
	return nil
}
func (s *singleNodeStore) Peer() []byte { return []byte(`{"name":"n1"}`) }
func (s *singleNodeStore) WaitReplicas(ctx context.Context, n int) int {
	if s.wait != nil && n > 0 {
		return s.wait(ctx)
	}
	return min(n, 1)
}

func (s *singleNodeStore) SetServer(replica.ServerHooks) {}
func (s *singleNodeStore) AskLeader([]byte, func([]byte, error)) error {
	return replica.ErrNoLeader
}

// stepDown makes the store a follower and notifies the server.
func (s *singleNodeStore) stepDown() {
	<-s.watched // the server has seen its initial role
	s.isFollower.Store(true)
	s.changed <- replica.Status{}
}

// testServer is a running server under test.
type testServer struct {
	*Server
	t     testing.TB
	store *singleNodeStore
	addr  string
	stop  func() // ends Run and waits for it
}

// startServer runs a server on a free port until the test ends. change may be nil, or modifies the
// configuration.
func startServer(t testing.TB, change func(*Config)) *testServer {
	t.Helper()
	l := testkit.Listen(t)
	store := newSingleNodeStore()
	cfg := Config{Listener: l, Store: store, Name: "n1", loops: *loops, passesToJoin: -1 /* join a loop at once */}
	if testkit.Simulated(t) {
		cfg.dialSource = testkit.Dialer(t).DialContext
	}
	if change != nil {
		change(&cfg)
	}
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	var once sync.Once
	stop := func() {
		once.Do(func() {
			cancel()
			if err := <-done; err != nil {
				t.Errorf("run: %v", err)
			}
		})
	}
	t.Cleanup(stop)
	settle(t)
	return &testServer{Server: s, t: t, store: store, addr: l.Addr().String(), stop: stop}
}

// testClient is a connection whose replies are compared byte by byte.
type testClient struct {
	t      testing.TB
	nc     net.Conn
	reader *bufio.Reader
}

// dial opens a connection that is closed when the test ends.
func (srv *testServer) dial() *testClient {
	srv.t.Helper()
	nc := testkit.Dial(srv.t, srv.addr)
	nc.SetDeadline(time.Now().Add(testkit.Patience))
	return &testClient{t: srv.t, nc: nc, reader: bufio.NewReader(nc)}
}

func (client *testClient) send(s string) {
	client.t.Helper()
	if _, err := io.WriteString(client.nc, s); err != nil {
		client.t.Fatal(err)
	}
}

// want expects the server to send exactly s next.
func (client *testClient) want(s string) {
	client.t.Helper()
	b := make([]byte, len(s))
	n, err := io.ReadFull(client.reader, b)
	if string(b[:n]) != s {
		more := make([]byte, client.reader.Buffered())
		client.reader.Read(more)
		client.t.Fatalf("got  %q (%v)\nwant %q", string(b[:n])+string(more), err, s)
	}
}

// exchange sends s, followed by a line break, and expects exactly reply.
func (client *testClient) exchange(s, reply string) {
	client.t.Helper()
	client.send(s + "\r\n")
	client.want(reply)
}

// wantClosed expects the server to close the connection without another byte.
func (client *testClient) wantClosed() {
	client.t.Helper()
	if b, err := client.reader.ReadByte(); err == nil {
		client.t.Fatalf("still open, got %q", b)
	} else if ne, ok := err.(net.Error); ok && ne.Timeout() {
		client.t.Fatal("not closed in time")
	}
}

// wantSilence expects the server to send nothing for a moment. Only fake time makes this check certain.
func (client *testClient) wantSilence() {
	client.t.Helper()
	client.nc.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
	if b, err := client.reader.Peek(1); !errors.Is(err, os.ErrDeadlineExceeded) {
		client.t.Fatalf("got %q, %v, want nothing", b, err)
	}
	client.nc.SetReadDeadline(time.Now().Add(testkit.Patience))
}

// awaitBlocked waits until n clients are blocked.
func (srv *testServer) awaitBlocked(n int) {
	srv.t.Helper()
	settle(srv.t)
	testkit.Eventually(srv.t, fmt.Sprintf("%d blocked clients", n), func() bool { return srv.stats.blocked.Load() == int64(n) })
}

// settle lets a simulated server do everything that takes no time. It does nothing in real time.
func settle(t testing.TB) {
	if testkit.Simulated(t) {
		synctest.Wait()
	}
}

// wantElapsed checks the fake time since began. It checks nothing in real time.
func wantElapsed(t testing.TB, began time.Time, want time.Duration) {
	t.Helper()
	if took := time.Since(began); testkit.Simulated(t) && took != want {
		t.Errorf("took %v, want %v", took, want)
	}
}

// wantDisconnectAfter checks that the server drops one client after exactly d of fake time.
func (srv *testServer) wantDisconnectAfter(d time.Duration) {
	srv.t.Helper()
	synctest.Wait()
	clients := srv.clients.Count()
	time.Sleep(d - time.Nanosecond)
	synctest.Wait()
	if srv.clients.Count() != clients {
		srv.t.Errorf("a client was disconnected before %v", d)
	}
	time.Sleep(time.Nanosecond)
	synctest.Wait()
	if n := srv.clients.Count(); n != clients-1 {
		srv.t.Errorf("%d of %d clients are connected after %v", n, clients, d)
	}
}
