package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simdisk"
	"pingd/integration/testkit/simnet"
	"pingd/kv/replica/logstore"
	"pingd/kv/replica/membership"
)

// plan is everything that a seed decides in advance.
type plan struct {
	nodes, spare int // nodes that form the cluster, and nodes that join later
	clients      int
	etcdClients  int           // clients that send transactions to etcd's API; 0 leaves the API off
	length       time.Duration // how long faults are injected
	logStore     string        // the kind of log store
	// This and the next seven fields go into each node's replica.Config.
	electionTimeout        time.Duration
	commitTimeout          time.Duration
	staleBound             time.Duration
	diskSlow               time.Duration
	diskStall              time.Duration
	leaseReads             bool
	snapshotBytes          int64
	minTrailing            uint64
	latency, jitter        time.Duration // network latency
	syncTime, slowSyncTime time.Duration // normal and occasional slow sync time of the disks
	skew                   time.Duration // maximum offset of a clock
	faults                 []fault
	pace                   time.Duration   // mean time between faults
	script                 func(*world)    // if set, runs instead of random faults
	quiet                  []time.Duration // the quiet phases of a long plan; nil for other plans
}

// pick returns one of list.
func pick[T any](rng *rand.Rand, list ...T) T { return list[rng.IntN(len(list))] }

// makePlan draws a plan. A value that is listed several times is that much more likely.
func makePlan(rng *rand.Rand) plan {
	p := plan{
		nodes: pick(rng, 3, 3, 3, 3, 3, 3, 5, 1), clients: 4 + rng.IntN(5),
		length:   time.Duration(2500+rng.IntN(3000)) * time.Millisecond,
		logStore: pick(rng, logstore.WAL, logstore.WAL, logstore.Bolt),

		electionTimeout: pick[time.Duration](rng, 100, 150, 150, 300) * time.Millisecond,
		commitTimeout:   pick[time.Duration](rng, 10, 20, 50) * time.Millisecond,
		staleBound:      pick[time.Duration](rng, 400, 700, 1500) * time.Millisecond,
		diskSlow:        pick[time.Duration](rng, 300, 600, 1000) * time.Millisecond, diskStall: pick[time.Duration](rng, 1500, 3000) * time.Millisecond,
		leaseReads:    rng.IntN(4) == 0,
		snapshotBytes: pick(rng, int64(2<<10), 8<<10, 64<<10, 1<<30),
		minTrailing:   pick(rng, uint64(1), 8, 64, 1024),
		latency:       pick[time.Duration](rng, 0, 100, 500, 3000) * time.Microsecond, jitter: pick[time.Duration](rng, 50, 500, 5000) * time.Microsecond,
		syncTime: pick[time.Duration](rng, 0, 200, 1000, 4000) * time.Microsecond, slowSyncTime: pick[time.Duration](rng, 0, 0, 20, 200) * time.Millisecond,
		skew: pick[time.Duration](rng, 0, 0, 100, 5000) * time.Millisecond,
		pace: pick[time.Duration](rng, 100, 300, 700) * time.Millisecond,
	}
	if p.nodes > 1 && rng.IntN(3) == 0 {
		p.spare = 1
	}
	for _, i := range rng.Perm(len(faults))[:2+rng.IntN(5)] {
		p.faults = append(p.faults, faults[i])
	}
	return p
}

// world is the simulation of one seed.
type world struct {
	seed  uint64
	plan  plan
	net   *simnet.Network
	watch *watcher     // checks every entry that a node applies
	hist  *history     // the operations of the clients
	etcd  *etcdHistory // the operations of the clients of etcd's API
	log   *slog.Logger // nil unless PINGD_TEST_LOG is set
	start time.Time

	mu           sync.Mutex // guards nodes, their processes, and the state of the nemesis
	nodes        []*node
	ending       bool                // shutdown has begun
	procs        sync.WaitGroup      // processes, and calls to them
	incomplete   *node               // may lack acknowledged writes, so no other node may lose its disk
	removing     bool                // a member is being removed
	healthySince time.Time           // when the cluster became healthy
	downUntil    map[*node]time.Time // nodes that stay down until a time
	calmUntil    time.Time           // no new fault begins before this time
	longFaults   []*longFault        // the active long faults
	quietUntil   time.Time           // the end of the last quiet phase
	healedAt     time.Time           // when heal ended all faults
	finals       map[string]int      // final values of the counters
	streams      map[string]finalStream

	machinesMu sync.Mutex // guards the port and the clock skew of every node

	eventsMu sync.Mutex // guards the fields below
	events   []string
	failures []string

	clock atomic.Int64 // counts calls and returns of operations: logical time
}

