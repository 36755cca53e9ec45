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

// master is a server that is copied: it plays its part in each of the connections in turn.
func master(t *testing.T, parts ...func(c *replicaLink, psync string)) (addr string) {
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
				version := false
				for {
					words, err := c.in.Next()
					if err != nil {
						return
					}
					switch string(words[0]) {
					case "PINGD", "ROLE":
						c.say("-ERR unknown command\r\n")
					case "INFO":
						c.say(string(resp.AppendBulkString(nil, "# Replication\r\nmaster_repl_offset:0\r\n")))
					case "REPLCONF":
						if string(words[1]) == "version" {
							version = true
							c.say("-ERR Unrecognized REPLCONF option: version\r\n")
						} else {
							c.say("+OK\r\n")
						}
					case "PSYNC":
						if !version {
							t.Error("Valkey 9 writes no hash with expiring fields for a replica without a version")
						}
						if len(parts) > 0 {
							part := parts[0]
							parts = parts[1:]
							part(c, string(bytes.Join(words[1:], []byte(" "))))
						}
						return
					default:
						c.say("+OK\r\n")
					}
				}
			})
		}
	})
	t.Cleanup(func() { l.Close(); served.Wait() })
	return l.Addr().String()
}

type replicaLink struct {
	net.Conn
	in *backup.Commands
}

func (c *replicaLink) say(text string) { _, _ = io.WriteString(c, text) }

func encoded(words ...string) string {
	text := resp.AppendArray(nil, len(words))
	for _, w := range words {
		text = resp.AppendBulkString(text, w)
	}
	return string(text)
}

// snapshotAt is the start of a copy at an offset: one key, n, with the value 5.
func snapshotAt(t *testing.T, offset int) string {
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

// untilClosed reads what the copy acknowledges until it gives up.
func (c *replicaLink) untilClosed() {
	for {
		if _, err := c.in.Next(); err != nil {
			return
		}
	}
}

// The cluster takes over from a server that has had no write since its start, whose offset is 0.
func TestSwitchFromIdleMaster(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		snapshot := snapshotAt(t, 0)
		addr := master(t,
			func(c *replicaLink, _ string) { c.say(snapshot); c.untilClosed() },
			func(c *replicaLink, _ string) { c.say("+CONTINUE\r\n"); c.untilClosed() })
		s := start(t, nil)
		p := s.dial()
		p.talk("PINGD FOLLOW redis://"+addr, "+OK\r\n")
		testkit.Eventually(t, "the snapshot", func() bool { v := s.migration(); return v.Link && !v.Loads })
		p.talk("PINGD FOLLOW SWITCH", "+OK\r\n")
		testkit.Eventually(t, "the switch", func() bool { return s.migration().Source == "" })
		p.talk("INCR n", ":6\r\n")
	})
}

// A server that goes away in the middle of its snapshot or of a command, comes back, and sends what
// the store does not know: nothing is lost, doubled or left out.
func TestFollowMasterThatGoesAway(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		snapshot := snapshotAt(t, 1000)
		first, cut := encoded("SELECT", "3")+encoded("INCR", "n")+encoded("MULTI")+encoded("SET", "a", "1")+encoded("INCR", "n")+encoded("EXEC"), encoded("INCR", "n")
		addr := master(t,
			func(c *replicaLink, _ string) { c.say(snapshot[:len(snapshot)-5]) },
			func(c *replicaLink, _ string) { c.say(snapshot + first + cut[:9]) },
			func(c *replicaLink, psync string) {
				if want := fmt.Sprintf("id %d", 1000+len(first)+1); psync != want {
					t.Errorf("it goes on from %s, want %s", psync, want)
				}
				c.say("+CONTINUE id2\r\n" + cut + encoded("REPLCONF", "GETACK", "*") + encoded("JSON.SET", "a", "$", "1") + encoded("INCR", "n"))
				c.untilClosed()
			})
		s := start(t, nil)
		p := s.dial()
		p.talk("SET old 1", "+OK\r\n")
		host, port, _ := net.SplitHostPort(addr)
		p.send("REPLICAOF " + host + " " + port + "\r\n")
		p.want("-ERR the cluster has 1 keys")
		p = s.dial()
		p.talk("PINGD FOLLOW redis://"+addr+" REPLACE", "+OK\r\n")
		testkit.Eventually(t, "the unknown command", func() bool { return s.migration().Halted })
		if got := s.migration().Problem; !strings.Contains(got, `"JSON.SET", which the store does not support`) {
			t.Error(got)
		}
		p.talk("GET n", "$1\r\n5\r\n")
		p.talk("SELECT 3", "+OK\r\n")
		p.talk("GET n", "$1\r\n3\r\n")
		p.talk("SET n 9", "-"+"READONLY")
		p = s.dial()
		p.talk("REPLICAOF NO ONE", "+OK\r\n")
		p.talk("EXISTS old", ":0\r\n")
		p.talk("SET n 9", "+OK\r\n")
	})
}

// migration returns the status that PINGD FOLLOW reports.
func (r *testServer) migration() migrate.Status {
	status, _ := migrate.ReadStatus(r.store.engine)
	return status
}
