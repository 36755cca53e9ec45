package server

import (
	"strconv"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/resp/session"
)

const noKeyPermission = "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n"

// startWithApplications starts a server with two passwords: "secret" for operators, who may do
// everything, and "app" for applications, which may not access pingd's own keys under /pingd/.
// login returns a connection that has sent AUTH with the given arguments.
func startWithApplications(t *testing.T) (srv *testServer, login func(words string) *testClient) {
	srv = startServer(t, func(cfg *Config) { cfg.Passwords = session.Passwords{Full: []string{"secret"}, Apps: []string{"app"}} })
	return srv, func(words string) *testClient {
		client := srv.dial()
		client.exchange("AUTH "+words, "+OK\r\n")
		return client
	}
}

// readUntil returns what the server sends up to and including the first line that contains end.
func (client *testClient) readUntil(end string) string {
	client.t.Helper()
	var all strings.Builder
	for {
		line, err := client.reader.ReadString('\n')
		if err != nil {
			client.t.Fatalf("after %q: %v", all.String(), err)
		}
		all.WriteString(line)
		if strings.Contains(line, end) {
			return all.String()
		}
	}
}

// Repeated options, and names that are spelled like options, do not get a key past the permission
// check.
func TestOptionsCannotHideAKey(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		_, login := startWithApplications(t)
		operator, app := login("secret"), login("app")
		operator.exchange("SET /pingd/x 1", "+OK\r\n")
		operator.exchange("ACL SETUSER shop on nopass ~[^/]* +@all", "+OK\r\n")
		app.exchange("GEOADD g 1 1 a", ":1\r\n")
		// Every call below uses a key under /pingd/. It must be refused when it is sent directly, in a
		// transaction, wrapped in pingd's ONCE command, and from a script.
		for _, client := range []*testClient{app, login("shop x")} {
			for _, call := range []string{
				"GEORADIUS g 50 50 1 km STORE mine STORE /pingd/x",
				"GEORADIUSBYMEMBER g a 1 km STOREDIST mine STOREDIST /pingd/x",
				"SORT g ALPHA STORE BY STORE /pingd/x",
				"XREADGROUP NOACK GROUP g STREAMS STREAMS /pingd/x >",
				"ONCEINCR /pingd/options/x 1000 token",
			} {
				client.exchange(call, noKeyPermission)
				client.exchange("MULTI\r\n"+call+"\r\nDISCARD", "+OK\r\n"+noKeyPermission+"+OK\r\n")
				client.exchange("ONCE token 1000 "+call, noKeyPermission)
				client.send(`EVAL "return redis.call(unpack(ARGV))" 0 ` + call + "\r\n")
				client.want("-ERR The user executing the script can't access")
				client.readUntil("\n")
			}
		}
		login("shop x").exchange(`ONCE token 1000 PINGD.FOLLOW 0 "" 0 2 DEL /pingd/x`, noKeyPermission)
		operator.exchange("GET /pingd/x", bulk("1"))
	})
}

// A blocked command gets an error instead of an element if its user loses the permission during the
// wait.
func TestBlockedClientLosesItsPermission(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv, login := startWithApplications(t)
		operator := login("secret")
		operator.exchange("ACL SETUSER shop on nopass ~jobs ~done ~events +blpop +blmove +xread", "+OK\r\n")
		pops, moves, other, reads := login("shop x"), login("shop x"), login("app"), login("shop x")
		for i, blocked := range []struct {
			client *testClient
			call   string
		}{{pops, "BLPOP jobs 0"}, {moves, "BLMOVE jobs done LEFT LEFT 0"}, {other, "BLPOP jobs 0"}} {
			blocked.client.send(blocked.call + "\r\n")
			testkit.Eventually(t, "a blocked client", func() bool { return srv.BlockedPops() == i+1 })
		}
		reads.send("XREAD BLOCK 0 STREAMS events 0\r\n") // refused whether or not it blocks in time
		operator.exchange("ACL SETUSER shop resetkeys", "+OK\r\n")
		operator.exchange("RPUSH jobs a", ":1\r\n")
		operator.exchange("XADD events 1 a b", bulk("1-0"))
		pops.want(noKeyPermission)
		moves.want(noKeyPermission)
		reads.want(noKeyPermission)
		other.want("*2\r\n" + bulk("jobs") + bulk("a"))
	})
}

