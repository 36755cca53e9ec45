//go:build e2e

package etcd

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// etcdctl runs Debian's etcdctl with one version of the API.
type etcdctl struct {
	t       *testing.T
	node    *procs.Node
	version string
}

// try runs a command, whose arguments are separated by spaces, and returns its output.
func (e etcdctl) try(ctx context.Context, command, input string) (string, error) {
	timeout := testkit.Patience.String()
	args := []string{"--endpoints=http://" + e.node.Etcd, "--dial-timeout=" + timeout, "--command-timeout=" + timeout, "--keepalive-timeout=" + timeout}
	if e.version == "2" {
		args = []string{args[0], "--timeout=" + timeout, "--total-timeout=" + timeout}
	}
	cmd := exec.CommandContext(ctx, testkit.Need(e.t, "etcdctl", "etcd-client"), append(args, strings.Fields(command)...)...)
	cmd.Env = []string{"ETCDCTL_API=" + e.version}
	cmd.Stdin = strings.NewReader(input)
	output, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("etcdctl %s: %w\n%s", command, err, output)
	}
	return strings.TrimSpace(string(output)), err
}

func (e etcdctl) run(command string) string {
	e.t.Helper()
	output, err := e.try(testkit.Context(e.t), command, "")
	must(e.t, err)
	return output
}

func (e etcdctl) expect(command, want string) {
	e.t.Helper()
	if got := e.run(command); got != want {
		e.t.Errorf("etcdctl %s prints %q, want %q", command, got, want)
	}
}

func (e etcdctl) expectFailure(command, want string) {
	e.t.Helper()
	if output, err := e.try(testkit.Context(e.t), command, ""); err == nil || !strings.Contains(output, want) {
		e.t.Errorf("etcdctl %s prints %q with the error %v, want a failure with %q", command, output, err, want)
	}
}

// await waits until a command prints want.
func (e etcdctl) await(command, want string) {
	e.t.Helper()
	testkit.Await(e.t, func(ctx context.Context) error {
		got, err := e.try(ctx, command, "")
		if err == nil && got != want {
			err = fmt.Errorf("etcdctl %s prints %q, want %q", command, got, want)
		}
		return err
	})
}

// Debian's etcdctl works with both versions of the API, and shares the registry with Redis clients.
func TestEtcdctl(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	node := c.follower(t)
	for _, part := range []struct {
		name string
		test func(t *testing.T, c *cluster, v2, v3 etcdctl)
	}{
		{"keys", testEtcdctlKeys},
		{"leases", testEtcdctlLeases},
		{"maintenance", testEtcdctlMaintenance},
		{"version 2", testEtcdctlVersion2},
		{"registry", testEtcdctlRegistry},
	} {
		t.Run(part.name, func(t *testing.T) { part.test(t, c, etcdctl{t, node, "2"}, etcdctl{t, node, "3"}) })
	}
}

func testEtcdctlKeys(t *testing.T, _ *cluster, _, v3 etcdctl) {
	v3.expect("put /k/a 1", "OK")
	v3.expect("put /k/b 2", "OK")
	v3.expect("put /k/a 3 --prev-kv", "OK\n/k/a\n1")
	v3.expect("get /k/ --prefix --sort-by=MODIFY --order=DESCEND --limit=1", "/k/a\n3")
	v3.expect("get /k/a --rev=2 --print-value-only", "1")
	output, err := v3.try(testkit.Context(t), "txn", "value(\"/k/a\") = \"3\"\n\nput /k/c 4\n\nput /k/c wrong\n\n")
	if err != nil || !strings.HasPrefix(output, "SUCCESS") {
		t.Errorf("the transaction prints %q with the error %v", output, err)
	}
	v3.expect("get /k/c --print-value-only", "4")
	v3.expect("del /k/ --prefix", "3")
	v3.expect("compact 5", "compacted revision 5")
	v3.expectFailure("get /k/a --rev=2", "required revision has been compacted")
	v3.expectFailure("watch /k/a --rev=2", "required revision has been compacted")
}

func testEtcdctlLeases(_ *testing.T, _ *cluster, _, v3 etcdctl) {
	lease := strings.Fields(v3.run("lease grant 3600"))[1]
	v3.expect("put /leased 1 --lease="+lease, "OK")
	v3.expect("lease keep-alive --once "+lease, "lease "+lease+" keepalived with TTL(3600)")
	v3.expect("lease list", "found 1 leases\n"+lease)
	v3.expect("lease revoke "+lease, "lease "+lease+" revoked")
	v3.expect("get /leased", "")
	v3.expect("lock /lock /bin/echo locked", "locked")
}

