//go:build e2e

package clients

import (
	"strings"
	"testing"
)

// This file imitates Lettuce, a client library for Java. A libraryConn sends the commands that the
// library sends, and checks the parts of the replies on which the library relies.

// lettuceLogin connects to a Sentinel or a node as the library does.
func lettuceLogin(t *testing.T, target Target, addr string) *libraryConn {
	t.Helper()
	c := dial(t, addr)
	hello := replyMap(c.call("HELLO 3 AUTH default", target.Password, "SETNAME", "app"))
	c.check(hello["version"] != "" && hello["mode"] != "", "HELLO: %v", hello)
	c.call("CLIENT SETINFO lib-name Lettuce")
	c.call("CLIENT SETINFO lib-ver 7.0.0")
	// Lettuce accepts an error, which older Redis versions return too
	c.callExpectingError("CLIENT MAINT_NOTIFICATIONS on")
	return c
}

// lettuceTopology discovers the topology as Lettuce's MasterReplica does, and returns the leader.
func lettuceTopology(t *testing.T, target Target, c *libraryConn) (leader string) {
	t.Helper()
	leader = parseAddress(t, replyMap(c.call("SENTINEL MASTER", target.Master)))
	c.awaitReplicas("SLAVES", target.Master)
	return leader
}

// simulateLettuce connects as MasterReplica of Lettuce 6 and 7 does with a Sentinel URI. Lettuce
// subscribes to all channels, and reads the topology again five seconds after the first relevant
// event. The returned function checks that the library would follow a failover.
func simulateLettuce(t *testing.T, target Target) (checkFailover func(t *testing.T)) {
	var listeners []*libraryConn
	for _, s := range target.Sentinels {
		c := lettuceLogin(t, target, s)
		c.call("PSUBSCRIBE *")
		listeners = append(listeners, c)
	}
	sentinel := lettuceLogin(t, target, target.Sentinels[0])
	leader := lettuceTopology(t, target, sentinel)
	node := connectToLeader(t, func() *libraryConn { return lettuceLogin(t, target, lettuceTopology(t, target, sentinel)) })
	before := incrOnNewConn(t, "replay:lettuce", func() *libraryConn { return lettuceLogin(t, target, leader) })
	return func(t *testing.T) {
		for _, c := range listeners {
			c.t = t
			c.awaitLettuceEvents(target.Master)
		}
		node.t, sentinel.t = t, t
		node.awaitClose()
		after := incrOnNewConn(t, "replay:lettuce", func() *libraryConn { return lettuceLogin(t, target, lettuceTopology(t, target, sentinel)) })
		if after <= before {
			t.Errorf("the counter went from %d to %d", before, after)
		}
	}
}

// awaitLettuceEvents waits for the events that make Lettuce read the topology again, and checks
// that they have the form that it expects.
func (c *libraryConn) awaitLettuceEvents(name string) {
	c.t.Helper()
	for switched, replicas := false, 0; !switched || replicas < 2; {
		channel, words := c.readEvent()
		text := strings.Join(words, " ")
		switch channel {
		case "+switch-master":
			c.check(strings.HasPrefix(text, name+" "), "%s %s", channel, text)
			switched = true
		case "+elected-leader":
			c.check(strings.HasPrefix(text, "master "+name+" "), "%s %s", channel, text)
		case "+slave":
			c.check(strings.Contains(text, "@ "+name+" "), "%s %s", channel, text)
			replicas++
		}
	}
}
