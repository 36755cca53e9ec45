package server

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// These tests cover how a node's role affects its clients, and CLIENT TRACKING. The server runs on
// a fake store: isFollower sets the role that the store reports, stepDown also notifies the server,
// and the hook before runs at the start of each call of the store.

// A follower forwards writes, refuses them with READONLY or redirects them with MOVED, as its
// policy says. Reads always work. The fake store's leader is at port 7002, and 12182 is the hash
// slot of the key foo.
func TestFollowerWrites(t *testing.T) {
	const readOnly = "-READONLY You can't write against a read only replica.\r\n"
	for _, c := range []struct {
		mode      WritePolicy
		exchanges []exchange
	}{
		{ForwardWrites, []exchange{{"SET k 1", "+OK\r\n"}, {"MULTI", "+OK\r\n"}, {"INCR k", "+QUEUED\r\n"}, {"EXEC", "*1\r\n:2\r\n"}}},
		{ReplyReadOnly, []exchange{
			{"GET k", "$-1\r\n"},
			{"SET k 1", readOnly},
			{"ONCE t 1000 SET k 1", readOnly},
			{"FLUSHALL", readOnly},
			{"SET", "-ERR wrong number of arguments for 'set' command\r\n"},
			{"PUBLISH c m", ":0\r\n"},
			{"MULTI", "+OK\r\n"},
			{"GET k", "+QUEUED\r\n"},
			{"EXEC", "*1\r\n$-1\r\n"},
			{"MULTI", "+OK\r\n"},
			{"SET k 1", readOnly},
			{"EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n"},
		}},
		{ReplyMoved, []exchange{
			{"SET foo 1", "-MOVED 12182 127.0.0.1:7002\r\n"},
			{"MSET {foo}a 1 b 2", "-MOVED 12182 127.0.0.1:7002\r\n"},
			{"FLUSHALL", "-MOVED 0 127.0.0.1:7002\r\n"},
			{"GET foo", "$-1\r\n"},
		}},
	} {
		t.Run("mode "+string(c.mode), func(t *testing.T) {
			testkit.InBothTiers(t, func(t *testing.T) {
				srv := startServer(t, func(cfg *Config) { cfg.FollowerWrites = c.mode })
				srv.store.isFollower.Store(true)
				client := srv.dial()
				runExchanges(t, client, c.exchanges)
				want := map[WritePolicy]string{ForwardWrites: "slave_read_only:0\r\n"}[c.mode]
				if want == "" {
					want = "slave_read_only:1\r\n"
				}
				client.send("INFO replication\r\n")
				if got := client.readBulk(); !strings.Contains(got, "role:slave\r\n") || !strings.Contains(got, want) {
					t.Errorf("INFO lacks %q:\n%s", want, got)
				}
				// As the leader it accepts writes.
				srv.store.isFollower.Store(false)
				runExchanges(t, client, []exchange{{"SET k 5", "+OK\r\n"}, {"GET k", "$1\r\n5\r\n"}})
				// A transaction that began while it was the leader fails too.
				runExchanges(t, client, []exchange{{"MULTI", "+OK\r\n"}, {"SET k 6", "+QUEUED\r\n"}})
				srv.store.isFollower.Store(true)
				if c.mode == ReplyReadOnly {
					runExchanges(t, client, []exchange{
						{"EXEC", "-EXECABORT Transaction discarded because of: READONLY You can't write against a read only replica.\r\n"},
						{"GET k", "$1\r\n5\r\n"},
					})
				}
			})
		})
	}
}

// A node that loses leadership closes idle connections immediately, and busy connections after
// their replies.
func TestLosingLeadershipClosesConnections(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		idle, sub, busy := srv.dial(), srv.dial(), srv.dial()
		idle.exchange("PING", "+PONG\r\n")
		sub.exchange("SUBSCRIBE c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
		entered, release := make(chan struct{}), make(chan struct{})
		srv.store.before = func(context.Context, []engine.Command) error {
			close(entered)
			<-release
			return nil
		}
		busy.send("SET k 1\r\n")
		<-entered
		srv.store.stepDown()
		idle.wantClosed()
		sub.wantClosed()
		close(release) // running commands get their replies first
		busy.want("+OK\r\n")
		busy.wantClosed()
	})
}

