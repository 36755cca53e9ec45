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

// After two of three stores are lost permanently, the commands in docs/repair.md recover the data
// of the third. Afterwards a store of the old cluster is rejected, and empty stores can join. A
// store with a flipped bit in its log refuses to start and can be replaced.
func TestRecoverAfterLostMajority(t *testing.T) {
	needRedisCLI(t)
	t.Parallel()
	lab := procs.ForTest(t)
	c, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	survivor, lost, returning := c.Stores[0], c.Stores[1], c.Stores[2]
	redisCLI(t, survivor.Redis, "SET", "marker", "kilroy-was-here")
	client := redis.NewClient(&redis.Options{Addr: lost.Redis})
	defer client.Close()
	pipe := client.Pipeline()
	for i := range 300 {
		pipe.HSet(t.Context(), fmt.Sprint("hash", i%7), fmt.Sprint("f", i), strings.Repeat("v", i))
	}
	if _, err := pipe.Exec(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	want := nodeDigest(t, survivor) // a checksum of the data, which awaitDigest waits for on each node
	awaitDigest(t, c.Stores, want)

	// Two stores are lost. One of them later returns with its old data.
	dirs := map[*procs.Node]string{}
	for _, n := range c.Stores {
		dirs[n] = labDir(t, lab, n.Name())
	}
	for _, n := range []*procs.Node{lost, returning} {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	wipe(t, dirs[lost])
	if err := hasDigest(t, survivor.Redis, want)(testkit.Context(t)); err != nil { // a backup with --stale works without a majority
		t.Error(err)
	}

	// Recovery is refused while the store runs, and without its name as a confirmation.
	recovery := []string{"recover", "--data=" + dirs[survivor], "--name=" + survivor.Name()}
	if _, _, err := runPingd(testkit.Context(t), t, recovery...); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("recover on a running node: %v", err)
	}
	if err := survivor.Kill(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := runPingd(testkit.Context(t), t, recovery...); err == nil || !strings.Contains(err.Error(), "--confirm="+survivor.Name()) {
		t.Errorf("recover without --confirm: %v", err)
	}
	t.Log(mustRun(t, append(recovery, "--confirm="+survivor.Name())...))
	restartNode(t, survivor)
	testkit.Await(t, procs.RespondsOK("http://"+survivor.Admin+"/readyz"))
	awaitDigest(t, c.Stores[:1], want)
	redisCLI(t, survivor.Redis, "SET", "after", "recovery")
	want = nodeDigest(t, survivor)

	// A store of the old cluster is rejected.
	restartNode(t, returning)
	testkit.Await(t, func(context.Context) error {
		if !bytes.Contains([]byte(returning.Tail(200)), []byte("another cluster")) {
			return fmt.Errorf("the old store has not logged the cluster mismatch:\n%s", returning.Tail(20))
		}
		return nil
	})
	if err := hasDigest(t, survivor.Redis, want)(testkit.Context(t)); err != nil {
		t.Error(err)
	}
	if err := returning.Kill(); err != nil {
		t.Fatal(err)
	}
	wipe(t, dirs[returning])
	restartNode(t, lost)
	restartNode(t, returning)
	if _, err := c.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	awaitDigest(t, c.Stores, want)

	// A store with a flipped bit does not start, prints what to do, and is replaced.
	redisCLI(t, survivor.Redis, "SET", "marker", "kilroy-was-there")
	want = nodeDigest(t, survivor)
	awaitDigest(t, c.Stores, want)
	if err := returning.Kill(); err != nil {
		t.Fatal(err)
	}
	flipBitInLog(t, dirs[returning], "kilroy-was-there")
	if err := returning.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	select {
	case <-returning.Done():
	case <-testkit.Context(t).Done():
		t.Fatalf("a node with a damaged log keeps running:\n%s", returning.Tail(20))
	}
	if tail := returning.Tail(2); returning.ExitCode() != 1 || !strings.Contains(tail, "is damaged: "+dirs[returning]+"/wal/") || !strings.Contains(tail, "hint: replace this node") {
		t.Errorf("exit status %d:\n%s", returning.ExitCode(), tail)
	}
	wipe(t, dirs[returning])
	restartNode(t, returning)
	if _, err := c.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	awaitDigest(t, c.Stores, want)
}

// nodeDigest returns the digest of a node's data.
func nodeDigest(t *testing.T, n *procs.Node) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "dump.rdb")
	mustRun(t, "backup", "--stale", "--format=rdb", "--join="+n.Redis, file)
	d, err := digestOf(file)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func restartNode(t *testing.T, n *procs.Node) {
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

// flipBitInLog finds text in the write-ahead log and flips one of its bits.
func flipBitInLog(t *testing.T, dir, text string) {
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
