package proposer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/transport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// sharedLog is the log that all nodes of a test share, with one engine for the cluster.
type sharedLog struct {
	mu      sync.Mutex
	fsm     *fsm.FSM
	engine  *engine.Engine
	index   uint64
	entries [][]byte
}

func newLog() *sharedLog {
	l := &sharedLog{engine: engine.New(engine.Options{})}
	l.fsm = fsm.New(fsm.Config{
		Engine: l.engine, Logger: slog.New(slog.DiscardHandler), OnChange: func() {}, OnFailure: func(error) {},
	})
	return l
}

func (l *sharedLog) apply(data []byte) any {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index++
	l.entries = append(l.entries, data)
	return l.fsm.Apply(&raft.Log{Index: l.index, Term: 1, Data: data})
}

// commandsPerEntry returns the number of commands in each entry that has any.
func (l *sharedLog) commandsPerEntry(t *testing.T) []int {
	l.mu.Lock()
	defer l.mu.Unlock()
	var list []int
	for _, b := range l.entries {
		var d fsm.Decoder
		e, err := d.Entry(b)
		if err != nil {
			t.Fatal(err)
		}
		n := 0
		for _, g := range e.Groups {
			n += len(g.Cmds)
		}
		if n > 0 {
			list = append(list, n)
		}
	}
	return list
}

// node is a node with a Proposer.
type node struct {
	log      *sharedLog
	proposer *Proposer
	bus      *transport.Bus
	wg       sync.WaitGroup

	mu          sync.Mutex
	route       Route
	apply       func(data []byte) (any, error) // replaces the log if it is not nil
	termApplied bool                           // an entry of this term is applied
	received    []uint64                       // numbers of the groups that other nodes sent
	// intercept may handle a request from another node. If it returns false, the Proposer gets the
	// request.
	intercept func(body []byte, reply func(byte, []byte)) bool
	dial      func(addr string) (net.Conn, error)
}

// update calls f with n.mu held, and wakes the Proposer.
func (n *node) update(f func()) {
	n.mu.Lock()
	f()
	n.mu.Unlock()
	n.proposer.Wake()
}

// config returns the configuration of the node's Proposer.
func (n *node) config(name string) Config {
	return Config{
		Name: name, Incarnation: 7, RouteWait: 3 * time.Second, ResponseWait: 10 * time.Second, MaxCommand: 1 << 20,
		Logger: slog.New(slog.DiscardHandler), Engine: n.log.engine, Bus: n.bus,
		Route: n.getRoute, Read: n.read, Apply: n.applyEntry,
		Spawn:      func(f func()) bool { n.wg.Go(f); return true },
		NewTerm:    func() bool { n.mu.Lock(); defer n.mu.Unlock(); return !n.termApplied },
		NextExpiry: func() (int64, bool) { return 0, false },
	}
}

func (n *node) getRoute() Route { n.mu.Lock(); defer n.mu.Unlock(); return n.route }

func (n *node) getDial() func(string) (net.Conn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dial
}

func (n *node) applyEntry(data []byte) (any, error) {
	n.mu.Lock()
	apply := n.apply
	n.mu.Unlock()
	if apply != nil {
		return apply(data)
	}
	n.mu.Lock()
	n.termApplied = true
	n.mu.Unlock()
	return n.log.apply(data), nil
}

func (n *node) read(_ context.Context, body []byte) (*engine.Replies, error) {
	var d fsm.Decoder
	cmds, err := d.Commands(body)
	if err != nil {
		return nil, err
	}
	out := new(engine.Replies)
	n.log.engine.Read(time.Now().UnixMilli(), cmds, out)
	return out, nil
}

// startNode runs a node that uses the shared log l. It must be called in fake time.
func startNode(t *testing.T, l *sharedLog, name string) *node {
	t.Helper()
	n := &node{log: l}
	ln := &memListener{conns: make(chan net.Conn), done: make(chan struct{})}
	n.bus = transport.New(transport.Config{
		Listener: ln, Self: func() transport.Identity { return transport.Identity{Cluster: "c", Name: name, Instance: name} },
		Handler: n.handle, Dial: func(_ context.Context, addr string) (net.Conn, error) { return n.getDial()(addr) },
	})
	n.proposer = New(n.config(name))
	ctx, cancel := context.WithCancel(context.Background())
	n.wg.Go(func() { n.proposer.Run(ctx) })
	n.wg.Go(func() { n.bus.Serve(ctx) })
	t.Cleanup(func() { cancel(); n.wg.Wait() })
	n.dial = ln.dial
	return n
}

