package kv

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// startCluster starts a cluster of n nodes. The first node is the leader.
func startCluster(t *testing.T, n int, configure ...func(*Config)) (nodes []*Node, stops []func() error) {
	t.Helper()
	for i := range n {
		cfg := singleNodeConfig(t, t.TempDir())
		cfg.Name = fmt.Sprintf("s%d", i+1)
		// A stopping leader transfers leadership at once, and no other election is wanted.
		cfg.ElectionTimeout = 2 * time.Second
		if i > 0 {
			cfg.Join = []string{nodes[0].Addrs()["redis"]}
		}
		for _, change := range configure {
			change(&cfg)
		}
		node, stop := startNode(t, cfg)
		nodes, stops = append(nodes, node), append(stops, stop)
	}
	for i := range nodes {
		testkit.Eventually(t, "voters", func() bool { s := nodes[i].Replica().Status(); return s.Voters == n && s.Voter })
	}
	return nodes, stops
}

// sendBlocking sends a blocking command, and returns once the leader's queues hold the given number
// of waiting commands.
func (c *connection) sendBlocking(line string, leader *Node, waiting int) {
	c.t.Helper()
	if _, err := io.WriteString(c, line+"\r\n"); err != nil {
		c.t.Fatal(err)
	}
	testkit.Eventually(c.t, fmt.Sprintf("%d waiting clients", waiting), func() bool { return leader.server.BlockedPops() == waiting })
}

// readElement returns the element in the reply to BLPOP.
func (c *connection) readElement() string {
	c.t.Helper()
	var lines []string
	for range 5 { // the array's header, and two lines each for the key and the element
		line, err := c.reader.ReadString('\n')
		if err != nil {
			c.t.Fatal(err)
		}
		lines = append(lines, strings.TrimSpace(line))
		if line[0] == '-' {
			break
		}
	}
	return lines[len(lines)-1]
}

// Blocked clients of all nodes are served in the order of their arrival, before the push gets its
// reply. This holds whichever node receives the push, and also under the next leader.
func TestOneQueueForAllNodes(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		nodes, stops := startCluster(t, 3)
		for _, n := range nodes {
			if got := dial(t, n).ask("BLPOP none 0.001"); got != "*-1" {
				t.Fatal(got)
			}
		}
		var waiting []*connection
		// Nine clients block, spread over the nodes in the order 1, 0, 2.
		for i := range 9 {
			c := dial(t, nodes[(2*i+1)%3])
			c.sendBlocking("BLPOP k 0", nodes[0], i+1)
			waiting = append(waiting, c)
		}
		for i, c := range waiting[:6] {
			client := dial(t, nodes[i%3])
			if got := client.ask(fmt.Sprintf("RPUSH k e%d", i)); got != ":1" {
				t.Fatal(got)
			}
			if got := dial(t, nodes[(i+1)%3]).ask("LLEN k"); got != ":0" {
				t.Errorf("LLEN is %s after a push that a client was waiting for", got)
			}
			if got, want := c.readElement(), fmt.Sprintf("e%d", i); got != want {
				t.Errorf("client %d got %s, want %s", i, got, want)
			}
		}

		if err := stops[0](); err != nil { // the client of this node has to reconnect
			t.Fatal(err)
		}
		var leader *Node
		testkit.Eventually(t, "the next leader", func() bool {
			for _, n := range nodes[1:] {
				if n.Replica().IsLeader() {
					leader = n
				}
			}
			return leader != nil && leader.server.BlockedPops() == 2
		})
		client := dial(t, nodes[1])
		if got := client.ask("RPUSH k last last"); got != ":2" {
			t.Fatal(got)
		}
		for _, i := range []int{6, 8} { // client 7 was connected to the former leader
			if got := waiting[i].readElement(); got != "last" {
				t.Errorf("client %d got %s from the next leader", i, got)
			}
		}
	})
}

// No element is popped for a client whose node has just stopped responding, however the element is
// added.
func TestNoElementIsPoppedForASilentNode(t *testing.T) {
	for _, tc := range []struct {
		name, push string
		via        int // index of the node that receives the push
	}{
		{"at the leader", "RPUSH k e", 0},
		{"through a follower", "RPUSH k e", 1},
		{"by a script", `EVAL "return redis.call('RPUSH', 'k', 'e')" 0`, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				const lostMachine = "10.0.0.3"
				network := testkit.Network(t)
				defer network.ThawAll()
				nodes, _ := startCluster(t, 3, func(cfg *Config) {
					if cfg.Name == "s3" {
						cfg.Raft, cfg.DialBus = testkit.ListenOn(t, lostMachine+":7000"), network.Host(lostMachine).Dial
						cfg.Advertised.Raft = cfg.Raft.Addr().String()
					}
				})
				dial(t, nodes[2]).sendBlocking("BLPOP k 0", nodes[0], 1)
				second := dial(t, nodes[1])
				second.sendBlocking("BLPOP k 5", nodes[0], 2)
				time.Sleep(10 * time.Millisecond)
				network.Freeze(lostMachine)
				began := time.Now()
				if got := dial(t, nodes[tc.via]).ask(tc.push); got != ":1" {
					t.Fatal(got)
				}
				if got, _ := second.reader.Peek(2); string(got) != "*2" || second.readElement() != "e" {
					t.Fatal("the client of the live node did not get the element")
				}
				if took := time.Since(began); took > 300*time.Millisecond {
					t.Errorf("the element arrived after %v", took)
				}
			})
		})
	}
}
