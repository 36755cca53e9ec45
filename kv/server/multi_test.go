package server

import (
	"context"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// These tests cover transactions and pipelines. runExchanges takes pairs of a command and its exact
// reply. unknownFoo is the error reply to the unknown command "foo a b".

// MULTI, EXEC and DISCARD have Redis's replies, including the errors.
func TestTransactions(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		runExchanges(t, client, []exchange{
			{"EXEC", "-ERR EXEC without MULTI\r\n"},
			{"DISCARD", "-ERR DISCARD without MULTI\r\n"},
			{"MULTI", "+OK\r\n"},
			{"SET k 1", "+QUEUED\r\n"},
			{"INCR k", "+QUEUED\r\n"},
			{"GET k", "+QUEUED\r\n"},
			{"EXEC", "*3\r\n+OK\r\n:2\r\n$1\r\n2\r\n"},
			{"MULTI", "+OK\r\n"},
			{"EXEC", "*0\r\n"},
			{"MULTI", "+OK\r\n"},
			{"MULTI", "-ERR MULTI calls can not be nested\r\n"},
			{"INCR k", "+QUEUED\r\n"},
			{"WATCH k", "-ERR WATCH inside MULTI is not allowed\r\n"},
			{"DISCARD", "+OK\r\n"},
			{"GET k", "$1\r\n2\r\n"},
			// An error while queueing: no command runs.
			{"MULTI", "+OK\r\n"},
			{"INCR k", "+QUEUED\r\n"},
			{"foo a b", unknownFoo},
			{"EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n"},
			{"MULTI", "+OK\r\n"},
			{"GET", "-ERR wrong number of arguments for 'get' command\r\n"},
			{"EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n"},
			{"MULTI", "+OK\r\n"},
			{"HELLO 3", "-ERR Command not allowed inside a transaction\r\n"},
			{"EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n"},
			{"GET k", "$1\r\n2\r\n"},
			// An error at execution: the other commands run.
			{"MULTI", "+OK\r\n"},
			{"SET s abc", "+QUEUED\r\n"},
			{"INCR s", "+QUEUED\r\n"},
			{"INCR k", "+QUEUED\r\n"},
			{"EXEC", "*3\r\n+OK\r\n-ERR value is not an integer or out of range\r\n:3\r\n"},
		})
	})
}

// In a transaction with commands that the server handles itself all replies stay in order, and
// SELECT applies to the commands after it.
func TestMixedTransaction(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		runExchanges(t, startServer(t, nil).dial(), []exchange{
			{"MULTI", "+OK\r\n"},
			{"PING", "+QUEUED\r\n"},
			{"SET k zero", "+QUEUED\r\n"},
			{"SELECT 1", "+QUEUED\r\n"},
			{"SET k one", "+QUEUED\r\n"},
			{"SELECT 99", "+QUEUED\r\n"},
			{"GET k", "+QUEUED\r\n"},
			{"PUBLISH c m", "+QUEUED\r\n"},
			{"EXEC", "*7\r\n+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-ERR DB index is out of range\r\n$3\r\none\r\n:0\r\n"},
			{"GET k", "$3\r\none\r\n"},
			{"SELECT 0", "+OK\r\n"},
			{"GET k", "$4\r\nzero\r\n"},
			{"MULTI", "+OK\r\n"},
			{"PING", "+QUEUED\r\n"},
			{"EXEC", "*1\r\n+PONG\r\n"},
		})
	})
}

