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

// Event loops need real sockets, so only the e2e tier has them. Clients join a loop at once, and again
// after each command that makes them leave it.
var loops = flag.Int("server.loops", 1, "number of event loops with the build tag e2e; -1: none")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// loneStore is a Store of one node, with an engine and without a log.
type loneStore struct {
	mu      sync.Mutex // serializes Do as the log would
	engine  *engine.Engine
	deliver func(channel, payload []byte) int64
	follows atomic.Bool // is not the leader
	yields  atomic.Bool // leaves the leadership to others
	older   uint8       // the first level that another node does not know; 0 = none

	snapshot  string // ID of the latest one
	state     string // of Status
	changed   chan replica.Status
	watched   chan struct{}                                          // closed when the server calls Changes
	shortened atomic.Int64                                           // calls of ShortenLog
	dos       atomic.Int64                                           // calls of Do
	wait      func(ctx context.Context) int                          // unless nil, replaces WaitReplicas
	before    func(ctx context.Context, cmds []engine.Command) error // unless nil, runs before each Do, which fails with its error
}

func newLoneStore() *loneStore {
	return &loneStore{engine: engine.New(engine.Options{}), changed: make(chan replica.Status, 1), watched: make(chan struct{})}
}

func (s *loneStore) Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error {
	s.dos.Add(1)
	if s.before != nil {
		if err := s.before(ctx, cmds); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	stamp := engine.Stamp{UnixMilli: now.UnixMilli(), Seed: uint64(now.UnixNano())}
	if reads(cmds) {
		s.engine.Apply(stamp, nil, &engine.Replies{}) // keys expire by log entries
		s.engine.Read(now.UnixMilli(), cmds, out)
		return nil
	}
	s.engine.Apply(stamp, cmds, out)
	return nil
}

func (s *loneStore) Start(ctx context.Context, list []*replica.Request) {
	for _, q := range list {
		go q.Run(func() error { return s.Do(ctx, q.Cmds, &q.Replies) })
	}
}

// reads reports whether no command writes.
func reads(cmds []engine.Command) bool {
	for i := range cmds {
		if c := &cmds[i]; c.Txn != nil {
			if !reads(c.Txn.Cmds) {
				return false
			}
		} else if cmd := c.Resolve(); cmd != nil && cmd.Writes() {
			return false
		}
	}
	return true
}

func (s *loneStore) ReadLocal(cmds []engine.Command, out *engine.Replies) error {
	s.engine.Read(time.Now().UnixMilli(), cmds, out)
	return nil
}

func (s *loneStore) Lacks(level uint8) bool { return s.older != 0 && level >= s.older }

func (s *loneStore) Engine() *engine.Engine { return s.engine }

func (s *loneStore) Publish(_ context.Context, channel, payload []byte) (int64, error) {
	return s.deliver(channel, payload), nil
}
func (s *loneStore) OnPublish(fn func(channel, payload []byte) int64) { s.deliver = fn }

func (s *loneStore) Backup(context.Context, bool) (replica.Point, io.ReadCloser, error) {
	snap := s.engine.Snapshot()
	defer snap.Close()
	var buf bytes.Buffer
	_, err := snap.WriteTo(&buf)
	return replica.Point{Node: "n1", Index: 7}, io.NopCloser(&buf), err
}

func (s *loneStore) IsLeader() bool { return !s.follows.Load() }

func (s *loneStore) Members() []replica.Member {
	return []replica.Member{
		{Name: "n1", Redis: "127.0.0.1:7001", Voter: true, Leader: !s.follows.Load(), Alive: true},
		{Name: "n2", Redis: "127.0.0.1:7002", Voter: true, Leader: s.follows.Load(), Alive: true},
	}
}

func (s *loneStore) Leader() (replica.Member, bool) {
	for _, m := range s.Members() {
		if m.Leader {
			return m, true
		}
	}
	return replica.Member{}, false
}

func (s *loneStore) Status() replica.Status {
	return replica.Status{SnapshotID: s.snapshot, State: s.state}
}

func (s *loneStore) Changes(ctx context.Context) <-chan replica.Status {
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

func (s *loneStore) Yield(yields bool) { s.yields.Store(yields) }

func (s *loneStore) ShortenLog() { s.shortened.Add(1) }

func (s *loneStore) Compare(context.Context) (*consistency.Report, error) {
	return nil, consistency.ErrNoLeader
}

func (s *loneStore) Transfer(context.Context, string) error { return nil }

func (s *loneStore) Remove(_ context.Context, name string) error {
	if name != "n2" {
		return errors.New("ERR no such node " + name)
	}
	return nil
}
func (s *loneStore) Peer() []byte { return []byte(`{"name":"n1"}`) }
func (s *loneStore) WaitReplicas(ctx context.Context, n int) int {
	if s.wait != nil && n > 0 {
		return s.wait(ctx)
	}
	return min(n, 1)
}

func (s *loneStore) SetServer(replica.ServerHooks) {}
func (s *loneStore) AskLeader([]byte, func([]byte, error)) error {
	return replica.ErrNoLeader
}

// stepDown makes the store a follower and notifies the server.
func (s *loneStore) stepDown() {
	<-s.watched // the server has noted its first role
	s.follows.Store(true)
	s.changed <- replica.Status{}
}

// running is a server under test.
type running struct {
	*Server
	t     testing.TB
	store *loneStore
	addr  string
	stop  func() // ends Run and waits for it
}

// start runs a server on a free port until the test ends.
func start(t testing.TB, change func(*Config)) *running {
	t.Helper()
	l := testkit.Listen(t)
	store := newLoneStore()
	cfg := Config{Listener: l, Store: store, Name: "n1", loops: *loops, passesToJoin: -1}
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
	return &running{Server: s, t: t, store: store, addr: l.Addr().String(), stop: stop}
}

// peer is a client's connection whose replies are compared byte by byte.
type peer struct {
	t  testing.TB
	nc net.Conn
	br *bufio.Reader
}

func (r *running) dial() *peer {
	r.t.Helper()
	nc := testkit.Dial(r.t, r.addr)
	nc.SetDeadline(time.Now().Add(testkit.Patience))
	return &peer{t: r.t, nc: nc, br: bufio.NewReader(nc)}
}

func (p *peer) send(s string) {
	p.t.Helper()
	if _, err := io.WriteString(p.nc, s); err != nil {
		p.t.Fatal(err)
	}
}

// want reads the expected bytes.
func (p *peer) want(s string) {
	p.t.Helper()
	b := make([]byte, len(s))
	n, err := io.ReadFull(p.br, b)
	if string(b[:n]) != s {
		more := make([]byte, p.br.Buffered())
		p.br.Read(more)
		p.t.Fatalf("got  %q (%v)\nwant %q", string(b[:n])+string(more), err, s)
	}
}

// talk sends s and expects reply.
func (p *peer) talk(s, reply string) {
	p.t.Helper()
	p.send(s + "\r\n")
	p.want(reply)
}

// closed expects the server to close the connection without another byte.
func (p *peer) closed() {
	p.t.Helper()
	if b, err := p.br.ReadByte(); err == nil {
		p.t.Fatalf("still open, got %q", b)
	} else if ne, ok := err.(net.Error); ok && ne.Timeout() {
		p.t.Fatal("not closed in time")
	}
}

// silent expects the server to send nothing for a moment. Only fake time makes this check certain.
func (p *peer) silent() {
	p.t.Helper()
	p.nc.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
	if b, err := p.br.Peek(1); !errors.Is(err, os.ErrDeadlineExceeded) {
		p.t.Fatalf("got %q, %v, want nothing", b, err)
	}
	p.nc.SetReadDeadline(time.Now().Add(testkit.Patience))
}

// awaitBlocked waits until n clients are blocked.
func (r *running) awaitBlocked(n int) {
	r.t.Helper()
	settle(r.t)
	testkit.Eventually(r.t, fmt.Sprintf("%d blocked clients", n), func() bool { return r.stats.blocked.Load() == int64(n) })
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
func (r *running) wantDisconnectAfter(d time.Duration) {
	r.t.Helper()
	synctest.Wait()
	clients := r.clients.Count()
	time.Sleep(d - time.Nanosecond)
	synctest.Wait()
	if r.clients.Count() != clients {
		r.t.Errorf("a client was disconnected before %v", d)
	}
	time.Sleep(time.Nanosecond)
	synctest.Wait()
	if n := r.clients.Count(); n != clients-1 {
		r.t.Errorf("%d of %d clients are connected after %v", n, clients, d)
	}
}
