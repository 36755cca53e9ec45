package server

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/resp"
)

// sameAsRedis holds commands whose replies must equal a real Redis's replies byte for byte, except
// for the commands in unlikeRedis. They run in order on one connection. TestRepliesMatchRecording
// plays them.
var sameAsRedis = `
PING
PING a
PING a b
ECHO
echo x
foo
foo a b
foo ` + strings.Repeat("x", 200) + ` b
SELECT 16
SELECT x
SELECT -1
SELECT 3
SET k v
GET
GET k
GETNAME
AUTH x
AUTH default x
AUTH nobody x
AUTH a b c
HELLO 4
HELLO x
HELLO 3 FOO
HELLO 2 AUTH
HELLO 2 SETNAME "a b"
CLIENT
CLIENT FOO
CLIENT GETNAME
CLIENT SETNAME me
CLIENT SETNAME "a b"
CLIENT GETNAME
CLIENT GETNAME x
CLIENT NO-EVICT on
CLIENT NO-EVICT x
CLIENT REPLY x
CLIENT PAUSE x
CLIENT PAUSE -1
CLIENT PAUSE 0 x
CLIENT UNPAUSE
CLIENT UNBLOCK 99
CLIENT UNBLOCK x
CLIENT UNBLOCK 99 x
CLIENT GETREDIR
CLIENT TRACKINGINFO
CLIENT CACHING yes
CLIENT KILL 1.2.3.4:5
CLIENT KILL ID 99
CLIENT KILL ID x
CLIENT KILL ID 0
CLIENT KILL TYPE x
CLIENT KILL FOO x
CLIENT KILL USER nobody
CLIENT LIST TYPE x
CLIENT LIST FOO
CLIENT LIST ID x
CONFIG
CONFIG FOO
CONFIG GET
CONFIG GET maxmemory
CONFIG GET nothing
CONFIG GET hash-max-*-entries
CONFIG SET hash-max-ziplist-entries 7
CONFIG GET hash-max-*-entries
CONFIG SET maxmemory 100mb
CONFIG GET maxmemory
CONFIG SET maxmemory 0
CONFIG SET maxmemory x
CONFIG SET appendfsync maybe
CONFIG SET lazyfree-lazy-expire maybe
CONFIG SET timeout -1
CONFIG SET timeout x
CONFIG SET databases 3
CONFIG SET hz 10 hz 11
CONFIG SET foo 1
CONFIG SET hz
CONFIG SET hz 10 timeout
CONFIG SET notify-keyspace-events q
CONFIG SET notify-keyspace-events KEA
CONFIG GET notify-keyspace-events
CONFIG SET notify-keyspace-events g$lshzxetdKE
CONFIG GET notify-keyspace-events
CONFIG SET notify-keyspace-events Kx
CONFIG GET notify-keyspace-events
CONFIG SET notify-keyspace-events ""
CONFIG SET client-output-buffer-limit "pubsub 1mb 2kb 3"
CONFIG GET client-output-buffer-limit
CONFIG SET client-output-buffer-limit "pubsub 1"
CONFIG SET client-output-buffer-limit "foo 1 2 3"
CONFIG RESETSTAT
CONFIG REWRITE
MULTI
MULTI
GET k
WATCH k
FOO
EXEC
EXEC
DISCARD
MULTI
SET n abc
INCR n
SELECT 4
PING x
PUBLISH c m
GET n
EXEC
GET n
MULTI
EXEC
MULTI
SUBSCRIBE
EXEC
WATCH
WATCH k
UNWATCH
UNSUBSCRIBE
UNSUBSCRIBE c
PUNSUBSCRIBE
SUBSCRIBE c
SUBSCRIBE c d
PSUBSCRIBE p*
PING
PING x
GET k
MULTI
UNSUBSCRIBE c
UNSUBSCRIBE d
PUNSUBSCRIBE
PUBSUB
PUBSUB FOO
PUBSUB CHANNELS
PUBSUB CHANNELS a b
PUBSUB NUMPAT
PUBSUB NUMPAT x
PUBSUB NUMSUB
PUBSUB NUMSUB a
PUBLISH c
WAIT x 0
WAIT 0 x
WAIT 0 -1
WAIT 0 1
SLOWLOG LEN
SLOWLOG GET -2
SLOWLOG GET x
SLOWLOG RESET
SLOWLOG FOO
LATENCY LATEST
LATENCY HISTORY x
LATENCY RESET
FUNCTION FLUSH
FUNCTION LIST
DEBUG SLEEP 0
CLUSTER INFO
ACL WHOAMI
ACL USERS
COMMAND FOO
COMMAND GETKEYS
COMMAND GETKEYS foo
COMMAND GETKEYS GET
COMMAND GETKEYS PING
COMMAND GETKEYS foo x
COMMAND GETKEYS GET a b
COMMAND GETKEYS PING a
COMMAND GETKEYS MSET a 1 b 2
COMMAND INFO foo
COMMAND LIST FILTERBY x y
COMMAND LIST FILTERBY PATTERN getr*
COMMAND COUNT x
READONLY
TIME x
CLIENT TRACKINGINFO
CLIENT TRACKING on
CLIENT TRACKINGINFO
CLIENT TRACKING on OPTIN
CLIENT CACHING yes
CLIENT TRACKINGINFO
CLIENT CACHING no
PING
CLIENT TRACKINGINFO
CLIENT TRACKING on OPTOUT
CLIENT TRACKING off
CLIENT TRACKING on OPTOUT NOLOOP
CLIENT CACHING no
CLIENT TRACKINGINFO
CLIENT TRACKING off
CLIENT TRACKING on BCAST PREFIX b PREFIX a
CLIENT TRACKINGINFO
CLIENT TRACKING on BCAST PREFIX ab
CLIENT TRACKING on
CLIENT TRACKING off
CLIENT TRACKING on PREFIX a
CLIENT TRACKING on REDIRECT 999999
CLIENT TRACKING on REDIRECT x
CLIENT TRACKING maybe
CLIENT TRACKING on FOO
CLIENT TRACKING
CLIENT GETREDIR
CLIENT CACHING
CLIENT ID x
CLIENT NO-EVICT
CLIENT PAUSE
CLIENT REPLY
CLIENT UNBLOCK
CLIENT LIST ID
CLIENT UNPAUSE x
MULTI
CLIENT FOO
EXEC
MULTI
CLIENT GETNAME x
EXEC
MULTI
CONFIG GET maxmemory
OBJECT FOO
EXEC
MULTI
SET a 1
EXEC x
DISCARD
EXEC x
SSUBSCRIBE
SUNSUBSCRIBE
SUNSUBSCRIBE x
SSUBSCRIBE a b
SSUBSCRIBE a
PING
SUBSCRIBE x
SUNSUBSCRIBE a
UNSUBSCRIBE
SUNSUBSCRIBE
PUBSUB SHARDCHANNELS
PUBSUB SHARDCHANNELS x y
PUBSUB SHARDNUMSUB
PUBSUB SHARDNUMSUB a b
PUBSUB NUMSUB
SPUBLISH
SPUBLISH a b
OBJECT
OBJECT ENCODING
OBJECT ENCODING k x
OBJECT HELP x
OBJECT FOO k
SET i 123
OBJECT ENCODING i
OBJECT REFCOUNT i
OBJECT FREQ i
OBJECT ENCODING nope
OBJECT REFCOUNT nope
MEMORY
MEMORY FOO
MEMORY USAGE
MEMORY USAGE nope
MEMORY USAGE nope SAMPLES
MEMORY USAGE i SAMPLES -1
MEMORY USAGE i SAMPLES x
MEMORY USAGE i FOO
MEMORY PURGE
MEMORY PURGE x
DUMP nope
DUMP
RESTORE
RESTORE x 0
RESTORE x 0 y
RESTORE x y z
RESTORE x -1 z
RESTORE x 0 z FOO
RESTORE x 0 z IDLETIME
RESTORE x 0 z IDLETIME -1
RESTORE x 0 z IDLETIME x
RESTORE x 0 z FREQ 256
RESTORE x 0 z IDLETIME 1 FREQ 1
RESTORE i 0 z
RESTORE i x z
DUMP i
RESTORE j 0 "\x00\xc0{\n\x00\xde\x0f;a\xf5/[*"
GET j
SET s hello
DUMP s
FUNCTION
FUNCTION FOO
FUNCTION FLUSH SYNC
FUNCTION FLUSH ASYNC
FUNCTION FLUSH foo
FUNCTION FLUSH a b
FUNCTION LIST LIBRARYNAME
FUNCTION LIST LIBRARYNAME x WITHCODE
FUNCTION LIST foo
FUNCTION LIST WITHCODE withcode
FUNCTION LIST libraryname a libraryname b
FUNCTION LIST WITHCODE libraryname a
FUNCTION DELETE x
FUNCTION KILL
SCRIPT
SCRIPT FOO
SCRIPT EXISTS
SCRIPT EXISTS a b
SCRIPT FLUSH
SCRIPT FLUSH x
SCRIPT FLUSH a b
SCRIPT FLUSH async
SCRIPT KILL
MODULE LIST
MODULE FOO
ACL
ACL FOO
ACL CAT
ACL CAT foo
ACL CAT transaction
ACL LIST
ACL GETUSER default
ACL GETUSER nobody
ACL GETUSER
ACL DRYRUN default get a
ACL DRYRUN nobody get a
ACL DRYRUN default get
ACL DRYRUN default foo
ACL LOG
ACL LOG RESET
ACL LOG reset x
ACL LOG x
ACL LOG 99999999999999999999
ACL LOG 1 2
ACL CAT a b
ACL DRYRUN default config
ACL DRYRUN default config nope
ACL DRYRUN nobody nope
ACL GENPASS 0
ACL GENPASS x
ACL GENPASS 5 5
ACL GENPASS x 5
ACL GENPASS -1
ACL GENPASS 4097
ACL SAVE x
LATENCY
LATENCY FOO
LATENCY HISTORY
LATENCY RESET x y
LATENCY GRAPH x
LATENCY HISTOGRAM nope
SLOWLOG
SLOWLOG GET 1 2
SLOWLOG LEN x
CONFIG GET replica-read-only slave-serve-stale-data
CONFIG GET zset-max-*
CONFIG GET list-max-*
CONFIG GET *ziplist*
CONFIG SET zset-max-ziplist-value 5 list-max-ziplist-size 7
CONFIG GET zset-max-listpack-value
CONFIG GET list-max-listpack-size
CONFIG SET tracking-table-max-keys -1
CONFIG SET tracking-table-max-keys 100
CONFIG GET tracking-table-max-keys
CONFIG SET tracking-table-max-keys 1000000
CONFIG SET latency-monitor-threshold 60000
CONFIG GET latency-monitor-threshold
CONFIG SET latency-monitor-threshold 0
CONFIG SET slave-priority 0
CONFIG GET *-priority
CONFIG SET slave-priority 100
CONFIG SET repl-ping-slave-period 3
CONFIG GET repl-ping-replica-period
CONFIG SET maxmemory-policy allkeys-lru
CONFIG GET maxmemory-policy
CONFIG SET maxmemory-policy foo
CONFIG SET maxmemory-policy noeviction
CONFIG SET loglevel foo
CONFIG SET save ""
CONFIG GET save
CONFIG GET appendonly
CONFIG RESETSTAT x
CONFIG GET databases timeout
LASTSAVE x
ROLE x
ROLE
ECHO a b
SWAPDB 0
SWAPDB 0 x
SWAPDB x 0
SWAPDB 0 16
SELECT 5
SET a 1
SWAPDB 5 6
GET a
SELECT 6
GET a
MOVE a 7
MOVE a 6
MOVE a 99
MOVE a x
COPY a b
COPY a b DB 7
COPY a b DB 99
COPY a b DB x
COPY a a DB 6
DBSIZE
FLUSHDB SYNC
FLUSHDB FOO
COMMAND GETKEYSANDFLAGS SET a b
COMMAND GETKEYSANDFLAGS SET a b GET
COMMAND GETKEYSANDFLAGS MSET a 1 b 2
COMMAND GETKEYSANDFLAGS RENAME a b
COMMAND GETKEYSANDFLAGS GETEX a
COMMAND GETKEYSANDFLAGS PING
COMMAND GETKEYSANDFLAGS
COMMAND GETKEYS OBJECT ENCODING k
COMMAND GETKEYS MEMORY USAGE k
COMMAND GETKEYS DEL a b c
COMMAND GETKEYS WATCH a b
COMMAND INFO client|foo
COMMAND INFO get|foo
COMMAND LIST FILTERBY PATTERN client|t*
COMMAND LIST FILTERBY ACLCAT transaction
COMMAND LIST FILTERBY ACLCAT foo
COMMAND LIST FILTERBY MODULE foo
COMMAND LIST FILTERBY
COMMAND LIST x
WAIT 0
WAIT
HELLO 3 SETNAME
HELLO 2 SETNAME ok
CLIENT GETNAME
READWRITE
RESET
CLIENT GETNAME
`

