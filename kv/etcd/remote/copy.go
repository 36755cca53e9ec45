package remote

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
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
// removes the cluster's etcd keys and leases. It calls progress with the size of each key and
// value, once to load it and once to verify it.
func (s *Snapshot) CopyTo(ctx context.Context, target Target, replace bool, progress func(bytes int)) (Copied, error) {
	c := copier{snapshot: s, target: target, progress: progress, sourceRevision: max(s.Revision, s.v2Index)}
	leases := slices.SortedFunc(maps.Values(s.leases), func(a, b mvcc.Lease) int { return cmp.Compare(a.ID, b.ID) })
	if err := c.load(ctx, mvcc.Load{Clear: replace}); err != nil {
		return Copied{}, err
	}
	if err := c.holdLeases(ctx, leases); err != nil {
		return Copied{}, err
	}
	if err := c.eachBatch(func(batch []*mvcc.KeyValue) error { return c.load(ctx, mvcc.Load{KVs: batch}) }); err != nil {
		return Copied{}, err
	}
	if err := c.eachBatch(func(batch []*mvcc.KeyValue) error { return c.verifyBatch(ctx, batch) }); err != nil {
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

// eachBatch calls do with the keys of the snapshot whose lease has not ended, in order and in
// batches that suit one request.
func (c *copier) eachBatch(do func(batch []*mvcc.KeyValue) error) error {
	var batch []*mvcc.KeyValue
	size := 0
	for kv, err := range c.snapshot.keys.all() {
		if err != nil {
			return err
		}
		if c.snapshot.hasEnded(kv.Lease) {
			continue
		}
		kvSize := len(kv.Key) + len(kv.Value)
		if len(batch) == batchItems || len(batch) > 0 && size+kvSize > batchBytes {
			if err := do(batch); err != nil {
				return err
			}
			batch, size = nil, 0
		}
		batch = append(batch, kv)
		size += kvSize
		c.progress(kvSize)
	}
	if len(batch) == 0 {
		return nil
	}
	return do(batch)
}

// verifyBatch reads the cluster's keys from the first to the last key of a batch, and checks that
// they include the batch. One request suffices unless the cluster has other keys in between.
func (c *copier) verifyBatch(ctx context.Context, batch []*mvcc.KeyValue) error {
	end := append(slices.Clone(batch[len(batch)-1].Key), 0)
	limit := int64(len(batch))
	for len(batch) > 0 {
		read := &mvcc.Range{KeyRange: mvcc.KeyRange{Key: batch[0].Key, End: end}, Limit: limit}
		resp, err := c.target(ctx, &mvcc.Request{Op: mvcc.Op{Range: read}})
		switch {
		case errors.Is(err, mvcc.ErrTooMuchWork) && limit > 1: // the other keys are large
			limit = max(1, limit/16)
			continue
		case err != nil:
			return err
		case resp.Range == nil || len(resp.Range.KVs) == 0 || !bytes.Equal(resp.Range.KVs[0].Key, batch[0].Key):
			return fmt.Errorf("key %.200q is missing in the cluster", batch[0].Key)
		}
		// If a key is missing, no later key matches it, and the next request begins with it.
		for _, got := range resp.Range.KVs {
			if len(batch) == 0 || !bytes.Equal(got.Key, batch[0].Key) {
				continue
			}
			if got.ModRevision > c.sourceRevision {
				c.result.Overwritten++
			} else if !sameState(got, batch[0]) {
				return fmt.Errorf("key %.200q differs between the source and the cluster", got.Key)
			}
			batch = batch[1:]
		}
	}
	return nil
}

func sameState(a, b *mvcc.KeyValue) bool {
	return bytes.Equal(a.Value, b.Value) && a.Lease == b.Lease &&
		a.CreateRevision == b.CreateRevision && a.ModRevision == b.ModRevision && a.Version == b.Version
}
