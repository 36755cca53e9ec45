package server

import (
	"context"
	"sync/atomic"
	"time"

	"pingd/kv/spec"
)

// watchLeadership reacts to changes of the leader until ctx is done. When this node loses
// leadership, it closes all connections, because some clients look for the new leader only after a
// disconnect. After every change of the leader it also invalidates the clients' caches, because
// this node may have missed writes.
func (s *Server) watchLeadership(ctx context.Context) {
	wasLeader := s.cfg.Store.IsLeader()
	leader := ""
	for st := range s.cfg.Store.Changes(ctx) {
		isLeader := s.cfg.Store.IsLeader()
		if wasLeader && !isLeader {
			n := s.clients.EndAll()
			s.log.Info("closed connections after losing leadership", "clients", n)
		}
		if wasLeader != isLeader {
			s.migrator.Changed()
		}
		wasLeader = isLeader
		if st.Leader != leader || st.Leader == "" {
			leader = st.Leader
			s.blocking.LeaderChanged()
			s.tracking.Flush()
		}
	}
}

// leadership caches whether this node is the leader, so that a connection asks the store only once
// per pass.
type leadership uint8

const (
	leadershipUnknown leadership = iota
	leading
	notLeading
)

// isRejectedWrite reports whether a command is a write and this node is not the leader. It is used
// only if followers are configured to reject writes instead of forwarding them
// (Config.FollowerWrites).
func (c *conn) isRejectedWrite(cmd *command) bool {
	if !c.isWrite(cmd) {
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

// isWrite reports whether a command writes. EXEC is a write if the transaction contains one.
func (c *conn) isWrite(cmd *command) bool {
	if cmd.Command == execCommand {
		return c.multi.state == txnQueuing && c.multi.writes
	}
	return cmd.Writes()
}

// replicaRule holds the settings min-replicas-to-write and min-replicas-max-lag.
type replicaRule struct {
	minReplicas int64   // 0 turns the rule off
	maxLag      float64 // a follower counts if it has responded within this many seconds
}

// replicaCheck caches whether enough followers are responding to satisfy the replicaRule.
type replicaCheck struct {
	rule      atomic.Pointer[replicaRule]
	checkedAt atomic.Int64 // Unix time in ns
	enough    atomic.Bool  // the result of the check at checkedAt
}

// replicaCheckInterval is how long the result of a replicaCheck is reused.
const replicaCheckInterval = 100 * time.Millisecond

// lacksReplicas reports whether a command must be refused because too few followers are responding.
// This applies to writes, and to scripts that may write.
func (s *Server) lacksReplicas(c *conn, cmd *command, args [][]byte) bool {
	check := &s.replicas
	rule := check.rule.Load()
	// Commands that only change the script cache, such as SCRIPT LOAD, are exempt.
	if rule.minReplicas == 0 || rule.maxLag == 0 || !c.isWrite(cmd) || cmd.Is(spec.ScriptCache) {
		return false
	}
	if now := time.Now().UnixNano(); now-check.checkedAt.Load() > int64(replicaCheckInterval) {
		responding := int64(0)
		for _, m := range s.cfg.Store.Members() {
			// A negative LastContactSeconds means that no contact is known.
			if !m.Leader && m.LastContactSeconds >= 0 && m.LastContactSeconds <= rule.maxLag {
				responding++
			}
		}
		check.enough.Store(responding >= rule.minReplicas)
		check.checkedAt.Store(now)
	}
	if check.enough.Load() {
		return false
	}
	return cmd.Group != spec.GroupScripting || s.cfg.Store.Engine().ScriptWrites(cmd.Command, args)
}