// unlikeRedis maps the commands whose replies differ on purpose to the reason.
var unlikeRedis = map[string]string{
	"CONFIG GET hash-max-*-entries": unordered,
	"CONFIG GET zset-max-*":         unordered,
	"CONFIG GET list-max-*":         unordered,
	"CONFIG GET *ziplist*":          unordered,
	"CONFIG GET *-priority":         unordered,
	"CONFIG GET databases timeout":  unordered,
	"ACL CAT transaction":           unordered,
	"UNSUBSCRIBE":                   unordered,

	"COMMAND LIST FILTERBY ACLCAT transaction": unordered,
	"COMMAND LIST FILTERBY PATTERN client|t*":  unordered,

	"CONFIG GET replica-read-only slave-serve-stale-data": "a follower accepts writes",

	"CONFIG GET appendonly":    "every write is logged",
	"CONFIG GET tcp-keepalive": "dead connections are closed sooner",
	"READONLY":                 "Redis supports it only in cluster mode; in pingd it allows stale reads",
	"READWRITE":                "as for READONLY",
	"ROLE":                     "a cluster has other nodes",
	"HELLO 2 SETNAME ok":       "the client ID differs",
	"ACL LOG":                  "nothing is logged",
	"DUMP i":                   "the RDB version is older, so that every Redis since 5.0 accepts the dump",
	"DUMP s":                   "as for DUMP i",
	"ACL SAVE x":               "",
}

