//go:build e2e

package drills

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// The promised durations, which testkit.CheckDuration enforces with the build tag deep.
const (
	promisedSlowest = 2 * time.Second         // for any request, including its retries
	promisedNormal  = 1500 * time.Millisecond // from the fault until no request fails or is late
)

// hangLimit is enforced in every tier. It is far above the promise, and below the timeouts that end a
// request to a silent machine if pingd does not notice the loss.
const hangLimit = 10 * time.Second

// checks evaluate a drill after the site has recovered and the load has stopped. A drill is one
// fault on one machine (d.target), with the requests that clients sent meanwhile. A ledger holds
// the numbers that clients received when they incremented one key.
var checks = []func(*drill){
	(*drill).checkFailures,
	(*drill).checkDurations,
	(*drill).checkSlowRequest,
	(*drill).checkLedgers,
	(*drill).checkOrders,
	(*drill).checkSingleHolder,
	(*drill).checkNoRebuild,
	(*drill).checkServicesRun,
}

// reportOutage fails the drill, unless the host of the test stalled a surviving machine at the given
// time. pingd cannot distinguish such a stall from a second fault, and promises nothing for two faults.
func (d *drill) reportOutage(when interval, format string, args ...any) {
	d.t.Helper()
	if !testkit.Deep && d.summary.stalledDuring(when) {
		d.t.Logf("tolerated, because surviving machines were stalled: "+format, args...)
		return
	}
	d.t.Errorf(format, args...)
}

func (d *drill) checkFailures() {
	for _, r := range d.requests {
		if r.client.kind == retryable && r.err != nil {
			d.reportOutage(interval{r.began, r.ended}, "a retryable request failed: %s", d.describe(r))
		}
	}
}

func (d *drill) checkDurations() {
	// Under random loss, TCP's backoff exceeds any limit once in a while.
	if !d.fault.delaysPackets && d.summary.slowest > hangLimit+d.summary.stalled {
		d.t.Errorf("a request hung for %s", d.summary.slowest)
	}
	testkit.CheckDuration(d.t, "slowest request", d.summary.slowest, promisedSlowest)
	testkit.CheckDuration(d.t, "time until service is normal", d.summary.normalAfter, promisedNormal)
}

func (d *drill) checkSlowRequest() {
	if d.slowRequestErr != nil {
		d.reportOutage(interval{d.requests[0].began, d.repaired}, "the slow request between the surviving machines was cut off: %v", d.slowRequestErr)
	}
}

// checkLedgers checks that no number was returned twice and that the store has all acknowledged
// increments.
func (d *drill) checkLedgers() {
	for _, l := range []*ledger{d.site.visits, d.site.writes} {
		var final int64
		must(d.t, await(d.ctx, func(ctx context.Context) error {
			reply, err := d.site.askStore(ctx, d.target, "GET", l.key)
			if err == nil {
				final, err = strconv.ParseInt(reply.Text, 10, 64)
			}
			return err
		}))
		if account := l.account(final); account.Lost > 0 || account.Acked == 0 {
			d.t.Errorf("acknowledged increments of %s were lost: %+v", l.key, account)
		}
	}
}

// checkOrders checks that the application executed each successful POST once, and no POST twice.
func (d *drill) checkOrders() {
	orders, err := os.ReadFile(filepath.Join(d.site.shopDir, "orders"))
	must(d.t, err)
	executions := map[string]int{}
	for id := range strings.FieldsSeq(string(orders)) {
		executions[id]++
	}
	for _, r := range d.requests {
		n := executions[r.id]
		succeededButMissing := n == 0 && r.err == nil
		if r.client.kind == unretryable && (n > 1 || succeededButMissing) {
			d.t.Errorf("executed %d times: %s", n, d.describe(r))
		}
	}
}

func (d *drill) checkSingleHolder() {
	if len(d.rivalHolders) > 0 {
		d.t.Errorf("several machines answered one ARP request for the virtual address: %v", d.rivalHolders)
	}
}

func (d *drill) checkNoRebuild() {
	for _, n := range d.site.nodes {
		if traces, _ := filepath.Glob(n.Path(procs.DataDir + "/diverge*")); len(traces) > 0 { // the pattern is valid
			d.t.Errorf("the data of %s differed from the data of the other stores: %v", n.Name, traces)
		}
	}
}

func (d *drill) checkServicesRun() {
	for _, n := range d.site.nodes {
		for _, service := range n.services {
			if !service.Running() {
				d.t.Errorf("%s has exited with status %d", service.Name(), service.ExitCode())
			}
		}
	}
}
