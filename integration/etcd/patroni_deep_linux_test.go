//go:build deep

package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// renewalsBeyondTTL take longer than the guide's ttl of 30 s, with its loop_wait of 2 s. A lock that
// was lost in a fault has expired by then.
const renewalsBeyondTTL = 17

// Each failure in the guide's table has the effect that the table describes.
func TestPatroniFailover(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	primary, _ := s.awaitReplication()
	if list := s.run(primary.Machine, s.guideBlock("5. Check it", " list")); strings.Count(list, "Leader") != 1 || strings.Count(list, "Replica") != 2 {
		t.Errorf("patronictl lists:\n%s", list)
	}

	t.Log("the store's leader loses power")
	var victim *host
	s.expectPrimaryStays(primary, renewalsBeyondTTL, func() { victim = s.powerOffStoreLeader(primary) })
	s.boot(victim)
	s.awaitReplication()

	t.Log("the store has no majority for 5 s")
	s.expectPrimaryStays(primary, renewalsBeyondTTL, func() {
		s.withoutMajority(primary, func() { time.Sleep(5 * time.Second) })
	})

	t.Log("the store has no majority for long")
	s.withoutMajority(primary, func() {
		s.await(func(ctx context.Context) error {
			status, err := s.statusOf(ctx, primary)
			if err == nil && status.Role != "replica" {
				err = errors.New("the primary has not been demoted")
			}
			return err
		})
	})
	primary, _ = s.awaitReplication()
	s.writeNote("after a long outage")

	t.Log("Patroni stops responding, while PostgreSQL continues")
	s.expectDisconnect(primary, "unchecked", func() {
		s.run(primary.Machine, "nft 'table inet fault { chain input { type filter hook input priority 0; tcp dport 8008 drop; }; }'")
	})
	s.run(primary.Machine, "nft delete table inet fault")
	s.writeNote("after failed checks")

	t.Log("switchover")
	s.expectDisconnect(primary, "demoted", func() { s.run(primary.Machine, s.guideBlock("5. Check it", "switchover")) })
	if writer := s.writeNote("after a switchover"); writer == primary {
		t.Fatalf("%s is still the primary", primary.Name)
	}
	primary, before := s.awaitReplication()

	t.Log("the primary's machine, which also leads the store, loses power")
	s.writeNote("before the power loss")
	for _, replica := range s.others(primary) {
		s.awaitNote(replica, "before the power loss")
	}
	s.makeStoreLeader(primary)
	must(t, primary.PowerOff())
	lost := time.Now()
	successor := s.writeNote("after the power loss")
	testkit.CheckDuration(t, "pause in writes after the primary's power loss", time.Since(lost), 50*time.Second)
	s.awaitNote(successor, "before the power loss")
	s.boot(primary)
	if current, after := s.awaitReplication(); current != successor || after.Timeline != before.Timeline+1 {
		t.Errorf("the primary is %s on timeline %d, want %s on timeline %d", current.Name, after.Timeline, successor.Name, before.Timeline+1)
	}
	s.awaitNote(primary, "after the power loss")
}

// withoutMajority unplugs all machines except one while wait runs.
func (s *site) withoutMajority(remaining *host, wait func()) {
	s.t.Helper()
	for _, h := range s.others(remaining) {
		must(s.t, h.Unplug())
	}
	wait()
	for _, h := range s.others(remaining) {
		must(s.t, h.Plug())
	}
}

// awaitNote waits until the PostgreSQL of a machine has a row.
func (s *site) awaitNote(h *host, note string) {
	s.t.Helper()
	s.awaitCommand(h.Machine, "cd /; runuser -u postgres -- psql -Atc 'SELECT note FROM notes' | grep -x '"+note+"'")
}

// others returns all hosts except the given one.
func (s *site) others(except *host) []*host {
	return slices.DeleteFunc(slices.Clone(s.hosts), func(h *host) bool { return h == except })
}

// boot powers a machine on and starts its services.
func (s *site) boot(h *host) {
	s.t.Helper()
	must(s.t, h.PowerOn())
	must(s.t, h.pingd.Restart(testkit.Context(s.t)))
	must(s.t, h.patroni.Restart(testkit.Context(s.t)))
}

// expectDisconnect opens a session through the virtual address, causes a fault, and waits until the
// session has lost its connection.
func (s *site) expectDisconnect(primary *host, name string, fault func()) {
	s.t.Helper()
	session, err := s.application.Start(testkit.Context(s.t), name, s.psql+" -c 'SELECT pg_sleep(3600) AS "+name+"'")
	must(s.t, err)
	const countSessions = `cd /; runuser -u postgres -- psql -Atc "SELECT count(*) FROM pg_stat_activity WHERE query LIKE 'SELECT pg_sleep%% AS %s'"`
	s.await(func(ctx context.Context) error {
		if !session.Running() { // the virtual address was moving
			return errors.Join(errors.New(session.Tail(5)), session.Restart(ctx))
		}
		_, err := primary.Run(ctx, fmt.Sprintf(countSessions, name)+" | grep -v '^0$'")
		return err
	})
	fault()
	testkit.Eventually(s.t, "the end of the session", func() bool { return !session.Running() })
}
