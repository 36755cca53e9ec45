//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// A user who has lost two stores of three for good keeps the data of the third, with the
// commands of docs/repair.md. An old store that comes back is rejected, empty ones join, and
// one with a flipped bit in its log refuses to start and is replaced.
func TestRecoverAfterLostMajority(t *testing.T) {
	needRedisCLI(t)
	t.Parallel()
	lab := procs.ForTest(t)
	c, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingd(t), Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	left, lost, late := c.Stores[0], c.Stores[1], c.Stores[2]
	redisCLI(t, left.Redis, "SET", "marker", "kilroy-was-here")
	client := redis.NewClient(&redis.Options{Addr: lost.Redis})
	defer client.Close()
	pipe := client.Pipeline()
	for i := range 300 {
		pipe.HSet(t.Context(), fmt.Sprint("hash", i%7), fmt.Sprint("f", i), strings.Repeat("v", i))
	}
	if _, err := pipe.Exec(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	want := contents(t, left)
	agree(t, c.Stores, want)

	// Two stores are lost; the old data of one of them comes back later.
	dirs := map[*procs.Node]string{}
	for _, n := range c.Stores {
		dirs[n] = dirOf(t, lab, n.Name())
	}
	for _, n := range []*procs.Node{lost, late} {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	wipe(t, dirs[lost])
	if err := holds(t, left.Redis, want)(testkit.Context(t)); err != nil { // a backup with --stale works without a majority
		t.Error(err)
	}

	// Recovery is refused while the store runs, and without its name as a confirmation.
	recovery := []string{"recover", "--data=" + dirs[left], "--name=" + left.Name()}
	if _, _, err := run(testkit.Context(t), t, recovery...); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("recover on a running node: %v", err)
	}
	if err := left.Kill(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := run(testkit.Context(t), t, recovery...); err == nil || !strings.Contains(err.Error(), "--confirm="+left.Name()) {
		t.Errorf("recover without --confirm: %v", err)
	}
	t.Log(mustRun(t, append(recovery, "--confirm="+left.Name())...))
	startAgain(t, left)
	testkit.Await(t, procs.RespondsOK("http://"+left.Admin+"/readyz"))
	agree(t, c.Stores[:1], want)
	redisCLI(t, left.Redis, "SET", "after", "recovery")
	want = contents(t, left)

	// A store of the old cluster is rejected.
	startAgain(t, late)
	testkit.Await(t, func(context.Context) error {
		if !bytes.Contains([]byte(late.Tail(200)), []byte("another cluster")) {
			return fmt.Errorf("it does not log that this is another cluster:\n%s", late.Tail(20))
		}
		return nil
	})
	if err := holds(t, left.Redis, want)(testkit.Context(t)); err != nil {
		t.Error(err)
	}
	if err := late.Kill(); err != nil {
		t.Fatal(err)
	}
	wipe(t, dirs[late])
	startAgain(t, lost)
	startAgain(t, late)
	if _, err := c.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	agree(t, c.Stores, want)

	// A store with a flipped bit does not start, prints what to do, and is replaced.
	redisCLI(t, left.Redis, "SET", "marker", "kilroy-was-there")
	want = contents(t, left)
	agree(t, c.Stores, want)
	if err := late.Kill(); err != nil {
		t.Fatal(err)
	}
	flip(t, dirs[late], "kilroy-was-there")
	if err := late.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	select {
	case <-late.Done():
	case <-testkit.Context(t).Done():
		t.Fatalf("a node with a damaged log runs:\n%s", late.Tail(20))
	}
	if tail := late.Tail(2); late.ExitCode() != 1 || !strings.Contains(tail, "is damaged: "+dirs[late]+"/wal/") || !strings.Contains(tail, "hint: replace this node") {
		t.Errorf("exit status %d:\n%s", late.ExitCode(), tail)
	}
	wipe(t, dirs[late])
	startAgain(t, late)
	if _, err := c.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	agree(t, c.Stores, want)
}

// contents returns the digest of a node's data.
func contents(t *testing.T, n *procs.Node) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "dump.rdb")
	mustRun(t, "backup", "--stale", "--format=rdb", "--join="+n.Redis, file)
	d, err := digestOf(file)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func startAgain(t *testing.T, n *procs.Node) {
	t.Helper()
	if err := n.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
}

// wipe empties a directory.
func wipe(t *testing.T, dir string) {
	t.Helper()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		t.Fatal(err)
	}
}

// flip changes one bit of a text in the log.
func flip(t *testing.T, dir, text string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if at := bytes.Index(b, []byte(text)); at >= 0 {
			b[at+len(text)/2] ^= 1
			if err := os.WriteFile(file, b, 0o600); err != nil {
				t.Fatal(err)
			}
			return
		}
	}
	t.Fatalf("%q is in none of %q", text, files)
}