// handle serves the requests of other nodes, and records the number of each group.
func (n *node) handle(_ context.Context, _ transport.Sender, _ byte, body []byte, reply func(byte, []byte)) {
	var d fsm.Decoder
	if g, err := d.Group(body); err == nil {
		n.mu.Lock()
		n.received = append(n.received, g.Origin.Number)
		n.mu.Unlock()
	}
	n.mu.Lock()
	intercept := n.intercept
	n.mu.Unlock()
	if intercept != nil && intercept(body, reply) {
		return
	}
	if !n.getRoute().Self || !n.proposer.Accept(body, 1, reply, nil) {
		reply(StatusRetry, nil)
	}
}

// memListener and its dial method form an in-memory network, which synctest can wait for.
type memListener struct {
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

func (l *memListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *memListener) Close() error   { l.once.Do(func() { close(l.done) }); return nil }
func (l *memListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l *memListener) dial(string) (net.Conn, error) {
	a, b := net.Pipe()
	select {
	case l.conns <- b:
		return a, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// call is one call of a Proposer.
type call struct {
	out   engine.Replies
	local bool
	err   error
	done  atomic.Bool
	at    time.Time // when it returned
}

// do starts a Write, or a Read if read is set, on another goroutine.
func (n *node) do(ctx context.Context, read bool, cmds ...engine.Command) *call {
	c := &call{}
	n.wg.Go(func() {
		if read {
			c.err = n.proposer.Read(ctx, cmds, &c.out)
		} else {
			c.local, c.err = n.proposer.Write(ctx, cmds, 1, &c.out)
		}
		c.at = time.Now()
		c.done.Store(true)
	})
	return c
}

func incr(key string) engine.Command {
	return engine.Command{Proto: 2, Args: [][]byte{[]byte("INCR"), []byte(key)}}
}

func get(key string) engine.Command {
	return engine.Command{Proto: 2, Args: [][]byte{[]byte("GET"), []byte(key)}}
}

// reply returns the replies or the error text of the call, or "(pending)".
func (c *call) reply() string {
	if !c.done.Load() {
		return "(pending)"
	}
	if c.err != nil {
		return c.err.Error()
	}
	return strings.TrimSpace(string(c.out.Buf))
}

// want fails the test unless reply() returns the given text.
func (c *call) want(t *testing.T, reply string) {
	t.Helper()
	if got := c.reply(); got != reply {
		t.Fatalf("got %q, want %q", got, reply)
	}
}

// advance advances the fake time and waits until every goroutine is blocked.
func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// inFakeTime runs f in fake time.
func inFakeTime(t *testing.T, f func(t *testing.T)) { synctest.Test(t, f) }

// While the first entry is held at the gate, 20 more writes queue up. They all go into the second
// entry.
func TestQueuedCommandsShareNextEntry(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		l := newLog()
		n := startNode(t, l, "a")
		gate := make(chan struct{})
		n.update(func() {
			n.route, n.termApplied = Route{Self: true, Name: "a"}, true
			n.apply = func(data []byte) (any, error) { <-gate; return l.apply(data), nil }
		})
		first := n.do(t.Context(), false /* read */, incr("k"))
		synctest.Wait()
		var rest []*call
		for range 20 {
			rest = append(rest, n.do(t.Context(), false /* read */, incr("k")))
		}
		synctest.Wait()
		gate <- struct{}{}
		gate <- struct{}{}
		synctest.Wait()
		first.want(t, ":1")
		seen := map[string]bool{}
		for _, c := range rest {
			if c.err != nil || !c.local {
				t.Fatalf("error %v, local %t; want a local success", c.err, c.local)
			}
			seen[c.reply()] = true
		}
		if len(seen) != 20 || fmt.Sprint(l.commandsPerEntry(t)) != "[1 20]" {
			t.Fatalf("replies %v, entries %v", seen, l.commandsPerEntry(t))
		}
		close(gate)
	})
}

// Without a leader, commands fail after RouteWait, which is 3 s here, or earlier if their context
// ends.
func TestNoLeader(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		n := startNode(t, newLog(), "a")
		began := time.Now()
		w, r := n.do(t.Context(), false /* read */, incr("k")), n.do(t.Context(), true /* read */, get("k"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		impatient := n.do(ctx, false /* read */, incr("k"))
		advance(4 * time.Second)
		w.want(t, ErrNoLeader.Error())
		r.want(t, ErrNoLeader.Error())
		impatient.want(t, ErrCanceled.Error())
		if d := time.Since(began); d != 4*time.Second {
			t.Fatalf("%v have passed, want 4s", d)
		}
	})
}

// A write whose every attempt fails reports ErrUncertain, unless Raft's error proves that the entry
// never entered the log.
func TestRaftErrors(t *testing.T) {
	for name, c := range map[string]struct {
		err  error
		want string
	}{
		"not the leader":  {raft.ErrNotLeader, ErrNoLeader.Error()},
		"never accepted":  {raft.ErrEnqueueTimeout, ErrNoLeader.Error()},
		"leadership lost": {raft.ErrLeadershipLost, ErrUncertain.Error()},
		"the disk failed": {errors.New("input/output error"), ErrUncertain.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			inFakeTime(t, func(t *testing.T) {
				n := startNode(t, newLog(), "a")
				tries := 0
				n.update(func() {
					n.route, n.termApplied = Route{Self: true, Name: "a"}, true
					n.apply = func([]byte) (any, error) { tries++; return nil, c.err }
				})
				w := n.do(t.Context(), false /* read */, incr("k"))
				advance(4 * time.Second)
				w.want(t, c.want)
				if tries < 100 {
					t.Errorf("tried %d times in 3 s", tries)
				}
			})
		})
	}
}

