package replica

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/backoff"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/membership"
	"pingd/kv/replica/transport"
)

// Transfer makes the named node the leader, or, if name is empty, the follower with the
// longest log. It works on every node. Errors: ErrUnknown, ErrNoLeader, or Raft's.
func (r *Replica) Transfer(ctx context.Context, name string) error {
	return r.atLeader(ctx, transport.KindTransfer, name, r.transferAsLeader)
}

// Remove removes the named node from the cluster. It works on every node; a leader
// hands its leadership over before it is removed. Errors: ErrUnknown, ErrLast,
// ErrNoLeader, or Raft's.
func (r *Replica) Remove(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, removeWait)
	defer cancel()
	for tried := false; ; tried = true {
		err := r.atLeader(ctx, transport.KindRemove, name, r.removeAsLeader)
		switch {
		case tried && isRemote(err, ErrUnknown):
			return nil // the earlier try has removed it
		case !isRemote(err, errHandOver) && !isRemote(err, ErrNoLeader) && !isRemote(err, raft.ErrNotLeader) &&
			!isRemote(err, raft.ErrLeadershipLost) || ctx.Err() != nil:
			return err
		}
		backoff.Sleep(ctx, retryInterval) // the leader changes
	}
}

const removeWait = 10 * time.Second

// errHandOver is the answer of a leader that was asked to remove itself: it has handed
// its leadership over, or tried to, and the next leader can be asked. Earlier versions
// compare the text.
var errHandOver = errors.New("the leader hands its leadership over before it is removed")

// isRemote reports whether err is target, or another node's error with the text of
// target.
func isRemote(err, target error) bool {
	var remote transport.RemoteError
	return errors.Is(err, target) || errors.As(err, &remote) && strings.Contains(string(remote), target.Error())
}

// atLeader calls f if this node leads, or sends the leader a request that does.
func (r *Replica) atLeader(ctx context.Context, kind byte, name string, f func(context.Context, string) error) error {
	ctx, cancel := context.WithTimeout(ctx, 2*membership.ChangeWait)
	defer cancel()
	to := r.route()
	if to.Self {
		return f(ctx, name)
	}
	if to.Addr == "" {
		return ErrNoLeader
	}
	conn, err := r.control.Get(ctx, to.Name, to.Addr)
	if err != nil {
		return err
	}
	_, err = conn.Call(ctx, kind, []byte(name))
	return err
}

func (r *Replica) removeAsLeader(ctx context.Context, name string) error {
	if !r.route().Self {
		return ErrNoLeader
	}
	s, ok := r.members.Server(name)
	_, announced := r.fsm.Member(name)
	if !ok && !announced {
		return fmt.Errorf("remove %q: %w", name, ErrUnknown)
	}
	if name == r.cfg.Name {
		if r.voters() < 2 {
			return fmt.Errorf("remove %q: %w", name, ErrLast)
		}
		return errors.Join(errHandOver, r.transferAsLeader(ctx, ""))
	}
	if ok {
		if err := membership.Await(ctx, "remove member", r.raftNode().RemoveServer(s.ID, 0, membership.ChangeWait)); err != nil {
			return err
		}
	}
	r.log.Info("removed member", "member", name)
	return r.proposer.ProposeMeta(ctx, fsm.KindRemoveMember, []byte(name))
}
