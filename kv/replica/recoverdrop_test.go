package replica

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/logstore"
)

// These tests write a log by hand and recover it without some of its commands.
// recoverDir(t, dir, name, drop, commit) runs pingd recover, as a dry run unless commit is set.
// "4:3" names the third command of entry 4, and the numbers in comments are log indexes.

// logEpoch is the time of entry 0 of a logWriter. Each entry is one second later.
var logEpoch = time.Date(2026, 3, 1, 14, 0, 0, 0, time.UTC)

func timeOfEntry(index uint64) time.Time { return logEpoch.Add(time.Duration(index) * time.Second) }

// logWriter writes the data directory of node n1 entry by entry.
type logWriter struct {
	t       *testing.T
	dir     string
	store   *logstore.Store
	state   *fsm.FSM
	data    *engine.Engine
	members raft.Configuration
	last    uint64 // index of the last entry
	groups  uint64 // number of the last group
}

// recoveryStore returns the kind of log store for case i of n. Recovering a write-ahead log reads
// segments of 64 MiB, so only the last case uses one. With the tag deep, every second case does
// too.
func recoveryStore(i, n int) string {
	if i == n-1 || (testkit.Deep && i%2 == 1) {
		return logstore.WAL
	}
	return logstore.Bolt
}

// newLogWriter returns a logWriter for a new directory. It has written entry 1, the configuration.
func newLogWriter(t *testing.T, kind string) *logWriter {
	t.Helper()
	if testing.Short() {
		kind = logstore.Bolt // with the race detector, reading segments of 64 MiB takes long
	}
	w := &logWriter{t: t, dir: t.TempDir(), data: engine.New(engine.Options{})}
	var err error
	w.store, err = logstore.OpenSized(w.dir, kind, hclog.NewNullLogger(), 64<<10)
	w.check(err)
	w.state = fsm.New(fsm.Config{Engine: w.data, Logger: slog.New(slog.DiscardHandler), OnChange: func() {}, OnFailure: func(error) {}})
	w.members = raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "a:1"}, {ID: "n2", Address: "b:1"}}}
	w.check(w.store.SetFact("cluster", map[string]string{"id": "old"}))
	w.append(raft.LogConfiguration, raft.EncodeConfiguration(w.members))
	return w
}

func (w *logWriter) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *logWriter) append(kind raft.LogType, data []byte) {
	w.last++
	l := &raft.Log{Index: w.last, Term: 1, Type: kind, Data: data}
	w.check(w.store.Logs.StoreLog(l))
	if kind == raft.LogCommand {
		w.state.Apply(l)
	}
}

// newGroup returns a new group with one command for each line.
func (w *logWriter) newGroup(lines ...string) fsm.Group {
	w.groups++
	g := fsm.Group{Origin: fsm.Origin{Node: "n2", Incarnation: 1, Number: w.groups}}
	for _, line := range lines {
		g.Cmds = append(g.Cmds, command(strings.Fields(line)...))
	}
	return g
}

func (w *logWriter) writeEntry(groups ...fsm.Group) {
	w.append(raft.LogCommand, encodeBatch(timeOfEntry(w.last+1), groups...))
}

// writeEach writes one entry for each line.
func (w *logWriter) writeEach(lines ...string) {
	for _, line := range lines {
		w.writeEntry(w.newGroup(line))
	}
}

func encodeBatch(at time.Time, groups ...fsm.Group) []byte {
	data := fsm.AppendBatch(nil, engine.Stamp{UnixMilli: at.UnixMilli(), Level: 5}, len(groups))
	for _, g := range groups {
		data = fsm.AppendGroup(data, g.Origin, len(g.Cmds))
		for i := range g.Cmds {
			data = fsm.AppendCommand(data, &g.Cmds[i])
		}
	}
	return data
}

