package server

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// conversations are scripts that must get the same replies from pingd as from Redis;
// TestConversationsMatchRecording plays them. Each line is "connection: command". After each line,
// every connection must have received the same bytes as from Redis. ID(x) stands for the ID of
// connection x. Connections with a 3 in their name use RESP3.
var conversations = map[string]string{
	"tracking, default mode": `
a3: CLIENT TRACKING on
a3: GET k
b: SET k 1
b: SET k 2
a3: GET k
b: SET other 1
b: EXPIRE k 100
a3: MGET k l m
b: MSET l 1 m 2
b: DEL k
a3: GET k
a3: SET k mine
a3: GET k
b: FLUSHDB
b: SET k 1
a3: HGET h f
b: HSET h f 1 g 2
a3: HGETALL h
b: HDEL h f g
a3: EXISTS k l
b: RENAME k l
a3: GET l
b: SELECT 3
b: SET l 1
a3: TTL x
b: SET x 1 PX 1
a3: CLIENT TRACKING off
a3: GET l
b: SET l 2
`,
	"tracking within transactions": `
a3: CLIENT TRACKING on
a3: MULTI
a3: GET k
a3: GET l
a3: EXEC
b: MSET k 1 l 2
a3: GET k
a3: MULTI
a3: SET k 5
a3: GET x
a3: EXEC
b: SET k 3
b: SET x 4
a3: GET k
b: MULTI
b: SET k 1
b: FLUSHALL
b: EXEC
`,
	"tracking, opt-in and opt-out": `
a3: CLIENT TRACKING on OPTIN
c3: CLIENT TRACKING on OPTOUT
a3: GET k
c3: GET k
b: SET k 1
a3: CLIENT CACHING yes
a3: GET k
c3: CLIENT CACHING no
c3: GET k
b: SET k 2
a3: CLIENT CACHING yes
a3: CLIENT SETNAME x
a3: GET k
b: SET k 3
a3: CLIENT CACHING yes
a3: PING
a3: GET k
b: SET k 4
a3: CLIENT CACHING yes
a3: MULTI
a3: GET k
a3: GET l
a3: EXEC
a3: GET m
b: MSET k 1 l 1 m 1
`,
	"tracking, scripts": `
a3: CLIENT TRACKING on
a3: EVAL "return redis.call('get', KEYS[1])" 1 k
b: SET k 1
a3: EVAL_RO "return redis.call('get', KEYS[1])" 1 k
b: SET k 2
a3: MULTI
a3: EVAL "return redis.call('get', KEYS[1])" 1 k
a3: EXEC
b: SET k 3
`,
	"tracking, scripts that read nothing": `
a3: CLIENT TRACKING on
a3: EVAL "return redis.call('set', KEYS[1], 1)" 1 k
a3: EVAL_RO "return redis.call('ping')" 1 k
b: SET k 1
a3: EVAL "return redis.call(ARGV[1], KEYS[1])" 1 k get
b: SET k 2
a3: SCRIPT LOAD "return redis.pcall( 'GET', KEYS[1])"
a3: EVALSHA f062804898f459be34a63ce80d523f8c47ff6ba9 1 k
b: SET k 3
`,
	"tracking, broadcast": `
a3: CLIENT TRACKING on BCAST PREFIX user: PREFIX item:
c3: CLIENT TRACKING on BCAST NOLOOP
b: SET user:1 x
b: MSET item:2 x user:2 y foo z
b: SET bar 1
c3: SET user:9 mine
c3: SET bar mine
b: DEL user:1 bar
b: FLUSHALL
`,
	"tracking, no loop": `
a3: CLIENT TRACKING on NOLOOP
a3: GET k
a3: SET k 1
b: SET k 2
a3: GET k
b: SET k 3
a3: GET k
a3: MULTI
a3: SET k 9
a3: EXEC
`,
	"tracking, redirected": `
b: SUBSCRIBE __redis__:invalidate
a: CLIENT TRACKING on REDIRECT ID(b)
a: CLIENT GETREDIR
a: GET k
c: SET k 1
a: GET k
a: SET k 2
a: GET k
c: FLUSHALL
a3: CLIENT TRACKING on REDIRECT ID(b)
a3: GET z
c: SET z 1
c: FLUSHALL
b: QUIT
a3: GET z
c: SET z 2
a3: CLIENT TRACKINGINFO
`,
	"tracking ends with RESET": `
a3: CLIENT TRACKING on
a3: GET k
a3: RESET
b: SET k 1
a3: CLIENT TRACKINGINFO
`,
	"publish and subscribe": `
a: SUBSCRIBE x y
b3: PSUBSCRIBE x*
b3: SUBSCRIBE x
c: PUBLISH x hello
c: PUBLISH none hello
b3: PUBLISH x me
a: UNSUBSCRIBE x
c: PUBLISH x again
c: PUBSUB CHANNELS y*
c: PUBSUB NUMPAT
c: PUBSUB NUMSUB x y z
b3: PUNSUBSCRIBE
b3: UNSUBSCRIBE
a: UNSUBSCRIBE
c: PUBLISH x nobody
a: MULTI
a: PING
a: SUBSCRIBE q
a: EXEC
c: PUBLISH q 1
a: RESET
`,
	"shard channels": `
a: SSUBSCRIBE x
a: SUBSCRIBE x
b3: SSUBSCRIBE x y
c: SPUBLISH x hello
c: PUBLISH x plain
c: PUBSUB SHARDCHANNELS y*
c: PUBSUB SHARDNUMSUB x y
a: SUNSUBSCRIBE
a: UNSUBSCRIBE
b3: SUNSUBSCRIBE y
c: SPUBLISH y hello
`,
	"monitor": `
m: MONITOR
a: SET k "a b\x00\n\""
a3: HGET h f
a: SELECT 3
a: GET k
a: CONFIG GET maxmemory
a: FOO
a: GET
a: AUTH x
a: CLIENT ID
a: PUBLISH x y
m: PING
m: RESET
a: SET k 2
`,
	"monitor, scripts": `
m: MONITOR
a: EVAL "redis.call('SELECT', 4) redis.call('set', KEYS[1], 'a b') redis.pcall('config', 'get', 'x') return redis.call('get', KEYS[1])" 1 k
a: EVAL_RO "return redis.pcall('set', 'k', 'v')" 0
`,
	"errors of scripts count once": `
a: CONFIG RESETSTAT
a: EVAL "return redis.call('select', 99)" 0
a: INFO errorstats
a: EVAL "redis.pcall('select', 99) return redis.pcall('select', 99)" 0
a: EVAL "redis.pcall('lpush') redis.pcall('select', 99) return 1" 0
a: EVAL "redis.pcall('select', 99) return redis.error_reply('MY_CODE text')" 0
a: EVAL "error('x')" 0
a: INFO errorstats
`,
	"events of new keys": `
a: CONFIG SET notify-keyspace-events KEAn
b: PSUBSCRIBE __key*__:*
a: SET k 1
a: SET k 2
a: RPUSH l 1
a: RPUSH l 2
a: RENAME k m
a: COPY m n
a: MOVE n 3
a: SETNX o 1
a: SETBIT p 1 1
a: CONFIG SET notify-keyspace-events KEA
a: SET q 1
`,
	"watch": `
a: SET k 1
a: WATCH k
b: SET k 2
a: MULTI
a: INCR k
a: EXEC
a: WATCH k l
a: MULTI
a: INCR k
a: EXEC
a3: WATCH new
b: SET new 1
a3: MULTI
a3: GET new
a3: EXEC
a: WATCH k
b: SELECT 1
b: SET k 1
a: MULTI
a: EXEC
`,
	"kill": `
a: CLIENT SETNAME a
b: CLIENT SETNAME b
b: CLIENT KILL ID ID(a)
b: CLIENT KILL ID ID(a)
b: CLIENT KILL TYPE pubsub
`,
	"unblock": `
a: CLIENT UNBLOCK ID(b)
a: CLIENT UNBLOCK ID(b) ERROR
`,
	"flush and databases": `
a: SET k 0
a: SELECT 1
a: SET k 1
a: SWAPDB 0 1
a: GET k
b: GET k
b: MOVE k 5
b: SELECT 5
b: COPY k l DB 0
b: FLUSHDB
b: DBSIZE
a: FLUSHALL ASYNC
a: DBSIZE
`,
}

