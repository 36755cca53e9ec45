//go:build deep

package sim

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

var (
	flagMutants  = flag.String("sim.mutants", "all", "the names of the mutants to run, separated by commas")
	flagPatience = flag.Int("sim.patience", 3000, "the number of seeds after which a mutant counts as not found")
	flagHints    = flag.Bool("sim.hints", true, "try the hints of a mutant first; false measures what plain seeds find")
)

// hint says where to look for a mutant before seeds 1, 2, 3 and so on are tried. A mutant is a
// deliberate bug, and it is found when a test or a seed fails with it. The fields are tried in this
// order. In TestMutants, an outdated hint only costs time.
type hint struct {
	pkg, tests string // a directory in the module, and the names of tests there, separated by |
	seed       uint64 // a seed that has found the mutant
	faults     string // the faults that the mutant needs, as for -sim.faults
}

const (
	seedAttempts = 3   // runs of the seed of a hint, which differ in the order of simultaneous events
	focusedSeeds = 150 // seeds with the faults of a hint
)

const (
	replicaPackage    = "kv/replica"
	fsmPackage        = "kv/replica/fsm"
	logstorePackage   = "kv/replica/logstore"
	membershipPackage = "kv/replica/membership"
	proposerPackage   = "kv/replica/proposer"
	transportPackage  = "kv/replica/transport"
)

// hints holds the hints by the name of the mutant. Mutants that the first few seeds find need none.
var hints = map[string]hint{
	"reads trust raft.VerifyLeader":                               {faults: "freeze,isolate,partition"},
	"reads trust that this node leads":                            {pkg: replicaPackage, tests: "TestMajorityConfirmsLeader|TestDeposedLeaderIsNotConfirmed", faults: "freeze,isolate"},
	"peers confirm any term":                                      {faults: "freeze,isolate"},
	"reads do not wait for committed entries":                     {pkg: replicaPackage, tests: "TestReadWaitsForCommittedEntries"},
	"a blocked pipeline stays open":                               {pkg: transportPackage, tests: "TestBlockedPipelineEnds"},
	"the lease outlives the election timeout":                     {faults: "freeze,isolate"},
	"the lease survives a leadership transfer":                    {pkg: replicaPackage, tests: "TestLease", faults: "transfer,freeze"},
	"reads let keys expire by the clock":                          {pkg: replicaPackage, tests: "TestExpiredKeyStaysGoneWhenTheClockGoesBack", faults: "clock jump,transfer"},
	"a new leader's commit index counts as the newest":            {seed: 60},
	"heartbeats take Raft's fast path":                            {pkg: transportPackage, tests: "TestHeartbeatsTakeNoFastPath", seed: 678},
	"votes are not stored":                                        {seed: 22, faults: "power cut of all,power cut in a write,kill,slow network"},
	"unsynced data of a killed process counts":                    {pkg: simPackage, tests: "TestLogAfterPowerCuts", faults: "kill,power cut of all,power cut in a write"},
	"a segment that was sealed in a crash has no successor":       {pkg: logstorePackage, tests: "TestSegmentSealedInCrash", faults: "power cut in a write"},
	"a snapshot empties the log":                                  {pkg: logstorePackage, tests: "TestInstalledSnapshotKeepsLaterEntries"},
	"an older snapshot replaces newer data":                       {pkg: fsmPackage, tests: "TestOldSnapshotIsRefused"},
	"a full disk refuses changes of members":                      {pkg: logstorePackage, tests: "TestFullDiskAcceptsChangeOfMembers", faults: "disk full,remove"},
	"snapshots contain no sessions":                               {pkg: fsmPackage, tests: "TestSnapshotContainsEverything"},
	"sessions of removed nodes are dropped at once":               {pkg: fsmPackage, tests: "TestGroupOfRemovedNodeIsAppliedOnce"},
	"lost leadership counts as not applied":                       {pkg: proposerPackage, tests: "TestRaftErrors|TestLostEntryIsRetriedAndAppliedOnce"},
	"a frame without a response counts as not applied":            {pkg: proposerPackage, tests: "TestMissingResponseTimesOut|TestFrameKeepsItsNumber|TestStopFinishesAllCommands", seed: 65},
	"a waiting command whose answer was lost forgets its token":   {seed: 32, faults: "reset connections,kill,transfer"},
	"a watched key that was created and deleted counts as absent": {pkg: "kv/server", tests: "TestWatch", seed: 253},
	"a new leader admits members before it has caught up":         {pkg: membershipPackage, tests: "TestNewLeaderCatchesUpBeforeItAdmits"},
	"an interrupted bootstrap counts as complete":                 {pkg: replicaPackage, tests: "TestInterruptedBootstrap", faults: "power cut in a write"},
	"a node that was removed while it was down is not informed":   {seed: 22},
	"a restored image of a disk votes":                            {pkg: simPackage, tests: "TestImageOfNewNode|TestImageWithoutPresentMember", seed: 59, faults: "old image"},
	"a follower commits beyond the entries of the request":        {pkg: simPackage, tests: "TestFormerLeaderWithFullDiskAppliesNoUncommittedEntry", seed: 240},
	"a member of unknown version counts as older":                 {pkg: simPackage, tests: "TestJoinInterruptsNoWrite|TestFounderThatNeverAnnouncedIsNotOlder"},

	"entries are applied before they are on the leader's disk":   {pkg: simPackage, tests: "TestLeaderLosesWhatItSent"},
	"followers learn of a commit index beyond the leader's disk": {pkg: simPackage, tests: "TestLeaderLosesWhatItSent"},
	"other nodes see a commit index beyond the leader's disk":    {pkg: simPackage, tests: "TestLeaderLosesWhatItSent"},
	"followers write ahead too":                                  {pkg: simPackage, tests: "TestLeaderLosesWhatItSent"},
	"a node enters a term while its disk still writes":           {pkg: simPackage, tests: "TestLeaderLosesWhatItSent"},
	"a change of members is written ahead":                       {pkg: simPackage, tests: "TestLeaderLosesWhatItSent"},
	"the end is cut off while the disk still writes":             {pkg: logstorePackage, tests: "TestWaitsForEntriesUnderWay"},
	"a write is retried after it has failed":                     {pkg: logstorePackage, tests: "TestNoWriteAfterFailedOne"},
	"entries are written after a failed write":                   {pkg: logstorePackage, tests: "TestNoWriteAfterFailedOne"},
}

