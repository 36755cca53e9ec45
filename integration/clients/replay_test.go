//go:build e2e

package clients

import (
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/respclient"
)

// libraryConn simulates a connection of a library that is not installed. The test sends the
// commands that the library sends according to its public sources, and reads the same parts of the
// replies. A lost connection fails the test, except in awaitClose.
type libraryConn struct {
	t    *testing.T
	conn *respclient.Conn
}

func dial(t *testing.T, addr string) *libraryConn {
	t.Helper()
	c, err := respclient.Dial(testkit.Context(t), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(testkit.Patience)); err != nil {
		t.Fatal(err)
	}
	return &libraryConn{t: t, conn: c}
}

// call sends one command. It splits words at spaces, and appends arg unchanged.
func (c *libraryConn) call(words string, arg ...string) respclient.Reply {
	c.t.Helper()
	r, err := c.conn.Call(append(strings.Fields(words), arg...)...)
	if err != nil {
		c.t.Fatalf("%s: %v", words, err)
	}
	return r
}

// callText is like call, but returns the text of a status or bulk reply.
func (c *libraryConn) callText(words string, arg ...string) string {
	c.t.Helper()
	return c.call(words, arg...).Text
}

// callExpectingError sends a command that must fail, and returns the text of the error.
func (c *libraryConn) callExpectingError(words string) string {
	c.t.Helper()
	_, err := c.conn.Call(strings.Fields(words)...)
	var refusal respclient.Error
	if !errors.As(err, &refusal) {
		c.t.Fatalf("%s: %v, want an error reply", words, err)
	}
	return string(refusal)
}

// check fails the test unless ok is true.
func (c *libraryConn) check(ok bool, format string, args ...any) {
	c.t.Helper()
	if !ok {
		c.t.Errorf(format, args...)
	}
}

// readEvent reads the next Pub/Sub message and returns its channel and the words of its text.
func (c *libraryConn) readEvent() (channel string, words []string) {
	c.t.Helper()
	for {
		r, err := c.conn.Read()
		if err != nil {
			c.t.Fatalf("wait for an event: %v", err)
		}
		// A message ends with its channel and its text. A "pmessage" has the pattern before them.
		if n := len(r.Items); n >= 3 && strings.HasSuffix(r.Items[0].Text, "message") {
			return r.Items[n-2].Text, strings.Fields(r.Items[n-1].Text)
		}
	}
}

// awaitClose waits until the node closes the connection. For some libraries that is the only sign
// of a new leader.
func (c *libraryConn) awaitClose() {
	c.t.Helper()
	for {
		_, err := c.conn.Read()
		var netErr net.Error
		switch {
		case errors.As(err, &netErr) && netErr.Timeout():
			c.t.Fatalf("the old leader has not closed the connection: %v", err)
		case err != nil:
			return
		}
	}
}

// replyMap returns a reply of alternating names and values as a map, in RESP2 and RESP3.
func replyMap(r respclient.Reply) map[string]string {
	m := map[string]string{}
	for pair := range slices.Chunk(r.Items, 2) {
		m[pair[0].Text] = pair[len(pair)-1].Text
	}
	return m
}

// parseAddress returns host:port from a reply of SENTINEL MASTER or REPLICAS. The port must be a
// number.
func parseAddress(t *testing.T, m map[string]string) string {
	t.Helper()
	if _, err := strconv.Atoi(m["port"]); err != nil || m["ip"] == "" {
		t.Fatalf("no address in %v", m)
	}
	return net.JoinHostPort(m["ip"], m["port"])
}

// isUsableReplica reports whether a replica has none of the flags for which libraries ignore it.
func isUsableReplica(flags string) bool {
	return flags != "" && !strings.Contains(flags, "s_down") && !strings.Contains(flags, "o_down") && !strings.Contains(flags, "disconnected")
}

// infoFields returns the fields of an INFO text.
func infoFields(text string) map[string]string {
	m := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			m[name] = value
		}
	}
	return m
}

// masterAddr gets the leader's address as all three libraries do.
func (c *libraryConn) masterAddr(name string) string {
	c.t.Helper()
	r := c.call("SENTINEL GET-MASTER-ADDR-BY-NAME", name)
	if len(r.Items) != 2 {
		c.t.Fatalf("get-master-addr-by-name: %+v", r)
	}
	return net.JoinHostPort(r.Items[0].Text, r.Items[1].Text)
}

// The test simulates three libraries. They connect, the leadership is transferred, and they must
// find the new leader. Each simulate function connects at once, and returns the check for after the
// transfer.
func TestLibrariesThatAreNotInstalled(t *testing.T) {
	_, target := startCluster(t, procs.CalmElections)
	libraries := []struct {
		name   string
		follow func(t *testing.T)
	}{{"Jedis", simulateJedis(t, target)}, {"Lettuce", simulateLettuce(t, target)}, {"StackExchange.Redis", simulateStackExchange(t, target)}}
	s := dial(t, target.Sentinels[0])
	s.call("AUTH", target.Password)
	oldLeader := s.masterAddr(target.Master)
	s.call("SENTINEL FAILOVER", target.Master)
	testkit.Eventually(t, "another leader", func() bool { return s.masterAddr(target.Master) != oldLeader })
	for _, f := range libraries {
		t.Run(f.name, func(t *testing.T) { f.follow(t) })
	}
}

// awaitReplicas waits until Sentinel lists two replicas that libraries would read from, and returns
// them with the leader.
func (c *libraryConn) awaitReplicas(subcommand, name string) (leader string, list []map[string]string) {
	c.t.Helper()
	testkit.Eventually(c.t, "two replicas", func() bool {
		leader, list = c.masterAddr(name), nil
		for _, r := range c.call("SENTINEL "+subcommand, name).Items {
			if m := replyMap(r); isUsableReplica(m["flags"]) && parseAddress(c.t, m) != leader {
				list = append(list, m)
			}
		}
		return len(list) == 2
	})
	return leader, list
}

// incrOnNewConn increments key on a new connection, and returns its value.
func incrOnNewConn(t *testing.T, key string, connect func() *libraryConn) int64 {
	t.Helper()
	return connect().call("INCR", key).Int
}

// connectToLeader returns a connection to a node that reports itself as the leader. The node closes it when
// it stops being the leader.
func connectToLeader(t *testing.T, connect func() *libraryConn) (c *libraryConn) {
	t.Helper()
	testkit.Eventually(t, "a node that reports the role master", func() bool {
		c = connect()
		role := c.call("ROLE").Items
		return len(role) > 0 && role[0].Text == "master"
	})
	return c
}
