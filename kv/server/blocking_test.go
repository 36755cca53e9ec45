package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
	"pingd/kv/engine"
	"pingd/kv/replica"
)

// blockingScripts must get the same replies from pingd as from Redis;
// TestBlockingCommandsMatchRecording plays them.
//
// Each line of a script has the form "connection: command | blocked", where blocked is the number
// of blocked clients once the command has taken effect. ID(x) stands for the client ID of
// connection x, and "\n" separates the commands of a pipeline. Connections with a 3 in their name
// use RESP3.
var blockingScripts = map[string]string{
	"first come first served": `
a: BLPOP k 0 | 1
b: BLPOP k 0 | 2
c: BRPOP k 0 | 3
d3: BLPOP other k 0 | 4
p: RPUSH k 1 2 3 4 5 | 0
p: LRANGE k 0 -1 | 0
a: BLPOP k 0 | 0
b: BLPOP k 0 | 1
p: LPUSH k x | 0
p: EXISTS k | 0
`,
	"the key that came first": `
a: BLPOP a b 0 | 1
p: MULTI\nRPUSH b 1\nRPUSH a 2\nEXEC | 0
p: MGET x | 0
a: BLPOP a b 0 | 0
a: BLPOP a b 0 | 1
b: BLPOP b a 0 | 2
p: RPUSH b 3 | 1
p: RPUSH a 4 | 0
`,
	"several elements": `
a: BLMPOP 0 2 a b LEFT COUNT 3 | 1
b3: BLMPOP 0 1 b RIGHT COUNT 10 | 2
c: BLPOP b 0 | 3
p: RPUSH b 1 2 3 4 5 | 1
p: RPUSH b 6 7 | 0
a: BLMPOP 0 1 b LEFT | 0
a: BLMPOP 0.01 1 b LEFT | 0
b3: BLMPOP 0.01 1 b LEFT | 0
`,
	"moves": `
a: BLMOVE x y LEFT RIGHT 0 | 1
b: BLPOP y 0 | 2
p: RPUSH x 1 | 0
a: BRPOPLPUSH x x 0 | 1
p: RPUSH x 1 2 | 0
p: LRANGE x 0 -1 | 0
p: DEL x | 0
a: BLMOVE x s LEFT RIGHT 0 | 1
b: BLPOP x 0 | 2
p: SET s string | 2
p: RPUSH x 1 | 0
p: EXISTS x | 0
a: BRPOPLPUSH x s 0 | 1
p: RPUSH x 1 | 0
p: LRANGE x 0 -1 | 0
a: BLMOVE x s LEFT RIGHT 0 | 0
a: BLMOVE s x LEFT RIGHT 0 | 0
a: BLMOVE none x LEFT RIGHT 0.01 | 0
b3: BLMOVE none x LEFT RIGHT 0.01 | 0
a: BRPOPLPUSH none x 0.01 | 0
`,
	"sorted sets": `
a: BZPOPMIN z 0 | 1
b3: BZPOPMAX y z 0 | 2
c: BZMPOP 0 1 z MIN COUNT 2 | 3
d3: BZMPOP 0 1 z MAX | 4
p: ZADD z 1 a 2 b 3.5 c 4 d 5 e 6 f | 0
p: ZRANGE z 0 -1 | 0
a: BZPOPMIN none 0.01 | 0
b3: BZPOPMAX none 0.01 | 0
c: BZMPOP 0.01 1 none MIN | 0
a: BZPOPMIN z 0 | 0
`,
	"other types wake no client": `
a: BLPOP k l 0 | 1
b: BZPOPMIN k 0 | 2
p: SET k string | 2
p: DEL k | 2
p: SADD k member | 2
p: DEL k | 2
p: ZADD k 1 m | 1
p: SET k string | 1
p: RPUSH l 1 | 0
a: BLPOP k l 0 | 0
b: BLPOP none k 0 | 0
b: BZPOPMIN k 0 | 0
`,
	"other ways to a list": `
a: BLPOP k 0 | 1
p: RPUSH from 1 | 1
p: RENAME from k | 0
a: BLPOP k 0 | 1
p: RPUSH from 2 | 1
p: COPY from k | 0
a: BLPOP k 0 | 1
p: SORT from STORE k | 0
a: BLPOP k 0 | 1
b: SELECT 5 | 1
b: RPUSH k 3 | 1
b: MOVE k 0 | 0
a: BLPOP k 0 | 1
b: RPUSH k 4 | 1
b: SWAPDB 0 5 | 0
a: BZPOPMIN z 0 | 1
p: ZADD u 1 m | 1
p: ZUNIONSTORE z 1 u | 0
a: BLPOP k 0 | 1
p: MULTI\nRPUSH k 1\nDEL k\nEXEC | 1
p: MULTI\nRPUSH k 1\nDEL k\nRPUSH k 2\nEXEC | 0
`,
	"transactions do not wait": `
a: MULTI\nBLPOP k 0\nBLMOVE k l LEFT RIGHT 0\nBRPOPLPUSH k l 0\nBLMPOP 0 1 k LEFT\nBZPOPMIN z 0\nBZMPOP 0 1 z MAX\nEXEC | 0
b3: MULTI\nBLPOP k 0\nBLMOVE k l LEFT RIGHT 0\nBZPOPMIN z 0\nEXEC | 0
p: RPUSH k 1 2 | 0
a: MULTI\nBLPOP k 0\nBLPOP k x\nBLPOP k 0\nEXEC | 0
`,
	"pipelines wait": `
a: SET x 1\nBLPOP k 0\nINCR x\nBLPOP k 0\nGET x | 1
p: GET x | 1
p: RPUSH k 1 | 1
p: RPUSH k 2 | 0
`,
	"unblock": `
a: BLPOP k 0 | 1
b: BLPOP k 0 | 2
c: BLMOVE k l LEFT LEFT 0 | 3
p: CLIENT UNBLOCK ID(a) | 2
p: CLIENT UNBLOCK ID(a) | 2
p: CLIENT UNBLOCK ID(b) ERROR | 1
p: CLIENT UNBLOCK ID(c) TIMEOUT | 0
p: RPUSH k 1 | 0
p: LLEN k | 0
`,
	"killed clients get nothing": `
a: BLPOP k 0 | 1
b: BLPOP k 0 | 2
p: CLIENT KILL ID ID(a) | 1
p: RPUSH k 1 | 0
p: EXISTS k | 0
`,
	"wrong arguments": `
a: BLPOP k | 0
a: BLPOP k x | 0
a: BLPOP k -1 | 0
a: BLPOP k nan | 0
a: BLMOVE k l UP DOWN 0 | 0
a: BLMOVE k l LEFT RIGHT x | 0
a: BLMPOP 0 0 k LEFT | 0
a: BLMPOP 0 2 k LEFT | 0
a: BLMPOP 0 1 k MIN | 0
a: BLMPOP 0 1 k LEFT COUNT 0 | 0
a: BLMPOP x 1 k LEFT | 0
a: BZMPOP 0 1 z LEFT | 0
a: BZPOPMIN z x | 0
a: BRPOPLPUSH k l -0.1 | 0
`,
	"replies that are not wanted": `
a: SET x 1\nCLIENT REPLY SKIP\nBLPOP k 0\nGET x | 1
p: RPUSH k 1 | 0
a: CLIENT REPLY OFF\nBLPOP k 0.01\nCLIENT REPLY ON | 0
`,
}

