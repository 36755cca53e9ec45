//go:build e2e

package engine

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"math/rand"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine/value"
	"pingd/kv/resp"
)

// redisConn is a connection to a real redis-server that the test started.
type redisConn struct {
	conn net.Conn
	r    *bufio.Reader
}

// startRedis starts a redis-server on a free port.
func startRedis(t *testing.T) *redisConn {
	t.Helper()
	return startServer(t, testkit.Need(t, "redis-server", "redis-server"))
}

// startServer starts a Redis or Valkey on a free port.
func startServer(t *testing.T, bin string) *redisConn {
	t.Helper()
	addr := testkit.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	cmd := exec.Command(bin, "--bind", host, "--port", port, "--save", "", "--enable-debug-command", "yes", "--dir", t.TempDir())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	var conn net.Conn
	testkit.Await(t, func(ctx context.Context) (err error) {
		conn, err = testkit.Dialer(t)(ctx, addr)
		return err
	})
	t.Cleanup(func() { conn.Close() })
	return &redisConn{conn: conn, r: bufio.NewReader(conn)}
}

// do sends a command and returns the raw reply.
func (c *redisConn) do(t *testing.T, words ...string) string {
	t.Helper()
	buf := resp.AppendArray(nil, len(words))
	for _, w := range words {
		buf = resp.AppendBulkString(buf, w)
	}
	if _, err := c.conn.Write(buf); err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	c.read(t, &b)
	return b.String()
}

// read appends one complete reply to b, including the elements of an array, map or set.
func (c *redisConn) read(t *testing.T, b *strings.Builder) {
	t.Helper()
	line, err := c.r.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	b.WriteString(line)
	n, _ := strconv.Atoi(strings.TrimSpace(line[1:]))
	switch line[0] {
	case '$', '=':
		if n >= 0 {
			bulk := make([]byte, n+2)
			for i := 0; i < len(bulk); {
				k, err := c.r.Read(bulk[i:])
				if err != nil {
					t.Fatal(err)
				}
				i += k
			}
			b.Write(bulk)
		}
	case '%':
		n *= 2
		fallthrough
	case '*', '~':
		for range n {
			c.read(t, b)
		}
	}
}

// unorderedCommands lists the commands whose replies have no defined order.
var unorderedCommands = []string{"KEYS", "SCAN", "HKEYS", "HVALS", "HGETALL", "HSCAN", "HRANDFIELD", "SMEMBERS", "SINTER", "SUNION", "SDIFF", "SSCAN", "SPOP", "SRANDMEMBER", "ZRANDMEMBER", "ZSCAN"}

// normalizeReply makes replies comparable. It sorts unordered replies, and removes the times from
// stream replies.
func normalizeReply(words []string, reply string) string {
	name := strings.ToUpper(words[0])
	if name[0] == 'Z' { // a score of -0 becomes 0 here, but in Redis only in a small set
		reply = strings.NewReplacer("$2\r\n-0\r\n", "$1\r\n0\r\n", ",-0\r\n", ",0\r\n").Replace(reply)
	}
	switch {
	case name == "XREADGROUP" && slices.Contains(words, "CLAIM"): // the order depends on delivery times
		lines := strings.Split(idleAndCount.ReplaceAllString(reply, "$1"), "\r\n")
		slices.Sort(lines)
		return strings.Join(lines, "\r\n")
	case name[0] == 'X':
		return withoutTimes(reply)
	case slices.Contains(unorderedCommands, name), name == "SORT" && slices.Contains(words, "nosort"):
		lines := strings.Split(reply, "\r\n")
		slices.Sort(lines)
		return strings.Join(lines, "\r\n")
	case name == "OBJECT": // sorting a small sorted set makes it large in Redis
		return strings.Replace(reply, "skiplist", "listpack", 1)
	}
	return reply
}

// sameReply reports whether two replies to a command agree. Expiry times may differ by clockSlack.
func sameReply(words []string, got, want string) bool {
	unit, isTime := map[string]time.Duration{"TTL": time.Second, "EXPIRETIME": time.Second, "PEXPIRETIME": time.Millisecond}[words[0]]
	if isTime && got[0] == ':' && want[0] == ':' {
		a, _ := strconv.ParseInt(strings.TrimSpace(got[1:]), 10, 64)
		b, _ := strconv.ParseInt(strings.TrimSpace(want[1:]), 10, 64)
		if a > 0 && b > 0 {
			return max(a-b, b-a) <= int64(clockSlack/unit)
		}
	}
	return normalizeReply(words, got) == normalizeReply(words, want)
}

