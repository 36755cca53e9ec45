package server

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/backup"
	"pingd/kv/migrate"
	"pingd/kv/rdb"
	"pingd/kv/resp"
)

// These tests migrate from a fake Redis master, the source. The node acts as its replica until a
// switch (PINGD FOLLOW SWITCH) ends the migration and the node accepts writes again.

// startFakeMaster starts a fake Redis master. It handles the handshake itself, and passes each
// successive PSYNC to the next function in sessions.
func startFakeMaster(t *testing.T, sessions ...func(c *replicaLink, psync string)) (addr string) {
	t.Helper()
	l := testkit.Listen(t)
	var served sync.WaitGroup
	served.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			served.Go(func() {
				defer nc.Close()
				c := &replicaLink{Conn: nc, in: backup.NewCommands(nc, 1<<20)}
				versionAnnounced := false
				for {
					words, err := c.in.Next()
					if err != nil {
						return
					}
					switch string(words[0]) {
					case "PINGD", "ROLE":
						c.send("-ERR unknown command\r\n")
					case "INFO":
						c.send(string(resp.AppendBulkString(nil, "# Replication\r\nmaster_repl_offset:0\r\n")))
					case "REPLCONF":
						if string(words[1]) == "version" {
							versionAnnounced = true
							c.send("-ERR Unrecognized REPLCONF option: version\r\n")
						} else {
							c.send("+OK\r\n")
						}
					case "PSYNC":
						if !versionAnnounced {
							t.Error("the replica announced no version, so Valkey 9 would not send hashes with expiring fields")
						}
						if len(sessions) > 0 {
							session := sessions[0]
							sessions = sessions[1:]
							session(c, string(bytes.Join(words[1:], []byte(" "))))
						}
						return
					default:
						c.send("+OK\r\n")
					}
				}
			})
		}
	})
	t.Cleanup(func() { l.Close(); served.Wait() })
	return l.Addr().String()
}

// replicaLink is the fake master's end of a replication connection.
type replicaLink struct {
	net.Conn
	in *backup.Commands
}

func (c *replicaLink) send(text string) { _, _ = io.WriteString(c, text) }

// encodeCommand returns words as a RESP array of bulk strings.
func encodeCommand(words ...string) string {
	text := resp.AppendArray(nil, len(words))
	for _, w := range words {
		text = resp.AppendBulkString(text, w)
	}
	return string(text)
}

// fullResyncAt returns a reply to PSYNC with a snapshot at the given offset. The snapshot holds the
// key n with the value 5.
func fullResyncAt(t *testing.T, offset int) string {
	t.Helper()
	var dump bytes.Buffer
	w := rdb.NewWriter(&dump)
	w.Key(rdb.Key{Name: []byte("n"), Kind: rdb.String, Len: 1})
	w.Part([]byte("5"), nil)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("\n+FULLRESYNC id %d\r\n\n$%d\r\n%s", offset, dump.Len(), dump.String())
}

// drain discards the replica's acknowledgements until it closes the connection.
func (c *replicaLink) drain() {
	for {
		if _, err := c.in.Next(); err != nil {
			return
		}
	}
}

// The switch works for a source that has never had a write, and whose offset is therefore 0.
func TestSwitchFromIdleMaster(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		// The switch reconnects, so the master gets a second PSYNC.
		snapshot := fullResyncAt(t, 0)
		addr := startFakeMaster(t,
			func(c *replicaLink, _ string) { c.send(snapshot); c.drain() },
			func(c *replicaLink, _ string) { c.send("+CONTINUE\r\n"); c.drain() })
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("PINGD FOLLOW redis://"+addr, "+OK\r\n")
		testkit.Eventually(t, "the snapshot", func() bool { v := srv.migration(); return v.LinkUp && !v.Loading })
		client.exchange("PINGD FOLLOW SWITCH", "+OK\r\n")
		testkit.Eventually(t, "the switch", func() bool { return srv.migration().Source == "" })
		client.exchange("INCR n", ":6\r\n")
	})
}

// The source disconnects in the middle of its snapshot, then in the middle of a command, and
// finally sends an unsupported command. Every write before that command is applied exactly once.
func TestMigrationResumesAfterDisconnects(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		snapshot := fullResyncAt(t, 1000)
		first := encodeCommand("SELECT", "3") + encodeCommand("INCR", "n") +
			encodeCommand("MULTI") + encodeCommand("SET", "a", "1") + encodeCommand("INCR", "n") + encodeCommand("EXEC")
		cut := encodeCommand("INCR", "n")
		addr := startFakeMaster(t,
			func(c *replicaLink, _ string) { c.send(snapshot[:len(snapshot)-5]) },
			func(c *replicaLink, _ string) { c.send(snapshot + first + cut[:9]) },
			func(c *replicaLink, psync string) {
				if want := fmt.Sprintf("id %d", 1000+len(first)+1); psync != want {
					t.Errorf("resumed from %s, want %s", psync, want)
				}
				c.send("+CONTINUE id2\r\n" + cut + encodeCommand("REPLCONF", "GETACK", "*") + encodeCommand("JSON.SET", "a", "$", "1") + encodeCommand("INCR", "n"))
				c.drain()
			})
		srv := startServer(t, nil)
		client := srv.dial()
		client.exchange("SET old 1", "+OK\r\n")
		host, port, _ := net.SplitHostPort(addr)
		client.send("REPLICAOF " + host + " " + port + "\r\n")
		client.want("-ERR the cluster has 1 keys")
		client = srv.dial()
		client.exchange("PINGD FOLLOW redis://"+addr+" REPLACE", "+OK\r\n")
		testkit.Eventually(t, "the unknown command", func() bool { return srv.migration().Halted })
		if got := srv.migration().Problem; !strings.Contains(got, `"JSON.SET", which the store does not support`) {
			t.Error(got)
		}
		// Database 0 has the value from the snapshot. In database 3, n was incremented twice by
		// first and once by cut, but not after JSON.SET.
		client.exchange("GET n", "$1\r\n5\r\n")
		client.exchange("SELECT 3", "+OK\r\n")
		client.exchange("GET n", "$1\r\n3\r\n")
		client.exchange("SET n 9", "-READONLY")
		client = srv.dial()
		client.exchange("REPLICAOF NO ONE", "+OK\r\n")
		client.exchange("EXISTS old", ":0\r\n")
		client.exchange("SET n 9", "+OK\r\n")
	})
}

// migration returns the status that PINGD FOLLOW reports.
func (srv *testServer) migration() migrate.Status {
	status, _ := migrate.ReadStatus(srv.store.engine)
	return status
}

// Messages that are published on the source reach the cluster's subscribers on the same channel.
func TestMigrationRelaysMessages(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		stream := fullResyncAt(t, 0) + encodeCommand("PUBLISH", "news", "a") + encodeCommand("SPUBLISH", "news", "b")
		addr := startFakeMaster(t, func(c *replicaLink, _ string) { c.send(stream); c.drain() })
		srv := startServer(t, nil)
		subscriber := srv.dial()
		subscriber.exchange("SUBSCRIBE news", "*3\r\n"+bulk("subscribe")+bulk("news")+":1\r\n")
		subscriber.exchange("SSUBSCRIBE news", "*3\r\n"+bulk("ssubscribe")+bulk("news")+":1\r\n")
		srv.dial().exchange("PINGD FOLLOW redis://"+addr, "+OK\r\n")
		subscriber.want(encodeCommand("message", "news", "a") + encodeCommand("smessage", "news", "b"))
	})
}
