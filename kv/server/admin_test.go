package server

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/spec"
)

// These tests cover the commands that inspect and configure a node. runExchanges takes pairs of a
// command and its exact reply.

// readBulk reads a bulk string.
func (client *testClient) readBulk() string {
	client.t.Helper()
	var n int
	line, err := client.reader.ReadString('\n')
	if _, scanErr := fmt.Sscanf(line, "$%d\r\n", &n); scanErr != nil {
		client.t.Fatalf("not a bulk string: %q, %v", line, err)
	}
	b := make([]byte, n+2)
	if _, err := io.ReadFull(client.reader, b); err != nil {
		client.t.Fatal(err)
	}
	return string(b[:n])
}

// CONFIG GET and CONFIG SET have Redis's aliases, units and error texts. A failed CONFIG SET
// changes nothing, and a new limit applies to the next command.
func TestConfig(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		const failed = "-ERR CONFIG SET failed (possibly related to argument "
		runExchanges(t, startServer(t, nil).dial(), []exchange{
			{"CONFIG GET timeout", "*2\r\n$7\r\ntimeout\r\n$1\r\n0\r\n"},
			{"CONFIG GET nothing", "*0\r\n"},
			{"CONFIG GET", "-ERR wrong number of arguments for 'config|get' command\r\n"},
			{"CONFIG SET hash-max-ziplist-entries 7", "+OK\r\n"},
			{"CONFIG GET hash-max-*-entries", "*4\r\n$25\r\nhash-max-listpack-entries\r\n$1\r\n7\r\n$24\r\nhash-max-ziplist-entries\r\n$1\r\n7\r\n"},
			{"CONFIG SET maxmemory 1gb save \"900 1\"", "+OK\r\n"},
			{"CONFIG GET maxmemory", "*2\r\n$9\r\nmaxmemory\r\n$10\r\n1073741824\r\n"},
			{"CONFIG SET maxmemory x", failed + "'maxmemory') - argument must be a memory value\r\n"},
			{"CONFIG SET appendonly maybe", failed + "'appendonly') - argument must be 'yes' or 'no'\r\n"},
			{"CONFIG SET timeout -1", failed + "'timeout') - argument must be between 0 and 2147483647 inclusive\r\n"},
			{"CONFIG SET port 1", failed + "'port') - can't set immutable config: start pingd with --redis-addr\r\n"},
			{"CONFIG SET hz 10 hz 11", failed + "'hz') - duplicate parameter\r\n"},
			{"CONFIG SET foo 1", "-ERR Unknown option or number of arguments for CONFIG SET - 'foo'\r\n"},
			{"CONFIG SET hz 20 foo 1", "-ERR Unknown option or number of arguments for CONFIG SET - 'foo'\r\n"},
			{"CONFIG GET hz", "*2\r\n$2\r\nhz\r\n$2\r\n10\r\n"},
			{"CONFIG SET hz 1 timeout", "-ERR syntax error\r\n"},
			{"CONFIG SET hz", "-ERR wrong number of arguments for 'config|set' command\r\n"},
			{"CONFIG RESETSTAT", "+OK\r\n"},
			{"CONFIG REWRITE", "-ERR The server is running without a config file\r\n"},
			{"CONFIG FOO", "-ERR unknown subcommand 'FOO'. Try CONFIG HELP.\r\n"},
			{"CONFIG SET proto-max-bulk-len 2mb", "+OK\r\n"},
			{"*2\r\n$4\r\nECHO\r\n$3000000", "-ERR Protocol error: invalid bulk length\r\n"},
		})
	})
}

