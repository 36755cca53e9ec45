package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"time"
)

// Member is one node of the store in the reply to PINGD MEMBERS.
type Member struct {
	Name     string `json:"name"`
	Raft     string `json:"raft"`           // advertised address of the cluster bus, host:port
	Redis    string `json:"redis"`          // advertised Redis address, host:port
	Sentinel string `json:"sentinel"`       // advertised Sentinel address, host:port; empty if off
	Admin    string `json:"admin"`          // advertised admin address, host:port
	Etcd     string `json:"etcd,omitempty"` // advertised URL of etcd's API; empty if off
	Voter    bool   `json:"voter"`
	Leader   bool   `json:"leader"`
	Alive    bool   `json:"alive"`
}

// Members returns all nodes of the store (PINGD MEMBERS). It returns the same errors as Do.
func (c *Client) Members(ctx context.Context) ([]Member, error) {
	b, err := c.fetchJSON(ctx, "MEMBERS")
	if err != nil {
		return nil, err
	}
	members, err := parseMembers(b)
	if err == nil && len(members) > 0 {
		c.setMembers(members)
	}
	return members, err
}

// Status returns the state of one node, usually the leader, as JSON (PINGD STATUS). It prefers a
// node that knows a leader, and returns the same errors as Do.
func (c *Client) Status(ctx context.Context) (json.RawMessage, error) {
	return c.fetchJSON(ctx, "STATUS")
}

// Peer returns the JSON description that a node gives to joining nodes (PINGD PEER). It returns the
// same errors as Do.
func (c *Client) Peer(ctx context.Context) (json.RawMessage, error) { return c.fetchJSON(ctx, "PEER") }

// Transfer transfers the leadership to the named node, or to any other node if name is empty (PINGD
// TRANSFER). It returns the same errors as Do.
func (c *Client) Transfer(ctx context.Context, name string) error {
	args := []any{"PINGD", "TRANSFER"}
	if name != "" {
		args = append(args, name)
	}
	_, err := c.Do(ctx, args...)
	return err
}

// Remove removes the named node from the cluster (PINGD REMOVE). It returns the same errors as Do.
func (c *Client) Remove(ctx context.Context, name string) error {
	_, err := c.Do(ctx, "PINGD", "REMOVE", name)
	return err
}

// fetchJSON runs a read-only subcommand of PINGD whose reply is JSON.
func (c *Client) fetchJSON(ctx context.Context, sub string) (json.RawMessage, error) {
	// A node that is cut off from the majority would describe a cluster without a leader.
	state := call{client: c, args: []any{"PINGD", sub}, idempotent: true, prefer: listsLeader}
	winner, err := state.run(ctx)
	if err != nil {
		return nil, err
	}
	text, ok := winner.reply.(string)
	if !ok || !json.Valid([]byte(text)) {
		return nil, fmt.Errorf("PINGD %s: %w", sub, errNotJSON)
	}
	return json.RawMessage(text), nil
}

// parseMembers parses a JSON array of members, or an object with such an array in its field
// "members".
func parseMembers(b []byte) ([]Member, error) {
	var list []Member
	var err error
	b = bytes.TrimSpace(b)
	if len(b) > 0 && b[0] == '{' {
		wrapped := struct{ Members *[]Member }{&list}
		err = json.Unmarshal(b, &wrapped)
	} else {
		err = json.Unmarshal(b, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("parse members: %w", err)
	}
	return list, nil
}

// rankAddrs returns the addresses to try, best first: the leader, healthy members, other members,
// and then the seeds, which may reach a node whose advertised address does not work. A node is
// avoided for a while after it has failed (see node.markFailed). Such nodes come last, in the order
// in which they stop being avoided.
func rankAddrs(members []Member, seeds []string, avoidUntil func(addr string) time.Time, now time.Time) []string {
	rank := func(m Member) int {
		switch {
		case m.Leader:
			return 0
		case m.Alive:
			return 1
		}
		return 2
	}
	members = slices.Clone(members)
	slices.SortStableFunc(members, func(a, b Member) int { return rank(a) - rank(b) })
	list := make([]string, 0, len(members)+len(seeds))
	add := func(addr string) {
		if addr != "" && !slices.Contains(list, addr) {
			list = append(list, addr)
		}
	}
	for _, m := range members {
		add(m.Redis)
	}
	for _, s := range seeds {
		add(s)
	}
	avoided := make(map[string]time.Time, len(list))
	for _, addr := range list {
		if t := avoidUntil(addr); t.After(now) {
			avoided[addr] = t
		}
	}
	slices.SortStableFunc(list, func(a, b string) int { return avoided[a].Compare(avoided[b]) })
	return list
}

// candidates returns the nodes to try, best first.
func (c *Client) candidates(ctx context.Context) ([]*node, error) {
	c.mu.Lock()
	known := len(c.seeds) > 0
	c.mu.Unlock()
	if !known {
		c.resolveSeeds(ctx)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, ErrClosed
	}
	avoidUntil := func(addr string) time.Time {
		if n := c.nodes[addr]; n != nil {
			return n.avoidUntil()
		}
		return time.Time{}
	}
	addrs := rankAddrs(c.members, c.seeds, avoidUntil, time.Now())
	list := make([]*node, len(addrs))
	for i, addr := range addrs {
		list[i] = c.nodeAt(addr)
	}
	return list, nil
}

// nodeAt returns the node for an address, creating it if needed. The caller holds c.mu.
func (c *Client) nodeAt(addr string) *node {
	n := c.nodes[addr]
	if n == nil {
		n = newNode(c, addr)
		c.nodes[addr] = n
	}
	return n
}

// moveToFront returns a copy of nodes that begins with first.
func moveToFront(nodes []*node, first *node) []*node {
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n == first })
	return slices.Insert(others, 0, first)
}

// respondingFirst returns nodes with the first node that responds and knows a leader moved to the
// front.
func (c *Client) respondingFirst(ctx context.Context, nodes []*node) []*node {
	if len(nodes) < 2 {
		return nodes
	}
	winner, _ := c.requestMembers(ctx, nodes) // an error reply is a response too
	if winner == nil {
		return nodes
	}
	return moveToFront(nodes, winner.node)
}

// resolveSeeds looks up the addresses of all seeds. A name that cannot be resolved is kept, so that
// dialing it reports the reason.
func (c *Client) resolveSeeds(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var seeds []string
	names := map[string]string{}
	for _, seed := range c.cfg.Addrs {
		host, port, _ := net.SplitHostPort(seed)
		if host == "" || net.ParseIP(host) != nil {
			seeds = append(seeds, seed)
			continue
		}
		ips, err := c.cfg.LookupHost(ctx, host)
		if err != nil || len(ips) == 0 {
			seeds = append(seeds, seed)
			continue
		}
		for _, ip := range ips {
			addr := net.JoinHostPort(ip, port)
			seeds = append(seeds, addr)
			names[addr] = host
		}
	}
	c.mu.Lock()
	c.seeds, c.seedHosts = seeds, names
	c.mu.Unlock()
}
