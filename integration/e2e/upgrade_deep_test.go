//go:build deep

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
	"pingd/kv/spec"
)

// previousRelease is the version that nodes are upgraded from. It must be able to run in one
// cluster with the current version. Update it and previousLevel after each release.
const (
	previousRelease = "84128006429b7a0cf7d78c8d3a239a2214a5405f" // 0.2
	previousLevel   = 5                                          // its log format version (spec.Level)
)

// oldestRelease is the first released version. Unlike previousRelease, it is certain to lack some
// current commands, and its proxy reads a backend's options only from the value of its registration
// key.
const oldestRelease = "5dad77b4de6fa6b8dd7abb82693a386316159d7f"

// releasedBuilders build each released version once for all tests.
var releasedBuilders = map[string]func() (string, error){previousRelease: newReleasedBuilder(previousRelease), oldestRelease: newReleasedBuilder(oldestRelease)}

func newReleasedBuilder(commit string) func() (string, error) {
	return sync.OnceValues(func() (string, error) {
		if _, err := buildPingd(); err != nil { // creates buildDir
			return "", err
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
		defer cancel()
		return procs.BuildAt(ctx, buildDir, commit, "cmd/pingd")
	})
}

// releasedBinary returns the path of a released version, which is built from the repository's
// history.
func releasedBinary(t *testing.T, commit string) string {
	t.Helper()
	old, err := releasedBuilders[commit]()
	if errors.Is(err, procs.ErrNoCommit) {
		t.Fatalf("%v\nhint: git fetch --unshallow", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return old
}

// A rolling upgrade under load, including the rollback of one store, loses no write, serves no
// stale read and applies nothing twice. This holds whichever version leads, and even if leaders are
// killed meanwhile.
func TestRollingUpgrade(t *testing.T) {
	binary, old := pingdPath(t), releasedBinary(t, previousRelease)
	lab := procs.ForTest(t)
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: old, Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	c := startCounterClients(cluster.Stores, 3, "n")
	defer c.stopAndWait()
	awaitHealthy := func() *procs.Node {
		t.Helper()
		leader, err := cluster.WaitHealthy(testkit.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		c.awaitReplies(t, 100)
		return leader
	}
	switchBinary := func(n *procs.Node, binary string) {
		t.Helper()
		awaitHealthy()
		n.Use(binary)
		if err := errors.Join(n.Terminate(testkit.Context(t)), n.Restart(testkit.Context(t))); err != nil {
			t.Fatal(err)
		}
	}
	switchBinary(cluster.Stores[0], binary)
	// While the cluster runs both versions, make each version the leader once and kill it.
	for _, n := range []*procs.Node{cluster.Stores[0], cluster.Stores[1]} {
		testkit.Await(t, func(ctx context.Context) error {
			leader := awaitHealthy()
			if leader == n {
				return nil
			}
			_, err := respclient.Ask(ctx, leader.Redis, "PINGD", "TRANSFER", n.Name())
			return errors.Join(fmt.Errorf("%s is not the leader", n.Name()), err)
		})
		if err := errors.Join(n.Kill(), n.Restart(testkit.Context(t))); err != nil {
			t.Fatal(err)
		}
	}
	expectNewCommand(t, cluster, false /* accepted */)
	switchBinary(cluster.Stores[1], binary)
	switchBinary(cluster.Stores[0], old) // roll back
	switchBinary(cluster.Stores[2], binary)
	switchBinary(cluster.Stores[0], binary)
	awaitHealthy()
	expectNewCommand(t, cluster, true /* accepted */)
	c.check(t, cluster.Stores[2])
}

// A user can downgrade to the released version and keep everything that was written meanwhile. This
// requires that no command was used that exists only in the new version or that needs a budget.
func TestGoBackToReleasedVersion(t *testing.T) {
	t.Parallel()
	old := releasedBinary(t, previousRelease)
	lab := procs.ForTest(t)
	p := startSingle(t, lab, "one", "store,proxy,counter,monitor")
	awaitBody(t, "http://"+p.Proxy+"/", "1")
	// ask compares want with the reply's text followed by its integer, so a text reply ends in "0".
	ask := func(want string, words ...string) {
		t.Helper()
		testkit.Await(t, func(ctx context.Context) error {
			r, err := respclient.Ask(ctx, p.Redis, words...)
			if got := r.Text + fmt.Sprint(r.Int); err == nil && got != want {
				err = fmt.Errorf("%q returned %q, want %q", words, got, want)
			}
			return err
		})
	}
	ask("OK0", "SET", "a", "text", "PXAT", "4102444800000")
	ask("2", "HSET", "h", "f", "1", "g", "2")
	ask("1", "ONCE", "token", "2000000000000", "INCR", "n")
	ask("OK0", "SET", "/app/servers/app9", "127.0.0.1:9 weight=3")
	file := filepath.Join(t.TempDir(), "backup")
	mustRun(t, "backup", file, "--join="+p.Redis) // takes a snapshot
	ask("OK0", "SET", "a", "text!", "KEEPTTL")    // adds a log entry after the snapshot
	p.Use(old)
	if err := errors.Join(p.Terminate(testkit.Context(t)), p.Restart(testkit.Context(t))); err != nil {
		t.Fatal(err)
	}
	ask("text!0", "GET", "a")
	ask("4102444800000", "PEXPIRETIME", "a")
	ask("20", "HGET", "h", "g")
	ask("1", "ONCE", "token", "2000000000000", "INCR", "n")
	ask("127.0.0.1:9 weight=30", "GET", "/app/servers/app9")
	awaitBody(t, "http://"+p.Proxy+"/", "2")
	if out, err := exec.CommandContext(testkit.Context(t), old, "check", file).CombinedOutput(); err != nil {
		t.Errorf("the released program does not read the backup: %v\n%s", err, out)
	}
}

// A counter normally registers only its address, as programs written for etcd's registry expect.
// While a proxy of the oldest release is running, the counter adds the options that this proxy
// needs to avoid counting a visit twice. It removes them again when that proxy is gone.
func TestBackendRegistrationForReleasedProxy(t *testing.T) {
	t.Parallel()
	old := releasedBinary(t, oldestRelease)
	lab := procs.ForTest(t)
	p := startSingle(t, lab, "one", "store,proxy,counter")
	awaitRegistration := func(want string) {
		t.Helper()
		testkit.Await(t, func(ctx context.Context) error {
			r, err := respclient.Ask(ctx, p.Redis, "GET", "/app/servers/one")
			if err == nil && r.Text != want {
				err = fmt.Errorf("the value is %q, want %q", r.Text, want)
			}
			return err
		})
	}
	awaitBody(t, "http://"+p.Proxy+"/", "1")
	awaitRegistration(p.Counter)
	addr, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	released, err := lab.Start(testkit.Context(t), procs.Spec{Name: "old", Path: old, Args: []string{"--role=proxy", "--proxy-addr=" + addr, "--admin-addr=off", "--join=" + p.Redis}})
	if err != nil {
		t.Fatal(err)
	}
	awaitRegistration(p.Counter + " idempotency=key check=/healthz")
	awaitBody(t, "http://"+addr+"/", "2")
	if err := released.Terminate(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	awaitRegistration(p.Counter)
	awaitBody(t, "http://"+p.Proxy+"/", "3")
}

// A node that was down during the upgrade returns with the released version. Until it is upgraded
// too, new commands are rejected with an error that names the node. If it is downgraded after new
// commands were used, it exits, because it cannot apply them.
func TestNodeOfReleasedVersionComesBack(t *testing.T) {
	t.Parallel()
	binary, old := pingdPath(t), releasedBinary(t, oldestRelease)
	cluster, err := procs.StartCluster(testkit.Context(t), procs.ForTest(t), procs.ClusterConfig{Binary: old, Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	store, last := cluster.Stores[0], cluster.Stores[2]
	// ask repeats a command until its error contains want. "<nil>" stands for success.
	ask := func(want string, words ...string) {
		t.Helper()
		testkit.Await(t, func(ctx context.Context) error {
			_, err := respclient.Ask(ctx, store.Redis, words...)
			if got := fmt.Sprint(err); !strings.Contains(got, want) {
				return fmt.Errorf("%s returned %s, want %s", words, got, want)
			}
			return nil
		})
	}
	// push sends LPUSH, which the oldest release lacks.
	push := func(want string) {
		t.Helper()
		ask(want, "LPUSH", "list", "x")
	}
	restart := func(n *procs.Node, binary string) {
		t.Helper()
		n.Use(binary)
		if err := errors.Join(n.Terminate(testkit.Context(t)), n.Restart(testkit.Context(t))); err != nil {
			t.Fatal(err)
		}
	}
	testkit.Await(t, func(ctx context.Context) error {
		members, err := respclient.Ask(ctx, store.Redis, "PINGD", "MEMBERS")
		if err == nil && !strings.Contains(members.Text, last.Redis) {
			err = errors.New("the last node has not announced itself, so its version would stay unknown")
		}
		return err
	})
	if err := last.Terminate(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	restart(store, binary)
	restart(cluster.Stores[1], binary)
	push("node " + last.Name() + " runs an older version")
	if err := last.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	push("node " + last.Name() + " runs an older version")
	ask("node "+last.Name()+" runs an older version", "ACL", "SETUSER", "shop", "on") // an old node would not ask for a password
	restart(last, binary)
	push("<nil>")
	if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}

	restart(last, old)
	select {
	case <-last.Done():
	case <-testkit.Context(t).Done():
		t.Fatalf("the released program keeps running with entries that it does not know:\n%s", last.Tail(20))
	}
	if text := last.Tail(50); !strings.Contains(text, "run the newest version of pingd") {
		t.Errorf("the released program exited without a hint:\n%s", text)
	}
	push("<nil>")
	last.Use(binary)
	if err := last.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
}

// expectNewCommand sends a command that the previous release lacks, if there is one, to every node.
// It waits until all nodes accept it or, if accepted is false, until all reject it because an old
// node remains. Otherwise the nodes would apply the log entry differently and their data would
// diverge.
func expectNewCommand(t *testing.T, cluster *procs.Cluster, accepted bool) {
	t.Helper()
	words := findNewCommand()
	if words == nil {
		t.Log("both versions know the same commands")
		return
	}
	for _, n := range cluster.Stores {
		testkit.Await(t, func(ctx context.Context) error {
			_, err := respclient.Ask(ctx, n.Redis, words...)
			var reply respclient.Error
			if err != nil && !errors.As(err, &reply) {
				return err
			}
			// A node of the older version replies that the command is unknown.
			refused := strings.Contains(string(reply), "older version") || strings.Contains(string(reply), "unknown command")
			if refused == accepted {
				return fmt.Errorf("%s replied %q to %s", n.Name(), reply, words)
			}
			return nil
		})
	}
}

// findNewCommand returns a write command that the previous release lacks, or nil if there is none.
func findNewCommand() []string {
	for _, cmd := range spec.All() {
		words := strings.Split(cmd.Name, "|")
		// Add dummy arguments. As in Redis, a negative arity is a minimum.
		for len(words) < max(cmd.Arity, -cmd.Arity) {
			words = append(words, "1")
		}
		// Skip scripting, because the released version replies to FUNCTION DELETE as if there were
		// no functions.
		if cmd.Is(spec.Write) && cmd.Level > previousLevel && cmd.Group != "scripting" {
			return words
		}
	}
	return nil
}
