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
	w         *testNodes
	id        Founder
	facts     map[string][]byte
	b         *Bootstrapper
	down      bool
	joinAddrs []string
	wg        sync.WaitGroup
}

func newTestNodes(t *testing.T) *testNodes {
	return &testNodes{t: t, nodes: map[string]*testNode{}}
}

// add starts a node. The same name may be added again with another instance.
func (w *testNodes) add(name, instance string, expect int, join ...string) *testNode {
	n := &testNode{w: w, id: Founder{Name: name, Instance: instance, Raft: name}, facts: map[string][]byte{}, joinAddrs: join}
	n.restart(expect)
	w.mu.Lock()
	w.nodes[name] = n
	w.mu.Unlock()
	return n
}

func (m *testNode) restart(expect int) {
	b, err := NewBootstrapper(BootstrapConfig{
		Self: fsm.NodeInfo{Name: m.id.Name, Instance: m.id.Instance, Raft: m.id.Raft},
		Join: m.joinAddrs, Expect: expect, Facts: m, Logger: slog.New(slog.DiscardHandler),
		Spawn: func(f func()) bool { m.wg.Go(f); return true },
	})
	if err != nil {
		m.w.t.Fatal(err)
	}
	b.requests = m
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	m.b = b
}

// at returns the node at a bus address.
func (m *testNode) at(addr string) (id Founder, b *Bootstrapper, err error) {
	m.w.wait()
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	n := m.w.nodes[addr]
	if n == nil || n.down || m.down {
		return Founder{}, nil, errors.New("connection refused")
	}
	return n.id, n.b, nil
}

func (m *testNode) discover(_ context.Context, addr string) ([]Peer, error) {
	id, b, err := m.at(addr)
	if err != nil {
		return nil, err
	}
	c := b.Cluster()
	return []Peer{{Name: id.Name, Instance: id.Instance, Bus: id.Raft, Cluster: c, Formed: c != ""}}, nil
}

func (m *testNode) identify(_ context.Context, addr string) (transport.Identity, error) {
	id, _, err := m.at(addr)
	return transport.Identity{Name: id.Name, Instance: id.Instance}, err
}

func (m *testNode) join(_ context.Context, addr string, _ JoinRequest) (JoinResponse, error) {
	_, _, err := m.at(addr)
	return JoinResponse{}, err
}

func (m *testNode) promise(ctx context.Context, to Founder, a Attempt) (bool, error) {
	_, b, err := m.at(to.Raft)
	if err != nil {
		return false, err
	}
	defer m.w.wait()
	return b.Promise(ctx, a)
}

func (w *testNodes) wait() {
	if w.delay != nil {
		w.delay()
	}
}

func (m *testNode) attemptStands(ctx context.Context, to Founder, number uint64) (bool, error) {
	id, b, err := m.at(to.Raft)
	if err != nil || id.Instance != to.Instance {
		return true, errors.New("the initiator cannot be reached")
	}
	defer m.w.wait()
	return b.AttemptStands(ctx, number)
}

func (m *testNode) Fact(name string, v any) (bool, error) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	b, ok := m.facts[name]
	if !ok {
		return false, nil
	}
	return true, json.Unmarshal(b, v)
}

func (m *testNode) SetFact(name string, v any) error {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	b, err := json.Marshal(v)
	m.facts[name] = b
	return err
}

// runSearches runs the nodes' bootstrappers and returns their clusters.
func runSearches(t *testing.T, members ...*testNode) []string {
	ctx := testkit.Context(t)
	var wg sync.WaitGroup
	for _, m := range members {
		wg.Go(func() {
			if err := m.b.Run(ctx); err != nil {
				t.Errorf("%s: %v", m.id.Name, err)
			}
		})
	}
	wg.Wait()
	var list []string
	for _, m := range members {
		m.wg.Wait()
		list = append(list, m.b.Cluster())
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
		clusters := runSearches(t, all...)
		founders := 0
		for i, c := range clusters {
			if c == "" || c != clusters[0] {
				t.Fatalf("clusters %q", clusters)
			}
			founders += len(all[i].b.Founders())
		}
		if founders != 3 {
			t.Fatalf("%d founders", founders)
		}
		all[1].restart(3) // it has stored its cluster
		all[0].down = true
		if got := runSearches(t, all[1]); got[0] != clusters[0] {
			t.Fatalf("after a restart: %q", got)
		}
	})
}

func TestPromiseHoldsUntilAttemptIsGivenUp(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestNodes(t)
		ctx := context.Background()
		// b starts an attempt with c while a is away.
		a, b, c := w.add("a", "ia", 2, "b", "c"), w.add("b", "ib", 2, "a", "c"), w.add("c", "ic", 2, "a", "b")
		mine, err := b.b.startAttempt([]Founder{b.id, c.id}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if ok, err := c.b.Promise(ctx, *mine); !ok || err != nil {
			t.Fatal(ok, err)
		}
		// c refuses a, even after a restart, as long as b's attempt stands or b does not respond.
		others, err := a.b.startAttempt([]Founder{a.id, c.id}, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, down := range []bool{false, true} {
			b.down = down
			c.restart(2)
			if ok, _ := c.b.Promise(ctx, *others); ok {
				t.Fatal("promised twice")
			}
		}
		b.down = false
		// b gives up its attempt in favor of a, whose name is lower. That frees c.
		theirs, err := a.b.startAttempt([]Founder{a.id, b.id}, 0)
		if err != nil {
			t.Fatal(err)
		}
		if ok, err := b.b.Promise(ctx, *theirs); !ok || err != nil {
			t.Fatal(ok, err)
		}
		if ok, err := c.b.Promise(ctx, *theirs); !ok || err != nil {
			t.Fatal(ok, err)
		}
		if stands, _ := b.b.AttemptStands(ctx, mine.Number); stands {
			t.Fatal("an attempt that was given up stands")
		}
		if ok, _ := c.b.Promise(ctx, *others); ok {
			t.Fatal("an outdated attempt was promised")
		}
		// b cannot start another attempt while it holds the promise to a.
		if _, err := b.b.startAttempt([]Founder{b.id, c.id}, 0); err == nil {
			t.Fatal("started an attempt while bound by a promise")
		}
	})
}

func TestRunFailsIfNameIsTaken(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		w := newTestNodes(t)
		w.add("a", "i1", 2, "b")
		twin := &testNode{w: w, id: Founder{Name: "a", Instance: "i2", Raft: "x"}, facts: map[string][]byte{}, joinAddrs: []string{"a"}}
		twin.restart(2)
		if err := twin.b.Run(context.Background()); !errors.Is(err, ErrNameTaken) {
			t.Fatalf("error %v", err)
		}
		twin.wg.Wait()
	})
}
