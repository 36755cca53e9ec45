package cluster

import (
	"math"
	"time"

	"pingd/monitor/series"
)

// The functions in this file pair each component of the newer state (n) with the same component in
// the older state (o). Recorder.Put joins its string arguments with dots to form the series' name.

// Record records the series for one second from two successive states. If a process was unreachable
// for a while, the growth of its counters is divided by the whole time since its last response, so
// that its return causes no spike.
func Record(r *series.Recorder, old, now *State) {
	if old.Time.IsZero() || !now.Time.After(old.Time) {
		return
	}
	recordNodes(r, old, now)
	recordProxies(r, old, now)
	recordVisits(r, old, now)
	recordStores(r, old, now)
	recordEtcd(r, now)
	recordRefusals(r, now)
	recordHosts(r, now)
	recordAddresses(r, now)
}

// secondsBetween returns the time between two responses of a process. If those times are unknown,
// it returns the time between the two states.
func secondsBetween(old, now *State, seenBefore, seen time.Time) float64 {
	if !seenBefore.IsZero() && seen.After(seenBefore) {
		return seen.Sub(seenBefore).Seconds()
	}
	return now.Time.Sub(old.Time).Seconds()
}

func recordNodes(r *series.Recorder, old, now *State) {
	if len(now.Nodes) == 0 {
		return
	}
	alive, dead := 0, 0
	for i := range now.Nodes {
		switch n := &now.Nodes[i]; {
		case n.Alive:
			alive++
			r.Put(math.Abs(n.SkewMS), "node", n.Name, "skew")
			o := series.Find(old.Nodes, i, n.Name, func(n *Node) string { return n.Name })
			if o != nil && !o.Started.IsZero() && n.Started.After(o.Started) {
				r.Put(1, "node", n.Name, "restarts") // no value in other seconds
			}
		case n.Left.IsZero(): // it was not stopped cleanly
			dead++
		}
	}
	r.Put(float64(alive), "nodes.alive")
	r.Put(float64(dead), "nodes.dead")
}

func recordVisits(r *series.Recorder, old, now *State) {
	if len(now.Counters) == 0 {
		return
	}
	var visits, batches, errors float64
	for i := range now.Counters {
		n := &now.Counters[i]
		o := series.Find(old.Counters, i, n.Name, func(c *Counter) string { return c.Name })
		if o == nil || !n.Alive {
			continue
		}
		seconds := secondsBetween(old, now, o.LastSeen, n.LastSeen)
		v := series.Rate(o.Visits, n.Visits, seconds)
		r.Put(v, "counter", n.Name, "visits")
		visits += v
		batches += series.Rate(o.Batches, n.Batches, seconds)
		errors += series.Rate(o.Errors, n.Errors, seconds)
	}
	r.Put(visits, "visits.rate")
	r.Put(batches, "visits.batches")
	r.Put(errors, "visits.errors")
}

func recordStores(r *series.Recorder, old, now *State) {
	if len(now.Stores) == 0 {
		return
	}
	var commands, keys, clients, lag float64
	var commit, oldCommit uint64
	var fsync Latency
	liveVoters := 0
	for i := range now.Stores {
		n := &now.Stores[i]
		if !n.Alive {
			continue
		}
		if n.acknowledges() {
			liveVoters++
		}
		o := series.Find(old.Stores, i, n.Name, func(s *Store) string { return s.Name })
		if o == nil {
			continue
		}
		seconds := secondsBetween(old, now, o.LastSeen, n.LastSeen)
		r.Put(float64(n.Lag), "store", n.Name, "lag")
		r.Put(series.Bool(n.Diverged), "store", n.Name, "diverged")
		r.Put(series.Bool(n.Rebuilt), "store", n.Name, "rebuilt")
		r.Put(series.Bool(n.Disputed), "store", n.Name, "disputed")
		r.Put(n.LastContactMS, "store", n.Name, "last_contact")
		sync := n.Fsync.Since(o.Fsync)
		recordLatency(r, sync, "store", n.Name)
		if n.Name == now.Leader {
			fsync = sync
		}
		c := series.Rate(o.Commands, n.Commands, seconds)
		r.Put(c, "store", n.Name, "commands")
		commands += c
		clients += float64(n.Clients)
		keys = max(keys, float64(n.Keys)) // every store holds all keys
		commit, oldCommit = max(commit, n.Commit), max(oldCommit, o.Commit)
		lag = max(lag, float64(n.Lag))
	}
	r.Put(commands, "raft.commands")
	if oldCommit > 0 { // 0 if all stores have just started
		r.Put(series.Rate(oldCommit, commit, now.Time.Sub(old.Time).Seconds()), "raft.commits")
	}
	r.Put(float64(now.Term), "raft.term")
	r.Put(keys, "store.keys")
	r.Put(clients, "store.clients")
	r.Put(lag, "raft.lag")
	recordLatency(r, fsync, "raft.fsync")
	r.Put(series.Bool(now.Leader != ""), "raft.has_leader")
	leaderChanged := now.Leader != "" && old.LastLeader != "" && now.Leader != old.LastLeader
	r.Put(series.Bool(leaderChanged), "raft.leader_changes")
	r.Put(series.Bool(leaderChanged && !now.leaderWasTransferred()), "raft.failovers")
	r.Put(float64(liveVoters), "raft.alive")
	// A cluster of one or two stores never tolerates a failure. Recording its margin of 0 would
	// raise a permanent alert.
	if now.Quorum > 0 && len(now.Stores) > 2 {
		r.Put(float64(liveVoters-now.Quorum), "raft.margin")
	}
}

func recordHosts(r *series.Recorder, now *State) {
	for i := range now.Hosts {
		h := now.Hosts[i].WithGaps() // the history ignores NaN
		if !h.Alive {
			continue
		}
		r.Put(100*h.CPU, "host", h.Name, "cpu")
		r.Put(100*h.Iowait, "host", h.Name, "iowait")
		r.Put(100*h.Steal, "host", h.Name, "steal")
		r.Put(series.Percent(float64(h.Memory), float64(h.MemoryMax)), "host", h.Name, "memory")
		r.Put(100*h.PSIIO, "host", h.Name, "psi_io")
		r.Put(100*h.DiskUtil, "host", h.Name, "disk_util")
		r.Put(100*h.Space, "host", h.Name, "space")
		r.Put(h.Rx, "host", h.Name, "rx")
		r.Put(h.Tx, "host", h.Name, "tx")
	}
}
