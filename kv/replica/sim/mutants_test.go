package sim

import (
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"
)

var (
	flagMutants = flag.String("sim.mutants", "", "build these mutants and count the seeds until each is found: names, or all")
	flagPatient = flag.Int("sim.patience", 3000, "seeds before a mutant counts as not found")
)

// mutant is a version of pingd that breaks one rule.
type mutant struct {
	name  string
	edits []edit
}

// mutants are the faults that the simulation has to find. Each was a bug of pingd or of
// another store, or looks like an improvement.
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
		{"kv/replica/readindex.go", "needed > 0 && !r.poll(s.others, s.term, needed)", "needed > 9 && !r.poll(s.others, s.term, needed)"},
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
		{"kv/replica/lease.go", "r.heartbeats.noLease = max(r.heartbeats.noLease, term)", "r.heartbeats.noLease = max(r.heartbeats.noLease, 0*term)"},
	}},
	{"reads let keys expire by the clock", []edit{
		{"kv/replica/reads.go", "r.engine.ReadSettled(now.UnixMilli(), cmds, out)", "r.engine.Read(now.UnixMilli(), cmds, out)"},
	}},
	{"log time goes back", []edit{
		{"kv/engine/engine.go", "e.store.Now = max(e.store.Now, stamp.UnixMilli)", "e.store.Now = stamp.UnixMilli"},
		{"kv/replica/proposer/lead.go", "max(pr.cfg.Now().UnixMilli(), pr.stamp, pr.cfg.Engine.Now())", "pr.cfg.Now().UnixMilli()"},
	}},
	{"READONLY reads have no bound", []edit{
		{"kv/replica/reads.go", "if !ok || age > r.cfg.StaleBound {", "if !ok && age > r.cfg.StaleBound {"},
	}},
	{"a new leader's commit index counts as the newest", []edit{
		{"kv/replica/status.go", "= of == s.Term, r.cfg.Name", "= of <= s.Term, r.cfg.Name"},
	}},
	{"heartbeats take Raft's fast path", []edit{
		{"kv/replica/transport/raft.go", "func (t *RaftTransport) SetHeartbeatHandler(func(raft.RPC)) {}", "func (t *RaftTransport) SetHeartbeatHandler(f func(raft.RPC)) { t.Network.SetHeartbeatHandler(f) }"},
	}},
	{"the log is not synced before it counts", []edit{
		{
			"kv/replica/logstore/log.go", `err := l.watch.do("write log", logWrite, func() error { return l.appendContiguous(entries) })`,
			"var err error\n	go func() { _ = l.LogStore.StoreLogs(entries) }()",
		},
	}},
	{"votes are not stored", []edit{
		{
			"kv/replica/logstore/watch.go", `	return s.watch.do("write term and vote", kind,`,
			"	if len(key) > 8 && string(key[:8]) == \"LastVote\" {\n		return nil\n	}\n	return s.watch.do(\"write term and vote\", kind,",
		},
	}},
	{"unsynced data of a killed process counts", []edit{
		{"kv/replica/logstore/segments.go", "!f.renewed[name] {", "f.renewed[name] {"},
	}},
	{"a segment that was sealed in a crash has no successor", []edit{
		{"kv/replica/logstore/segments.go", "wal.WithMetaStore(sealer{meta, f})", "wal.WithMetaStore(meta)"},
	}},
	{"a snapshot empties the log", []edit{
		{"kv/replica/logstore/install.go", "if l.Contains(index, term) {", "if l.Contains(index, 0*term) {"},
	}},
	{"an older snapshot replaces newer data", []edit{
		{"kv/replica/fsm/snapshot.go", "head.Index < applied {", "head.Index < applied*0 {"},
	}},
	{"a full disk refuses changes of members", []edit{
		{"kv/replica/logstore/log.go", "!l.cut.Load() && !changesMembers(entries)", "!l.cut.Load() && changesMembers != nil"},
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
		{"kv/replica/proposer/lead.go", "notApplied := errors.Is(err, raft.ErrNotLeader)", "notApplied := err != nil || errors.Is(err, raft.ErrNotLeader)"},
	}},
	{"a frame without an answer counts as not applied", []edit{
		{"kv/replica/proposer/proposer.go", "		// Sent, and without a usable answer: the number makes a retry safe.\n		f.maybeApplied = true\n", ""},
	}},
	{"ONCE remembers nothing", []edit{
		{"kv/engine/once.go", "c.Store.PutToken(token, due, c.Out[mark:])", "c.Store.PutToken(token, min(c.Now, due), c.Out[mark:])"},
	}},
	{"a waiting command whose answer was lost forgets its token", []edit{
		{"kv/server/atleader.go", "	case unknown:\n		ws.askAgain(w)\n", "	case unknown:\n		w.once, w.ownToken = nil, false\n		ws.waitOn(w)\n		ws.goLater()\n"},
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
		{"kv/replica/membership/clear.go", "if q.Last < seen.Commit || q.Term < seen.Term {", "if q.Last < 0*seen.Commit {"},
	}},
	{"a copied directory counts as the original", []edit{
		{"kv/replica/copied.go", "r.store.Place == place || r.store.Place", "r.store.Place != place || r.store.Place"},
		{"kv/replica/membership/clear.go", "st.Incarnation != q.Incarnation && st", "st.Incarnation == q.Incarnation && st"},
	}},
	{"a follower commits beyond the entries of the request", []edit{
		{"kv/replica/transport/commitindex.go", "min(req.LeaderCommitIndex, lastIndexOf(req))", "req.LeaderCommitIndex + 0"},
	}},
	{"a member of unknown version counts as older", []edit{
		{"kv/replica/level.go", "atMost: math.MaxUint8}", "atMost: math.MaxUint8 / 255}"},
	}},
	{"a blocked pipeline stays open", []edit{
		{"kv/replica/transport/pipeline.go", "	late := time.AfterFunc(pipelineWait, func() { _ = p.Close() })\n	defer late.Stop()\n", ""},
		{"kv/replica/transport/pipeline.go", "p.stop = context.AfterFunc(t.cfg.Ctx, func() { _ = p.end() })", "p.stop = context.AfterFunc(context.Background(), func() {})"},
	}},
}

