package node

import (
	"context"
	"sync"
	"sync/atomic"
)

// pendingWatches counts the store watches that have not delivered their initial values yet. After a
// restart the proxy makes clients wait for those values: without its backends it would respond with
// 503, and without its certificates it would fail TLS handshakes.
type pendingWatches struct {
	count atomic.Int64
	lists map[string]func() // the result of expectList by prefix; used only while the proxy is built
}

// expect counts a new watch, which must call arrived at least once.
func (f *pendingWatches) expect() (arrived func()) {
	f.count.Add(1)
	return sync.OnceFunc(func() { f.count.Add(-1) })
}

// expectList is like expect, for the list of backends under a prefix. It counts a prefix only once,
// even if several routes use it.
func (f *pendingWatches) expectList(prefix string) (arrived func()) {
	if f.lists == nil {
		f.lists = map[string]func(){}
	}
	if f.lists[prefix] == nil {
		f.lists[prefix] = f.expect()
	}
	return f.lists[prefix]
}

// incomplete reports whether any watch has yet to deliver its initial values.
func (f *pendingWatches) incomplete() bool { return f.count.Load() > 0 }

// trackedState is a SharedState whose watches are counted in pending.
type trackedState struct {
	SharedState
	pending *pendingWatches
}

func (s trackedState) Watch(ctx context.Context, prefix string, fn func(map[string]string)) error {
	arrived := s.pending.expect()
	defer arrived()
	return s.SharedState.Watch(ctx, prefix, func(values map[string]string) {
		fn(values)
		arrived()
	})
}
