package server

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/acl"
	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp/session"
)

// These tests cover ACL users and the two kinds of secrets: Passwords.Full for operators, who may
// do everything, and Passwords.Apps for applications. startServer runs a server on a fake store
// without a log, and exchange sends commands and expects exactly the given reply.

// aclConversations are scripts that must get the same replies from pingd as from Redis;
// TestConversationsMatchRecording plays them. Each line is "connection: command", and connections
// with a 3 in their name use RESP3. Every user may PING, because the test sends PING to find the
// end of the replies.
var aclConversations = map[string]string{
	"a user and its permissions": `
a: ACL SETUSER al on >pw ~app:* %R~shared:* &news.* +@all -@dangerous -incr +config|get
b: AUTH al wrong
b: AUTH nobody pw
b: AUTH al pw
b: ACL WHOAMI
b: GET app:1
b: SET app:1 x
b: GET other
b: GET shared:1
b: SET shared:1 x
b: MGET app:1 other
b: INCR app:n
b: FLUSHALL
b: CONFIG GET maxclients
b: CONFIG SET maxclients 5
b: ACL SETUSER al +@all
b: SORT app:l
b: SORT app:l BY nosort GET x*
b: SORT app:l BY w*
b: SORT_RO app:l GET #
b: SORT app:l STORE other
b: BLPOP other 0
b: BLPOP app:l 0.01
b: ZUNIONSTORE app:z 2 other shared:1
b: GET
b: NOPE
a: ACL SETUSER al -@dangerous -config|get +@all -@dangerous ~*
b: INCR other
a: ACL SETUSER al off
b: INCR other
c: AUTH al pw
a: ACL GETUSER al
a: ACL GETUSER nobody
a: ACL DELUSER al nobody al
b: INCR other
a: ACL DELUSER default
a: ACL SETUSER "a b"
a: ACL SETUSER al >pw nope
a: ACL USERS
`,
	"RESP3": `
a3: ACL SETUSER al on nopass (%R~a* +@read) (~b* +@all)
b: AUTH al any
a3: ACL SETUSER al +@connection
b: GET a
b: SET a 1
b: SET b 1
b: HGETALL c
a3: ACL GETUSER al
a3: ACL DRYRUN al GET c
a3: ACL DRYRUN al PUBLISH b c
a3: ACL DELUSER al
b: GET a
`,
	"transactions": `
a: ACL SETUSER al on nopass ~a* +@all
b: AUTH al x
b: MULTI
b: GET a
b: GET b
b: EXEC
b: WATCH b
b: MULTI
b: GET a
b: SET a 1
b: PUBLISH c d
b: EXEC
a: ACL SETUSER al allchannels
b: MULTI
b: GET a
b: SET a 1
b: SORT a GET b
b: PUBLISH c d
b: PING
a: ACL SETUSER al -get resetkeys ~b* resetchannels
b: EXEC
b: GET a
a: ACL DELUSER al
`,
	"scripts": `
a: ACL SETUSER al on nopass ~a* &c +@all -incr
b: AUTH al x
b: EVAL "return redis.call('GET', KEYS[1])" 1 b
b: EVAL "return redis.call('GET', KEYS[1])" 1 a
b: EVAL "return redis.call('SET', 'a2', 1)" 0
b: EVAL "return redis.call('GET', 'b')" 0
b: EVAL "return redis.pcall('GET', 'b')" 0
b: EVAL "return redis.call('INCR', 'a')" 0
b: EVAL "return redis.call('PUBLISH', 'd', 'x')" 0
b: EVAL "return {redis.acl_check_cmd('GET','a'), redis.acl_check_cmd('GET','b'), redis.acl_check_cmd('INCR','a')}" 0
b: EVAL "return {tostring(redis.acl_check_cmd('GET','b')), tostring(redis.acl_check_cmd('SET','a','1'))}" 0
b: EVAL "return redis.acl_check_cmd('NOPE')" 0
b: EVAL "return redis.acl_check_cmd()" 0
b: EVAL_RO "return redis.call('GET', 'b')" 0
b: MULTI
b: EVAL "return redis.call('GET', 'b')" 0
b: EXEC
a: EVAL "return redis.call('GET', 'b')" 0
a: ACL DELUSER al
`,
	"channels": `
a: ACL SETUSER al on nopass ~* &news.* &p* +@all
b: AUTH al x
c3: AUTH al x
b: PUBLISH other m
b: PUBLISH news.1 m
b: SUBSCRIBE other
b: PSUBSCRIBE news.1
b: PSUBSCRIBE other.*
b: SSUBSCRIBE other
b: SUBSCRIBE news.1 news.2
c3: PSUBSCRIBE p*
a: PUBLISH news.1 hello
a: PUBLISH px hello
a: ACL SETUSER al &x
a: PUBLISH news.1 hello
a: ACL SETUSER al resetchannels &news.*
a: PUBLISH news.1 hello
a: PUBLISH px hello
a: ACL SETUSER al resetchannels
a: PUBLISH news.1 hello
a: ACL DELUSER al
`,
	"who is connected": `
a: ACL SETUSER al on >pw ~* +@all
b: AUTH al pw
a: CLIENT KILL USER nobody
a: CLIENT KILL USER al
b: PING
c: AUTH al pw
c: RESET
c: ACL WHOAMI
c: AUTH al pw
c: ACL DELUSER al
c: PING
`,
}

