package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/transport"
)

// testNodes are nodes that look for a cluster, without a network between them.
type testNodes struct {
	t     *testing.T
	mu    sync.Mutex
	nodes map[string]*testNode // by bus address
	delay func()               // if set, delays each request and each response
}

// testNode is a node of testNodes. It implements requester and Facts.
type testNode struct {
	requester
	network      *testNodes
	id           Founder
	facts        map[string][]byte
	bootstrapper *Bootstrapper
	down         bool
	joinAddrs    []string
	wg           sync.WaitGroup
}

func newTestNodes(t *testing.T) *testNodes {
	return &testNodes{t: t, nodes: map[string]*testNode{}}
}

// add starts a node that expects a cluster of expect nodes and looks for them at the join
// addresses. A node's address is its name. The same name may be added again with another instance.
func (w *testNodes) add(name, instance string, expect int, join ...string) *testNode {
	n := &testNode{network: w, id: Founder{Name: name, Instance: instance, Raft: name}, facts: map[string][]byte{}, joinAddrs: join}
	n.restart(expect)
	w.mu.Lock()
	w.nodes[name] = n
	w.mu.Unlock()
	return n
}

// restart gives the node a new Bootstrapper, which knows only the stored facts.
func (m *testNode) restart(expect int) {
	b, err := NewBootstrapper(BootstrapConfig{
		Self: fsm.NodeInfo{Name: m.id.Name, Instance: m.id.Instance, Raft: m.id.Raft},
		Join: m.joinAddrs, Expect: expect, Facts: m, Logger: slog.New(slog.DiscardHandler),
		Spawn: func(f func()) bool { m.wg.Go(f); return true },
	})
	if err != nil {
		m.network.t.Fatal(err)
	}
	b.requests = m
	m.network.mu.Lock()
	defer m.network.mu.Unlock()
	m.bootstrapper = b
}

// reach returns the node at a bus address, or an error if either node is down.
func (m *testNode) reach(addr string) (id Founder, b *Bootstrapper, err error) {
	m.network.wait()
	m.network.mu.Lock()
	defer m.network.mu.Unlock()
	n := m.network.nodes[addr]
	if n == nil || n.down || m.down {
		return Founder{}, nil, errors.New("connection refused")
	}
	return n.id, n.bootstrapper, nil
}

func (m *testNode) discover(_ context.Context, addr string) ([]Peer, error) {
	id, b, err := m.reach(addr)
	if err != nil {
		return nil, err
	}
	c := b.Cluster()
	return []Peer{{Name: id.Name, Instance: id.Instance, Bus: id.Raft, Cluster: c, Formed: c != ""}}, nil
}

func (m *testNode) identify(_ context.Context, addr string) (transport.Identity, error) {
	id, _, err := m.reach(addr)
	return transport.Identity{Name: id.Name, Instance: id.Instance}, err
}

func (m *testNode) join(_ context.Context, addr string, _ JoinRequest) (JoinResponse, error) {
	_, _, err := m.reach(addr)
	return JoinResponse{}, err
}

func (m *testNode) promise(ctx context.Context, to Founder, a Attempt) (bool, error) {
	_, b, err := m.reach(to.Raft)
	if err != nil {
		return false, err
	}
	defer m.network.wait()
	return b.Promise(ctx, a)
}

func (w *testNodes) wait() {
	if w.delay != nil {
		w.delay()
	}
}

func (m *testNode) attemptStands(ctx context.Context, to Founder, number uint64) (bool, error) {
	id, b, err := m.reach(to.Raft)
	if err != nil || id.Instance != to.Instance {
		return true, errors.New("the initiator cannot be reached")
	}
	defer m.network.wait()
	return b.AttemptStands(ctx, number)
}

func (m *testNode) Fact(name string, v any) (bool, error) {
	m.network.mu.Lock()
	defer m.network.mu.Unlock()
	b, ok := m.facts[name]
	if !ok {
		return false, nil
	}
	return true, json.Unmarshal(b, v)
}

func (m *testNode) SetFact(name string, v any) error {
	m.network.mu.Lock()
	defer m.network.mu.Unlock()
	b, err := json.Marshal(v)
	m.facts[name] = b
	return err
}

