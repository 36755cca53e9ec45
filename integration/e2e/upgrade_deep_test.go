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

// previous is the released version that nodes are upgraded from. Its program has to run in
// one cluster with this one. The next release moves it, and previousLevel with it.
const (
	previous      = "84128006429b7a0cf7d78c8d3a239a2214a5405f" // 0.2
	previousLevel = 5                                          // its spec.Level
)

// first is the first released version. Unlike previous, it surely lacks commands of this one, and
// its proxy reads options of servers in the values of the registry alone.
const first = "5dad77b4de6fa6b8dd7abb82693a386316159d7f"

// olderBinaries build the programs of released versions once for all tests.
var olderBinaries = map[string]func() (string, error){previous: olderBinary(previous), first: olderBinary(first)}

func olderBinary(commit string) func() (string, error) {
	return sync.OnceValues(func() (string, error) {
		if _, err := binary(); err != nil { // makes the folder
			return "", err
		}
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
		defer cancel()
		return procs.BuildAt(ctx, built, commit, "cmd/pingd")
	})
}

// older returns the program of a released version. It is built from the history of the repository.
func older(t *testing.T, commit string) string {
	t.Helper()
	old, err := olderBinaries[commit]()
	if errors.Is(err, procs.ErrNoCommit) {
		t.Fatalf("%v\nhint: git fetch --unshallow", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return old
}

// A user who upgrades one store after the other, under load, and puts one back, loses no
// write, reads nothing stale and has nothing done twice, whichever version leads and even if
// leaders are killed meanwhile.
func TestRollingUpgrade(t *testing.T) {
	binary, old := pingd(t), older(t, previous)
	lab := procs.ForTest(t)
	cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: old, Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	c := startClients(cluster.Stores, 3, "n")
	defer c.end()
	whole := func() *procs.Node {
		t.Helper()
		leader, err := cluster.WaitHealthy(testkit.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		c.more(t, 100)
		return leader
	}
	change := func(n *procs.Node, binary string) {
		t.Helper()
		whole()
		n.Use(binary)
		if err := errors.Join(n.Terminate(testkit.Context(t)), n.Restart(testkit.Context(t))); err != nil {
			t.Fatal(err)
		}
	}
	change(cluster.Stores[0], binary)
	// Both versions in one cluster: each leads once, and is killed.
	for _, n := range []*procs.Node{cluster.Stores[0], cluster.Stores[1]} {
		testkit.Await(t, func(ctx context.Context) error {
			leader := whole()
			if leader == n {
				return nil
			}
			_, err := respclient.Ask(ctx, leader.Redis, "PINGD", "TRANSFER", n.Name())
			return errors.Join(fmt.Errorf("%s does not lead", n.Name()), err)
		})
		if err := errors.Join(n.Kill(), n.Restart(testkit.Context(t))); err != nil {
			t.Fatal(err)
		}
	}
	expectNew(t, cluster, false)
	change(cluster.Stores[1], binary)
	change(cluster.Stores[0], old) // and back
	change(cluster.Stores[2], binary)
	change(cluster.Stores[0], binary)
	whole()
	expectNew(t, cluster, true)
	c.check(t, cluster.Stores[2])
}

// A user who does not like the new version goes back to the released one, with everything that
// was written meanwhile, as long as no command was used that only the new one has, or that needs a budget.
func TestGoBackToReleasedVersion(t *testing.T) {
	t.Parallel()
	old := older(t, previous)
	lab := procs.ForTest(t)
	p := startSingle(t, lab, "one", "store,proxy,counter,monitor")
	awaitBody(t, "http://"+p.Proxy+"/", "1")
	ask := func(want string, words ...string) {
		t.Helper()
		testkit.Await(t, func(ctx context.Context) error {
			r, err := respclient.Ask(ctx, p.Redis, words...)
			if got := r.Text + fmt.Sprint(r.Int); err == nil && got != want {
				err = fmt.Errorf("%q answers %q, want %q", words, got, want)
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
	ask("OK0", "SET", "a", "text!", "KEEPTTL")    // and an entry after it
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

// The key of a counter is its address alone, as programs for etcd's registry need it. A proxy of
// the first version finds there what it needs to count no visit twice, and once it has gone the
// address stands alone again.
func TestServersForReleasedProxy(t *testing.T) {
	t.Parallel()
	old := older(t, first)
	lab := procs.ForTest(t)
	p := startSingle(t, lab, "one", "store,proxy,counter")
	value := func(want string) {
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
	value(p.Counter)
	addr, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	released, err := lab.Start(testkit.Context(t), procs.Spec{Name: "old", Path: old, Args: []string{"--role=proxy", "--proxy-addr=" + addr, "--admin-addr=off", "--join=" + p.Redis}})
	if err != nil {
		t.Fatal(err)
	}
	value(p.Counter + " idempotency=key check=/healthz")
	awaitBody(t, "http://"+addr+"/", "2")
	if err := released.Terminate(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	value(p.Counter)
	awaitBody(t, "http://"+p.Proxy+"/", "3")
}

// A node that was off during the upgrade comes back with the released program. Until it has the
// new one too, new commands are refused and name it. Put back after that, it does not take part,
// for it could not do what the others do.
func TestNodeOfReleasedVersionComesBack(t *testing.T) {
	t.Parallel()
	binary, old := pingd(t), older(t, first)
	cluster, err := procs.StartCluster(testkit.Context(t), procs.ForTest(t), procs.ClusterConfig{Binary: old, Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	store, last := cluster.Stores[0], cluster.Stores[2]
	ask := func(want string, words ...string) {
		t.Helper()
		testkit.Await(t, func(ctx context.Context) error {
			_, err := respclient.Ask(ctx, store.Redis, words...)
			if got := fmt.Sprint(err); !strings.Contains(got, want) {
				return fmt.Errorf("%s answers %s, want %s", words, got, want)
			}
			return nil
		})
	}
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
		t.Fatalf("the released program runs on with entries that it does not know:\n%s", last.Tail(20))
	}
	if text := last.Tail(50); !strings.Contains(text, "run the newest version of pingd") {
		t.Errorf("it ends without a word on what to do:\n%s", text)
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

// Nodes must never do different things with one entry of the log: their data would differ.
// expectNew sends a command that the previous version does not have, if there is one, to
// every node until each accepts it, or each refuses it because an old node is left.
func expectNew(t *testing.T, cluster *procs.Cluster, accepted bool) {
	t.Helper()
	words := newWords()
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
			// The older version itself answers that the command is unknown.
			refused := strings.Contains(string(reply), "older version") || strings.Contains(string(reply), "unknown command")
			if refused == accepted {
				return fmt.Errorf("%s answers %q to %s", n.Name(), reply, words)
			}
			return nil
		})
	}
}

// newWords returns a command that changes data and that the previous version does not have;
// nil if there is none.
func newWords() []string {
	for _, cmd := range spec.All() {
		words := strings.Split(cmd.Name, "|")
		for len(words) < max(cmd.Arity, -cmd.Arity) {
			words = append(words, "1")
		}
		// The released version answers to FUNCTION DELETE as if there were no functions.
		if cmd.Is(spec.Write) && cmd.Level > previousLevel && cmd.Group != "scripting" {
			return words
		}
	}
	return nil
}
