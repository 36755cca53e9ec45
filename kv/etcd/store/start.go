package store

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/engine/mvcc"
	"pingd/kv/replica/fsm"
)

const (
	// startInterval is the pause between two attempts to start while something lasting is in the
	// way, such as an older node.
	startInterval = 250 * time.Millisecond
	// noSpaceInterval is the pause while space is short. An attempt may take an entry in the log.
	noSpaceInterval = 5 * time.Second
)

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
	if cause := s.startError.Load(); cause != nil && errors.Is(*cause, ErrNoLeader) {
		return *cause // may name a member whose version is not known yet
	}
	return ErrNoLeader
}

// start takes the steps in the package comment. It tries until it succeeds or ctx is done.
func (s *Store) start(ctx context.Context) {
	var logged error // the last obstacle that was logged
	warnOnce := func(kind, err error) {
		if logged != kind {
			logged = kind
			s.log.Warn("cannot apply the settings of etcd's API yet", "err", err)
		}
	}
	for {
		err := s.tryStart(ctx)
		s.startError.Store(&err)
		pause := retryInterval
		switch _, refused := errors.AsType[mvcc.Error](err); {
		case err == nil:
			s.beginServing()
			return
		case errors.Is(err, mvcc.ErrNoSpace):
			warnOnce(mvcc.ErrNoSpace, err)
			s.beginServing() // clients can read, and can delete keys to make room
			pause = noSpaceInterval
		case refused && len(s.settings.Bridged) > 0:
			s.log.Error("cannot share these prefixes between Redis and etcd's API", "prefixes", s.settings.Bridged, "err", err)
			s.settings.Bridged = nil
		case refused: // a retry would be refused too
			s.log.Error("cannot apply the settings of etcd's API: keeping the current settings", "err", err)
			s.beginServing()
			return
		case errors.Is(err, ErrNotUpgraded):
			warnOnce(ErrNotUpgraded, err)
			pause = startInterval
		case !errors.Is(err, ErrNoLeader):
			pause = startInterval
		}
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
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
	isNew := func(prefix string) bool {
		return !slices.ContainsFunc(current.Bridged, func(bridged string) bool { return strings.HasPrefix(prefix, bridged) })
	}
	neverConfigured := len(current.Bridged) == 0 // the first entry bridges the default registry
	return neverConfigured || differs(current.Quota, wanted.Quota) ||
		differs(int64(current.HistoryAge), int64(wanted.HistoryAge)) ||
		differs(current.HistoryBytes, wanted.HistoryBytes) ||
		slices.ContainsFunc(wanted.Bridged, isNew)
}
