package sim

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// A leader sends entries while its own disk still writes them. Each
// scenario takes such an entry away from it at the worst moment.
func TestLeaderLosesWhatItSent(t *testing.T) {
	for name, script := range map[string]func(*world){
		"one follower has it":          func(w *world) { loseSentEntry(w, false) },
		"its disk fails before":        func(w *world) { loseSentEntry(w, true) },
		"it confirms it as a follower": loseConfirmedEntry,
		"it is a change of members":    loseChangeOfMembers,
		"a follower was to have it":    loseEntryOfFollower,
	} {
		t.Run(name, func(t *testing.T) {
			for seed := uint64(1); seed <= 2; seed++ { // a log of each kind
				p := onlyScript(seed, script)
				p.commit = 10 * time.Millisecond
				runPlan(t, seed, p).report(t)
			}
		})
	}
}

// onlyScript returns the plan of a seed for a healthy cluster of three in which only script happens.
func onlyScript(seed uint64, script func(*world)) plan {
	p := makePlan(stream(seed, "plan", 0))
	p.nodes, p.spare, p.clients, p.length, p.faults, p.script = 3, 0, 3, time.Millisecond, nil, script
	p.election, p.diskSlow, p.diskStall = 150*time.Millisecond, 5*time.Second, 20*time.Second
	p.base, p.jitter, p.sync, p.slow, p.skew = 100*time.Microsecond, 50*time.Microsecond, time.Millisecond, 0, 0
	return p
}

// roles waits until all is well, and returns the leader and the others.
func (w *world) roles() (leader, a, b *node) {
	for {
		pass(20 * time.Millisecond)
		well := false
		if w.do(func() { well = w.whole() }); !well {
			continue
		}
		for i, n := range w.nodes {
			if w.process(n).r.IsLeader() {
				return n, w.nodes[(i+1)%3], w.nodes[(i+2)%3]
			}
		}
	}
}

// isolated cuts these nodes off from every other one, and no more.
func (w *world) isolated(list ...*node) {
	var cuts [][2]string
	for _, n := range list {
		w.trace("%s is cut off", n.name)
		for _, o := range w.nodes {
			if o != n {
				cuts = append(cuts, [2]string{n.name, o.name}, [2]string{o.name, n.name})
			}
		}
	}
	w.net.CutOnly(cuts...)
}

// restart cuts the power of n and starts it again. After that it reaches only other.
func (w *world) restart(n, other, isolated *node) {
	w.isolated(other, isolated) // nothing that n has sent may still arrive
	w.do(func() {
		w.down[n] = time.Now().Add(20 * time.Millisecond)
		if n.proc != nil {
			n.proc.end("power cut", true, true)
		}
	})
	n.disk.Thaw()
	for w.process(n) == nil {
		pass(5 * time.Millisecond)
	}
	w.isolated(isolated)
	pass(1500 * time.Millisecond)
}

// send has a node increment a key, whatever comes of it, and waits a moment.
func (w *world) send(n *node) {
	p := w.process(n)
	w.procs.Go(func() { w.once(p, "INCR", "f") })
	pass(50 * time.Millisecond)
}

// loseSentEntry: the leader loses an entry that one follower has, in a power cut, or in one
// after a failed write. That follower must not have applied it.
func loseSentEntry(w *world, fails bool) {
	leader, has, lacks := w.roles()
	leader.disk.freezeLog()
	w.isolated(lacks)
	w.send(leader)
	pass(50 * time.Millisecond) // the leader tells how far entries are committed
	if fails {
		leader.disk.SetFailing(true)
		leader.disk.Thaw()
		pass(50 * time.Millisecond)
	}
	if applied := w.process(has).r.Status().Applied; !leader.disk.has(applied) {
		w.fail("%s has applied entry %d, which is not on the disk of leader %s", has.name, applied, leader.name)
	}
	w.restart(leader, lacks, has)
}

// loseConfirmedEntry: a former leader must not confirm to the next one what its own disk
// still writes, nor anything behind that.
func loseConfirmedEntry(w *world) {
	leader, next, other := w.roles()
	leader.disk.freezeLog()
	w.isolated(other)
	w.send(leader)
	w.isolated(leader)
	for !w.process(next).r.IsLeader() {
		if w.process(other).r.IsLeader() {
			next, other = other, next
		}
		pass(5 * time.Millisecond)
	}
	before := w.process(leader).r.Status().Term
	w.isolated(other)
	for range 5 {
		w.send(next)
	}
	if term := w.process(leader).r.Status().Term; term != before {
		w.fail("%s is in term %d, and its disk still writes entries of term %d", leader.name, term, before)
	}
	w.restart(leader, other, next)
}

// loseEntryOfFollower: a follower confirms what is on its disk, and nothing else.
func loseEntryOfFollower(w *world) {
	leader, loses, lacks := w.roles()
	loses.disk.freezeLog()
	w.isolated(lacks)
	w.send(leader)
	w.restart(loses, lacks, leader)
}