const wrongPass = "-WRONGPASS invalid username-password pair or user is disabled.\r\n"

// Whatever the rules of the user default say, the cluster's secret gives all rights.
func TestNobodyIsLockedOut(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, func(cfg *Config) { cfg.Passwords.Full = []string{"secret"} })
		operator := srv.dial()
		operator.exchange("AUTH secret", "+OK\r\n")
		operator.exchange("ACL SETUSER default off -@all resetkeys resetchannels", "+OK\r\n")
		operator.exchange("SET k 1", "+OK\r\n")
		for _, login := range []string{"AUTH secret", "AUTH default secret"} {
			client := srv.dial()
			client.exchange("GET k", "-NOAUTH Authentication required.\r\n")
			client.exchange("AUTH other", wrongPass)
			client.exchange(login, "+OK\r\n")
			client.exchange("GET k", "$1\r\n1\r\n")
			client.exchange("ACL WHOAMI", "$7\r\ndefault\r\n")
			client.exchange("RESET", "+RESET\r\n")
			client.exchange("GET k", "-NOAUTH Authentication required.\r\n")
		}
		operator.exchange("ACL LIST", "*1\r\n"+bulk("user default off #"+strings.Repeat("0", 64)+" resetchannels -@all"))

		// An additional password of the user default is restricted by the rules.
		operator.exchange("ACL SETUSER default on >app ~* +get", "+OK\r\n")
		app := srv.dial()
		app.exchange("AUTH app", "+OK\r\n")
		app.exchange("GET k", "$1\r\n1\r\n")
		app.exchange("SET k 2", "-NOPERM this user has no permissions to run the 'set' command\r\n")
		app.exchange("AUTH secret", "+OK\r\n")
		app.exchange("SET k 2", "+OK\r\n")
		operator.exchange("ACL SETUSER default nopass",
			"-ERR user default cannot be nopass: the cluster has a secret, and everybody would get in without it\r\n")
	})
}

// Without a secret, pingd's own processes connect as the user default, so that user cannot be
// restricted.
func TestDefaultUserWithoutSecret(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("ACL SETUSER default on nopass ~* &* +@all", "+OK\r\n")
		for _, rule := range []string{"off", ">pw", "-get", "resetkeys", "reset"} {
			client.exchange("ACL SETUSER default "+rule, "-ERR user default cannot be limited while the cluster has no secret: pingd's own "+
				"processes need it. Start all processes with --secret-file, or give clients other users\r\n")
		}
		srv.dial().exchange("PING", "+PONG\r\n")
	})
}

// No data command can read or change the stored users, even for a user with all permissions.
func TestUsersAreNotStoredAsKeys(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("ACL SETUSER al on >pw ~* +@all", "+OK\r\n")
		client.exchange("PINGD.USER al on +@all", "-ERR use ACL SETUSER and ACL DELUSER\r\n")
		client.exchange(`ONCE t 1000 PINGD.USER al "" ""`, "-ERR ONCE cannot run PINGD.USER\r\n")
		client.exchange(`EVAL "return redis.pcall('PINGD.USER','al','','').err" 0`, bulk("ERR This Redis command is not allowed from script"))
		client.exchange("ACL SETUSER part on nopass ~a +@all", "+OK\r\n")
		part := srv.dial()
		part.exchange("AUTH part x", "+OK\r\n")
		part.exchange("PINGD.LOAD x", "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n")
		client.exchange("ACL SETUSER part allkeys -@dangerous", "+OK\r\n")
		part.exchange("PINGD.LOAD x", "-NOPERM this user has no permissions to run the 'pingd.load' command\r\n")
		client.exchange("DBSIZE", ":0\r\n")
		client.exchange("FLUSHALL", "+OK\r\n")
		client.exchange("AUTH al pw", "+OK\r\n")
	})
}

