package sentinel

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// Most tests run an endpoint for threeNodes, a healthy cluster whose leader is at 10.0.0.1:6379 and
// has the master name "master". Expected replies are RESP with a space for each CRLF (see oneLine).

// sendCommands sends inline commands and returns their replies. It finds the end of the replies
// with a final PING, or by the end of the connection.
func sendCommands(t *testing.T, conn net.Conn, lines ...string) string {
	t.Helper()
	const mark = "end-of-replies"
	_, err := io.WriteString(conn, strings.Join(lines, "\r\n")+"\r\nPING "+mark+"\r\n")
	if err != nil {
		t.Fatal(err)
	}
	return readUntil(t, conn, fmt.Sprintf("$%d\r\n%s\r\n", len(mark), mark))
}

// readUntil returns the input before mark, or all of it if the connection ends.
func readUntil(t *testing.T, conn net.Conn, mark string) string {
	t.Helper()
	var got strings.Builder
	var b [1]byte // the input after mark stays in the connection
	for !strings.HasSuffix(got.String(), mark) {
		_, err := io.ReadFull(conn, b[:])
		if err != nil {
			if !errors.Is(err, io.EOF) && !strings.Contains(err.Error(), "reset") {
				t.Fatalf("after %q: %v", got.String(), err)
			}
			return got.String()
		}
		got.WriteByte(b[0])
	}
	return strings.TrimSuffix(got.String(), mark)
}

// oneLine returns RESP on one line.
func oneLine(s string) string { return strings.ReplaceAll(s, "\r\n", " ") }

// Each command gets exactly the expected reply. ID stands for the client's ID, which varies.
func TestExactReplies(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()))
		for _, tc := range []struct{ send, want string }{
			{"PING", "+PONG "},
			{"ping hello", "$5 hello "},
			{"PING a b", "-ERR wrong number of arguments for 'ping' command "},
			{"ROLE", "*2 $8 sentinel *1 $6 master "},
			{"SENTINEL GET-MASTER-ADDR-BY-NAME master", "*2 $8 10.0.0.1 $4 6379 "},
			{"sentinel get-master-addr-by-name other", "*-1 "},
			{"SENTINEL CKQUORUM master", "+OK 3 usable Sentinels. Quorum and failover authorization can be reached "},
			{"SENTINEL IS-MASTER-DOWN-BY-ADDR 10.0.0.1 6379 0 *", "*3 :0 $1 * :0 "},
			{"SENTINEL PENDING-SCRIPTS", "*0 "},
			{"SENTINEL FLUSHCONFIG", "+OK "},
			{"SENTINEL MYID", "$40 " + sentinelID("a") + " "},
			{"SENTINEL RESET m*", ":1 "},
			{"SENTINEL RESET x*", ":0 "},
			{"SENTINEL INFO-CACHE other", "*0 "},
			{"SENTINEL CONFIG GET announce-*", "*6 $18 announce-hostnames $3 yes $11 announce-ip $0  $13 announce-port $1 0 "},
			{"SENTINEL CONFIG", "-ERR wrong number of arguments for 'sentinel|config' command "},
			{"SENTINEL CONFIG GET", "-ERR Only SENTINEL CONFIG GET <option> / SET <option> <value> are supported. "},
			{"SENTINEL CONFIG GET a b", "-ERR Only SENTINEL CONFIG GET <option> / SET <option> <value> are supported. "},
			{"CLIENT GETNAME", "$-1 "},
			{"CLIENT SETINFO lib-name go-redis", "+OK "},
			{"COMMAND COUNT", ":17 "},
			{"COMMAND DOCS", "*0 "},
			{"COMMAND INFO ping nope", "*2 *10 $4 ping :-1 *0 :0 :0 :0 *0 *0 *0 *0 $-1 "},
			{"PUBLISH __sentinel__:hello x", ":1 "},
			{"QUIT", "+OK "},
			{"HELLO 3", "%6 $6 server $5 redis $7 version $6 7.0.15 $5 proto :3 $2 id :ID $4 mode $8 sentinel $7 modules *0 "},
		} {
			conn := dial(t, s)
			got := oneLine(sendCommands(t, conn, tc.send))
			if i := strings.Index(got, "$2 id :"); i >= 0 {
				rest := got[i+len("$2 id :"):]
				got = got[:i] + "$2 id :ID" + rest[strings.IndexByte(rest, ' '):]
			}
			if got != tc.want {
				t.Errorf("%s\n got %s\nwant %s", tc.send, got, tc.want)
			}
			conn.Close()
		}
	})
}

