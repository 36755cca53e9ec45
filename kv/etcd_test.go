package kv

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/kv/engine/mvcc"
	"pingd/kv/replica"
	"pingd/kv/resp/session"
)

func enableEtcd(t *testing.T, cfg *Config) {
	ln := testkit.Listen(t)
	cfg.Etcd = EtcdConfig{Listener: ln, URL: "http://" + ln.Addr().String(), Settings: mvcc.Settings{Bridged: []string{"/"}}}
}

// callEtcd sends a request to the JSON gateway, and returns the fields of the response that tests need.
func callEtcd(t *testing.T, n *Node, token, path string, request any) (response struct{ Token, Message string }) {
	t.Helper()
	body, err := json.Marshal(request)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.Addrs()["etcd"]+path, strings.NewReader(string(body)))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", token)
	req.Close = true
	resp, err := simhttp.Client(t).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if err := json.NewDecoder(resp.Body).Decode(&response); err != nil {
		t.Fatal(err)
	}
	return response
}

// putEtcd sets a key to "v", and returns the error message or "".
func putEtcd(t *testing.T, n *Node, token, key string) string {
	t.Helper()
	return callEtcd(t, n, token, "/v3/kv/put", map[string][]byte{"key": []byte(key), "value": []byte("v")}).Message
}

func TestEtcdClientsAreTheUsersOfTheRedisPort(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		nodes, _ := startCluster(t, 3, func(cfg *Config) {
			enableEtcd(t, cfg)
			cfg.Secrets = []string{"cluster"}
			cfg.Passwords = session.Passwords{Full: cfg.Secrets, Apps: []string{"app"}}
		})
		operator := dial(t, nodes[0])
		expectRedis := func(command, want string) {
			t.Helper()
			if got := operator.ask(command); got != want {
				t.Fatalf("%s: %s, want %s", command, got, want)
			}
		}
		expectPut := func(token, key, want string) {
			t.Helper()
			if got := putEtcd(t, nodes[2], token, key); got != want {
				t.Errorf("put %s: %q, want %q", key, got, want)
			}
		}
		login := func(user, password string) string {
			return callEtcd(t, nodes[1], "", "/v3/auth/authenticate", map[string]string{"name": user, "password": password}).Token
		}
		expectRedis("AUTH cluster", "+OK")
		expectRedis("ACL SETUSER shop on >pw ~/shop/* +@write", "+OK")
		shop := login("shop", "pw")
		expectPut(shop, "/shop/1", "")
		expectPut(shop, "/app/servers/a", "etcdserver: permission denied")
		expectPut("", "/shop/2", "etcdserver: user name is empty")
		expectRedis("EXISTS /shop/1 /app/servers/a /shop/2", ":1")

		// Although the bridged prefix covers them, pingd's own keys stay out of reach.
		expectPut(login("root", "app"), "/pingd/x", "")
		expectRedis("EXISTS /pingd/x", ":0")

		expectRedis("ACL DELUSER shop", ":1")
		nodes[2].server.RefreshAccounts(t.Context())
		expectPut(shop, "/shop/1", "etcdserver: invalid auth token")
	})
}

// A node starts again with the same registry of metrics, as it does to rebuild its data.
func TestEtcdPortFollowsTheConfiguration(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		dir, metrics := t.TempDir(), prometheus.NewRegistry()
		for _, on := range []bool{true, true, false} {
			cfg := singleNodeConfig(t, dir)
			cfg.Metrics = metrics
			if on {
				enableEtcd(t, &cfg)
			}
			n, stop := startNode(t, cfg)
			testkit.Eventually(t, "the announced URL", func() bool {
				return slices.ContainsFunc(n.Replica().Members(), func(m replica.Member) bool { return m.Etcd == cfg.Etcd.URL })
			})
			if on {
				if message := putEtcd(t, n, "", "k"); message != "" {
					t.Fatal(message)
				}
			}
			if status := n.Status().(Status).Etcd; (status != nil) != on || (on && (status.Keys != 1 || status.Watches != 0)) {
				t.Errorf("on is %v, and the status %+v", on, status)
			}
			if err := stop(); err != nil {
				t.Fatal(err)
			}
			if on && listens(t, n.Addrs()["etcd"]) {
				t.Error("the port is still open")
			}
		}
	})
}

// These settings are rules of the Redis port.
func TestEtcdWritesIgnoreTheRestrictionsOfRedisClients(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		nodes, _ := startCluster(t, 3, func(cfg *Config) {
			enableEtcd(t, cfg)
			cfg.FollowerWrites = "readonly"
		})
		for _, n := range nodes {
			operator := dial(t, n)
			if got := operator.ask("CONFIG SET min-replicas-to-write 5"); got != "+OK" {
				t.Fatal(got)
			}
			if got := operator.ask("SET k v"); !strings.HasPrefix(got, "-READONLY") && !strings.HasPrefix(got, "-NOREPLICAS") {
				t.Fatalf("SET: %s", got)
			}
			if got := operator.ask("CLIENT PAUSE 3600000 WRITE"); got != "+OK" {
				t.Fatal(got)
			}
		}
		began := time.Now()
		for _, n := range nodes {
			if message := putEtcd(t, n, "", "/app/servers/a"); message != "" || time.Since(began) > time.Minute {
				t.Errorf("put: %q after %s", message, time.Since(began))
			}
		}
	})
}
