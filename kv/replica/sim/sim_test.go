//go:debug randseednop=0

package sim

import (
	"flag"
	"fmt"
	oldrand "math/rand"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

var (
	flagSeed  = flag.Uint64("sim.seed", 0, "run only this seed, deterministically")
	flagSeeds = flag.Int("sim.seeds", 0, "number of seeds, each run deterministically; default: as many as fit 7 s, or 15 s in the checks, in one process")
	flagFrom  = flag.Uint64("sim.from", 1, "the first seed")
	flagOnly  = flag.String("sim.faults", "", "only these faults, separated by commas")
	flagLong  = flag.Bool("sim.long", false, "give every seed faults that last minutes to hours")
	flagTrace = flag.Bool("sim.trace", false, "print the trace of the seed")
	flagHere  = flag.Bool("sim.here", false, "run the seed in this process, where the order of events depends on the scheduler")
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// shortTime is how long TestSeeds runs without flags.
var shortTime = time.Duration(testkit.Cases(7, 15)) * time.Second

func TestSeeds(t *testing.T) {
	switch {
	case *flagSeed != 0 && *flagHere:
		w := runSeed(t, *flagSeed)
		if *flagTrace {
			for _, e := range w.events {
				fmt.Println(e)
			}
		}
		w.report(t)
	case *flagSeeds != 0 && *flagHere: // until one fails
		for seed := range uint64(*flagSeeds) {
			w := runSeed(t, *flagFrom+seed)
			if w.report(t); t.Failed() {
				return
			}
			fmt.Println("seed-done")
		}
	case *flagSeed != 0:
		runExactly(t, *flagSeed, 1)
	case *flagSeeds != 0:
		runExactly(t, *flagFrom, *flagSeeds)
	default:
		began, seed, ops, undecided := time.Now(), *flagFrom, 0, 0
		for ; time.Since(began) < shortTime; seed++ {
			w := runSeed(t, seed)
			w.report(t)
			ops, undecided = ops+len(w.hist.ops), undecided+w.undecided
		}
		t.Logf("%d seeds in %s, %d operations, %d keys undecided", seed-*flagFrom, time.Since(began).Round(time.Second), ops, undecided)
	}
}

// runExactly runs n seeds, each in a process of its own with a deterministic runtime.
func runExactly(t *testing.T, from uint64, n int) {
	binary, err := build(t.TempDir(), true)
	if err != nil {
		t.Fatal(err)
	}
	more := []string{"-sim.faults=" + *flagOnly, fmt.Sprint("-sim.long=", *flagLong)}
	if *flagTrace {
		more = append(more, "-sim.trace")
	}
	began := time.Now()
	var next, failed atomic.Uint64
	next.Store(from)
	var wg sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for {
				seed := next.Add(1) - 1
				if seed >= from+uint64(n) || t.Context().Err() != nil {
					return
				}
				out, bad, err := runOnce(binary, seed, more...)
				if bad || err != nil {
					failed.Add(1)
					t.Errorf("seed %d: %v\n%s", seed, err, out)
				} else if *flagTrace {
					t.Log(out)
				}
			}
		})
	}
	wg.Wait()
	t.Logf("%d seeds in %s, %d failed", n, time.Since(began).Round(time.Second), failed.Load())
}

// runSeed runs one seed in a bubble and returns its world, checked.
func runSeed(t *testing.T, seed uint64) *world {
	t.Helper()
	p := makePlan(stream(seed, "plan", 0))
	if *flagOnly != "" {
		p.faults = nil
		for name := range strings.SplitSeq(*flagOnly, ",") {
			i := slices.IndexFunc(faults, func(f fault) bool { return f.name == name })
			if i < 0 {
				t.Fatalf("no fault is called %q", name)
			}
			p.faults = append(p.faults, faults[i])
		}
	}
	if *flagLong || *flagOnly == "" && seed%longPlanEvery == 0 && !testing.Short() {
		p.lengthen(stream(seed, "long plan", 0))
	}
	return runPlan(t, seed, p)
}

// runPlan is runSeed with another plan than that of the seed.
func runPlan(t *testing.T, seed uint64, p plan) *world {
	t.Helper()
	cryptotest.SetGlobalRandom(t, seed)
	//lint:ignore SA1019 Raft draws its timeouts from this source.
	oldrand.Seed(int64(seed))
	var w *world
	watchdog := time.AfterFunc(stuckAfter, func() {
		buf := make([]byte, 4<<20)
		fmt.Fprintf(os.Stderr, "seed %d is stuck\n%s\n", seed, buf[:runtime.Stack(buf, true)])
		os.Exit(3)
	})
	defer watchdog.Stop()
	if left := bubble(t, func() {
		w = newWorldOf(seed, p)
		w.run()
	}); left != "" {
		w.fail("remaining goroutines:\n%s", left)
	}
	debug.SetGCPercent(100) // runOnce disables it
	w.undecided = w.check()
	return w
}

// stuckAfter is when a seed counts as stuck, in real time. Fake time stops if a
// goroutine waits for a mutex whose holder waits for time to pass.
const stuckAfter = 3 * time.Minute

// bubble runs f in a bubble and returns the stacks of remaining goroutines.
func bubble(t *testing.T, f func()) (left string) {
	defer func() {
		r := recover()
		if r == nil {
			return
		}
		if text := fmt.Sprint(r); !strings.HasPrefix(text, "deadlock: main bubble goroutine has exited") {
			panic(r)
		}
		buf := make([]byte, 4<<20)
		for stack := range strings.SplitSeq(string(buf[:runtime.Stack(buf, true)]), "\n\n") {
			head, _, _ := strings.Cut(stack, "\n")
			if id := strings.Fields(head)[1]; strings.Contains(head, "synctest bubble") && !seenLeft[id] {
				seenLeft[id] = true
				left += stack + "\n\n"
			}
		}
	}()
	synctest.Test(t, func(*testing.T) { f() })
	return ""
}

// seenLeft holds the IDs of goroutines that earlier seeds left behind.
var seenLeft = map[string]bool{}
