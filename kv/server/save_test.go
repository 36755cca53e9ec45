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

func (p *testClient) lastSave() int64 {
	p.t.Helper()
	p.send("LASTSAVE\r\n")
	line, err := p.br.ReadString('\n')
	if err != nil {
		p.t.Fatal(err)
	}
	n, err := strconv.ParseInt(strings.Trim(line, ":\r\n"), 10, 64)
	if err != nil {
		p.t.Fatal(err)
	}
	return n
}

// Backup scripts send BGSAVE, wait until LASTSAVE changes, and copy the file. The file must be
// complete by then, even if BGSAVE is sent twice within a second.
func TestSaveInBackground(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		p := start(t, func(c *Config) { c.Dir = dir }).dial()
		for keys := 1; keys <= 2; keys++ {
			p.talk("SET k"+strconv.Itoa(keys)+" v", "+OK\r\n")
			before := p.lastSave()
			p.talk("BGSAVE", "+Background saving started\r\n")
			testkit.Eventually(t, "LASTSAVE to change", func() bool { return p.lastSave() != before })
			if got := keysIn(t, filepath.Join(dir, "dump.rdb")); got != keys {
				t.Errorf("the file has %d keys, want %d", got, keys)
			}
		}
		p.send("INFO persistence\r\n")
		if text := p.readBulk(); !strings.Contains(text, "rdb_bgsave_in_progress:0\r\n") || !strings.Contains(text, "rdb_saves:2\r\n") || !strings.Contains(text, "rdb_last_bgsave_status:ok\r\n") {
			t.Error(text)
		}
	})
}

// A node may take a snapshot while the file is still being written.
func TestLastSaveStandsStillDuringSave(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		r := start(t, nil)
		before := r.lastSave(r.store.Status())
		if !r.saves.begin(before) {
			t.Fatal("a file is being written")
		}
		r.store.snapshot = "1-1-" + itoa((before+5)*1000)
		runExchanges(t, r.dial(), []exchange{
			{"LASTSAVE", ":" + itoa(before) + "\r\n"},
			{"BGSAVE", "-ERR Background save already in progress\r\n"},
			{"SAVE", "-ERR Background save already in progress\r\n"},
		})
		r.saves.end(nil)
		if now := r.lastSave(r.store.Status()); now <= before {
			t.Errorf("%d, before %d", now, before)
		}
	})
}

func TestSave(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		p := start(t, func(c *Config) { c.Dir = dir }).dial()
		runExchanges(t, p, []exchange{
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
		p.send("SAVE\r\n")
		p.want("-ERR could not write the RDB file: ")
		p.send("\r\nINFO persistence\r\n")
		p.br.ReadString('\n')
		if text := p.readBulk(); !strings.Contains(text, "rdb_last_bgsave_status:err\r\n") {
			t.Error(text)
		}
	})
}

// The setting save works as in Redis: a file is written after a given number of seconds if a given
// number of keys have changed.
func TestSavePoints(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		p := start(t, func(c *Config) { c.Dir = dir }).dial()
		runExchanges(t, p, []exchange{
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

func TestReplicaOfRedisIsRefused(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		p := start(t, nil).dial()
		runExchanges(t, p, []exchange{
			{"REPLCONF listening-port 6380", "+OK\r\n"},
			{"REPLCONF capa eof capa psync2", "+OK\r\n"},
			{"REPLCONF capa", "-ERR syntax error\r\n"},
			{"PSYNC ? -1", "-" + msgNotAMaster + "\r\n"},
			{"SYNC", "-" + msgNotAMaster + "\r\n"},
		})
	})
}