// conversationClients holds the connections of one conversation with one server.
type conversationClients struct {
	t      *testing.T
	addr   string
	all    map[string]*replyClient // by name, like the following maps
	ids    map[string]string       // the replies to CLIENT ID
	closed map[string]bool         // the server has closed the connection
}

// get returns the connection with a name, and opens it on first use.
func (conns *conversationClients) get(name string) *replyClient {
	if conns.all[name] == nil {
		client := newReplyClient(conns.t, conns.addr)
		if strings.HasSuffix(name, "3") {
			conns.mustAsk(client, "HELLO 3")
		}
		conns.all[name], conns.ids[name] = client, strings.Trim(conns.mustAsk(client, "CLIENT ID"), ":\r\n")
	}
	return conns.all[name]
}

// mustAsk returns the replies to a line, and fails the test if the connection closes.
func (conns *conversationClients) mustAsk(client *replyClient, line string) string {
	conns.t.Helper()
	got, err := client.ask(line)
	if err != nil {
		conns.t.Fatalf("%s: %v", line, err)
	}
	return got
}

var clientIDPattern = regexp.MustCompile(`ID\((\w+)\)`)

// playLine runs one line and returns what every connection has received since the previous one.
func (conns *conversationClients) playLine(line string, names []string) (received map[string]string) {
	name, command, _ := strings.Cut(line, ": ")
	command = clientIDPattern.ReplaceAllStringFunc(command, func(m string) string { return conns.ids[m[3:len(m)-1]] })
	received = map[string]string{}
	conns.ask(name, command, received)
	settle(conns.t)
	conns.receive(names, received)
	return received
}

