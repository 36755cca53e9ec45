//go:build e2e

package clients

import (
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// This file imitates StackExchange.Redis, the client library for .NET. It sends the commands that the
// library sends, and checks the parts of the replies on which the library relies.

// stackExchangeSentinel connects to a Sentinel as the library does.
func stackExchangeSentinel(t *testing.T, target Target, addr string) *libraryConn {
	t.Helper()
	c := dial(t, addr)
	c.call("AUTH", target.Password)
	list := c.call("SENTINEL MASTERS").Items
	c.check(len(list) == 1 && replyMap(list[0])["name"] == target.Master, "SENTINEL MASTERS: %+v", list)
	c.call("INFO replication")
	info := infoFields(c.callText("INFO server"))
	c.check(info["redis_mode"] == "sentinel" && info["run_id"] != "", "INFO server: %v", info)
	c.check(c.callText("PING") == "PONG", "PING did not return PONG")
	return c
}

// stackExchangeNode connects to a node. The library recognizes the kind of server by the commands
// that the server rejects.
func stackExchangeNode(t *testing.T, target Target, addr string) (c *libraryConn, role string) {
	t.Helper()
	c = dial(t, addr)
	c.call("AUTH", target.Password)
	c.call("CLIENT SETNAME app(SE.Redis-v2.8)")
	c.call("CLIENT SETINFO lib-name SE.Redis")
	c.call("CLIENT SETINFO lib-ver 2.8")
	id := c.call("CLIENT ID")
	c.check(id.Kind == ':' && id.Int > 0, "CLIENT ID: %+v", id)
	for name, want := range map[string]string{"timeout": "0", "replica-read-only": "no", "databases": "16"} {
		got := replyMap(c.call("CONFIG GET", name))[name]
		c.check(got == want, "CONFIG GET %s: %q, want %q", name, got, want)
	}
	unknown := c.callExpectingError("SENTINEL MASTERS") // only a Sentinel accepts this
	c.check(strings.HasPrefix(unknown, "ERR unknown command"), "SENTINEL MASTERS: %s", unknown)
	replication := infoFields(c.callText("INFO replication"))
	role = replication["role"]
	hasMasterAddr := replication["master_host"] != "" && replication["master_port"] != ""
	c.check(role == "master" || (role == "slave" && hasMasterAddr), "INFO replication: %v", replication)
	server := infoFields(c.callText("INFO server"))
	c.check(server["redis_mode"] == "standalone" && strings.Count(server["redis_version"], ".") == 2 && server["run_id"] != "",
		"INFO server: %v", server)
	c.callExpectingError("CLUSTER NODES") // only a node of a Redis Cluster accepts this
	c.check(c.callText("ECHO id-of-mine") == "id-of-mine", "ECHO did not return its argument")
	tie := c.call("GET __Booksleeve_TieBreak") // the library reads this key to choose among several masters
	c.check(tie.Nil, "the tie breaker is set: %+v", tie)
	return c, role
}

// simulateStackExchange connects as StackExchange.Redis 2 does with serviceName in its
// configuration. The returned function checks that the library would follow a failover.
func simulateStackExchange(t *testing.T, target Target) (checkFailover func(t *testing.T)) {
	// The library queries one Sentinel, and listens for failovers on another connection.
	sentinel := stackExchangeSentinel(t, target, target.Sentinels[0])
	listener := stackExchangeSentinel(t, target, target.Sentinels[1])
	listener.call("SUBSCRIBE +switch-master")
	listener.call("SUBSCRIBE +sentinel")
	others := sentinel.call("SENTINEL SENTINELS", target.Master).Items
	sentinel.check(len(others) == 2 && parseAddress(t, replyMap(others[0])) != "", "SENTINEL SENTINELS: %+v", others)
	connect := func(t *testing.T) *libraryConn {
		c, _ := stackExchangeNode(t, target, sentinel.masterAddr(target.Master))
		return c
	}
	testkit.Eventually(t, "a leader and two replicas that report their roles", func() bool {
		leader, list := sentinel.awaitReplicas("REPLICAS", target.Master)
		_, role := stackExchangeNode(t, target, leader)
		rolesMatch := role == "master"
		for _, m := range list {
			_, role := stackExchangeNode(t, target, parseAddress(t, m))
			rolesMatch = rolesMatch && role == "slave"
		}
		return rolesMatch
	})
	// The library has two connections to the master: one for commands and one for subscriptions.
	node := connectToLeader(t, func() *libraryConn { return connect(t) })
	changes := connectToLeader(t, func() *libraryConn { return connect(t) })
	changes.call("SUBSCRIBE __Booksleeve_MasterChanged")
	before := incrOnNewConn(t, "replay:stackexchange", func() *libraryConn { return connect(t) })
	return func(t *testing.T) {
		listener.t, sentinel.t, node.t, changes.t = t, t, t, t // report failures to the current test
		for {
			channel, words := listener.readEvent()
			if channel == "+switch-master" { // name, old host and port, new host and port
				listener.check(words[0] == target.Master && len(words) == 5, "%s %v", channel, words)
				break
			}
		}
		node.awaitClose()
		changes.awaitClose()
		if after := incrOnNewConn(t, "replay:stackexchange", func() *libraryConn { return connect(t) }); after <= before {
			t.Errorf("the counter went from %d to %d", before, after)
		}
	}
}