const unordered = "Redis replies in an unspecified order"

// replyClient sends commands and reads their complete replies.
type replyClient struct {
	nc  net.Conn
	buf []byte // received, but not yet returned
}

func newReplyClient(t *testing.T, addr string) *replyClient {
	t.Helper()
	return &replyClient{nc: testkit.Dial(t, addr)}
}

// ask returns all replies to one command. It sends a PING after the command to find where they end.
func (client *replyClient) ask(command string) (string, error) {
	client.nc.SetDeadline(time.Now().Add(testkit.Patience))
	if _, err := fmt.Fprintf(client.nc, "%s\r\nPING marker\r\n", command); err != nil {
		return "", err
	}
	all := ""
	for {
		n := resp.Skip(client.buf)
		if n == 0 {
			chunk := make([]byte, 4096)
			k, err := client.nc.Read(chunk)
			if err != nil {
				return all, err
			}
			client.buf = append(client.buf, chunk[:k]...)
			continue
		}
		reply := string(client.buf[:n])
		client.buf = client.buf[n:]
		// The reply to the PING is the marker, or a message for a RESP2 subscriber, or QUEUED
		// inside MULTI.
		switch {
		case reply == bulk("marker"), reply == "*2\r\n$4\r\npong\r\n"+bulk("marker"),
			reply == "+QUEUED\r\n" && (all != "" || command == ""): // in MULTI
			return all, nil
		}
		all += reply
	}
}

