//go:debug randseednop=0

package sim

import (
	"fmt"
	oldrand "math/rand"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

// gcPercent saves CPU time: a simulation allocates much and keeps little.
const gcPercent = 400

func TestMain(m *testing.M) {
	if !testkit.E2E {
		// In fake time, few goroutines are runnable at once. A second CPU doubles the CPU time, and saves no time.
		runtime.GOMAXPROCS(1)
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	goleak.VerifyTestMain(m)
}

// defaultSeeds is the number of seeds that TestSeeds runs, starting with seed 1.
var defaultSeeds = uint64(testkit.Cases(6, 240))

// runRequestedSeeds runs the seeds that flags request, and reports whether there were any. The flags exist
// only with the build tag deep.
var runRequestedSeeds = func(*testing.T) bool { return false }

// TestSeeds simulates one cluster for each seed, with the faults that the seed decides, and checks
// what its clients saw.
func TestSeeds(t *testing.T) {
	if !runRequestedSeeds(t) {
		runSeeds(t, 1, defaultSeeds)
	}
}

// runSeeds runs count consecutive seeds. With -short, it leaves out the seeds with long faults.
func runSeeds(t *testing.T, first, count uint64) {
	for seed := first; seed < first+count; seed++ {
		if p := planOf(seed); p.quiet == nil || !testing.Short() { // only long plans have quiet phases
			runPlan(t, seed, p).report(t, seedCommand(seed))
		}
	}
}

// planOf returns the plan that a seed decides.
func planOf(seed uint64) plan {
	p := makePlan(randomStream(seed, "plan", 0))
	p.addEtcdClients(seed)
	if seed%longPlanEvery == 0 {
		p.lengthen(randomStream(seed, "long plan", 0))
	}
	return p
}

// seedCommand returns the command that runs a seed again, deterministically.
func seedCommand(seed uint64) string {
	return fmt.Sprintf("go test -tags e2e,deep ./kv/replica/sim -run '^TestSeeds$' -sim.trace -sim.seed=%d", seed)
}

// scenarioCommand returns the command that runs the current test again. It repeats the test, because the
// order of simultaneous events differs between runs.
func scenarioCommand(t *testing.T) string {
	return fmt.Sprintf("go test ./kv/replica/sim -run '^%s$' -count=20", regexp.QuoteMeta(t.Name()))
}

// runScenario runs a plan with a script in place of random faults, and reports failures.
func runScenario(t *testing.T, seed uint64, p plan, script func(*world)) {
	t.Helper()
	p.script = script
	runPlan(t, seed, p).report(t, scenarioCommand(t))
}

// runPlan runs a plan and checks the history. The world that it returns holds the failures.
func runPlan(t *testing.T, seed uint64, p plan) *world {
	t.Helper()
	w := simulate(t, seed, p, (*world).run)
	debug.SetGCPercent(gcPercent) // a deterministic run starts without garbage collection
	w.check()
	return w
}

// simulate creates a world in fake time and passes it to run, which must end all goroutines of the world.
// Unlike testkit.Simulate, it records remaining goroutines as a failure of the world, so that the report has
// the seed and the trace.
func simulate(t *testing.T, seed uint64, p plan, run func(*world)) (w *world) {
	t.Helper()
	cryptotest.SetGlobalRandom(t, seed)
	//lint:ignore SA1019 Raft draws its timeouts from this source.
	oldrand.Seed(int64(seed))
	defer testkit.Watchdog(fmt.Sprintf("seed %d of %s", seed, t.Name()))()
	defer func() {
		if r := recover(); r != nil {
			if !strings.HasPrefix(fmt.Sprint(r), "deadlock: main bubble goroutine has exited") {
				panic(r)
			}
			w.fail("remaining goroutines:\n%s", newLeakedStacks())
		}
	}()
	synctest.Test(t, func(*testing.T) {
		w = newWorld(seed, p)
		run(w)
	})
	return w
}

// reportedLeaks holds the IDs of goroutines that earlier seeds left behind.
var reportedLeaks = map[string]bool{}

// newLeakedStacks returns the stacks of the goroutines in synctest bubbles that it has not returned before.
func newLeakedStacks() (stacks string) {
	buf := make([]byte, 4<<20)
	for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
		header, _, _ := strings.Cut(stack, "\n")
		if id := strings.Fields(header)[1]; strings.Contains(header, "synctest bubble") && !reportedLeaks[id] {
			reportedLeaks[id] = true
			stacks += stack + "\n\n"
		}
	}
	return stacks
}
