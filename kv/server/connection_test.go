package server

import (
	"io"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// unknownFoo is the reply to the unknown command "foo a b".
const unknownFoo = "-ERR unknown command 'foo', with args beginning with: 'a' 'b' \r\n"

// exchange is the input of a client and the exact reply.
type exchange struct{ send, want string }

// runExchanges sends each input in turn, and expects its reply.
func runExchanges(t *testing.T, client *testClient, exchanges []exchange) {
	t.Helper()
	for _, e := range exchanges {
		t.Log(e.send)
		client.exchange(e.send, e.want)
	}
}

// The commands that concern the connection itself have Redis's replies.
func TestConnectionCommands(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		runExchanges(t, startServer(t, nil).dial(), []exchange{
			{"PING", "+PONG\r\n"},
			{"ping hello", "$5\r\nhello\r\n"},
			{"PING a b", "-ERR wrong number of arguments for 'ping' command\r\n"},
			{"ECHO \"a b\"", "$3\r\na b\r\n"},
			{"ECHO", "-ERR wrong number of arguments for 'echo' command\r\n"},
			{"foo a b", unknownFoo},
			{"SET k v", "+OK\r\n"},
			{"SELECT 1", "+OK\r\n"},
			{"GET k", "$-1\r\n"},
			{"SELECT 16", "-ERR DB index is out of range\r\n"},
			{"SELECT x", "-ERR value is not an integer or out of range\r\n"},
			{"SELECT 0", "+OK\r\n"},
			{"GET k", "$1\r\nv\r\n"},
			{"GET", "-ERR wrong number of arguments for 'get' command\r\n"},
			{"CLIENT GETNAME", "$-1\r\n"},
			{"CLIENT SETNAME me", "+OK\r\n"},
			{"CLIENT GETNAME", "$2\r\nme\r\n"},
			{"CLIENT SETNAME \"a b\"", "-ERR Client names cannot contain spaces, newlines or special characters.\r\n"},
			{"CLIENT SETINFO LIB-NAME x", "+OK\r\n"},
			{"CLIENT SETINFO LIB-FOO x", "-ERR Unrecognized option 'LIB-FOO'\r\n"},
			{"CLIENT ID", ":1\r\n"},
			{"CLIENT FOO", "-ERR unknown subcommand 'FOO'. Try CLIENT HELP.\r\n"},
			{"CLIENT ID x", "-ERR wrong number of arguments for 'client|id' command\r\n"},
			{"CLIENT NO-EVICT on", "+OK\r\n"},
			{"CLIENT NO-TOUCH maybe", "-ERR syntax error\r\n"},
			{"CLIENT UNBLOCK 7", ":0\r\n"},
			{"CLIENT GETREDIR", ":-1\r\n"},
			{"CLIENT TRACKINGINFO", "*6\r\n$5\r\nflags\r\n*1\r\n$3\r\noff\r\n$8\r\nredirect\r\n:-1\r\n$8\r\nprefixes\r\n*0\r\n"},
			{"READONLY", "+OK\r\n"},
			{"GET k", "$1\r\nv\r\n"},
			{"READWRITE", "+OK\r\n"},
			{"RESET", "+RESET\r\n"},
			{"CLIENT GETNAME", "$-1\r\n"},
			{"QUIT", "+OK\r\n"},
		})
	})
}

// QUIT closes the connection, and the rest of the pipeline does not run.
func TestQuitCloses(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client := startServer(t, nil).dial()
		client.exchange("QUIT\r\nPING", "+OK\r\n")
		client.wantClosed()
	})
}

// HELLO validates its arguments, and switches the protocol in both directions.
func TestHello(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client := startServer(t, nil).dial()
		runExchanges(t, client, []exchange{
			{"HELLO 4", "-NOPROTO unsupported protocol version\r\n"},
			{"HELLO x", "-ERR Protocol version is not an integer or out of range\r\n"},
			{"HELLO 3 FOO", "-ERR Syntax error in HELLO option 'FOO'\r\n"},
			{"HELLO 3 SETNAME me", "%7\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$6\r\n7.0.15\r\n" +
				"$5\r\nproto\r\n:3\r\n$2\r\nid\r\n:1\r\n$4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n" +
				"$7\r\nmodules\r\n*0\r\n"},
			{"GET absent", "_\r\n"},
			{"CLIENT GETNAME", "$2\r\nme\r\n"},
			{"HELLO 2", "*14\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$6\r\n7.0.15\r\n" +
				"$5\r\nproto\r\n:2\r\n$2\r\nid\r\n:1\r\n$4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n" +
				"$7\r\nmodules\r\n*0\r\n"},
		})
	})
}