// replyScripts returns sameAsRedis and sameAsRedisData for each protocol version. The first line of
// a script is that version.
func replyScripts() map[string]string {
	scripts := map[string]string{}
	for _, proto := range []string{"2", "3"} {
		scripts["RESP"+proto+", commands of the server"] = proto + sameAsRedis
		scripts["RESP"+proto+", data"] = proto + sameAsRedisData
	}
	return scripts
}

// playReplies plays one of the replyScripts. Each command is a step, except for the commands in
// unlikeRedis.
func playReplies(t *testing.T, addr, script string, _ transcript) (steps transcript) {
	proto, commands, _ := strings.Cut(strings.TrimSpace(script), "\n")
	client := newReplyClient(t, addr)
	for _, line := range []string{"HELLO " + proto, "FLUSHALL", "CONFIG SET hash-max-listpack-entries 512 timeout 0 slowlog-log-slower-than -1", "SLOWLOG RESET"} {
		if _, err := client.ask(line); err != nil {
			t.Fatal(err)
		}
	}
	for command := range strings.SplitSeq(commands, "\n") {
		reply, err := client.ask(command)
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		if _, differs := unlikeRedis[command]; !differs {
			steps = append(steps, fmt.Sprintf("> %s\n%q\n", command, reply))
		}
	}
	return steps
}
