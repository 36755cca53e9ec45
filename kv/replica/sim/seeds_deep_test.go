//go:build deep

package sim

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

var (
	flagSeed   = flag.Uint64("sim.seed", 0, "run only this seed, deterministically")
	flagSeeds  = flag.Uint64("sim.seeds", 0, "run this many seeds, each deterministically in a process of its own")
	flagFrom   = flag.Uint64("sim.from", 1, "the first seed")
	flagFaults = flag.String("sim.faults", "", "use only these faults, separated by commas")
	flagLong   = flag.Bool("sim.long", false, "give every seed faults that last minutes to hours")
	flagTrace  = flag.Bool("sim.trace", false, "print the trace of each seed")
	flagHere   = flag.Bool("sim.here", false, "run the seeds in this process until one fails; the order of events then depends on the scheduler")
)

func init() { runRequestedSeeds = runSeedsOfFlags }

// runSeedsOfFlags runs the seeds that the flags request, and reports whether they request any.
func runSeedsOfFlags(t *testing.T) bool {
	switch {
	case *flagSeed != 0 && *flagHere:
		runInProcess(t, *flagSeed, 1)
	case *flagSeed != 0:
		runDeterministically(t, *flagSeed, 1)
	case *flagSeeds != 0 && *flagHere:
		runInProcess(t, *flagFrom, *flagSeeds)
	case *flagSeeds != 0:
		runDeterministically(t, *flagFrom, *flagSeeds)
	case *flagFrom != 1 || *flagFaults != "" || *flagLong || *flagTrace:
		runInProcess(t, *flagFrom, defaultSeeds)
	default:
		return false
	}
	return true
}

// seedPassed is the line that runInProcess prints after each seed that passes.
const seedPassed = "seed passed\n"

// runInProcess runs count seeds in this process, until one fails.
func runInProcess(t *testing.T, first, count uint64) {
	for seed := first; seed < first+count; seed++ {
		w := runPlan(t, seed, planOfFlags(t, seed))
		rerunCommand := seedCommand(seed)
		if *flagFaults != "" {
			rerunCommand += fmt.Sprintf(" -sim.faults='%s'", *flagFaults)
		}
		if *flagLong {
			rerunCommand += " -sim.long"
		}
		w.report(t, rerunCommand)
		if t.Failed() {
			return
		}
		if *flagTrace {
			fmt.Println(strings.Join(w.events, "\n"))
		}
		fmt.Print(seedPassed)
	}
}

// planOfFlags returns the plan of a seed, as changed by -sim.faults and -sim.long.
func planOfFlags(t *testing.T, seed uint64) plan {
	if *flagFaults == "" && !*flagLong {
		return planOf(seed)
	}
	p := makePlan(randomStream(seed, "plan", 0))
	p.addEtcdClients(seed)
	if *flagFaults != "" {
		p.faults = faultsNamed(t, *flagFaults)
	}
	if *flagLong {
		p.lengthen(randomStream(seed, "long plan", 0))
	}
	return p
}

// faultsNamed returns the faults of a list of names that are separated by commas.
func faultsNamed(t *testing.T, names string) (list []fault) {
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(faults, func(f fault) bool { return f.name == name })
		if i < 0 {
			t.Fatalf("no fault is called %q", name)
		}
		list = append(list, faults[i])
	}
	return list
}

// runDeterministically runs count seeds, each in a process of its own with a deterministic runtime.
func runDeterministically(t *testing.T, first, count uint64) {
	goroot, err := exec.Command("go", "env", "GOROOT").Output()
	must(t, err)
	source := filepath.Join(strings.TrimSpace(string(goroot)), "src")
	edited, err := applyEdits(source, deterministicRuntime)
	must(t, err)
	binary := filepath.Join(t.TempDir(), "sim.test")
	must(t, buildTests(binary, simPackage, writeOverlay(t, source, edited)))

	began := time.Now()
	var started, failed atomic.Uint64
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for n := started.Add(1); n <= count; n = started.Add(1) {
				seed := first + n - 1
				cmd := exec.Command(binary, "-test.run=^TestSeeds$", "-sim.here", fmt.Sprint("-sim.seed=", seed),
					"-sim.faults="+*flagFaults, fmt.Sprint("-sim.long=", *flagLong), fmt.Sprint("-sim.trace=", *flagTrace))
				cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=3GiB", "GODEBUG=asyncpreemptoff=1")
				if out, err := cmd.CombinedOutput(); err != nil {
					failed.Add(1)
					t.Errorf("seed %d: %v\n%s", seed, err, out)
				} else if *flagTrace {
					t.Logf("seed %d:\n%s", seed, out)
				}
			}
		})
	}
	wg.Wait()
	t.Logf("%d seeds in %s, %d failed", count, time.Since(began).Round(time.Second), failed.Load())
}

// deterministicRuntime makes Go's scheduler deterministic: in a bubble, its random choices (select,
// order of maps, math/rand/v2) come from a fixed source (SplitMix64), hashes have a fixed key, and
// goroutines are not preempted by real time. With one processor and no garbage collection, a seed
// then runs the same way each time. Each edit names a file of the Go runtime, a text in it, and the
// replacement.
var deterministicRuntime = []edit{
	{"runtime/rand.go", "	globalRand.state.Init(*seed)\n", "	clear(seed[:])\n	seed[0] = 1\n	globalRand.state.Init(*seed)\n"},
	{"runtime/rand.go", "func rand() uint64 {\n", "func rand() uint64 {\n	if getg().bubble != nil {\n		return exactNext()\n	}\n"},
	{"runtime/rand.go", "func cheaprand() uint32 {\n", "func cheaprand() uint32 {\n	if getg().bubble != nil {\n		return uint32(exactNext() >> 32)\n	}\n"},
	{"runtime/rand.go", "// rand32 is", `var exactState uint64

//go:nosplit
func exactNext() uint64 {
	exactState += 0x9e3779b97f4a7c15
	z := exactState
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// rand32 is`},
	{"runtime/proc.go", "const forcePreemptNS = 10 * 1000 * 1000 // 10ms", "const forcePreemptNS = 1 << 60"},
}

// writeOverlay stores the texts of files that are named relative to root, and returns the flag that
// makes the go command compile these texts instead of the files.
func writeOverlay(t *testing.T, root string, texts map[string]string) string {
	root, err := filepath.Abs(root)
	must(t, err)
	dir, replace := t.TempDir(), map[string]string{}
	for file, text := range texts {
		copied := filepath.Join(dir, strings.ReplaceAll(file, "/", "_"))
		must(t, os.WriteFile(copied, []byte(text), 0o600))
		replace[filepath.Join(root, file)] = copied
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	must(t, err)
	list := filepath.Join(dir, "overlay.json")
	must(t, os.WriteFile(list, b, 0o600))
	return "-overlay=" + list
}

// simPackage is the directory of this package in the module.
const simPackage = "kv/replica/sim"

// buildTests builds the test binary of a package of the module. Only the simulation needs build tags, for
// its flags; other packages get the tests of the first tier.
func buildTests(binary, pkg, overlay string) error {
	args := []string{"test", "-c", "-vet=off", "-ldflags=-w", "-o", binary, overlay}
	if pkg == simPackage {
		args = append(args, "-tags=e2e,deep")
	}
	cmd := exec.Command("go", append(args, "./"+pkg)...)
	cmd.Dir = moduleRoot
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the tests of %s: %w\n%s", pkg, err, out)
	}
	return nil
}
