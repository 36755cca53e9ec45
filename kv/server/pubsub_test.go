package server

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// These tests cover Pub/Sub as clients see it. startServer runs a server on a fake store without a
// log, and exchange sends commands and expects exactly the given reply.

// A RESP2 subscriber gets Redis's confirmations and messages, and may run data commands again only
// after its last subscription has ended.
func TestSubscribe(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client, other := srv.dial(), srv.dial()
		runExchanges(t, client, []exchange{
			{"SUBSCRIBE a b", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\nb\r\n:2\r\n"},
			{"SUBSCRIBE a", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:2\r\n"},
			{"PSUBSCRIBE a*", "*3\r\n$10\r\npsubscribe\r\n$2\r\na*\r\n:3\r\n"},
			{"PING", "*2\r\n$4\r\npong\r\n$0\r\n\r\n"},
			{"PING x", "*2\r\n$4\r\npong\r\n$1\r\nx\r\n"},
			{"GET k", "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context\r\n"},
		})
		runExchanges(t, other, []exchange{
			{"PUBLISH a hi", ":2\r\n"},
			{"PUBLISH none hi", ":0\r\n"},
			{"PUBSUB NUMSUB a none", "*4\r\n$1\r\na\r\n:1\r\n$4\r\nnone\r\n:0\r\n"},
			{"PUBSUB NUMPAT", ":1\r\n"},
			{"PUBSUB CHANNELS a*", "*1\r\n$1\r\na\r\n"},
			{"PUBSUB SHARDCHANNELS", "*0\r\n"},
			{"PUBSUB FOO", "-ERR unknown subcommand 'FOO'. Try PUBSUB HELP.\r\n"},
		})
		client.want("*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$2\r\nhi\r\n*4\r\n$8\r\npmessage\r\n$2\r\na*\r\n$1\r\na\r\n$2\r\nhi\r\n")
		runExchanges(t, client, []exchange{
			{"UNSUBSCRIBE a", "*3\r\n$11\r\nunsubscribe\r\n$1\r\na\r\n:2\r\n"},
			{"UNSUBSCRIBE", "*3\r\n$11\r\nunsubscribe\r\n$1\r\nb\r\n:1\r\n"},
			{"UNSUBSCRIBE", "*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:1\r\n"},
			{"PUNSUBSCRIBE", "*3\r\n$12\r\npunsubscribe\r\n$2\r\na*\r\n:0\r\n"},
			{"GET k", "$-1\r\n"},
		})
		other.exchange("PUBLISH a hi", ":0\r\n")
	})
}

// With RESP3 messages are pushes, and all commands are permitted.
func TestPushes(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client := srv.dial()
		client.send("HELLO 3\r\n")
		client.want("%7\r\n")
		client.send("SUBSCRIBE c\r\n")
		for line := ""; line != ">3\r\n"; {
			line, _ = client.reader.ReadString('\n')
			if line == "" {
				t.Fatal("no confirmation")
			}
		}
		client.want("$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
		client.exchange("SET k v", "+OK\r\n")
		client.exchange("PUBLISH c m", ">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n:1\r\n")
		client.exchange("RESET", "+RESET\r\n")
		srv.dial().exchange("PUBLISH c m", ":0\r\n")
	})
}

