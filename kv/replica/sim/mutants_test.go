package sim

import (
	"slices"
	"testing"
)

// mutant is a version of pingd that breaks one rule. Its name describes the bug. Each of its edits
// lists a source file, a text that occurs once in that file, and the text that replaces it.
// Replacements such as 0*term keep a variable in use, so that the mutant still compiles.
type mutant struct {
	name  string
	edits []edit
}

// mutants are the bugs that the tests have to find. Each was once a bug of pingd or of another
// store, or is a change that might be mistaken for an improvement.
var mutants = []mutant{
	{"reads need no entry of the leader's own term", []edit{
		{"kv/replica/route.go", "return term != r.raftNode().CurrentTerm()", "return term > r.raftNode().CurrentTerm()"},
		{"kv/replica/reads.go", "r.fsm.Wait(wait, index, term)", "r.fsm.Wait(wait, index, min(term, 0))"},
	}},
	{"reads trust raft.VerifyLeader", []edit{
		{
			"kv/replica/reads.go", "index, term, err := r.readIndex.get(ctx)",
			"node := r.raftNode()\n	if node == nil {\n		return nil, errNotLeader\n	}\n	err = node.VerifyLeader().Error()\n	index, term := node.CommitIndex(), node.CurrentTerm()",
		},
	}},
	{"reads trust that this node leads", []edit{
		{"kv/replica/readindex.go", "needed > 0 && !r.pollVoters(s.others, s.term, needed)", "needed > 9 && !r.pollVoters(s.others, s.term, needed)"},
	}},
	{"peers confirm any term", []edit{
		{"kv/replica/reads.go", "n <= 0 || node == nil || node.CurrentTerm() != term", "n <= 0 || node == nil || term == 0"},
	}},
	{"reads do not wait for committed entries", []edit{
		{"kv/replica/reads.go", "r.fsm.Wait(wait, index, term)", "r.fsm.Wait(wait, index-index, term)"},
	}},
	{"the lease outlives the election timeout", []edit{
		{"kv/replica/config.go", "return c.ElectionTimeout * 3 / 4", "return c.ElectionTimeout * 6"},
	}},
	{"the lease survives a leadership transfer", []edit{
		{"kv/replica/lease.go", "r.heartbeats.leaseEndedTerm = max(r.heartbeats.leaseEndedTerm, term)", "r.heartbeats.leaseEndedTerm = max(r.heartbeats.leaseEndedTerm, 0*term)"},
	}},
	{"reads let keys expire by the clock", []edit{
		{"kv/replica/reads.go", "r.engine.ReadSettled(now.UnixMilli(), cmds, out)", "r.engine.Read(now.UnixMilli(), cmds, out)"},
	}},
	{"log time goes back", []edit{
		{"kv/engine/engine.go", "e.store.Now = max(e.store.Now, stamp.UnixMilli)", "e.store.Now = stamp.UnixMilli"},
		{"kv/replica/proposer/leader.go", "max(pr.cfg.Now().UnixMilli(), pr.lastStamp, pr.cfg.Engine.Now())", "pr.cfg.Now().UnixMilli()"},
	}},
	{"READONLY reads have no bound", []edit{
		{"kv/replica/reads.go", "if !ok || age > r.cfg.StaleBound {", "if !ok && age > r.cfg.StaleBound {"},
	}},
	{"a new leader's commit index counts as the newest", []edit{
		{"kv/replica/status.go", "appliedTerm == s.Term", "appliedTerm <= s.Term"},
	}},
	{"heartbeats take Raft's fast path", []edit{
		{"kv/replica/transport/raft.go", "func (t *RaftTransport) SetHeartbeatHandler(func(raft.RPC)) {}", "func (t *RaftTransport) SetHeartbeatHandler(f func(raft.RPC)) { t.Network.SetHeartbeatHandler(f) }"},
	}},
	{"the log is not synced before it counts", []edit{
		{
			"kv/replica/logstore/log.go", `err := l.monitor.track("write log", logWrite, func() error { return l.appendContiguous(entries) })`,
			"var err error\n	go func() { _ = l.LogStore.StoreLogs(entries) }()",
		},
	}},
	{"votes are not stored", []edit{
		{
			"kv/replica/logstore/stable.go", `	return s.monitor.track("write term and vote", kind,`,
			"	if len(key) > 8 && string(key[:8]) == \"LastVote\" {\n		return nil\n	}\n	return s.monitor.track(\"write term and vote\", kind,",
		},
	}},
	{"unsynced data of a killed process counts", []edit{
		{"kv/replica/logstore/segments.go", "!f.rewritten[name] {", "f.rewritten[name] {"},
	}},
	{"a segment that was sealed in a crash has no successor", []edit{
		{"kv/replica/logstore/segments.go", "wal.WithMetaStore(sealRepairer{meta, f})", "wal.WithMetaStore(meta)"},
	}},
	{"a snapshot empties the log", []edit{
		{"kv/replica/logstore/install.go", "if l.Contains(index, term) {", "if l.Contains(index, 0*term) {"},
	}},
	{"an older snapshot replaces newer data", []edit{
		{"kv/replica/fsm/snapshot.go", "header.Index < applied {", "header.Index < applied*0 {"},
	}},
	{"a full disk refuses changes of members", []edit{
		{"kv/replica/logstore/log.go", "!l.truncated.Load() && !changesMembers(entries)", "!l.truncated.Load() && changesMembers != nil"},
	}},
	{"snapshots contain no sessions", []edit{
		{"kv/replica/fsm/snapshot.go", "Sessions: f.sessions.save()", "Sessions: f.sessions.save()[:0]"},
	}},
	{"a frame that is sent again is applied again", []edit{
		{"kv/replica/fsm/fsm.go", "known := s.outcome(g.Origin.Number); known {", "known := s.outcome(g.Origin.Number); known && f.broken {"},
	}},
	{"sessions of removed nodes are dropped at once", []edit{
		{"kv/replica/fsm/fsm.go", "	f.removed[name] = now\n", "	f.removed[name] = now\n	delete(f.sessions, name)\n"},
	}},
	{"lost leadership counts as not applied", []edit{
		{"kv/replica/proposer/leader.go", "notApplied := errors.Is(err, raft.ErrNotLeader)", "notApplied := err != nil || errors.Is(err, raft.ErrNotLeader)"},
	}},
	{"a frame without a response counts as not applied", []edit{
		{"kv/replica/proposer/proposer.go", "		// The frame was sent, but there is no usable response. Its number makes a retry safe.\n		f.maybeApplied = true\n", ""},
	}},
	{"ONCE remembers nothing", []edit{
		{"kv/engine/once.go", "c.Store.PutToken(token, due, c.Out[mark:])", "c.Store.PutToken(token, min(c.Now, due), c.Out[mark:])"},
	}},
	{"a waiting command whose answer was lost forgets its token", []edit{
		{"kv/blocking/follower.go", "		m.resolveUnknownOutcome(w)\n", "		w.pop.once, w.pop.token = nil, noToken\n		m.keepWaiting(w)\n		m.sendToLeaderLater()\n"},
	}},
	{"EXEC ignores watched keys", []edit{
		{"kv/engine/execute.go", "c.Version(w.DB, w.Key) != w.Version {", "c.Version(w.DB, w.Key) < 0*w.Version {"},
	}},
	{"a watched key that was created and deleted counts as absent", []edit{
		{"kv/engine/keyspace/removals.go", "slot.version = version", "slot.version = 0 * version"},
	}},
	{"a new leader admits members before it has caught up", []edit{
		{"kv/replica/membership/admit.go", "if err := m.cfg.CatchUp(ctx); err != nil {", "if err := ctx.Err(); err != nil {"},
	}},
	{"an interrupted bootstrap counts as complete", []edit{
		{"kv/replica/startraft.go", "if err != nil || term != 1 {", "if err != nil || term != 0 {"},
	}},
	{"a node that was removed while it was down is not informed", []edit{
		{"kv/replica/membership/announce.go", "|| m.hasOldAddress() || lost {", "|| m.hasOldAddress() {"},
	}},
	{"a restored image of a disk votes", []edit{
		{"kv/replica/membership/clearance.go", "if q.Last < seen.Commit || q.Term < seen.Term {", "if q.Last < 0*seen.Commit {"},
	}},
	{"a copied directory counts as the original", []edit{
		{"kv/replica/copied.go", "r.store.DirIdentity == storedIdentity", "r.store.DirIdentity != storedIdentity"},
		{"kv/replica/membership/clearance.go", "st.Incarnation != q.Incarnation && st", "st.Incarnation == q.Incarnation && st"},
	}},
	{"a follower commits beyond the entries of the request", []edit{
		{"kv/replica/transport/commitindex.go", "min(req.LeaderCommitIndex, lastIndexOf(req))", "req.LeaderCommitIndex + 0"},
	}},
	{"a member of unknown version counts as older", []edit{
		{"kv/replica/level.go", "atMost: math.MaxUint8}", "atMost: math.MaxUint8 / 255}"},
	}},
	{"a blocked pipeline stays open", []edit{
		{"kv/replica/transport/pipeline.go", "	late := time.AfterFunc(pipelineWait, func() { _ = p.Close() })\n	defer late.Stop()\n", ""},
		{"kv/replica/transport/pipeline.go", "p.stop = context.AfterFunc(t.cfg.Ctx, func() { _ = p.shutdown() })", "p.stop = context.AfterFunc(context.Background(), func() {})"},
	}},
	{"a follower serves etcd reads below a revision that it has returned", []edit{
		{"kv/etcd/store/store.go", "view.Revision() >= floor &&", "view.Revision() >= 0*floor &&"},
	}},
	{"a node serves etcd reads while it replays its log", []edit{
		{"kv/etcd/store/start.go", "if s.serving.Load() {", "if s.serving.Load() || ctx != nil {"},
	}},
	{"a new term does not extend etcd leases", []edit{
		{"kv/replica/fsm/fsm.go", "e.Stamp.Term = l.Term", "e.Stamp.Term = 0"},
	}},
	{"linearizable etcd reads need no read index", []edit{
		{"kv/etcd/store/store.go", "if err := s.replica.CatchUp(ctx); err != nil {", "if err := ctx.Err(); err != nil {"},
	}},
	{"a follower does not wait for the entries up to its read index", []edit{
		{"kv/replica/catchup.go", "if r.fsm.Reached(point.index, point.term) {", "if r.fsm.Reached(0, point.term) {"},
	}},
	{"a read joins a round whose request is on its way", []edit{
		{"kv/replica/catchup.go", "		case err == nil:\n			r.finishWhenApplied(waiting, point)", "		case err == nil:\n			waiting = r.catchUps.takeNext(waiting)\n			r.finishWhenApplied(waiting, point)"},
	}},
	{"an uncertain etcd write is sent again", []edit{
		{"kv/etcd/store/errors.go", "		return fmt.Errorf(\"%w: %w\", ErrUncertain, ctx.Err())", "		return ErrNoLeader"},
		{"kv/etcd/store/errors.go", "		return ErrUncertain\n", "		return ErrNoLeader\n"},
	}},
}