// The administrative commands reply as expected. The fake store is the leader n1, and has one
// follower, n2 at port 7002.
func TestServerCommands(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		runExchanges(t, srv.dial(), []exchange{
			{"ROLE", "*3\r\n$6\r\nmaster\r\n:0\r\n*1\r\n*3\r\n$9\r\n127.0.0.1\r\n$4\r\n7002\r\n$1\r\n0\r\n"},
			{"WAIT 1 100", ":1\r\n"},
			{"WAIT x 0", "-ERR value is not an integer or out of range\r\n"},
			{"WAIT 1 -1", "-ERR timeout is negative\r\n"},
			{"BGREWRITEAOF", "+Background append only file rewriting started\r\n"},
			{"DEBUG SET-ACTIVE-EXPIRE 0", "+OK\r\n"},
			{"FUNCTION FLUSH", "+OK\r\n"},
			{"ACL WHOAMI", "$7\r\ndefault\r\n"},
			{"LATENCY RESET", ":0\r\n"},
			{"LATENCY LATEST", "*0\r\n"},
			{"CLUSTER INFO", "-ERR This instance has cluster support disabled\r\n"},
			{"PINGD PEER", "$13\r\n{\"name\":\"n1\"}\r\n"},
			{"PINGD TRANSFER", "+OK\r\n"},
			{"PINGD REMOVE n2", "+OK\r\n"},
			{"PINGD REMOVE n9", "-ERR no such node n9\r\n"},
			{"PINGD REMOVE", "-ERR wrong number of arguments for 'pingd|remove' command\r\n"},
			{"COMMAND COUNT", fmt.Sprintf(":%d\r\n", len(spec.Shown()))},
			{"COMMAND GETKEYS MSET a 1 b 2", "*2\r\n$1\r\na\r\n$1\r\nb\r\n"},
			{"COMMAND GETKEYS PING a", "-ERR The command has no key arguments\r\n"},
			{"COMMAND GETKEYS foo a", "-ERR Invalid command specified\r\n"},
			{"COMMAND INFO foo", "*1\r\n$-1\r\n"},
			{"COMMAND LIST FILTERBY PATTERN getr*", "*1\r\n$8\r\ngetrange\r\n"},
			{"COMMAND DOCS echo", "*2\r\n$4\r\necho\r\n*6\r\n$7\r\nsummary\r\n$21\r\nEcho the given string\r\n$5\r\nsince\r\n$5\r\n1.0.0\r\n$5\r\ngroup\r\n$10\r\nconnection\r\n"},
		})
		if n := srv.store.shortened.Load(); n != 1 {
			t.Errorf("BGREWRITEAOF shortened the log %d times", n)
		}
		for _, name := range []string{"SHUTDOWN", "DEBUG SLEEP 1", "CLIENT TRACKING maybe"} {
			client := srv.dial()
			client.send(name + "\r\n")
			client.want("-ERR ")
		}
	})
}

// INFO has the fields that tools read, selects sections by name, and follows the node's role.
func TestInfo(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("SET k v EX 100\r\nGET\r\nfoo a b", "+OK\r\n-ERR wrong number of arguments for 'get' command\r\n"+unknownFoo)
		client.send("INFO\r\n")
		all := client.readBulk()
		for _, want := range []string{
			"# Server\r\nredis_version:7.0.15\r\n", "pingd_version:", "run_id:" + srv.cfg.RunID, "# Clients\r\nconnected_clients:1\r\n",
			"# Memory\r\n", "loading:0\r\n", "# Stats\r\n", "role:master\r\nconnected_slaves:1\r\nslave0:ip=127.0.0.1,port=7002,state=online,offset=0,lag=0\r\n",
			"# Errorstats\r\nerrorstat_ERR:count=2\r\n", "# Raft\r\n", "# Keyspace\r\ndb0:keys=1,expires=1,avg_ttl=0\r\n",
		} {
			if !strings.Contains(all, want) {
				t.Errorf("INFO lacks %q:\n%s", want, all)
			}
		}
		if strings.Contains(all, "cmdstat_") {
			t.Error("INFO without arguments includes the command statistics")
		}
		client.send("INFO commandstats keyspace\r\n")
		some := client.readBulk()
		if !strings.Contains(some, "cmdstat_set:calls=1,usec=") ||
			!strings.Contains(some, "cmdstat_get:calls=0,usec=0,usec_per_call=0.00,rejected_calls=1,failed_calls=0\r\n") ||
			strings.Contains(some, "# Server") {
			t.Errorf("got %s", some)
		}
		srv.store.isFollower.Store(true)
		client.send("INFO replication\r\n")
		if some := client.readBulk(); !strings.Contains(some, "role:slave\r\nmaster_host:127.0.0.1\r\nmaster_port:7002\r\nmaster_link_status:up\r\n") {
			t.Errorf("got %s", some)
		}
	})
}

// LASTSAVE is the node's start time until there is a snapshot, whose ID (term-index-milliseconds)
// gives the time.
func TestLastSave(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		srv.dial().exchange("LASTSAVE", ":"+itoa(srv.started.Unix())+"\r\n")
		srv = startServer(t, func(c *Config) { c.Store.(*singleNodeStore).snapshot = "3-1000-1700000000123" })
		client := srv.dial()
		client.exchange("LASTSAVE", ":1700000000\r\n")
		client.send("INFO persistence\r\n")
		if text := client.readBulk(); !strings.Contains(text, "\r\nrdb_last_save_time:1700000000\r\n") {
			t.Errorf("%s", text)
		}
	})
}

