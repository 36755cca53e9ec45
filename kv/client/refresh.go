package client

import (
	"context"
	"slices"
	"strings"
	"time"
)

// The maximum age of the member list in different situations.
const (
	refreshInterval             = time.Second            // short, because the seeds may fail soon after startup
	refreshIntervalAfterFailure = 200 * time.Millisecond // also used while the list is incomplete
	refreshIntervalNoMemberList = time.Minute            // the store is a plain Redis, or this password may not run PINGD
)

// refreshMembersIfStale refreshes the member list in the background if it is too old. It is called
// whenever the client is used, instead of by a timer, so an idle client causes no traffic.
func (c *Client) refreshMembersIfStale(failure bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maxAge := refreshInterval
	switch {
	case c.noMemberList:
		maxAge = refreshIntervalNoMemberList
	case failure, isIncomplete(c.members):
		maxAge = refreshIntervalAfterFailure
	}
	if c.closed || c.refreshing || time.Since(c.membersRefreshed) < maxAge {
		return
	}
	// The refresh benefits later calls, so it does not use the current call's context.
	c.refreshing = c.spawn(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		c.refreshMembers(ctx)
		c.mu.Lock()
		c.refreshing, c.membersRefreshed = false, time.Now()
		c.mu.Unlock()
	})
}

// refreshMembers fetches the member list. It tries each node at most once; if all fail, the next
// use of the client starts another refresh.
func (c *Client) refreshMembers(ctx context.Context) {
	c.resolveSeeds(ctx)
	winner, err := c.requestMembers(ctx, nil)
	if winner == nil {
		return
	}
	// An error reply may show that the store has no member list to offer.
	if err != nil {
		if text := winner.err.Error(); strings.Contains(text, "unknown command") || strings.HasPrefix(text, "NOPERM") {
			c.mu.Lock()
			c.noMemberList = true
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

// requestMembers sends PINGD MEMBERS at most once to each of nodes, or to each known node if nodes
// is nil. The winner is the first node that knows a leader, or else the first node that responds.
// It is nil if no node responds.
func (c *Client) requestMembers(ctx context.Context, nodes []*node) (winner *attempt, err error) {
	members := call{client: c, args: []any{"PINGD", "MEMBERS"}, idempotent: true, nodes: nodes, prefer: listsLeader, probe: true}
	return members.run(ctx)
}

// listsLeader reports whether a reply to PINGD MEMBERS or PINGD STATUS names a leader. A node that
// is cut off from the majority names none. A reply that cannot be parsed counts as naming a leader.
func listsLeader(reply any) bool {
	text, _ := reply.(string)
	members, err := parseMembers([]byte(text))
	return err != nil || leaderOf(members) != ""
}

// setMembers replaces the list of members and closes connections to nodes that are
// neither in it nor a seed.
func (c *Client) setMembers(members []Member) {
	c.mu.Lock()
	c.noMemberList = false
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

// isIncomplete reports whether the leader or a member's address is missing from the list, as
// happens in a cluster that has just formed.
func isIncomplete(members []Member) bool {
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