// EXEC replies with null (*-1) exactly if a watched key has changed since WATCH.
func TestWatch(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client, other := srv.dial(), srv.dial()
		runExchanges(t, client, []exchange{{"SET k 1", "+OK\r\n"}, {"WATCH k absent", "+OK\r\n"}})
		runExchanges(t, client, []exchange{{"MULTI", "+OK\r\n"}, {"INCR k", "+QUEUED\r\n"}, {"EXEC", "*1\r\n:2\r\n"}})

		runExchanges(t, client, []exchange{{"WATCH k", "+OK\r\n"}})
		other.exchange("SET k 5", "+OK\r\n")
		runExchanges(t, client, []exchange{{"MULTI", "+OK\r\n"}, {"INCR k", "+QUEUED\r\n"}, {"EXEC", "*-1\r\n"}, {"GET k", "$1\r\n5\r\n"}})
		// The failed EXEC has ended the watch.
		runExchanges(t, client, []exchange{{"MULTI", "+OK\r\n"}, {"INCR k", "+QUEUED\r\n"}, {"EXEC", "*1\r\n:6\r\n"}})

		// A key that is created, one that is removed, and another database.
		runExchanges(t, client, []exchange{{"WATCH new", "+OK\r\n"}})
		other.exchange("SET new 1", "+OK\r\n")
		runExchanges(t, client, []exchange{{"MULTI", "+OK\r\n"}, {"PING", "+QUEUED\r\n"}, {"EXEC", "*-1\r\n"}})
		runExchanges(t, client, []exchange{{"WATCH new", "+OK\r\n"}})
		other.exchange("DEL new", ":1\r\n")
		runExchanges(t, client, []exchange{{"MULTI", "+OK\r\n"}, {"EXEC", "*-1\r\n"}})
		runExchanges(t, client, []exchange{{"WATCH k", "+OK\r\n"}})
		runExchanges(t, other, []exchange{{"SELECT 2", "+OK\r\n"}, {"SET k 1", "+OK\r\n"}})
		runExchanges(t, client, []exchange{{"MULTI", "+OK\r\n"}, {"GET k", "+QUEUED\r\n"}, {"EXEC", "*1\r\n$1\r\n6\r\n"}})

		// A key that is created and removed has changed; one in another database has not.
		for _, create := range []exchange{{"SET brief 1", "+OK\r\n"}, {"SET brief 1 PX 600000", "+OK\r\n"}, {"HSET brief f 1", ":1\r\n"}} {
			for _, remove := range []exchange{
				{"DEL brief", ":1\r\n"}, {"PEXPIRE brief 0", ":1\r\n"}, {"RENAME brief other", "+OK\r\n"}, {"FLUSHDB", "+OK\r\n"}, {"SWAPDB 0 7", "+OK\r\n"},
			} {
				runExchanges(t, client, []exchange{{"WATCH brief", "+OK\r\n"}})
				runExchanges(t, other, []exchange{{"SELECT 0", "+OK\r\n"}, create, remove})
				runExchanges(t, client, []exchange{{"EXISTS brief", ":0\r\n"}, {"MULTI", "+OK\r\n"}, {"SET brief x", "+QUEUED\r\n"}, {"EXEC", "*-1\r\n"}, {"EXISTS brief", ":0\r\n"}})
				runExchanges(t, other, []exchange{{"FLUSHALL", "+OK\r\n"}})
			}
		}
		runExchanges(t, client, []exchange{{"WATCH brief", "+OK\r\n"}})
		runExchanges(t, other, []exchange{{"SELECT 2", "+OK\r\n"}, {"SET brief 1", "+OK\r\n"}})
		runExchanges(t, client, []exchange{{"MULTI", "+OK\r\n"}, {"SET brief x", "+QUEUED\r\n"}, {"EXEC", "*1\r\n+OK\r\n"}, {"DEL brief", ":1\r\n"}})

		// UNWATCH, DISCARD and RESET end WATCH.
		for _, forget := range []exchange{{"UNWATCH", "+OK\r\n"}, {"MULTI\r\nDISCARD", "+OK\r\n+OK\r\n"}, {"RESET", "+RESET\r\n"}} {
			runExchanges(t, client, []exchange{{"WATCH w", "+OK\r\n"}})
			other.exchange("SELECT 0\r\nINCRBY w 0", "+OK\r\n:0\r\n")
			runExchanges(t, client, []exchange{forget, {"MULTI", "+OK\r\n"}, {"EXEC", "*0\r\n"}})
		}
	})
}

