//go:build e2e

package sentinel

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"pingd/integration/testkit"
	"pingd/integration/testkit/respclient"
)

func init() { logging.Disable() } // go-redis would write to standard error

// startRedis starts a redis-server on a free port and returns its address. config is added to its
// configuration file, and args to its command line.
func startRedis(t *testing.T, config string, args ...string) string {
	t.Helper()
	path := testkit.Need(t, "redis-server", "redis-server")
	addr := testkit.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	dir := t.TempDir()
	file := filepath.Join(dir, "redis.conf")
	config += "\nport " + port + "\nbind " + host + "\ndir " + dir + "\n"
	if len(args) == 0 { // a Sentinel has its address in its configuration
		config += "replica-announce-ip " + host + "\nrepl-diskless-sync-delay 0\n"
	}
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path, append([]string{file}, args...)...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	testkit.Eventually(t, "redis-server listens", func() bool {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	return addr
}

// varying matches numbers and identifiers, which differ between any two Sentinels.
var varying = regexp.MustCompile(`[0-9a-f]{40}|[0-9]+`)

// This endpoint and Redis Sentinel reply to the same commands with the same bytes, except for
// numbers and identifiers.
func TestSameRepliesAsRedisSentinel(t *testing.T) {
	master := startRedis(t, "save ''")
	host, port, _ := net.SplitHostPort(master)
	redisSentinel := startRedis(t, "sentinel monitor master "+host+" "+port+" 1", "--sentinel")
	view := View{Term: 0, Leader: "a", Quorum: 1, Self: "a", Nodes: []Node{
		{Name: "a", Host: host, SentinelPort: 1, Alive: true, Voter: true},
	}}
	_, _ = fmt.Sscan(port, &view.Nodes[0].RedisPort)
	ours := startServer(t, newFakeCluster(view))
	realConn := func() net.Conn {
		conn, err := net.Dial("tcp", redisSentinel)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
		return conn
	}
	// Redis Sentinel learns the run ID of its master after a moment.
	testkit.Eventually(t, "Sentinel knows the master", func() bool {
		reply := sendCommands(t, realConn(), "SENTINEL MASTER master")
		return strings.Contains(reply, "runid\r\n$40\r\n") && strings.Contains(reply, "flags\r\n$6\r\nmaster\r\n")
	})
	for _, proto := range []string{"2", "3"} {
		for _, line := range []string{
			"SENTINEL GET-MASTER-ADDR-BY-NAME master", "SENTINEL GET-MASTER-ADDR-BY-NAME x", "SENTINEL GET-MASTER-ADDR-BY-NAME",
			"SENTINEL MASTER master", "SENTINEL MASTER x", "SENTINEL MASTER", "SENTINEL MASTERS", "SENTINEL MASTERS x",
			"SENTINEL REPLICAS master", "SENTINEL REPLICAS x", "SENTINEL SLAVES master", "SENTINEL SLAVES",
			"SENTINEL SENTINELS master", "SENTINEL SENTINELS x", "SENTINEL MYID", "SENTINEL MYID x",
			"SENTINEL CKQUORUM master", "SENTINEL CKQUORUM x", "SENTINEL FAILOVER x", "SENTINEL FAILOVER master",
			"SENTINEL PENDING-SCRIPTS", "SENTINEL FLUSHCONFIG", "SENTINEL IS-MASTER-DOWN-BY-ADDR h 1 0 *",
			"SENTINEL IS-MASTER-DOWN-BY-ADDR h x 0 *", "SENTINEL IS-MASTER-DOWN-BY-ADDR", "SENTINEL INFO-CACHE x", "SENTINEL INFO-CACHE",
			"SENTINEL FOO", "SENTINEL", "SENTINEL SET master", "SENTINEL SET x quorum 1", "SENTINEL SET master foo bar",
			"SENTINEL SET master quorum x", "SENTINEL SET master quorum 0", "SENTINEL SET master quorum 1 quorum",
			"SENTINEL SET master down-after-milliseconds 0", "SENTINEL SET master failover-timeout -1", "SENTINEL SET master parallel-syncs x",
			"SENTINEL SET master quorum 1", "SENTINEL DEBUG", "SENTINEL DEBUG foo", "SENTINEL DEBUG foo 1",
			"SENTINEL DEBUG info-period x", "SENTINEL DEBUG info-period", "SENTINEL CONFIG", "SENTINEL CONFIG GET",
			"SENTINEL CONFIG GET a b", "SENTINEL CONFIG GET nothing", "SENTINEL CONFIG GET announce-port", "SENTINEL CONFIG SET foo bar",
			"SENTINEL CONFIG SET foo", "SENTINEL CONFIG WHAT x", "SENTINEL RESET", "SENTINEL REMOVE", "SENTINEL MONITOR a",
			"ROLE", "ROLE x", "PING", "PING a", "PING a b", "GET x", "GET", "ECHO a b c", "PUBLISH a b", "PUBLISH", "INFO sentinel",
			"AUTH", "AUTH x", "AUTH a b c", "AUTH nobody x", "AUTH default x", "HELLO 4", "HELLO x", "HELLO 3 AUTH a", "HELLO 3 AUTH nobody b", "HELLO 3 SETNAME",
			"CLIENT TRACKING on", "CLIENT TRACKING maybe", "CLIENT TRACKING", "CLIENT TRACKINGINFO", "CLIENT GETREDIR", "CLIENT CACHING yes",
			"CLIENT KILL ID 99999", "CLIENT KILL FOO x", "CLIENT KILL 1.2.3.4:5", "CLIENT KILL", "CLIENT KILL USER nobody", "CLIENT KILL ID x", "CLIENT KILL TYPE foo",
			"CLIENT REPLY x", "CLIENT REPLY", "CLIENT UNBLOCK 99999", "CLIENT UNBLOCK x", "CLIENT UNBLOCK 1 foo", "CLIENT UNPAUSE", "CLIENT LIST ID x", "CLIENT LIST TYPE foo",
			"CLIENT LIST FOO", "CLIENT NO-EVICT on", "CLIENT NO-EVICT x", "COMMAND INFO nosuch", "COMMAND FOO", "COMMAND DOCS nosuch",
			"COMMAND COUNT x", "COMMAND GETKEYS", "COMMAND GETKEYS PING", "COMMAND GETKEYS GET a", "COMMAND GETKEYS PING a", "COMMAND GETKEYS ROLE a",
			"COMMAND GETKEYSANDFLAGS PING", "COMMAND GETKEYSANDFLAGS PING a", "COMMAND HELP x", "COMMAND LIST FILTERBY x", "COMMAND LIST FILTERBY PATTERN subs*", "COMMAND LIST FILTERBY PATTERN acl|w*", "COMMAND LIST x",
			"ACL", "ACL FOO", "ACL WHOAMI", "ACL WHOAMI x", "ACL USERS", "ACL LIST", "ACL GETUSER default", "ACL GETUSER nobody", "ACL GETUSER",
			"ACL LOG RESET", "ACL SETUSER", "ACL DELUSER", "ACL HELP x", "SENTINEL REMOVE x", "INFO nosuch", "INFO sentinel nosuch",
			"SENTINEL IS-MASTER-DOWN-BY-ADDR h 1 x *", "SENTINEL HELP x", "SENTINEL FLUSHCONFIG x", "SENTINEL PENDING-SCRIPTS x", "SENTINEL SIMULATE-FAILURE",
			"SENTINEL SET master rename-command a", "SENTINEL SET master master-reboot-down-after-period -1",
			"CLIENT", "CLIENT FOO", "CLIENT GETNAME", "CLIENT GETNAME x", "CLIENT SETNAME a", "CLIENT GETNAME", "CLIENT ID", "CLIENT SETNAME",
			"SUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "UNSUBSCRIBE x", "SUBSCRIBE a b", "PSUBSCRIBE a*", "PUNSUBSCRIBE", "UNSUBSCRIBE b", "UNSUBSCRIBE",
			"*1\r\n$100\r\n" + strings.Repeat("x", 100), "*2\r\n$3\r\nGET\r\n$200\r\n" + strings.Repeat("y", 200),
			"*3\r\n$3\r\nabc\r\n$200\r\n" + strings.Repeat("y", 200) + "\r\n$2\r\nzz",
		} {
			send := []string{"HELLO " + proto, line}
			want, got := sendCommands(t, realConn(), send...), sendCommands(t, dial(t, ours), send...)
			w, g := varying.ReplaceAllString(want, "N"), varying.ReplaceAllString(got, "N")
			if w != g {
				t.Errorf("RESP%s %s\n got %s\nwant %s", proto, line, oneLine(got), oneLine(want))
			}
		}
	}
}

// startRedisPair starts a Redis master "a" and its replica "b". view returns a View of the two with
// the given leader, and addrs has their addresses by name.
func startRedisPair(t *testing.T) (view func(leader string) View, addrs map[string]string) {
	t.Helper()
	a := startRedis(t, "save ''")
	host, port, _ := net.SplitHostPort(a)
	b := startRedis(t, "save ''\nreplicaof "+host+" "+port)
	nodes := []Node{{Name: "a", Host: host, Alive: true, Voter: true}, {Name: "b", Alive: true, Voter: true}}
	_, _ = fmt.Sscan(port, &nodes[0].RedisPort)
	nodes[1].Host, port, _ = net.SplitHostPort(b)
	_, _ = fmt.Sscan(port, &nodes[1].RedisPort)
	term := uint64(1)
	view = func(leader string) View {
		term++
		return View{Term: term, Leader: leader, Quorum: 2, Self: leader, Nodes: nodes}
	}
	return view, map[string]string{"a": a, "b": b}
}

// A go-redis failover client finds the master through the endpoint, and follows a change of the
// leader.
func TestGoRedisFollowsTheMaster(t *testing.T) {
	view, addrs := startRedisPair(t)
	cluster := newFakeCluster(view("a"))
	s := startServer(t, cluster, func(c *Config) { c.Passwords.Full = []string{"pw"} })
	c := redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: "master", SentinelAddrs: []string{s.Addr().String()}, SentinelPassword: "pw",
		DialTimeout: testkit.Patience, ReadTimeout: testkit.Patience,
	})
	defer c.Close()
	ctx := testkit.Context(t)
	port := func() string {
		info, _ := c.Info(ctx, "server").Result()
		_, rest, _ := strings.Cut(info, "tcp_port:")
		p, _, _ := strings.Cut(rest, "\r\n")
		return p
	}
	portOf := func(name string) string {
		_, p, _ := net.SplitHostPort(addrs[name])
		return p
	}
	if got := port(); got != portOf("a") {
		t.Fatalf("connected to port %s, want the port of %s", got, addrs["a"])
	}
	// go-redis sends SUBSCRIBE without waiting for the reply, and would miss an earlier event.
	testkit.Eventually(t, "the subscription of go-redis", func() bool { return s.hub.count() == 1 })
	if _, err := respclient.Ask(ctx, addrs["b"], "REPLICAOF", "NO", "ONE"); err != nil {
		t.Fatal(err)
	}
	cluster.set(view("b"))
	testkit.Eventually(t, "go-redis moved to the new master", func() bool { return port() == portOf("b") })

	sentinel := redis.NewSentinelClient(&redis.Options{Addr: s.Addr().String(), Password: "pw", ReadTimeout: testkit.Patience})
	defer sentinel.Close()
	m, err := sentinel.Master(ctx, "master").Result()
	if err != nil || m["flags"] != "master" || m["num-slaves"] != "1" {
		t.Errorf("Master: %v %v", m, err)
	}
	list, err := sentinel.Replicas(ctx, "master").Result()
	if err != nil || len(list) != 1 || net.JoinHostPort(list[0]["ip"], list[0]["port"]) != addrs["a"] {
		t.Errorf("Replicas: %v %v", list, err)
	}
}

