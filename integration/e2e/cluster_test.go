//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"pingd/counter"
	"pingd/integration/loadgen"
	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// startStack starts three stores, three counters and two proxies.
func startStack(t *testing.T) *procs.Cluster {
	t.Helper()
	lab := procs.ForTest(t)
	c, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3, Counters: 3, Proxies: 2})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// visitTimeout is how long a client waits for a response.
var visitTimeout = testkit.Timeout(5 * time.Second)

// visitLoad sends visits through all proxies of a cluster in the background.
type visitLoad struct {
	rec  *loadgen.Recorder
	url  string
	stop func() error
}

func startVisits(t *testing.T, c *procs.Cluster, clients int) *visitLoad {
	t.Helper()
	v := &visitLoad{url: "http://" + c.Proxies[0].HTTP + "/"}
	base, _, err := loadgen.VisitOnce(testkit.Context(t), v.url, visitTimeout)
	if err != nil {
		t.Fatal(err)
	}
	v.rec = loadgen.NewRecorder(base)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	var urls []string
	for _, p := range c.Proxies {
		urls = append(urls, "http://"+p.HTTP+"/")
	}
	go func() {
		_, err := loadgen.Visits{URLs: urls, Clients: clients, For: time.Hour, Timeout: visitTimeout}.Run(ctx, v.rec)
		done <- err
	}()
	v.stop = sync.OnceValue(func() error {
		cancel()
		err := <-done
		if errors.Is(err, context.Canceled) {
			err = nil
		}
		return err
	})
	t.Cleanup(func() { _ = v.stop() })
	return v
}

// awaitAckAfter waits until a visit that was sent after at has been acknowledged.
func (v *visitLoad) awaitAckAfter(t *testing.T, at time.Duration) {
	t.Helper()
	testkit.Await(t, v.rec.AckedSince(at))
}

// check stops the load and fails the test if a visit was lost or a number was returned twice.
func (v *visitLoad) check(t *testing.T) {
	t.Helper()
	if err := v.stop(); err != nil {
		t.Fatal(err)
	}
	final, _, err := loadgen.VisitOnce(testkit.Context(t), v.url, visitTimeout)
	if err != nil {
		t.Fatal(err)
	}
	a := v.rec.Account(final - 1) // without the visit that read the value
	failed, kinds := v.rec.Errors()
	t.Logf("acked %d, duplicates %d, lost %d, errors %d %v, longest gap %s", a.Acked, a.Duplicates, a.Lost, failed, kinds, v.rec.Longest().Length)
	if a.Acked == 0 || a.Lost != 0 || a.Duplicates != 0 {
		t.Errorf("visits were lost or counted twice: %+v", a)
	}
}

const maxGap = time.Second // maxGap is the longest pause in service that is promised for a single fault.

// Clients get a response within a second after any single fault of a store or counter, and no visit
// is lost or counted twice.
func TestVisitsSurviveFaults(t *testing.T) {
	c := startStack(t)
	visits := startVisits(t, c, 50)
	// testFault runs a subtest in which inject causes a fault and undoes it.
	testFault := func(name string, inject func(leader *procs.Node) error) {
		t.Run(name, func(t *testing.T) {
			leader, err := c.WaitHealthy(testkit.Context(t))
			if err != nil {
				t.Fatal(err)
			}
			at := visits.rec.Since()
			if err := inject(leader); err != nil {
				t.Fatal(err)
			}
			visits.awaitAckAfter(t, visits.rec.Since())
			testkit.CheckDuration(t, "longest time without a response", visits.rec.LongestWithin(at, visits.rec.Since()).Length, maxGap)
			failed, kinds := visits.rec.Errors()
			if failed > 0 {
				t.Errorf("clients saw %d errors: %v", failed, kinds)
			}
		})
	}
	testFault("kill -9 of the leader", func(leader *procs.Node) error {
		err := leader.Kill()
		at := visits.rec.Since()
		visits.awaitAckAfter(t, at)
		return errors.Join(err, leader.Restart(testkit.Context(t)))
	})
	testFault("leader paused for 4 s", func(leader *procs.Node) error {
		err := leader.Pause()
		time.Sleep(4 * time.Second)
		visits.awaitAckAfter(t, visits.rec.Since()) // another store has become the leader
		return errors.Join(err, leader.Resume())
	})
	testFault("leader stopped by SIGTERM", func(leader *procs.Node) error {
		return errors.Join(leader.Terminate(testkit.Context(t)), leader.Restart(testkit.Context(t)))
	})
	testFault("kill -9 of a counter", func(*procs.Node) error {
		err := c.Counters[0].Kill()
		visits.awaitAckAfter(t, visits.rec.Since())
		return errors.Join(err, c.Counters[0].Restart(testkit.Context(t)))
	})
	testFault("counter stopped by SIGTERM", func(*procs.Node) error {
		return errors.Join(c.Counters[1].Terminate(testkit.Context(t)), c.Counters[1].Restart(testkit.Context(t)))
	})
	visits.check(t)
}

