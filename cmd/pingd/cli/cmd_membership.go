package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/kv/client"
	"pingd/kv/replica/membership"
)

// withMembersHint adds a hint on how to list the node names if err is an error reply from the
// store.
func (e *env) withMembersHint(err error) error {
	if _, ok := errors.AsType[*client.ReplyError](err); ok {
		return fmt.Errorf("%w\nhint: pingd members --join=%s lists the names", err, e.storeAddrs()[0])
	}
	return err
}

// removeCmd is "pingd remove".
type removeCmd struct {
	Name string `arg:"" name:"NAME"`
}

// Run removes a store node from the cluster.
func (c *removeCmd) Run(ctx context.Context, e *env) error {
	return e.withClusterAdmin(ctx, changeTimeout, c.runWith)
}

func (c *removeCmd) runWith(ctx context.Context, e *env, cluster clusterAdmin) error {
	// If no store is reachable, fail now instead of after the longer timeout of the change.
	if _, err := currentMembers(ctx, cluster); errors.Is(err, client.ErrUnavailable) {
		return err
	}
	err := cluster.Remove(ctx, c.Name)
	members, membersErr := currentMembers(ctx, cluster)
	if err != nil {
		// A missing leader explains the failure better than the error of the request does.
		noLeader := membersErr == nil && len(members) > 0 && leaderOf(members) == ""
		switch {
		case noLeader && errors.Is(err, client.ErrUncertain):
			return fmt.Errorf("remove %s: %w: %w", c.Name, client.ErrUncertain, noLeaderError(members))
		case noLeader:
			return fmt.Errorf("remove %s: %w", c.Name, noLeaderError(members))
		default:
			return e.withMembersHint(err)
		}
	}
	fmt.Fprintf(e.out, "%s is no longer a member\n", c.Name)
	if membersErr == nil {
		e.warnIfTwoVoters(members)
	}
	return nil
}

// currentMembers returns the members, even if ctx has expired while waiting for a change.
func currentMembers(ctx context.Context, cluster clusterAdmin) ([]client.Member, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), queryTimeout)
	defer cancel()
	return cluster.Members(ctx)
}

// leaderOf returns the name of the leader, or "" if no leader is alive.
func leaderOf(members []client.Member) string {
	for _, m := range members {
		if m.Leader && m.Alive {
			return m.Name
		}
	}
	return ""
}

// transferCmd is "pingd transfer".
type transferCmd struct {
	Name string `arg:"" optional:"" name:"NAME"` // the new leader; if empty, any other voter will do
}

// Run transfers leadership.
func (c *transferCmd) Run(ctx context.Context, e *env) error {
	return e.withClusterAdmin(ctx, changeTimeout, c.runWith)
}

func (c *transferCmd) runWith(ctx context.Context, e *env, cluster clusterAdmin) error {
	// The old leader's name is needed to tell whether a transfer without a reply succeeded.
	members, err := currentMembers(ctx, cluster)
	if errors.Is(err, client.ErrUnavailable) {
		return err
	}
	oldLeader := leaderOf(members)
	if err := cluster.Transfer(ctx, c.Name); err != nil {
		if err := c.checkFailedTransfer(ctx, e, cluster, oldLeader, err); err != nil {
			return err
		}
	}
	fmt.Fprintln(e.out, "leadership transferred")
	return nil
}

// checkFailedTransfer finds out what became of a transfer that returned transferErr. It returns nil
// if leadership moved anyway, as happens when the old leader exits without replying. Otherwise it
// returns an error that explains the state of the cluster.
func (c *transferCmd) checkFailedTransfer(ctx context.Context, e *env, cluster clusterAdmin, oldLeader string, transferErr error) error {
	members, err := awaitLeader(ctx, cluster, oldLeader)
	if err != nil || len(members) == 0 {
		return transferErr
	}
	isLiveFollower := func(m client.Member) bool { return m.Voter && m.Alive && !m.Leader }
	isTarget := func(m client.Member) bool { return m.Name == c.Name }
	leader := leaderOf(members)
	anyTarget := c.Name == ""
	leaderChanged := oldLeader != "" && leader != oldLeader
	switch {
	case leader == "":
		return fmt.Errorf("transfer leadership: %w", noLeaderError(members))
	case leader == c.Name || (anyTarget && leaderChanged):
		return nil
	case anyTarget && !slices.ContainsFunc(members, isLiveFollower):
		return errors.New("transfer leadership: no other voting store is alive\nhint: pingd members lists the stores")
	case !anyTarget && !slices.ContainsFunc(members, isTarget):
		return e.withMembersHint(transferErr)
	default:
		return fmt.Errorf("%s is the leader: %w", leader, transferErr)
	}
}