// loseChangeOfMembers: nobody must act on a change that the leader may still lose. A
// second one could follow, and then two majorities without a common node decide.
func loseChangeOfMembers(w *world) {
	leader, has, removed := w.roles()
	leader.disk.freezeLog()
	p := w.process(leader)
	w.procs.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		w.trace("remove %s: %v", removed.name, p.r.Remove(ctx, removed.name))
	})
	pass(100 * time.Millisecond)
	for _, n := range []*node{leader, has} {
		if voters := w.process(n).r.Status().Voters; voters != 3 {
			w.fail("%s acts on a change to %d voters that is not on the leader's disk", n.name, voters)
		}
	}
	w.restart(leader, removed, has)
}

// aheadMutants break the rules of logstore.writeAhead, one each. The named test finds them.
var aheadMutants = []struct {
	mutant
	folder, test string
}{
	{mutant{"entries are applied before they are on the leader's disk", []edit{
		{"kv/replica/fsm/aftersync.go", "a.await(index) != nil", "index == 0"},
	}}, "kv/replica/sim", "TestLeaderLosesWhatItSent"},
	{mutant{"followers learn of a commit index beyond the leader's disk", []edit{
		{"kv/replica/transport/raft.go", "t.cfg.OnDisk(args.LeaderCommitIndex)", "max(args.LeaderCommitIndex, t.cfg.OnDisk(0))"},
	}}, "kv/replica/sim", "TestLeaderLosesWhatItSent"},
	{mutant{"other nodes see a commit index beyond the leader's disk", []edit{
		{"kv/replica/members.go", "r.store.Logs.OnDisk(node.CommitIndex())", "node.CommitIndex()"},
	}}, "kv/replica/sim", "TestLeaderLosesWhatItSent"},
	{mutant{"followers write ahead too", []edit{
		{"kv/replica/logstore/log.go", "l.Overlap != nil && l.Overlap()", "l.Overlap != nil"},
	}}, "kv/replica/sim", "TestLeaderLosesWhatItSent"},
	{mutant{"a node enters a term while its disk still writes", []edit{
		{"kv/replica/logstore/watch.go", "} else if err := s.settle(); err != nil {", "} else if err := error(nil); err != nil {"},
	}}, "kv/replica/sim", "TestLeaderLosesWhatItSent"},
	{mutant{"a change of members is written ahead", []edit{
		{"kv/replica/logstore/log.go", "l.Overlap() && !changesMembers(entries)", "l.Overlap()"},
	}}, "kv/replica/sim", "TestLeaderLosesWhatItSent"},
	{mutant{"the end is cut off while the disk still writes", []edit{
		{"kv/replica/logstore/log.go", "if err := l.ahead.wait(); err != nil {", "if err := l.Await(0); err != nil {"},
	}}, "kv/replica/logstore", "TestWaitsForEntriesUnderWay"},
	{mutant{"a write is repeated after it has failed", []edit{
		{"kv/replica/logstore/ahead.go", "		if err != nil {\n			a.err = err\n		} else if", "		if err != nil {\n			a.err = nil\n		} else if"},
	}}, "kv/replica/logstore", "TestNoWriteAfterFailedOne"},
	{mutant{"entries are written after a failed write", []edit{
		{"kv/replica/logstore/ahead.go", "		return a.err\n	}\n	if len(a.entries) == 0 {", "		a.err = nil\n	}\n	if len(a.entries) == 0 {"},
	}}, "kv/replica/logstore", "TestNoWriteAfterFailedOne"},
}

// TestAheadMutants builds each of them, and runs its test, which must fail.
func TestAheadMutants(t *testing.T) {
	if *flagMutants == "" {
		t.Skip("takes about 15 s for each; run it with -sim.mutants=all")
	}
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range aheadMutants {
		if *flagMutants != "all" && !strings.Contains(*flagMutants, m.name) {
			continue
		}
		arg, err := overlay(t.TempDir(), root, m.edits...)
		if err != nil {
			t.Errorf("%s: %v", m.name, err)
			continue
		}
		cmd := exec.Command("go", "test", arg, "-run", "^"+m.test+"$", "./"+m.folder)
		cmd.Dir = root
		out, err := cmd.CombinedOutput()
		if err == nil || !strings.Contains(string(out), "--- FAIL: "+m.test) {
			t.Errorf("| %s | not found by %s | %.300s", m.name, m.test, out)
			continue
		}
		_, what := found(string(out))
		if what == "?" {
			_, what, _ = strings.Cut(string(out), "_test.go:")
			what, _, _ = strings.Cut(what, "\n")
		}
		fmt.Printf("| %s | %s | %s |\n", m.name, m.test, what)
	}
}
