package client

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// NodeReply is one member's result for Client.Each.
type NodeReply struct {
	Member
	Reply any
	Err   error
}

// Each sends a read-only command to all members concurrently, without retries. A member that the
// cluster knows to be down is skipped and gets ErrUnavailable. Each returns the same errors as Do.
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
				timeout := 3 * c.cfg.TryTimeout // generous, because there is no retry
				wg.Go(func() { replies[i].Reply, replies[i].Err = c.tryNode(ctx, n, timeout, args) })
			}
		}
	}
	wg.Wait()
	return replies, nil
}

// KeySize describes the memory that a key and its value use.
type KeySize struct {
	DB    int
	Key   string
	Type  string
	Bytes int64
}

const (
	keysPerStep = 200 // the COUNT for each SCAN of KeySizes
	// After each step, KeySizes rests for restFactor times the duration of the step, so that it
	// keeps the node busy for at most a tenth of the time.
	restFactor = 9
)

// KeySizes scans all databases and passes the keys with their sizes to visit, in batches, until
// visit returns false. It reads the local data of one member, preferably a follower, so that other
// clients are not slowed down.
func (c *Client) KeySizes(ctx context.Context, visit func([]KeySize) bool) error {
	sizes, err := c.Sizes(ctx)
	if err != nil {
		return err
	}
	cn, err := c.connectToFollower(ctx)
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
			reply, err := cn.do(ctx, "SCAN", cursor, "COUNT", keysPerStep)
			if err != nil {
				return fmt.Errorf("SCAN: %w", err)
			}
			next, keys, err := parseScan(reply)
			if err != nil {
				return err
			}
			found, err := cn.keySizes(ctx, db, keys)
			if err != nil {
				return err
			}
			if !visit(found) {
				return nil
			}
			cursor = next
			if cursor == "0" {
				break
			}
			if err := sleepWithJitter(ctx, restFactor*time.Since(began)); err != nil {
				return err
			}
		}
	}
	return nil
}

// connectToFollower connects to a follower, or to the leader if no follower responds.
func (c *Client) connectToFollower(ctx context.Context) (*conn, error) {
	nodes, err := c.candidates(ctx) // the leader first
	if err != nil {
		return nil, err
	}
	if len(nodes) > 1 {
		nodes = append(nodes[1:len(nodes):len(nodes)], nodes[0]) // move the leader to the end
	}
	first := c.respondingFirst(ctx, nodes)[0]
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	return c.connect(ctx, first.addr)
}

// keySizes fetches the types and sizes of keys in one pipeline. It omits keys that no longer exist.
func (cn *conn) keySizes(ctx context.Context, db int, keys []string) ([]KeySize, error) {
	stop := context.AfterFunc(ctx, func() { _ = cn.raw.Close() })
	defer stop()
	for _, k := range keys {
		_ = cn.Send("TYPE", k) // Flush or Receive reports a failure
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
		if n, ok := asInt(bytesToStrings(size)); ok {
			found = append(found, KeySize{DB: db, Key: k, Type: fmt.Sprint(bytesToStrings(kind)), Bytes: n})
		}
	}
	return found, nil
}