// awaitLeader polls the members until there is a leader or an election should have ended. It
// accepts oldLeader as the result only after leaderLossDetection, because the other nodes may not
// have noticed yet that it is gone.
func awaitLeader(ctx context.Context, cluster clusterAdmin, oldLeader string) ([]client.Member, error) {
	for start := time.Now(); ; <-time.After(leaderPoll) {
		members, err := currentMembers(ctx, cluster)
		leader, waited := leaderOf(members), time.Since(start)
		settled := leader != "" && (leader != oldLeader || waited > leaderLossDetection)
		if err != nil || settled || waited > queryTimeout {
			return members, err
		}
	}
}

const (
	leaderPoll          = 50 * time.Millisecond
	leaderLossDetection = 500 * time.Millisecond // how long followers need to notice that the leader is gone
)

const (
	replaceTimeout  = time.Hour              // the new node has to receive all data first
	replacePoll     = 300 * time.Millisecond // between queries of the members
	replaceProgress = 5 * time.Second        // between progress messages
)

// replaceCmd is "pingd replace".
type replaceCmd struct {
	Old string `arg:"" name:"OLD"`
	New string `arg:"" name:"NEW"`
}

// Problems implements config.Checker.
func (c *replaceCmd) Problems(config.Options) []config.Problem {
	if c.Old != c.New {
		return nil
	}
	return []config.Problem{{
		Where: "pingd replace " + c.Old + " " + c.New, Rule: "names the same node twice",
		Hint: "pingd replace OLD NEW; NEW is the name that the new machine was started with",
	}}
}

// Run removes a store node once another node can take its place.
func (c *replaceCmd) Run(ctx context.Context, e *env) error {
	return e.withClusterAdmin(ctx, replaceTimeout, c.runWith)
}

// runWith removes the old node as soon as the new node is a voter, so that the cluster never has
// fewer voters than before.
func (c *replaceCmd) runWith(ctx context.Context, e *env, cluster clusterAdmin) error {
	var lastProgress, refusedSince time.Time
	for {
		members, err := cluster.Members(ctx)
		if err == nil {
			err = c.checkReady(members)
		}
		if err == nil {
			break
		}
		if !errors.Is(err, errNotReady) && !errors.Is(err, client.ErrUnavailable) {
			return err
		}
		reason := joinRefusal(ctx, cluster, c.New)
		switch {
		case reason == "":
			refusedSince = time.Time{}
		case refusedSince.IsZero():
			refusedSince = time.Now()
			lastProgress = time.Time{} // report the refusal at once
		case time.Since(refusedSince) > 2*membership.RefusalMemory:
			// The leader would have forgotten an old refusal by now, so the cause persists.
			return fmt.Errorf("replace %s: %s\nhint: then restart pingd on %s and run this command again", c.Old, reason, c.New)
		}
		if reason != "" {
			err = fmt.Errorf("%s %w: %s", c.New, errNotReady, reason)
		}
		if time.Since(lastProgress) > replaceProgress {
			lastProgress = time.Now()
			fmt.Fprintf(e.out, "waiting: %v\n", err)
		}
		select {
		case <-time.After(replacePoll):
		case <-ctx.Done():
			return fmt.Errorf("replace %s: %w", c.Old, err)
		}
	}
	removeCtx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := cluster.Remove(removeCtx, c.Old); err != nil {
		return e.withMembersHint(err)
	}
	fmt.Fprintf(e.out, "%s has replaced %s\n", c.New, c.Old)
	return nil
}

// joinRefusal returns the reason why the leader refuses to admit a node, or "".
func joinRefusal(ctx context.Context, cluster clusterAdmin, name string) string {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var status clusterStatus
	if raw, err := cluster.Status(ctx); err != nil || json.Unmarshal(raw, &status) != nil {
		return ""
	}
	return status.Refused[name]
}

// errNotReady is wrapped by errors that say why the new node cannot replace the old node yet.
var errNotReady = errors.New("is not ready")

// checkReady returns nil if the old node may be removed. It returns errNotReady until the new node
// is a live voter.
func (c *replaceCmd) checkReady(members []client.Member) error {
	find := func(name string) int {
		return slices.IndexFunc(members, func(m client.Member) bool { return m.Name == name })
	}
	if find(c.Old) < 0 {
		return fmt.Errorf("replace %s: no such member\nhint: pingd members lists the names", c.Old)
	}
	i := find(c.New)
	switch {
	case i < 0:
		return fmt.Errorf("%s %w: it has not joined yet; start it on its machine with --name=%s and --join", c.New, errNotReady, c.New)
	case !members[i].Alive:
		return fmt.Errorf("%s %w: it does not respond at %s; check its --advertise and the firewall", c.New, errNotReady, members[i].Raft)
	case !members[i].Voter:
		return fmt.Errorf("%s %w: it is still receiving the data", c.New, errNotReady)
	}
	return nil
}
