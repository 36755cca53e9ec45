package sentinel

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeCluster is a Cluster whose View a test sets.
type fakeCluster struct {
	failover func(ctx context.Context) error

	mu      sync.Mutex
	view    View
	changed chan struct{}
}

func newFakeCluster(v View) *fakeCluster {
	return &fakeCluster{view: v, changed: make(chan struct{}, 1)}
}

func (f *fakeCluster) View() View {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.view
}

func (f *fakeCluster) Changes(context.Context) <-chan struct{} { return f.changed }

func (f *fakeCluster) Failover(ctx context.Context) error {
	if f.failover == nil {
		return errors.New("no failover in this test")
	}
	return f.failover(ctx)
}

// set replaces the view.
func (f *fakeCluster) set(v View) {
	f.mu.Lock()
	f.view = v
	f.mu.Unlock()
	select {
	case f.changed <- struct{}{}:
	default:
	}
}

// threeNodes returns a healthy cluster of the nodes a, b and c with the leader a.
func threeNodes() View {
	return View{
		Term: 3, Leader: "a", Quorum: 2, Self: "a",
		Nodes: []Node{
			{Name: "a", Host: "10.0.0.1", RedisPort: 6379, SentinelPort: 26379, Alive: true, Voter: true, ReplOffset: 70},
			{Name: "b", Host: "10.0.0.2", RedisPort: 6379, SentinelPort: 26379, Alive: true, Voter: true, ReplOffset: 70, LastContact: 12 * time.Millisecond},
			{Name: "c", Host: "host-c", RedisPort: 6380, SentinelPort: 26380, Alive: true, Voter: true, ReplOffset: 69, LastContact: 15 * time.Millisecond},
		},
	}
}

// modified returns a copy of v that f has changed.
func modified(v View, f func(*View)) View {
	v.Nodes = append([]Node(nil), v.Nodes...)
	f(&v)
	return v
}

// withLeader returns a copy of v in the next term, with the named leader.
func withLeader(v View, name string) View {
	return modified(v, func(v *View) { v.Leader = name; v.Term++ })
}

// withLastContact returns v as node c sees it, with its last contact to node i that long ago.
func withLastContact(v View, i int, contact time.Duration) View {
	return modified(v, func(v *View) { v.Self, v.Nodes[i].LastContact = "c", contact })
}

// withDeadNode returns a copy of v in which the named node is down. If it was the leader, there is
// no leader.
func withDeadNode(v View, name string) View {
	return modified(v, func(v *View) {
		for i := range v.Nodes {
			if v.Nodes[i].Name == name {
				v.Nodes[i].Alive = false
			}
		}
		if v.Leader == name {
			v.Leader = ""
		}
	})
}

// startServer runs a Server for the cluster until the test ends.
func startServer(t *testing.T, cluster Cluster, mutate ...func(*Config)) *Server {
	t.Helper()
	cfg := Config{Listener: testkit.Listen(t), Cluster: cluster}
	for _, m := range mutate {
		m(&cfg)
	}
	s, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		select {
		case err := <-done:
			if err != nil {
				t.Errorf("Run: %v", err)
			}
		case <-time.After(testkit.Patience):
			t.Error("Run did not return")
		}
	})
	return s
}

func dial(t *testing.T, s *Server) net.Conn {
	t.Helper()
	conn := testkit.Dial(t, s.Addr().String())
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	return conn
}
