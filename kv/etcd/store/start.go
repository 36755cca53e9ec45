package store

import (
	"context"
	"errors"
	"slices"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/engine/mvcc"
	"pingd/kv/replica/fsm"
)

// startInterval is the pause between two attempts to start while something lasting is in the way,
// such as an older node or a full disk.
const startInterval = 250 * time.Millisecond

// Ready waits until the node has caught up once since its start, and the settings are in effect.
// Before that, Current and Header may be older than what an earlier process of the node returned.
// Write, Linearizable and Serializable call Ready themselves.
func (s *Store) Ready(ctx context.Context) error {
	if s.serving.Load() {
		return nil
	}
	check := time.NewTicker(startInterval)
	defer check.Stop()
	for waited := time.Duration(0); waited < requestWait; waited += startInterval {
		switch {
		case s.replica.Lacks(fsm.EtcdLevel):
			return ErrNotUpgraded
		case s.replica.Diverged():
			return ErrDiverged
		}
		select {
		case <-s.started:
			return nil
		case <-check.C:
		case <-s.stopped:
			return ErrStopped
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return ErrNoLeader
}

// start takes the steps in the package comment. It tries until it succeeds or ctx is done.
func (s *Store) start(ctx context.Context) {
	logged := "" // the last lasting obstacle
	for {
		err := s.tryStart(ctx)
		if err == nil {
			s.beginServing()
			if logged != "" {
				s.log.Info("etcd's API is available with the configured settings")
			}
			return
		}
		pause := retryInterval
		if !errors.Is(err, ErrNoLeader) && !errors.Is(err, ErrUncertain) && ctx.Err() == nil {
			pause = startInterval
			if kind := obstacleKind(err); kind != logged && !errors.Is(err, ErrStopped) {
				logged = kind
				s.log.Warn("cannot apply the settings of etcd's API yet", "err", err)
			}
		}
		if errors.Is(err, mvcc.ErrNoSpace) {
			s.beginServing() // clients can read, and can delete keys to make room
		}
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

// obstacleKind returns the text of err without its cause, which may contain changing numbers.
func obstacleKind(err error) string {
	if kind := errors.Unwrap(err); kind != nil {
		return kind.Error()
	}
	return err.Error()
}

func (s *Store) tryStart(ctx context.Context) error {
	if s.replica.Lacks(fsm.EtcdLevel) {
		return ErrNotUpgraded
	}
	if err := s.replica.CatchUp(ctx); err != nil {
		return translateError(ctx, err)
	}
	// The first entry is needed even for the default settings. It raises the log format version,
	// which keeps older nodes out and lets the members announce their URLs.
	if s.replica.LogLevel() >= fsm.EtcdLevel && !wouldChange(s.Current().Settings(), s.settings) {
		return nil
	}
	if _, err := s.commit(ctx, &mvcc.Request{Configure: &s.settings}); err != nil {
		return err
	}
	// The entry may have copied bridged keys, and the first read should see them.
	if err := s.replica.CatchUp(ctx); err != nil {
		return translateError(ctx, err)
	}
	return nil
}

// wouldChange reports whether configuring wanted has an effect on current.
func wouldChange(current, wanted mvcc.Settings) bool {
	differs := func(current, wanted int64) bool { return wanted != 0 && wanted != current }
	neverConfigured := len(current.Bridged) == 0 // the first entry bridges the default registry
	return neverConfigured || differs(current.Quota, wanted.Quota) ||
		differs(int64(current.HistoryAge), int64(wanted.HistoryAge)) ||
		differs(current.HistoryBytes, wanted.HistoryBytes) ||
		slices.ContainsFunc(wanted.Bridged, func(prefix string) bool { return !slices.Contains(current.Bridged, prefix) })
}