// After HELLO 3, replies use RESP3's maps (%), nulls (_) and pushes (>).
func TestRESP3Types(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()))
		conn := dial(t, s)
		sendCommands(t, conn, "HELLO 3")
		for _, tc := range []struct{ send, prefix string }{
			{"SENTINEL MASTER master", "%20 $4 name $6 master $2 ip $8 10.0.0.1 $4 port $4 6379 "},
			{"SENTINEL MASTERS", "*1 %20 $4 name "},
			{"SENTINEL REPLICAS master", "*2 %21 $4 name $13 10.0.0.2:6379 "},
			{"SENTINEL SENTINELS master", "*2 %14 $4 name $40 "},
			{"SENTINEL CONFIG GET *", "%6 $17 resolve-hostnames "},
			{"SENTINEL DEBUG", "%13 $11 INFO-PERIOD $5 10000 "},
			{"SENTINEL INFO-CACHE master", "*2 $6 master *3 *2 :0 $"},
			{"SENTINEL GET-MASTER-ADDR-BY-NAME x", "_ "},
			{"CLIENT GETNAME", "_ "},
			{"INFO sentinel", "$251 # Sentinel sentinel_masters:1 "},
			{"SUBSCRIBE +switch-master", ">3 $9 subscribe $14 +switch-master :1 "},
			{"SENTINEL MYID", "$40 "}, // allowed while subscribed
			{"UNSUBSCRIBE", ">3 $11 unsubscribe $14 +switch-master :0 "},
			{"UNSUBSCRIBE", ">3 $11 unsubscribe _ :0 "},
		} {
			got := oneLine(sendCommands(t, conn, tc.send))
			if !strings.HasPrefix(got, tc.prefix) {
				t.Errorf("%s\n got %s\nwant %s...", tc.send, got, tc.prefix)
			}
		}
	})
}

// A command that only Redis Sentinel can execute fails with an error that explains why or what to
// do instead.
func TestRejectedSubcommands(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()))
		for _, tc := range []struct{ send, part string }{
			{"SENTINEL MONITOR a 127.0.0.1 1 2", "Raft manages"},
			{"SENTINEL REMOVE master", "pingd remove"},
			{"SENTINEL SIMULATE-FAILURE crash-after-election", "Raft manages"},
			{"SENTINEL CONFIG SET announce-ip 1.2.3.4", "--advertise"},
			{"SENTINEL SET master notification-script /bin/x", "scripts"},
			{"SHUTDOWN", "SIGTERM"},
		} {
			if got := sendCommands(t, dial(t, s), tc.send); !strings.HasPrefix(got, "-ERR ") || !strings.Contains(got, tc.part) {
				t.Errorf("%s: %s", tc.send, got)
			}
		}
	})
}

func TestSettingsAreStoredAndShown(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()))
		conn := dial(t, s)
		for _, line := range []string{
			"SENTINEL SET master quorum 3 down-after-milliseconds 777 failover-timeout 888 parallel-syncs 9",
			"SENTINEL SET master auth-pass x auth-user y master-reboot-down-after-period 0 rename-command a b",
			"SENTINEL DEBUG ping-period 55",
		} {
			if got := sendCommands(t, conn, line); got != "+OK\r\n" {
				t.Errorf("%s: %s", line, got)
			}
		}
		got := oneLine(sendCommands(t, conn, "SENTINEL MASTER master", "SENTINEL DEBUG"))
		for _, want := range []string{
			"quorum $1 3 ", "down-after-milliseconds $3 777 ", "failover-timeout $3 888 ", "parallel-syncs $1 9 ", "PING-PERIOD $2 55 ",
		} {
			if !strings.Contains(got, want) {
				t.Errorf("%q is not shown in %s", want, got)
			}
		}
	})
}

