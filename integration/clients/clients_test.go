//go:build e2e

package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/loadgen"
	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// buildDir holds the pingd binary, which is built once for all tests.
var buildDir string

var buildPingd = sync.OnceValues(func() (string, error) { return procs.Build(context.Background(), buildDir, "cmd/pingd") })

func TestMain(m *testing.M) {
	var err error
	if buildDir, err = os.MkdirTemp("", "pingd-clients-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = os.RemoveAll(buildDir)
		os.Exit(code)
	}))
}

const secret = "correct horse"

// mustFindLibrary prepares a library, and fails the test if the library is missing.
func mustFindLibrary(t *testing.T, dir, name string) *Library {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), npmTimeout) // the first time needs a download
	defer cancel()
	l, err := Find(ctx, dir, name)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// startStores starts a cluster of n stores. The password may be empty.
func startStores(t *testing.T, n int, password string, args ...string) *procs.Cluster {
	t.Helper()
	lab := procs.ForTest(t)
	path, err := buildPingd()
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: path, Stores: n, Secret: password, StoreArgs: args})
	if err != nil {
		t.Fatal(err)
	}
	return cluster
}

// startCluster starts three stores with a password and returns them with their Sentinel addresses.
func startCluster(t *testing.T, args ...string) (*procs.Cluster, Target) {
	t.Helper()
	cluster := startStores(t, 3, secret, args...)
	if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	target := Target{Master: "master", Password: secret}
	for _, n := range cluster.Stores {
		target.Sentinels = append(target.Sentinels, n.Sentinel)
	}
	return cluster, target
}

// commonFeatures lists the features that are tested with every library. Some libraries also have
// client-side caching.
var commonFeatures = []string{
	"discovery", "write_and_read", "replica_read", "pipeline", "multi", "watch_conflict", "pubsub", "scan", "wrong_password",
}

// Applications keep working when pingd replaces Redis. Given only the Sentinels' addresses, each
// library can use its usual features and loses no acknowledged increment in a failover.
func TestLibraries(t *testing.T) {
	cluster, target := startCluster(t)
	dir := t.TempDir()
	var libraries []*Library
	for _, name := range Names() {
		t.Run(name, func(t *testing.T) {
			l := mustFindLibrary(t, dir, name)
			libraries = append(libraries, l)
			results, version, err := l.Features(testkit.Context(t), target, "features:"+name)
			if err != nil {
				t.Fatal(err)
			}
			t.Log(version)
			tested := checkFeatures(t, results)
			if caches := name == "rueidis" || name == "redigo" || name == "node-redis"; tested["caching"] != caches {
				t.Errorf("client-side caching: used %t, want %t", tested["caching"], caches)
			}
		})
	}
	t.Run("Sentinel as a sidecar", func(t *testing.T) {
		l := mustFindLibrary(t, dir, "redis-py")
		viaSidecar := target
		viaSidecar.Sentinels = []string{startSentinelSidecar(t, cluster)}
		results, _, err := l.Features(testkit.Context(t), viaSidecar, "features:beside")
		if err != nil {
			t.Fatal(err)
		}
		checkFeatures(t, results)
	})
	t.Run("count", func(t *testing.T) { testFailovers(t, cluster, target, libraries) })
}

// checkFeatures checks that all features work, and returns the names of those that the library has.
func checkFeatures(t *testing.T, results []Result) map[string]bool {
	t.Helper()
	tested := map[string]bool{}
	for _, r := range results {
		tested[r.Feature] = true
		if r.Problem != "" {
			t.Errorf("%s: %s", r.Feature, r.Problem)
		}
	}
	for _, f := range commonFeatures {
		if !tested[f] {
			t.Errorf("%s: not tested", f)
		}
	}
	return tested
}

