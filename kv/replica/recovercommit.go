package replica

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/logstore"
)

// This file is the last step of a Recovery (the command pingd recover). Recovery.Replay has built
// the data in memory, and Commit stores it as the only snapshot of a new cluster of one.

// ErrRecoveryInterrupted means that a Recovery has begun to change the data directory and has not
// finished.
var ErrRecoveryInterrupted = errors.New("pingd recover was interrupted")

// recoveryFact holds a pendingRecovery while Commit changes the data directory.
const recoveryFact = "recovery"

// pendingRecovery is the durable state of a Commit. A node does not start while there is one:
// it might have the new cluster ID with the old data and the old members.
type pendingRecovery struct {
	Index uint64 `json:"index,omitempty"` // index of the new snapshot; 0 if no Commit is pending
	Saved string `json:"saved,omitempty"` // name of the copy of the old files; empty if nothing is dropped
}

// checkRecovered returns ErrRecoveryInterrupted if a Commit is pending in dir.
func checkRecovered(store *logstore.Store, dir string) error {
	var pending pendingRecovery
	if _, err := store.Fact(recoveryFact, &pending); err != nil {
		return err
	}
	return pending.err(dir)
}

// CheckRecovered returns ErrRecoveryInterrupted if the node with data directory dir would
// refuse to start for that reason.
func CheckRecovered(dir string) error {
	var pending pendingRecovery
	if _, err := logstore.ReadFact(dir, recoveryFact, &pending); err != nil {
		return err
	}
	return pending.err(dir)
}

func (p pendingRecovery) err(dir string) error {
	if p.Index == 0 {
		return nil
	}
	return fmt.Errorf("%w in %s\nhint: run the same pingd recover command again", ErrRecoveryInterrupted, dir)
}

// Decided reports whether an interrupted Commit has already stored its snapshot. The only step left
// is then Finish.
//
// r.Index is the highest index that OpenRecovery found in the log or in a snapshot. Commit gives
// its snapshot the next index, and records that in pending.Index. When the directory is opened
// again, the two are therefore equal only if the snapshot was stored.
func (r *Recovery) Decided() bool {
	return r.pending.Index == r.Index && len(r.snapshots) > 0 && r.snapshots[0].Index == r.Index
}

// Saved returns the directory with the copy of the old files; empty if there is none.
func (r *Recovery) Saved() string {
	if r.pending.Saved == "" {
		return ""
	}
	return filepath.Join(r.dir, r.pending.Saved)
}

// Commit replaces the log and the snapshots by the result of Replay, in a new cluster. If any log
// entries are dropped, it first copies the old files to the directory that Saved returns.
//
// After an interruption, the caller opens the directory again. If Decided is true it calls Finish,
// and otherwise it repeats Plan, Replay and Commit.
func (r *Recovery) Commit() error {
	for _, step := range r.commitSteps() {
		if err := step(); err != nil {
			return fmt.Errorf("recover %q: %w", r.dir, err)
		}
	}
	return nil
}

// commitSteps returns the steps of Commit. The process may end between any two of them.
func (r *Recovery) commitSteps() []func() error {
	return []func() error{r.saveOldFiles, r.markPending, r.renameCluster, r.writeSnapshot, r.removeLog, r.clearPending}
}

// Finish completes a Commit that is Decided.
func (r *Recovery) Finish() error {
	if err := r.removeLog(); err != nil {
		return fmt.Errorf("recover %q: %w", r.dir, err)
	}
	return r.clearPending()
}

// markPending records that a Commit has begun, which keeps the node from starting.
func (r *Recovery) markPending() error {
	// The snapshot takes an index of its own. So it is newer than every old snapshot, and
	// no old snapshot can stand in for it if it is damaged.
	r.pending.Index = r.Index + 1
	return r.store.SetFact(recoveryFact, r.pending)
}

// renameCluster gives the cluster a new random ID. It precedes writeSnapshot, so that the new data
// never has the old cluster's ID.
func (r *Recovery) renameCluster() error {
	return r.store.SetFact("cluster", map[string]string{"id": rand.Text()})
}

// writeSnapshot stores the replayed data with this node as the only member.
func (r *Recovery) writeSnapshot() error {
	index := r.pending.Index
	alone := raft.Configuration{Servers: []raft.Server{{ID: r.self.ID, Address: r.self.Address}}}
	r.state.KeepOnly(string(r.self.ID))
	r.state.StoreConfiguration(index, alone)
	snapshot, err := r.state.Snapshot()
	if err != nil {
		return fmt.Errorf("take snapshot: %w", err)
	}
	defer snapshot.Release()
	_, trans := raft.NewInmemTransport(r.self.Address) // only encodes the address
	defer trans.Close()
	sink, err := r.store.Snapshots.Create(raft.SnapshotVersionMax, index, r.Term, alone, index, trans)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", err)
	}
	return snapshot.Persist(sink)
}

func (r *Recovery) removeLog() error {
	logs := r.store.Logs.LogStore // store.Logs hides a log that ends before the newest snapshot
	first, err1 := logs.FirstIndex()
	last, err2 := logs.LastIndex()
	if err := errors.Join(err1, err2); err != nil || last == 0 {
		return err
	}
	return logs.DeleteRange(first, last)
}

// clearPending lets the node start again. It also removes the marker files, which record the entry
// of the old log that a process was applying when it died.
func (r *Recovery) clearPending() error {
	for _, name := range []string{NodeMarkerFile, RecoverMarkerFile} {
		_ = os.Remove(filepath.Join(r.dir, name)) // a leftover names an entry that is gone, and is ignored
	}
	return r.store.SetFact(recoveryFact, pendingRecovery{})
}