const redisPy = `
import sys
from redis.sentinel import Sentinel
s = Sentinel([("127.0.0.1", int(sys.argv[1]))], socket_timeout=180)
print(*s.discover_master("master"))
for r in s.discover_slaves("master"): print(*r)
m = s.master_for("master", socket_timeout=180)
m.set("k", "v")
print(m.get("k").decode())
`

// redis-py finds the master and the replica through the endpoint, and can write to the master.
func TestRedisPyFindsTheMaster(t *testing.T) {
	python := testkit.Need(t, "/usr/bin/python3", "python3") // Debian's, which finds Debian's packages
	if err := exec.Command(python, "-c", "import redis.sentinel").Run(); err != nil {
		t.Fatalf("redis-py is missing: install python3-redis, or run .ci/setup: %v", err)
	}
	view, addrs := startRedisPair(t)
	s := startServer(t, newFakeCluster(view("a")))
	_, port, _ := net.SplitHostPort(s.Addr().String())
	out, err := exec.Command(python, "-c", redisPy, port).CombinedOutput()
	want := strings.ReplaceAll(addrs["a"], ":", " ") + "\n" + strings.ReplaceAll(addrs["b"], ":", " ") + "\nv\n"
	if err != nil || string(out) != want {
		t.Errorf("%v\n%s\nwant\n%s", err, out, want)
	}
}

