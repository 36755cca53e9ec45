package server

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/backup"
)

// keysIn returns the number of keys in an RDB file.
func keysIn(t *testing.T, path string) int {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	report, err := backup.Verify(f, nil)
	if err != nil || report.Backup {
		t.Fatalf("%+v, %v", report, err)
	}
	return report.Keys
}

func (client *testClient) lastSave() int64 {
	client.t.Helper()
	client.send("LASTSAVE\r\n")
	line, err := client.reader.ReadString('\n')
	if err != nil {
		client.t.Fatal(err)
	}
	n, err := strconv.ParseInt(strings.Trim(line, ":\r\n"), 10, 64)
	if err != nil {
		client.t.Fatal(err)
	}
	return n
}

// Backup scripts send BGSAVE, wait until LASTSAVE changes, and copy the file. The file must be
// complete by then, even if BGSAVE is sent twice within a second.
func TestSaveInBackground(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		client := startServer(t, func(c *Config) { c.Dir = dir }).dial()
		for keys := 1; keys <= 2; keys++ {
			client.exchange("SET k"+strconv.Itoa(keys)+" v", "+OK\r\n")
			before := client.lastSave()
			client.exchange("BGSAVE", "+Background saving started\r\n")
			testkit.Eventually(t, "LASTSAVE to change", func() bool { return client.lastSave() != before })
			if got := keysIn(t, filepath.Join(dir, "dump.rdb")); got != keys {
				t.Errorf("the file has %d keys, want %d", got, keys)
			}
		}
		client.send("INFO persistence\r\n")
		if text := client.readBulk(); !strings.Contains(text, "rdb_bgsave_in_progress:0\r\n") || !strings.Contains(text, "rdb_saves:2\r\n") || !strings.Contains(text, "rdb_last_bgsave_status:ok\r\n") {
			t.Error(text)
		}
	})
}

// A node may take a snapshot while the file is still being written. That must not change LASTSAVE,
// or a backup script would copy an incomplete file.
func TestLastSaveStandsStillDuringSave(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		srv := startServer(t, nil)
		before := srv.lastSave(srv.store.Status())
		if !srv.saves.begin(before) {
			t.Fatal("a save is already running")
		}
		srv.store.snapshot = "1-1-" + itoa((before+5)*1000) // term-index-milliseconds: a snapshot 5 seconds later
		runExchanges(t, srv.dial(), []exchange{
			{"LASTSAVE", ":" + itoa(before) + "\r\n"},
			{"BGSAVE", "-ERR Background save already in progress\r\n"},
			{"SAVE", "-ERR Background save already in progress\r\n"},
		})
		srv.saves.end(nil)
		if now := srv.lastSave(srv.store.Status()); now <= before {
			t.Errorf("%d, before %d", now, before)
		}
	})
}

// SAVE writes the RDB file before it replies. A failure is reported in the reply and in INFO.
func TestSave(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		client := startServer(t, func(c *Config) { c.Dir = dir }).dial()
		runExchanges(t, client, []exchange{
			{"BGSAVE now", "-ERR syntax error\r\n"},
			{"SET k v", "+OK\r\n"},
			{"SAVE", "+OK\r\n"},
		})
		if got := keysIn(t, filepath.Join(dir, "dump.rdb")); got != 1 {
			t.Errorf("%d keys", got)
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		client.send("SAVE\r\n")
		client.want("-ERR could not write the RDB file: ")
		client.send("\r\nINFO persistence\r\n")
		client.reader.ReadString('\n')
		if text := client.readBulk(); !strings.Contains(text, "rdb_last_bgsave_status:err\r\n") {
			t.Error(text)
		}
	})
}

// Save points work as in Redis: a file is written after a given number of seconds if a given number
// of keys have changed.
func TestSavePoints(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		client := startServer(t, func(c *Config) { c.Dir = dir }).dial()
		runExchanges(t, client, []exchange{
			{`CONFIG SET save "900 1 x"`, "-ERR CONFIG SET failed (possibly related to argument 'save') - Invalid save parameters\r\n"},
			{`CONFIG SET save "900 1  1 2"`, "+OK\r\n"},
			{"CONFIG GET save", "*2\r\n$4\r\nsave\r\n$9\r\n900 1 1 2\r\n"},
			{"MSET a 1 b 2", "+OK\r\n"},
		})
		testkit.Eventually(t, "the file", func() bool {
			_, err := os.Stat(filepath.Join(dir, "dump.rdb"))
			return err == nil
		})
	})
}

// A Redis replica gets through its handshake, and is then refused with an error that explains why.
func TestReplicaOfRedisIsRefused(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		client := startServer(t, nil).dial()
		runExchanges(t, client, []exchange{
			{"REPLCONF listening-port 6380", "+OK\r\n"},
			{"REPLCONF capa eof capa psync2", "+OK\r\n"},
			{"REPLCONF capa", "-ERR syntax error\r\n"},
			{"PSYNC ? -1", "-" + msgNotAMaster + "\r\n"},
			{"SYNC", "-" + msgNotAMaster + "\r\n"},
		})
	})
}
