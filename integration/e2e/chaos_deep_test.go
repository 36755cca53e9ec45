//go:build deep

package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// Whatever happens to the nodes of a cluster, its clients must see a linearizable store: no
// acknowledged write lost, no stale read. Three stores are killed, paused, stopped, wiped and
// cut off from one another under load. PINGD_CHAOS=10m runs it for longer than a minute; each half minute has
// new stores and the next seed, starting with PINGD_CHAOS_SEED or a random one.
func TestChaos(t *testing.T) {
	whole, err := time.ParseDuration(cmp.Or(os.Getenv("PINGD_CHAOS"), "1m"))
	if err != nil {
		t.Fatal(err)
	}
	seed := uint64(time.Now().UnixNano())
	if s := os.Getenv("PINGD_CHAOS_SEED"); s != "" {
		if _, err := fmt.Sscan(s, &seed); err != nil {
			t.Fatal(err)
		}
	}
	for began := time.Now(); time.Since(began) < whole && !t.Failed(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runChaos(t, seed, min(whole, 30*time.Second)) })
	}
}

func runChaos(t *testing.T, seed uint64, length time.Duration) {
	rng := rand.New(rand.NewPCG(seed, 0))
	net := procs.NewNetwork(t, 3)
	args := []string{
		"--insecure", "--log-store=" + []string{"wal", "bolt"}[rng.IntN(2)],
		fmt.Sprintf("--election-timeout=%dms", 100+100*rng.IntN(3)),
	}
	if rng.IntN(3) == 0 {
		args = append(args, "--store-lease-reads")
	}
	lab := procs.ForTest(t)
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingd(t), Stores: 3, Hosts: net.Hosts, StoreArgs: args})
	if err != nil {
		t.Fatal(err)
	}
	c := newChaos(t, cluster.Stores)
	var clients sync.WaitGroup
	t.Cleanup(func() { c.stop.Store(true); clients.Wait() })
	for i := range 10 {
		v := &chaosClient{chaos: c, id: i, rng: rand.New(rand.NewPCG(seed, uint64(i+1)))}
		clients.Go(v.run)
	}
	n := &nemesis{t: t, cluster: cluster, net: net, lab: lab, rng: rng}
	n.run(length)
	if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	n.whole(c)
	c.stop.Store(true)
	clients.Wait()
	t.Logf("%v\n%s", args, strings.Join(n.log, "\n"))
	c.check()
	for _, s := range cluster.Stores {
		if tail := s.Tail(10000); strings.Contains(tail, "panic:") || strings.Contains(tail, "fatal error:") {
			t.Errorf("%s crashed:\n%s", s.Name(), tail)
		}
	}
}

// check checks all histories.
func (c *chaos) check() {
	c.t.Helper()
	ask := func(cmd ...string) (r respclient.Reply) {
		c.t.Helper()
		testkit.Await(c.t, func(ctx context.Context) (err error) {
			r, err = respclient.Ask(ctx, c.stores[0].Redis, cmd...)
			return err
		})
		return r
	}
	bad := func(what string, err error) {
		c.t.Helper()
		if err != nil {
			c.t.Errorf("%s: %v", what, err)
		}
	}
	const (
		staleBound    = 5 * time.Second
		expiresWithin = 2 * time.Second // a key expires with the next entry of the log
	)
	for i, h := range c.counters {
		bad("counter", h.Check(ask("INCRBY", fmt.Sprintf("n%d", i), "0").Int, staleBound))
		a, u, r := h.Outcomes()
		c.t.Logf("counter: %d answers, %d INCRs unknown, %d refused", a, u, r)
	}
	bad("tickets", c.tickets.Check(ask("INCRBY", "tickets", "0").Int, 0))
	list := strings.FieldsFunc(ask("GET", "list").Text, func(r rune) bool { return r == ';' })
	bad("list", c.pushed.Check(list))
	c.mu.Lock()
	defer c.mu.Unlock()
	keys := slices.Concat(c.expired, c.expiring)
	for _, k := range keys {
		bad("expiring key "+k.name, k.Check(20*time.Millisecond, expiresWithin))
	}
	ops, undecided := 0, 0
	for key, h := range c.registers {
		ops += h.Len()
		ok, decided := h.Check(20 * time.Second)
		if !decided {
			undecided++
		}
		if !ok {
			c.t.Errorf("register %s: no order explains\n%s", key, strings.Join(h.Ops(), "\n"))
		}
	}
	answered, unknown, refused := c.pushed.Outcomes()
	tickets, _, _ := c.tickets.Outcomes()
	c.t.Logf("%d operations on %d registers (%d undecided), %d tickets, %d pushes (%d unknown, %d refused), %d moves, %d audits, %d expiring keys",
		ops, len(c.registers), undecided, tickets, answered, unknown, refused, c.moved.Load(), c.audits.Load(), len(keys))
}

// nemesis injects faults, one or two at a time.
type nemesis struct {
	t       *testing.T
	cluster *procs.Cluster
	net     *procs.Network
	lab     *procs.Lab
	rng     *rand.Rand
	start   time.Time
	log     []string
}