// startSentinelSidecar starts a process that has only the sentinel role, and returns its address
// once it knows all members.
func startSentinelSidecar(t *testing.T, cluster *procs.Cluster) string {
	t.Helper()
	lab := procs.ForTest(t)
	path, err := buildPingd()
	if err != nil {
		t.Fatal(err)
	}
	addr, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	admin, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	p, err := lab.Start(testkit.Context(t), procs.Spec{
		Name: "beside", Path: path, Env: []string{"PINGD_SECRET=" + secret},
		Args: []string{"--role=sentinel", "--sentinel-addr=" + addr, "--admin-addr=" + admin, "--join=" + strings.Join(cluster.RedisAddrs(), ",")},
	})
	if err != nil {
		t.Fatal(err)
	}
	err = p.WaitReady(testkit.Context(t), func(ctx context.Context) error {
		r, err := respclient.AskAs(ctx, addr, secret, "SENTINEL", "REPLICAS", "master")
		if err == nil && len(r.Items) != 2 {
			err = fmt.Errorf("%d replicas", len(r.Items))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// incrementer is a client that increments a key.
type incrementer struct {
	name string
	key  string
	rec  *loadgen.Recorder
}

// maxWritePause is the longest pause in writes that is promised for a failover.
const maxWritePause = time.Second

// testFailovers runs an incrementing client for every library through a graceful failover and a
// kill of the leader. No acknowledged increment may be lost. The pause in writes is checked with an
// extra client that tries the next node at once. The libraries wait before they reconnect, so their
// pauses are only logged.
func testFailovers(t *testing.T, cluster *procs.Cluster, target Target, libraries []*Library) {
	counters := []*incrementer{{name: "next node at once", key: "count", rec: loadgen.NewRecorder(0)}}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() {
		w := loadgen.Writer{Key: counters[0].key, Every: 20 * time.Millisecond, Try: 5 * time.Second, Password: secret, Locate: loadgen.InTurn(cluster.RedisAddrs())}
		if err := w.Run(ctx, counters[0].rec); err != nil {
			t.Error(err)
		}
	})
	for _, l := range libraries {
		c := &incrementer{name: l.Name, key: "count:" + l.Name, rec: loadgen.NewRecorder(0)}
		counters = append(counters, c)
		running.Go(func() {
			if err := l.Count(ctx, target, c.key, c.rec); err != nil {
				t.Error(err)
			}
		})
	}
	awaitProgress(t, counters)
	faults := []struct {
		name   string
		inject func(t *testing.T, leader *procs.Node)
	}{
		{"SENTINEL FAILOVER", func(t *testing.T, leader *procs.Node) {
			if _, err := respclient.AskAs(testkit.Context(t), leader.Sentinel, secret, "SENTINEL", "FAILOVER", target.Master); err != nil {
				t.Fatal(err)
			}
		}},
		{"kill -9", func(t *testing.T, leader *procs.Node) {
			if err := leader.Kill(); err != nil {
				t.Fatal(err)
			}
		}},
	}
	for _, f := range faults {
		testkit.CheckDuration(t, f.name+": pause in writes", injectFault(t, cluster, counters, f.name, f.inject), maxWritePause)
	}
	stop()
	running.Wait()
	for _, c := range counters {
		checkNoneLost(t, cluster, c)
	}
}

// injectFault injects one fault while all clients write, and returns the pause in writes that the
// first client saw.
func injectFault(t *testing.T, cluster *procs.Cluster, counters []*incrementer, name string, fault func(*testing.T, *procs.Node)) time.Duration {
	t.Helper()
	leader, err := cluster.WaitHealthy(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	awaitProgress(t, counters)
	var faultAt []time.Duration
	for _, c := range counters {
		faultAt = append(faultAt, c.rec.Since())
	}
	fault(t, leader)
	// Some library versions wait for the killed node. That is tolerated, but they must continue
	// once the node is back.
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := waitForAcks(ctx, counters); err != nil {
		t.Logf("%s: no writes while the node is down: %v", name, err)
	}
	if !leader.Running() {
		if err := leader.Restart(testkit.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	awaitProgress(t, counters)
	var gaps []string
	for i, c := range counters {
		gaps = append(gaps, fmt.Sprintf("%s %v", c.name, c.rec.LongestWithin(faultAt[i], c.rec.Since()).Length.Round(time.Millisecond)))
	}
	t.Logf("%s: longest time without an acknowledged write: %s", name, strings.Join(gaps, ", "))
	return counters[0].rec.LongestWithin(faultAt[0], counters[0].rec.Since()).Length
}

// awaitProgress waits until every client has a write acknowledged.
func awaitProgress(t *testing.T, counters []*incrementer) {
	t.Helper()
	if err := waitForAcks(testkit.Context(t), counters); err != nil {
		t.Fatal(err)
	}
}

func waitForAcks(ctx context.Context, counters []*incrementer) error {
	var errs []error
	for _, c := range counters {
		if err := c.rec.AckedSince(c.rec.Since())(ctx); err != nil {
			_, kinds := c.rec.Errors()
			errs = append(errs, fmt.Errorf("%s: %w; errors: %v", c.name, err, kinds))
		}
	}
	return errors.Join(errs...)
}

// checkNoneLost compares the numbers that a client received with the final value of its counter.
func checkNoneLost(t *testing.T, cluster *procs.Cluster, c *incrementer) {
	t.Helper()
	r, err := respclient.AskAs(testkit.Context(t), cluster.Stores[0].Redis, secret, "INCRBY", c.key, "0")
	if err != nil {
		t.Fatal(err)
	}
	a := c.rec.Account(r.Int)
	failed, kinds := c.rec.Errors()
	t.Logf("%s: %d acknowledged, %d of them missing; %d errors %v", c.name, a.Acked, a.Lost, failed, kinds)
	if a.Lost != 0 || a.Acked == 0 {
		t.Errorf("%s lost acknowledged increments, or made none: %+v", c.name, a)
	}
}