var blockedClientsPattern = regexp.MustCompile(`blocked_clients:(\d+)`)

// playBlocking runs one of blockingScripts. Each step of the result holds everything that one
// connection received.
func playBlocking(t *testing.T, addr, script string, _ transcript) (steps transcript) {
	t.Helper()
	info := newReplyClient(t, addr)
	conns := &conversationClients{t: t, addr: addr, all: map[string]*replyClient{}, ids: map[string]string{}}
	conns.mustAsk(info, "FLUSHALL")
	var names []string
	received := map[string]string{}
	before := "0" // the number of blocked clients after the previous line
	for line := range strings.Lines(strings.TrimSpace(script)) {
		line, waiting, _ := strings.Cut(strings.TrimSpace(line), " | ")
		name, command, _ := strings.Cut(line, ": ")
		if conns.all[name] == nil {
			names = append(names, name)
		}
		a := conns.get(name)
		command = clientIDPattern.ReplaceAllStringFunc(command, func(m string) string { return conns.ids[m[3:len(m)-1]] })
		a.nc.SetDeadline(time.Now().Add(testkit.Patience))
		if _, err := io.WriteString(a.nc, strings.ReplaceAll(command, `\n`, "\r\n")+"\r\n"); err != nil {
			t.Fatal(err)
		}
		if waiting <= before { // the command itself does not wait
			received[name] += a.readUntilMarker()
		}
		before = waiting
		settle(t)
		testkit.Eventually(t, fmt.Sprintf("%s waiting clients after %s", waiting, line), func() bool {
			return blockedClientsPattern.FindStringSubmatch(conns.mustAsk(info, "INFO clients"))[1] == waiting
		})
	}
	for _, n := range names {
		steps = append(steps, fmt.Sprintf("> %s gets\n%q\n", n, received[n]+conns.all[n].readUntilMarker()))
	}
	return steps
}

