package replica

import (
	"log/slog"
	"testing"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/engine/mvcc"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/logstore"
)

func etcdPutOp(key, value string) mvcc.Op {
	return mvcc.Op{Put: &mvcc.Put{Key: []byte(key), Value: []byte(value)}}
}

// writeEtcd writes one entry with an etcd request.
func (w *logWriter) writeEtcd(req *mvcc.Request) {
	cmd := engine.EtcdCommand(req)
	data := fsm.AppendBatch(nil, engine.Stamp{UnixMilli: timeOfEntry(w.last + 1).UnixMilli(), Level: fsm.EtcdLevel}, 1)
	w.append(raft.LogCommand, fsm.AppendCommand(fsm.AppendGroup(data, w.newGroup().Origin, 1), &cmd))
}

// recoveredState returns the state in the snapshot that a recovery has left in dir.
func recoveredState(t *testing.T, dir string) (view *mvcc.View, level uint8) {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	r, err := OpenRecovery(dir, "n1", log)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	data := engine.New(engine.Options{})
	state := fsm.New(fsm.Config{Engine: data, Logger: log, OnChange: func() {}})
	r.base = r.snapshots[0]
	if _, err := r.restoreBase(state); err != nil {
		t.Fatal(err)
	}
	return data.Etcd(), state.Level()
}

// A recovered cluster uses no revision again, and watchers have to read the keys again.
func TestRecoveryRaisesEtcdRevision(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		drop Drop
		keys int64
	}{
		"nothing dropped":   {Drop{}, 2},
		"one put dropped":   {skipDrop(3, 0), 1},
		"every put dropped": {Drop{Until: 3}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				w := newLogWriter(t, logstore.Bolt)
				w.writeEach("SET a 1")                              // 2
				w.writeEtcd(&mvcc.Request{Op: etcdPutOp("a", "1")}) // 3
				w.writeEtcd(&mvcc.Request{Op: etcdPutOp("b", "1")}) // 4
				seen := w.data.Etcd().Revision()
				dir := w.close()
				if _, err := recoverDir(t, dir, "n1", tt.drop, true /* commit */); err != nil {
					t.Fatal(err)
				}
				view, level := recoveredState(t, dir)
				if view.Compacted() <= seen+1 || view.Stats().Keys != tt.keys || level != fsm.EtcdLevel {
					t.Errorf("%+v at level %d, after revision %d", view.Stats(), level, seen)
				}
			})
		})
	}
}

func TestRecoveryWithoutEtcdKeepsItsLevel(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newLogWriter(t, logstore.Bolt)
		writeMistake(w)
		dir := w.close()
		if _, err := recoverDir(t, dir, "n1", skipDrop(4, 3), true /* commit */); err != nil {
			t.Fatal(err)
		}
		if view, level := recoveredState(t, dir); view.Revision() != 1 || level >= fsm.EtcdLevel {
			t.Errorf("revision %d at level %d", view.Revision(), level)
		}
	})
}

// Without the first put, the second has another revision, and a transaction that expects the old
// revision fails.
func TestRecoveryReportsFailingEtcdTransaction(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		w := newLogWriter(t, logstore.Bolt)
		w.writeEtcd(&mvcc.Request{Op: etcdPutOp("a", "1")}) // 2
		w.writeEtcd(&mvcc.Request{Op: etcdPutOp("b", "1")}) // 3
		guard := mvcc.Compare{KeyRange: mvcc.KeyRange{Key: []byte("b")}, Target: mvcc.CompareModRevision, Number: w.data.Etcd().Revision()}
		w.writeEtcd(&mvcc.Request{Op: mvcc.Op{Txn: &mvcc.Txn{Compare: []mvcc.Compare{guard}, Success: []mvcc.Op{etcdPutOp("b", "2")}}}}) // 4
		r, err := OpenRecovery(w.close(), "n1", slog.New(slog.DiscardHandler))
		w.check(err)
		defer r.Close()
		_, err = r.Plan(skipDrop(2, 0))
		w.check(err)
		_, err = r.Replay(t.Context(), nil)
		w.check(err)
		if len(r.failing) != 1 || r.failing[CommandRef{Index: 4, Number: 1}] != "a comparison does not hold" {
			t.Errorf("failing commands: %v", r.failing)
		}
	})
}
