//go:build e2e

package drills

import (
	"context"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

var (
	binaryFlag  = flag.String("drills.binary", "", "absolute path of the pingd to test, in place of a build of this source")
	sitesFlag   = flag.Int("drills.sites", testkit.Cases(2, 1), "number of clusters that run drills at the same time")
	holdFlag    = flag.Duration("drills.hold", time.Duration(testkit.Cases(1500, 12000))*time.Millisecond, "how long a fault lasts at least")
	detailsFlag = flag.Bool("drills.details", false, "log the affected requests and the logs of all services for drills that pass, too")
)

// TestDrills injects each fault into each position of a cluster under load, and checks what the
// clients see. A position says whether the failing machine leads the stores and whether it holds
// the virtual address. A site is a cluster of three machines with a fourth for the clients, and
// runs one drill at a time.
func TestDrills(t *testing.T) {
	binary := *binaryFlag
	if binary == "" {
		var err error
		binary, err = procs.Build(t.Context(), t.TempDir(), "cmd/pingd")
		must(t, err)
	}
	raisePriority(t)
	idleSites := make(chan *site, *sitesFlag)
	for range *sitesFlag {
		idleSites <- startSite(t, binary)
	}

	var drills []*drill
	for _, f := range faults {
		for _, p := range slices.Concat(positions, f.extraPositions) {
			drills = append(drills, &drill{fault: f, position: p})
		}
	}
	// t.Parallel would limit the drills to the number of CPUs, but they mostly wait.
	var running sync.WaitGroup
	for _, d := range drills {
		d.site = <-idleSites
		if d.site.broken {
			t.Errorf("a cluster has not recovered, so %s/%s and all later drills were not run", d.fault.name, d.position.name)
			break
		}
		running.Go(func() {
			defer func() { idleSites <- d.site }()
			t.Run(d.fault.name+"/"+d.position.name, d.run)
		})
	}
	running.Wait()

	table := []string{tableHeader}
	for _, d := range drills {
		if d.summary.requests > 0 {
			table = append(table, d.summary.tableRow(d.fault.name, d.position.name))
		}
	}
	fmt.Println(strings.Join(table, "\n"))
}

// raisePriority lets this process and the machines that it starts run before other tests. Real machines
// do not share their CPUs with a compiler, and the drills need little CPU time.
func raisePriority(t *testing.T) {
	threads, err := os.ReadDir("/proc/self/task")
	must(t, err)
	for _, thread := range threads {
		id, err := strconv.Atoi(thread.Name())
		must(t, err)
		if err := syscall.Setpriority(syscall.PRIO_PROCESS, id, -10); err != nil {
			t.Logf("thread %d keeps its priority: %v", id, err)
		}
	}
}

// drill is one fault on one machine, and what was observed.
type drill struct {
	fault    fault
	position position
	site     *site

	t         *testing.T
	ctx       context.Context // is cancelled when the drill ends
	target    *node           // the machine that fails
	survivors []*node
	load      *load

	injected, repaired time.Time
	requests           []request
	summary            summary
	slowRequestErr     error    // the result of a request between the survivors that spans the fault
	rivalHolders       []string // hardware addresses that answered the same ARP request
}

func (d *drill) run(t *testing.T) {
	d.t, d.ctx = t, testkit.Context(t)
	if deadline, ok := t.Deadline(); ok { // to report what the drill waited for before -timeout ends the process
		var cancel context.CancelFunc
		d.ctx, cancel = context.WithDeadline(d.ctx, deadline.Add(-5*time.Second))
		defer cancel()
	}
	d.site.broken = true // until the site has recovered from this drill
	defer d.logOnFailure(d.site.logSizes())
	must(t, d.site.awaitRecovery(d.ctx))
	stopWatching := d.watchHolders()
	defer stopWatching()

	finishSlowRequest := d.prepare()
	d.injected = time.Now()
	must(t, d.fault.inject(d.ctx, d.target))
	d.hold()
	d.slowRequestErr = finishSlowRequest()

	d.repaired = time.Now()
	must(t, d.fault.repair(d.ctx, d.target))
	must(t, d.site.awaitRecovery(d.ctx))
	must(t, d.load.awaitService(d.ctx, time.Now()))
	var err error
	d.requests, err = d.load.finish(d.ctx)
	must(t, err)
	stopWatching()
	d.site.broken = false

	d.summary = d.summarize()
	t.Log(d.summary)
	for _, check := range checks {
		check(d)
	}
}

// prepare chooses the target and starts the load and the slow request. If the roles move on their
// own meanwhile, as they may on a busy host, it chooses again.
func (d *drill) prepare() (finishSlowRequest func() error) {
	for {
		var err error
		d.target, err = d.position.arrange(d.ctx, d.site)
		must(d.t, err)
		d.survivors = d.site.others(d.target)
		d.load = startLoad(d.ctx, slices.Concat(d.httpClients(), d.redisClients()))
		d.t.Cleanup(d.load.close)
		finishSlowRequest, err = d.startSlowRequest()
		must(d.t, err)
		must(d.t, d.load.awaitService(d.ctx, time.Now()))
		if current, err := d.site.readRoles(d.ctx, d.target); err == nil && d.position.find(d.site, current) == d.target {
			return finishSlowRequest
		}
		d.load.close()
		_ = finishSlowRequest() // there was no fault to test it with
	}
}

// hold keeps the fault until the cluster has reacted and serves all clients without the target.
func (d *drill) hold() {
	holdUntil := d.injected.Add(*holdFlag)
	testkit.Sleep(d.ctx, time.Until(holdUntil))
	if d.fault.noticed != nil {
		must(d.t, await(d.ctx, func(ctx context.Context) error {
			current, err := d.site.readRoles(ctx, d.survivors[0])
			if err != nil {
				return err
			}
			return d.fault.noticed(d.target, current)
		}))
	}
	must(d.t, d.load.awaitService(d.ctx, time.Now()))
}

// watchHolders sends ARP requests for the virtual address until stop is called, and records the
// first request that several machines answer.
func (d *drill) watchHolders() (stop func()) {
	var neighbours *procs.Neighbours
	must(d.t, d.site.client.InNetwork(func() (err error) {
		neighbours, err = procs.OpenNeighbours("eth0")
		return err
	}))
	ctx, cancel := context.WithCancel(d.ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer neighbours.Close()
		for ctx.Err() == nil {
			if holders := neighbours.Ask(netip.MustParseAddr(virtualIP), 50*time.Millisecond); len(holders) > 1 {
				d.rivalHolders = holders
				return
			}
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// logSizes returns the current size of each service's log.
func (s *site) logSizes() map[*procs.Process]int64 {
	sizes := map[*procs.Process]int64{}
	for _, n := range s.nodes {
		for _, service := range n.services {
			if info, err := os.Stat(service.LogPath()); err == nil {
				sizes[service] = info.Size()
			}
		}
	}
	return sizes
}

// logOnFailure logs the affected requests, and what the services have logged since their logs had the given sizes.
func (d *drill) logOnFailure(sizes map[*procs.Process]int64) {
	if !d.t.Failed() && !*detailsFlag {
		return
	}
	if d.requests != nil {
		d.t.Log(d.describeAffected())
	}
	for _, n := range d.site.nodes {
		for _, service := range n.services {
			if log, err := os.ReadFile(service.LogPath()); err == nil {
				d.t.Logf("log of %s:\n%s", service.Name(), log[sizes[service]:])
			}
		}
	}
}
