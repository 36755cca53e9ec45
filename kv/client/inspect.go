package client

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// NodeReply is the reply of one member to a command for all.
type NodeReply struct {
	Member
	Reply any
	Err   error
}

// Each runs a command that only reads on each member, at the same time and once. It does not wait for
// members that the cluster knows to be down. Errors as Do.
func (c *Client) Each(ctx context.Context, args ...any) ([]NodeReply, error) {
	members, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	nodes, err := c.candidates(ctx)
	if err != nil {
		return nil, err
	}
	replies := make([]NodeReply, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		replies[i] = NodeReply{Member: m, Err: ErrUnavailable}
		for _, n := range nodes {
			if n.addr == m.Redis && m.Alive {
				wg.Go(func() { replies[i].Reply, replies[i].Err = c.try(ctx, n, 3*c.cfg.TryTimeout, args) })
			}
		}
	}
	wg.Wait()
	return replies, nil
}

// KeySize is the memory that a key uses with its value.
type KeySize struct {
	DB    int
	Key   string
	Type  string
	Bytes int64
}

const (
	keysAtOnce = 200 // keys of a step of KeySizes
	// restAfter is how many times as long as a step took KeySizes rests after it, so that the node
	// is busy with it for a tenth of the time at most.
	restAfter = 9
)

// KeySizes passes the keys of all databases with their sizes to visit, some hundred at a time, until visit
// returns false. One member answers from its own data, rather not the leader: clients do not notice.
func (c *Client) KeySizes(ctx context.Context, visit func([]KeySize) bool) error {
	sizes, err := c.Sizes(ctx)
	if err != nil {
		return err
	}
	cn, err := c.idleMember(ctx)
	if err != nil {
		return err
	}
	defer cn.close()
	if _, err := cn.do(ctx, "READONLY"); err != nil {
		return fmt.Errorf("READONLY: %w", err)
	}
	for db, n := range sizes {
		if n == 0 {
			continue
		}
		if _, err := cn.do(ctx, "SELECT", db); err != nil {
			return fmt.Errorf("SELECT %d: %w", db, err)
		}
		for cursor := "0"; ; {
			began := time.Now()
			reply, err := cn.do(ctx, "SCAN", cursor, "COUNT", keysAtOnce)
			if err != nil {
				return fmt.Errorf("SCAN: %w", err)
			}
			next, keys, err := parseScan(reply)
			if err != nil {
				return err
			}
			found, err := cn.measure(ctx, db, keys)
			if err != nil {
				return err
			}
			if !visit(found) {
				return nil
			}
			if cursor = next; cursor == "0" {
				break
			}
			if err := pause(ctx, restAfter*time.Since(began)); err != nil {
				return err
			}
		}
	}
	return nil
}

// idleMember connects to a member other than the leader if one answers.
func (c *Client) idleMember(ctx context.Context) (*conn, error) {
	nodes, err := c.candidates(ctx) // the leader first
	if err != nil {
		return nil, err
	}
	if len(nodes) > 1 {
		nodes = append(nodes[1:len(nodes):len(nodes)], nodes[0])
	}
	first := c.respondingFirst(ctx, nodes)[0]
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	return c.connect(ctx, first.addr)
}

// measure asks for the types and sizes of keys at once. Keys that are gone by then are left out.
func (cn *conn) measure(ctx context.Context, db int, keys []string) ([]KeySize, error) {
	stop := context.AfterFunc(ctx, func() { _ = cn.raw.Close() })
	defer stop()
	for _, k := range keys {
		_ = cn.Send("TYPE", k) // Receive returns its error
		_ = cn.Send("MEMORY", "USAGE", k)
	}
	if err := cn.Flush(); err != nil {
		return nil, err
	}
	found := make([]KeySize, 0, len(keys))
	for _, k := range keys {
		kind, err := cn.Receive()
		if err != nil {
			return nil, fmt.Errorf("TYPE: %w", err)
		}
		size, err := cn.Receive()
		if err != nil {
			return nil, fmt.Errorf("MEMORY USAGE: %w", err)
		}
		if n, ok := asInt(plain(size)); ok {
			found = append(found, KeySize{DB: db, Key: k, Type: fmt.Sprint(plain(kind)), Bytes: n})
		}
	}
	return found, nil
}