// Before the first leader there is no master.
func TestBeforeTheFirstLeader(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(View{Self: "a", Nodes: threeNodes().Nodes}))
		for _, tc := range []struct{ send, want string }{
			{"SENTINEL MASTERS", "*0 "},
			{"SENTINEL MASTER master", "-ERR No such master with that name "},
			{"SENTINEL GET-MASTER-ADDR-BY-NAME master", "*-1 "},
			{"SENTINEL SET master quorum 1", "-ERR No such master with that name "},
			{"ROLE", "*2 $8 sentinel *0 "},
		} {
			if got := oneLine(sendCommands(t, dial(t, s), tc.send)); got != tc.want {
				t.Errorf("%s: %s, want %s", tc.send, got, tc.want)
			}
		}
		if got := sendCommands(t, dial(t, s), "INFO"); strings.Contains(got, "master0:") || !strings.Contains(got, "sentinel_masters:0") {
			t.Error(got)
		}
	})
}

// Between two leaders clients get the old one, flagged as down.
func TestWithoutLeader(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cluster := newFakeCluster(threeNodes())
		s := startServer(t, cluster)
		conn := dial(t, s)
		sendCommands(t, conn, "PING")
		s.refresh()
		cluster.set(withDeadNode(withDeadNode(threeNodes(), "a"), "b"))
		got := oneLine(sendCommands(t, conn, "SENTINEL GET-MASTER-ADDR-BY-NAME master", "SENTINEL MASTER master", "INFO sentinel",
			"SENTINEL CKQUORUM master", "SENTINEL FAILOVER master"))
		for _, want := range []string{
			"*2 $8 10.0.0.1 $4 6379 ", "flags $20 s_down,o_down,master ", "s-down-time $", "o-down-time $", "status=odown,",
			"-NOQUORUM 1 usable Sentinels. Not enough available Sentinels to reach the specified quorum for this master. " +
				"Not enough available Sentinels to reach the majority and authorize a failover ",
			"-NOGOODSLAVE No suitable replica to promote ",
		} {
			if !strings.Contains(got, want) {
				t.Errorf("%q is missing in %s", want, got)
			}
		}
	})
}

// SENTINEL FAILOVER replies after the transfer and publishes Sentinel's events. It rejects a
// concurrent call, and reports a failure on one line.
func TestFailover(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cluster := newFakeCluster(threeNodes())
		cluster.failover = func(context.Context) error {
			cluster.set(withLeader(threeNodes(), "b"))
			return nil
		}
		s := startServer(t, cluster)
		sub := dial(t, s)
		sendRaw(t, sub, "SUBSCRIBE +try-failover +switch-master\r\n", "+switch-master\r\n:2\r\n")
		conn := dial(t, s)
		if got := oneLine(sendCommands(t, conn, "SENTINEL FAILOVER master", "SENTINEL GET-MASTER-ADDR-BY-NAME master")); got != "+OK *2 $8 10.0.0.2 $4 6379 " {
			t.Errorf("got %s", got)
		}
		got := oneLine(readUntil(t, sub, "10.0.0.2 6379\r\n"))
		if !strings.Contains(got, "$13 +try-failover $27 master master 10.0.0.1 6379 ") ||
			!strings.Contains(got, "$7 message $14 +switch-master $34 master 10.0.0.1 6379 ") {
			t.Errorf("messages %s", got)
		}

		entered, release := make(chan struct{}), make(chan struct{})
		cluster.failover = func(context.Context) error {
			close(entered)
			<-release
			return errors.New("no voter\ncaught up")
		}
		first := make(chan string, 1)
		go func() { first <- sendCommands(t, conn, "SENTINEL FAILOVER master") }()
		<-entered
		if got := sendCommands(t, dial(t, s), "SENTINEL FAILOVER master"); got != "-INPROG Failover already in progress\r\n" {
			t.Errorf("second failover at the same time: %s", got)
		}
		close(release)
		if got := <-first; got != "-ERR failover: no voter caught up\r\n" {
			t.Errorf("failed failover: %s", got)
		}
	})
}

// sendRaw sends raw bytes and reads up to mark.
func sendRaw(t *testing.T, conn net.Conn, send, mark string) string {
	t.Helper()
	if _, err := io.WriteString(conn, send); err != nil {
		t.Fatal(err)
	}
	return readUntil(t, conn, mark)
}

