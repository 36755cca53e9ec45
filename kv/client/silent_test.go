package client_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simnet"
	"pingd/kv/client"
)

const clientMachine = "127.0.0.1"

// silentFaults are the ways in which a node can fail without resetting its connections. peers are
// the machines of the other nodes.
var silentFaults = map[string]func(network *simnet.Network, victim string, peers []string){
	"frozen": func(network *simnet.Network, victim string, _ []string) { network.Freeze(victim) },
	"cannot send": func(network *simnet.Network, victim string, peers []string) {
		for _, other := range append(peers, clientMachine) {
			network.Cut(victim, other)
		}
	},
	"cannot receive": func(network *simnet.Network, victim string, peers []string) {
		for _, other := range append(peers, clientMachine) {
			network.Cut(other, victim)
		}
	},
	"cut off from the majority": func(network *simnet.Network, victim string, peers []string) {
		for _, other := range peers {
			network.Partition(victim, other)
		}
	},
}

// faultyStore is a cluster of three nodes. Calling failVictim makes the victim fail.
type faultyStore struct {
	victim     *storeNode
	others     []*storeNode
	failVictim func()
}

// addrs returns the addresses of all nodes, beginning with the victim.
func (s *faultyStore) addrs() []string {
	return []string{s.victim.redis, s.others[0].redis, s.others[1].redis}
}

// withEachSilentFault runs test for each fault, with the leader or a follower as the victim.
func withEachSilentFault(t *testing.T, victimLeads bool, test func(*testing.T, *faultyStore)) {
	for name, fault := range silentFaults {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				nodes := startStore(t, 3)
				network := testkit.Network(t)
				t.Cleanup(func() { network.ThawAll(); network.HealAll() })
				awaitLeader(t, nodes)
				time.Sleep(2 * time.Second) // all nodes vote and have announced their addresses
				i := slices.IndexFunc(nodes, func(sn *storeNode) bool { return sn.Replica().IsLeader() == victimLeads })
				s := &faultyStore{victim: nodes[i], others: slices.Delete(slices.Clone(nodes), i, i+1)}
				s.failVictim = func() { fault(network, s.victim.machine, []string{s.others[0].machine, s.others[1].machine}) }
				test(t, s)
			})
		})
	}
}

// within fails the test if step fails or takes longer than limit.
func within(t *testing.T, limit time.Duration, what string, step func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	began := time.Now()
	if err := step(ctx); err != nil || time.Since(began) > limit {
		t.Errorf("%s: error %v after %v, want success within %v", what, err, time.Since(began), limit)
	}
}

// A visit is an increment by pingd's visit counter. When the leader goes silent, the next visit
// waits only for the election, and is counted once. Later visits do not wait: they take no fake
// time at all.
func TestVisitsWhileLeaderIsSilent(t *testing.T) {
	withEachSilentFault(t, true /* victimLeads */, func(t *testing.T, s *faultyStore) {
		c := newClient(t, "", s.addrs()...)
		visits := int64(0)
		visit := func(ctx context.Context) error {
			visits++
			got, err := c.OnceIncr(ctx, "hits", time.Minute, []string{fmt.Sprint(visits)})
			if err == nil && got[0] != visits {
				err = fmt.Errorf("visit %d has the number %d", visits, got[0])
			}
			return err
		}
		within(t, 0, "before the fault", visit)
		s.failVictim()
		within(t, time.Second, "the first visit", visit) // a split vote takes a second election
		for range 30 {
			within(t, 0, "a later visit", visit)
			time.Sleep(100 * time.Millisecond)
		}
		testkit.Network(t).ThawAll()
		testkit.Network(t).HealAll()
		time.Sleep(time.Second) // the commands that were held back arrive
		within(t, 0, "after the fault", visit)
	})
}

// A new client works even if its first address belongs to a failed node.
func TestFirstAddressIsSilent(t *testing.T) {
	withEachSilentFault(t, false /* victimLeads */, func(t *testing.T, s *faultyStore) {
		s.failVictim()
		time.Sleep(500 * time.Millisecond)
		for name, step := range map[string]func(context.Context, *client.Client) error{
			"read":  func(ctx context.Context, c *client.Client) error { _, err := c.Do(ctx, "GET", "k"); return err },
			"write": func(ctx context.Context, c *client.Client) error { _, err := c.Do(ctx, "INCR", "n"); return err },
			"members": func(ctx context.Context, c *client.Client) error {
				members, err := c.Members(ctx)
				if err == nil && !slices.ContainsFunc(members, func(m client.Member) bool { return m.Leader }) {
					err = errors.New("no leader")
				}
				return err
			},
			"backup": func(ctx context.Context, c *client.Client) error {
				backup, err := c.Backup(ctx, false)
				if err != nil {
					return err
				}
				return backup.Close()
			},
		} {
			c := newClient(t, "", s.addrs()...)
			within(t, 150*time.Millisecond, name, func(ctx context.Context) error { return step(ctx, c) })
		}
		if got, err := newClient(t, "", s.others[0].redis).Do(t.Context(), "GET", "n"); got != "1" {
			t.Errorf("INCR ran %v times, %v", got, err)
		}
	})
}

// A write that is not idempotent is not sent on an idle connection to a leader that has just
// failed.
func TestWriteAvoidsSilentLeader(t *testing.T) {
	withEachSilentFault(t, true /* victimLeads */, func(t *testing.T, s *faultyStore) {
		c := newClient(t, "", s.addrs()...)
		writeWithRetry(t.Context(), t, c, "INCR", "n")
		s.failVictim()
		time.Sleep(300 * time.Millisecond)
		within(t, 700*time.Millisecond, "INCR", func(ctx context.Context) error {
			got, err := c.Do(ctx, "INCR", "n")
			if err == nil && got != int64(2) {
				err = fmt.Errorf("reply %v", got)
			}
			return err
		})
	})
}

// A watch moves away from a silent follower, and reports the next change soon.
func TestWatchLeavesSilentNode(t *testing.T) {
	withEachSilentFault(t, false /* victimLeads */, func(t *testing.T, s *faultyStore) {
		ctx, cancel := context.WithCancel(t.Context())
		var watcher sync.WaitGroup
		defer watcher.Wait()
		defer cancel()
		sizes := make(chan int, 10)
		c := newClient(t, "", s.addrs()...)
		watcher.Go(func() { _ = c.Watch(ctx, "/app/", func(list map[string]string) { sizes <- len(list) }) })
		<-sizes
		s.failVictim()
		writeWithRetry(ctx, t, newClient(t, "", s.others[0].redis), "SET", "/app/a", "h:1")
		within(t, 1500*time.Millisecond, "the change", func(context.Context) error { <-sizes; return nil })
	})
}
