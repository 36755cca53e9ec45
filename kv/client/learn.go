package client

import (
	"context"
	"slices"
	"strings"
	"time"
)

// How old the list of members may be before it is requested again.
const (
	learnInterval        = time.Second            // the seeds may fail soon after the start
	learnIntervalFailure = 200 * time.Millisecond // after a failed try
	learnIntervalRedis   = time.Minute            // without the command PINGD, or the permission for it
)

// learnSoon updates the list of members in the background if it is too old. It is called
// at each use, so an idle client causes no traffic.
func (c *Client) learnSoon(failure bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	age := learnInterval
	switch {
	case c.plain:
		age = learnIntervalRedis
	case failure, incomplete(c.members):
		age = learnIntervalFailure
	}
	if c.closed || c.learning || time.Since(c.learned) < age {
		return
	}
	// Later calls need the result, so the update outlives this one.
	c.learning = c.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		c.learn(ctx)
		c.mu.Lock()
		c.learning, c.learned = false, time.Now()
		c.mu.Unlock()
	})
}

// learn updates the list of members. It stops after one try at each node: the next use of the client
// starts it again.
func (c *Client) learn(ctx context.Context) {
	c.resolve(ctx)
	winner, err := c.askMembers(ctx, nil)
	if winner == nil {
		return
	}
	if err != nil {
		if text := winner.err.Error(); strings.Contains(text, "unknown command") || strings.HasPrefix(text, "NOPERM") {
			c.mu.Lock()
			c.plain = true
			c.mu.Unlock()
		}
		return
	}
	text, _ := winner.reply.(string)
	members, err := parseMembers([]byte(text))
	if err != nil {
		c.log.Warn("invalid member list from store", "node", winner.node.addr, "err", err)
	} else if len(members) > 0 {
		c.setMembers(members)
	}
}

// askMembers sends PINGD MEMBERS to nodes, or to all known nodes if that is nil, at most once to each. The
// winner is the first node that knows a leader, or else the first that responds; nil if none does.
func (c *Client) askMembers(ctx context.Context, nodes []*node) (winner *attempt, err error) {
	members := call{client: c, args: []any{"PINGD", "MEMBERS"}, repeatable: true, nodes: nodes, prefer: listsLeader, probe: true}
	return members.run(ctx)
}

// listsLeader reports whether a reply to PINGD MEMBERS or PINGD STATUS names a leader. A node that is cut off
// from the majority knows none. A reply that is not understood counts as one with a leader.
func listsLeader(reply any) bool {
	text, _ := reply.(string)
	members, err := parseMembers([]byte(text))
	return err != nil || leaderOf(members) != ""
}

// setMembers replaces the list of members and closes connections to nodes that are
// neither in it nor a seed.
func (c *Client) setMembers(members []Member) {
	c.mu.Lock()
	c.plain = false
	c.members = members
	leader := leaderOf(members)
	changed := leader != "" && leader != c.leader
	if changed {
		c.leader = leader
	}
	var gone []*node
	for addr, n := range c.nodes {
		isMember := slices.ContainsFunc(members, func(m Member) bool { return m.Redis == addr })
		if !isMember && !slices.Contains(c.seeds, addr) {
			delete(c.nodes, addr)
			gone = append(gone, n)
		}
	}
	c.mu.Unlock()
	for _, n := range gone {
		n.pool.close()
	}
	if changed {
		c.log.Info("found store leader", "leader", leader, "members", len(members))
	}
}

// incomplete reports that the leader or a member's address is missing, as in a cluster
// that has just formed.
func incomplete(members []Member) bool {
	return leaderOf(members) == "" || slices.ContainsFunc(members, func(m Member) bool { return m.Redis == "" })
}

func leaderOf(members []Member) string {
	for _, m := range members {
		if m.Leader {
			return m.Name
		}
	}
	return ""
}