// The first write is applied, but Raft reports a lost leadership, so the proposer sends it again.
// The state machine ignores the copy: the next INCR returns 2, and there are three entries in all.
func TestLostEntryIsRetriedAndAppliedOnce(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		l := newLog()
		n := startNode(t, l, "a")
		tries := 0
		n.update(func() {
			n.route, n.termApplied = Route{Self: true, Name: "a"}, true
			n.apply = func(data []byte) (any, error) {
				out := l.apply(data)
				tries++
				if tries == 1 {
					return nil, raft.ErrLeadershipLost // but it was applied
				}
				return out, nil
			}
		})
		n.do(t.Context(), false /* read */, incr("k"))
		advance(time.Second)
		again := n.do(t.Context(), false /* read */, incr("k"))
		advance(time.Second)
		again.want(t, ":2")
		if tries != 3 {
			t.Errorf("%d tries, want 3", tries)
		}
	})
}

// Hold keeps entries out of the log until every holder has released it. A second call of the same
// release has no effect.
func TestHold(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		n := startNode(t, newLog(), "a")
		n.update(func() { n.route, n.termApplied = Route{Self: true, Name: "a"}, true })
		first := n.do(t.Context(), false /* read */, incr("k"))
		advance(time.Second)
		first.want(t, ":1")
		release := n.proposer.Hold(t.Context())
		releaseSecond := n.proposer.Hold(t.Context())
		w := n.do(t.Context(), false /* read */, incr("k"))
		advance(time.Second)
		release()
		release()
		advance(time.Second)
		if w.done.Load() {
			t.Fatal("an entry was appended while the second Hold was active")
		}
		releaseSecond()
		advance(time.Second)
		w.want(t, ":2")
	})
}

// leaderAndFollower starts a leader and a follower that forwards to it.
func leaderAndFollower(t *testing.T) (l *sharedLog, leader, follower *node) {
	return leaderAndFollowerOver(t, func(c net.Conn) net.Conn { return c })
}