// readUntilMarker sends a PING and returns all replies that precede the reply to it.
func (client *replyClient) readUntilMarker() (all string) {
	if _, err := io.WriteString(client.nc, "PING marker\r\n"); err != nil {
		return "(end)"
	}
	chunk := make([]byte, 4096)
	for {
		if before, ok := strings.CutSuffix(string(client.buf), bulk("marker")); ok {
			client.buf = nil
			return before
		}
		n, err := client.nc.Read(chunk)
		if err != nil {
			return string(client.buf) + "(end)"
		}
		client.buf = append(client.buf, chunk[:n]...)
	}
}

// block starts n clients that block in the given command, and returns them in order.
func (srv *testServer) block(n int, command string) (clients []*testClient) {
	for range n {
		client := srv.dial()
		client.send(command + "\r\n")
		clients = append(clients, client)
		srv.awaitBlocked(len(clients))
	}
	return clients
}

// recordWrites makes the store call written with each batch of commands that goes into the log.
func (srv *testServer) recordWrites(written func(cmds []engine.Command) error) {
	srv.store.before = func(_ context.Context, cmds []engine.Command) error {
		if allReads(cmds) {
			return nil
		}
		return written(cmds)
	}
}

// Once CLIENT UNBLOCK or CLIENT KILL has replied, the blocked client takes no element, even if its
// goroutine has not run since.
func TestInterruptedClientTakesNothing(t *testing.T) {
	for _, interrupt := range []string{"CLIENT UNBLOCK %s", "CLIENT UNBLOCK %s ERROR", "CLIENT KILL ID %s"} {
		t.Run(interrupt, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				srv := startServer(t, nil)
				worker, operator := srv.dial(), srv.dial()
				worker.send("CLIENT ID\r\nBLPOP jobs 0\r\n")
				id := strings.Trim(worker.readUntil("\r\n"), ":\r\n")
				srv.awaitBlocked(1)
				operator.send(fmt.Sprintf(interrupt, id) + "\r\nRPUSH jobs a\r\n")
				operator.want(":1\r\n:1\r\n")
				synctest.Wait()
				operator.exchange("LLEN jobs", ":1\r\n")
			})
		})
	}
}

// One element wakes one client, and blocking on an empty list adds nothing to the log.
func TestOneElementWakesOneClient(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		var written atomic.Int64
		srv.recordWrites(func(cmds []engine.Command) error { written.Add(int64(len(cmds))); return nil })
		clients := srv.block(200, "BLPOP k 0")
		if n := written.Load(); n != 0 {
			t.Errorf("%d commands in the log for clients that wait", n)
		}
		client := srv.dial()
		for i, c := range clients[:20] {
			client.exchange(fmt.Sprintf("RPUSH k %d", 100+i), ":1\r\n")
			c.want(fmt.Sprintf("*2\r\n$1\r\nk\r\n$3\r\n%d\r\n", 100+i))
		}
		if n := written.Load(); n != 40 { // a push and a pop for each element
			t.Errorf("%d commands in the log for 20 elements, want 40", n)
		}
	})
}