// A RESP2 subscriber gets the events that match its channels and patterns, and may send only
// Pub/Sub commands.
func TestSubscriptions(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		cluster := newFakeCluster(threeNodes())
		s := startServer(t, cluster)
		s.refresh()
		conn := dial(t, s)
		got := oneLine(sendRaw(t, conn, "PSUBSCRIBE [-+]sdown\r\nSUBSCRIBE +odown\r\nGET x\r\nSENTINEL MASTERS\r\nPING\r\n", "pong\r\n$0\r\n\r\n"))
		want := "*3 $10 psubscribe $9 [-+]sdown :1 *3 $9 subscribe $6 +odown :2 " +
			"-ERR unknown command 'GET', with args beginning with: 'x'  " +
			"-ERR Can't execute 'sentinel': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context " +
			"*2 $4 "
		if got != want {
			t.Errorf(" got %s\nwant %s", got, want)
		}
		cluster.set(withDeadNode(threeNodes(), "a"))
		got = oneLine(readUntil(t, conn, "#quorum 2/2\r\n"))
		want = "*4 $8 pmessage $9 [-+]sdown $6 +sdown $27 master master 10.0.0.1 6379 *3 $7 message $6 +odown $39 master master 10.0.0.1 6379 "
		if got != want {
			t.Errorf(" got %s\nwant %s", got, want)
		}
		got = oneLine(sendRaw(t, conn, "UNSUBSCRIBE\r\nPUNSUBSCRIBE\r\nPUNSUBSCRIBE\r\nRESET\r\n", "+RESET\r\n"))
		want = "*3 $11 unsubscribe $6 +odown :1 *3 $12 punsubscribe $9 [-+]sdown :0 *3 $12 punsubscribe $-1 :0 "
		if got != want {
			t.Errorf(" got %s\nwant %s", got, want)
		}
	})
}

func TestTooManySubscriptions(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()))
		conn := dial(t, s)
		var names []string
		for i := range maxSubscriptions + 1 {
			names = append(names, fmt.Sprint("c", i))
		}
		got := sendRaw(t, conn, "SUBSCRIBE "+strings.Join(names, " ")+"\r\n", "the name is too long\r\n")
		if n := strings.Count(got, "subscribe"); n != maxSubscriptions {
			t.Errorf("%d subscriptions", n)
		}
	})
}

// A subscriber that reads nothing is disconnected, and delays no other client.
func TestSlowSubscriber(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const timeout = 100 * time.Millisecond
		s := startServer(t, newFakeCluster(threeNodes()), func(c *Config) { c.WriteTimeout = timeout })
		clients := func() int {
			synctest.Wait()
			return s.Status().(Status).Clients
		}
		publish := func(messages int) {
			for range messages {
				s.publish(Event{Channel: "+test", Text: strings.Repeat("x", 64<<10)})
				synctest.Wait()
			}
		}

		sendRaw(t, dial(t, s), "PSUBSCRIBE *\r\n", ":1\r\n")
		publish(8) // more than the connection holds, less than maxPending
		time.Sleep(timeout - time.Nanosecond)
		if clients() != 1 {
			t.Error("disconnected before the write timeout")
		}
		time.Sleep(time.Nanosecond)
		if clients() != 0 {
			t.Error("still connected after the write timeout")
		}

		// A subscriber that has missed messages is disconnected even if it reads again in time.
		conn := dial(t, s)
		sendRaw(t, conn, "PSUBSCRIBE *\r\n", ":1\r\n")
		publish(2 * maxPending / (64 << 10))
		if n, err := io.Copy(io.Discard, conn); err != nil || n >= 2*maxPending {
			t.Errorf("read %d bytes, %v", n, err)
		}
	})
}

