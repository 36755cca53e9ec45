package store

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"
)

// Header is what the header of each response says about the node.
type Header struct {
	ClusterID, MemberID, Term uint64
	Revision                  int64 // at least every revision that this node has returned; see Store.Ready
}

// Header is cheap and never blocks.
func (s *Store) Header() Header {
	clusterID := s.clusterID.Load()
	if clusterID == 0 {
		if cluster := s.replica.Cluster(); cluster != "" {
			clusterID = numericID(cluster)
			s.clusterID.Store(clusterID)
		}
	}
	return Header{
		ClusterID: clusterID, MemberID: s.memberID, Term: s.replica.Term(),
		Revision: max(s.Current().Revision(), s.floor.Load()),
	}
}

// numericID derives etcd's form of an ID from the name of a node or the ID of a cluster. It is never 0.
func numericID(name string) uint64 {
	sum := sha256.Sum256([]byte(name))
	return max(1, binary.BigEndian.Uint64(sum[:]))
}

// Member is a store node.
type Member struct {
	ID        uint64 // stable, never 0
	Name      string
	PeerURL   string
	ClientURL string // empty if the node does not serve etcd's API
	Learner   bool
	Leader    bool
}

// Members returns the store nodes, sorted by name.
func (s *Store) Members() []Member {
	var list []Member
	for _, m := range s.replica.Members() {
		list = append(list, Member{
			ID: numericID(m.Name), Name: m.Name, PeerURL: "http://" + m.Raft, ClientURL: m.Etcd,
			Learner: !m.Voter, Leader: m.Leader,
		})
	}
	return list
}

// Indexes returns the commit index and the applied index of Raft.
func (s *Store) Indexes() (commit, applied uint64) { return s.replica.Indexes() }

// HasLeader reports whether the node knows a leader.
func (s *Store) HasLeader() bool { return s.replica.HasLeader() }

// leaderLostAfter is how long a node must be without a leader before LeaderLost reports it. etcd's
// default is the same.
const leaderLostAfter = 3 * time.Second

// LeaderLost returns a channel that is closed once the node has been without a leader for clearly
// longer than an ordinary election. It is already closed if that is the case now.
func (s *Store) LeaderLost() <-chan struct{} { return *s.leaderLost.Load() }

// watchLeader closes and replaces the channel of LeaderLost until ctx is done.
func (s *Store) watchLeader(ctx context.Context) {
	var timeout <-chan time.Time // nil while there is a leader, and once the loss is reported
	reported := false
	statuses := s.replica.Changes(ctx)
	for {
		select {
		case status, open := <-statuses:
			switch {
			case !open:
				return
			case status.Leader != "":
				if reported {
					s.leaderLost.Store(new(make(chan struct{})))
				}
				timeout, reported = nil, false
			case timeout == nil && !reported:
				timeout = time.After(leaderLostAfter)
			}
		case <-timeout:
			close(*s.leaderLost.Load())
			timeout, reported = nil, true
		}
	}
}

// MoveLeader transfers the leadership to a member. It works on any node.
func (s *Store) MoveLeader(ctx context.Context, id uint64) error {
	for _, m := range s.Members() {
		if m.ID != id || m.Learner {
			continue
		}
		if m.Leader {
			return nil
		}
		err := s.replica.Transfer(ctx, m.Name)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		}
		return fmt.Errorf("%w: %w", ErrUncertain, err)
	}
	return ErrUnknownMember
}