// ONCE runs only the commands that its user may run.
func TestOnceNeedsThePermissionOfItsCommand(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		admin, client := srv.dial(), srv.dial()
		admin.exchange("ACL SETUSER al on nopass ~a +@all -del", "+OK\r\n")
		client.exchange("AUTH al x", "+OK\r\n")
		client.exchange("ONCE t1 1000 SET a 1", "+OK\r\n")
		client.exchange("ONCE t2 1000 SET b 1", "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n")
		client.exchange("ONCE t3 1000 DEL a", "-NOPERM this user has no permissions to run the 'del' command\r\n")
		client.exchange(`ONCE t4 1000 EVAL "return redis.pcall('GET','b').err" 0`,
			bulk("ERR The user executing the script can't access at least one of the keys mentioned in the command arguments"))
		client.exchange("ONCEINCR b 1000 t", "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n")
	})
}

// ACL LOG lists refused logins, commands and keys, newest first, and merges equal refusals.
func TestACLLog(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		admin, client := srv.dial(), srv.dial()
		admin.exchange("ACL SETUSER al on >pw ~a +@all -del", "+OK\r\n")
		client.exchange("AUTH al nope", wrongPass)
		client.exchange("AUTH al pw", "+OK\r\n")
		for range 3 {
			client.exchange("DEL a", "-NOPERM this user has no permissions to run the 'del' command\r\n")
		}
		client.exchange("MULTI", "+OK\r\n")
		client.exchange("GET secret", "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n")
		var got []acl.LogEntry
		for _, e := range srv.aclLog.Latest(100) {
			e.Time = time.Time{}
			if !strings.Contains(e.Client, " user=") {
				t.Errorf("client-info is %q", e.Client)
			}
			e.Client = ""
			got = append(got, e)
		}
		want := []acl.LogEntry{
			{Refusal: acl.Refusal{Reason: "key", Context: "multi", Object: "secret", User: "al"}, Count: 1},
			{Refusal: acl.Refusal{Reason: "command", Context: "toplevel", Object: "del", User: "al"}, Count: 3},
			{Refusal: acl.Refusal{Reason: "auth", Context: "toplevel", Object: "AUTH", User: "al"}, Count: 1},
		}
		if !slices.Equal(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
		admin.exchange("ACL LOG 0", "*0\r\n")
		admin.exchange("ACL LOG RESET", "+OK\r\n")
		admin.exchange("ACL LOG", "*0\r\n")
	})
}