// leaderAndFollowerOver is like leaderAndFollower, but lets the caller wrap the connections. A
// follower may connect as soon as it knows its leader.
func leaderAndFollowerOver(t *testing.T, network func(net.Conn) net.Conn) (l *sharedLog, leader, follower *node) {
	l = newLog()
	leader, follower = startNode(t, l, "a"), startNode(t, l, "b")
	leader.update(func() { leader.route, leader.termApplied = Route{Self: true, Name: "a"}, true })
	to := leader.dial
	follower.update(func() {
		follower.dial = func(addr string) (net.Conn, error) {
			c, err := to(addr)
			if err != nil {
				return nil, err
			}
			return network(c), nil
		}
		follower.route = Route{Name: "a", Addr: "a:1"}
	})
	return l, leader, follower
}

func TestFollowerForwards(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		_, leader, follower := leaderAndFollower(t)
		leader.intercept = func(body []byte, reply func(byte, []byte)) bool {
			out, err := leader.read(t.Context(), body)
			if err != nil {
				return false // a group of writes
			}
			reply(transport.StatusOK, fsm.AppendReplies(nil, out))
			return true
		}
		w := follower.do(t.Context(), false /* read */, incr("k"))
		synctest.Wait()
		w.want(t, ":1")
		if w.local {
			t.Error("the write is reported as applied by the follower")
		}
		r := follower.do(t.Context(), true /* read */, get("k"))
		synctest.Wait()
		r.want(t, "$1\r\n1")
	})
}

// A frame keeps its number through every retry, so that the state machine can recognize a
// duplicate.
func TestFrameKeepsItsNumber(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		l, leader, follower := leaderAndFollower(t)
		statuses := []byte{StatusRetry, StatusUncertain}
		leader.update(func() {
			leader.intercept = func(_ []byte, reply func(byte, []byte)) bool {
				if len(statuses) == 0 {
					return false
				}
				reply(statuses[0], nil)
				statuses = statuses[1:]
				return true
			}
		})
		w := follower.do(t.Context(), false /* read */, incr("k"))
		advance(time.Second)
		w.want(t, ":1")
		if fmt.Sprint(leader.received) != "[1 1 1]" || fmt.Sprint(l.commandsPerEntry(t)) != "[1]" {
			t.Fatalf("received %v, entries %v", leader.received, l.commandsPerEntry(t))
		}
	})
}

func TestRefusalReachesClient(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		_, leader, follower := leaderAndFollower(t)
		leader.update(func() {
			leader.intercept = func(_ []byte, reply func(byte, []byte)) bool {
				reply(StatusRefused, []byte("MISCONF no room"))
				return true
			}
		})
		w := follower.do(t.Context(), false /* read */, incr("k"))
		synctest.Wait()
		w.want(t, "MISCONF no room")
		if !errors.Is(w.err, ErrRefused) {
			t.Error("the error is not ErrRefused")
		}
	})
}

// A leader's disk hangs while another node is elected. The former leader forwards the write that
// was in flight and the waiting write to the new leader, and each is applied once.
func TestLeaderWithHungDiskForwardsToNextLeader(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		l := newLog()
		next, old := startNode(t, l, "a"), startNode(t, l, "b")
		hang := make(chan struct{})
		to := next.dial
		old.update(func() {
			old.dial = to
			old.route, old.termApplied = Route{Self: true, Name: "b"}, true
			old.apply = func(data []byte) (any, error) {
				<-hang
				return nil, raft.ErrLeadershipLost
			}
		})
		w := old.do(t.Context(), false /* read */, incr("k"))
		waiting := old.do(t.Context(), false /* read */, incr("k"))
		synctest.Wait()
		w.want(t, "(pending)")
		// Another node is elected while Raft on this one still waits for the disk.
		next.update(func() { next.route, next.termApplied = Route{Self: true, Name: "a"}, true })
		old.update(func() { old.route = Route{Name: "a", Addr: "a:1"} })
		advance(time.Second)
		if !w.done.Load() || !waiting.done.Load() {
			t.Fatalf("the writes have not finished: %q, %q", w.reply(), waiting.reply())
		}
		if got := w.reply() + waiting.reply(); got != ":1:2" && got != ":2:1" {
			t.Fatalf("replies %q, want 1 and 2 in any order", got)
		}
		close(hang) // the disk finally responds; nothing may be applied twice
		advance(time.Second)
		last := old.do(t.Context(), false /* read */, incr("k"))
		synctest.Wait()
		last.want(t, ":3")
		// The node becomes the leader again, and commits entries again.
		old.update(func() { old.route, old.apply = Route{Self: true, Name: "b"}, nil })
		last = old.do(t.Context(), false /* read */, incr("k"))
		advance(time.Second)
		last.want(t, ":4")
	})
}

