package v2api

import (
	"context"
	"errors"
	"strings"
	"time"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/watch"
)

// expiryRetryDelay is how long ExpireDirectories waits after a failure before it starts over.
const expiryRetryDelay = time.Second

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
	p := plan{cause: mvcc.Expired}
	p.txn.Compare = []mvcc.Compare{{KeyRange: markerKey, Target: mvcc.CompareModRevision, Number: marker.ModRevision}}
	p.deleteDirectory(dir)

	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	_, err := s.Write(ctx, &mvcc.Request{Op: mvcc.Op{Txn: &p.txn}})
	if errors.Is(err, mvcc.ErrTooMuchWork) {
		// The directory is too large for one log entry. A retry would fail too, and block the others.
		return nil
	}
	return err
}