// receive adds to received whatever has arrived on the connections in the meantime.
func (conns *conversationClients) receive(names []string, received map[string]string) {
	for _, n := range names {
		conns.ask(n, "", received) // sends only the PING that marks the end of the replies
	}
}

// ask sends a command on the named connection and adds its replies to received. It adds "(end)" if
// the server closes the connection.
func (conns *conversationClients) ask(name, command string, received map[string]string) {
	if conns.closed[name] {
		return
	}
	got, err := conns.get(name).ask(command)
	if err != nil {
		conns.closed[name] = true
		got += "(end)"
	}
	received[name] += got
}

// describe formats what was received, without the IDs of connections, which differ between servers.
func (conns *conversationClients) describe(line string, names []string, received map[string]string) string {
	var b strings.Builder
	for _, n := range names {
		if received[n] != "" {
			fmt.Fprintf(&b, "%s gets %q\n", n, received[n])
		}
	}
	text := markerLines.ReplaceAllString(b.String(), "")
	if strings.Contains(line, "CLIENT") || strings.Contains(text, "redir-broken") {
		for n, id := range conns.ids {
			text = strings.ReplaceAll(text, ":"+id+`\r\n`, ":ID("+n+`)\r\n`)
		}
	}
	return monitorPrefix.ReplaceAllString(text, "+TIME [$1 ADDR]")
}

// markerLines matches the lines of MONITOR for commands of the test itself.
var markerLines = regexp.MustCompile(`\+[0-9.]+ \[[^\]]+\] \\"PING\\" \\"marker\\"\\r\\n|m gets ""\n`)

// monitorPrefix matches times and addresses in MONITOR.
var monitorPrefix = regexp.MustCompile(`\+[0-9]+\.[0-9]+ \[([0-9]+) [^\]]+\]`)

// allConversations returns conversations and aclConversations together.
func allConversations() map[string]string {
	all := maps.Clone(conversations)
	for title, lines := range aclConversations {
		all["users: "+title] = lines
	}
	return all
}

// playConversation plays one of the conversations. Each line is a step.
func playConversation(t *testing.T, addr, script string, want transcript) (steps transcript) {
	conns := &conversationClients{t: t, addr: addr, all: map[string]*replyClient{}, ids: map[string]string{}, closed: map[string]bool{}}
	conns.mustAsk(newReplyClient(t, addr), "FLUSHALL")
	var names []string // of the connections, in order
	lines := strings.Split(strings.TrimSpace(script), "\n")
	for _, line := range lines {
		if name, _, _ := strings.Cut(line, ":"); !slices.Contains(names, name) {
			names = append(names, name)
			conns.get(name)
		}
	}
	for i, line := range lines {
		received := conns.playLine(line, names)
		step := func() string { return "> " + line + "\n" + conns.describe(line, names, received) }
		// pingd sends messages to other connections after the reply. In fake time they have arrived by now.
		if i < len(want) && !testkit.Simulated(t) && step() != want[i] {
			testkit.Await(t, func(context.Context) error {
				conns.receive(names, received)
				if step() != want[i] {
					return fmt.Errorf("line %d\ngot\n%swant\n%s", i+1, step(), want[i])
				}
				return nil
			})
		}
		steps = append(steps, step())
	}
	return steps
}
