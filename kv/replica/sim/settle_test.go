package sim

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// This file is the end of every run: the faults stop, the cluster has to recover in time, and the
// final values are read for the checks. The first letter of a key is its kind: c, o, b and f are
// counters, r is a register, q a list and s a stream.

// heal ends all faults and lets every node restart.
func (w *world) heal() {
	w.trace("all faults are over")
	w.net.HealAll()
	w.net.ThawAll()
	w.net.SetLatency(w.plan.latency, w.plan.jitter)
	w.locked(func() {
		for _, n := range w.nodes {
			n.disk.Thaw()
			n.disk.Repair()
			w.downUntil[n] = time.Time{}
		}
	})
	w.healedAt = time.Now()
}

// How soon the cluster must make progress after heal.
const (
	serveWithin  = 8 * time.Second
	settleWithin = 25 * time.Second // nodes with an empty disk catch up and vote
	// serveWithinElections replaces serveWithin in long plans, whose election timeouts are long.
	serveWithinElections = 10
)

// awaitRecovery waits until every node accepts writes and is a voter. It fails the run if that
// takes too long.
func (w *world) awaitRecovery() {
	notServing := map[*node]string{}
	for _, n := range w.nodes {
		notServing[n] = "not checked yet"
	}
	served := false
	for len(notServing) > 0 {
		for _, n := range w.nodes {
			if _, ok := notServing[n]; !ok {
				continue
			}
			if why := w.whyNotServing(n); why != "" {
				notServing[n] = why
				continue
			}
			delete(notServing, n)
			if !served {
				served = true
				w.trace("writes are accepted again after %s", time.Since(w.healedAt))
				if took := time.Since(w.healedAt); took > max(serveWithin, serveWithinElections*w.plan.electionTimeout) {
					w.fail("no node accepted a write for %s after the faults", took)
				}
			}
		}
		if time.Since(w.healedAt) > settleWithin && len(notServing) > 0 {
			for _, n := range w.nodes {
				if why, ok := notServing[n]; ok {
					w.fail("%s does not serve %s after the faults: %s", n.name, settleWithin, why)
				}
			}
			w.locked(w.traceState)
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	w.trace("every node serves after %s", time.Since(w.healedAt))
}

// whyNotServing returns why a node does not serve writes yet, or "" if it does.
func (w *world) whyNotServing(n *node) string {
	p := w.process(n)
	if p == nil {
		return "it is down"
	}
	stopping := false
	w.locked(func() { stopping = p.stopping })
	if stopping {
		return "it is stopping"
	}
	if s := p.replica.Status(); !s.Voter || s.Voters != len(w.nodes) {
		return fmt.Sprintf("it is %s, votes: %t, sees %d voters and leader %q", s.State, s.Voter, s.Voters, s.Leader)
	}
	done := w.hist.begin(op{kind: opIncr, key: "f", process: p})
	replies, err, ok := p.do(oneCommand("INCR", "f"), time.Second)
	done(outcomeOf(err, ok), firstReply(replies))
	switch {
	case !ok:
		return "it exited"
	case err != nil:
		return err.Error()
	}
	return ""
}

// readFinalState reads every key once more after all clients have stopped, and compares the
// nodes.
func (w *world) readFinalState() {
	w.finals = map[string]int{}
	keys := []string{"f"}
	for _, kind := range []string{"c", "r", "o", "b"} {
		for i := range keysPerKind {
			keys = append(keys, kind+strconv.Itoa(i))
		}
	}
	for i, key := range keys {
		deadline := time.Now().Add(10 * time.Second)
		for !w.readFinalValue(w.nodes[i%len(w.nodes)], key) {
			if time.Now().After(deadline) {
				w.fail("%s cannot be read in the end", key)
				w.locked(w.traceState)
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	for i := range keysPerKind {
		key, deadline := "q"+strconv.Itoa(i), time.Now().Add(10*time.Second)
		for !w.drainList(w.nodes[i%len(w.nodes)], key) {
			if time.Now().After(deadline) {
				w.fail("%s cannot be emptied in the end", key)
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	for i := range keysPerKind {
		key, deadline := "s"+strconv.Itoa(i), time.Now().Add(10*time.Second)
		for !w.drainStream(w.nodes[i%len(w.nodes)], key) {
			if time.Now().After(deadline) {
				w.fail("%s cannot be read in the end", key)
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	w.compareNodes()
}

// readFinalValue reads a key on a node, and reports whether that succeeded.
func (w *world) readFinalValue(n *node, key string) bool {
	p := w.process(n)
	if p == nil {
		return false
	}
	done := w.hist.begin(op{kind: opGet, key: key, process: p})
	replies, err, ok := p.do(oneCommand("GET", key), 5*time.Second)
	if !ok || err != nil {
		done(refused, "")
		return false
	}
	done(replied, replies[0])
	if n, err := strconv.Atoi(numberText(replies[0])); err == nil && !strings.HasPrefix(key, "r") {
		w.finals[key] = n
	}
	return true
}

// compareNodes waits until all nodes have applied the same entries, and compares their data.
func (w *world) compareNodes() {
	deadline := time.Now().Add(5 * time.Second)
	for {
		var digests, indexes []uint64
		w.locked(func() {
			for _, p := range w.procsUp() {
				indexes = append(indexes, p.replica.Status().Applied)
				digests = append(digests, p.replica.Engine().Digest())
			}
		})
		if allEqual(indexes) && allEqual(digests) {
			return
		}
		if time.Now().After(deadline) {
			if len(w.failures) == 0 {
				w.fail("nodes differ in the end: applied %v, digests %x", indexes, digests)
				w.locked(w.traceState)
			}
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func allEqual(list []uint64) bool {
	for _, v := range list {
		if v != list[0] {
			return false
		}
	}
	return true
}

// traceState records the state of every node and the stacks of all goroutines, because a failure
// that depends on the scheduler may not be reproducible. w.mu is held.
func (w *world) traceState() {
	for _, p := range w.procsUp() {
		s := p.replica.Status()
		w.trace("%s: %s term %d leader %q last %d commit %d applied %d voter %t of %d", s.Name, s.State, s.Term, s.Leader, s.LastIndex, s.Commit, s.Applied, s.Voter, s.Voters)
	}
	buf := make([]byte, 4<<20)
	w.trace("all goroutines:\n%s", buf[:runtime.Stack(buf, true)])
}