// CLIENT LIST and CLIENT KILL select connections by their filters. The three clients have the IDs
// 1, 2 and 3.
func TestClientListAndKill(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client, other, sub := srv.dial(), srv.dial(), srv.dial()
		client.exchange("CLIENT SETNAME boss", "+OK\r\n")
		other.exchange("CLIENT ID", ":2\r\n")
		sub.exchange("SUBSCRIBE c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
		testkit.Eventually(t, "the subscriber to be shown", func() bool { l := srv.clients.All()[2].Info(); return l.Subscribed() })
		lines := func(cmd string) []string {
			client.send(cmd + "\r\n")
			return strings.Split(strings.TrimSuffix(client.readBulk(), "\n"), "\n")
		}
		if l := lines("CLIENT LIST"); len(l) != 3 || !strings.Contains(l[0], " name=boss ") || !strings.HasPrefix(l[2], "id=3 ") {
			t.Errorf("got %q", l)
		}
		if l := lines("CLIENT LIST TYPE pubsub"); len(l) != 1 || !strings.Contains(l[0], " flags=P ") || !strings.Contains(l[0], " sub=1 ") {
			t.Errorf("got %q", l)
		}
		if l := lines("CLIENT LIST ID 1 2"); len(l) != 2 {
			t.Errorf("got %q", l)
		}
		if l := lines("CLIENT INFO"); !strings.HasPrefix(l[0], "id=1 ") || !strings.Contains(l[0], " cmd=client|info ") || !strings.Contains(l[0], " qbuf=13 ") {
			t.Errorf("got %q", l)
		}
		runExchanges(t, client, []exchange{
			{"CLIENT LIST TYPE foo", "-ERR Unknown client type 'foo'\r\n"},
			{"CLIENT KILL 1.2.3.4:5", "-ERR No such client\r\n"},
			{"CLIENT KILL ID x", "-ERR client-id should be greater than 0\r\n"},
			{"CLIENT KILL ID 2", ":1\r\n"},
			{"CLIENT KILL TYPE pubsub", ":1\r\n"},
			{"CLIENT KILL SKIPME yes", ":0\r\n"},
		})
		other.wantClosed()
		sub.wantClosed()
		client.exchange("CLIENT KILL SKIPME no", ":1\r\n")
		client.wantClosed()
	})
}

// CLIENT PAUSE WRITE delays writes until CLIENT UNPAUSE, but not reads, SCRIPT LOAD or read-only
// scripts.
func TestClientPause(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client, other := srv.dial(), srv.dial()
		runExchanges(t, client, []exchange{
			{"CLIENT PAUSE -1", "-ERR timeout is negative\r\n"},
			{"CLIENT PAUSE 100 FOO", "-ERR CLIENT PAUSE mode must be WRITE or ALL\r\n"},
			{"CLIENT PAUSE 600000 WRITE", "+OK\r\n"},
		})
		other.exchange("GET k", "$-1\r\n")
		client.exchange("SCRIPT LOAD \"return 1\"", bulk("e0e1f9fabfc9d4800c877a703b823ac0578ff8db"))
		client.exchange(`EVAL "#!lua flags=no-writes\nreturn redis.call('get', 'k')" 0`, "$-1\r\n")
		other.send("SET k v\r\n")
		srv.awaitBlocked(1)
		other.wantSilence()
		client.exchange("CLIENT UNPAUSE", "+OK\r\n")
		other.want("+OK\r\n")
	})
}

