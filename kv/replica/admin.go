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

// Transfer makes the named node the leader. If name is empty, it chooses the most suitable
// follower. It can be called on any node. It returns ErrUnknown, ErrNoLeader or an error of Raft.
func (r *Replica) Transfer(ctx context.Context, name string) error {
	return r.runOnLeader(ctx, transport.KindTransfer, name, r.transferAsLeader)
}

// Remove removes the named node from the cluster. It can be called on any node. If the named node
// is the leader, it first transfers its leadership. Remove returns ErrUnknown, ErrLast, ErrNoLeader
// or an error of Raft.
func (r *Replica) Remove(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, removeWait)
	defer cancel()
	for retrying := false; ; retrying = true {
		err := r.runOnLeader(ctx, transport.KindRemove, name, r.removeAsLeader)
		if retrying && isLocalOrRemote(err, ErrUnknown) {
			return nil // an earlier attempt has removed the node
		}
		leaderChanging := isLocalOrRemote(err, errLeaderTransferring) || isLocalOrRemote(err, ErrNoLeader) ||
			isLocalOrRemote(err, raft.ErrNotLeader) || isLocalOrRemote(err, raft.ErrLeadershipLost)
		if !leaderChanging || ctx.Err() != nil {
			return err
		}
		backoff.Sleep(ctx, retryInterval) // wait for the next leader
	}
}

// removeWait is the timeout for Remove, including all its retries.
const removeWait = 10 * time.Second

// errLeaderTransferring is the response of a leader that was asked to remove itself. It has tried
// to transfer its leadership, and the next leader has to be asked. Older versions match the text,
// so it must not change.
var errLeaderTransferring = errors.New("the leader hands its leadership over before it is removed")

// isLocalOrRemote reports whether err is target, or an error from another node that contains the
// text of target.
func isLocalOrRemote(err, target error) bool {
	var remote transport.RemoteError
	return errors.Is(err, target) || (errors.As(err, &remote) && strings.Contains(string(remote), target.Error()))
}

// runOnLeader calls f if this node is the leader. Otherwise it sends the leader a request of the
// given kind, which makes the leader call f.
func (r *Replica) runOnLeader(ctx context.Context, kind byte, name string, f func(context.Context, string) error) error {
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

// removeAsLeader implements Remove on the leader. It removes the node from Raft's configuration,
// and then its record from the log.
func (r *Replica) removeAsLeader(ctx context.Context, name string) error {
	if !r.route().Self {
		return ErrNoLeader
	}
	s, inConfiguration := r.members.Server(name)
	_, hasRecord := r.fsm.Member(name)
	if !inConfiguration && !hasRecord {
		return fmt.Errorf("remove %q: %w", name, ErrUnknown)
	}
	if name == r.cfg.Name {
		if r.voterCount() < 2 {
			return fmt.Errorf("remove %q: %w", name, ErrLast)
		}
		return errors.Join(errLeaderTransferring, r.transferAsLeader(ctx, ""))
	}
	if inConfiguration {
		if err := membership.Await(ctx, "remove member", r.raftNode().RemoveServer(s.ID, 0 /* prevIndex: any */, membership.ChangeWait)); err != nil {
			return err
		}
	}
	r.log.Info("removed member", "member", name)
	return r.proposer.ProposeMeta(ctx, fsm.KindRemoveMember, []byte(name))
}
