//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
	"pingd/kv/rdb"
)

// runPingd runs a subcommand of pingd and returns what it printed.
func runPingd(ctx context.Context, t *testing.T, args ...string) (stdout, stderr string, err error) {
	t.Helper()
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(ctx, pingdPath(t), args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	err = cmd.Run()
	if err != nil {
		err = fmt.Errorf("pingd %s: %w\n%s%s", strings.Join(args, " "), err, out.String(), errs.String())
	}
	return out.String(), errs.String(), err
}

// mustRun is like runPingd, but fails the test on an error. It returns the standard output.
func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	out, _, err := runPingd(testkit.Context(t), t, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// digest is a checksum of the keys and values of an RDB file that does not depend on their order.
// It ignores keys that expire, such as backend registrations. For each key, rdb.Read calls Key,
// then Part for each element, then End.
type digest struct {
	sum  [32]byte // XOR of the hashes of all keys
	keys int

	// The key that is being read.
	name  string
	parts []string
	skip  bool
}

func (d *digest) Key(k rdb.Key) error {
	d.skip = k.ExpireAt != 0
	d.name, d.parts = fmt.Sprintf("%d %s %q", k.DB, k.Kind, k.Name), d.parts[:0]
	return nil
}

func (d *digest) Part(a, b []byte) error {
	d.parts = append(d.parts, fmt.Sprintf("%q=%q", a, b))
	return nil
}

func (d *digest) End() error {
	if d.skip {
		return nil
	}
	d.keys++
	slices.Sort(d.parts)
	for i, c := range sha256.Sum256([]byte(d.name + strings.Join(d.parts, " "))) {
		d.sum[i] ^= c
	}
	return nil
}

func (d *digest) String() string { return fmt.Sprintf("%d keys, %x", d.keys, d.sum[:8]) }

// digestOf returns the digest of an RDB file.
func digestOf(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	var d digest
	if _, err := rdb.Read(f, &d); err != nil {
		return "", fmt.Errorf("read %s: %w", path, err)
	}
	return d.String(), nil
}

// hasDigest returns a condition that holds when the node's local data has the digest want.
func hasDigest(t *testing.T, addr, want string) func(context.Context) error {
	return func(ctx context.Context) error {
		file := filepath.Join(t.TempDir(), "dump.rdb")
		if _, _, err := runPingd(ctx, t, "backup", "--stale", "--format=rdb", "--join="+addr, file); err != nil {
			return err
		}
		got, err := digestOf(file)
		if err == nil && got != want {
			err = fmt.Errorf("%s has %s, want %s", addr, got, want)
		}
		return err
	}
}

// awaitDigest waits until the data of every node has the digest want.
func awaitDigest(t *testing.T, nodes []*procs.Node, want string) {
	t.Helper()
	for _, n := range nodes {
		testkit.Await(t, hasDigest(t, n.Redis, want))
	}
}

// writeRedisRDB has a real Redis write an RDB file with strings and hashes, and returns the file's
// path.
func writeRedisRDB(t *testing.T, lab *procs.Lab, keys int) string {
	t.Helper()
	ctx := testkit.Context(t)
	testkit.Need(t, "redis-server", "redis-server")
	r, err := thirdparty.StartRedis(ctx, lab, "source")
	if err != nil {
		t.Fatal(err)
	}
	// long timeouts for a busy machine
	c := redis.NewClient(&redis.Options{Addr: r.Addr, ReadTimeout: time.Minute, WriteTimeout: time.Minute})
	defer c.Close()
	pipe := c.Pipeline()
	const keysPerScript = 1000 // on a busy machine, a long script would make Redis reply BUSY
	for i := 1; i <= keys; i += keysPerScript {
		pipe.Eval(ctx, `for i = ARGV[1], ARGV[2] do redis.call('SET', 'key:' .. i, string.rep('x', i % 150)) end return 1`, nil, i, min(i+keysPerScript-1, keys))
	}
	for i := range 300 {
		pipe.HSet(ctx, fmt.Sprint("hash", i%3), fmt.Sprint("field", i), strings.Repeat("v", i))
	}
	pipe.Set(ctx, "large", strings.Repeat("0123456789", 500_000), 0)
	pipe.Save(ctx)
	if _, err := pipe.Exec(ctx); err != nil {
		t.Fatal(err)
	}
	if err := r.Kill(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(labDir(t, lab, r.Name()), "dump.rdb")
}

// Every key is restored from an RDB file of Redis, even if the leader is killed during the restore,
// and from a backup that was taken under load. Each backup is a consistent snapshot, so transfers
// between two accounts leave their sum unchanged.
func TestBackupAndRestoreOfACluster(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	file := writeRedisRDB(t, lab, 50_000)
	want, err := digestOf(file)
	if err != nil {
		t.Fatal(err)
	}
	c, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3})
	if err != nil {
		t.Fatal(err)
	}
	join := "--join=" + strings.Join(c.RedisAddrs(), ",")
	leader, err := c.WaitHealthy(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	// The leader is killed while the data is restored.
	ctx := testkit.Context(t)
	var wg sync.WaitGroup
	wg.Go(func() {
		testkit.Await(t, func(context.Context) error {
			if n := redisCLI(t, leader.Redis, "DBSIZE"); atoi(t, n) < 1000 {
				return fmt.Errorf("%s keys so far", n)
			}
			return nil
		})
		if err := leader.Kill(); err != nil {
			t.Error(err)
		}
	})
	out, stderr, err := runPingd(ctx, t, "restore", join, file)
	wg.Wait()
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s%s", out, stderr)
	if err := leader.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	awaitDigest(t, c.Stores, want)

	// Each node takes a backup while clients write.
	if _, err := c.WaitHealthy(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	writes, stop := context.WithCancel(t.Context())
	defer stop()
	client := redis.NewClient(&redis.Options{Addr: c.Stores[0].Redis})
	defer client.Close()
	wg.Go(func() {
		for n := 0; writes.Err() == nil; n++ {
			pipe := client.TxPipeline()
			pipe.IncrBy(writes, "account:a", 1)
			pipe.IncrBy(writes, "account:b", -1)
			if _, err := pipe.Exec(writes); err != nil && writes.Err() == nil {
				t.Errorf("write: %v", err)
				return
			}
		}
	})
	var backups []string
	for i, n := range c.Stores {
		b := filepath.Join(t.TempDir(), fmt.Sprintf("b%d.pingd", i))
		mustRun(t, "backup", "--join="+n.Redis, b)
		backups = append(backups, b)
	}
	stop()
	wg.Wait()

	target := startSingle(t, lab, "fresh", "store")
	testkit.Await(t, procs.RespondsOK("http://"+target.Admin+"/readyz"))
	// After an interrupted restore, the next restore refuses to mix its data with the partial data.
	restoreCtx, kill := context.WithCancel(testkit.Context(t))
	defer kill()
	wg.Go(func() {
		testkit.Await(t, func(context.Context) error {
			if n := redisCLI(t, target.Redis, "DBSIZE"); atoi(t, n) < 1000 {
				return fmt.Errorf("%s keys so far", n)
			}
			return nil
		})
		kill()
	})
	_, _, err = runPingd(restoreCtx, t, "restore", "--join="+target.Redis, backups[0])
	wg.Wait()
	t.Logf("killed: %v, at %s keys", err, redisCLI(t, target.Redis, "DBSIZE"))
	if _, _, err = runPingd(testkit.Context(t), t, "restore", "--join="+target.Redis, backups[0]); err == nil || !strings.Contains(err.Error(), "the cluster is not empty") {
		t.Errorf("after a restore that was killed: %v", err)
	}
	for _, b := range backups {
		mustRun(t, "restore", "--replace", "--join="+target.Redis, b)
		sum := atoi(t, redisCLI(t, target.Redis, "GET", "account:a")) + atoi(t, redisCLI(t, target.Redis, "GET", "account:b"))
		if sum != 0 {
			t.Errorf("%s is not a consistent snapshot: the accounts differ by %d", b, sum)
		}
		redisCLI(t, target.Redis, "DEL", "account:a", "account:b")
		if err := hasDigest(t, target.Redis, want)(testkit.Context(t)); err != nil {
			t.Errorf("restored from %s: %v", b, err)
		}
	}
}