// runBootstrappers runs the nodes' bootstrappers and returns their clusters.
func runBootstrappers(t *testing.T, members ...*testNode) []string {
	ctx := testkit.Context(t)
	var wg sync.WaitGroup
	for _, m := range members {
		wg.Go(func() {
			if err := m.bootstrapper.Run(ctx); err != nil {
				t.Errorf("%s: %v", m.id.Name, err)
			}
		})
	}
	wg.Wait()
	var list []string
	for _, m := range members {
		m.wg.Wait()
		list = append(list, m.bootstrapper.Cluster())
	}
	return list
}

func TestExpectedNodesFormOneCluster(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestNodes(t)
		var all []*testNode
		for i := range 5 {
			all = append(all, w.add(fmt.Sprint("n", i), fmt.Sprint("i", i), 3, "n0", "n1", "n2", "n3", "n4"))
		}
		clusters := runBootstrappers(t, all...)
		founders := 0
		for i, c := range clusters {
			if c == "" || c != clusters[0] {
				t.Fatalf("clusters = %q, want the same ID on all nodes", clusters)
			}
			founders += len(all[i].bootstrapper.Founders())
		}
		if founders != 3 {
			t.Fatalf("%d founders, want 3", founders)
		}
		all[1].restart(3) // it has stored its cluster
		all[0].down = true
		if got := runBootstrappers(t, all[1]); got[0] != clusters[0] {
			t.Fatalf("after a restart: %q", got)
		}
	})
}

// A node that has promised to form one cluster promises no other, until the initiator has given up.
// The last argument of startAttempt is the log format version, which does not matter here.
func TestPromiseHoldsUntilAttemptIsGivenUp(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestNodes(t)
		ctx := context.Background()
		// b starts an attempt with c while a is away.
		a, b, c := w.add("a", "ia", 2, "b", "c"), w.add("b", "ib", 2, "a", "c"), w.add("c", "ic", 2, "a", "b")
		attemptBC, err := b.bootstrapper.startAttempt([]Founder{b.id, c.id}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if ok, err := c.bootstrapper.Promise(ctx, *attemptBC); !ok || err != nil {
			t.Fatal(ok, err)
		}
		// c refuses a, even after a restart, as long as b's attempt stands or b does not respond.
		attemptAC, err := a.bootstrapper.startAttempt([]Founder{a.id, c.id}, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, down := range []bool{false, true} {
			b.down = down
			c.restart(2)
			if ok, _ := c.bootstrapper.Promise(ctx, *attemptAC); ok {
				t.Fatal("c made a second promise")
			}
		}
		b.down = false
		// b gives up its attempt in favor of a, whose name is lower. That frees c.
		attemptAB, err := a.bootstrapper.startAttempt([]Founder{a.id, b.id}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if ok, err := b.bootstrapper.Promise(ctx, *attemptAB); !ok || err != nil {
			t.Fatal(ok, err)
		}
		if ok, err := c.bootstrapper.Promise(ctx, *attemptAB); !ok || err != nil {
			t.Fatal(ok, err)
		}
		if stands, _ := b.bootstrapper.AttemptStands(ctx, attemptBC.Number); stands {
			t.Fatal("an attempt that was given up stands")
		}
		if ok, _ := c.bootstrapper.Promise(ctx, *attemptAC); ok {
			t.Fatal("an outdated attempt was promised")
		}
		// b cannot start another attempt while it holds the promise to a.
		if _, err := b.bootstrapper.startAttempt([]Founder{b.id, c.id}, 0); err == nil {
			t.Fatal("started an attempt while bound by a promise")
		}
	})
}

func TestRunFailsIfNameIsTaken(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestNodes(t)
		w.add("a", "i1", 2, "b")
		twin := &testNode{network: w, id: Founder{Name: "a", Instance: "i2", Raft: "x"}, facts: map[string][]byte{}, joinAddrs: []string{"a"}}
		twin.restart(2)
		if err := twin.bootstrapper.Run(context.Background()); !errors.Is(err, ErrNameTaken) {
			t.Fatalf("Run returned %v, want ErrNameTaken", err)
		}
		twin.wg.Wait()
	})
}
