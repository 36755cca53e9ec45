package replica

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/logstore"
)

// ErrNotMember means that the cluster in the data directory has no member with the given name.
var ErrNotMember = errors.New("no member of the cluster has that name")

// Survivor describes the data directory of a stopped node.
type Survivor struct {
	Cluster  string    // ID of its cluster
	Index    uint64    // index of the last entry
	Term     uint64    // term of the last entry
	Written  time.Time // when the last command was written; zero if unknown
	Oldest   time.Time // when the first command in the log was written; zero if unknown
	Members  []string  // names of the members in the last configuration
	Suspects []Suspect // entries in which the node or an earlier Recovery has exited
}

// Recovery makes a stopped node a new cluster of one. It is for a cluster that has lost its
// majority for good, or whose log has an entry that must not be applied.
//
// The log is never edited, because other nodes have the same entries under the same index
// and term, and Raft would take the two logs for equal. Instead a Recovery replays the log
// without the dropped commands, stores the result as a snapshot, and removes the log. The
// cluster gets a new ID, so nodes of the old cluster cannot connect and bring an entry back.
// They join with empty directories and receive the snapshot.
//
// The data may include entries that were never acknowledged, and lacks the entries that only other
// nodes have.
//
// The steps are OpenRecovery, Plan, Replay, Commit and Close. Only Commit changes the data.
type Recovery struct {
	Survivor

	dir   string
	log   *slog.Logger
	store *logstore.Store

	// Set by OpenRecovery.
	self        raft.Server
	snapshots   []*raft.SnapshotMeta // newest first
	first, last uint64               // entries in the log; first > last if it is empty
	pending     pendingRecovery      // left by an interrupted Commit; zero if there is none

	// Set by Plan.
	drop       Drop               // with a time resolved to an index
	base       *raft.SnapshotMeta // the snapshot that the replay starts from; nil starts with no data
	duplicates map[groupRef]bool  // groups that an earlier entry holds too

	// Set by Replay.
	state            *fsm.FSM
	data             *engine.Engine
	skipped          bool                  // a command has been skipped
	appliedAfterSkip int                   // commands that were applied after a skipped one
	failing          map[CommandRef]string // why commands after a skipped one fail
}

// OpenRecovery locks and reads the data directory of the stopped node with that name.
//
// Errors: ErrNotMember, ErrInUse, ErrDamaged and others of the data directory.
func OpenRecovery(dir, name string, log *slog.Logger) (*Recovery, error) {
	found, err := logstore.Check(dir)
	if err != nil {
		return nil, err
	}
	store, err := logstore.Open(dir, found.Kind, newRaftLogger(log))
	if err != nil {
		return nil, err
	}
	r := &Recovery{Survivor: Survivor{Cluster: found.Cluster}, dir: dir, log: log, store: store}
	if err := r.readDirectory(name); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	r.Suspects = findSuspects(store, dir)
	return r, nil
}

// Close unlocks the data directory.
func (r *Recovery) Close() error { return r.store.Close() }

// readDirectory finds the last entry, the last configuration, and the named member in that
// configuration.
func (r *Recovery) readDirectory(name string) (err error) {
	if _, err := r.store.Fact(recoveryFact, &r.pending); err != nil {
		return err
	}
	if r.snapshots, err = r.store.Snapshots.List(); err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	var members raft.Configuration
	if len(r.snapshots) > 0 {
		newest := r.snapshots[0]
		members, r.Index, r.Term = newest.Configuration, newest.Index, newest.Term
	}
	first, err1 := r.store.Logs.FirstIndex()
	last, err2 := r.store.Logs.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	r.first, r.last = max(first, 1), last
	err = r.eachEntry(r.first, func(l *raft.Log, e *fsm.Entry) error {
		if e != nil {
			r.Written = time.UnixMilli(e.Stamp.UnixMilli)
			r.Oldest = cmp.Or(r.Oldest, r.Written)
		}
		if l.Index <= r.Index {
			return nil
		}
		r.Index, r.Term = l.Index, l.Term
		if l.Type == raft.LogConfiguration {
			members = raft.DecodeConfiguration(l.Data)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, member := range members.Servers {
		r.Members = append(r.Members, string(member.ID))
	}
	i := slices.Index(r.Members, name)
	if i < 0 {
		return fmt.Errorf("%w: %q is not one of %q\nhint: --name must be the name of the node that this directory belongs to", ErrNotMember, name, r.Members)
	}
	r.self = members.Servers[i]
	return nil
}

// eachEntry calls visit for each entry of the log from index from on, until visit returns an
// error. e is nil for Raft's own entries and for entries that cannot be decoded, and is valid
// only during the call.
func (r *Recovery) eachEntry(from uint64, visit func(l *raft.Log, e *fsm.Entry) error) error {
	var dec fsm.Decoder
	for index := max(from, r.first); index <= r.last; index++ {
		l, err := r.readEntry(index)
		if err != nil {
			return err
		}
		var decoded *fsm.Entry
		if l.Type == raft.LogCommand {
			if e, err := dec.Entry(l.Data); err == nil {
				decoded = &e
			}
		}
		if err := visit(l, decoded); err != nil {
			return err
		}
	}
	return nil
}

func (r *Recovery) readEntry(index uint64) (*raft.Log, error) {
	l := new(raft.Log)
	if err := r.store.Logs.GetLog(index, l); err != nil {
		return nil, fmt.Errorf("read log entry %d: %w", index, err)
	}
	return l, nil
}
