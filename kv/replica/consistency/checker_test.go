package consistency

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/kv/engine"
	"pingd/kv/engine/keyspace"
)

// cluster is a set of checkers with real engines, in simulated time. Its log applies each entry on
// all nodes at once, and its first node is the leader. Package replica tests the checkers with
// Raft.
type cluster struct {
	t     *testing.T
	nodes []*node

	mu      sync.Mutex // guards the fields below and the fields of the nodes
	index   uint64
	seeds   []uint64                        // the seeds of the markers so far
	onCall  func(to *node, op string) error // runs before each request between nodes
	freezes int
}

type node struct {
	*Checker
	name   string
	engine *engine.Engine
	down   bool
}

// newCluster starts size nodes, named n1, n2 and so on, that compare their data at the given
// interval.
func newCluster(t *testing.T, size int, interval time.Duration) *cluster {
	c := &cluster{t: t}
	var goroutines sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(func() {
		cancel()
		goroutines.Wait()
	})
	for i := range size {
		n := &node{name: fmt.Sprintf("n%d", i+1), engine: engine.New(engine.Options{})}
		n.Checker = New(Config{
			Name: n.name, Initial: Unverified, Interval: interval, Logger: slog.New(slog.DiscardHandler), Now: time.Now,
			Members: c.members, Mark: c.mark, Call: c.call, OnChange: func() {},
			Leader:   func() string { return "n1" },
			CaughtUp: func() bool { return !readLocked(c, &n.down) },
			Applied:  func() uint64 { return readLocked(c, &c.index) },
			Describe: func() NodeStatus { return NodeStatus{} },
			Spawn:    func(f func()) bool { goroutines.Go(f); return true },
			Freeze: func() *keyspace.Frozen {
				c.set(func() { c.freezes++ })
				return n.engine.Freeze()
			},
		})
		c.nodes = append(c.nodes, n)
	}
	for _, n := range c.nodes {
		goroutines.Go(func() { n.Run(ctx) })
	}
	return c
}

func readLocked[T any](c *cluster, field *T) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *field
}

func (c *cluster) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

func (c *cluster) members() (list []Member) {
	for _, n := range c.nodes {
		list = append(list, Member{Name: n.name, Voter: true, Alive: !readLocked(c, &n.down)})
	}
	return list
}

// mark applies the marker of a round on every node.
func (c *cluster) mark(_ context.Context, round uint64) error {
	c.set(func() {
		c.index++
		c.seeds = append(c.seeds, round)
	})
	for _, n := range c.nodes {
		n.EmptyBatch(readLocked(c, &c.index), round)
	}
	return nil
}

func (c *cluster) call(ctx context.Context, name string, request []byte) ([]byte, error) {
	to := c.nodes[name[1]-'1'] // n1 is the first node
	if readLocked(c, &to.down) {
		return nil, errors.New("connection refused")
	}
	if onCall := readLocked(c, &c.onCall); onCall != nil {
		// The request begins with {"op":"NAME", so NAME is the fourth part between quotes.
		if err := onCall(to, strings.Split(string(request), `"`)[3]); err != nil {
			return nil, err
		}
	}
	return to.Handle(ctx, request)
}

// write sets one key on every node, each to its own value.
func (c *cluster) write(values ...string) {
	c.set(func() { c.index++ })
	for i, n := range c.nodes {
		set := engine.Command{Proto: 2, Args: [][]byte{[]byte("SET"), []byte("k"), []byte(values[i])}}
		n.engine.Apply(engine.Stamp{UnixMilli: 1}, []engine.Command{set}, &engine.Replies{})
	}
}

// expectAfter lets d pass. It then checks the number of markers so far, and the states of the nodes
// from n1 on. Each round writes one marker, and a mismatch takes two rounds because it has to be
// confirmed.
func (c *cluster) expectAfter(d time.Duration, markers int, states ...State) {
	c.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if got := len(readLocked(c, &c.seeds)); got != markers {
		c.t.Errorf("%d markers, want %d", got, markers)
	}
	for i, want := range states {
		if got, _ := c.nodes[i].State(); got != want {
			c.t.Errorf("%s is %s, want %s", c.nodes[i].name, got, want)
		}
	}
}

// newVerifiedCluster returns a cluster that has compared its data after its start.
func newVerifiedCluster(t *testing.T, size int) *cluster {
	c := newCluster(t, size, DefaultInterval)
	time.Sleep(10 * time.Second)
	c.set(func() { c.seeds = nil })
	c.expectAfter(0, 0, Consistent, Consistent)
	return c
}

// Without writes there is no comparison. The first write after a long pause is compared at once,
// and the next write only when DefaultInterval has passed.
func TestComparesPeriodicallyUnlessIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newVerifiedCluster(t, 3)
		c.expectAfter(2*time.Hour, 0)
		c.write("a", "a", "a")
		c.expectAfter(2*time.Second, 1, Consistent, Consistent, Consistent)
		c.write("b", "b", "b")
		c.expectAfter(DefaultInterval-10*time.Second, 1)
		c.expectAfter(20*time.Second, 2)
	})
}

// The interval grows with the time that the slowest node needed to hash its data, here 18 s.
func TestLargeDataIsComparedLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newVerifiedCluster(t, 3)
		c.nodes[0].acceptReport(&Report{Index: 100, Nodes: []NodeResult{{WorkSeconds: 1}, {WorkSeconds: 18}}})
		c.expectAfter(59*time.Minute, 0)
		c.expectAfter(2*time.Minute, 1) // 18 s are 0.5 % of an hour
	})
}