// When the proposer stops, the write in flight has an unknown outcome. The queued write and all
// later calls fail with ErrClosed.
func TestStopFinishesAllCommands(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		n := &node{log: newLog()}
		n.proposer = New(n.config("a"))
		ctx, cancel := context.WithCancel(t.Context())
		hang := make(chan struct{})
		n.route, n.termApplied = Route{Self: true, Name: "a"}, true
		n.apply = func([]byte) (any, error) { <-hang; return nil, raft.ErrRaftShutdown }
		n.wg.Go(func() { n.proposer.Run(ctx) })
		inFlight := n.do(t.Context(), false /* read */, incr("k"))
		synctest.Wait()
		waiting := n.do(t.Context(), false /* read */, incr("k"))
		synctest.Wait()
		if n.proposer.Idle() {
			t.Error("idle while an entry is being applied")
		}
		cancel()
		synctest.Wait()
		close(hang)
		n.wg.Wait()
		inFlight.want(t, ErrUncertain.Error())
		waiting.want(t, ErrClosed.Error())
		if _, err := n.proposer.Write(t.Context(), []engine.Command{incr("k")}, 1, &engine.Replies{}); !errors.Is(err, ErrClosed) {
			t.Fatal(err)
		}
		if err := n.proposer.ProposeMeta(t.Context(), fsm.KindRemoveMember, nil); !errors.Is(err, ErrClosed) {
			t.Fatal(err)
		}
	})
}

func TestOnlyLeaderProposesMeta(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		l := newLog()
		n := startNode(t, l, "a")
		if err := n.proposer.ProposeMeta(t.Context(), fsm.KindRemoveMember, []byte("x")); !errors.Is(err, ErrNoLeader) {
			t.Fatal(err)
		}
		n.update(func() { n.route, n.termApplied = Route{Self: true, Name: "a"}, true })
		if err := n.proposer.ProposeMeta(t.Context(), fsm.KindRemoveMember, []byte("x")); err != nil || len(l.entries) != 1 {
			t.Fatal(err, len(l.entries))
		}
	})
}

// A pipeline that exceeds Config.MaxCommand is split over several entries. A single command that
// exceeds it is refused.
func TestLargeGroupsAndCommands(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		l := newLog()
		n := startNode(t, l, "a")
		n.proposer.cfg.MaxCommand = 10_000
		n.update(func() { n.route, n.termApplied = Route{Self: true, Name: "a"}, true })
		big := strings.Repeat("x", 6_000)
		set := func(v string) engine.Command {
			return engine.Command{Proto: 2, Args: [][]byte{[]byte("SET"), []byte("k"), []byte(v)}}
		}
		many := n.do(t.Context(), false /* read */, set(big), set(big), set(big))
		synctest.Wait()
		many.want(t, "+OK\r\n+OK\r\n+OK")
		if len(l.commandsPerEntry(t)) < 2 {
			t.Errorf("commands per entry: %v, want at least two entries", l.commandsPerEntry(t))
		}
		huge := n.do(t.Context(), false /* read */, set(strings.Repeat("x", 10_001)))
		synctest.Wait()
		huge.want(t, ErrTooLarge.Error())
	})
}

