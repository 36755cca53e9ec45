//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// An ACL user is valid on every store as soon as it is created. It survives the loss of the leader,
// a restart of all stores, and a backup and restore.
func TestUsersOfACluster(t *testing.T) {
	needRedisCLI(t)
	const secret = "secret of the cluster"
	lab := procs.ForTest(t)
	c, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 3, Secret: secret})
	if err != nil {
		t.Fatal(err)
	}
	asOperator := func(n *procs.Node, args ...string) string {
		t.Helper()
		return redisCLI(t, n.Redis, append([]string{"--no-auth-warning", "-a", secret}, args...)...)
	}
	connectAsShop := func(n *procs.Node, password string) *redis.Client {
		rdb := redis.NewClient(&redis.Options{Addr: n.Redis, Username: "shop", Password: password, MaxRetries: -1})
		t.Cleanup(func() { rdb.Close() })
		return rdb
	}
	// check logs in to a store, writes, and tries operations that the user is not permitted.
	check := func(ctx context.Context, n *procs.Node, password string) error {
		rdb := connectAsShop(n, password)
		if err := rdb.Incr(ctx, "shop:n").Err(); err != nil {
			return err
		}
		for what, err := range map[string]error{
			"another key":             rdb.Set(ctx, "other", 1, 0).Err(),
			"another command":         rdb.FlushAll(ctx).Err(),
			"another key in a script": rdb.Eval(ctx, "return redis.call('SET', 'other', 1)", nil).Err(),
		} {
			denied := err != nil && (strings.Contains(err.Error(), "NOPERM") || strings.Contains(err.Error(), "The user executing the script can't"))
			if !denied {
				t.Errorf("%s on %s: %v", what, n.Name(), err)
			}
		}
		return nil
	}
	checkAllStores := func(password string) {
		t.Helper()
		for _, n := range c.Stores {
			testkit.Await(t, func(ctx context.Context) error { return check(ctx, n, password) })
		}
	}
	for i, n := range c.Stores { // recreate the user on each store, and use it on the next store at once
		password := fmt.Sprint("p", i)
		if got := asOperator(n, "ACL", "SETUSER", "shop", "reset", "on", ">"+password, "~shop:*", "+@all", "-@dangerous"); got != "OK" {
			t.Fatalf("ACL SETUSER on %s: %s", n.Name(), got)
		}
		if err := check(testkit.Context(t), c.Stores[(i+1)%3], password); err != nil {
			t.Errorf("%s does not yet know the user that %s has acknowledged: %v", c.Stores[(i+1)%3].Name(), n.Name(), err)
		}
	}
	leader, err := c.WaitHealthy(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := leader.Kill(); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Stores {
		if n != leader {
			testkit.Await(t, func(ctx context.Context) error { return check(ctx, n, "p2") }) // the password that was set last
		}
	}
	if err := leader.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	checkAllStores("p2")
	for _, n := range c.Stores {
		err = errors.Join(err, n.Kill())
	}
	for _, n := range c.Stores {
		err = errors.Join(err, n.Restart(testkit.Context(t)))
	}
	if err != nil {
		t.Fatal(err)
	}
	checkAllStores("p2")

	// A backup also keeps the users, and which user owns each function library.
	t.Setenv("PINGD_SECRET", secret)
	file := filepath.Join(t.TempDir(), "users.pingd")
	join := "--join=" + c.Stores[0].Redis
	rdb := connectAsShop(c.Stores[1], "p2")
	library := func(name string) string {
		return "#!lua name=" + name + "\nredis.register_function('" + name + "', function() end)"
	}
	asOperator(c.Stores[0], "FUNCTION", "LOAD", library("ops"))
	if err := rdb.FunctionLoad(testkit.Context(t), library("shop")).Err(); err != nil {
		t.Fatal(err)
	}
	mustRun(t, "backup", file, join)
	asOperator(c.Stores[0], "FUNCTION", "FLUSH")
	if err := rdb.Ping(testkit.Context(t)).Err(); err != nil {
		t.Fatal(err)
	}
	if got := asOperator(c.Stores[0], "ACL", "DELUSER", "shop"); got != "1" {
		t.Errorf("ACL DELUSER: %s", got)
	}
	testkit.Await(t, func(ctx context.Context) error {
		if err := rdb.Ping(ctx).Err(); err == nil || !strings.Contains(err.Error(), "WRONGPASS") {
			return fmt.Errorf("the deleted user is not rejected: %w", err)
		}
		return nil
	})
	mustRun(t, "restore", file, "--merge", join)
	checkAllStores("p2")
	if got := asOperator(c.Stores[2], "ACL", "LIST"); !strings.Contains(got, "~shop:* resetchannels +@all -@dangerous") {
		t.Errorf("ACL LIST after the restore: %s", got)
	}
	rdb = connectAsShop(c.Stores[2], "p2")
	if err := rdb.FunctionDelete(testkit.Context(t), "ops").Err(); err == nil || !strings.Contains(err.Error(), "NOPERM") {
		t.Errorf("deleting the operator's restored library: got %v, want NOPERM", err)
	}
	if err := rdb.FunctionDelete(testkit.Context(t), "shop").Err(); err != nil {
		t.Errorf("the user cannot delete its own restored library: %v", err)
	}
}
