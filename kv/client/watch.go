package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Batch sizes for reading keys.
const (
	scanCount = 1000 // keys per SCAN
	mgetCount = 500  // values per MGET
	maxDirty  = 500  // if more keys have changed, all keys are read instead
)

// readTimeout limits each command that a watch sends.
const readTimeout = 5 * time.Second

// Watch calls fn with all keys that begin with prefix and their values, once at the start and then
// after every change, until ctx is done. Changes that happen during a call of fn lead to one
// further call. fn is not called if the result is unchanged or while no node responds, so the last
// result stays in effect. fn owns the map. Keys whose value is not a string are omitted.
//
// Watch subscribes to keyspace events before it reads the keys, so it misses no change. It also
// reads all keys again after each reconnect and every Config.Resync.
//
// Watch returns the context's error when ctx is done. If the store rejects the password at the
// start, it returns ErrAuth immediately.
func (c *Client) Watch(ctx context.Context, prefix string, fn func(map[string]string)) error {
	w := watch{client: c, prefix: prefix, fn: fn, changes: newChangeSet()}
	return c.withSubscription(ctx, &subscription{client: c, pattern: true, topic: prefix, report: w.changes.add}, w.run)
}

// withSubscription calls run while sub runs in the background. When either of them fails or
// returns, the other is cancelled.
func (c *Client) withSubscription(ctx context.Context, sub *subscription, run func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := sub.run(ctx); err != nil && ctx.Err() == nil {
			cancel(err)
		}
	})
	err := run(ctx)
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	cancel(err)
	wg.Wait()
	return err
}

// changeSet accumulates events until a watch or a lease handles them.
type changeSet struct {
	wake chan struct{} // signals new changes; capacity 1

	mu      sync.Mutex
	full    bool                // all keys must be read again
	dirty   map[string]struct{} // the keys that must be read again
	removed bool                // for Lease: the key was or may have been removed
}

func newChangeSet() *changeSet {
	return &changeSet{wake: make(chan struct{}, 1), dirty: map[string]struct{}{}}
}

// add records one event. It never blocks.
func (s *changeSet) add(e event) {
	s.mu.Lock()
	if e.connected || e.flushed || e.disconnected {
		s.full = true
	}
	if e.flushed || e.connected || isRemoval(e.name) {
		s.removed = true
	}
	if e.key != "" {
		s.dirty[e.key] = struct{}{}
	}
	if len(s.dirty) > maxDirty {
		s.full = true
		clear(s.dirty)
	}
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// take returns the changes since the last call.
func (s *changeSet) take() (full bool, dirty []string, removed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	full, removed = s.full, s.removed
	dirty = slices.Collect(maps.Keys(s.dirty))
	s.full, s.removed = false, false
	clear(s.dirty)
	return full, dirty, removed
}

// isRemoval reports whether a keyspace event means that the key was removed.
func isRemoval(event string) bool {
	switch event {
	case "del", "expired", "evicted", "rename_from", "move_from":
		return true
	}
	return false
}

// watch is the state of one call of Watch or WatchServers.
type watch struct {
	client      *Client
	prefix      string
	fn          func(map[string]string)
	changes     *changeSet
	withOptions bool // the keys are backends, whose options keys are read too

	last    map[string]string // what fn received last; nil before the first call
	failing bool              // the last read failed, and that has been logged
}

func (w *watch) run(ctx context.Context) error {
	resync := time.NewTimer(w.client.cfg.Resync)
	defer resync.Stop()
	for {
		var full bool
		var dirty []string
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-resync.C:
			full = true
		case <-w.changes.wake:
			full, dirty, _ = w.changes.take()
		}
		start := time.Now()
		list, err := w.read(ctx, full || w.last == nil, dirty)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, ErrAuth) && w.last == nil, errors.Is(err, ErrClosed):
			return err
		case err != nil:
			w.logReadFailure(err)
			w.changes.add(event{connected: true}) // forces a full read
			if sleepWithJitter(ctx, time.Second) != nil {
				return ctx.Err()
			}
			continue
		}
		w.update(list)
		if full {
			// A full read of a very large store can take long. Spend at most 1% of the time on it.
			resync.Reset(max(w.client.cfg.Resync, 100*time.Since(start)))
		}
	}
}

