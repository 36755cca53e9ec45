package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simnet"
	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/logstore"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	// latency is the shortest one-way delay between nodes; the longest is twice that. Without a delay,
	// clients that send one command after another would keep fake time from advancing.
	latency = 500 * time.Microsecond
	// testSegmentBytes is small because a node that starts reads all of its last log segment.
	testSegmentBytes = 128 << 10
	// healthyFreeBytes is the free space of a healthy disk.
	healthyFreeBytes = 10 << 30
)

// cluster is a set of nodes for a test in testkit.Simulate. Each node has its own machine on the
// simulated network.
type cluster struct {
	t        testing.TB
	dir      string
	net      *simnet.Network
	tune     func(*Config) // changes the configuration of all nodes
	nodes    []*node
	machines int // how many addresses newAddr has returned

	// memory holds the durable state of the nodes, by the name of the data directory. It is nil if
	// the nodes use real files.
	memory map[string]logstore.Parts

	// Not every file system can distinguish a copy of a directory from the original. Unless
	// realIdentities is set, logstore.Store.DirIdentity therefore consists of the path and the
	// number of times that copyDir has written it.
	copies         map[string]int
	realIdentities bool
}

// node is a node of a cluster. It may be started and stopped many times.
type node struct {
	c    *cluster
	name string
	addr string
	cfg  func(*Config) // changes the configuration after cluster.tune

	host   *simnet.Host
	cancel context.CancelFunc
	done   chan error // receives the result of Run

	mu sync.Mutex // guards r, which clients read while the test restarts the node
	r  *Replica   // nil while the node is down
}

// newCluster returns n nodes that are down and keep their durable state in memory. When the test
// ends, the nodes that are up must stop without an error.
func newCluster(t testing.TB, n int, tune func(*Config)) *cluster {
	t.Helper()
	c := newClusterOnDisk(t, n, tune)
	c.memory = map[string]logstore.Parts{}
	return c
}

// newClusterOnDisk is newCluster with real data directories, for tests of files and snapshots.
func newClusterOnDisk(t testing.TB, n int, tune func(*Config)) *cluster {
	t.Helper()
	c := &cluster{t: t, dir: t.TempDir(), net: testkit.Network(t), tune: tune, copies: map[string]int{}}
	c.net.SetLatency(latency, latency)
	for i := range n {
		c.add(fmt.Sprintf("n%d", i+1))
	}
	t.Cleanup(func() {
		c.net.ThawAll()
		c.stopAll()
	})
	return c
}

// add adds a node that is down.
func (c *cluster) add(name string) *node {
	nd := &node{c: c, name: name, addr: c.newAddr()}
	c.nodes = append(c.nodes, nd)
	return nd
}

// newAddr returns a bus address on a new machine.
func (c *cluster) newAddr() string {
	c.machines++
	return fmt.Sprintf("machine%d:7000", c.machines)
}

// form starts all nodes with --expect and waits for a leader.
func (c *cluster) form() *node {
	c.t.Helper()
	for _, nd := range c.nodes {
		nd.start()
	}
	return c.leader()
}

func (c *cluster) stopAll() {
	c.t.Helper()
	for _, nd := range c.nodes {
		nd.stop()
	}
}

// others returns all nodes but the given one.
func (c *cluster) others(except *node) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(nd *node) bool { return nd == except })
}

// reachable returns the nodes that are up and not isolated.
func (c *cluster) reachable() []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(nd *node) bool { return nd.replica() == nil || nd.isIsolated() })
}

// leader waits until a majority of the nodes follows a leader that is up.
func (c *cluster) leader() (found *node) {
	c.t.Helper()
	testkit.Eventually(c.t, "a leader", func() bool {
		followers := map[string]int{}
		for _, nd := range c.reachable() {
			followers[nd.replica().route().Name]++
		}
		for _, nd := range c.reachable() {
			if nd.replica().IsLeader() && followers[nd.name] > len(c.nodes)/2 {
				found = nd
			}
		}
		return found != nil
	})
	return found
}

// leaderOtherThan waits for a leader other than nd.
func (c *cluster) leaderOtherThan(nd *node) (found *node) {
	c.t.Helper()
	testkit.Eventually(c.t, "another leader", func() bool {
		for _, other := range c.reachable() {
			if other != nd && other.replica().IsLeader() {
				found = other
			}
		}
		return found != nil
	})
	return found
}

