package cluster

import (
	"slices"
	"strings"
	"time"

	"pingd/monitor/alert"
	"pingd/monitor/series"
)

// A store refuses writes when its memory or its disk is full. Store.Refuses then holds the error
// that clients get. This file tracks such refusals across polls and describes them.

// lacksMemory reports whether the store refuses writes because of its memory limit, not its disk.
func (s *Store) lacksMemory() bool { return strings.HasPrefix(s.Refuses, "OOM ") }

// refusalCause says in a few words why the store refuses writes.
func (s *Store) refusalCause() string {
	if s.lacksMemory() {
		return "its memory is full"
	}
	return "its disk is nearly full"
}

// markRefusals records in next since when each store has been refusing writes (Store.RefusesSince),
// and which stores have refused since a leader last accepted writes (State.Refusing).
func markRefusals(next, old *State) {
	next.Refusing = slices.DeleteFunc(slices.Clone(old.Refusing), next.wasRemoved)
	for i := range next.Stores {
		s := &next.Stores[i]
		if s.Refuses == "" || !s.Alive {
			s.Refuses, s.RefusesSince = "", time.Time{} // a dead store refuses nothing
			continue
		}
		s.RefusesSince = next.Time
		if o := series.Find(old.Stores, i, s.Name, func(s *Store) string { return s.Name }); o != nil && o.Refuses != "" {
			s.RefusesSince = o.RefusesSince
		}
		if !slices.Contains(next.Refusing, s.Name) {
			next.Refusing = append(next.Refusing, s.Name)
		}
	}
	if next.acceptsWrites() {
		next.Refusing = nil
	}
}

// acceptsWrites reports whether the leader has responded and refuses nothing.
func (s *State) acceptsWrites() bool {
	return slices.ContainsFunc(s.Stores, func(st Store) bool {
		return st.Alive && st.Name == s.Leader && st.State == "leader" && st.Refuses == ""
	})
}

// recordRefusals records which stores refuse writes. Only a leader reports a refusal, so the report
// disappears when the leader changes or dies, although the store is as full as before. The series
// of a store therefore stays at 1 until a leader is seen to accept writes.
func recordRefusals(r *series.Recorder, s *State) {
	accepts := s.acceptsWrites()
	for i := range s.Stores {
		switch st := &s.Stores[i]; {
		case st.Refuses != "" || slices.Contains(s.Refusing, st.Name):
			r.Put(1, "store", st.Name, "refuses")
		case accepts:
			r.Put(0, "store", st.Name, "refuses")
		}
	}
}

// describeRefusal replaces the general text of the alert store_refuses_writes by the cause that the
// leader reports.
func (p *Problem) describeRefusal(s *State) {
	at := slices.IndexFunc(s.Stores, func(st Store) bool { return st.Refuses != "" })
	if p.ID == lostNodesID || p.Alerts[0].Rule != "store_refuses_writes" || at < 0 {
		return
	}
	leader := &s.Stores[at]
	if leader.lacksMemory() {
		p.Title = "store " + leader.Name + " refuses writes: its memory is full"
		p.Do, p.Commands = alert.ExpandStep("delete keys, or raise --store-maxmemory on every store; `pingd redis-cli INFO memory` shows usage and limit", "")
		return
	}
	p.Title = "store " + leader.Name + " refuses writes for lack of disk space"
	p.Do, p.Commands = alert.ExpandStep("free space below --data on the nodes that `pingd status` names: `df -h`", "")
}
