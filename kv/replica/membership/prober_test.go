package membership

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"pingd/integration/testkit"
	"pingd/kv/replica/transport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestNodeStateRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.Uint64()
		s := NodeState{
			Term: n.Draw(t, "term"), Last: n.Draw(t, "last"), Commit: n.Draw(t, "commit"), Applied: n.Draw(t, "applied"),
			LowDisk: rapid.Bool().Draw(t, "low"), IsLeader: rapid.Bool().Draw(t, "leads"), LeaseReads: rapid.Bool().Draw(t, "leases"),
			Level: rapid.Uint8().Draw(t, "level"), CommonLevel: rapid.Uint8().Draw(t, "common level"),
			Leader: rapid.StringN(0, 60, 200).Draw(t, "leader"), Addr: rapid.StringN(0, 60, 200).Draw(t, "addr"),
			Incarnation: n.Draw(t, "incarnation"), Clock: rapid.Int64().Draw(t, "clock"), Sync: time.Duration(rapid.Int64().Draw(t, "sync")),
			Memory: rapid.Int64().Draw(t, "memory"),
		}
		b := s.Append(nil)
		got, ok := ParseNodeState(b)
		if !ok || got != s {
			t.Fatalf("%+v decoded as %+v, %v", s, got, ok)
		}
		if longer, ok := ParseNodeState(append(b, "fields of a later version"...)); !ok || longer != s {
			t.Fatalf("with appended fields: %+v, %v", longer, ok)
		}
		// The first version sent only the four numbers, without the seven zero bytes of the later
		// fields.
		numbers := (&NodeState{Term: s.Term, Last: s.Last, Commit: s.Commit, Applied: s.Applied}).Append(nil)
		if got, ok := ParseNodeState(numbers[:len(numbers)-7]); !ok || got.Applied != s.Applied || got.Leader != "" {
			t.Fatalf("from the first version: %+v, %v", got, ok)
		}
	})
}

func FuzzNodeState(f *testing.F) {
	s := NodeState{Term: 1, Last: 2, Commit: 3, Applied: 4, LowDisk: true, Yields: true, Leader: "a", Addr: "b:1"}
	f.Add(s.Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, ok := ParseNodeState(b); ok {
			if again, ok := ParseNodeState(s.Append(nil)); !ok || again != s {
				t.Fatalf("%+v, %+v", s, again)
			}
		}
	})
}

// The last samples of silent members still show that this node's clock is wrong, and also that it
// has been corrected since.
func TestClockOfSilentMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		off := 365 * 24 * time.Hour
		var members []raft.Server
		p := NewProber(ProberConfig{
			Now: func() time.Time { return time.Now().Add(off) }, Servers: func() []raft.Server { return members },
			Self: func() NodeState { return NodeState{} }, OnChange: func() {},
		})
		for _, name := range []string{"b", "c"} {
			p.recordState(name, NodeState{Clock: time.Now().UnixMilli()}, time.Now())
		}
		check := func(when string, want time.Duration) {
			t.Helper()
			if got := p.ClockError(); (got - want).Abs() > 10*time.Millisecond {
				t.Errorf("%s the others are %s ahead, want %s", when, got, want)
			}
		}
		check("at once", -off)
		p.syncMembers(members)
		check("before this node is a member", -off)
		members = []raft.Server{{ID: "b"}, {ID: "c"}}
		time.Sleep(10 * AliveFor)
		p.syncMembers(members)
		check("after a silence", -off)
		off = 0
		check("with the clock corrected", 0)
	})
}

// The data counts as fresh at the time of a probe once the commit index from that probe is applied.
// The arguments of update are the commit index, the time of the probe and the applied index.
func TestStaleness(t *testing.T) {
	at := time.Unix(1000, 0)
	s := staleness{}
	s.update(10, at, 9)
	if !s.fresh.IsZero() {
		t.Error("fresh before anything was applied")
	}
	// Indexes reported meanwhile do not count before the first one is applied:
	// otherwise a node that always lags a little would never be fresh.
	s.update(20, at.Add(time.Second), 9)
	s.check(10)
	if !s.fresh.Equal(at) {
		t.Errorf("fresh at %v", s.fresh)
	}
	s.update(20, at.Add(2*time.Second), 25)
	if !s.fresh.Equal(at.Add(2 * time.Second)) {
		t.Errorf("fresh at %v", s.fresh)
	}
}

