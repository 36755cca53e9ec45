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

// hintMembers adds to a refusal of the store how to find the names of its nodes.
func (e *env) hintMembers(err error) error {
	if _, ok := errors.AsType[*client.ReplyError](err); ok {
		return fmt.Errorf("%w\nhint: pingd members --join=%s lists the names", err, e.storeAddrs()[0])
	}
	return err
}

type removeCmd struct {
	Name string `arg:"" name:"NAME"`
}

// Run removes a store node from the cluster.
func (c *removeCmd) Run(ctx context.Context, e *env) error {
	return e.askCluster(ctx, changeTimeout, c.ask)
}

func (c *removeCmd) ask(ctx context.Context, e *env, cluster clusterAdmin) error {
	if _, err := membersNow(ctx, cluster); errors.Is(err, client.ErrUnavailable) {
		return err
	}
	err := cluster.Remove(ctx, c.Name)
	members, unknown := membersNow(ctx, cluster)
	switch {
	case err == nil:
	case unknown == nil && len(members) > 0 && leaderOf(members) == "":
		if errors.Is(err, client.ErrUncertain) {
			return fmt.Errorf("remove %s: %w: %w", c.Name, client.ErrUncertain, noLeader(members))
		}
		return fmt.Errorf("remove %s: %w", c.Name, noLeader(members))
	default:
		return e.hintMembers(err)
	}
	fmt.Fprintf(e.out, "%s is no longer a member\n", c.Name)
	if unknown == nil {
		e.warnOfTwo(members)
	}
	return nil
}

// membersNow returns the members, also if a change has used up the time of ctx.
func membersNow(ctx context.Context, cluster clusterAdmin) ([]client.Member, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askTimeout)
	defer cancel()
	return cluster.Members(ctx)
}

// leaderOf returns the name of the leader, or "" if there is none that answers.
func leaderOf(members []client.Member) string {
	for _, m := range members {
		if m.Leader && m.Alive {
			return m.Name
		}
	}
	return ""
}

type transferCmd struct {
	Name string `arg:"" optional:"" name:"NAME"`
}

// Run transfers the leadership.
func (c *transferCmd) Run(ctx context.Context, e *env) error {
	return e.askCluster(ctx, changeTimeout, c.ask)
}

func (c *transferCmd) ask(ctx context.Context, e *env, cluster clusterAdmin) error {
	members, err := membersNow(ctx, cluster) // without them, an answer that is lost stays an error
	if errors.Is(err, client.ErrUnavailable) {
		return err
	}
	before := leaderOf(members)
	if err := cluster.Transfer(ctx, c.Name); err != nil {
		if err = c.outcome(ctx, e, cluster, before, err); err != nil {
			return err
		}
	}
	fmt.Fprintln(e.out, "leadership transferred")
	return nil
}

// outcome returns nil if another store leads although the transfer failed, as when the old leader
// ended before it could answer; otherwise an error that says who leads.
func (c *transferCmd) outcome(ctx context.Context, e *env, cluster clusterAdmin, before string, failed error) error {
	members, err := awaitLeader(ctx, cluster, before)
	if err != nil || len(members) == 0 {
		return failed
	}
	follows := func(m client.Member) bool { return m.Voter && m.Alive && !m.Leader }
	named := func(m client.Member) bool { return m.Name == c.Name }
	switch leader := leaderOf(members); {
	case leader == "":
		return fmt.Errorf("transfer leadership: %w", noLeader(members))
	case leader == c.Name, c.Name == "" && before != "" && leader != before:
		return nil
	case c.Name == "" && !slices.ContainsFunc(members, follows):
		return errors.New("transfer leadership: no other store that votes is alive\nhint: pingd members shows them")
	case c.Name != "" && !slices.ContainsFunc(members, named):
		return e.hintMembers(failed)
	default:
		return fmt.Errorf("%s leads: %w", leader, failed)
	}
}

// awaitLeader returns the members once one of them leads, or after the time of an election. The others
// may not have noticed yet that the one before has ended.
func awaitLeader(ctx context.Context, cluster clusterAdmin, before string) ([]client.Member, error) {
	for start := time.Now(); ; <-time.After(leaderPoll) {
		members, err := membersNow(ctx, cluster)
		leader, waited := leaderOf(members), time.Since(start)
		if err != nil || waited > askTimeout || leader != "" && (leader != before || waited > endNoticed) {
			return members, err
		}
	}
}

const (
	leaderPoll = 50 * time.Millisecond
	endNoticed = 500 * time.Millisecond // by which the end of a leader has been noticed
)

const (
	replaceTimeout  = time.Hour              // the new node has to receive all data first
	replacePoll     = 300 * time.Millisecond // between looks at the members
	replaceProgress = 5 * time.Second        // between lines that say what the command waits for
)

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

// Run removes a store node once another one can take its place.
func (c *replaceCmd) Run(ctx context.Context, e *env) error {
	return e.askCluster(ctx, replaceTimeout, c.ask)
}

// ask removes the old node as soon as the new one votes, so that the cluster never has fewer
// voters than before.
func (c *replaceCmd) ask(ctx context.Context, e *env, cluster clusterAdmin) error {
	var reported, refusedSince time.Time
	for {
		members, err := cluster.Members(ctx)
		if err == nil {
			err = c.ready(members)
		}
		if err == nil {
			break
		}
		if !errors.Is(err, errNotReady) && !errors.Is(err, client.ErrUnavailable) {
			return err
		}
		reason := refusalOf(ctx, cluster, c.New)
		switch {
		case reason == "":
			refusedSince = time.Time{}
		case refusedSince.IsZero():
			refusedSince, reported = time.Now(), time.Time{}
		case time.Since(refusedSince) > 2*membership.RefusalMemory: // longer than a corrected mistake is remembered
			return fmt.Errorf("replace %s: %s\nhint: then restart pingd on %s and run this command again", c.Old, reason, c.New)
		}
		if reason != "" {
			err = fmt.Errorf("%s %w: %s", c.New, errNotReady, reason)
		}
		if time.Since(reported) > replaceProgress {
			reported = time.Now()
			fmt.Fprintf(e.out, "waiting: %v\n", err)
		}
		select {
		case <-time.After(replacePoll):
		case <-ctx.Done():
			return fmt.Errorf("replace %s: %w", c.Old, err)
		}
	}
	try, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := cluster.Remove(try, c.Old); err != nil {
		return e.hintMembers(err)
	}
	fmt.Fprintf(e.out, "%s has replaced %s\n", c.New, c.Old)
	return nil
}

// refusalOf returns why the leader refuses to admit a node, or the empty string.
func refusalOf(ctx context.Context, cluster clusterAdmin, name string) string {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var status clusterStatus
	if raw, err := cluster.Status(ctx); err != nil || json.Unmarshal(raw, &status) != nil {
		return ""
	}
	return status.Refused[name]
}

// errNotReady is wrapped in the reason why the new node cannot replace the old one yet.
var errNotReady = errors.New("is not ready")

// ready returns nil when the old node may be removed, and errNotReady while the new one is
// not a voter that answers.
func (c *replaceCmd) ready(members []client.Member) error {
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
		return fmt.Errorf("%s %w: it does not answer at %s; check its --advertise and the firewall", c.New, errNotReady, members[i].Raft)
	case !members[i].Voter:
		return fmt.Errorf("%s %w: it is still receiving the data", c.New, errNotReady)
	}
	return nil
}