// TestMutantsApply checks that most of the list still fits the code. A change of a
// listed line does not have to update it at once.
func TestMutantsApply(t *testing.T) {
	lost := 0
	for _, m := range mutants {
		if _, err := overlay(t.TempDir(), "../../..", m.edits...); err != nil {
			lost++
			t.Logf("%s: %v", m.name, err)
		}
	}
	if lost > len(mutants)/5 {
		t.Errorf("%d of %d mutants do not fit the code", lost, len(mutants))
	}
}

// TestMutants builds each mutant and runs seeds until one fails. It prints a table for
// docs/guarantees.md.
func TestMutants(t *testing.T) {
	if *flagMutants == "" {
		t.Skip("takes about 15 s for each; run it with -sim.mutants=all")
	}
	for _, m := range mutants {
		if *flagMutants != "all" && !strings.Contains(*flagMutants, m.name) {
			continue
		}
		binary, err := build(t.TempDir(), false, m.edits...)
		if err != nil {
			t.Errorf("%s: %v", m.name, err)
			continue
		}
		began := time.Now()
		cmd := exec.Command(binary, "-test.run=^TestSeeds$", "-test.timeout=30m", "-sim.here", fmt.Sprintf("-sim.seeds=%d", *flagPatient))
		out, err := cmd.CombinedOutput()
		if err == nil {
			t.Errorf("| %s | not found in %d seeds |", m.name, *flagPatient)
			continue
		}
		n, what := found(string(out))
		fmt.Printf("| %s | %d | %.1f | %s |\n", m.name, n, time.Since(began).Seconds(), what)
	}
}

// found returns the number of seeds in out, and the first failure.
func found(out string) (seeds int, what string) {
	seeds = strings.Count(out, "seed-done\n") + 1
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "panic:") || strings.HasPrefix(line, "fatal error:") {
			return seeds, line
		}
	}
	_, rest, _ := strings.Cut(out, ": seed ")
	lines := strings.SplitN(rest, "\n", 3)
	if len(lines) < 2 {
		return seeds, "?"
	}
	return seeds, strings.TrimSpace(lines[1])
}