// A blocked client that disconnects takes no element with it, and a blocked client does not delay
// the server's stop.
func TestBlockedClientDisconnects(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, func(c *Config) { c.DrainTimeout = time.Hour }) // the stop must not wait for it
		client := srv.dial()
		for name, end := range map[string]func(c *testClient){
			"closed":                   func(c *testClient) { c.nc.Close() },
			"closed with unread input": func(c *testClient) { c.send("PING\r\n"); c.nc.Close() },
			"half closed":              func(c *testClient) { testkit.CloseWrite(c.nc) },
		} {
			end(srv.block(1, "BLPOP k 0")[0])
			testkit.Eventually(t, "the end of a client that is "+name, func() bool { return srv.stats.blocked.Load() == 0 })
			client.exchange("RPUSH k 1", ":1\r\n")
			client.exchange("LPOP k", "$1\r\n1\r\n")
		}
		c := srv.block(1, "BLPOP k 0")[0]
		client.send("CLIENT LIST\r\n")
		if list := client.readBulk(); !strings.Contains(list, " flags=b ") || !strings.Contains(list, " cmd=blpop ") {
			t.Errorf("CLIENT LIST with a waiting client:\n%s", list)
		}
		client.nc.Close()
		begun := time.Now()
		srv.stop()
		c.wantClosed()
		wantElapsed(t, begun, 0)
	})
}

// While there is no leader, a blocked client keeps waiting, but a client that has just sent its
// command gets the error.
func TestBlockingWithoutLeader(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		var failuresLeft atomic.Int64
		failure := replica.ErrNoLeader
		srv.recordWrites(func(cmds []engine.Command) error {
			if string(cmds[len(cmds)-1].Args[0]) == "BLPOP" && failuresLeft.Add(-1) >= 0 {
				return failure
			}
			return nil
		})
		client := srv.dial()
		// The pop shares its log entry with the push, so the push fails with it. The blocked client
		// is served by the next push.
		c := srv.block(1, "BLPOP k 0")[0]
		failuresLeft.Store(1)
		client.exchange("RPUSH k 1", "-"+replica.ErrNoLeader.Error()+"\r\n")
		client.exchange("RPUSH k 1", ":1\r\n")
		c.want("*2\r\n$1\r\nk\r\n$1\r\n1\r\n")

		// After a script, the pop is sent separately, and is retried until it succeeds.
		c = srv.block(1, "BLPOP k 0")[0]
		failuresLeft.Store(2)
		client.exchange("EVAL \"return redis.call('RPUSH', 'k', '1')\" 0", ":1\r\n") // only the keyspace event reveals the key
		c.want("*2\r\n$1\r\nk\r\n$1\r\n1\r\n")

		// A new command gets the error instead of waiting.
		client.exchange("RPUSH k 1", ":1\r\n")
		failuresLeft.Store(1)
		client.exchange("BLPOP k 0", "-"+replica.ErrNoLeader.Error()+"\r\n")
		client.exchange("BLPOP k 0", "*2\r\n$1\r\nk\r\n$1\r\n1\r\n")

		// If the outcome is unknown, the element may have been popped, so the blocked client gets
		// the error too.
		failure = replica.ErrUncertain
		c = srv.block(1, "BLPOP k 0")[0]
		failuresLeft.Store(1)
		client.exchange("RPUSH k 1", "-"+replica.ErrUncertain.Error()+"\r\n")
		c.want("-" + replica.ErrUncertain.Error() + "\r\n")
	})
}

// ONCE makes a blocking command safe to retry. The token is used up only when an element is popped.
func TestOnceWaits(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("ONCE t 60000 BLPOP k 0.01", "*-1\r\n")
		c := srv.block(1, "ONCE t 60000 BLPOP k 0")[0]
		client.exchange("RPUSH k 1", ":1\r\n")
		c.want("*2\r\n$1\r\nk\r\n$1\r\n1\r\n")
		client.exchange("RPUSH k 2", ":1\r\n")
		client.exchange("ONCE t 60000 BLPOP k 0", "*2\r\n$1\r\nk\r\n$1\r\n1\r\n")
		client.exchange("ONCE u 60000 BLMOVE k l LEFT LEFT 0", "$1\r\n2\r\n")
		client.exchange("ONCE u 60000 BLMOVE k l LEFT LEFT 0", "$1\r\n2\r\n")
		client.exchange("ONCE v 60000 BLMOVE k l LEFT UP 0", "-ERR syntax error\r\n")
		client.exchange("ONCE v 60000 BLPOP", "-ERR wrong number of arguments for 'blpop' command\r\n")
	})
}