// aheadMutants each break one of the rules that make it safe for a leader to send entries before it
// has synced them (see logstore.writeAhead). Scripted tests have to find them.
var aheadMutants = []mutant{
	{"entries are applied before they are on the leader's disk", []edit{
		{"kv/replica/fsm/aftersync.go", "a.await(index) != nil", "index == 0"},
	}},
	{"followers learn of a commit index beyond the leader's disk", []edit{
		{"kv/replica/transport/raft.go", "t.cfg.OnDisk(args.LeaderCommitIndex)", "max(args.LeaderCommitIndex, t.cfg.OnDisk(0))"},
	}},
	{"other nodes see a commit index beyond the leader's disk", []edit{
		{"kv/replica/members.go", "r.store.Logs.OnDisk(node.CommitIndex())", "node.CommitIndex()"},
	}},
	{"followers write ahead too", []edit{
		{"kv/replica/logstore/log.go", "l.SyncInBackground != nil && l.SyncInBackground()", "l.SyncInBackground != nil"},
	}},
	{"a node enters a term while its disk still writes", []edit{
		{"kv/replica/logstore/stable.go", "} else if err := s.awaitLogSynced(); err != nil {", "} else if err := error(nil); err != nil {"},
	}},
	{"a change of members is written ahead", []edit{
		{"kv/replica/logstore/log.go", "l.SyncInBackground() && !changesMembers(entries)", "l.SyncInBackground()"},
	}},
	{"the end is cut off while the disk still writes", []edit{
		{"kv/replica/logstore/log.go", "if err := l.ahead.waitAll(); err != nil {", "if err := l.Await(0); err != nil {"},
	}},
	{"a write is retried after it has failed", []edit{
		{"kv/replica/logstore/writeahead.go", "		if err != nil {\n			a.err = err\n		} else {", "		if err != nil {\n			a.err = nil\n		} else {"},
	}},
	{"entries are written after a failed write", []edit{
		{"kv/replica/logstore/writeahead.go", "		return a.err\n	}\n	if len(a.entries) == 0 {", "		a.err = nil\n	}\n	if len(a.entries) == 0 {"},
	}},
}

// TestMutantsApply checks that every mutant fits the code. If it fails, update the mutant so that it breaks
// the same rule in the new code.
func TestMutantsApply(t *testing.T) {
	if _, err := switchableSources(slices.Concat(mutants, aheadMutants)); err != nil {
		t.Error(err)
	}
}
