package replica

import (
	"slices"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

// logStall tracks periods in which full disks keep the cluster from writing its log.
//
// Backends register with the proxies through keys that expire unless they are renewed; such a key
// is a lease. No backend can renew its lease during a stall. If the first entry after the stall
// moved log time to the present, all leases would expire at once, and the proxies would have no
// backends until the next renewals. So every node notes a stall, and the node that is the leader
// when the stall ends first commits an entry that extends all leases. That entry carries the old
// log time and ordinary commands, so nodes of every version apply it alike.
type logStall struct {
	commitStuck     atomic.Bool // entries have waited for stallAfter while disks are nearly full
	extensionNeeded atomic.Bool // there was a stall, and leases have not been extended since

	// Used only by watchDisk.
	commit      uint64    // the commit index at the previous check
	stuckSince  time.Time // when entries were first seen waiting at that index; zero if none wait
	lastApplied uint64

	// Used only by applyEntry.
	extensions uint64 // number of extension entries of this process
	wasSlow    bool   // the previous entry took stallAfter or longer
}

const (
	// stallAfter is how long an entry must wait before full disks are taken to be the cause.
	stallAfter = 2 * time.Second
	// extensionsPerEntry keeps the entries that extend leases well below proposer.EntryTarget.
	extensionsPerEntry = 4096
)

// logStalled reports whether this node knows that the log cannot be written now.
func (r *Replica) logStalled() bool { return r.space.blocksLog() || r.stall.commitStuck.Load() }

// watchStall updates r.stall. watchDisk calls it after updateDiskRefusal.
func (r *Replica) watchStall(now time.Time) {
	node := r.raftNode()
	if node == nil {
		return
	}
	s := &r.stall
	disksLow := r.diskRefusal.Load() != nil
	commit := r.commitIndex()
	switch waiting := disksLow && node.LastIndex() > commit; {
	case !waiting:
		s.stuckSince = time.Time{}
	case commit != s.commit || s.stuckSince.IsZero():
		s.stuckSince = now
	}
	s.commit = commit
	s.commitStuck.Store(!s.stuckSince.IsZero() && now.Sub(s.stuckSince) >= stallAfter)

	applied, _ := r.fsm.Applied()
	advanced := applied != s.lastApplied
	s.lastApplied = applied
	follows := !r.route().Self
	switch {
	case r.logStalled():
		s.extensionNeeded.Store(true)
	case follows && advanced: // the leader is writing again, so it has extended the leases
		s.extensionNeeded.Store(false)
	case follows && disksLow && r.engine.Overdue(r.now().UnixMilli()) > fullDiskGrace: // the leader cannot write
		s.extensionNeeded.Store(true)
	}
}

// applyEntry commits one entry of the proposer. After a stall it extends the leases first.
func (r *Replica) applyEntry(data []byte) (any, error) {
	// The flag is cleared beforehand because the extension may itself wait for disk space.
	if r.stall.extensionNeeded.Load() && r.stall.extensionNeeded.Swap(false) {
		if err := r.extendLeases(); err != nil {
			r.stall.extensionNeeded.Store(true)
			return nil, err
		}
	}
	began := time.Now()
	response, err := r.commitEntry(data)
	slow := time.Since(began) >= stallAfter
	if slow && !r.stall.wasSlow && err == nil {
		r.extendEtcdLeases()
	}
	r.stall.wasSlow = slow
	return response, err
}

// extendEtcdLeases follows an entry that has held up the log, for example because the disks of the
// followers hung. The term has not changed, but no etcd lease could be renewed, and a renewal in that
// entry counts from before the delay. So if a lease is about to end, all get their full TTL again.
//
// Only the first of several slow entries has this effect, or no lease would ever end on slow disks.
func (r *Replica) extendEtcdLeases() {
	now := r.now()
	deadline, ok := r.engine.Etcd().NextDeadline()
	if !ok || deadline > now.Add(stallAfter).UnixMilli() || r.logStalled() {
		return
	}
	stamp := engine.Stamp{UnixMilli: r.engine.Now()}
	// An error means that the term is over, and the next term extends the leases.
	if r.commitExtensions(stamp, []engine.Command{engine.ExtendCommand(now.UnixMilli())}) == nil {
		r.log.Info("the log was held up: extended the etcd leases so that they can be renewed")
	}
}

// extendLeases commits the entries that extend all leases, without advancing log time.
func (r *Replica) extendLeases() error {
	// The lowest log format version, which every node can apply.
	stamp := engine.Stamp{UnixMilli: r.engine.Now(), Level: 1}
	if r.isNewTerm() { // the engine may lack entries of earlier terms
		if _, err := r.commitEntry(fsm.AppendBatch(nil, stamp, 0 /* groups */)); err != nil {
			return err
		}
		stamp.UnixMilli = r.engine.Now()
	}
	cmds := r.engine.LeaseExtensions(r.now().UnixMilli())
	if err := r.commitExtensions(stamp, cmds); err != nil {
		return err
	}
	if len(cmds) > 0 {
		r.log.Info("the log can be written again: extended registrations so that they can be renewed", "keys", len(cmds))
	}
	return nil
}

// commitExtensions commits cmds with the log time of stamp, outside the proposer's queue.
func (r *Replica) commitExtensions(stamp engine.Stamp, cmds []engine.Command) error {
	for part := range slices.Chunk(cmds, extensionsPerEntry) {
		// The state machine detects repeated groups by incarnation and number. The proposer numbers
		// the groups of r.incarnation, so these groups use its complement and their own numbers.
		r.stall.extensions++
		origin := fsm.Origin{Node: r.cfg.Name, Incarnation: ^r.incarnation, Number: r.stall.extensions, Oldest: r.stall.extensions}
		stamp.Level = engine.LevelOf(part) // higher only if the log already has etcd leases
		data := fsm.AppendGroup(fsm.AppendBatch(nil, stamp, 1 /* groups */), origin, len(part))
		for i := range part {
			data = fsm.AppendCommand(data, &part[i])
		}
		if _, err := r.commitEntry(data); err != nil {
			return err
		}
	}
	return nil
}
