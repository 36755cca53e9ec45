package replica

import (
	"context"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// However many messages are published, a silent node delays them once, and no longer than overdueAfter.
func TestPublishDoesNotWaitForSilentNode(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.form()
		leader := c.awaitReady()
		for _, nd := range c.nodes {
			nd.replica().OnPublish(func(_, _ []byte) int64 { return 1 })
		}
		follower, silent := c.others(leader)[0], c.others(leader)[1]
		// publish publishes on from, checks that want subscribers are counted, and returns how long
		// it took.
		publish := func(from *node, want int64) time.Duration {
			t.Helper()
			began := time.Now()
			if got, err := from.replica().Publish(t.Context(), []byte("c"), []byte("m")); got != want || err != nil {
				t.Fatalf("%s: %d subscribers, %v, want %d", from.name, got, err, want)
			}
			return time.Since(began)
		}
		publish(leader, 3)
		silent.isolate()
		for _, from := range []*node{leader, follower} {
			if took := publish(from, 2); took > overdueAfter {
				t.Errorf("%s: the first message took %v", from.name, took)
			}
		}
		for range 80 { // the connection is replaced, and dials time out
			for _, from := range []*node{leader, follower} {
				if took := publish(from, 2); took > 4*latency {
					t.Fatalf("%s: a later message took %v", from.name, took)
				}
			}
			time.Sleep(100 * time.Millisecond)
		}
		silent.heal()
		c.awaitReady()
		publish(leader, 3)
	})
}

// WAIT on a follower asks the next leader when the current leader falls silent.
func TestWaitSurvivesSilentLeader(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 5, nil)
		c.form()
		c.awaitVoters(5)
		leader := c.awaitReady()
		leader.isolate()
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		if got := c.others(leader)[0].replica().WaitReplicas(ctx, 3); got != 3 {
			t.Errorf("%d replicas, want 3", got)
		}
	})
}

// A follower that is still dialing a silent leader forwards to the next leader at once.
func TestForwardingAbandonsDialToSilentLeader(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.form()
		leader := c.awaitReady()
		leader.isolate()
		leader.resetConnections()
		for _, nd := range c.others(leader) {
			time.Sleep(latency)
			nd.replica().proposer.Wake()
		}
		next := c.leaderOtherThan(leader)
		began := time.Now()
		for _, nd := range c.others(leader) {
			nd.mustDo("INCR", "n")
		}
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("writes took %v after %s was elected", took, next.name)
		}
	})
}

// When only one direction of a machine's cable is cut, the other nodes serve again within a second.
func TestOneWayCuts(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		leader bool // the leader's cable is cut, not a follower's
		output bool // the outgoing direction is cut, not the incoming one
	}{
		{name: "leader cannot send", leader: true, output: true},
		{name: "leader cannot receive", leader: true},
		{name: "follower cannot send", output: true},
		{name: "follower cannot receive"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				c := newCluster(t, 3, nil)
				defer c.net.HealAll()
				c.form()
				victim := c.awaitReady()
				if !tc.leader {
					victim = c.others(victim)[0]
				}
				for _, other := range c.others(victim) {
					if tc.output {
						c.net.Cut(victim.machine(), other.machine())
					} else {
						c.net.Cut(other.machine(), victim.machine())
					}
				}
				limit := time.Second // the first round may include an election
				for i := range 20 {
					began := time.Now()
					for _, nd := range c.others(victim) {
						nd.mustDo("INCR", "n")
					}
					if took := time.Since(began); took > limit {
						t.Errorf("round %d of writes took %v", i, took)
					}
					limit = 50 * time.Millisecond
					time.Sleep(200 * time.Millisecond)
				}
				c.net.HealAll()
				began := time.Now()
				c.awaitSameData()
				if took := time.Since(began); took > time.Second {
					t.Errorf("%s caught up after %v", victim.name, took)
				}
			})
		})
	}
}
