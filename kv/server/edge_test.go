package server

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// These tests cover corner cases of transactions, timeouts and CLIENT. runExchanges takes pairs of
// a command and its exact reply.

// EXEC fails after an error during queuing. A later WATCH or MULTI, whose own error does not abort
// a transaction, must not clear that state.
func TestAbortedTransactionStaysAborted(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		// Each string is a command, a line break and the error reply to the command.
		for _, next := range []string{
			"WATCH k\r\n-ERR WATCH inside MULTI is not allowed\r\n",
			"MULTI\r\n-ERR MULTI calls can not be nested\r\n",
		} {
			call, refused, _ := strings.Cut(next, "\r\n")
			client := startServer(t, nil).dial()
			runExchanges(t, client, []exchange{
				{"MULTI", "+OK\r\n"},
				{"SET k 1", "+QUEUED\r\n"},
				{"SET k", "-ERR wrong number of arguments for 'set' command\r\n"},
				{call, refused},
				{"EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n"},
				{"GET k", "$-1\r\n"},
				{"MULTI", "+OK\r\n"},
				{call, refused},
				{"EXEC", "*0\r\n"},
			})
		}
	})
}

// UNWATCH frees the memory of WATCH.
func TestUnwatchFreesMemory(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client := startServer(t, nil).dial()
		client.exchange("CONFIG SET client-query-buffer-limit 1mb", "+OK\r\n")
		const rounds = 1500 // with keys of 1000 bytes: more than a MiB
		go func() {
			_, _ = client.nc.Write([]byte(strings.Repeat("WATCH "+strings.Repeat("k", 1000)+"\r\nUNWATCH\r\n", rounds)))
		}()
		client.want(strings.Repeat("+OK\r\n", 2*rounds))
		runExchanges(t, client, []exchange{{"MULTI", "+OK\r\n"}, {"UNWATCH", "+QUEUED\r\n"}, {"PING", "+QUEUED\r\n"}, {"EXEC", "*2\r\n+OK\r\n+PONG\r\n"}})
	})
}

// CLIENT KILL with an empty address selects no client, instead of all.
func TestClientKillWithEmptyAddress(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client, other := srv.dial(), srv.dial()
		other.exchange("PING", "+PONG\r\n")
		runExchanges(t, client, []exchange{
			{`CLIENT KILL ""`, "-ERR No such client\r\n"},
			{`CLIENT KILL ADDR ""`, ":0\r\n"},
			{`CLIENT KILL LADDR "" SKIPME no`, ":0\r\n"},
		})
		other.exchange("PING", "+PONG\r\n")
	})
}

// deadlineRecorder records the read deadline of a connection.
type deadlineRecorder struct {
	net.Conn
	read time.Time
}

func (d *deadlineRecorder) SetReadDeadline(t time.Time) error {
	d.read = t
	return nil
}

// The idle timeout does not apply to clients with subscriptions or MONITOR, and stops applying when
// the setting is cleared.
func TestIdleTimeoutIsRemoved(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		srv := startServer(t, nil)
		near, far := net.Pipe()
		defer near.Close()
		nc := &deadlineRecorder{Conn: near}
		c := newConn(t.Context(), srv.Server, nc)
		hasDeadline := func(seconds int64) bool {
			srv.live.timeout.Store(seconds)
			if err := c.updateIdleDeadline(); err != nil {
				t.Fatal(err)
			}
			return !nc.read.IsZero()
		}
		if !hasDeadline(60) || hasDeadline(0) || !hasDeadline(60) {
			t.Error("the deadline does not follow the setting")
		}
		c.monitoring.Store(true)
		if hasDeadline(60) {
			t.Error("a client of MONITOR has an idle deadline")
		}
		c.monitoring.Store(false)
		if !hasDeadline(60) {
			t.Error("no idle deadline after MONITOR has ended")
		}
		c.subs.Subscribe(0, [][]byte{[]byte("news")})
		defer c.close()
		defer far.Close() // closed first, because it reads nothing
		if hasDeadline(60) {
			t.Error("a subscriber keeps its earlier idle deadline")
		}
	})
}

// CLIENT PAUSE delays transactions, including those with commands that the server handles itself.
func TestPauseHoldsMixedTransactions(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client, other := srv.dial(), srv.dial()
		runExchanges(t, other, []exchange{{"MULTI", "+OK\r\n"}, {"SET k v", "+QUEUED\r\n"}, {"CLIENT GETNAME", "+QUEUED\r\n"}})
		client.exchange("CLIENT PAUSE 600000 WRITE", "+OK\r\n")
		other.send("EXEC\r\n")
		srv.awaitBlocked(1)
		other.wantSilence()
		client.exchange("CLIENT UNPAUSE", "+OK\r\n")
		other.want("*2\r\n+OK\r\n$-1\r\n")
	})
}

// A blocked client no longer counts against maxclients after it has disconnected or was killed.
func TestWaitEndsWithItsClient(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		srv.store.wait = func(ctx context.Context) int {
			<-ctx.Done()
			return 0
		}
		client := srv.dial()
		for name, end := range map[string]func(waiting *testClient){
			"closed": func(w *testClient) { w.nc.Close() },
			"killed": func(*testClient) { client.exchange("CLIENT KILL TYPE normal", ":1\r\n") },
		} {
			w := srv.dial()
			w.send("WAIT 1 0\r\n")
			srv.awaitBlocked(1)
			end(w)
			testkit.Eventually(t, name, func() bool { return srv.Status().(Status).Clients == 1 && srv.stats.blocked.Load() == 0 })
		}
	})
}