func TestSingleNodeAndDisabledComparisonsWriteNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		alone, disabled := newCluster(t, 1, DefaultInterval), newCluster(t, 3, -1)
		alone.write("a")
		disabled.write("a", "a", "b")
		alone.expectAfter(time.Hour, 0, Unverified)
		disabled.expectAfter(0, 0, Unverified, Unverified, Unverified)
		if _, err := disabled.nodes[1].Compare(t.Context()); err != nil {
			t.Fatal(err)
		}
		disabled.expectAfter(0, 2, Consistent, Consistent, Diverged)
	})
}

// A node that has installed a snapshot is unverified until the next comparison. A marker of a past
// or unknown round, as when the log is replayed, does not make the node hash its data.
func TestComparesAfterSnapshotAndIgnoresOldMarkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newVerifiedCluster(t, 3)
		c.nodes[2].Restored()
		c.expectAfter(0, 0, Consistent, Consistent, Unverified)
		c.expectAfter(3*time.Second, 1, Consistent, Consistent, Consistent)
		before := readLocked(c, &c.freezes)
		c.nodes[2].EmptyBatch(7, c.seeds[0])
		c.nodes[2].EmptyBatch(8, 12345)
		if readLocked(c, &c.freezes) != before {
			t.Error("a node hashes its data for a marker that it has not been prepared for")
		}
	})
}

// The leader starts a requested comparison at its next tick, so a node does not repeat its request
// at that tick. Comparisons are disabled here, so the requests of n2 and n3 are never satisfied.
func TestRequestIsRepeatedAfterTwoTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, -1)
		requests := 0
		c.set(func() {
			c.onCall = func(_ *node, op string) error {
				if op == string(opRequest) {
					c.set(func() { requests++ })
				}
				return nil
			}
		})
		for i, want := range []int{2, 2, 4} {
			time.Sleep(longestTick)
			synctest.Wait()
			if got := readLocked(c, &requests); got != want {
				t.Errorf("%d requests after %d ticks, want %d", got, i+1, want)
			}
		}
	})
}

// The data of n3 differs in the first round, and is made equal before the round that would confirm
// the mismatch.
func TestMismatchThatIsNotConfirmedChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newVerifiedCluster(t, 3)
		c.write("a", "a", "b")
		var once sync.Once
		c.set(func() {
			c.onCall = func(_ *node, op string) error {
				if op == string(opCollect) {
					once.Do(func() { c.write("c", "c", "c") })
				}
				return nil
			}
		})
		if report, err := c.nodes[1].Compare(t.Context()); err != nil || report.Outcome != Equal {
			t.Fatalf("Compare = %+v, %v; want the outcome Equal", report, err)
		}
		c.expectAfter(0, 2, Consistent, Consistent, Consistent)
	})
}

// A node that installs a snapshot before the report arrives must ignore it, because the report is
// about its former data.
func TestVerdictAboutReplacedDataIsIgnored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newVerifiedCluster(t, 3)
		c.write("a", "a", "b")
		c.set(func() {
			c.onCall = func(to *node, op string) error {
				if op == string(opAnnounce) && to.name == "n3" {
					to.Restored()
				}
				return nil
			}
		})
		if _, err := c.nodes[0].Compare(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.expectAfter(0, 2, Consistent, Consistent, Unverified)
	})
}

// If a diverged node misses the report, the leader compares again soon.
func TestLostVerdictIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newVerifiedCluster(t, 3)
		c.write("a", "a", "b")
		c.set(func() {
			c.onCall = func(_ *node, op string) error {
				if op == string(opAnnounce) && len(readLocked(c, &c.seeds)) == 2 {
					return errors.New("connection reset")
				}
				return nil
			}
		})
		if _, err := c.nodes[0].Compare(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.expectAfter(3*time.Second, 4, Consistent, Consistent, Diverged)
		if got := c.nodes[0].Status().Last.Nodes[2].Status.State; got != Diverged {
			t.Errorf("the leader knows the node as %s", got)
		}
	})
}

func TestWithoutMajorityNoNodeDiverges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		two, three, oneDown := newVerifiedCluster(t, 2), newVerifiedCluster(t, 3), newVerifiedCluster(t, 3)
		two.write("a", "b")
		three.write("a", "b", "c")
		oneDown.write("a", "b", "b")
		oneDown.set(func() { oneDown.nodes[2].down = true })
		two.expectAfter(time.Hour, 2, Disputed, Disputed)
		three.expectAfter(0, 2, Disputed, Disputed, Disputed)
		oneDown.expectAfter(0, 2, Disputed, Disputed)
		// The node that returns decides, here against the leader.
		oneDown.set(func() { oneDown.nodes[2].down = false })
		oneDown.expectAfter(2*time.Second, 4, Diverged, Consistent, Consistent)
	})
}

func TestReportNamesNodesThatWereNotCompared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newVerifiedCluster(t, 5)
		c.set(func() {
			c.nodes[3].down = true
			c.onCall = func(to *node, _ string) error {
				if to.name == "n5" {
					return ErrUnsupported
				}
				return nil
			}
		})
		report, err := c.nodes[1].Compare(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if report.Outcome != Incomplete || report.Nodes[3].Reason != reasonSilent || report.Nodes[4].Reason != ErrUnsupported.Error() {
			t.Errorf("report = %+v, want Incomplete with reasons for n4 and n5", report)
		}
		a := c.nodes[1].handleRequest(t.Context(), request{Op: opPrepare, Round: 1, HashVersion: keyspace.HashVersion + 1})
		if !strings.Contains(a.Refusal, "hash version") {
			t.Errorf("a node takes part with another algorithm: %+v", a)
		}
	})
}
