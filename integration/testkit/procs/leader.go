package procs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/respclient"
)

// ErrNoLeader means that no majority of the stores agrees on a leader.
var ErrNoLeader = errors.New("no majority agrees on a leader")

// commandTimeout limits one command to one store. A paused store accepts connections but never
// replies.
const commandTimeout = 300 * time.Millisecond

// Leader returns the store that claims to be the leader, and that a majority of all stores report
// as the leader (PINGD MEMBERS). It returns ErrNoLeader if there is none.
//
// Both conditions are needed. A majority keeps reporting a killed leader until its election
// timeout, and a leader that was paused still claims to lead.
func (c *Cluster) Leader(ctx context.Context) (*Node, error) {
	type answer struct {
		from, name string // the store that was asked, and the leader that it reports
		err        error
	}
	ctx = respclient.WithTLS(ctx, c.config.TLS)
	answers := make(chan answer, len(c.Stores))
	for _, n := range c.Stores {
		go func() {
			name, err := askLeader(ctx, n.Redis, c.config.Secret)
			answers <- answer{from: n.Name(), name: name, err: err}
		}()
	}
	votes, claims := map[string]int{}, map[string]bool{}
	errs := []error{ErrNoLeader}
	for range c.Stores {
		a := <-answers
		if a.err != nil {
			errs = append(errs, a.err)
			continue
		}
		votes[a.name]++
		claims[a.name] = claims[a.name] || a.name == a.from
	}
	for _, n := range c.Stores {
		if claims[n.Name()] && votes[n.Name()] > len(c.Stores)/2 {
			return n, nil
		}
	}
	return nil, errors.Join(errs...)
}

// WaitLeader polls Leader until there is one.
func (c *Cluster) WaitLeader(ctx context.Context) (*Node, error) {
	var leader *Node
	err := testkit.Poll(ctx, func(ctx context.Context) (err error) {
		leader, err = c.Leader(ctx)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("wait for a leader: %w\n%s", err, c.storeTails(8))
	}
	return leader, nil
}

// WaitHealthy waits until every store reports the same leader and sees all stores as live voters
// whose addresses it knows.
// Use it to let the cluster recover before the next fault.
func (c *Cluster) WaitHealthy(ctx context.Context) (*Node, error) {
	var leader *Node
	err := testkit.Poll(ctx, func(ctx context.Context) (err error) {
		if leader, err = c.Leader(ctx); err != nil {
			return err
		}
		for _, n := range c.Stores {
			members, err := askMembers(respclient.WithTLS(ctx, c.config.TLS), n.Redis, c.config.Secret)
			if err != nil {
				return err
			}
			if healthy := countHealthyVoters(members, leader.Name()); healthy != len(c.Stores) {
				return fmt.Errorf("%w: %s sees %d of %d stores as live voters with addresses", errNotYet, n.Name(), healthy, len(c.Stores))
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("wait for a healthy cluster: %w\n%s", err, c.storeTails(8))
	}
	return leader, nil
}

func (c *Cluster) storeTails(lines int) string {
	var text string
	for _, n := range c.Stores {
		text += fmt.Sprintf("--- %s (%s)\n%s\n", n.Name(), n.state(), n.Tail(lines))
	}
	return text
}

// member has the fields of an entry of PINGD MEMBERS that this package uses.
type member struct {
	Name                 string
	Redis                string // empty until the member has announced its addresses
	Voter, Leader, Alive bool
}

// countHealthyVoters counts the members that are live voters and have announced their addresses,
// which Sentinel needs before it reports a member. It returns 0 unless the member named leader is
// marked as the leader.
func countHealthyVoters(members []member, leader string) int {
	healthy, leads := 0, false
	for _, m := range members {
		if m.Voter && m.Alive && m.Redis != "" {
			healthy++
		}
		leads = leads || (m.Leader && m.Name == leader)
	}
	if !leads {
		return 0
	}
	return healthy
}

func askMembers(ctx context.Context, addr, secret string) ([]member, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	reply, err := respclient.AskAs(ctx, addr, secret, "PINGD", "MEMBERS")
	if err != nil {
		return nil, fmt.Errorf("ask %s for its members: %w", addr, err)
	}
	return parseMembers(reply.Text)
}

func parseMembers(text string) ([]member, error) {
	var members []member
	if err := json.Unmarshal([]byte(text), &members); err != nil {
		return nil, fmt.Errorf("parse members: %w", err)
	}
	return members, nil
}

// askLeader returns the name of the leader that the store at addr reports.
func askLeader(ctx context.Context, addr, secret string) (string, error) {
	members, err := askMembers(ctx, addr, secret)
	if err != nil {
		return "", err
	}
	for _, m := range members {
		if m.Leader {
			return m.Name, nil
		}
	}
	return "", fmt.Errorf("%s: %w", addr, ErrNoLeader)
}
