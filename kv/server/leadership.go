package server

import (
	"context"
	"sync/atomic"
	"time"

	"pingd/kv/spec"
)

// followLeadership closes all connections when this node loses leadership: some clients
// look for the new leader only after their connection has ended. After each change of the
// leader it invalidates what clients have cached, since this node may have missed changes.
func (s *Server) followLeadership(ctx context.Context) {
	was, leader := s.cfg.Store.IsLeader(), ""
	for st := range s.cfg.Store.Changes(ctx) {
		is := s.cfg.Store.IsLeader()
		if was && !is {
			n := s.clients.EndAll()
			s.log.Info("closed connections after losing leadership", "clients", n)
		}
		if was != is {
			s.migrator.Changed()
		}
		was = is
		if st.Leader != leader || st.Leader == "" {
			leader = st.Leader
			s.blocking.LeaderChanged()
			s.tracking.Flush()
		}
	}
}

// leadership caches whether this node is the leader.
type leadership uint8

const (
	leadershipUnknown leadership = iota
	leading
	notLeading
)

// isRejectedWrite reports whether a command writes although this node does not lead. It
// applies if Config.FollowerWrites is not ForwardWrites.
func (c *conn) isRejectedWrite(cmd *command) bool {
	if !c.writes(cmd) {
		return false
	}
	if c.leadership == leadershipUnknown {
		c.leadership = notLeading
		if c.srv.cfg.Store.IsLeader() {
			c.leadership = leading
		}
	}
	return c.leadership == notLeading
}

// redirectError returns the error reply to a rejected write.
func (s *Server) redirectError(cmd *command, args [][]byte) string {
	leader, known := s.cfg.Store.Leader()
	var key []byte
	cmd.EachKey(args, func(k []byte) {
		if key == nil {
			key = k
		}
	})
	return followerWriteError(s.cfg.FollowerWrites, key, leader.Redis, known)
}

// writes reports whether a command writes, EXEC if a command of the transaction does.
func (c *conn) writes(cmd *command) bool {
	if cmd.Command == execCommand {
		return c.multi.open && !c.multi.failed && c.multi.writes
	}
	return cmd.Writes()
}

// replicaRule has the settings min-replicas-to-write and min-replicas-max-lag.
type replicaRule struct {
	least  int64   // 0: no rule
	maxLag float64 // seconds since a node last answered
}

// goodReplicas tells whether as many nodes answer as replicaRule demands.
type goodReplicas struct {
	rule    atomic.Pointer[replicaRule]
	checked atomic.Int64 // Unix time in ns
	enough  atomic.Bool  // then
}

// countEvery is how long the result of counting the nodes is used.
const countEvery = 100 * time.Millisecond

// lacksReplicas reports whether a command is refused because it writes, or runs a script that may,
// and too few of the other nodes answer.
func (s *Server) lacksReplicas(c *conn, cmd *command, args [][]byte) bool {
	g := &s.replicas
	rule := g.rule.Load()
	if rule.least == 0 || rule.maxLag == 0 || !c.writes(cmd) || cmd.Is(spec.ScriptCache) {
		return false
	}
	if now := time.Now().UnixNano(); now-g.checked.Load() > int64(countEvery) {
		good := int64(0)
		for _, m := range s.cfg.Store.Members() {
			if !m.Leader && m.LastContactSeconds >= 0 && m.LastContactSeconds <= rule.maxLag {
				good++
			}
		}
		g.enough.Store(good >= rule.least)
		g.checked.Store(now)
	}
	return !g.enough.Load() && (cmd.Group != spec.GroupScripting || s.cfg.Store.Engine().ScriptWrites(cmd.Command, args))
}