// With a password, a client can do little but authenticate, and RESET logs it out again.
func TestAuth(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()), func(c *Config) { c.Passwords.Full = []string{"right"} })
		const noAuth = "-NOAUTH Authentication required. "
		const helloNoAuth = "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> " +
			"AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
		for _, tc := range []struct{ send, want string }{
			{"SENTINEL MASTERS", noAuth},
			{"INFO", noAuth},
			{"SUBSCRIBE x", noAuth},
			{"AUTH wrong", "-WRONGPASS invalid username-password pair or user is disabled. "},
			{"AUTH other right", "-WRONGPASS invalid username-password pair or user is disabled. "},
			{"AUTH a b c", "-ERR syntax error "},
			{"HELLO", "-" + helloNoAuth + " "},
			{"HELLO 3 AUTH default wrong", "-WRONGPASS invalid username-password pair or user is disabled. "},
			{"HELLO 9", "-NOPROTO unsupported protocol version "},
			{"HELLO x", "-ERR Protocol version is not an integer or out of range "},
			{"HELLO 3 WHAT", "-ERR Syntax error in HELLO option 'WHAT' "},
			{"AUTH right\r\nSENTINEL GET-MASTER-ADDR-BY-NAME master", "+OK *2 $8 10.0.0.1 $4 6379 "},
			{"AUTH default right\r\nROLE\r\nRESET\r\nROLE", "+OK *2 $8 sentinel *1 $6 master +RESET " + noAuth},
		} {
			conn := dial(t, s)
			got := oneLine(sendRaw(t, conn, tc.send+"\r\nQUIT\r\n", "+OK\r\n"))
			// The first +OK was the reply to AUTH, so read on until the reply to QUIT.
			if strings.HasPrefix(tc.want, "+OK ") {
				got = "+OK " + oneLine(readUntil(t, conn, "+OK\r\n"))
			}
			if got != tc.want {
				t.Errorf("%s\n got %s\nwant %s", tc.send, got, tc.want)
			}
		}
		conn := dial(t, s)
		if got := sendCommands(t, conn, "HELLO 3 AUTH default right SETNAME me", "CLIENT GETNAME"); !strings.HasPrefix(got, "%6\r\n") || !strings.HasSuffix(got, "$2\r\nme\r\n") {
			t.Errorf("HELLO with password: %s", oneLine(got))
		}
		// The limits before AUTH are lower.
		conn = dial(t, s)
		if got := sendAndReadAll(t, conn, "*11\r\n"); got != "-ERR Protocol error: unauthenticated multibulk length\r\n" {
			t.Errorf("11 arguments before AUTH: %q", got)
		}
		conn = dial(t, s)
		if got := sendAndReadAll(t, conn, "*1\r\n$16385\r\n"); got != "-ERR Protocol error: unauthenticated bulk length\r\n" {
			t.Errorf("16,385 bytes before AUTH: %q", got)
		}
	})
}

// sendAndReadAll sends bytes and reads until the server closes the connection.
func sendAndReadAll(t *testing.T, conn net.Conn, send string) string {
	t.Helper()
	return sendRaw(t, conn, send, "\x00 never")
}

func TestProtocolErrorEndsTheConnectionOnly(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()))
		for _, tc := range []struct{ send, want string }{
			{"*1\r\n$-1\r\n", "-ERR Protocol error: invalid bulk length\r\n"},
			{"*2000000000\r\n", "-ERR Protocol error: invalid multibulk length\r\n"},
			{"*1\r\n:1\r\n", "-ERR Protocol error: expected '$', got ':'\r\n"},
			{"*1\r\n$100000\r\n", "-ERR Protocol error: invalid bulk length\r\n"},
			{"PING \"a\r\n", "-ERR Protocol error: unbalanced quotes in request\r\n"},
		} {
			if got := sendAndReadAll(t, dial(t, s), tc.send); got != tc.want {
				t.Errorf("%q: %q, want %q", tc.send, got, tc.want)
			}
		}
		if got := sendCommands(t, dial(t, s), "PING"); got != "+PONG\r\n" {
			t.Errorf("afterwards: %q", got)
		}
	})
}

func TestMaxClients(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()), func(c *Config) { c.MaxClients = 2 })
		for range 2 {
			sendCommands(t, dial(t, s), "PING")
		}
		if got := sendAndReadAll(t, dial(t, s), ""); got != "-ERR max number of clients reached\r\n" {
			t.Errorf("third client: %q", got)
		}
		if st := s.Status().(Status); st.Refused != 1 || st.Clients != 2 || st.Accepted != 3 || st.Master != "10.0.0.1:6379" {
			t.Errorf("status %+v", st)
		}
	})
}