func (w *watch) logReadFailure(err error) {
	if !w.failing {
		w.failing = true
		w.client.log.Warn("could not read watched keys, keeping the last list", "prefix", w.prefix, "entries", len(w.last), "err", err)
	}
}

// update calls fn if the list has changed.
func (w *watch) update(list map[string]string) {
	if w.failing {
		w.failing = false
		w.client.log.Info("watch recovered", "prefix", w.prefix, "entries", len(list))
	}
	if w.last != nil && maps.Equal(list, w.last) {
		return
	}
	w.last = list
	w.fn(maps.Clone(list))
}

// read returns the current keys and values. Unless full is set, it fetches only the dirty keys.
func (w *watch) read(ctx context.Context, full bool, dirty []string) (map[string]string, error) {
	if full {
		return w.client.readPrefix(ctx, w.prefix, w.withOptions)
	}
	list := maps.Clone(w.last)
	for _, key := range dirty {
		delete(list, key)
	}
	return list, w.client.readValues(ctx, dirty, w.withOptions, list)
}

// doRead calls Do with a timeout of readTimeout.
func (c *Client) doRead(ctx context.Context, args ...any) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	return c.Do(ctx, args...)
}

// readPrefix reads all keys with the prefix, and their values.
func (c *Client) readPrefix(ctx context.Context, prefix string, includeOptions bool) (map[string]string, error) {
	list := map[string]string{}
	cursor := "0"
	for {
		reply, err := c.doRead(ctx, "SCAN", cursor, "MATCH", escapeGlob(prefix)+"*", "COUNT", scanCount)
		if err != nil {
			return nil, err
		}
		next, keys, err := parseScan(reply)
		if err != nil {
			return nil, err
		}
		if err := c.readValues(ctx, keys, includeOptions, list); err != nil {
			return nil, err
		}
		cursor = next
		if cursor == "0" {
			return list, nil
		}
	}
}

func parseScan(reply any) (cursor string, keys []string, err error) {
	parts, _ := reply.([]any)
	if len(parts) != 2 {
		return "", nil, fmt.Errorf("SCAN: unexpected reply %T", reply)
	}
	cursor, ok := parts[0].(string)
	elems, ok2 := parts[1].([]any)
	if !ok || !ok2 {
		return "", nil, fmt.Errorf("SCAN: unexpected elements %T, %T", parts[0], parts[1])
	}
	for _, e := range elems {
		if key, ok := e.(string); ok {
			keys = append(keys, key)
		}
	}
	return cursor, keys, nil
}

// readValues adds the values of keys to list, omitting keys that do not exist. With includeOptions,
// the keys are backends, and each address is replaced by the address with options that is stored
// under OptionsPrefix + key.
func (c *Client) readValues(ctx context.Context, keys []string, includeOptions bool, list map[string]string) error {
	for part := range slices.Chunk(keys, mgetCount) {
		args := []any{"MGET"}
		for _, k := range part {
			args = append(args, k)
		}
		if includeOptions {
			for _, k := range part {
				args = append(args, OptionsPrefix+k)
			}
		}
		reply, err := c.doRead(ctx, args...)
		if err != nil {
			return err
		}
		vals, ok := reply.([]any)
		if !ok || len(vals) != len(args)-1 {
			return fmt.Errorf("MGET: unexpected reply %T", reply)
		}
		for i, key := range part {
			value, ok := vals[i].(string)
			if !ok {
				continue
			}
			if includeOptions {
				options, _ := vals[len(part)+i].(string)
				value = withOptions(value, options)
			}
			list[key] = value
		}
	}
	return nil
}