// The leader stays the leader but does not respond. The outcome of the commands that were sent is
// unknown, and the others were not applied.
func TestMissingResponseTimesOut(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		l := newLog()
		leader, follower := startNode(t, l, "a"), startNode(t, l, "b")
		hang := make(chan struct{})
		leader.update(func() {
			leader.route, leader.termApplied = Route{Self: true, Name: "a"}, true
			leader.apply = func(data []byte) (any, error) { <-hang; return l.apply(data), nil }
		})
		follower.update(func() { follower.dial, follower.route = leader.dial, Route{Name: "a", Addr: "a:1"} })
		sent := leader.do(t.Context(), false /* read */, incr("k"))
		synctest.Wait()
		queued := leader.do(t.Context(), false /* read */, incr("k"))
		forwarded := follower.do(t.Context(), false /* read */, incr("k"))
		began := time.Now()
		advance(11 * time.Second)
		for _, c := range []struct {
			*call
			want error
		}{{sent, ErrUncertain}, {queued, ErrNoLeader}, {forwarded, ErrUncertain}} {
			if took := c.at.Sub(began); !c.done.Load() || !errors.Is(c.err, c.want) || took < 9*time.Second {
				t.Errorf("done %v, %v, after %v; want %v", c.done.Load(), c.err, took, c.want)
			}
		}
		// The commands of unknown outcome are applied once in the end.
		leader.update(func() { leader.apply = nil })
		close(hang)
		advance(time.Second)
		last := follower.do(t.Context(), false /* read */, incr("k"))
		synctest.Wait()
		last.want(t, ":3")
		if !leader.proposer.Idle() || !follower.proposer.Idle() {
			t.Error("a proposer is not idle")
		}
	})
}

// lossyConn is a connection that loses all writes once on is set.
type lossyConn struct {
	net.Conn
	on *atomic.Bool
}

func (d lossyConn) Write(b []byte) (int, error) {
	if d.on.Load() {
		return len(b), nil
	}
	return d.Conn.Write(b)
}

// A connection that swallows requests without closing is replaced after Config.ResponseWait.
func TestDeadConnectionIsReplaced(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		l := newLog()
		leader, follower := startNode(t, l, "a"), startNode(t, l, "b")
		leader.update(func() { leader.route, leader.termApplied = Route{Self: true, Name: "a"}, true })
		var lost atomic.Bool
		var dials atomic.Int32
		follower.update(func() {
			follower.route = Route{Name: "a", Addr: "a:1"}
			follower.dial = func(addr string) (net.Conn, error) {
				c, err := leader.dial(addr)
				if dials.Add(1) <= 2 && err == nil { // for writes and for reads
					c = lossyConn{c, &lost}
				}
				return c, err
			}
		})
		first := follower.do(t.Context(), false /* read */, incr("k"))
		advance(time.Second)
		first.want(t, ":1")
		lost.Store(true)
		second := follower.do(t.Context(), false /* read */, incr("k"))
		advance(9 * time.Second)
		third := follower.do(t.Context(), false /* read */, incr("k"))
		advance(2 * time.Second)
		second.want(t, ErrUncertain.Error())
		third.want(t, ":2") // retried on a new connection
		if dials.Load() != 3 {
			t.Errorf("%d dials, want 3", dials.Load())
		}
	})
}

// Follow-up commands run directly after the forwarded group, in the same entry.
func TestFollowUpRunsAfterForwardedGroup(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		l := newLog()
		n := startNode(t, l, "a")
		forwarded := incr("k")
		group := fsm.AppendGroup(nil, fsm.Origin{Node: "b", Incarnation: 1, Number: 1, Oldest: 1}, 1)
		group = fsm.AppendCommand(group, &forwarded)
		accept := func() (response, followUp string) {
			n.proposer.Accept(group, 1, func(status byte, payload []byte) {
				response = fmt.Sprintf("%d %q", status, payload)
			}, &FollowUp{Cmds: []engine.Command{incr("k"), incr("k")}, Level: 1, Done: func(out *engine.Replies, err error) {
				followUp = fmt.Sprintf("%q %v", out.Buf, err)
			}})
			synctest.Wait()
			return response, followUp
		}
		if response, followUp := accept(); response != fmt.Sprintf(`%d ""`, StatusRetry) || followUp != `"" `+ErrNoLeader.Error() {
			t.Errorf("a follower responds with %s, and the follow-up gets %s", response, followUp)
		}
		n.update(func() { n.route, n.termApplied = Route{Self: true, Name: "a"}, true })
		// The response is StatusOK with one reply of four bytes.
		if response, followUp := accept(); response != `0 "\x01\x04:1\r\n"` || followUp != `":2\r\n:3\r\n" <nil>` {
			t.Errorf("the leader responds with %s, and the follow-up gets %s", response, followUp)
		}
		if got := fmt.Sprint(l.commandsPerEntry(t)); got != "[3]" {
			t.Errorf("commands by entry: %s", got)
		}
	})
}