// A follower keeps its connections after a change of the leader, and invalidates what clients
// have cached.
func TestTrackingAfterLeaderChange(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, func(c *Config) { c.Store.(*singleNodeStore).isFollower.Store(true) })
		client := srv.dial()
		client.send("HELLO 3\r\nCLIENT TRACKING on\r\nGET k\r\n")
		// Skip the replies up to the null of GET.
		for line := ""; line != "_\r\n"; {
			var err error
			if line, err = client.reader.ReadString('\n'); err != nil {
				t.Fatal(err)
			}
		}
		srv.store.stepDown() // another leader, or none
		client.want(">2\r\n$10\r\ninvalidate\r\n_\r\n")
		// A snapshot has replaced all data.
		client.exchange("GET k", "_\r\n")
		snap := srv.store.engine.Snapshot()
		image, w := io.Pipe()
		go func() { _, err := snap.WriteTo(w); w.CloseWithError(err) }()
		if err := srv.store.engine.Restore(image); err != nil {
			t.Fatal(err)
		}
		snap.Close()
		client.want(">2\r\n$10\r\ninvalidate\r\n_\r\n")
	})
}

// Expired keys are invalidated.
func TestTrackingOfExpiredKeys(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client, other := srv.dial(), srv.dial()
		client.send("HELLO 3\r\nCLIENT TRACKING on BCAST PREFIX k\r\n")
		client.readUntil("+OK")
		other.exchange("SET k v PX 1", "+OK\r\n")
		client.want(">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n")
		testkit.Eventually(t, "the key to expire", func() bool {
			other.send("INCR tick\r\nDBSIZE\r\n") // in this store, keys expire only when a command runs
			_, _ = other.reader.ReadString('\n')
			line, _ := other.reader.ReadString('\n')
			return line == ":1\r\n"
		})
		client.want(">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n")
	})
}

// A setting limits the number of tracked keys, which INFO shows.
func TestTrackingTableLimit(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("CONFIG SET tracking-table-max-keys 10", "+OK\r\n")
		client.exchange("CLIENT TRACKING on", "+OK\r\n")
		for i := range 50 {
			client.exchange(fmt.Sprintf("GET k%d", i), "$-1\r\n")
		}
		client.send("INFO stats\r\n")
		if got := client.readBulk(); !strings.Contains(got, "tracking_total_keys:10\r\ntracking_total_items:10\r\n") {
			t.Error(got)
		}
		client.send("INFO clients\r\n")
		if got := client.readBulk(); !strings.Contains(got, "tracking_clients:1\r\n") {
			t.Error(got)
		}
		client.nc.Close()
		testkit.Eventually(t, "the table to be empty", func() bool { return srv.tracking.Counts().Keys == 0 })
	})
}

// CLIENT UNBLOCK ends WAIT.
func TestUnblock(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		for how, want := range map[string]string{"": ":0\r\n", " TIMEOUT": ":0\r\n", " ERROR": "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"} {
			srv := startServer(t, nil)
			srv.store.wait = func(ctx context.Context) int { <-ctx.Done(); return 0 }
			client, other := srv.dial(), srv.dial()
			client.exchange("SET k 1", "+OK\r\n")
			client.send("ECHO before\r\nWAIT 5 0\r\nPING\r\n")
			client.want("$6\r\nbefore\r\n") // WAIT does not delay earlier replies
			srv.awaitBlocked(1)
			other.send("CLIENT LIST ID 1\r\n")
			if got := other.readBulk(); !strings.Contains(got, " flags=b ") {
				t.Error(got)
			}
			other.send("INFO clients\r\n")
			if got := other.readBulk(); !strings.Contains(got, "blocked_clients:1\r\n") {
				t.Error(got)
			}
			other.exchange("CLIENT UNBLOCK 1"+how, ":1\r\n")
			client.want(want + "+PONG\r\n")
			other.exchange("CLIENT UNBLOCK 1"+how, ":0\r\n")
		}
	})
}

// Invalidation messages follow the replies of a pipeline with reads and writes.
func TestTrackingInPipeline(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.send("HELLO 3\r\nCLIENT TRACKING on\r\n")
		client.readUntil("+OK")
		client.send("GET a\r\nSET a 1\r\nGET a\r\nGET b\r\n")
		client.want("_\r\n+OK\r\n$1\r\n1\r\n_\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\na\r\n")
		// A read after a write returns the new value, which stays valid.
		client.send("SET c 1\r\nGET c\r\n")
		client.want("+OK\r\n$1\r\n1\r\n")
		client.exchange("PING", "+PONG\r\n")
		srv.dial().exchange("SET c 2", "+OK\r\n")
		client.want(">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nc\r\n")
	})
}
