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

// built is the directory of the pingd that is built once for all tests.
var built string

var binary = sync.OnceValues(func() (string, error) { return procs.Build(context.Background(), built, "cmd/pingd") })

func TestMain(m *testing.M) {
	var err error
	if built, err = os.MkdirTemp("", "pingd-clients-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = os.RemoveAll(built)
		os.Exit(code)
	}))
}

const secret = "correct horse"

// find prepares a library. If it is missing the test fails.
func find(t *testing.T, dir, name string) *Library {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), npmTimeout) // the first time needs a download
	defer cancel()
	l, err := Find(ctx, dir, name)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// stores starts a cluster; password may be empty.
func stores(t *testing.T, n int, password string, args ...string) *procs.Cluster {
	t.Helper()
	lab := procs.ForTest(t)
	path, err := binary()
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: path, Stores: n, Secret: password, StoreArgs: args})
	if err != nil {
		t.Fatal(err)
	}
	return cluster
}

// start starts three stores with a password and returns them with their Sentinel addresses.
func start(t *testing.T, args ...string) (*procs.Cluster, Target) {
	t.Helper()
	cluster := stores(t, 3, secret, args...)
	if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	to := Target{Master: "master", Password: secret}
	for _, n := range cluster.Stores {
		to.Sentinels = append(to.Sentinels, n.Sentinel)
	}
	return cluster, to
}

// every lists the features that all libraries have; some also have client-side caching.
var every = []string{
	"discovery", "write_and_read", "replica_read", "pipeline", "multi", "watch_conflict", "pubsub", "scan", "wrong_password",
}

// Applications keep working when pingd replaces Redis: each library does what they do, given
// nothing but the Sentinels' addresses, and loses no acknowledged increment in fail-overs.
func TestLibraries(t *testing.T) {
	cluster, to := start(t)
	dir := t.TempDir()
	var libraries []*Library
	for _, name := range Names() {
		t.Run(name, func(t *testing.T) {
			l := find(t, dir, name)
			libraries = append(libraries, l)
			results, version, err := l.Features(testkit.Context(t), to, "features:"+name)
			if err != nil {
				t.Fatal(err)
			}
			t.Log(version)
			shown := checkFeatures(t, results)
			if caches := name == "rueidis" || name == "redigo" || name == "node-redis"; shown["caching"] != caches {
				t.Errorf("client-side caching: used %t, want %t", shown["caching"], caches)
			}
		})
	}
	t.Run("Sentinel beside the application", func(t *testing.T) {
		l := find(t, dir, "redis-py")
		alone := to
		alone.Sentinels = []string{beside(t, cluster)}
		results, _, err := l.Features(testkit.Context(t), alone, "features:beside")
		if err != nil {
			t.Fatal(err)
		}
		checkFeatures(t, results)
	})
	t.Run("count", func(t *testing.T) { count(t, cluster, to, libraries) })
}

// checkFeatures checks that all features work, and returns the names of those that the library has.
func checkFeatures(t *testing.T, results []Result) map[string]bool {
	t.Helper()
	shown := map[string]bool{}
	for _, r := range results {
		shown[r.Feature] = true
		if r.Problem != "" {
			t.Errorf("%s: %s", r.Feature, r.Problem)
		}
	}
	for _, f := range every {
		if !shown[f] {
			t.Errorf("%s: not tested", f)
		}
	}
	return shown
}

// beside starts a process with only the role sentinel and returns its address once it knows all
// members.
func beside(t *testing.T, cluster *procs.Cluster) string {
	t.Helper()
	lab := procs.ForTest(t)
	path, err := binary()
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

// counting is a client that increments a key.
type counting struct {
	name string
	key  string
	rec  *loadgen.Recorder
}

// promised is how long writes may be refused.
const promised = time.Second

// count runs an incrementing client with every library through an orderly fail-over and a kill
// of the leader. No acknowledged increment may be missing. How long writes are refused is
// measured with a client that tries the next node at once; the times of the libraries, which
// wait before they reconnect, are logged.
func count(t *testing.T, cluster *procs.Cluster, to Target, libraries []*Library) {
	counters := []*counting{{"next node at once", "count", loadgen.NewRecorder(0)}}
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
		c := &counting{l.Name, "count:" + l.Name, loadgen.NewRecorder(0)}
		counters = append(counters, c)
		running.Go(func() {
			if err := l.Count(ctx, to, c.key, c.rec); err != nil {
				t.Error(err)
			}
		})
	}
	progress(t, counters)
	faults := []struct {
		name   string
		inject func(t *testing.T, leader *procs.Node)
	}{
		{"SENTINEL FAILOVER", func(t *testing.T, leader *procs.Node) {
			if _, err := respclient.AskAs(testkit.Context(t), leader.Sentinel, secret, "SENTINEL", "FAILOVER", to.Master); err != nil {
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
		testkit.CheckDuration(t, f.name+": writes were refused for", injectFault(t, cluster, counters, f.name, f.inject), promised)
	}
	stop()
	running.Wait()
	for _, c := range counters {
		account(t, cluster, c)
	}
}

// injectFault injects one fault while all clients write, and returns how long writes were refused.
func injectFault(t *testing.T, cluster *procs.Cluster, counters []*counting, name string, fault func(*testing.T, *procs.Node)) time.Duration {
	t.Helper()
	leader, err := cluster.WaitHealthy(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	progress(t, counters)
	var at []time.Duration
	for _, c := range counters {
		at = append(at, c.rec.Since())
	}
	fault(t, leader)
	// Some versions of some libraries wait for the killed node: they must continue when it is
	// back.
	patience, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := acknowledged(patience, counters); err != nil {
		t.Logf("%s: not before the node is back: %v", name, err)
	}
	if !leader.Running() {
		if err := leader.Restart(testkit.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	progress(t, counters)
	var gaps []string
	for i, c := range counters {
		gaps = append(gaps, fmt.Sprintf("%s %v", c.name, c.rec.LongestWithin(at[i], c.rec.Since()).Length.Round(time.Millisecond)))
	}
	t.Logf("%s: longest time without an acknowledged write: %s", name, strings.Join(gaps, ", "))
	return counters[0].rec.LongestWithin(at[0], counters[0].rec.Since()).Length
}

// progress waits until every client has a write acknowledged.
func progress(t *testing.T, counters []*counting) {
	t.Helper()
	if err := acknowledged(testkit.Context(t), counters); err != nil {
		t.Fatal(err)
	}
}

func acknowledged(ctx context.Context, counters []*counting) error {
	var errs []error
	for _, c := range counters {
		if err := c.rec.AckedSince(c.rec.Since())(ctx); err != nil {
			_, kinds := c.rec.Errors()
			errs = append(errs, fmt.Errorf("%s: %w; errors: %v", c.name, err, kinds))
		}
	}
	return errors.Join(errs...)
}

// account compares the numbers that a client received with its counter.
func account(t *testing.T, cluster *procs.Cluster, c *counting) {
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