// awaitReady waits until all reachable nodes are ready, vote, have heard from each other and
// follow one leader, which it returns.
func (c *cluster) awaitReady() (leader *node) {
	c.t.Helper()
	testkit.Eventually(c.t, "all nodes to be ready", func() bool {
		leader = c.leader()
		return !slices.ContainsFunc(c.reachable(), func(nd *node) bool {
			s := nd.replica().Status()
			return !s.Ready || !s.Voter || s.Leader != leader.name || !nd.hearsFromAll()
		})
	})
	return leader
}

// hearsFromAll reports whether the node's probes get replies from all other reachable nodes.
func (nd *node) hearsFromAll() bool {
	members := nd.replica().Members()
	return !slices.ContainsFunc(nd.c.reachable(), func(other *node) bool {
		return !slices.ContainsFunc(members, func(m Member) bool { return m.RunID == other.replica().RunID() && m.Alive && !m.Cut })
	})
}

// transferTo makes nd the leader, with one leadership transfer.
func (c *cluster) transferTo(nd *node) {
	c.t.Helper()
	if err := c.awaitReady().replica().Transfer(c.t.Context(), nd.name); err != nil {
		c.t.Fatal(err)
	}
	if leader := c.awaitReady(); leader != nd {
		c.t.Fatalf("%s leads after a transfer to %s", leader.name, nd.name)
	}
}

// awaitVoters waits until all reachable nodes count n voters.
func (c *cluster) awaitVoters(n int) {
	c.t.Helper()
	testkit.Eventually(c.t, fmt.Sprintf("%d voters", n), func() bool {
		return !slices.ContainsFunc(c.reachable(), func(nd *node) bool { return nd.replica().voterCount() != n })
	})
}

// awaitSameData waits until all nodes hold the same data.
func (c *cluster) awaitSameData() {
	c.t.Helper()
	testkit.Eventually(c.t, "equal data on all nodes", func() bool {
		first := c.nodes[0].replica()
		index, _ := first.fsm.Applied()
		return !slices.ContainsFunc(c.nodes[1:], func(nd *node) bool {
			applied, _ := nd.replica().fsm.Applied()
			return applied != index || nd.replica().Engine().Digest() != first.Engine().Digest()
		})
	})
}

// copyDir replaces a directory with a copy of another one, at a moment when no node writes.
func (c *cluster) copyDir(from, to string) {
	c.t.Helper()
	synctest.Wait()
	if err := errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(from))); err != nil {
		c.t.Fatal(err)
	}
	c.copies[to]++
}

// openStore opens the durable state of a node. Its free space does not depend on the real disk.
func (c *cluster) openStore(cfg *Config, logger hclog.Logger) (*logstore.Store, error) {
	free := func() (int64, error) { return healthyFreeBytes, nil }
	if c.memory != nil {
		if _, exists := c.memory[cfg.Dir]; !exists {
			c.memory[cfg.Dir] = logstore.Parts{Logs: raft.NewInmemStore(), Stable: raft.NewInmemStore(), Snapshots: raft.NewInmemSnapshotStore(), Free: free}
		}
		return logstore.NewStore(cfg.Dir, c.memory[cfg.Dir]), nil
	}
	s, err := logstore.OpenSized(cfg.Dir, cmp.Or(cfg.LogStore, logstore.WAL), logger, testSegmentBytes)
	if err == nil {
		s.Free = free
	}
	return s, err
}