// TestMutants runs tests and seeds with each mutant until one fails. With -v, it prints the rows of the table
// in docs/guarantees.md.
func TestMutants(t *testing.T) {
	findMutants(t, mutants, func(h hint) (attempts []attempt) {
		if *flagHints {
			attempts = h.attempts()
		}
		return append(attempts, seedsAttempt(1, *flagPatience, ""))
	})
}

// TestAheadMutants covers the mutants of the leader's writing ahead of its disk. It checks that the
// test in the hint of each mutant fails.
func TestAheadMutants(t *testing.T) { findMutants(t, aheadMutants, hint.attempts) }

// attempt is one run of a test binary.
type attempt struct {
	pkg       string
	tests     string // their names, separated by |
	firstSeed uint64 // 0 unless the attempt runs seeds
	faults    string // "" for the faults that each seed decides
	args      []string
}

func (h hint) attempts() (list []attempt) {
	if h.tests != "" {
		// A mutant may send a script into an endless loop. Each of these tests takes about a second.
		list = append(list, attempt{pkg: h.pkg, tests: h.tests, args: []string{"-test.failfast", "-test.timeout=1m"}})
	}
	if h.seed != 0 {
		list = append(list, slices.Repeat([]attempt{seedsAttempt(h.seed, 1, "")}, seedAttempts)...)
	}
	if h.faults != "" {
		list = append(list, seedsAttempt(1, min(focusedSeeds, *flagPatience), h.faults))
	}
	return list
}

func seedsAttempt(first uint64, count int, faults string) attempt {
	return attempt{
		pkg: simPackage, tests: "TestSeeds", firstSeed: first, faults: faults,
		args: []string{"-sim.here", fmt.Sprint("-sim.from=", first), fmt.Sprint("-sim.seeds=", count), "-sim.faults=" + faults},
	}
}

