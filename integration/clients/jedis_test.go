//go:build e2e

package clients

import (
	"net"
	"testing"
)

// This file imitates Jedis, a client library for Java. A libraryConn sends the commands that the
// library sends, and checks the parts of the replies on which the library relies.

// jedisLogin connects to a Sentinel or a node as the library does.
func jedisLogin(t *testing.T, target Target, addr string) *libraryConn {
	t.Helper()
	c := dial(t, addr)
	c.call("AUTH", target.Password)
	hello := replyMap(c.call("HELLO 3"))
	c.check(hello["server"] == "redis", "HELLO: %v", hello)
	c.call("CLIENT SETNAME app")
	c.call("CLIENT SETINFO lib-name jedis")
	c.call("CLIENT SETINFO lib-ver 7.0.0")
	return c
}

// simulateJedis connects as JedisSentineled of Jedis 6 and 7 does, with reads from replicas. The
// returned function checks that the library would follow a failover.
func simulateJedis(t *testing.T, target Target) (checkFailover func(t *testing.T)) {
	var listeners []*libraryConn
	var leader string
	for _, s := range target.Sentinels {
		c := jedisLogin(t, target, s)
		leader, _ = c.awaitReplicas("SLAVES", target.Master)
		c.call("SUBSCRIBE +switch-master +sdown -sdown +slave")
		listeners = append(listeners, c)
	}
	sentinel := jedisLogin(t, target, target.Sentinels[0])
	node := connectToLeader(t, func() *libraryConn {
		c := jedisLogin(t, target, sentinel.masterAddr(target.Master))
		c.call("SELECT 0")
		return c
	})
	before := incrOnNewConn(t, "replay:jedis", func() *libraryConn { return jedisLogin(t, target, leader) })
	return func(t *testing.T) {
		for _, c := range listeners {
			c.t = t
			newLeader := c.awaitJedisEvents(target.Master, leader)
			after := incrOnNewConn(t, "replay:jedis", func() *libraryConn { return jedisLogin(t, target, newLeader) })
			if after <= before {
				t.Errorf("the counter went from %d to %d", before, after)
			}
			before = after
		}
		node.t = t
		node.awaitClose()
	}
}

// awaitJedisEvents reads events until they have announced a new leader and its two replicas. Jedis
// accesses the words of an event by position, and fails permanently if a word is missing:
//
//	+switch-master          NAME OLD-IP OLD-PORT NEW-IP NEW-PORT
//	events about a replica  slave ADDRESS IP PORT @ NAME MASTER-IP MASTER-PORT
func (c *libraryConn) awaitJedisEvents(name, leader string) (newLeader string) {
	c.t.Helper()
	newLeader = leader
	for replicas := 0; newLeader == leader || replicas < 2; {
		switch channel, words := c.readEvent(); {
		case channel == "+switch-master":
			c.check(words[0] == name, "%s %v", channel, words)
			newLeader, replicas = net.JoinHostPort(words[3], words[4]), 0
		case channel == "+slave":
			c.check(words[5] == name && net.JoinHostPort(words[6], words[7]) == newLeader, "%s %v, the leader is %s", channel, words, newLeader)
			replicas++
		case words[0] == "master", channel == "-sdown" && len(words) < 6: // not about a replica
		default:
			c.check(words[5] == name, "%s %v", channel, words)
		}
	}
	return newLeader
}