// The slow log keeps the newest entries and shortens long arguments. COMMANDLOG shows the same log.
func TestSlowlog(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		runExchanges(t, client, []exchange{
			{"CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 2", "+OK\r\n"},
			{"SET a 1", "+OK\r\n"},
			{"SET b 1", "+OK\r\n"},
			{"SET c " + strings.Repeat("x", 200), "+OK\r\n"},
			{"CONFIG SET slowlog-log-slower-than -1", "+OK\r\n"},
			{"SLOWLOG LEN", ":2\r\n"},
		})
		client.send("SLOWLOG GET 1\r\n")
		client.want("*1\r\n*6\r\n:3\r\n")
		for range 2 { // skip the time and the duration
			client.reader.ReadString('\n')
		}
		client.want("*3\r\n$3\r\nSET\r\n$1\r\nc\r\n" + bulk(strings.Repeat("x", 128)+"... (72 more bytes)"))
		client.readBulk() // the client's address
		client.readBulk() // the client's name
		runExchanges(t, client, []exchange{
			{"COMMANDLOG LEN slow", ":2\r\n"},
			{"COMMANDLOG GET 0 slow", "*0\r\n"},
			{"COMMANDLOG GET 5 large-reply", "*0\r\n"},
			{"COMMANDLOG RESET other", "-ERR type should be one of the following: slow, large-request, large-reply\r\n"},
			{"COMMANDLOG RESET slow", "+OK\r\n"},
			{"SLOWLOG LEN", ":0\r\n"},
			{"SLOWLOG RESET", "+OK\r\n"},
			{"SLOWLOG LEN", ":0\r\n"},
			{"SLOWLOG GET -2", "-ERR count should be greater than or equal to -1\r\n"},
		})
	})
}

// Client libraries for newer versions of Redis and Valkey send these commands when they connect.
func TestCommandsOfNewerServers(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		runExchanges(t, startServer(t, nil).dial(), []exchange{
			{"CLIENT CAPA redirect", "+OK\r\n"},
			{"SET a 1", "+OK\r\n"},
			{"WAITAOF 1 0 0", "*2\r\n:1\r\n:0\r\n"},
			{"WAITAOF 2 0 0", "-ERR value is out of range, value must between 0 and 1\r\n"},
			{"SCRIPT LOAD return(1)", bulk("930269f31393d0be681588b6ab08dccee7d6bb67")},
			{"SCRIPT SHOW 930269F31393D0be681588b6ab08dccee7d6bb67", bulk("return(1)")},
			{"SCRIPT SHOW 0", "-NOSCRIPT No matching script.\r\n"},
		})
	})
}

// Every entry of COMMAND has the structure that clients expect.
func TestCommandShape(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client := startServer(t, nil).dial()
		client.exchange("COMMAND INFO get", "*1\r\n*10\r\n$3\r\nget\r\n:2\r\n*2\r\n+readonly\r\n+fast\r\n:1\r\n:1\r\n:1\r\n"+
			"*3\r\n+@read\r\n+@string\r\n+@fast\r\n*0\r\n*1\r\n*6\r\n$5\r\nflags\r\n*2\r\n+RO\r\n+access\r\n$12\r\nbegin_search\r\n"+
			"*4\r\n$4\r\ntype\r\n$5\r\nindex\r\n$4\r\nspec\r\n*2\r\n$5\r\nindex\r\n:1\r\n$9\r\nfind_keys\r\n*4\r\n$4\r\ntype\r\n"+
			"$5\r\nrange\r\n$4\r\nspec\r\n*6\r\n$7\r\nlastkey\r\n:0\r\n$7\r\nkeystep\r\n:1\r\n$5\r\nlimit\r\n:0\r\n*0\r\n")
	})
}

// DEBUG is refused until the setting enable-debug-command allows it.
func TestDebug(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.send("DEBUG DIGEST\r\n")
		client.want("-ERR DEBUG command not allowed.")
		client = srv.dial()
		emptyDigest := strings.Repeat("0", 40)
		runExchanges(t, client, []exchange{
			{"CONFIG SET enable-debug-command local", "+OK\r\n"},
			{"DEBUG DIGEST", "+" + emptyDigest + "\r\n"},
			{"SET k v", "+OK\r\n"},
			{"DEBUG DIGEST-VALUE nosuch k", "*2\r\n+" + emptyDigest + "\r\n+d79ee9fe5d5ad902d7f6620efc3b07b75ddd742f\r\n"},
			{"DEBUG RELOAD", "+OK\r\n"},
			{"DEBUG OBJECT nosuch", "-ERR no such key\r\n"},
			{"DEBUG SLEEP 0.001", "+OK\r\n"},
			{"DEBUG PROTOCOL map", "*6\r\n:0\r\n:0\r\n:1\r\n:1\r\n:2\r\n:0\r\n"},
			{"DEBUG PROTOCOL push", "-ERR RESP2 is not supported by this command\r\n"},
			{"DEBUG SEGFAULT", "-ERR unknown subcommand or wrong number of arguments for 'SEGFAULT'. Try DEBUG HELP.\r\n"},
		})
	})
}
