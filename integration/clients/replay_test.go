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

// talk is a connection of a library that is not installed: the test sends what the library's
// public sources send, and reads from the answers what they read. A lost connection
// fails the test, except in closed.
type talk struct {
	t    *testing.T
	conn *respclient.Conn
}

func dial(t *testing.T, addr string) *talk {
	t.Helper()
	c, err := respclient.Dial(testkit.Context(t), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(testkit.Patience)); err != nil {
		t.Fatal(err)
	}
	return &talk{t: t, conn: c}
}

// call sends one command: words is split at spaces, arg is not.
func (c *talk) call(words string, arg ...string) respclient.Reply {
	c.t.Helper()
	r, err := c.conn.Call(append(strings.Fields(words), arg...)...)
	if err != nil {
		c.t.Fatalf("%s: %v", words, err)
	}
	return r
}

// text is call for a status or bulk reply.
func (c *talk) text(words string, arg ...string) string {
	c.t.Helper()
	return c.call(words, arg...).Text
}

// refused is call for a command that must return an error; it returns the error's text.
func (c *talk) refused(words string) string {
	c.t.Helper()
	_, err := c.conn.Call(strings.Fields(words)...)
	var refusal respclient.Error
	if !errors.As(err, &refusal) {
		c.t.Fatalf("%s: %v, want an error reply", words, err)
	}
	return string(refusal)
}

// check fails the test unless ok is true.
func (c *talk) check(ok bool, format string, args ...any) {
	c.t.Helper()
	if !ok {
		c.t.Errorf(format, args...)
	}
}

// event reads the next message and returns its channel and the words of its text.
func (c *talk) event() (channel string, words []string) {
	c.t.Helper()
	for {
		r, err := c.conn.Read()
		if err != nil {
			c.t.Fatalf("wait for an event: %v", err)
		}
		if n := len(r.Items); n >= 3 && strings.HasSuffix(r.Items[0].Text, "message") {
			return r.Items[n-2].Text, strings.Fields(r.Items[n-1].Text)
		}
	}
}

// closed waits until the node closes the connection, which is the only sign of a new leader for
// some libraries.
func (c *talk) closed() {
	c.t.Helper()
	for {
		_, err := c.conn.Read()
		var late net.Error
		switch {
		case errors.As(err, &late) && late.Timeout():
			c.t.Fatalf("the old leader keeps its connection: %v", err)
		case err != nil:
			return
		}
	}
}

// fields returns a reply of alternating names and values as a map, in RESP2 and RESP3.
func fields(r respclient.Reply) map[string]string {
	m := map[string]string{}
	for pair := range slices.Chunk(r.Items, 2) {
		m[pair[0].Text] = pair[len(pair)-1].Text
	}
	return m
}

// address returns host:port from a reply of SENTINEL MASTER or REPLICAS. The port must be a
// number.
func address(t *testing.T, m map[string]string) string {
	t.Helper()
	if _, err := strconv.Atoi(m["port"]); err != nil || m["ip"] == "" {
		t.Fatalf("no address in %v", m)
	}
	return net.JoinHostPort(m["ip"], m["port"])
}

// healthy reports whether a replica has none of the flags for which libraries ignore it.
func healthy(flags string) bool {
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

// master gets the leader's address as all three libraries do.
func (c *talk) master(name string) string {
	c.t.Helper()
	r := c.call("SENTINEL GET-MASTER-ADDR-BY-NAME", name)
	if len(r.Items) != 2 {
		c.t.Fatalf("get-master-addr-by-name: %+v", r)
	}
	return net.JoinHostPort(r.Items[0].Text, r.Items[1].Text)
}

// The test plays three libraries: they connect, the leadership is transferred, and they must find
// the new leader.
func TestLibrariesThatAreNotInstalled(t *testing.T) {
	_, to := start(t, procs.CalmElections)
	followers := []struct {
		name   string
		follow func(t *testing.T)
	}{{"Jedis", jedis(t, to)}, {"Lettuce", lettuce(t, to)}, {"StackExchange.Redis", stackExchange(t, to)}}
	s := dial(t, to.Sentinels[0])
	s.call("AUTH", to.Password)
	was := s.master(to.Master)
	s.call("SENTINEL FAILOVER", to.Master)
	testkit.Eventually(t, "another leader", func() bool { return s.master(to.Master) != was })
	for _, f := range followers {
		t.Run(f.name, func(t *testing.T) { f.follow(t) })
	}
}

// replicas waits until Sentinel lists two replicas that libraries would read from, and returns
// them with the leader.
func (c *talk) replicas(sub, name string) (leader string, list []map[string]string) {
	c.t.Helper()
	testkit.Eventually(c.t, "two replicas", func() bool {
		leader, list = c.master(name), nil
		for _, r := range c.call("SENTINEL "+sub, name).Items {
			if m := fields(r); healthy(m["flags"]) && address(c.t, m) != leader {
				list = append(list, m)
			}
		}
		return len(list) == 2
	})
	return leader, list
}

// write increments key on a new connection, and returns its value.
func write(t *testing.T, key string, connect func() *talk) int64 {
	t.Helper()
	return connect().call("INCR", key).Int
}

// leads returns a connection to a node that reports itself as the leader. The node closes it when
// it stops being the leader.
func leads(t *testing.T, connect func() *talk) (c *talk) {
	t.Helper()
	testkit.Eventually(t, "a leader that says so", func() bool {
		c = connect()
		role := c.call("ROLE").Items
		return len(role) > 0 && role[0].Text == "master"
	})
	return c
}