// Unauthenticated connections cannot exhaust the limit of connections.
func TestUnauthenticatedConnectionsAreReplaced(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()), func(c *Config) { c.MaxClients, c.Passwords.Full = 2, []string{"sesame"} })
		var idle []net.Conn
		for range 5 {
			c := dial(t, s)
			sendRaw(t, c, "PING\r\n", "-NOAUTH Authentication required.\r\n")
			idle = append(idle, c)
		}
		var authenticated []net.Conn
		for range 2 {
			c := dial(t, s)
			if got := sendCommands(t, c, "AUTH sesame"); got != "+OK\r\n" {
				t.Fatalf("AUTH at the limit: %q", got)
			}
			authenticated = append(authenticated, c)
		}
		for _, c := range idle {
			if got := sendAndReadAll(t, c, ""); got != "" {
				t.Errorf("an unauthenticated connection got %q", got)
			}
		}
		if got := sendAndReadAll(t, dial(t, s), ""); got != "-ERR max number of clients reached\r\n" {
			t.Errorf("third client: %q", got)
		}
		for _, c := range authenticated {
			if got := sendCommands(t, c, "PING"); got != "+PONG\r\n" {
				t.Errorf("PING: %q", got)
			}
		}
	})
}

// An HTTP request must not run commands from its body.
func TestHTTPRequestsAreClosed(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()))
		for request, want := range map[string]string{
			"POST / HTTP/1.1\r\nHost: x\r\n\r\nPING\r\n": "-ERR unknown command 'POST', with args beginning with: '/' 'HTTP/1.1' \r\n",
			"host: x\r\nPING\r\n":                        "-ERR unknown command 'host:', with args beginning with: 'x' \r\n",
		} {
			if got := sendAndReadAll(t, dial(t, s), request); got != want {
				t.Errorf("%q: %q", request, got)
			}
		}
	})
}

func TestConfigIsChecked(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		for _, tc := range []struct {
			cfg  Config
			part string
		}{
			{Config{}, "no cluster"},
			{Config{Cluster: newFakeCluster(View{}), MasterName: "a b"}, "hint: --master-name"},
			{Config{Addr: "no-port", Cluster: newFakeCluster(View{})}, "hint: --sentinel-addr"},
		} {
			if _, err := New(tc.cfg); err == nil || !strings.Contains(err.Error(), tc.part) {
				t.Errorf("%v, want %q", err, tc.part)
			}
		}
		s, err := New(Config{Listener: testkit.Listen(t), Cluster: newFakeCluster(threeNodes())})
		if err != nil || s.Close() != nil || s.Addrs()["sentinel"] == "" {
			t.Errorf("New and Close: %v", err)
		}
	})
}

// FuzzCommands passes random bytes of one connection to the handler.
func FuzzCommands(f *testing.F) {
	for _, seed := range []string{
		"SENTINEL MASTERS\r\n", "HELLO 3\r\nSENTINEL REPLICAS master\r\n", "*2\r\n$4\r\nPING\r\n$1\r\nx\r\n",
		"PSUBSCRIBE [a- *\r\nRESET\r\n", "SENTINEL SET master quorum x\r\n", "SENTINEL DEBUG a\r\n", "CLIENT LIST\r\n",
		"AUTH a b\r\nINFO all\r\nROLE\r\nCOMMAND INFO x\r\nQUIT\r\n", "SENTINEL CONFIG GET [\r\n",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		testkit.Simulate(t, func(t *testing.T) {
			s := startServer(t, newFakeCluster(threeNodes()))
			ours, theirs := net.Pipe()
			go func() {
				_, _ = theirs.Write(in)
				theirs.Close()
			}()
			c := newClient(s, &recordingConn{Conn: ours})
			c.serve(t.Context())
			out := c.conn.(*recordingConn).out.String()
			if out != "" && !strings.ContainsRune("+-:$*%_=>", rune(out[0])) {
				t.Errorf("reply begins with %q", out[0])
			}
			if out != "" && !strings.HasSuffix(out, "\r\n") {
				t.Errorf("reply ends with %q", out[max(0, len(out)-8):])
			}
		})
	})
}

// recordingConn records what is written to a connection.
type recordingConn struct {
	net.Conn
	out strings.Builder
}

func (r *recordingConn) Write(b []byte) (int, error) { return r.out.Write(b) }