// randomStream returns a source of random numbers for one part of the world, independent of
// the others.
func randomStream(seed uint64, part string, i int) *rand.Rand {
	h := uint64(14695981039346656037) // FNV-1a
	for _, c := range []byte(part) {
		h = (h ^ uint64(c)) * 1099511628211
	}
	return rand.New(rand.NewPCG(seed, h+uint64(i)))
}

func newWorld(seed uint64, p plan) *world {
	w := &world{seed: seed, plan: p, start: time.Now(), downUntil: map[*node]time.Time{}, streams: map[string]finalStream{}}
	if os.Getenv("PINGD_TEST_LOG") != "" {
		w.log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	w.net = simnet.New(simnet.Config{Rand: randomStream(seed, "network", 0), Latency: w.plan.latency, Jitter: w.plan.jitter})
	w.watch, w.hist = newWatcher(w), &history{w: w}
	w.etcd = newEtcdHistory(w)
	for i := range w.plan.nodes + w.plan.spare {
		n := &node{w: w, name: fmt.Sprintf("n%d", i+1), port: 1}
		n.host = n.name
		n.disk = newDisk(w.plan.logStore, simdisk.Config{Rand: randomStream(seed, "disk", i), SyncTime: w.plan.syncTime, SlowSyncTime: w.plan.slowSyncTime})
		if w.plan.skew > 0 {
			n.skew = time.Duration(randomStream(seed, "skew", i).Int64N(int64(2*w.plan.skew))) - w.plan.skew
		}
		w.nodes = append(w.nodes, n)
		if i >= w.plan.nodes {
			w.downUntil[n] = w.start.Add(w.plan.length / 3) // it joins later
		}
	}
	return w
}

// locked runs f with w.mu held.
func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// joinAddrs returns the join addresses, which are names that discover resolves to each node's
// current address.
func (w *world) joinAddrs() []string {
	var list []string
	for _, n := range w.nodes {
		list = append(list, n.name)
	}
	return list
}

// reconfigure runs change with w.machinesMu held.
func (w *world) reconfigure(change func()) {
	w.machinesMu.Lock()
	defer w.machinesMu.Unlock()
	change()
}

// discover stands in for DNS and for the request that returns a node's bus address.
func (w *world) discover(_ context.Context, name string) (list []membership.Peer, err error) {
	w.machinesMu.Lock()
	defer w.machinesMu.Unlock()
	for _, n := range w.nodes {
		if n.name == name {
			list = append(list, membership.Peer{Bus: n.addr()})
		}
	}
	return list, nil
}

// trace records an event.
func (w *world) trace(format string, args ...any) {
	w.eventsMu.Lock()
	defer w.eventsMu.Unlock()
	w.events = append(w.events, fmt.Sprintf("%9.4fs  %s", time.Since(w.start).Seconds(), fmt.Sprintf(format, args...)))
}

// fail records a failure.
func (w *world) fail(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	w.trace("FAILURE: %s", text)
	w.eventsMu.Lock()
	defer w.eventsMu.Unlock()
	if len(w.failures) < 20 {
		w.failures = append(w.failures, text)
	}
}

// procsUp returns the processes that are up. w.mu is held.
func (w *world) procsUp() []*process {
	var list []*process
	for _, n := range w.nodes {
		if n.proc != nil {
			list = append(list, n.proc)
		}
	}
	return list
}

// process returns a node's process, nil while it is down.
func (w *world) process(n *node) (p *process) {
	w.locked(func() { p = n.proc })
	return p
}

// restartNodes restarts the nodes whose downtime is over, until ctx is done.
func (w *world) restartNodes(ctx context.Context) {
	for testkit.Sleep(ctx, w.nextPause(20*time.Millisecond, quietRestart)) {
		w.locked(func() {
			for _, n := range w.nodes {
				if n.proc == nil && !n.absent && time.Now().After(w.downUntil[n]) {
					if n.removed {
						n.removed = false
						n.disk.wipe()
						w.trace("%s gets an empty disk", n.name)
					}
					n.start()
				}
			}
			w.checkComplete()
		})
	}
}

// checkComplete clears w.incomplete, the node that may lack acknowledged writes, once the cluster
// has been healthy for a while.
func (w *world) checkComplete() {
	if w.incomplete == nil || w.removing || !w.isHealthy() {
		w.healthySince = time.Now()
	} else if time.Since(w.healthySince) > healthyFor {
		w.trace("%s is complete again", w.incomplete.name)
		w.incomplete = nil
	}
}

// healthyFor is how long the cluster must be healthy before a node counts as complete again.
const healthyFor = 400 * time.Millisecond

// run runs the simulation. It must be called in a synctest bubble.
func (w *world) run() {
	w.trace("%s", w.plan)
	w.locked(func() {
		for _, n := range w.nodes[:w.plan.nodes] {
			n.start()
		}
	})
	clientsCtx, stopClients := context.WithCancel(context.Background())
	faultsCtx, stopFaults := context.WithCancel(context.Background())
	restartCtx, stopRestarts := context.WithCancel(context.Background())
	var clients, nemesis, restarter sync.WaitGroup
	restarter.Go(func() { w.restartNodes(restartCtx) })
	for i := range w.plan.clients {
		c := &client{w: w, id: i, rng: randomStream(w.seed, "client", i)}
		clients.Go(func() { c.run(clientsCtx) })
	}
	w.startEtcdClients(clientsCtx, &clients)
	nemesis.Go(func() {
		if w.plan.script != nil {
			w.plan.script(w)
			return
		}
		w.injectFaults(faultsCtx, randomStream(w.seed, "nemesis", 0))
	})
	time.Sleep(w.plan.length)
	stopFaults()
	nemesis.Wait()
	w.heal()
	w.awaitRecovery()
	stopClients()
	clients.Wait()
	w.finishEtcd()
	w.readFinalState()
	stopRestarts()
	restarter.Wait()
	w.shutdown()
}

func (p plan) hasFault(name string) bool {
	return slices.ContainsFunc(p.faults, func(f fault) bool { return f.name == name })
}

func (p plan) String() string {
	var names []string
	for _, f := range p.faults {
		names = append(names, f.name)
	}
	if p.quiet != nil {
		names = append(names, fmt.Sprint("long faults with quiet phases of ", p.quiet))
	}
	return fmt.Sprintf("%d+%d nodes, %d+%d clients, log %s, election %s, commit %s, stale %s, disk slow %s stall %s, lease %t, snapshot %d trailing %d, network %s+%s, sync %s..%s, skew %s, a fault each %s of: %s",
		p.nodes, p.spare, p.clients, p.etcdClients, p.logStore, p.electionTimeout, p.commitTimeout, p.staleBound, p.diskSlow, p.diskStall, p.leaseReads, p.snapshotBytes, p.minTrailing,
		p.latency, p.jitter, p.syncTime, p.slowSyncTime, p.skew, p.pace, strings.Join(names, ", "))
}

// shutdown stops all nodes, and waits for the goroutines of dead processes.
func (w *world) shutdown() {
	w.locked(func() {
		w.ending = true
		for _, p := range w.procsUp() {
			p.stop()
		}
	})
	w.procs.Wait()
}

// report fails t if there was a failure. rerunCommand is the command that repeats the run.
func (w *world) report(t *testing.T, rerunCommand string) {
	t.Helper()
	if len(w.failures) == 0 {
		return
	}
	t.Errorf("seed %d: %s\n%s\nrun it again: %s\nwhat happened here:\n%s",
		w.seed, w.plan, strings.Join(w.failures, "\n"), rerunCommand, strings.Join(w.events, "\n"))
}
