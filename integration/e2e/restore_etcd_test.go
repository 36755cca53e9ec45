//go:build e2e

package e2e

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// etcdctl runs Debian's etcdctl against an address and returns what it printed.
func etcdctl(t *testing.T, addr string, args ...string) string {
	t.Helper()
	program := testkit.Need(t, "etcdctl", "etcd-client")
	cmd := exec.CommandContext(testkit.Context(t), program, append([]string{"--endpoints=" + addr, "--command-timeout=1m", "--dial-timeout=1m"}, args...)...)
	cmd.Env = append(os.Environ(), "ETCDCTL_API=3")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("etcdctl %v: %v\n%s", args, err, out)
	}
	return string(out)
}

// etcdKeys returns the keys with a prefix, with their values, revisions, versions and leases.
func etcdKeys(t *testing.T, addr, prefix string) string {
	t.Helper()
	_, keys, _ := strings.Cut(etcdctl(t, addr, "get", "--prefix", prefix, "--write-out=json"), `"kvs":`)
	return keys
}

// sendV2 sends a request for a key to etcd's v2 API.
func sendV2(t *testing.T, method, addr, keyAndQuery string) (status int, body string) {
	t.Helper()
	req, err := http.NewRequestWithContext(testkit.Context(t), method, "http://"+addr+"/v2/keys"+keyAndQuery, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

func expectOutput(t *testing.T, output string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(output, want) {
			t.Errorf("%q is not in the output:\n%s", want, output)
		}
	}
}

func expectRefusal(t *testing.T, want string, args ...string) {
	t.Helper()
	if _, stderr, err := runPingd(testkit.Context(t), t, args...); err == nil || !strings.Contains(stderr, want) {
		t.Errorf("pingd %v: got %v, want an error with %q", args, err, want)
	}
}

// The keys of a real etcd reach a store that does not serve etcd's API yet, as in
// docs/migration.md. From there they reach a second store: directly, through a backup, and through
// "etcdctl snapshot save".
func TestRestoreFromEtcd(t *testing.T) {
	t.Parallel()
	lab, ctx, dir := procs.ForTest(t), testkit.Context(t), t.TempDir()
	etcd, err := thirdparty.StartEtcdProgram(ctx, lab, thirdparty.DebianEtcd, "etcd", 1, "--enable-v2")
	if err != nil {
		t.Fatal(err)
	}
	old := etcd.Endpoints[0]
	lease := strings.Fields(etcdctl(t, old, "lease", "grant", "900"))[1]
	etcdctl(t, old, "put", "/service/config", "1")
	etcdctl(t, old, "put", "/service/config", "2")
	etcdctl(t, old, "put", "/service/leader", "pg1", "--lease="+lease)
	etcdctl(t, old, "put", "/app/servers/app1", "h4:8000")
	want := etcdKeys(t, old, "/service/")
	expectOutput(t, want, `"version":2`, `"lease":`)

	startStore := func(prefix string, servesEtcd bool) *procs.Node {
		cluster, err := procs.StartCluster(testkit.Context(t), lab, procs.ClusterConfig{Binary: pingdPath(t), Stores: 1, Prefix: prefix, Etcd: servesEtcd})
		if err != nil {
			t.Fatal(err)
		}
		return cluster.Stores[0]
	}
	expectCopy := func(addr string) {
		t.Helper()
		if got := etcdKeys(t, addr, "/service/"); got != want {
			t.Errorf("got %swant %s", got, want)
		}
		expectOutput(t, etcdctl(t, addr, "lease", "timetolive", lease), "granted with TTL(900s)")
		expectOutput(t, etcdctl(t, addr, "get", "/app/servers/app1"), "h4:8000")
	}

	// Redis keys neither count nor go.
	first := startStore("a-", false /* servesEtcd */)
	join := "--join=" + first.Redis
	redisCLI(t, first.Redis, "SET", "visits", "7")
	expectOutput(t, mustRun(t, "restore", "etcd://"+old, "--dry-run", join), "3 keys", "nothing was changed")
	expectOutput(t, mustRun(t, "restore", "etcd://"+old, join), "3 keys and 1 lease copied and verified", "the source has not changed")
	expectRefusal(t, "the cluster is not empty", "restore", "etcd://"+old, join)
	mustRun(t, "restore", "etcd://"+old, "--replace", join)
	expectOutput(t, redisCLI(t, first.Redis, "GET", "visits"), "7")

	first.Etcd = testkit.Addr(t)
	if err := first.Terminate(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	first.Use(pingdPath(t), "--etcd-addr="+first.Etcd)
	if err := first.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, procs.RespondsOK("http://"+first.Etcd+"/health"))
	expectCopy(first.Etcd)
	expectOutput(t, redisCLI(t, first.Redis, "GET", "/app/servers/app1"), "h4:8000")

	backup, snapshot := filepath.Join(dir, "store.pingd"), filepath.Join(dir, "snapshot.db")
	mustRun(t, "backup", backup, join)
	etcdctl(t, first.Etcd, "snapshot", "save", snapshot)
	expectOutput(t, mustRun(t, "check", snapshot), "etcd: 3 keys and 1 lease", "intact")

	// --replace removes the second store's own etcd key, but not the registration of a process.
	second := startStore("b-", true /* servesEtcd */)
	join = "--join=" + second.Redis
	redisCLI(t, second.Redis, "SET", "/app/servers/running", "h5:8000", "EX", "900")
	for _, source := range []string{"etcd://" + first.Etcd, backup, snapshot} {
		etcdctl(t, second.Etcd, "put", "/service/stray", "1")
		expectRefusal(t, "the cluster is not empty", "restore", source, join)
		mustRun(t, "restore", source, "--replace", join)
		expectCopy(second.Etcd)
		expectOutput(t, etcdctl(t, second.Etcd, "get", "/app/servers/running"), "h5:8000")
	}

	// A Redis dump has no etcd keys, and restoring it removes none.
	dump := filepath.Join(dir, "dump.rdb")
	_, warning, err := runPingd(testkit.Context(t), t, "backup", "--format=rdb", dump, join)
	if err != nil {
		t.Fatal(err)
	}
	expectOutput(t, warning, "no place for the etcd keyspace")
	expectOutput(t, mustRun(t, "restore", dump, "--replace", join), "keeps its 2 etcd keys")
	expectCopy(second.Etcd)

	// Directories of the v2 API keep their TTL, even if they are empty.
	if status, body := sendV2(t, http.MethodPut, old, "/session?dir=true&ttl=900"); status != http.StatusCreated {
		t.Fatalf("status %d: %s", status, body)
	}
	mustRun(t, "restore", "etcd://"+old, "--merge", join)
	_, directory := sendV2(t, http.MethodGet, second.Etcd, "/session")
	expectOutput(t, directory, `"dir":true`, `"ttl":`)

	etcdctl(t, old, "snapshot", "save", snapshot)
	expectRefusal(t, "hint: copy from the running etcd: pingd restore etcd://", "restore", snapshot, join)
}
