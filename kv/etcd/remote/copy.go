package remote

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"pingd/kv/engine/mvcc"
)

const (
	// One request to the cluster has at most batchItems keys or leases, and about batchBytes.
	batchItems = 1000
	batchBytes = 1 << 20

	// holdTTL is the TTL in seconds that keeps a lease alive until the copy is complete.
	holdTTL = 3600
)

// Target applies a request to the keyspace of a pingd cluster. It may apply the request more than
// once: all requests of a copy are idempotent.
type Target func(ctx context.Context, req *mvcc.Request) (*mvcc.Response, error)

// Copied is the result of a copy that has been verified.
type Copied struct {
	Revision    int64 // of the cluster
	Overwritten int64 // keys that a client of the cluster has set since they were loaded
}

// CopyTo loads the snapshot into a cluster, and verifies the result. If replace is set, it first
// removes the cluster's etcd keys and leases. It calls
// progress with the size of each key and value, once to load it and once to verify it.
func (s *Snapshot) CopyTo(ctx context.Context, target Target, replace bool, progress func(bytes int)) (Copied, error) {
	c := copier{snapshot: s, target: target, progress: progress, sourceRevision: max(s.Revision, s.v2Index)}
	leases := slices.SortedFunc(maps.Values(s.leases), func(a, b mvcc.Lease) int { return cmp.Compare(a.ID, b.ID) })
	if err := c.load(ctx, mvcc.Load{Clear: replace}); err != nil {
		return Copied{}, err
	}
	if err := c.holdLeases(ctx, leases); err != nil {
		return Copied{}, err
	}
	if err := c.loadKeys(ctx); err != nil {
		return Copied{}, err
	}
	if err := c.verifyKeys(ctx); err != nil {
		return Copied{}, fmt.Errorf("verify the keys: %w", err)
	}
	if err := c.startLeases(ctx, leases); err != nil {
		return Copied{}, err
	}
	return c.result, nil
}

// copier holds the state of one call of CopyTo.
type copier struct {
	snapshot       *Snapshot
	target         Target
	progress       func(bytes int)
	sourceRevision int64 // no key of the snapshot has a higher revision
	result         Copied
}

func (c *copier) load(ctx context.Context, load mvcc.Load) error {
	load.Revision = c.sourceRevision
	resp, err := c.target(ctx, &mvcc.Request{Load: &load})
	if err != nil {
		return err
	}
	if resp.Revision <= c.sourceRevision {
		return fmt.Errorf("the cluster is at revision %d, which is not above the source's revision %d", resp.Revision, c.sourceRevision)
	}
	c.result.Revision = resp.Revision
	return nil
}

// holdLeases creates the leases with a TTL that outlasts the copy.
func (c *copier) holdLeases(ctx context.Context, leases []mvcc.Lease) error {
	for batch := range slices.Chunk(leases, batchItems) {
		held := slices.Clone(batch)
		for i := range held {
			held[i].TTL = max(held[i].TTL, holdTTL)
		}
		if err := c.load(ctx, mvcc.Load{Leases: held}); err != nil {
			return err
		}
	}
	return nil
}

// startLeases gives the leases their own TTLs, and verifies them.
func (c *copier) startLeases(ctx context.Context, leases []mvcc.Lease) error {
	for batch := range slices.Chunk(leases, batchItems) {
		started := time.Now()
		if err := c.load(ctx, mvcc.Load{Leases: batch}); err != nil {
			return err
		}
		// No client can renew a private lease.
		public := slices.DeleteFunc(slices.Clone(batch), func(l mvcc.Lease) bool { return l.Private })
		if len(public) == 0 {
			continue
		}
		var renew mvcc.Renew
		for _, lease := range public {
			renew.IDs = append(renew.IDs, lease.ID)
		}
		resp, err := c.target(ctx, &mvcc.Request{Renew: &renew})
		if err != nil {
			return fmt.Errorf("verify the leases: %w", err)
		}
		if len(resp.Leases) != len(public) {
			return fmt.Errorf("verify the leases: the cluster reported %d of %d", len(resp.Leases), len(public))
		}
		for i, want := range public {
			got := resp.Leases[i].TTL
			ranOut := got == 0 && time.Since(started).Seconds() >= float64(want.TTL)
			if got != want.TTL && !ranOut {
				return fmt.Errorf("verify the leases: lease %x has a TTL of %d s in the cluster, and of %d s in the source", want.ID, got, want.TTL)
			}
		}
	}
	return nil
}

// liveKeys iterates over the keys of the snapshot whose lease has not ended.
func (c *copier) liveKeys() iter.Seq2[*mvcc.KeyValue, error] {
	return func(yield func(*mvcc.KeyValue, error) bool) {
		for kv, err := range c.snapshot.keys.all() {
			if err == nil && c.snapshot.hasEnded(kv.Lease) {
				continue
			}
			c.progress(len(kv.Key) + len(kv.Value))
			if !yield(kv, err) {
				return
			}
		}
	}
}

func (c *copier) loadKeys(ctx context.Context) error {
	var batch []*mvcc.KeyValue
	size := 0
	for kv, err := range c.liveKeys() {
		if err != nil {
			return err
		}
		kvSize := len(kv.Key) + len(kv.Value)
		if len(batch) == batchItems || len(batch) > 0 && size+kvSize > batchBytes {
			if err := c.load(ctx, mvcc.Load{KVs: batch}); err != nil {
				return err
			}
			batch, size = nil, 0
		}
		batch = append(batch, kv)
		size += kvSize
	}
	return c.load(ctx, mvcc.Load{KVs: batch})
}

// verifyKeys reads the keys of the cluster, and checks that they include all keys of the snapshot.
func (c *copier) verifyKeys(ctx context.Context) error {
	next, stop := iter.Pull2(allKeys(func(r mvcc.KeyRange, limit int64) (*mvcc.RangeResult, error) {
		resp, err := c.target(ctx, &mvcc.Request{Op: mvcc.Op{Range: &mvcc.Range{KeyRange: r, Limit: limit}}})
		switch {
		case errors.Is(err, mvcc.ErrTooMuchWork):
			return nil, errPageTooLarge
		case err != nil:
			return nil, err
		case resp.Range == nil:
			return nil, errors.New("the cluster sent an unexpected response")
		}
		return resp.Range, nil
	}))
	defer stop()

	for want, err := range c.liveKeys() {
		if err != nil {
			return err
		}
		got, err, ok := next()
		for ok && err == nil && bytes.Compare(got.Key, want.Key) < 0 { // a key that only the cluster has
			got, err, ok = next()
		}
		switch {
		case err != nil:
			return err
		case !ok || !bytes.Equal(got.Key, want.Key):
			return fmt.Errorf("key %.200q is missing in the cluster", want.Key)
		case got.ModRevision > c.sourceRevision:
			c.result.Overwritten++
		case !sameState(got, want):
			return fmt.Errorf("key %.200q differs between the source and the cluster", want.Key)
		}
	}
	return nil
}

func sameState(a, b *mvcc.KeyValue) bool {
	return bytes.Equal(a.Value, b.Value) && a.Lease == b.Lease &&
		a.CreateRevision == b.CreateRevision && a.ModRevision == b.ModRevision && a.Version == b.Version
}