// A connection works normally after a wait, even with TLS and an idle timeout.
func TestConnectionAfterAWait(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		secured := simhttp.NewUnstartedServer(t, nil) // for its certificate
		secured.StartTLS()
		srv := startServer(t, func(cfg *Config) { cfg.Listener = tls.NewListener(cfg.Listener, secured.TLS) })
		dial := func() *testClient {
			client := srv.dial()
			roots := secured.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
			client.nc = tls.Client(client.nc, &tls.Config{RootCAs: roots, ServerName: "example.com"})
			client.reader = bufio.NewReader(client.nc)
			return client
		}
		client, waiting := dial(), dial()
		client.exchange("CONFIG SET timeout 60", "+OK\r\n")
		for i := range 3 {
			waiting.send("BLPOP k 0\r\nPING\r\n")
			srv.awaitBlocked(1)
			if i == 0 && testkit.Simulated(t) {
				time.Sleep(61 * time.Second) // longer than the idle timeout
				client = dial()
			}
			client.exchange("RPUSH k 1", ":1\r\n")
			waiting.want("*2\r\n$1\r\nk\r\n$1\r\n1\r\n+PONG\r\n")
		}
		waiting.send("BLPOP k 0\r\n")
		srv.awaitBlocked(1)
		waiting.nc.Close()
		srv.awaitBlocked(0)
	})
}

// An element passes through a chain of blocked moves within the log entry of the push.
func TestChainOfMovesIsServedAtOnce(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		var entries atomic.Int64
		srv.recordWrites(func([]engine.Command) error { entries.Add(1); return nil })
		var chain []*testClient
		for i, command := range []string{"BLPOP d 0", "BLMOVE c d LEFT LEFT 0", "BRPOPLPUSH b c 0", "BLMOVE a b LEFT RIGHT 0", "BLMOVE d a LEFT LEFT 0"} {
			client := srv.dial()
			client.send(command + "\r\n")
			srv.awaitBlocked(i + 1)
			chain = append(chain, client)
		}
		srv.dial().exchange("RPUSH a 1", ":1\r\n")
		chain[0].want("*2\r\n$1\r\nd\r\n$1\r\n1\r\n")
		for _, p := range chain[1:4] {
			p.want("$1\r\n1\r\n")
		}
		if n := entries.Load(); n != 1 {
			t.Errorf("%d log entries for a push and its moves, want 1", n)
		}
		srv.dial().exchange("RPUSH d 2", ":1\r\n") // the last client is still blocked
		chain[4].want("$1\r\n2\r\n")
	})
}

// No client can see an element that a blocked client is waiting for, not even through the next
// command in the pipeline of the push.
func TestBlockedClientIsServedWithThePush(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		const element = "*2\r\n$1\r\nk\r\n$1\r\n1\r\n"
		for push, replies := range map[string]string{
			"RPUSH k 1\r\nLLEN k":                  ":1\r\n:0\r\n",
			"LPUSH k 2 1\r\nLPOP k\r\nLLEN k":      ":2\r\n$1\r\n2\r\n:0\r\n",
			"ONCE t 60000 RPUSH k 1\r\nEXISTS k":   ":1\r\n:0\r\n",
			"MULTI\r\nRPUSH k 1\r\nLLEN k\r\nEXEC": "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:1\r\n",
			"RPUSH l 1\r\nLMOVE l k LEFT LEFT":     ":1\r\n$1\r\n1\r\n",
			"RPUSH l 1\r\nRENAME l k\r\nEXISTS k":  ":1\r\n+OK\r\n:0\r\n",
			"EVAL \"redis.call('RPUSH', KEYS[1], '1') return redis.call('LLEN', KEYS[1])\" 1 k\r\nEXISTS k": ":1\r\n:0\r\n",
		} {
			c := srv.block(1, "BLPOP k 0")[0]
			client.exchange(push, replies)
			client.exchange("EXISTS k", ":0\r\n")
			c.want(element)
			srv.awaitBlocked(0)
		}
	})
}

// A client whose move fails leaves the element to the next client, in the same log entry.
func TestFailedMoveLeavesTheElement(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("SET s string", "+OK\r\n")
		var waiting []*testClient
		for i, to := range []string{"s", "l"} {
			c := srv.dial()
			c.send("BRPOPLPUSH k " + to + " 0\r\n")
			srv.awaitBlocked(i + 1)
			waiting = append(waiting, c)
		}
		client.exchange("RPUSH k 1", ":1\r\n")
		client.exchange("LRANGE l 0 -1", "*1\r\n$1\r\n1\r\n")
		waiting[0].want("-WRONGTYPE Operation against a key holding the wrong kind of value\r\n")
		waiting[1].want("$1\r\n1\r\n")
	})
}