// findMutants runs a subtest for each mutant in list that -sim.mutants selects. The subtest passes
// if one of the mutant's attempts fails.
func findMutants(t *testing.T, list []mutant, attemptsOf func(hint) []attempt) {
	all := slices.Concat(mutants, aheadMutants)
	selected := func(m mutant) bool { return *flagMutants == "all" || strings.Contains(*flagMutants, m.name) }
	if !slices.ContainsFunc(all, selected) {
		t.Fatalf("no mutant is called %q", *flagMutants)
	}
	for name, h := range hints {
		if !slices.ContainsFunc(all, func(m mutant) bool { return m.name == name }) {
			t.Fatalf("there is a hint for %q, but no such mutant", name)
		}
		if h.faults != "" {
			faultsNamed(t, h.faults)
		}
	}
	// The program always contains all mutants, so that every selection uses the same entries of the build cache.
	sources, err := switchableSources(all)
	must(t, err)
	runner := &mutantRunner{dir: t.TempDir(), overlay: writeOverlay(t, moduleRoot, sources), built: map[string]error{}}
	for _, m := range list {
		if selected(m) {
			t.Run(m.name, func(t *testing.T) {
				t.Parallel()
				runner.find(t, m.name, attemptsOf(hints[m.name]))
			})
		}
	}
}

// mutantRunner builds test binaries that contain all mutants, and runs them.
type mutantRunner struct {
	dir     string // for the binaries
	overlay string // the flag of the go command that adds the mutants

	mu    sync.Mutex       // guards built, and is held during a build
	built map[string]error // the result of each build, by package
}

// binary returns the test binary of a package, which it builds on first use.
func (r *mutantRunner) binary(pkg string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	binary := filepath.Join(r.dir, strings.ReplaceAll(pkg, "/", "_")+".test")
	if _, ok := r.built[pkg]; !ok {
		r.built[pkg] = buildTests(binary, pkg, r.overlay)
	}
	return binary, r.built[pkg]
}

// run runs an attempt with a mutant active, or with none if the name is empty.
func (r *mutantRunner) run(t *testing.T, mutant string, a attempt) (out string, failed bool, cpu time.Duration) {
	binary, err := r.binary(a.pkg)
	must(t, err)
	cmd := exec.Command(binary, append([]string{"-test.run=^(" + a.tests + ")$"}, a.args...)...)
	cmd.Dir = filepath.Join(moduleRoot, a.pkg)
	cmd.Env = append(os.Environ(), mutantVariable+"="+mutant, "GOMAXPROCS=1") // a second CPU only doubles the CPU time
	b, err := cmd.CombinedOutput()
	if _, failed = errors.AsType[*exec.ExitError](err); !failed {
		must(t, err)
	}
	return string(b), failed, cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
}

// find runs attempts with a mutant until one fails.
func (r *mutantRunner) find(t *testing.T, mutant string, attempts []attempt) {
	var total time.Duration
	for _, a := range attempts {
		out, failed, cpu := r.run(t, mutant, a)
		total += cpu
		if !failed {
			t.Logf("not found by %s %s", a.tests, strings.Join(a.args, " "))
			continue
		}
		if a.firstSeed == 0 {
			if control, failed, _ := r.run(t, "", a); failed {
				t.Fatalf("%s fails without the mutant too:\n%s", a.tests, control)
			}
		}
		fmt.Printf("| %s | %s | %.1f | %s |\n", mutant, a.foundBy(out), total.Seconds(), firstFailure(out))
		return
	}
	t.Errorf("the mutant was not found in %.0f CPU seconds", total.Seconds())
}

// foundBy returns the test or the seed that has failed, from the output of an attempt.
func (a attempt) foundBy(out string) string {
	if a.firstSeed == 0 {
		if match := regexp.MustCompile(`--- FAIL: (\w+)`).FindStringSubmatch(out); match != nil {
			return match[1]
		}
		return strings.ReplaceAll(a.tests, "|", " or ")
	}
	seed := fmt.Sprint("seed ", a.firstSeed+uint64(strings.Count(out, seedPassed)))
	if a.faults != "" {
		seed += " with the faults " + a.faults
	}
	return seed
}

// failurePatterns match the first failure in the output of a test binary: a crash, the watchdog, a failure of
// a simulation, and a failure of another test.
var failurePatterns = []string{
	`(?m)^((?:panic|fatal error): .*)`, `(is stuck): `, `_test\.go:\d+: seed \d+: .*\n\s*(.*)`, `_test\.go:\d+: (.*)`,
}

func firstFailure(out string) string {
	for _, pattern := range failurePatterns {
		if match := regexp.MustCompile(pattern).FindStringSubmatch(out); match != nil {
			return match[1]
		}
	}
	return fmt.Sprintf("%.200q", out)
}