// Added capacity is used at once: a new counter serves requests without waiting two seconds for the
// next health check.
func TestNewCounterServesAtOnce(t *testing.T) {
	c := startStack(t)
	visits := startVisits(t, c, 20)
	visits.awaitAckAfter(t, visits.rec.Since())
	n, err := c.AddCounter(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, procs.RespondsOK("http://"+n.HTTP+"/healthz"))
	healthy := time.Now()
	testkit.Await(t, func(ctx context.Context) error {
		var s counter.Status
		if err := roleStatus(ctx, n.Admin, "counter", &s); err != nil {
			return err
		}
		if s.Visits == 0 {
			return errors.New("no visit served")
		}
		return nil
	})
	testkit.CheckDuration(t, "from healthy to the first visit", time.Since(healthy), 500*time.Millisecond)
	if err := n.Terminate(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	if failed, kinds := visits.rec.Errors(); failed > 0 {
		t.Errorf("clients saw %d errors: %v", failed, kinds)
	}
	visits.check(t)
}

// Applications may connect to any store: it forwards writes, and reads are up to date.
func TestEveryStoreAcceptsCommands(t *testing.T) {
	needRedisCLI(t)
	t.Parallel()
	lab := procs.ForTest(t)
	c, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	for i, n := range c.Stores {
		if got := redisCLI(t, n.Redis, "INCR", "n"); got != fmt.Sprint(i+1) {
			t.Errorf("INCR on %s: %q", n.Name(), got)
		}
		if got := redisCLI(t, c.Stores[(i+1)%3].Redis, "GET", "n"); got != fmt.Sprint(i+1) {
			t.Errorf("GET after INCR on %s: %q", n.Name(), got)
		}
	}
}

// Applications that find their master through Sentinel keep working after a failover.
func TestSentinelClientFailsOver(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	c, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	var sentinels []string
	for _, n := range c.Stores {
		sentinels = append(sentinels, n.Sentinel)
	}
	// By default go-redis dials the Sentinel of a lost leader 40 times, a tenth of a second apart.
	rdb := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "master", SentinelAddrs: sentinels, DialerRetries: 1})
	defer rdb.Close()
	ctx := testkit.Context(t)
	var acked int64
	for range 20 {
		if acked, err = rdb.Incr(ctx, "n").Result(); err != nil {
			t.Fatal(err)
		}
	}
	leader, err := c.WaitHealthy(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	killedAt := time.Now()
	testkit.Await(t, func(ctx context.Context) error {
		n, err := rdb.Incr(ctx, "n").Result()
		if err == nil && n <= acked {
			t.Errorf("INCR went back from %d to %d", acked, n)
		}
		return err
	})
	t.Logf("writes resumed %s after kill -9 of the leader", time.Since(killedAt))
}

// Operators see the leader on the monitor's page, in its metrics and with pingd's commands.
func TestMonitorAndCommandsKnowTheLeader(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	c, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3, Counters: 1, Proxies: 1, Monitor: true, StoreArgs: []string{procs.CalmElections}})
	if err != nil {
		t.Fatal(err)
	}
	leader, err := c.WaitHealthy(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	pageShowsCluster := func(ctx context.Context) error {
		body, err := getAsCurl(ctx, "http://"+c.Monitor.Admin+"/")
		if err != nil {
			return err
		}
		for _, want := range []string{"leader " + leader.Name(), "counter1", "proxy1"} {
			if !strings.Contains(body, want) {
				return fmt.Errorf("no %q in:\n%s", want, body)
			}
		}
		return nil
	}
	testkit.Await(t, pageShowsCluster)
	for _, args := range [][]string{{"status"}, {"members"}} {
		out := runExpectingStatus(t, 0, append(args, "--join="+c.Stores[1].Redis)...)
		if !strings.Contains(out, "leader") || !strings.Contains(out, "store3") {
			t.Errorf("pingd %v:\n%s", args, out)
		}
	}
	next := c.Stores[0]
	if leader == next {
		next = c.Stores[1]
	}
	runExpectingStatus(t, 0, "transfer", next.Name(), "--join="+c.Stores[2].Redis)
	if now, err := c.WaitHealthy(testkit.Context(t)); err != nil || now != next {
		t.Errorf("%s is not the leader after the transfer: %v", next.Name(), err)
	}
	if out := runExpectingStatus(t, 0, "health", "--admin-addr="+c.Counters[0].Admin); out != "ok" {
		t.Errorf("health: %q", out)
	}
}

// getAsCurl fetches a page with curl's User-Agent, for which the monitor responds with plain text.
func getAsCurl(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	req.Close = true
	req.Header.Set("User-Agent", "curl/8")
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return string(body), err
}

// runExpectingStatus runs a subcommand of pingd, checks its exit status, and returns its output.
func runExpectingStatus(t *testing.T, status int, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(testkit.Context(t), pingdPath(t), args...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil || cmd.ProcessState.ExitCode() != status {
		t.Fatalf("pingd %v: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}
