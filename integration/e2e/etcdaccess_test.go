//go:build e2e

package e2e

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	clientv3 "go.etcd.io/etcd/client/v3"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// startEtcdStore starts a single store that serves etcd's API, and returns the address of that port.
func startEtcdStore(t *testing.T, args ...string) (store *singleProcess, addr string) {
	t.Helper()
	addr = testkit.Addr(t)
	store = startSingle(t, procs.ForTest(t), "s1", "store", append(args, "--etcd-addr="+addr)...)
	if err := store.WaitReady(testkit.Context(t), procs.Listens(addr)); err != nil {
		t.Fatal(err)
	}
	return store, addr
}

// expectEtcdctl runs etcdctl with the flags and the words of command, and checks that its output contains want.
func expectEtcdctl(t *testing.T, flags []string, command, want string) {
	t.Helper()
	patient := []string{"--dial-timeout=" + testkit.Patience.String(), "--command-timeout=" + testkit.Patience.String()}
	cmd := exec.CommandContext(testkit.Context(t), testkit.Need(t, "etcdctl", "etcd-client"), slices.Concat(patient, flags, strings.Fields(command))...)
	if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
		t.Errorf("etcdctl %s: got %q, want %q", command, out, want)
	}
}

// fetchWithTLS returns the response to a GET request and its body. The client offers HTTP/1.1 and HTTP/2.
func fetchWithTLS(ctx context.Context, url string, config *tls.Config) (*http.Response, string, error) {
	transport := &http.Transport{TLSClientConfig: config.Clone(), ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, "", err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp, string(body), err
}

func TestEtcdPortWithCertificates(t *testing.T) {
	dir := createCertificates(t)
	file := func(name string) string { return filepath.Join(dir, name) }
	_, addr := startEtcdStore(t, "--tls-cert="+file("node.crt"), "--tls-key="+file("node.key"), "--tls-ca="+file("ca.crt"), "--tls-name=pingd", "--tls-limit-clients")
	// The node's certificate has only the name pingd, which etcdctl cannot be told to verify.
	as := func(name string) []string {
		return []string{"--endpoints=https://" + addr, "--insecure-skip-tls-verify", "--cert=" + file(name+".crt"), "--key=" + file(name+".key")}
	}
	expectEtcdctl(t, as("shop"), "put k v", "OK")
	expectEtcdctl(t, as("shop"), "member list", "https://"+addr)
	expectEtcdctl(t, as("shop"), "defrag", "permission denied")
	expectEtcdctl(t, as("node"), "defrag", "Finished")

	ctx, shop := testkit.Context(t), clientTLSConfig(t, dir)
	if resp, body, err := fetchWithTLS(ctx, "https://"+addr+"/version", shop); err != nil || resp.ProtoMajor != 1 || !strings.Contains(body, "etcdserver") {
		t.Errorf("with a certificate: %+v, %s, %v", resp, body, err)
	}
	if _, body, err := fetchWithTLS(ctx, "https://"+addr+"/version", &tls.Config{RootCAs: shop.RootCAs, ServerName: "pingd"}); err == nil {
		t.Errorf("without a certificate: %s", body)
	}
	if _, body, err := fetchWithTLS(ctx, "http://"+addr+"/version", nil); !strings.Contains(body, "TLS only") {
		t.Errorf("without TLS: %s, %v", body, err)
	}
}

func TestEtcdPortWithSecrets(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"cluster", "app"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	store, addr := startEtcdStore(t, "--secret-file="+filepath.Join(dir, "cluster"), "--app-secret-file="+filepath.Join(dir, "app"))
	ctx := testkit.Context(t)
	operator := redis.NewClient(&redis.Options{Addr: store.Redis, Password: "cluster"})
	defer operator.Close()
	testkit.Await(t, func(ctx context.Context) error {
		return operator.ACLSetUser(ctx, "patroni", "on", ">pw", "~/service/*", "+@read", "+@write", "-@dangerous").Err()
	})
	for _, c := range []struct{ command, want string }{
		{"get k", "user name is empty"},
		{"--user=root:guess get k", "authentication failed"},
		{"--user=root:app put k v", "OK"},
		{"--user=root:app compact 2", "compacted revision 2"},
		{"--user=root:app defrag", "permission denied"},
		{"--user=root:cluster defrag", "Finished"},
		{"--user=patroni:pw put /service/a v", "OK"},
		{"--user=patroni:pw get --prefix /service/", "/service/a"},
		{"--user=patroni:pw get --prefix /service", "permission denied"},
	} {
		expectEtcdctl(t, []string{"--endpoints=" + addr}, c.command, c.want)
	}
	for userinfo, want := range map[string]int{"": http.StatusUnauthorized, "patroni:guess@": http.StatusUnauthorized, "patroni:pw@": http.StatusOK} {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+userinfo+addr+"/v2/keys/service/a", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Close = true
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		if _ = resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("v2 as %q: %s", userinfo, resp.Status)
		}
	}

	metrics, err := getter("http://operator:cluster@" + store.Admin + "/metrics")(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range regexp.MustCompile(`pingd_etcd_[a-z_]+`).FindAllString(readDocument(t, "docs/monitoring.md"), -1) {
		if !strings.Contains(metrics, "# TYPE "+name+" ") {
			t.Errorf("the store does not export %s", name)
		}
	}

	// An open watch does not delay a stop, continues after the restart, and ends with its user.
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}, Username: "patroni", Password: "pw", Context: ctx})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	watch := client.Watch(ctx, "/service/", clientv3.WithPrefix(), clientv3.WithRev(2))
	if first := <-watch; len(first.Events) != 1 {
		t.Fatalf("the watch begins with %+v", first)
	}
	if err := store.Terminate(ctx); err != nil {
		t.Fatal(err)
	}
	if err := store.Restart(ctx); err != nil {
		t.Fatal(err)
	}
	root := []string{"--endpoints=" + addr, "--user=root:cluster"}
	expectEtcdctl(t, root, "put /service/b v", "OK")
	if next := <-watch; len(next.Events) != 1 || string(next.Events[0].Kv.Key) != "/service/b" {
		t.Fatalf("after the restart: %+v, %v", next, next.Err())
	}
	testkit.Await(t, func(ctx context.Context) error { return operator.ACLSetUser(ctx, "patroni", "resetkeys").Err() })
	expectEtcdctl(t, root, "put /service/c v", "OK")
	for last := range watch {
		if len(last.Events) > 0 {
			t.Fatalf("after the user has lost its keys: %+v", last)
		}
	}
	if ctx.Err() != nil {
		t.Error("the watch has not ended")
	}
}