func (w *logWriter) snapshot() {
	snapshot, err := w.state.Snapshot()
	w.check(err)
	defer snapshot.Release()
	_, trans := raft.NewInmemTransport("")
	sink, err := w.store.Snapshots.Create(raft.SnapshotVersionMax, w.last, 1, w.members, 1, trans)
	w.check(err)
	w.check(snapshot.Persist(sink))
}

func (w *logWriter) close() string {
	w.check(w.store.Close())
	return w.dir
}

// valuesIn returns the values of keys in the data of a stopped node; "-" if a key is absent.
func valuesIn(t *testing.T, dir string, keys ...string) string {
	t.Helper()
	r, err := OpenRecovery(dir, "n1", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if _, err := r.Plan(Drop{}); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Replay(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	var values []string
	for _, key := range keys {
		var out engine.Replies
		r.data.Read(0, []engine.Command{command("GET", key)}, &out)
		_, value, _ := strings.Cut(strings.TrimSpace(string(out.At(0))), "\r\n")
		values = append(values, cmp.Or(value, "-"))
	}
	return strings.Join(values, " ")
}

// skipDrop returns the Drop of --skip=index:number. Number 0 skips the complete entry.
func skipDrop(index uint64, number int) Drop {
	return Drop{Skip: []CommandRef{{Index: index, Number: number}}}
}

// writeMistake writes a log with a FLUSHALL among the commands of other clients. Commands are
// numbered across the groups of an entry, so entry 4 holds 4:1 INCR, 4:2 SET and 4:3 FLUSHALL.
// Entry 6 holds a retry of that SET and FLUSHALL, which is not applied again, and then 6:3 INCR.
func writeMistake(w *logWriter) {
	w.writeEach("SET a 1", "INCR n") // 2, 3
	flush := w.newGroup("SET b 1", "FLUSHALL")
	w.writeEntry(w.newGroup("INCR n"), flush) // 4
	w.append(raft.LogNoop, nil)               // 5: a new leader
	w.writeEntry(flush, w.newGroup("INCR n")) // 6: the group is sent again
	w.writeEach("SET c 1")                    // 7
}

// Each case drops a part of the log of writeMistake, first in a dry run and then for real.
func TestRecoveryDrops(t *testing.T) {
	if testing.Short() {
		t.Skip("reads many files, which is slow")
	}
	t.Parallel()
	tests := []struct {
		name         string
		drop         Drop
		values, lost string // the final values of a, b, c and n, and the dropped commands
	}{
		{"nothing", Drop{}, "- - 1 1", ""},
		{"entry", skipDrop(4, 0), "1 - 1 2", "4:1 INCR, 4:2 SET, 4:3 FLUSHALL"},
		{"command", skipDrop(4, 3), "1 1 1 3", "4:3 FLUSHALL"},
		{"until index", Drop{Until: 4}, "1 - - 1", "4:1 INCR, 4:2 SET, 4:3 FLUSHALL, 6:3 INCR, 7:1 SET"},
		{"until time", Drop{UntilTime: timeOfEntry(4)}, "1 - - 1", "4:1 INCR, 4:2 SET, 4:3 FLUSHALL, 6:3 INCR, 7:1 SET"},
		{"both", Drop{Until: 7, Skip: []CommandRef{{Index: 4, Number: 3}, {Index: 2}}}, "- 1 - 3", "2:1 SET, 4:3 FLUSHALL, 7:1 SET"},
	}
	for i, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				w := newLogWriter(t, recoveryStore(i, len(tests)))
				writeMistake(w)
				dir := w.close()
				for _, commit := range []bool{false, true} {
					got, err := recoverDir(t, dir, "n1", tt.drop, commit)
					if lost := strings.Join(got.Lost, ", "); err != nil || lost != tt.lost || got.Cluster != "old" {
						t.Fatalf("commit %t: lost %q in cluster %s, %v", commit, lost, got.Cluster, err)
					}
					if commit && tt.drop.Any() {
						if old := valuesIn(t, got.Saved, "a", "b", "c", "n"); old != "- - 1 1" {
							t.Errorf("the copy of the old files has %s", old)
						}
					}
				}
				if got := valuesIn(t, dir, "a", "b", "c", "n"); got != tt.values {
					t.Errorf("values %s, want %s", got, tt.values)
				}
				if report, err := logstore.Check(dir); err != nil || report.Last != 0 || report.Cluster == "old" {
					t.Errorf("%+v, %v", report, err)
				}
			})
		})
	}
}

