package sentinel

import (
	"slices"
	"strings"
	"time"
)

// state is what the endpoint knows after a sequence of Views. Unlike a View, it keeps its master
// while there is no leader. Clients then get the address of the last leader, flagged as down, as
// they would from Redis Sentinel.
type state struct {
	view        View
	hasMaster   bool      // false until the first leader is known
	master      Node      // the last leader
	down        bool      // there is no leader, or it has failed
	masterSince time.Time // when master became the leader

	downSince    map[string]time.Time // for each node that is down, by name
	formerLeader formerLeader
}

// formerLeader tracks the node that most recently lost leadership. It may have crashed, but the
// View can call it alive for a while longer. So that clients do not connect to a dead node, it
// counts as down until there has been contact with it after the change.
type formerLeader struct {
	name      string    // empty if there is no former leader
	since     time.Time // when the loss of leadership was noticed
	contacted bool      // there has been contact after since
}

// update returns the formerLeader for the new view v. If there has been no contact with that node
// yet, update marks it as down in v.
func (f formerLeader) update(prev state, v *View, now time.Time) formerLeader {
	oldLeader := prev.master.Name
	if prev.hasMaster && v.Leader != oldLeader && f.name != oldLeader {
		f = formerLeader{name: oldLeader, since: now}
	}
	if f.name == v.Leader || f.name == v.Self {
		return formerLeader{}
	}
	if f.contacted {
		return f
	}
	viewTime := v.At
	if viewTime.IsZero() {
		viewTime = now
	}
	for i := range v.Nodes {
		n := &v.Nodes[i]
		if n.Name != f.name {
			continue
		}
		contactTime := viewTime.Add(-n.LastContact)
		if n.Alive && !contactTime.Before(f.since) {
			f.contacted = true
			return f
		}
		n.Alive = false
	}
	return f
}

// nextState returns the state that follows prev when view v is seen at now, and the events for the
// change. The events are in the order that clients expect: the master is down, the new master, its
// replicas, the end of the failover. nextState is a pure function.
func nextState(prev state, v View, now time.Time, masterName string) (state, []Event) {
	v.Nodes = slices.Clone(v.Nodes)
	slices.SortFunc(v.Nodes, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	s := prev
	s.formerLeader = prev.formerLeader.update(prev, &v, now)
	s.view = v
	s.downSince = updateDownSince(prev.downSince, v, now)

	leader, leaderInView := v.node(v.Leader)
	noLeader := !leaderInView || !leader.Alive
	t := transition{masterName: masterName, prev: prev, next: &s}
	switch {
	case !prev.hasMaster && noLeader:
		// There are no events before the first leader.
	case !prev.hasMaster:
		s.hasMaster = true
		s.master, s.masterSince = leader, now
		t.addFirstMaster()
	case noLeader:
		s.down = true
		if leaderInView {
			s.master = leader
		}
		if !prev.down {
			t.addMasterDown()
		}
		t.addNewEpoch()
	case leader.Name == prev.master.Name && leader.addr() == prev.master.addr():
		s.master, s.down = leader, false
		t.addNewEpoch()
		if prev.down {
			t.addMasterUp()
		}
	default:
		s.down = false
		s.master, s.masterSince = leader, now
		t.addFailover()
	}
	if prev.hasMaster {
		t.addMembershipChanges()
	}
	return s, t.events
}

// updateDownSince returns the time since which each node in v has been down. prev is the previous
// result.
func updateDownSince(prev map[string]time.Time, v View, now time.Time) map[string]time.Time {
	down := make(map[string]time.Time)
	for _, n := range v.Nodes {
		if n.Alive {
			continue
		}
		down[n.Name] = now
		if t, ok := prev[n.Name]; ok {
			down[n.Name] = t
		}
	}
	return down
}

// replicas returns all nodes except the master, sorted by name.
func (s state) replicas() []Node {
	return slices.DeleteFunc(slices.Clone(s.view.Nodes), func(n Node) bool { return n.Name == s.master.Name })
}

// otherSentinels returns the other nodes that have a Sentinel endpoint.
func (s state) otherSentinels() []Node {
	return slices.DeleteFunc(slices.Clone(s.view.Nodes), func(n Node) bool {
		return n.Name == s.view.Self || n.SentinelPort == 0
	})
}

// countVoters returns the number of voters that are up, and the total number of voters.
func (s state) countVoters() (alive, voters int) {
	for _, n := range s.view.Nodes {
		if !n.Voter {
			continue
		}
		voters++
		if n.Alive {
			alive++
		}
	}
	return alive, voters
}

// quorum returns the quorum of the view, or else the majority of its voters.
func (s state) quorum() int {
	if s.view.Quorum > 0 {
		return s.view.Quorum
	}
	_, voters := s.countVoters()
	return voters/2 + 1
}
