package membership

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"pingd/kv/replica/transport"
)

// requester sends the requests of this package to other nodes. Client implements it, and tests
// implement it without a network.
type requester interface {
	discover(ctx context.Context, addr string) ([]Peer, error)
	identify(ctx context.Context, addr string) (transport.Identity, error)
	state(ctx context.Context, name, addr string) (NodeState, error)
	join(ctx context.Context, addr string, q JoinRequest) (JoinResponse, error)
	promise(ctx context.Context, to Founder, a Attempt) (bool, error)
	attemptStands(ctx context.Context, to Founder, number uint64) (bool, error)
	askClearance(ctx context.Context, addr string, q ClearanceRequest) (ClearanceResponse, error)
}

// Client sends the requests of this package to other nodes. All fields but Lookup are
// required.
type Client struct {
	Bus      *transport.Bus
	Pool     *transport.Pool // control connections
	Instance string          // this node's instance

	// Lookup returns the nodes that can be found through a join address. If it is nil, join
	// addresses are addresses of the cluster bus.
	Lookup func(ctx context.Context, addr string) ([]Peer, error)
}

// Peer asks the node at a bus address to describe itself.
func (c *Client) Peer(ctx context.Context, addr string) (Peer, error) {
	conn, err := c.Pool.Get(ctx, "", addr)
	if err != nil {
		return Peer{}, err
	}
	b, err := conn.Call(ctx, transport.KindPeer, nil)
	if err != nil {
		return Peer{}, fmt.Errorf("ask %s: %w", addr, err)
	}
	var p Peer
	if err := json.Unmarshal(b, &p); err != nil {
		return p, fmt.Errorf("read response from %s: %w", addr, err)
	}
	p.Name, p.Instance, p.Cluster = conn.Peer.Name, conn.Peer.Instance, cmp.Or(p.Cluster, conn.Peer.Cluster)
	p.Bus = cmp.Or(p.Bus, addr)
	return p, nil
}

// discover returns the nodes that can be found through a join address. Lookup only provides their
// addresses. Each node is then asked on the bus, where it has to prove that it knows the secret.
func (c *Client) discover(ctx context.Context, addr string) ([]Peer, error) {
	found := []Peer{{Bus: addr}}
	if c.Lookup != nil {
		var err error
		if found, err = c.Lookup(ctx, addr); err != nil {
			return nil, fmt.Errorf("ask %s: %w", addr, err)
		}
	}
	var peers []Peer
	var errs []error
	for _, f := range found {
		if f.Instance == c.Instance {
			continue
		}
		p, err := c.Peer(ctx, f.Bus)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		if f.Name != "" && f.Name != p.Name {
			errs = append(errs, newAddressConflict(f.Name, f.Bus, p.Name))
		}
		peers = append(peers, p)
	}
	return peers, errors.Join(errs...)
}

// identify returns the identity of the node at a bus address. It opens a new connection, because a
// pooled connection may still lead to a node that has since moved.
func (c *Client) identify(ctx context.Context, addr string) (transport.Identity, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, peer, err := c.Bus.Dial(ctx, addr, transport.Control)
	if err != nil {
		return transport.Identity{}, err
	}
	_ = conn.Close()
	return peer, nil
}

// state asks a member for its state.
func (c *Client) state(ctx context.Context, name, addr string) (NodeState, error) {
	conn, err := c.Pool.Get(ctx, name, addr)
	if err != nil {
		return NodeState{}, err
	}
	b, err := conn.Call(ctx, transport.KindState, nil)
	if err != nil {
		return NodeState{}, fmt.Errorf("ask %s for its state: %w", name, err)
	}
	s, ok := ParseNodeState(b)
	if !ok {
		return NodeState{}, fmt.Errorf("ask %s for its state: malformed response", name)
	}
	return s, nil
}

func (c *Client) join(ctx context.Context, addr string, q JoinRequest) (resp JoinResponse, err error) {
	err = c.call(ctx, addr, transport.KindJoin, q, &resp)
	return resp, err
}

func (c *Client) askClearance(ctx context.Context, addr string, q ClearanceRequest) (resp ClearanceResponse, err error) {
	err = c.call(ctx, addr, transport.KindClear, q, &resp)
	return resp, err
}

// promise asks a founder to promise to take part in attempt a.
func (c *Client) promise(ctx context.Context, to Founder, a Attempt) (granted bool, err error) {
	err = c.call(ctx, to.Raft, transport.KindPromise, a, &granted)
	return granted, err
}

// attemptStands asks an initiator whether it still pursues its attempt with that number. After an
// error, the attempt must be assumed to stand.
func (c *Client) attemptStands(ctx context.Context, to Founder, number uint64) (stands bool, err error) {
	conn, err := c.Pool.Get(ctx, to.Name, to.Raft)
	if err != nil {
		return true, err
	}
	if conn.Peer.Instance != to.Instance {
		return true, transport.ErrRefused // the address belongs to another node now
	}
	stands = true
	err = c.call(ctx, to.Raft, transport.KindAttemptStands, number, &stands)
	return stands, err
}

// call sends a request and decodes its response. Both are JSON.
func (c *Client) call(ctx context.Context, addr string, kind byte, request, response any) error {
	conn, err := c.Pool.Get(ctx, "", addr)
	if err != nil {
		return err
	}
	payload, err := json.Marshal(request)
	if err != nil {
		return fmt.Errorf("write request: %w", err)
	}
	b, err := conn.Call(ctx, kind, payload)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, response); err != nil {
		return fmt.Errorf("read response from %s: %w", addr, err)
	}
	return nil
}

// askLeader sends q to the node at addr, and follows its referrals to the leader.
func askLeader(ctx context.Context, r requester, addr string, q JoinRequest) error {
	ctx, cancel := context.WithTimeout(ctx, 2*ChangeWait)
	defer cancel()
	const maxNodesAsked = 3
	for range maxNodesAsked {
		resp, err := r.join(ctx, addr, q)
		if err != nil {
			return fmt.Errorf("ask %s to join: %w", addr, err)
		}
		switch {
		case resp.NameTaken:
			return fmt.Errorf("join as %s: %w", q.Member.Name, ErrNameTaken)
		case resp.Removed:
			return ErrRemoved
		case resp.Conflict:
			return addressConflict(resp.Retry)
		case resp.Retry != "":
			return fmt.Errorf("ask %s to join: %s", addr, resp.Retry)
		case resp.Leader == "":
			return nil
		}
		addr = resp.Leader
	}
	return errors.New("ask to join: no node responds as the leader")
}
