//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// findEntryIndex returns the index of the entry with a command, from the output of pingd recover --list.
func findEntryIndex(t *testing.T, list, command string) string {
	t.Helper()
	found := regexp.MustCompile(`(?mi)^# (\d+):\d+ .*\n` + command).FindStringSubmatch(list)
	if found == nil {
		t.Fatalf("%s is not in the list:\n%s", command, list)
	}
	return found[1]
}

// poisonedStore is a store whose log has an entry that 0.2 accepted and that no version can apply.
type poisonedStore struct {
	*procs.Process
	dir, redis, admin string
}

// startPoisoned starts a store on the data directory with the given name in ../testdata/poison. Its
// log holds the key "precious" and a script that copies data without end. memory is the argument of
// ulimit -d, in KiB.
func startPoisoned(t *testing.T, name, logStore, memory string, env ...string) poisonedStore {
	t.Helper()
	needRedisCLI(t)
	lab := procs.ForTest(t)
	s := poisonedStore{dir: labDir(t, lab, "data"), redis: testkit.Addr(t), admin: testkit.Addr(t)}
	tar := testkit.Need(t, "tar", "tar")
	if out, err := exec.CommandContext(testkit.Context(t), tar, "-xzf", "../testdata/poison/"+name+".tar.gz", "-C", s.dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	var err error
	s.Process, err = lab.Start(testkit.Context(t), procs.Spec{Name: "s1", Path: "/bin/sh", Env: env, Args: []string{
		"-c", "ulimit -d " + memory + `; exec "$@"`, "sh", pingdPath(t), "--role=store", "--name=s1", "--data=" + s.dir, "--log-store=" + logStore,
		"--redis-addr=" + s.redis, "--admin-addr=" + s.admin, "--raft-addr=" + testkit.Addr(t), "--sentinel-addr=off",
	}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s poisonedStore) awaitExit(t *testing.T) {
	t.Helper()
	select {
	case <-s.Done():
	case <-testkit.Context(t).Done():
		t.Fatalf("the store still runs:\n%s", s.Tail(20))
	}
}

// rescue follows the hints of "pingd check" and "pingd recover", and checks that the store then
// serves its data.
func (s poisonedStore) rescue(t *testing.T) {
	t.Helper()
	hint := regexp.MustCompile(`(?m)^hint: .*: pingd (recover .*)$`)
	args := []string{"check", s.dir}
	for range 2 { // check, then the dry run
		out, _, err := runPingd(testkit.Context(t), t, args...)
		next := hint.FindStringSubmatch(fmt.Sprint(err))
		if next == nil || !strings.Contains(out, "suspect") || !strings.Contains(out, "redis.call('copy'") {
			t.Fatalf("pingd %s: %v\n%s", args, err, out)
		}
		args = strings.Fields(next[1])
	}
	if out := mustRun(t, args...); !strings.Contains(out, "dropped     1 command\n") {
		t.Errorf("pingd %s:\n%s", args, out)
	}
	if err := s.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, procs.RespondsOK("http://"+s.admin+"/readyz"))
	if got := redisCLI(t, s.redis, "GET", "precious"); strings.TrimSpace(got) != "1" {
		t.Errorf("precious is %q", got)
	}
}

// If replaying a log entry exhausts the memory, the store's log names the entry, and "pingd
// recover" can skip it.
func TestEntryThatExhaustsMemoryIsNamedAndSkipped(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Fatal("needs ulimit -d to limit all memory")
	}
	s := startPoisoned(t, "memory", "wal", "400000")
	// Any goroutine may be the one that runs out of memory, but two crashes in a row identify the
	// entry in either case.
	for range 2 {
		s.awaitExit(t)
		if err := s.Restart(testkit.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	s.awaitExit(t)
	if log := s.Tail(100000); !regexp.MustCompile(`level=ERROR .* commands="1: EVAL .* --skip=\d+`).MatchString(log) {
		t.Errorf("the log does not name the entry:\n%s", s.Tail(20))
	}
	s.rescue(t)
}

// If replaying a log entry never finishes, the store reports the entry and stays observable, and
// "pingd recover" can skip the entry.
func TestEntryThatHangsIsNamedAndSkipped(t *testing.T) {
	t.Parallel()
	manager := listenNotifySocket(t) // stands in for systemd
	s := startPoisoned(t, "time", "bolt", "unlimited", "NOTIFY_SOCKET="+manager.conn.LocalAddr().String(), "WATCHDOG_USEC=2000000")
	stuck := regexp.MustCompile(`stuck for \d+s in log entry \d+`)
	testkit.Await(t, func(ctx context.Context) error {
		request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.admin+"/readyz", nil)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusServiceUnavailable || !stuck.Match(body) {
			manager.discard()
			return fmt.Errorf("/readyz: %s: %s", response.Status, body)
		}
		return nil
	})
	manager.awaitLine("WATCHDOG=1")
	for _, path := range []string{"/healthz", "/status", "/metrics"} {
		testkit.Await(t, procs.RespondsOK("http://"+s.admin+path))
	}
	if out, _, err := runPingd(testkit.Context(t), t, "status", "--join="+s.redis); err == nil || !stuck.MatchString(out) {
		t.Errorf("pingd status: %v\n%s", err, out)
	}
	if err := s.BeginTerminate(); err != nil {
		t.Fatal(err)
	}
	s.awaitExit(t)
	if log := s.Tail(100); !strings.Contains(log, `msg="stuck in a log entry"`) || !stuck.MatchString(s.Tail(1)) {
		t.Errorf("the log does not name the entry:\n%s", log)
	}
	s.rescue(t)
}

// A FLUSHALL on three stores can be undone by following docs/repair.md. A store that keeps its old
// log cannot bring the entry back.
func TestMistakeIsDroppedFromThreeStores(t *testing.T) {
	needRedisCLI(t)
	t.Parallel()
	lab := procs.ForTest(t)
	c, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	chosen, err := c.WaitHealthy(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	redisCLI(t, chosen.Redis, "MSET", "before", "1", "after", "1")
	want := nodeDigest(t, chosen) // a checksum of the data
	redisCLI(t, chosen.Redis, "FLUSHALL")
	redisCLI(t, chosen.Redis, "SET", "after", "1")
	awaitDigest(t, c.Stores, nodeDigest(t, chosen)) // the entry is now part of a snapshot
	var others []*procs.Node
	for _, n := range c.Stores {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
		if n != chosen {
			others = append(others, n)
		}
	}

	data := "--data=" + labDir(t, lab, chosen.Name())
	index := findEntryIndex(t, mustRun(t, "recover", data, "--until=10m", "--list"), "FLUSHALL")
	t.Log(mustRun(t, "recover", data, "--skip="+index, "--confirm="+chosen.Name()))
	repaired, stale := others[0], others[1]
	wipe(t, labDir(t, lab, repaired.Name()))
	for _, n := range []*procs.Node{chosen, repaired} {
		restartNode(t, n)
		testkit.Await(t, procs.RespondsOK("http://"+n.Admin+"/readyz"))
	}
	restartNode(t, stale)
	testkit.Await(t, func(context.Context) error {
		if log := stale.Tail(200); !strings.Contains(log, "another cluster") {
			return fmt.Errorf("the stale store has not logged the cluster mismatch:\n%s", log)
		}
		return nil
	})
	if err := stale.Kill(); err != nil {
		t.Fatal(err)
	}
	wipe(t, labDir(t, lab, stale.Name()))
	restartNode(t, stale)
	if _, err := c.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	awaitDigest(t, c.Stores, want)
}
