// Package storetest runs real replicas, each with a Store, for tests in testkit.Simulate. The nodes
// keep their durable state in memory, and each has its own machine on the simulated network.
//
//	testkit.Simulate(t, func(t *testing.T) {
//		node := storetest.Start(t, 3).Follower()
//		revision := node.Put("key", "value")
//		view, err := node.Store.Linearizable(t.Context())
//		...
//	})
package storetest

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simnet"
	"pingd/kv/engine"
	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/store"
	"pingd/kv/replica"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/logstore"
)

// Latency is the shortest one-way delay on the network; the longest is twice that.
const Latency = 500 * time.Microsecond

// Config configures a Cluster.
type Config struct {
	Nodes    int
	Settings mvcc.Settings

	// Tune may change the configuration of a node before each start.
	Tune func(*Node, *replica.Config)
	// Attach, if set, is called before each start of a node, instead of creating Node.Store. It can
	// build something on Node.Replica that has its own Store, such as a server. The function that it
	// returns runs with the replica, and is stopped before the replica.
	Attach func(*Node) (run func(context.Context) error)
}

// Cluster is a set of nodes. They are stopped when the test ends.
type Cluster struct {
	Nodes []*Node

	t   testkit.TB
	cfg Config
	net *simnet.Network
	dir string
}

// Node is a node of a Cluster. Each start replaces Replica, Store and Host.
type Node struct {
	Name    string // n1, n2 ...; also the name of its machine
	Replica *replica.Replica
	Store   *store.Store // nil with Config.Attach
	Host    *simnet.Host // for further listeners on the node's machine

	cluster *Cluster
	parts   logstore.Parts
	stop    func() error    // nil while the node is down
	exited  <-chan struct{} // closed when Replica.Run has returned
}

// Start starts a cluster with the default settings, and waits until all nodes serve requests.
func Start(t testkit.TB, nodes int) *Cluster {
	t.Helper()
	return StartWith(t, Config{Nodes: nodes})
}

// StartWith is Start with a configuration.
func StartWith(t testkit.TB, cfg Config) *Cluster {
	t.Helper()
	c := New(t, cfg)
	for _, n := range c.Nodes {
		n.Start()
	}
	c.AwaitReady()
	return c
}

// New returns a cluster whose nodes are down.
func New(t testkit.TB, cfg Config) *Cluster {
	c := &Cluster{t: t, cfg: cfg, net: testkit.Network(t), dir: t.TempDir()}
	c.net.SetLatency(Latency, Latency)
	for i := range cfg.Nodes {
		c.Nodes = append(c.Nodes, &Node{Name: fmt.Sprintf("n%d", i+1), cluster: c, parts: logstore.MemoryParts()})
	}
	t.Cleanup(func() {
		c.net.ThawAll()
		for _, n := range c.Nodes {
			n.Stop()
		}
	})
	return c
}

// reachable returns the nodes that are up and not isolated.
func (c *Cluster) reachable() []*Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool {
		isolated, _ := c.net.Frozen(n.Name)
		return n.stop == nil || isolated
	})
}

// Leader waits until all reachable nodes follow one of them, and returns that node.
func (c *Cluster) Leader() (leader *Node) {
	c.t.Helper()
	testkit.Eventually(c.t, "a leader", func() bool {
		nodes := c.reachable()
		i := slices.IndexFunc(nodes, func(n *Node) bool { return n.Replica.IsLeader() })
		if i < 0 {
			return false
		}
		leader = nodes[i]
		return !slices.ContainsFunc(nodes, func(n *Node) bool { return n.Replica.Status().Leader != leader.Name })
	})
	return leader
}

// Follower waits for a leader, and returns another reachable node.
func (c *Cluster) Follower() *Node {
	c.t.Helper()
	leader := c.Leader()
	for _, n := range c.reachable() {
		if n != leader {
			return n
		}
	}
	c.t.Fatalf("the cluster has no follower")
	return nil
}

// AwaitReady waits until all reachable nodes vote, serve requests and know each other's URLs.
func (c *Cluster) AwaitReady() {
	c.t.Helper()
	for _, n := range c.reachable() {
		testkit.Await(c.t, func(ctx context.Context) error {
			status := n.Replica.Status()
			if !status.Ready || !status.Voter || slices.ContainsFunc(status.Members, func(m replica.Member) bool { return m.Etcd == "" }) {
				return fmt.Errorf("%s is not ready: %+v", n.Name, status)
			}
			if n.Store == nil {
				return nil
			}
			return n.Store.Ready(ctx)
		})
	}
}

