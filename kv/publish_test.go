package kv

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/replica"
)

// askUntil sends a line and reads the reply up to the line last.
func (c *connection) askUntil(line, last string) {
	c.t.Helper()
	got := c.ask(line)
	for got != last {
		text, err := c.reader.ReadString('\n')
		if err != nil {
			c.t.Fatalf("%s: %v", line, err)
		}
		got = strings.TrimSpace(text)
	}
}

// Messages of SPUBLISH reach the subscribers on all nodes, in either protocol.
func TestShardChannelsOfAllNodes(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		nodes, _ := startCluster(t, 2)
		for _, n := range nodes { // a node forwards messages only to the nodes that it is connected to
			testkit.Eventually(t, "connections between the nodes", func() bool {
				return !slices.ContainsFunc(n.Replica().Members(), func(m replica.Member) bool { return !m.Alive })
			})
		}
		subscribers := []*connection{dial(t, nodes[0]), dial(t, nodes[1])}
		subscribers[1].askUntil("HELLO 3", "*0") // the reply ends with the empty list of modules
		for _, d := range subscribers {
			d.askUntil("SSUBSCRIBE orders", ":1")
		}
		for i, n := range nodes {
			if got := dial(t, n).ask(fmt.Sprintf("SPUBLISH orders from%d", i)); got != ":2" {
				t.Errorf("node %d: %s receivers", i, got)
			}
		}
		for i, d := range subscribers {
			// A message is an array in RESP2 and a push in RESP3.
			one := []string{"*", ">"}[i] + "3\r\n$8\r\nsmessage\r\n$6\r\norders\r\n$5\r\nfrom0\r\n"
			want := one + strings.Replace(one, "from0", "from1", 1)
			got := make([]byte, len(want))
			if _, err := io.ReadFull(d.reader, got); err != nil || string(got) != want {
				t.Errorf("node %d: got %q, %v, want %q", i, got, err, want)
			}
		}
	})
}
