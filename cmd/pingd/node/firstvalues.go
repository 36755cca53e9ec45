package node

import (
	"context"
	"sync"
	"sync/atomic"
)

// firstValues counts the watches of the store that have not delivered their first values yet. After a
// restart the proxy lets clients wait for them: without its backends it would respond with 503, and
// without its certificates it would fail handshakes.
type firstValues struct {
	missing atomic.Int64
	lists   map[string]func() // by prefix; used only while the proxy is built
}

// expect adds a watch. The watch calls arrived once or more.
func (f *firstValues) expect() (arrived func()) {
	f.missing.Add(1)
	return sync.OnceFunc(func() { f.missing.Add(-1) })
}

// expectList is expect for the backends under a prefix. Several routes may name one prefix, which is
// watched only once.
func (f *firstValues) expectList(prefix string) (arrived func()) {
	if f.lists == nil {
		f.lists = map[string]func(){}
	}
	if f.lists[prefix] == nil {
		f.lists[prefix] = f.expect()
	}
	return f.lists[prefix]
}

// incomplete reports whether a watch has not delivered yet.
func (f *firstValues) incomplete() bool { return f.missing.Load() > 0 }

// awaitedState is a SharedState whose watches are counted.
type awaitedState struct {
	SharedState
	awaited *firstValues
}

func (s awaitedState) Watch(ctx context.Context, prefix string, fn func(map[string]string)) error {
	arrived := s.awaited.expect()
	defer arrived()
	return s.SharedState.Watch(ctx, prefix, func(values map[string]string) {
		fn(values)
		arrived()
	})
}