// The application secret permits what an application needs, but no access to pingd's own state.
func TestApplicationSecret(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, func(cfg *Config) {
			cfg.Passwords = session.Passwords{Full: []string{"secret"}, Apps: []string{"old", "app"}}
		})
		operator, app := srv.dial(), srv.dial()
		operator.exchange("AUTH secret", "+OK\r\n")
		operator.exchange("SET /pingd/nodes/n1 private", "+OK\r\n")
		app.exchange("AUTH app", "+OK\r\n")
		const noKey = "-NOPERM this user has no permissions to access one of the keys used as arguments\r\n"
		for _, line := range []string{
			"GET /pingd/nodes/n1", "SET /pingd/nodes/n2 x", "DEL /pingd/x", "RENAME /pingd/nodes/n1 mine", "COPY /pingd/nodes/n1 mine", "MGET a /pingd/x",
			"ONCE t 1000 GET /pingd/nodes/n1", "PINGD.LOAD x",
		} {
			want := noKey
			if line == "PINGD.LOAD x" {
				want = "-NOPERM this user has no permissions to run the 'pingd.load' command\r\n"
			}
			app.exchange(line, want)
		}
		for line, name := range map[string]string{
			"PINGD MEMBERS": "pingd|members", "PINGD STATUS": "pingd|status", "CONFIG SET maxclients 1": "config|set", "CLIENT KILL TYPE normal": "client|kill",
			"CLIENT PAUSE 1000": "client|pause", "ACL LIST": "acl|list", "ACL SETUSER default on": "acl|setuser", "ACL DELUSER x": "acl|deluser",
			"DEBUG SLEEP 1": "debug", "SHUTDOWN": "shutdown", "MONITOR": "monitor", "SLOWLOG GET": "slowlog|get", "REPLICAOF NO ONE": "replicaof",
			"PINGD.USER x a b": "pingd.user", "FAILOVER": "failover",
		} {
			app.exchange(line, "-NOPERM this user has no permissions to run the '"+name+"' command\r\n")
		}
		app.exchange("SET /app/servers/x 127.0.0.1:1", "+OK\r\n")
		app.exchange("MGET /app/servers/x /pingd/options/app/servers/x", "*2\r\n$11\r\n127.0.0.1:1\r\n$-1\r\n")
		app.exchange("SET /pingd/options/app/servers/x 1", noKey)
		for _, key := range []string{"k", "/", "/pin", "/pingd", "/pingdom/x", "/app/x", "x/pingd/y"} {
			app.exchange("SET "+key+" 1", "+OK\r\n")
			app.exchange("GET "+key, "$1\r\n1\r\n")
		}
		app.exchange("ACL WHOAMI", "$7\r\ndefault\r\n")
		app.exchange("FLUSHALL", "+OK\r\n")
		operator.exchange("GET /pingd/nodes/n1", "$7\r\nprivate\r\n")
		// Scripts are limited on every node.
		const script = `EVAL "return redis.call('GET', ARGV[1])" 0 `
		app.exchange("SET k v", "+OK\r\n")
		app.exchange(script+"k", "$1\r\nv\r\n")
		app.send(script + "/pingd/nodes/n1\r\n")
		if got, err := app.reader.ReadString('\n'); err != nil || !strings.Contains(got, "can't access at least one of the keys") {
			t.Errorf("a script read one of pingd's own keys: %q %v", got, err)
		}
		app.exchange("RPUSH l n1", ":1\r\n")
		for _, sort := range []string{"SORT l BY nosort GET /pingd/nodes/*", `EVAL "return redis.call('SORT', 'l', 'BY', 'nosort', 'GET', '/pingd/nodes/*')" 1 l`} {
			app.send(sort + "\r\n")
			if got, err := app.reader.ReadString('\n'); err != nil || !strings.Contains(got, "insufficient ACL permissions") {
				t.Errorf("%s: %q %v", sort, got, err)
			}
		}

		// ACL SETUSER default starts from the same rules, but does not change what the application
		// secret permits.
		operator.exchange("ACL SETUSER default >further", "+OK\r\n")
		extra := srv.dial()
		extra.exchange("AUTH further", "+OK\r\n")
		extra.exchange("GET /pingd/nodes/n1", noKey)
		operator.exchange("ACL SETUSER default allkeys +@all", "+OK\r\n")
		extra.exchange("GET /pingd/nodes/n1", "$7\r\nprivate\r\n")
		app.exchange("GET /pingd/nodes/n1", noKey)
		app.exchange("AUTH secret", "+OK\r\n")
		app.exchange("GET /pingd/nodes/n1", "$7\r\nprivate\r\n")
	})
}

// Before the cluster has formed, there is no leader to ask for new users. A wrong secret must be
// refused before the other node times out, so that it can report the real cause.
func TestWrongPasswordBeforeTheClusterForms(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		srv := startServer(t, func(c *Config) {
			store := c.Store.(*singleNodeStore)
			store.state = replica.Forming
			store.before = func(ctx context.Context, _ []engine.Command) error { <-ctx.Done(); return ctx.Err() }
			c.Passwords.Full = []string{"right"}
		})
		began := time.Now()
		client := srv.dial()
		client.exchange("AUTH wrong", "-WRONGPASS invalid username-password pair or user is disabled.\r\n")
		wantElapsed(t, began, 0)
	})
}

// When many clients send wrong passwords at once, the node has only one request for the users in
// flight, and its response serves all clients that were waiting before it was sent.
func TestWrongPasswordsShareOneRequest(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		srv := startServer(t, nil)
		var requests, inFlight atomic.Int64
		respond := make(chan struct{})
		srv.store.before = func(_ context.Context, cmds []engine.Command) error {
			if string(cmds[0].Args[0]) == "PINGD.USERS" {
				requests.Add(1)
				if inFlight.Add(1) > 1 {
					t.Error("several requests are in flight at once")
				}
				<-respond
				inFlight.Add(-1)
			}
			return nil
		}
		var list []*testClient
		for range 50 {
			client := srv.dial()
			client.send("AUTH al wrong\r\n")
			list = append(list, client)
		}
		synctest.Wait()
		if n := requests.Load(); n != 1 {
			t.Errorf("%d requests before the first response, want 1", n)
		}
		srv.dial().exchange("SET k v", "+OK\r\n")
		close(respond)
		for _, p := range list {
			p.want(wrongPass)
		}
		if n := requests.Load(); n > 2 {
			t.Errorf("%d requests for 50 clients, want at most 2", n)
		}
	})
}
