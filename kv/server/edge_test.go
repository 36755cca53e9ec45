package server

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// EXEC fails after an error during queuing. A later WATCH or MULTI, whose own error does not abort
// a transaction, must not clear that state.
func TestErrorsInTransactionsAreKept(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		for _, next := range []string{
			"WATCH k\r\n-ERR WATCH inside MULTI is not allowed\r\n",
			"MULTI\r\n-ERR MULTI calls can not be nested\r\n",
		} {
			call, refused, _ := strings.Cut(next, "\r\n")
			p := start(t, nil).dial()
			runExchanges(t, p, []exchange{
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
		p := start(t, nil).dial()
		p.talk("CONFIG SET client-query-buffer-limit 1mb", "+OK\r\n")
		const rounds = 1500 // with keys of 1000 bytes: more than a MiB
		go func() {
			_, _ = p.nc.Write([]byte(strings.Repeat("WATCH "+strings.Repeat("k", 1000)+"\r\nUNWATCH\r\n", rounds)))
		}()
		p.want(strings.Repeat("+OK\r\n", 2*rounds))
		runExchanges(t, p, []exchange{{"MULTI", "+OK\r\n"}, {"UNWATCH", "+QUEUED\r\n"}, {"PING", "+QUEUED\r\n"}, {"EXEC", "*2\r\n+OK\r\n+PONG\r\n"}})
	})
}

// CLIENT KILL with an empty address selects no client, instead of all.
func TestClientKillWithEmptyAddress(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		r := start(t, nil)
		p, other := r.dial(), r.dial()
		other.talk("PING", "+PONG\r\n")
		runExchanges(t, p, []exchange{
			{`CLIENT KILL ""`, "-ERR No such client\r\n"},
			{`CLIENT KILL ADDR ""`, ":0\r\n"},
			{`CLIENT KILL LADDR "" SKIPME no`, ":0\r\n"},
		})
		other.talk("PING", "+PONG\r\n")
	})
}

// deadlines records the read deadline of a connection.
type deadlines struct {
	net.Conn
	read time.Time
}

func (d *deadlines) SetReadDeadline(t time.Time) error {
	d.read = t
	return nil
}

// The idle timeout does not apply to clients with subscriptions or MONITOR, and stops applying when
// the setting is cleared.
func TestIdleTimeoutIsRemoved(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		r := start(t, nil)
		near, far := net.Pipe()
		defer near.Close()
		nc := &deadlines{Conn: near}
		c := newConn(t.Context(), r.Server, nc)
		idle := func(seconds int64) bool {
			r.live.timeout.Store(seconds)
			if err := c.updateIdleDeadline(); err != nil {
				t.Fatal(err)
			}
			return !nc.read.IsZero()
		}
		if !idle(60) || idle(0) || !idle(60) {
			t.Error("the deadline does not follow the setting")
		}
		c.monitoring.Store(true)
		if idle(60) {
			t.Error("a client of MONITOR is cut off though it has nothing to say")
		}
		c.monitoring.Store(false)
		if !idle(60) {
			t.Error("no limit after MONITOR")
		}
		c.subs.Subscribe(0, [][]byte{[]byte("news")})
		defer c.close()
		defer far.Close() // closed first, because it reads nothing
		if idle(60) {
			t.Error("a subscriber is cut off at the time that it had before")
		}
	})
}

// CLIENT PAUSE delays transactions, including those with commands that the server handles itself.
func TestPauseHoldsMixedTransactions(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		r := start(t, nil)
		p, other := r.dial(), r.dial()
		runExchanges(t, other, []exchange{{"MULTI", "+OK\r\n"}, {"SET k v", "+QUEUED\r\n"}, {"CLIENT GETNAME", "+QUEUED\r\n"}})
		p.talk("CLIENT PAUSE 600000 WRITE", "+OK\r\n")
		other.send("EXEC\r\n")
		r.awaitBlocked(1)
		other.wantSilence()
		p.talk("CLIENT UNPAUSE", "+OK\r\n")
		other.want("*2\r\n+OK\r\n$-1\r\n")
	})
}

// A blocked client no longer counts against maxclients after it has disconnected or was killed.
func TestWaitEndsWithItsClient(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		r := start(t, nil)
		r.store.wait = func(ctx context.Context) int {
			<-ctx.Done()
			return 0
		}
		p := r.dial()
		for name, end := range map[string]func(waiting *testClient){
			"gone":   func(w *testClient) { w.nc.Close() },
			"killed": func(*testClient) { p.talk("CLIENT KILL TYPE normal", ":1\r\n") },
		} {
			w := r.dial()
			w.send("WAIT 1 0\r\n")
			r.awaitBlocked(1)
			end(w)
			testkit.Eventually(t, name, func() bool { return r.Status().(Status).Clients == 1 && r.stats.blocked.Load() == 0 })
		}
	})
}