// In RESP3, a transaction that WATCH has aborted replies with the RESP3 null.
func TestWatchNullInResp3(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.send("HELLO 3\r\n")
		client.want("%7\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$6\r\n7.0.15\r\n$5\r\nproto\r\n:3\r\n$2\r\nid\r\n:1\r\n" +
			"$4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n")
		client.exchange("WATCH k", "+OK\r\n")
		srv.dial().exchange("SET k 1", "+OK\r\n")
		client.exchange("MULTI\r\nGET k\r\nEXEC", "+OK\r\n+QUEUED\r\n_\r\n")
	})
}

// A pipeline of transactions and other commands is one call of the store, with replies in
// order.
func TestPipelineIsOneBatch(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("PING", "+PONG\r\n")
		before := srv.store.doCalls.Load()
		one := "SET k 1\r\nMULTI\r\nINCR k\r\nEXEC\r\nPING\r\nfoo a b\r\nGET k\r\nECHO x\r\n"
		reply := "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n+PONG\r\n" + unknownFoo + "$1\r\n2\r\n$1\r\nx\r\n"
		client.send(strings.Repeat(one, 20))
		client.want(strings.Repeat(reply, 20))
		if n := srv.store.doCalls.Load() - before; n != 1 {
			t.Errorf("%d calls of the store", n)
		}
	})
}

// Commands that need the store themselves end the batch.
func TestPipelineSplits(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.send("SET k 1\r\nSELECT 1\r\nGET k\r\nWATCH k\r\nSET k 2\r\nMULTI\r\nPING\r\nEXEC\r\nPUBLISH c m\r\nGET k\r\n")
		client.want("+OK\r\n+OK\r\n$-1\r\n+OK\r\n+OK\r\n+OK\r\n+QUEUED\r\n*-1\r\n:0\r\n$1\r\n2\r\n")
	})
}

// Arguments queued in one pass stay valid in later ones.
func TestQueueAcrossPasses(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client := startServer(t, nil).dial()
		client.exchange("MULTI", "+OK\r\n")
		for i := range 50 {
			client.exchange("SET key"+string(rune('a'+i%26))+" "+strings.Repeat("x", i+1), "+QUEUED\r\n")
		}
		client.exchange("EXEC", "*50\r\n"+strings.Repeat("+OK\r\n", 50))
		client.exchange("STRLEN keyx", ":50\r\n")
	})
}

// CLIENT REPLY SKIP and OFF suppress replies, but the commands still run.
func TestClientReply(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client := startServer(t, nil).dial()
		client.send("CLIENT REPLY SKIP\r\nSET a 1\r\nGET a\r\n")
		client.want("$1\r\n1\r\n")
		client.send("CLIENT REPLY OFF\r\nSET a 2\r\nPING\r\nfoo\r\nCLIENT REPLY ON\r\nGET a\r\n")
		client.want("+OK\r\n$1\r\n2\r\n")
	})
}

// WAIT does not block inside a transaction. Outside, it waits until its timeout.
func TestWaitInTransactions(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		srv.store.wait = func(ctx context.Context) int { <-ctx.Done(); return 1 }
		client := srv.dial()
		client.exchange("MULTI\r\nWAIT 5 0\r\nSET k v\r\nEXEC", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:0\r\n+OK\r\n")
		client.exchange("WAIT 5 1", ":1\r\n")
	})
}

// Above maxmemory, a command that needs memory is refused when it is queued, which aborts the
// transaction.
func TestQueueingAboveMaxMemory(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		runExchanges(t, startServer(t, nil).dial(), []exchange{
			{"SET k 1", "+OK\r\n"},
			{"CONFIG SET maxmemory 1", "+OK\r\n"},
			{"MULTI", "+OK\r\n"},
			{"DEL k", "+QUEUED\r\n"},
			{"INCR k", "-" + engine.OutOfMemory + "\r\n"},
			{"EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n"},
			{"GET k", "$1\r\n1\r\n"},
		})
	})
}