// Writes publish the keyspace notifications that notify-keyspace-events selects. Unlike Redis,
// pingd also has an event for FLUSHALL.
func TestKeyspaceEvents(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		client, other := srv.dial(), srv.dial()
		client.exchange("PSUBSCRIBE __key*@0__:*", "*3\r\n$10\r\npsubscribe\r\n$12\r\n__key*@0__:*\r\n:1\r\n")
		event := func(channel, payload string) string {
			return "*4\r\n$8\r\npmessage\r\n$12\r\n__key*@0__:*\r\n" + bulk(channel) + bulk(payload)
		}
		other.exchange("SET k v", "+OK\r\n")
		client.want(event("__keyspace@0__:k", "set") + event("__keyevent@0__:set", "k"))
		other.exchange("DEL k", ":1\r\n")
		client.want(event("__keyspace@0__:k", "del") + event("__keyevent@0__:del", "k"))
		other.exchange("SELECT 1\r\nSET k v\r\nFLUSHALL", "+OK\r\n+OK\r\n+OK\r\n")
		client.want(event("__keyevent@0__:flushall", ""))

		other.exchange("CONFIG SET notify-keyspace-events Kg\r\nSELECT 0\r\nSET k v\r\nDEL k", "+OK\r\n+OK\r\n+OK\r\n:1\r\n")
		client.want(event("__keyspace@0__:k", "del"))
		other.exchange("CONFIG GET notify-keyspace-events", "*2\r\n$22\r\nnotify-keyspace-events\r\n$2\r\ngK\r\n")
		other.exchange("CONFIG SET notify-keyspace-events \"\"\r\nSET k v", "+OK\r\n+OK\r\n")
		other.exchange("CONFIG SET notify-keyspace-events KEA\r\nDEL k", "+OK\r\n:1\r\n")
		client.want(event("__keyspace@0__:k", "del") + event("__keyevent@0__:del", "k"))
	})
}

// bulk encodes s as a RESP bulk string.
func bulk(s string) string { return "$" + itoa(int64(len(s))) + "\r\n" + s + "\r\n" }

// A subscriber that does not read is disconnected at the limit; the others get all messages.
func TestSlowSubscriberIsDisconnected(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		admin := srv.dial()
		admin.exchange("CONFIG SET client-output-buffer-limit \"pubsub 1mb 0 0\"", "+OK\r\n")
		slow, quick := srv.dial(), srv.dial()
		confirmed := "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n"
		slow.exchange("SUBSCRIBE c", confirmed)
		quick.exchange("SUBSCRIBE c", confirmed)
		payload := strings.Repeat("x", 60<<10) // an inline command ends at 64 KiB
		publish := "PUBLISH c " + payload
		message := "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n" + bulk(payload)
		n := 0
		for ; srv.stats.cut.Load() == 0 && n < 1000; n++ {
			admin.send(publish + "\r\n")
			quick.want(message)
			if line, err := admin.reader.ReadString('\n'); err != nil || line[0] != ':' {
				t.Fatal(line, err)
			}
		}
		if srv.stats.cut.Load() != 1 {
			t.Fatalf("after %d messages no subscriber was disconnected", n)
		}
		testkit.Eventually(t, "the slow subscriber to go", func() bool { return srv.clients.Count() == 2 })
		_, err := io.Copy(io.Discard, slow.nc)
		var ne net.Error
		if errors.As(err, &ne) && ne.Timeout() {
			t.Error("the slow subscriber's connection is still open")
		}
		admin.exchange("PUBSUB NUMSUB c", "*2\r\n$1\r\nc\r\n:1\r\n")
	})
}

// A client that never reads replies is disconnected after the write timeout.
func TestClientThatNeverReadsIsDisconnected(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, func(c *Config) { c.WriteTimeout = 100 * time.Millisecond })
		if err := srv.store.Do(t.Context(), []engine.Command{{Proto: 2, Args: bytes.Fields([]byte("SETRANGE big 4000000 x"))}}, &engine.Replies{}); err != nil {
			t.Fatal(err)
		}
		// The replies are far more than a socket holds, and the commands are more than one batch.
		srv.dial().send(strings.Repeat("GET big\r\n", maxFirstBatchReads+1))
		if testkit.Simulated(t) {
			srv.wantDisconnectAfter(100 * time.Millisecond)
		}
		testkit.Eventually(t, "the stuck client to go", func() bool { return srv.stats.accepted.Load() == 1 && srv.clients.Count() == 0 })
	})
}

// CLIENT REPLY OFF suppresses replies, but not messages or the confirmations of subscriptions.
func TestSubscriptionsWithoutReplies(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		for _, mode := range []string{"OFF", "SKIP"} {
			client := srv.dial()
			client.exchange("CLIENT REPLY "+mode+"\r\nSUBSCRIBE c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
			srv.dial().exchange("PUBLISH c m", ":1\r\n")
			client.want("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n")
			client.exchange("UNSUBSCRIBE", "*3\r\n$11\r\nunsubscribe\r\n$1\r\nc\r\n:0\r\n")
		}
	})
}
