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

// Clients see a linearizable store whatever happens to its nodes: no acknowledged write is lost and
// no read is stale. Under load, three stores are killed, paused, stopped, wiped and partitioned.
//
// The test runs for a minute unless PINGD_CHAOS sets another duration, such as 10m. Every half
// minute it starts new stores with the next seed. The first seed is PINGD_CHAOS_SEED, or random.
func TestChaos(t *testing.T) {
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("PINGD_CHAOS"), "1m"))
	if err != nil {
		t.Fatal(err)
	}
	seed := uint64(time.Now().UnixNano())
	if s := os.Getenv("PINGD_CHAOS_SEED"); s != "" {
		if _, err := fmt.Sscan(s, &seed); err != nil {
			t.Fatal(err)
		}
	}
	for began := time.Now(); time.Since(began) < duration && !t.Failed(); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runChaos(t, seed, min(duration, 30*time.Second)) })
	}
}

// runChaos starts three stores with random settings, injects faults for the given time while ten
// clients send random commands, and checks what the clients observed.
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
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3, Hosts: net.Hosts, StoreArgs: args})
	if err != nil {
		t.Fatal(err)
	}
	c := newChaos(t, cluster.Stores)
	var clients sync.WaitGroup
	t.Cleanup(func() { c.stop.Store(true); clients.Wait() })
	for i := range 10 {
		client := &chaosClient{chaos: c, id: i, rng: rand.New(rand.NewPCG(seed, uint64(i+1)))}
		clients.Go(client.run)
	}
	n := &nemesis{t: t, cluster: cluster, net: net, lab: lab, rng: rng}
	n.run(length)
	if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	n.awaitRecovery(c)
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

// check verifies the histories that the clients have recorded (see chaosClient): counters, tickets
// (a counter that is incremented with ONCE), an append-only list, expiring keys and registers (keys
// that are set, read, deleted and swapped). INCRBY 0 reads a final value through the log.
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
	report := func(what string, err error) {
		c.t.Helper()
		if err != nil {
			c.t.Errorf("%s: %v", what, err)
		}
	}
	const (
		staleBound    = 5 * time.Second // how old a READONLY read may be
		expiresWithin = 2 * time.Second // a key expires with the next entry of the log
	)
	for i, h := range c.counters {
		report("counter", h.Check(ask("INCRBY", fmt.Sprintf("n%d", i), "0").Int, staleBound))
		replied, unknown, refused := h.Outcomes()
		c.t.Logf("counter: %d replies, %d INCRs unknown, %d refused", replied, unknown, refused)
	}
	report("tickets", c.tickets.Check(ask("INCRBY", "tickets", "0").Int, 0 /* no stale reads */))
	list := strings.FieldsFunc(ask("GET", "list").Text, func(r rune) bool { return r == ';' })
	report("list", c.pushed.Check(list))
	c.mu.Lock()
	defer c.mu.Unlock()
	keys := slices.Concat(c.expired, c.expiring)
	for _, k := range keys {
		report("expiring key "+k.name, k.Check(20*time.Millisecond /* clock difference */, expiresWithin))
	}
	ops, undecided := 0, 0
	for key, h := range c.registers {
		ops += h.Len()
		ok, decided := h.Check(20 * time.Second)
		if !decided {
			undecided++
		}
		if !ok {
			c.t.Errorf("register %s: no linearization explains\n%s", key, strings.Join(h.Ops(), "\n"))
		}
	}
	answered, unknown, refused := c.pushed.Outcomes()
	tickets, _, _ := c.tickets.Outcomes()
	c.t.Logf("%d operations on %d registers (%d undecided), %d tickets, %d pushes (%d unknown, %d refused), %d moves, %d audits, %d expiring keys",
		ops, len(c.registers), undecided, tickets, answered, unknown, refused, c.transfers.Load(), c.audits.Load(), len(keys))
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
	n.sleepUpTo(500 * time.Millisecond)
	for time.Since(n.start) < length {
		n.injectFault()
		if n.rng.IntN(2) == 0 {
			n.sleepUpTo(400 * time.Millisecond)
			n.injectFault()
		}
		n.sleepUpTo(2500 * time.Millisecond)
		if n.rng.IntN(3) > 0 {
			n.endFaults()
			n.sleepUpTo(1500 * time.Millisecond)
		}
		if n.rng.IntN(8) == 0 {
			n.wipe()
		}
	}
	n.endFaults()
}

