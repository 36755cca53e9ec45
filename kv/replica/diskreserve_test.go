package replica

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// A follower forwards the commands of many clients as one group. On nearly full disks the leader
// refuses the ordinary write in such a group, but must accept the renewal of a backend's
// registration, which is a key under /app/servers/.
func TestRenewalIsNotRefusedWithItsGroup(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		disks := withDisks(c)
		c.form()
		c.awaitVoters(3)
		for _, d := range disks {
			d.free.Store(100 << 20) // below the default reserve, so the disk is nearly full
		}
		group := []engine.Command{command("SET", "k", "v"), command("SET", "/app/servers/a", "127.0.0.1:80"), command("DEL", "absent")}
		time.Sleep(time.Second) // all nodes check their disks; the leader may change
		for _, nd := range c.nodes {
			var out engine.Replies
			err := nd.replica().Do(t.Context(), group, &out)
			if err != nil || !strings.HasPrefix(string(out.At(0)), "-MISCONF ") || string(out.At(1)) != "+OK\r\n" || string(out.At(2)) != ":0\r\n" {
				t.Errorf("%s: %q, %v; want only the first command to be refused", nd.name, out.Buf, err)
			}
		}
		c.awaitSameData()
	})
}

// Backends cannot renew their registrations while full disks block the log. The registrations must
// outlast that time, whereas ordinary keys expire.
func TestRegistrationsOutlastAnUnwritableLog(t *testing.T) {
	t.Parallel()
	const jump = clockTolerance - 5*time.Second // a node would correct a larger jump of its clock
	for name, leaderIsFull := range map[string]bool{"all disks": true, "the disks of the followers": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testkit.Simulate(t, func(t *testing.T) {
				var ahead atomic.Int64 // how far the clocks of all nodes are moved forward
				c := newCluster(t, 3, func(cfg *Config) {
					cfg.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
				})
				disks := withDisks(c)
				c.form()
				c.awaitVoters(3)
				leader := c.leader()
				const backend = "/app/servers/a"
				leader.mustDo("SET", backend, "up", "EX", "50")
				leader.mustDo("SET", "lock", "held", "EX", "50")
				fill := func(nd *node) {
					disks[nd].free.Store(0)
					testkit.Eventually(t, "the disk to be found full", func() bool { return nd.replica().space.blocksLog() })
				}
				for _, nd := range c.others(leader) {
					fill(nd)
				}
				testkit.Eventually(t, "the leader to learn of the full disks", func() bool { return leader.replica().diskRefusal.Load() != nil })
				if leaderIsFull {
					fill(leader)
				} else {
					var renewal sync.WaitGroup
					defer renewal.Wait()
					renewal.Go(func() { _, _ = leader.do("SET", "/pingd/nodes/n1", "{}") }) // cannot be committed
				}
				testkit.Eventually(t, "the stall to be noted", leader.replica().stall.extensionNeeded.Load)
				ahead.Add(int64(jump))

				wantValue := func(key, want string) {
					t.Helper()
					for _, nd := range c.nodes {
						if got := nd.mustDo("GET", key); got != want {
							t.Fatalf("GET %s on %s: %q, want %q", key, nd.name, got, want)
						}
					}
				}
				wantValue(backend, "$2\r\nup")
				wantValue("lock", "$-1")

				for _, d := range disks {
					d.free.Store(healthyFreeBytes)
				}
				testkit.Eventually(t, "writes to be accepted", func() bool { _, err := leader.do("SET", "k", "v"); return err == nil })
				wantValue(backend, "$2\r\nup")
				wantValue("lock", "$-1")

				// A registration that nobody renews still expires.
				ahead.Add(int64(jump))
				wantValue(backend, "$-1")
				c.awaitSameData()
			})
		})
	}
}