func testEtcdctlMaintenance(t *testing.T, c *cluster, _, v3 etcdctl) {
	members, health := v3.run("member list"), v3.run("endpoint health --cluster")
	for _, node := range c.Stores {
		if !strings.Contains(members, "http://"+node.Etcd) || !strings.Contains(health, node.Etcd+" is healthy") {
			t.Errorf("%s is missing:\n%s\n%s", node.Etcd, members, health)
		}
	}
	if status := v3.run("endpoint status --cluster"); strings.Count(status, "true") != 1 {
		t.Errorf("want one leader:\n%s", status)
	}
	v3.expect("alarm list", "")
	v3.run("defrag")
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	v3.run("snapshot save " + snapshot)
	if output, err := exec.CommandContext(testkit.Context(t), pingdBinary, "check", snapshot).CombinedOutput(); err != nil {
		t.Errorf("pingd does not read the snapshot: %v\n%s", err, output)
	}
	v3.expectFailure("member remove 1", "pingd")
}

func testEtcdctlVersion2(_ *testing.T, _ *cluster, v2, v3 etcdctl) {
	v2.expect("set /v2/dir/a 1", "1")
	v2.expect("mk /v2/dir/b 2", "2")
	v2.expectFailure("mk /v2/dir/b 3", "Key already exists")
	v2.expectFailure("set /v2/dir/a 4 --swap-with-value=0", "Compare failed")
	v2.expect("set /v2/dir/a 4 --swap-with-value=1", "4")
	v2.expect("ls /v2 --recursive --sort", "/v2/dir\n/v2/dir/a\n/v2/dir/b")
	v3.expect("get /v2/dir/a --print-value-only", "4")
	v2.run("rm /v2 --recursive")
	v2.expectFailure("get /v2/dir/a", "Key not found")
	v2.expect("set /expiring 1 --ttl=1", "1")
	v3.await("get /expiring", "")
}

func testEtcdctlRegistry(t *testing.T, c *cluster, v2, v3 etcdctl) {
	redis := func(words ...string) string {
		t.Helper()
		reply, err := respclient.Ask(testkit.Context(t), v3.node.Redis, words...)
		must(t, err)
		return reply.Text
	}
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "app1") }))
	defer backend.Close()
	backendAddr := backend.Listener.Addr().String()
	proxy, err := c.AddProxy(testkit.Context(t))
	must(t, err)

	v2.expect("set /app/servers/app1 "+backendAddr, backendAddr)
	testkit.Await(t, procs.RespondsOK("http://"+proxy.HTTP+"/"))
	if got := redis("GET", "/app/servers/app1"); got != backendAddr {
		t.Errorf("Redis clients see the backend as %q", got)
	}
	v2.run("rm /app/servers/app1")
	testkit.Eventually(t, "the proxy to drop the backend", func() bool {
		return procs.RespondsOK("http://"+proxy.HTTP+"/")(testkit.Context(t)) != nil
	})

	redis("SET", "/app/servers/app2", backendAddr)
	v2.await("get /app/servers/app2", backendAddr)
	v3.expect("get /app/servers/ --prefix", "/app/servers/app2\n"+backendAddr)
	v3.expect("put /service/leader h1", "OK")
	redis("FLUSHALL")
	v3.expect("get /service/leader --print-value-only", "h1")
	redis("DEL", "/app/servers/app2")

	port := fmt.Sprint(testkit.Ports(t, 1))
	supervisor, err := c.lab.Start(testkit.Context(t), procs.Spec{Name: "run", Path: pingdBinary, Workers: true, Args: []string{
		"run", "--name=shop", "--join=" + v3.node.Redis, "--admin-addr=off", "--app-ports=" + port,
		"--", testkit.Need(t, "python3", "python3"), "-m", "http.server", "--bind=127.0.0.1", "$PORT",
	}})
	must(t, err)
	must(t, supervisor.WaitReady(testkit.Context(t), procs.Listens("127.0.0.1:"+port)))
	v3.await("get /app/servers/ --prefix", "/app/servers/shop-"+port+"\n127.0.0.1:"+port)
	must(t, supervisor.Terminate(testkit.Context(t)))
	v3.await("get /app/servers/ --prefix", "")
}