// Clients without permission for a key under /pingd/ do not learn its name from any command or
// message.
func TestApplicationsDoNotSeeSystemKeys(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		_, login := startWithApplications(t)
		operator, app := login("secret"), login("app")
		operator.exchange("ACL SETUSER observer on nopass +@all ~shop:* allchannels", "+OK\r\n")
		operator.exchange("CONFIG SET slowlog-log-slower-than 0 notify-keyspace-events AKE", "+OK\r\n")
		login("secret").exchange("SUBSCRIBE __keyspace@0__:/pingd/hidden", "*3\r\n"+bulk("subscribe")+bulk("__keyspace@0__:/pingd/hidden")+":1\r\n")

		streams := map[string]string{ // commands that start a stream of messages, and their confirmations
			"PSUBSCRIBE __keyspace@*":             "psubscribe",
			"SUBSCRIBE __keyevent@0__:set":        "subscribe",
			"HELLO 3\r\nCLIENT TRACKING on BCAST": "+OK",
			"MONITOR":                             "+OK",
		}
		type listener struct {
			*testClient
			call, user string
		}
		var listeners []listener
		for call, confirmation := range streams {
			for _, user := range []string{"secret", "app", "observer x"} {
				if call == "MONITOR" && user == "app" { // applications may not use MONITOR
					continue
				}
				client := login(user)
				client.send(call + "\r\n")
				client.readUntil(confirmation)
				listeners = append(listeners, listener{testClient: client, call: call, user: user})
			}
		}
		operator.exchange("SET /pingd/hidden 1", "+OK\r\n")
		operator.exchange("SET /pingd/options/x 1", "+OK\r\n")
		operator.exchange("SET last 1", "+OK\r\n")
		for _, l := range listeners {
			got := l.readUntil("last")
			wantHidden := l.user == "secret"
			wantOptions := l.user != "observer x" // as an exception, applications may read /pingd/options/
			seesHidden, seesOptions := strings.Contains(got, "/pingd/hidden"), strings.Contains(got, "/pingd/options/x")
			if seesHidden != wantHidden || seesOptions != wantOptions {
				t.Errorf("%s as %s: got %q", l.call, l.user, got)
			}
		}

		// An ECHO marks the end of each reply. Its argument is so long that the slow log truncates it, and
		// therefore the final "xEND" cannot appear in the reply to SLOWLOG GET.
		echoEnd := "ECHO end" + strings.Repeat("x", 200) + "END\r\n"
		observer := login("observer x")
		for _, call := range []string{
			"KEYS /*", "SCAN 0 MATCH /pingd/* COUNT 100", "ONCE t 1 KEYS /p*", "MULTI\r\nSET shop:a 1\r\nKEYS /*\r\nEXEC",
			`EVAL "return redis.call('KEYS', '/*')" 0`, `EVAL_RO "return redis.call('KEYS', '/*')" 0`,
			"PUBSUB CHANNELS", "SLOWLOG GET -1", "COMMANDLOG GET -1 slow",
		} {
			for i, client := range []*testClient{operator, app, observer} {
				// Each client needs its own ONCE token, or it would get the stored reply of the first client.
				command := strings.Replace(call, "ONCE t", "ONCE t"+strconv.Itoa(i), 1)
				client.send(command + "\r\n" + echoEnd)
				got := client.readUntil("xEND")
				wantHidden := client == operator
				if strings.Contains(got, "/pingd/hidden") != wantHidden {
					t.Errorf("%s as client %d: got %q", call, i, got)
				}
			}
		}
		app.exchange("PUBSUB NUMSUB __keyspace@0__:/pingd/hidden", "*2\r\n"+bulk("__keyspace@0__:/pingd/hidden")+":0\r\n")
	})
}

// FUNCTION STATS does not show an application the arguments of a running function if they name one
// of pingd's own keys.
func TestFunctionStatsHidesSystemKeys(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv, login := startWithApplications(t)
		srv.holdLongScripts() // the endless function sleeps until it is killed
		caller, operator, app := login("secret"), login("secret"), login("app")
		operator.exchange("CONFIG SET lua-time-limit 1", "+OK\r\n")
		operator.exchange(`FUNCTION LOAD "#!lua name=l\nredis.register_function('f', function() while true do end end)"`, bulk("l"))
		caller.send("FCALL f 0 /pingd/hidden\r\n")
		testkit.Eventually(t, "the function to be slow", srv.scriptIsBusy)
		app.send("FUNCTION STATS\r\n")
		if got := app.readUntil("functions_count"); strings.Contains(got, "/pingd/hidden") {
			t.Errorf("got %q", got)
		}
		operator.send("FUNCTION KILL\r\n")
		caller.want("-ERR ")
	})
}