// A drop that names nothing in the log is refused and changes nothing. The keys are parts of the
// errors.
func TestRecoveryRefusesDrops(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newLogWriter(t, logstore.Bolt)
		writeMistake(w)
		dir := w.close()
		for want, drop := range map[string]Drop{
			"--skip=8: the last entry is 7":             skipDrop(8, 0),
			"--skip=1: the entry records an election":   skipDrop(1, 0),
			"--skip=4:4: the entry has 3 commands":      skipDrop(4, 4),
			"--skip=6:2: this only repeats commands":    skipDrop(6, 2),
			"--until=8: the last entry is 7":            {Until: 8},
			"was written at 2026-03-01T14:00:07.000Z":   {UntilTime: timeOfEntry(8)},
			"the log begins at 2026-03-01T14:00:02.000": {UntilTime: logEpoch},
		} {
			if _, err := recoverDir(t, dir, "n1", drop, true); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("want %q, got %v", want, err)
			}
		}
		if report, err := logstore.Check(dir); err != nil || report.Last != 7 || report.Cluster != "old" {
			t.Errorf("the directory has changed: %+v, %v", report, err)
		}
	})
}

// The entry to drop is part of the newest snapshot, so the recovery needs the older snapshot and
// the log after it. Each case first removes the entries up to trimTo.
func TestRecoveryStartsFromOlderSnapshot(t *testing.T) {
	if testing.Short() {
		t.Skip("reads many files, which is slow")
	}
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		write := func(trimTo uint64) string {
			w := newLogWriter(t, logstore.Bolt)
			w.writeEach("SET a 1", "SET b 1") // 2, 3
			w.snapshot()
			w.writeEach("SET c 1", "FLUSHALL", "SET d 1") // 4, 5, 6
			w.snapshot()
			w.writeEach("SET e 1") // 7
			w.check(w.store.Logs.DeleteRange(1, trimTo))
			return w.close()
		}
		for _, tt := range []struct {
			trimTo uint64
			drop   Drop
			want   string // values, or a part of the error
		}{
			{3, skipDrop(5, 0), "1 1 1 1 1"},
			{3, Drop{Until: 5}, "1 1 1 - -"},
			{2, skipDrop(3, 0), "entries from 4 on can be dropped"},
			{4, skipDrop(5, 0), "entry 5 is already part of a snapshot"},
			{5, skipDrop(5, 0), "--until=4 goes back to an older snapshot; entries from 7 on can be dropped"},
			{5, Drop{Until: 4}, "1 1 - - -"},
			{5, Drop{UntilTime: timeOfEntry(5)}, "the log begins at"},
		} {
			dir := write(tt.trimTo)
			_, err := recoverDir(t, dir, "n1", tt.drop, true)
			got := fmt.Sprint(err)
			if err == nil {
				got = valuesIn(t, dir, "a", "b", "c", "d", "e")
			}
			if !strings.Contains(got, tt.want) {
				t.Errorf("log from %d, %+v: got %q, want %q", tt.trimTo+1, tt.drop, got, tt.want)
			}
		}
	})
}