// run injects faults for a while and then ends them all.
func (n *nemesis) run(length time.Duration) {
	n.t.Helper()
	n.start = time.Now()
	n.wait(500 * time.Millisecond)
	for time.Since(n.start) < length {
		n.injectFault()
		if n.rng.IntN(2) == 0 {
			n.wait(400 * time.Millisecond)
			n.injectFault()
		}
		n.wait(2500 * time.Millisecond)
		if n.rng.IntN(3) > 0 {
			n.endFaults()
			n.wait(1500 * time.Millisecond)
		}
		if n.rng.IntN(8) == 0 {
			n.wipe()
		}
	}
	n.endFaults()
}

// wait waits for a random time up to d.
func (n *nemesis) wait(d time.Duration) { <-time.After(time.Duration(n.rng.Int64N(int64(d)))) }

func (n *nemesis) note(format string, args ...any) {
	n.log = append(n.log, fmt.Sprintf("%10s %s", time.Since(n.start).Round(time.Millisecond), fmt.Sprintf(format, args...)))
}

// try fails the test on an error, except if a process had already ended.
func (n *nemesis) try(err error) {
	n.t.Helper()
	if err != nil && !errors.Is(err, procs.ErrNotRunning) {
		n.t.Fatal(err)
	}
}

// victim returns the index of a random store, more often that of the leader.
func (n *nemesis) victim() int {
	if n.rng.IntN(2) == 0 {
		ctx, cancel := context.WithTimeout(n.t.Context(), time.Second)
		defer cancel()
		if leader, err := n.cluster.Leader(ctx); err == nil {
			return slices.Index(n.cluster.Stores, leader)
		}
	}
	return n.rng.IntN(len(n.cluster.Stores))
}

func (n *nemesis) injectFault() {
	i := n.victim()
	v, other := n.cluster.Stores[i], (i+1+n.rng.IntN(2))%3
	switch n.rng.IntN(10) {
	case 0, 1:
		n.note("kill %s", v.Name())
		n.try(v.Kill())
	case 2:
		n.note("kill all")
		for _, s := range n.cluster.Stores {
			n.try(s.Kill())
		}
		n.endFaults()
	case 3, 4:
		n.note("pause %s", v.Name())
		n.try(v.Pause())
	case 5:
		n.note("stop %s", v.Name())
		n.try(v.BeginTerminate())
	case 6:
		n.note("hand over, by %s", v.Name())
		ctx, cancel := context.WithTimeout(n.t.Context(), 2*time.Second)
		defer cancel()
		_, _ = respclient.Ask(ctx, v.Redis, "PINGD", "TRANSFER") // it may be unable to
	case 7:
		n.note("isolate %s", v.Name())
		n.try(n.net.Isolate(i))
	case 8:
		n.note("cut from %s to %d", v.Name(), other+1)
		n.try(n.net.Cut(i, other))
	case 9:
		n.note("cut from %d to %s", other+1, v.Name())
		n.try(n.net.Cut(other, i))
	}
}

// endFaults ends all faults.
func (n *nemesis) endFaults() {
	n.note("end all faults")
	n.try(n.net.Heal())
	for _, s := range n.cluster.Stores {
		if s.Running() {
			n.try(s.Resume()) // it may also be stopping
			continue
		}
		n.try(s.Restart(n.t.Context()))
	}
}

// wipe deletes the data of one store while all others have theirs.
func (n *nemesis) wipe() {
	n.endFaults()
	ctx, cancel := context.WithTimeout(n.t.Context(), 10*time.Second)
	defer cancel()
	if _, err := n.cluster.WaitHealthy(ctx); err != nil {
		return // a store was stopping
	}
	v := n.cluster.Stores[n.victim()]
	n.note("wipe %s", v.Name())
	n.try(v.Kill())
	dir, err := n.lab.Dir(v.Name())
	n.try(err)
	n.try(os.RemoveAll(dir))
	_, err = n.lab.Dir(v.Name())
	n.try(err)
	n.try(v.Restart(n.t.Context()))
	if _, err := n.cluster.WaitHealthy(testkit.Context(n.t)); err != nil {
		n.t.Fatalf("after %v: %v", n.log, err)
	}
}

// whole waits until the cluster has recovered and clients are answered. It starts stores that
// an earlier SIGTERM ends only now.
func (n *nemesis) whole(c *chaos) {
	n.t.Helper()
	before := c.counters[0].Answers()
	testkit.Await(n.t, func(ctx context.Context) error {
		for _, s := range n.cluster.Stores {
			if !s.Running() {
				n.try(s.Restart(ctx))
			}
		}
		if got := c.counters[0].Answers(); got < before+20 {
			return fmt.Errorf("%d further answers", got-before)
		}
		_, err := n.cluster.Leader(ctx)
		return err
	})
	if _, err := n.cluster.WaitHealthy(testkit.Context(n.t)); err != nil {
		n.t.Fatal(err)
	}
}