// clockSlack is how much later than the engine Redis may run a command. The templates have no
// shorter time to live.
const clockSlack = 50 * time.Second

var commandsCount = flag.Int("commands.count", testkit.Cases(10_000, 30_000), "how many random commands of each group TestLikeRedis compares")

// TestLikeRedis compares the replies to random commands with those of a real server.
func TestLikeRedis(t *testing.T) {
	skipIfShort(t)
	server := startRedis(t)
	server.do(t, "CONFIG", "SET", "hash-max-listpack-entries", strconv.Itoa(value.HashSmallFields))
	compareGroupsWithRedis(t, server, redis8Level-1, []commandGroup{ // a log format version without the newer options
		{name: "strings, hashes, keys", divisor: 1, next: func(g generator) []string { return g.command(templates) }},
		{name: "lists, sets, sorted sets", divisor: 1, next: func(g generator) []string { return g.command(containerTemplates) }},
		{name: "streams", divisor: 2, next: generator.streamCommand},
		{name: "geo", divisor: 2, next: generator.geoCommand},
		{name: "HyperLogLog", divisor: 10, next: generator.hyperloglogCommand},
	})
}

// commandGroup is a group of random commands.
type commandGroup struct {
	name    string
	divisor int // the usual number of commands is divided by this
	next    func(generator) []string
}

// compareGroupsWithRedis calls compareWithRedis for each group, in RESP2 and RESP3.
func compareGroupsWithRedis(t *testing.T, server *redisConn, level uint8, groups []commandGroup) {
	for _, group := range groups {
		for _, proto := range []uint8{2, 3} {
			t.Run(fmt.Sprintf("%s, RESP%d", group.name, proto), func(t *testing.T) {
				compareWithRedis(t, server, Stamp{Seed: 1, Level: level}, proto, group.divisor, group.next)
			})
		}
	}
}

// compareWithRedis sends the same random commands to a new engine and to the server, and compares
// the replies.
func compareWithRedis(t *testing.T, server *redisConn, stamp Stamp, proto uint8, divisor int, next func(generator) []string) {
	g := generator{rand.New(rand.NewSource(int64(proto)))}
	e := New(Options{})
	server.do(t, "HELLO", strconv.Itoa(int(proto)))
	server.do(t, "FLUSHALL")
	failures := 0
	for step := range *commandsCount / divisor {
		words := next(g)
		var out Replies
		stamp.UnixMilli = time.Now().UnixMilli()
		e.Apply(stamp, []Command{{Proto: proto, Args: args(words...)}}, &out)
		got := string(out.At(0))
		want := server.do(t, words...)
		if !sameReply(words, got, want) {
			t.Errorf("step %d: %q\n got %q\nwant %q", step, words, got, want)
			failures++
			if failures > 10 {
				return
			}
		}
	}
}

// TestHashGrowsLikeRedis compares the encoding with that of a real server at every size, and
// the order while the hash is small.
func TestHashGrowsLikeRedis(t *testing.T) {
	server := startRedis(t)
	server.do(t, "CONFIG", "SET", "hash-max-listpack-entries", strconv.Itoa(value.HashSmallFields))
	e := New(Options{})
	r := rand.New(rand.NewSource(1))
	check := func(words ...string) {
		t.Helper()
		got, want := apply(e, 1, resp3, 0 /* db */, words...), server.do(t, words...)
		if got != want {
			t.Fatalf("%q: got %q, want %q", words, got, want)
		}
	}
	server.do(t, "HELLO", "3")
	for i := range 2 * value.HashSmallFields {
		check("HSET", "h", strconv.Itoa(r.Intn(1000)), strconv.Itoa(i))
		check("OBJECT", "ENCODING", "h")
		check("HLEN", "h")
		check("HDEL", "h", strconv.Itoa(r.Intn(1000)))
		if strings.Contains(apply(e, 1, resp3, 0 /* db */, "OBJECT", "ENCODING", "h"), "listpack") {
			check("HGETALL", "h")
		}
	}
	// A hash also changes its encoding when a value or a field name is longer than 64 bytes.
	for n := 60; n < 70; n++ {
		long := strings.Repeat("y", n)
		check("HSET", "v"+long, "f", long)
		check("OBJECT", "ENCODING", "v"+long)
		check("HSETNX", "w"+long, long, "1")
		check("OBJECT", "ENCODING", "w"+long)
	}
	check("COPY", "h", "copied")
	check("OBJECT", "ENCODING", "copied")
}