// config returns the configuration for the node's next start.
func (nd *node) config() Config {
	c := nd.c
	cfg := Config{
		Name: nd.name, Dir: filepath.Join(c.dir, nd.name),
		Self: fsm.NodeInfo{Raft: nd.addr, Redis: "redis-of-" + nd.name}, Expect: len(c.nodes),
	}
	for _, member := range c.nodes {
		cfg.Join = append(cfg.Join, member.addr)
	}
	cfg.Storage = func(l hclog.Logger) (*logstore.Store, error) { return c.openStore(&cfg, l) }
	if os.Getenv("PINGD_TEST_LOG") != "" {
		cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	if c.tune != nil {
		c.tune(&cfg)
	}
	if nd.cfg != nil {
		nd.cfg(&cfg)
	}
	return cfg
}

// useSimulatedHost changes cfg so that the node runs as a new process on its simulated machine,
// with the fake clock.
func (nd *node) useSimulatedHost(cfg *Config) (err error) {
	nd.host = nd.c.net.Host(nd.machine())
	if cfg.Dial == nil {
		cfg.Dial = nd.host.Dial
	}
	booted := time.Now().Add(-time.Hour)
	cfg.Clock = func() time.Duration { return time.Since(booted) }
	open := cfg.Storage
	cfg.Storage = func(l hclog.Logger) (*logstore.Store, error) {
		s, err := open(l)
		if err == nil && !nd.c.realIdentities {
			s.DirIdentity = fmt.Sprint(cfg.Dir, " ", nd.c.copies[cfg.Dir])
		}
		return s, err
	}
	cfg.Listener, err = nd.host.Listen(nd.addr)
	return err
}

// tryStart starts the node and returns New's error.
func (nd *node) tryStart() error {
	cfg := nd.config()
	if cfg.Listener == nil { // a benchmark has a real one
		if err := nd.useSimulatedHost(&cfg); err != nil {
			return err
		}
	}
	r, err := New(cfg)
	if err != nil {
		_ = cfg.Listener.Close()
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	nd.cancel, nd.done = cancel, done
	nd.setReplica(r)
	go func() { done <- r.Run(ctx) }()
	return nil
}

func (nd *node) start() {
	nd.c.t.Helper()
	if err := nd.tryStart(); err != nil {
		nd.c.t.Fatalf("start %s: %v", nd.name, err)
	}
}

// replica returns the running Replica, or nil while the node is down.
func (nd *node) replica() *Replica {
	nd.mu.Lock()
	defer nd.mu.Unlock()
	return nd.r
}

func (nd *node) setReplica(r *Replica) {
	nd.mu.Lock()
	defer nd.mu.Unlock()
	nd.r = r
}

// shutdown stops the node, if it is up, and returns Run's error.
func (nd *node) shutdown() error {
	if nd.replica() == nil {
		return nil
	}
	nd.setReplica(nil)
	nd.cancel()
	return <-nd.done
}

// stop is like shutdown, but fails the test if Run returned an error.
func (nd *node) stop() {
	nd.c.t.Helper()
	if err := nd.shutdown(); err != nil {
		nd.c.t.Errorf("%s exited with: %v", nd.name, err)
	}
}

// awaitExit waits until the node exits by itself, and returns Run's error.
func (nd *node) awaitExit() error {
	nd.c.t.Helper()
	testkit.Eventually(nd.c.t, nd.name+" to exit", func() bool { return len(nd.done) > 0 })
	return nd.shutdown()
}

var errKilled = errors.New("killed")

// kill terminates the node as kill -9 does: its connections are reset, and new ones are refused.
func (nd *node) kill() {
	nd.c.t.Helper()
	r := nd.replica()
	nd.setReplica(nil)
	nd.host.Kill()
	r.fail(errKilled)
	if err := <-nd.done; err == nil || err.Error() != errKilled.Error() {
		nd.c.t.Errorf("%s was killed, and exited with: %v", nd.name, err)
	}
	nd.cancel()
}

// machine returns the name of the node's machine on the simulated network.
func (nd *node) machine() string {
	machine, _, _ := net.SplitHostPort(nd.addr)
	return machine
}

// isolate holds back all bytes from and to the node, until heal. Connections stay open.
func (nd *node) isolate() { nd.c.net.Freeze(nd.machine()) }

func (nd *node) heal() { nd.c.net.Thaw(nd.machine()) }

func (nd *node) isIsolated() bool {
	if nd.c.net == nil { // a benchmark
		return false
	}
	frozen, _ := nd.c.net.Frozen(nd.machine())
	return frozen
}

// resetConnections resets the node's connections to all other nodes.
func (nd *node) resetConnections() {
	for _, other := range nd.c.others(nd) {
		nd.c.net.Reset(nd.machine(), other.machine())
	}
}

// do runs one command and returns its reply.
func (nd *node) do(words ...string) (string, error) {
	r := nd.replica()
	if r == nil {
		return "", ErrClosed
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	var out engine.Replies
	if err := r.Do(ctx, []engine.Command{command(words...)}, &out); err != nil {
		return "", err
	}
	if out.Len() != 1 {
		return "", fmt.Errorf("%d replies", out.Len())
	}
	return strings.TrimSuffix(string(out.At(0)), "\r\n"), nil
}

// mustDo is like do, but fails the test after an error.
func (nd *node) mustDo(words ...string) string {
	nd.c.t.Helper()
	reply, err := nd.do(words...)
	if err != nil {
		nd.c.t.Fatalf("%s: %.40q: %v", nd.name, words, err)
	}
	return reply
}

// command builds a command of a RESP2 client from its name and arguments.
func command(words ...string) engine.Command {
	c := engine.Command{Proto: 2}
	for _, w := range words {
		c.Args = append(c.Args, []byte(w))
	}
	return c
}