// probedMember is a node that responds to probes.
type probedMember struct {
	bus  *transport.Bus
	addr string

	mu    sync.Mutex
	state NodeState
	mute  bool
}

func startMember(t *testing.T, name string) *probedMember {
	t.Helper()
	ln := testkit.Listen(t)
	m := &probedMember{addr: ln.Addr().String()}
	m.bus = transport.New(transport.Config{
		Listener: ln, Dial: testkit.Dialer(t),
		Self: func() transport.Identity { return transport.Identity{Cluster: "c", Name: name, Instance: name} },
		Handler: func(_ context.Context, _ transport.Sender, _ byte, _ []byte, reply func(byte, []byte)) {
			m.mu.Lock()
			defer m.mu.Unlock()
			if !m.mute {
				reply(transport.StatusOK, m.state.Append(nil))
			}
		},
	})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); m.bus.Serve(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return m
}

func (m *probedMember) set(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// The prober of node a follows the leader b through its life: b responds, is elected again, falls
// silent, exits and is removed.
func TestProber(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		self, other := startMember(t, "a"), startMember(t, "b")
		other.set(func() {
			other.state = NodeState{Term: 3, Commit: 10, Applied: 10, IsLeader: true, Leader: "b", Addr: other.addr}
		})
		self.set(func() { self.state = NodeState{Term: 3, Applied: 9, Leader: "b"} })
		changes := make(chan struct{}, 100)
		removed := false
		p := NewProber(ProberConfig{
			Pool: self.bus.NewPool(transport.Control),
			Self: func() NodeState { self.mu.Lock(); defer self.mu.Unlock(); return self.state },
			Servers: func() []raft.Server {
				self.mu.Lock()
				defer self.mu.Unlock()
				if removed {
					return nil
				}
				return []raft.Server{{ID: "b", Address: raft.ServerAddress(other.addr)}}
			},
			OnChange: func() {
				select {
				case changes <- struct{}{}:
				default:
				}
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); p.Run(ctx) }()
		defer func() { cancel(); <-done }()

		<-changes
		testkit.Eventually(t, "the state", func() bool { s, ok := p.LastSeen("b"); return ok && s.State.Commit == 10 })
		if _, ok := p.Staleness(); ok {
			t.Error("the data has an age before the leader's commit is applied")
		}
		self.set(func() { self.state.Applied = 10 })
		if age, ok := p.Staleness(); !ok || age > AliveFor {
			t.Errorf("Staleness = %v, %t; want at most %v", age, ok, AliveFor)
		}
		if name, addr, ok := p.NewerLeader(2); !ok || name != "b" || addr != other.addr {
			t.Errorf("NewerLeader = %s, %s, %t; want b", name, addr, ok)
		}
		if _, _, ok := p.NewerLeader(3); ok {
			t.Error("a leader of the same term counts as a later one")
		}
		if d := p.SilentFor("b"); d != 0 {
			t.Error("silent for", d)
		}
		for range len(changes) {
			<-changes
		}
		other.set(func() { other.state.Term = 4 }) // it was elected again; nothing else changes
		select {
		case <-changes:
		case <-time.After(15 * time.Second):
			t.Error("no change reported after b was elected in another term")
		}
		other.set(func() { other.mute = true })
		testkit.Eventually(t, "b to fall silent", func() bool { return p.SilentFor("b") > AliveFor })
		other.set(func() { other.mute = false })
		testkit.Eventually(t, "b to respond again", func() bool { return p.SilentFor("b") == 0 })
		if p.Disconnected("b") || p.Disconnected("unknown") {
			t.Error("disconnected before any connection ended")
		}
		other.bus.Shutdown() // as if its process had exited
		testkit.Eventually(t, "the connection to end", func() bool { return p.Disconnected("b") })
		self.set(func() { removed = true })
		testkit.Eventually(t, "b to be forgotten", func() bool { _, ok := p.LastSeen("b"); return !ok })
	})
}
