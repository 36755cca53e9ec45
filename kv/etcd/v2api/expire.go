package v2api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/watch"
)

// expiryRetryDelay is how long ExpireDirectories waits after a failure before it starts over.
const expiryRetryDelay = time.Second

// A part of a large directory has about expiryPartSize bytes of keys, each of which counts
// expiryKeyOverhead more. That is at most 2,048 keys, which the smallest budget of a log entry allows.
const (
	expiryPartSize    = 256 << 10
	expiryKeyOverhead = 128
)

// ExpireDirectories deletes the directories whose TTL has run out, until ctx is done. Every node that
// serves the API runs it. The deletion is conditional, so it happens once, and a client that renews
// the TTL first keeps its directory.
func ExpireDirectories(ctx context.Context, s *store.Store, hub *watch.Hub) {
	for {
		followTimers(ctx, s, hub)
		select {
		case <-time.After(expiryRetryDelay):
		case <-ctx.Done():
			return
		}
	}
}

// followTimers deletes the directories that are overdue, and then each directory whose timer ends.
// It returns after any failure.
func followTimers(ctx context.Context, s *store.Store, hub *watch.Hub) {
	start, err := expireOverdue(ctx, s)
	if err != nil {
		return
	}
	stream := hub.NewStream()
	defer stream.Close()
	if stream.Add(0, watch.Options{Range: mvcc.Prefix([]byte(TimerPrefix)), Start: start, NoPut: true, Internal: true}) != nil {
		return
	}
	for {
		batch, err := stream.Next(ctx)
		if err != nil || batch.Compacted != 0 {
			return
		}
		for _, change := range batch.Events {
			if expireIfOverdue(ctx, s, strings.TrimPrefix(string(change.KV.Key), TimerPrefix)) != nil {
				return
			}
		}
	}
}

// expireOverdue examines all directories, and returns the first revision that it has not seen.
func expireOverdue(ctx context.Context, s *store.Store) (next int64, err error) {
	view := s.Current()
	for marker := range view.Keys(mvcc.Prefix([]byte(MarkerPrefix)), 0) {
		if string(marker.Value) != HasTimer {
			continue
		}
		if err := expireIfOverdue(ctx, s, strings.TrimPrefix(string(marker.Key), MarkerPrefix)); err != nil {
			return 0, err
		}
	}
	return view.Revision() + 1, nil
}

func expireIfOverdue(ctx context.Context, s *store.Store, dir string) error {
	view := s.Current()
	markerKey, timerKey := single(MarkerPrefix+dir), single(TimerPrefix+dir)
	marker := view.Get(markerKey.Key)
	if marker == nil || string(marker.Value) != HasTimer || view.Get(timerKey.Key) != nil || !addressable(dir) {
		return nil
	}
	unchanged := []mvcc.Compare{{KeyRange: markerKey, Target: mvcc.CompareModRevision, Number: marker.ModRevision}}
	p := plan{cause: mvcc.Expired}
	p.txn.Compare = unchanged
	p.deleteDirectory(dir)
	_, err := commitExpiry(ctx, s, &p.txn)
	if !errors.Is(err, mvcc.ErrTooMuchWork) {
		return err
	}

	// The directory is too large for one log entry, so its contents go first. The markers precede the
	// timers, because a marker without its timer would expire by itself.
	for _, contents := range []mvcc.KeyRange{below(dir), below(MarkerPrefix + dir), below(TimerPrefix + dir)} {
		if overdue, err := expireInParts(ctx, s, unchanged, contents); !overdue {
			return err
		}
	}
	_, err = commitExpiry(ctx, s, &p.txn)
	return err
}

// expireInParts deletes the keys of a range in several revisions, for as long as the comparisons hold.
func expireInParts(ctx context.Context, s *store.Store, compare []mvcc.Compare, keys mvcc.KeyRange) (complete bool, err error) {
	for {
		view, err := s.Serializable(ctx)
		if err != nil {
			return false, err
		}
		part := mvcc.KeyRange{Key: keys.Key}
		size := 0
		for kv := range view.Keys(keys, 0) {
			part.End = append(slices.Clip(kv.Key), 0)
			size += expiryKeyOverhead + len(kv.Key)
			if size >= expiryPartSize {
				break
			}
		}
		if size == 0 {
			return true, nil
		}
		remove := mvcc.Op{Delete: &mvcc.Delete{KeyRange: part, Cause: mvcc.Expired}}
		if held, err := commitExpiry(ctx, s, &mvcc.Txn{Compare: compare, Success: []mvcc.Op{remove}}); !held {
			return false, err
		}
		keys.Key = part.End
	}
}

// commitExpiry runs a transaction and reports whether its comparisons held.
func commitExpiry(ctx context.Context, s *store.Store, txn *mvcc.Txn) (held bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	response, err := s.Write(ctx, &mvcc.Request{Op: mvcc.Op{Txn: txn}})
	return err == nil && response.Txn.Succeeded, err
}