// Skipping "SET a 1" makes the later RENAME of a fail. It also changes the version of the key w, so
// the transaction that watches w fails. Both are reported as lost. The first RENAME is not
// reported, because it failed originally too.
func TestRecoveryReportsCommandsThatDependOnSkippedOnes(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newLogWriter(t, logstore.Bolt)
		w.writeEach("RENAME before x", "SET a 1", "RENAME a b", "SET w 1") // 2 to 5
		txn := w.newGroup()
		txn.Cmds = []engine.Command{{Proto: 2, Txn: &engine.Txn{
			Watch: []engine.Watch{{Key: []byte("w"), Version: w.data.Version(0, []byte("w"))}},
			Cmds:  []engine.Command{command("SET", "w", "two\nlines")},
		}}}
		w.writeEntry(txn) // 6
		got, err := recoverDir(t, w.close(), "n1", skipDrop(3, 0), true)
		want := []string{"3:1 SET", "4:1 RENAME error ERR", "6:1 MULTI a watched key has another version"}
		if err != nil || !slices.Equal(got.Lost, want) {
			t.Fatalf("lost %q, %v", got.Lost, err)
		}
		file, err := os.ReadFile(filepath.Join(got.Saved, LostFile))
		commands := slices.DeleteFunc(strings.Split(string(file), "\n"), func(line string) bool { return strings.HasPrefix(line, "#") })
		if err != nil || strings.Join(commands, "|") != `SET a 1|RENAME a b|MULTI|SET w "two\x0alines"|EXEC|` {
			t.Errorf("%s, %v", file, err)
		}
	})
}

func TestRecoverySkipsEntryThatCannotBeDecoded(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newLogWriter(t, logstore.Bolt)
		w.append(raft.LogCommand, []byte{1, 99}) // not a valid entry
		w.writeEach("SET a 1")
		dir := w.close()
		if _, err := recoverDir(t, dir, "n1", Drop{}, true); !errors.Is(err, fsm.ErrFormat) || !strings.Contains(err.Error(), "--skip=2") {
			t.Errorf("without --skip: %v", err)
		}
		if got, err := recoverDir(t, dir, "n1", skipDrop(2, 0), true); err != nil || got.Keys != 1 || len(got.Lost) != 1 {
			t.Errorf("%+v, %v", got, err)
		}
	})
}

// The process exits after each step of Commit in turn. Either nothing has changed or the node
// refuses to start, and the same command completes the recovery.
func TestInterruptedRecovery(t *testing.T) {
	if testing.Short() {
		t.Skip("reads many files, which is slow")
	}
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		steps := len((&Recovery{}).commitSteps())
		for done := 1; done < steps; done++ {
			w := newLogWriter(t, recoveryStore(done, steps))
			writeMistake(w)
			dir := w.close()
			r, err := OpenRecovery(dir, "n1", slog.New(slog.DiscardHandler))
			w.check(err)
			_, err = r.Plan(skipDrop(4, 3))
			w.check(err)
			_, err = r.Replay(t.Context(), nil)
			w.check(err)
			for _, step := range r.commitSteps()[:done] {
				w.check(step())
			}
			w.check(r.Close())

			report, err := logstore.Check(dir)
			w.check(err)
			unchanged := report.Cluster == "old" && report.Last == 7 && len(report.Snapshots) == 0
			if err := CheckRecovered(dir); !unchanged && !errors.Is(err, ErrRecoveryInterrupted) {
				t.Errorf("after %d steps the node would start: %v", done, err)
			}
			got, err := recoverDir(t, dir, "n1", skipDrop(4, 3), true)
			w.check(errors.Join(err, CheckRecovered(dir)))
			if values := valuesIn(t, dir, "a", "b", "c", "n"); values != "1 1 1 3" {
				t.Errorf("after %d steps: %s", done, values)
			}
			if report, err := logstore.Check(dir); err != nil || report.Last != 0 || report.Cluster == "old" {
				t.Errorf("after %d steps: %+v, %v", done, report, err)
			}
			if old, err := logstore.Check(got.Saved); err != nil || old.Last != 7 || old.Cluster != "old" {
				t.Errorf("after %d steps the copy is %+v, %v", done, old, err)
			}
		}
	})
}