// With a password, commands are refused until AUTH or HELLO logs in, and again after RESET.
func TestAuth(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, func(c *Config) { c.Passwords.Full = []string{"sesame"} })
		const noAuth, wrong = "-NOAUTH Authentication required.\r\n",
			"-WRONGPASS invalid username-password pair or user is disabled.\r\n"
		client := srv.dial()
		runExchanges(t, client, []exchange{
			{"PING", noAuth},
			{"SET k v", noAuth},
			{"CONFIG GET *", noAuth},
			{"PINGD PEER", noAuth},
			{"SUBSCRIBE a", noAuth},
			{"MULTI", noAuth},
			{"foo a b", unknownFoo},
			{"AUTH x", wrong},
			{"AUTH other sesame", wrong},
			{"AUTH a b c", "-ERR syntax error\r\n"},
			{"HELLO 3", "-" + helloNoAuth + "\r\n"},
			{"HELLO 3 AUTH default x", wrong},
			{"AUTH default sesame", "+OK\r\n"},
			{"PING", "+PONG\r\n"},
			{"CONFIG GET requirepass", "*2\r\n$11\r\nrequirepass\r\n$5\r\n(set)\r\n"},
			{"RESET", "+RESET\r\n"},
			{"PING", noAuth},
			{"AUTH sesame", "+OK\r\n"},
			{"PING", "+PONG\r\n"},
		})
		client = srv.dial()
		client.send("HELLO 3 AUTH default sesame\r\nPING\r\n")
		client.want("%7\r\n$6\r\nserver\r\n")

		client = startServer(t, nil).dial()
		client.exchange("AUTH x", "-ERR AUTH <password> called without any password configured for the default user. "+
			"Are you sure your configuration is correct?\r\n")
	})
}

// Before AUTH, a command may have 10 arguments of 16 KiB. After AUTH, Redis's limits apply, even if
// AUTH and the large command arrive together.
func TestLimitsBeforeAuth(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, func(c *Config) { c.Passwords.Full = []string{"sesame"} })
		for send, want := range map[string]string{
			"*11\r\n":              "-ERR Protocol error: unauthenticated multibulk length\r\n",
			"*2\r\n$16385\r\n":     "-ERR Protocol error: unauthenticated bulk length\r\n",
			"*1\r\n$600000000\r\n": "-ERR Protocol error: invalid bulk length\r\n",
		} {
			client := srv.dial()
			client.send(send)
			client.want(want)
			client.wantClosed()
		}
		client := srv.dial()
		large := strings.Repeat("x", 20_000)
		client.send("AUTH sesame\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$20000\r\n" + large + "\r\n")
		client.want("+OK\r\n+OK\r\n")
	})
}

// Unauthenticated connections cannot exhaust maxclients.
func TestUnauthenticatedConnectionsAreReplaced(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, func(c *Config) { c.Passwords.Full, c.MaxClients = []string{"sesame"}, 4 })
		authenticated := srv.dial()
		authenticated.exchange("AUTH sesame", "+OK\r\n")
		var others []*testClient
		for range 20 {
			client := srv.dial()
			client.exchange("PING", "-NOAUTH Authentication required.\r\n")
			others = append(others, client)
		}
		for range 3 {
			client := srv.dial()
			client.exchange("AUTH sesame", "+OK\r\n")
			client.exchange("PING", "+PONG\r\n")
		}
		for _, p := range others {
			p.wantClosed()
		}
		authenticated.exchange("PING", "+PONG\r\n")
		late := srv.dial() // all four are authenticated
		late.want("-ERR max number of clients reached\r\n")
		if st := srv.Status().(Status); st.Clients != 4 || st.Rejected != 21 { // 20 displaced connections and the late one
			t.Errorf("status %+v", st)
		}
		// RESET logs out, but must not let a new client displace the connection, because connection
		// pools use RESET.
		authenticated.exchange("RESET", "+RESET\r\n")
		srv.dial().want("-ERR max number of clients reached\r\n")
	})
}

// The memory of MULTI and WATCH is limited even if the commands and keys are small.
func TestTransactionsAreBounded(t *testing.T) {
	for name, line := range map[string]string{"MULTI": "PING\r\n", "WATCH": "WATCH k\r\n"} {
		t.Run(name, func(t *testing.T) {
			testkit.InBothTiers(t, func(t *testing.T) {
				srv := startServer(t, nil)
				client := srv.dial()
				client.exchange("CONFIG SET client-query-buffer-limit 1mb", "+OK\r\n")
				if name == "MULTI" {
					client.exchange("MULTI", "+OK\r\n")
				}
				// 20,000 commands exceed a MiB only if their overhead is counted.
				go io.WriteString(client.nc, strings.Repeat(line, 20_000)) //nolint:errcheck // the server closes the connection
				io.Copy(io.Discard, client.reader)                         //nolint:errcheck // ends with the connection
				testkit.Eventually(t, "the connection to be closed", func() bool { return srv.Status().(Status).Clients == 0 })
			})
		})
	}
}

const helloNoAuth = "NOAUTH HELLO must be called with the client already authenticated, otherwise the " +
	"HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the " +
	"RESP protocol version at the same time"