// sleepUpTo sleeps for a random time of at most d.
func (n *nemesis) sleepUpTo(d time.Duration) { <-time.After(time.Duration(n.rng.Int64N(int64(d)))) }

func (n *nemesis) record(format string, args ...any) {
	n.log = append(n.log, fmt.Sprintf("%10s %s", time.Since(n.start).Round(time.Millisecond), fmt.Sprintf(format, args...)))
}

// check fails the test on an error, unless the error says that a process had already exited.
func (n *nemesis) check(err error) {
	n.t.Helper()
	if err != nil && !errors.Is(err, procs.ErrNotRunning) {
		n.t.Fatal(err)
	}
}

// pickVictim returns the index of a random store, with a bias toward the leader.
func (n *nemesis) pickVictim() int {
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
	i := n.pickVictim()
	victim, other := n.cluster.Stores[i], (i+1+n.rng.IntN(2))%3 // other is the index of a different store
	switch n.rng.IntN(10) {
	case 0, 1:
		n.record("kill %s", victim.Name())
		n.check(victim.Kill())
	case 2:
		n.record("kill all")
		for _, s := range n.cluster.Stores {
			n.check(s.Kill())
		}
		n.endFaults()
	case 3, 4:
		n.record("pause %s", victim.Name())
		n.check(victim.Pause())
	case 5:
		n.record("stop %s", victim.Name())
		n.check(victim.BeginTerminate())
	case 6:
		n.record("leadership transfer by %s", victim.Name())
		ctx, cancel := context.WithTimeout(n.t.Context(), 2*time.Second)
		defer cancel()
		_, _ = respclient.Ask(ctx, victim.Redis, "PINGD", "TRANSFER") // failure is expected during faults
	case 7:
		n.record("isolate %s", victim.Name())
		n.check(n.net.Isolate(i))
	case 8:
		n.record("cut from %s to %d", victim.Name(), other+1)
		n.check(n.net.Cut(i, other))
	case 9:
		n.record("cut from %d to %s", other+1, victim.Name())
		n.check(n.net.Cut(other, i))
	}
}

// endFaults heals the network, and resumes or restarts all stores.
func (n *nemesis) endFaults() {
	n.record("end all faults")
	n.check(n.net.Heal())
	for _, s := range n.cluster.Stores {
		if s.Running() {
			n.check(s.Resume()) // it may also be stopping
			continue
		}
		n.check(s.Restart(n.t.Context()))
	}
}

// wipe deletes the data of one store, but only while the cluster is healthy.
func (n *nemesis) wipe() {
	n.endFaults()
	ctx, cancel := context.WithTimeout(n.t.Context(), 10*time.Second)
	defer cancel()
	if _, err := n.cluster.WaitHealthy(ctx); err != nil {
		return // a store was stopping
	}
	victim := n.cluster.Stores[n.pickVictim()]
	n.record("wipe %s", victim.Name())
	n.check(victim.Kill())
	dir, err := n.lab.Dir(victim.Name())
	n.check(err)
	n.check(os.RemoveAll(dir))
	_, err = n.lab.Dir(victim.Name())
	n.check(err)
	n.check(victim.Restart(n.t.Context()))
	if _, err := n.cluster.WaitHealthy(testkit.Context(n.t)); err != nil {
		n.t.Fatalf("after %v: %v", n.log, err)
	}
}

// awaitRecovery waits until the cluster is healthy and clients receive replies. It restarts stores
// that exit only now because of an earlier SIGTERM.
func (n *nemesis) awaitRecovery(c *chaos) {
	n.t.Helper()
	before := c.counters[0].Answers()
	testkit.Await(n.t, func(ctx context.Context) error {
		for _, s := range n.cluster.Stores {
			if !s.Running() {
				n.check(s.Restart(ctx))
			}
		}
		if got := c.counters[0].Answers(); got < before+20 {
			return fmt.Errorf("only %d more replies", got-before)
		}
		_, err := n.cluster.Leader(ctx)
		return err
	})
	if _, err := n.cluster.WaitHealthy(testkit.Context(n.t)); err != nil {
		n.t.Fatal(err)
	}
}