// redis-cli can display the endpoint's replies. want is a part of its output.
func TestRedisCli(t *testing.T) {
	cli := testkit.Need(t, "redis-cli", "redis-tools")
	s := startServer(t, newFakeCluster(threeNodes()))
	_, port, _ := net.SplitHostPort(s.Addr().String())
	for _, tc := range []struct{ args, want string }{
		{"sentinel get-master-addr-by-name master", "10.0.0.1\n6379\n"},
		{"-3 sentinel get-master-addr-by-name master", "10.0.0.1\n6379\n"},
		{"info sentinel", "master0:name=master,status=ok,address=10.0.0.1:6379,slaves=2,sentinels=3"},
		{"sentinel replicas master", "host-c:6380"},
		{"sentinel help", "Prints this help"},
		{"client info", "resp=2"},
		{"client help", "SETNAME"},
		{"command", "psubscribe"},
	} {
		out, err := exec.Command(cli, append([]string{"-p", port}, strings.Fields(tc.args)...)...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), tc.want) {
			t.Errorf("redis-cli %s: %v\n%s\nwant %q", tc.args, err, out, tc.want)
		}
	}
}

// For a master, a replica and two Sentinels, this endpoint and Redis Sentinel reply with the same
// fields in the same order and with the same values, except for numbers and identifiers.
func TestSameListsAsRedisSentinel(t *testing.T) {
	view, addrs := startRedisPair(t)
	host, port, _ := net.SplitHostPort(addrs["a"])
	config := "sentinel monitor master " + host + " " + port + " 2"
	redisSentinels := []string{startRedis(t, config, "--sentinel"), startRedis(t, config, "--sentinel")}
	ourView := view("a")
	ourView.Nodes = slices.Clone(ourView.Nodes)
	for i := range ourView.Nodes {
		ourView.Nodes[i].SentinelPort, ourView.Nodes[i].RunID = 26379+i, strings.Repeat("a", 40)
	}
	ourView.Nodes[1].LastContact = time.Millisecond
	ours := startServer(t, newFakeCluster(ourView))
	query := func(addr, proto, line string) string {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
		return varying.ReplaceAllString(sendCommands(t, conn, "HELLO "+proto, line), "N")
	}
	// Make the Sentinels poll more often than the default of every ten seconds.
	for _, addr := range redisSentinels {
		query(addr, "2", "SENTINEL DEBUG info-period 100 ping-period 100 publish-period 100 ask-period 100")
	}
	for _, proto := range []string{"2", "3"} {
		for _, line := range []string{
			"SENTINEL MASTER master", "SENTINEL MASTERS", "SENTINEL REPLICAS master", "SENTINEL SLAVES master", "SENTINEL SENTINELS master",
			"SENTINEL CKQUORUM master", "SENTINEL GET-MASTER-ADDR-BY-NAME master", "ROLE", "INFO sentinel",
		} {
			got := query(ours.Addr().String(), proto, line)
			testkit.Await(t, func(context.Context) error { // Sentinels need time to find each other
				if want := query(redisSentinels[0], proto, line); got != want {
					return fmt.Errorf("RESP%s %s\n got %s\nwant %s", proto, line, oneLine(got), oneLine(want))
				}
				return nil
			})
		}
	}
}

func TestListensOnAddr(t *testing.T) {
	s := startServer(t, newFakeCluster(threeNodes()), func(c *Config) { c.Listener, c.Addr = nil, "127.0.0.1:0" })
	if got := sendCommands(t, dial(t, s), "PING"); got != "+PONG\r\n" {
		t.Errorf("PING: %q", got)
	}
}