func TestNodeRefusesInterruptedRecovery(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 1, nil)
		nd := c.form()
		if err := errors.Join(nd.replica().store.SetFact(recoveryFact, pendingRecovery{Index: 9}), nd.shutdown()); err != nil {
			t.Fatal(err)
		}
		nd.start()
		if err := nd.awaitExit(); !errors.Is(err, ErrRecoveryInterrupted) {
			t.Error(err)
		}
	})
}

// entryWith waits for a log entry that contains text, and returns the first one.
func (nd *node) entryWith(text string) (l raft.Log) {
	logs := nd.replica().store.Logs
	testkit.Eventually(nd.c.t, "an entry with "+text, func() bool {
		for index := uint64(1); logs.GetLog(index, &l) == nil; index++ {
			if bytes.Contains(l.Data, []byte(text)) {
				return true
			}
		}
		return false
	})
	return l
}

// A node is recovered to a point in the log at which its name still belonged to an earlier data
// directory. It becomes the leader, and an empty node receives the data without the dropped
// entries.
func TestRecoveryGoesBackBeforeTheNodeJoined(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 3, nil)
		leader := c.form()
		leader.mustDo("SET", "kept", "1")
		until := leader.entryWith("kept").Index + 1
		leader.mustDo("FLUSHALL")
		survivor, empty := c.others(leader)[0], c.others(leader)[1]
		if err := errors.Join(survivor.shutdown(), os.RemoveAll(survivor.config().Dir)); err != nil {
			t.Fatal(err)
		}
		survivor.start()
		testkit.Eventually(t, "the replaced node to vote", func() bool { return survivor.replica().Status().Voter && survivor.replica().Status().Ready })
		survivor.mustDo("SET", "dropped", "1")
		testkit.Eventually(t, "the write to arrive", func() bool { return countKeys(survivor.replica().Engine()) == 1 })
		c.stopAll()
		if _, err := recoverDir(t, survivor.config().Dir, survivor.name, Drop{Until: until}, true); err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(empty.config().Dir); err != nil {
			t.Fatal(err)
		}
		survivor.start()
		empty.start()
		testkit.Eventually(t, "two voters with the same data", func() bool {
			status := empty.replica().Status()
			return status.Voters == 2 && status.Ready && empty.replica().Engine().Digest() == survivor.replica().Engine().Digest()
		})
		if got := empty.mustDo("KEYS", "*"); got != "*1\r\n$4\r\nkept" {
			t.Errorf("keys %q", got)
		}
	})
}

// The SETRANGE in entry 2 uses so much of the budget that the INCR after it is postponed, and is
// proposed again as entry 3. Without the SETRANGE, the INCR would run in both entries. Recovery
// must therefore refuse to skip the SETRANGE alone, but may skip the complete entry.
func TestRecoveryDoesNotRunPostponedCommandsTwice(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		w := newLogWriter(t, logstore.Bolt)
		entry := func(lines ...string) {
			g := w.newGroup(lines...)
			stamp := engine.Stamp{UnixMilli: timeOfEntry(w.last + 1).UnixMilli(), Level: engine.BudgetLevel, Budget: engine.Budget{Steps: 1e6, Bytes: 1 << 20}}
			data := fsm.AppendGroup(fsm.AppendBatch(nil, stamp, 1), g.Origin, len(g.Cmds))
			for i := range g.Cmds {
				data = fsm.AppendCommand(data, &g.Cmds[i])
			}
			w.append(raft.LogCommand, data)
		}
		entry("SETRANGE mistake 500000 x", "INCR n")
		entry("INCR n")
		dir := w.close()
		if _, err := recoverDir(t, dir, "n1", skipDrop(2, 1), true); err == nil || !strings.Contains(err.Error(), "--skip=2") {
			t.Fatalf("skipping the command alone: %v", err)
		}
		if _, err := recoverDir(t, dir, "n1", skipDrop(2, 0), true); err != nil {
			t.Fatal(err)
		}
		if got := valuesIn(t, dir, "mistake", "n"); got != "- 1" {
			t.Errorf("values %s", got)
		}
	})
}