// CLIENT LIST shows all clients with their names and libraries; CLIENT KILL disconnects
// the selected ones.
func TestClientListAndKill(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()))
		a, b := dial(t, s), dial(t, s)
		sendCommands(t, a, "HELLO 3 SETNAME boss", "CLIENT SETINFO LIB-NAME lib")
		sendCommands(t, b, "CLIENT SETNAME other")
		sendRaw(t, b, "SUBSCRIBE +switch-master\r\n", ":1\r\n")
		synctest.Wait() // b's entry in the list is updated after its reply
		got := sendCommands(t, a, "CLIENT LIST")
		for _, want := range []string{
			"id=1 ", " name=boss ", " cmd=client|list ", " resp=3 lib-name=lib ", "id=2 ", " name=other ", " flags=P ", " sub=1 ", " cmd=subscribe ",
		} {
			if !strings.Contains(got, want) {
				t.Errorf("no %q in %s", want, got)
			}
		}
		if got := sendCommands(t, a, "CLIENT KILL TYPE pubsub"); got != ":1\r\n" {
			t.Errorf("kill: %q", got)
		}
		if got := readUntil(t, b, "never"); got != "" {
			t.Errorf("the killed client reads %q", got)
		}
		if got := sendCommands(t, a, "CLIENT KILL ID 1 SKIPME no"); got != ":1\r\n" {
			t.Errorf("a client that kills itself: %q", got)
		}
	})
}

// CLIENT REPLY SKIP suppresses one reply, and OFF all replies, so only the first PING is answered.
func TestReplyModes(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()))
		conn := dial(t, s)
		if got := sendRaw(t, conn, "CLIENT REPLY SKIP\r\nROLE\r\nPING\r\nCLIENT REPLY OFF\r\nROLE\r\nPING\r\nCLIENT REPLY ON\r\n", "+OK\r\n"); got != "+PONG\r\n" {
			t.Errorf("%q", got)
		}
	})
}

// maxWriteConn records the size of the largest write to a connection.
type maxWriteConn struct {
	net.Conn
	maxSize int
}

func (l *maxWriteConn) Write(b []byte) (int, error) {
	l.maxSize = max(l.maxSize, len(b))
	return l.Conn.Write(b)
}

// Unauthenticated clients, of which there may be many, take little memory for replies.
func TestRepliesBeforeAuthAreLimited(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()), func(c *Config) { c.Passwords.Full = []string{"sesame"} })
		server, client := net.Pipe()
		measured := &maxWriteConn{Conn: server}
		done := make(chan struct{})
		go func() {
			defer close(done)
			newClient(s, measured).serve(t.Context())
		}()
		go io.Copy(io.Discard, client) // ends with the connection
		// Send enough commands to fill the read buffer.
		if _, err := io.WriteString(client, strings.Repeat("x\n", 8000)); err != nil {
			t.Fatal(err)
		}
		_ = client.Close()
		<-done
		if measured.maxSize > 4<<10 {
			t.Errorf("%d bytes are collected before AUTH", measured.maxSize)
		}
	})
}

// INFO does not count clients whose subscriptions have ended or were rejected.
func TestSubscribersAreCounted(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		s := startServer(t, newFakeCluster(threeNodes()))
		conn := dial(t, s)
		for _, step := range []struct {
			send, mark string
			want       int
		}{
			{"SUBSCRIBE a\r\n", "$1\r\na\r\n:1\r\n", 1},
			{"UNSUBSCRIBE a\r\n", "$1\r\na\r\n:0\r\n", 0},
			{"PSUBSCRIBE *\r\n", "$1\r\n*\r\n:1\r\n", 1},
			{"RESET\r\n", "+RESET\r\n", 0},
			{"SUBSCRIBE " + strings.Repeat("x", maxChannelName+1) + "\r\n", "the name is too long\r\n", 0},
		} {
			sendRaw(t, conn, step.send, step.mark)
			if n := s.hub.count(); n != step.want {
				t.Errorf("after %.20q: %d subscribers, want %d", step.send, n, step.want)
			}
		}
	})
}

// Most examples call the master mymaster, so the log reports the name that this cluster has.
func TestUnknownMasterIsLoggedOnce(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var out lockedBuffer
		s := startServer(t, newFakeCluster(threeNodes()), func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&out, nil)) })
		for range 3 {
			if got := sendCommands(t, dial(t, s), "SENTINEL get-master-addr-by-name mymaster"); got != "*-1\r\n" {
				t.Errorf("got %q", got)
			}
		}
		if got := out.String(); strings.Count(got, "asked=mymaster name=master") != 1 {
			t.Error(got)
		}
	})
}

// lockedBuffer is a buffer that a test can read while the server logs to it.
type lockedBuffer struct {
	mu sync.Mutex
	bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.Buffer.String()
}