func (n *Node) busAddr() string { return n.Name + ":7000" }

// EtcdAddr returns the address in the URL that the node announces.
func (n *Node) EtcdAddr() string { return n.Name + ":2379" }

// Start starts a node that is down. It does not wait.
func (n *Node) Start() {
	c := n.cluster
	c.t.Helper()
	n.Host = c.net.Host(n.Name)
	listener, err := n.Host.Listen(n.busAddr())
	if err != nil {
		c.t.Fatalf("start %s: %v", n.Name, err)
	}
	booted := time.Now().Add(-time.Hour)
	cfg := replica.Config{
		Name: n.Name, Dir: filepath.Join(c.dir, n.Name), Listener: listener, Dial: n.Host.Dial, Expect: len(c.Nodes),
		Self:  fsm.NodeInfo{Raft: n.busAddr(), Redis: n.Name + ":6379", Etcd: "http://" + n.EtcdAddr()},
		Clock: func() time.Duration { return time.Since(booted) },
	}
	cfg.Storage = func(hclog.Logger) (*logstore.Store, error) { return logstore.NewStore(cfg.Dir, n.parts), nil }
	for _, member := range c.Nodes {
		cfg.Join = append(cfg.Join, member.busAddr())
	}
	if c.cfg.Tune != nil {
		c.cfg.Tune(n, &cfg)
	}
	if n.Replica, err = replica.New(cfg); err != nil {
		c.t.Fatalf("start %s: %v", n.Name, err)
	}
	var run func(context.Context) error
	if c.cfg.Attach != nil {
		run = c.cfg.Attach(n)
	} else {
		n.Store = store.New(store.Config{Replica: n.Replica, Settings: c.cfg.Settings, Logger: cfg.Logger})
		run = n.Store.Run
	}
	exited, runReplica := make(chan struct{}), n.Replica.Run
	stopReplica := runInBackground(func(ctx context.Context) error {
		defer close(exited)
		return runReplica(ctx)
	})
	stopStore := runInBackground(run)
	n.exited = exited
	n.stop = func() error { return errors.Join(stopStore(), stopReplica()) }
}

// runInBackground calls run on a goroutine. stop ends it and returns its result.
func runInBackground(run func(context.Context) error) (stop func() error) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	var err error
	wg.Go(func() { err = run(ctx) })
	return func() error {
		cancel()
		wg.Wait()
		return err
	}
}

// Stop stops the node gracefully, if it is up.
func (n *Node) Stop() {
	n.cluster.t.Helper()
	if n.stop == nil {
		return
	}
	if err := n.stop(); err != nil {
		n.cluster.t.Errorf("%s exited with: %v", n.Name, err)
	}
	n.stop = nil
}

// AwaitExit waits until the node stops by itself, and returns its error.
func (n *Node) AwaitExit() error {
	<-n.exited
	err := n.stop()
	n.stop = nil
	return err
}

// Kill ends the node as kill -9 does: its connections are reset, and new ones are refused.
func (n *Node) Kill() {
	n.Host.Kill()
	_ = n.stop() // reports the closed listener
	n.stop = nil
}

// Isolate holds back all bytes from and to the node's machine, until Heal.
func (n *Node) Isolate() { n.cluster.net.Freeze(n.Name) }

// Heal ends Isolate.
func (n *Node) Heal() { n.cluster.net.Thaw(n.Name) }

// Write commits a request, and fails the test after an error.
func (n *Node) Write(req *mvcc.Request) *mvcc.Response {
	n.cluster.t.Helper()
	resp, err := n.Store.Write(context.Background(), req)
	if err != nil {
		n.cluster.t.Fatalf("write on %s: %v", n.Name, err)
	}
	return resp
}

// Put sets a key and returns the new revision.
func (n *Node) Put(key, value string) int64 {
	n.cluster.t.Helper()
	return n.Write(&mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte(key), Value: []byte(value)}}}).Revision
}

// Redis runs a Redis command and returns its RESP2 reply, including the last CRLF.
func (n *Node) Redis(words ...string) string {
	n.cluster.t.Helper()
	cmd := engine.Command{Proto: 2}
	for _, word := range words {
		cmd.Args = append(cmd.Args, []byte(word))
	}
	var out engine.Replies
	if err := n.Replica.Do(context.Background(), []engine.Command{cmd}, &out); err != nil {
		n.cluster.t.Fatalf("%q on %s: %v", words, n.Name, err)
	}
	return string(out.At(0))
}
