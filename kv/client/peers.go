package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
)

// Peers asks store nodes to describe themselves, which is how a starting node finds the nodes with
// which it forms or joins a cluster. Each reply is a membership.Peer in JSON.
//
// Peers sends PINGD PEER concurrently to every address in cfg.Addrs, including all addresses of a
// host name. Each node gets one attempt, limited by cfg.TryTimeout. Peers returns the replies in
// the order of the addresses. If no node replies, it returns all errors joined, including ErrAuth
// if a node rejected the password.
func Peers(ctx context.Context, cfg Config) ([]json.RawMessage, error) {
	c, err := New(cfg)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	c.resolveSeeds(ctx)
	nodes, err := c.candidates(ctx)
	if err != nil {
		return nil, err
	}
	results := make([]json.RawMessage, len(nodes))
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() { results[i], errs[i] = c.fetchPeer(ctx, n) })
	}
	wg.Wait()
	var replies []json.RawMessage
	for _, reply := range results {
		if reply != nil {
			replies = append(replies, reply)
		}
	}
	if len(replies) == 0 {
		return nil, errors.Join(errs...)
	}
	return replies, nil
}

// fetchPeer sends PINGD PEER to one node.
func (c *Client) fetchPeer(ctx context.Context, n *node) (json.RawMessage, error) {
	reply, err := c.tryNode(ctx, n, c.cfg.TryTimeout, []any{"PINGD", "PEER"})
	switch {
	case classify(err) == authFailed:
		return nil, authError(n.addr, len(c.cfg.Secrets) > 0, err)
	case err != nil:
		return nil, fmt.Errorf("ask %s: %w", n.addr, err)
	}
	text, ok := reply.(string)
	if !ok || !json.Valid([]byte(text)) {
		return nil, fmt.Errorf("ask %s: %w", n.addr, errNotJSON)
	}
	return json.RawMessage(text), nil
}

var errNotJSON = errors.New("reply is not JSON")
