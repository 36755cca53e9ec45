package proxy

import (
	"context"
	"slices"
	"sync"

	"pingd/proxy/upstream"
)

// Backend is a server behind the proxy.
type Backend = upstream.Backend

// ParseBackend parses "host:port [weight=N] [check=/path] [idempotency=key] [retry=connect]
// [maxconn=N]", the value of --backend and of a registry key. name identifies the backend
// and defaults to its address. With idempotency=key the server counts requests with the
// same Idempotency-Key once; with retry=connect it never gets a request twice. Errors
// contain a hint.
func ParseBackend(name, value string) (Backend, error) { return upstream.Parse(name, value) }

// Source provides a list of backends.
type Source interface {
	// Watch calls fn with the full list, and again after each change, until ctx ends. It
	// may call fn with an unchanged list. While the list is unavailable, fn is not called
	// and the last list stays in effect.
	Watch(ctx context.Context, fn func([]Backend)) error
}

// Static is a Source whose list never changes.
func Static(list []Backend) Source { return static(list) }

type static []Backend

func (s static) Watch(ctx context.Context, fn func([]Backend)) error {
	own := slices.Clone(s)
	for i := range own {
		own[i].Local = true
	}
	fn(own)
	<-ctx.Done()
	return nil
}

// Merge combines sources. Of several backends with the same name, the one from the earliest
// source counts.
func Merge(sources ...Source) Source {
	if len(sources) == 1 {
		return sources[0]
	}
	return merged(sources)
}

type merged []Source

func (m merged) Watch(ctx context.Context, fn func([]Backend)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		mu    sync.Mutex // held while fn runs, so that lists arrive in order
		lists = make([][]Backend, len(m))
		first error
		wg    sync.WaitGroup
	)
	for i, source := range m {
		wg.Go(func() {
			err := source.Watch(ctx, func(list []Backend) {
				mu.Lock()
				defer mu.Unlock()
				lists[i] = list
				fn(union(lists))
			})
			if err != nil && ctx.Err() == nil {
				mu.Lock()
				defer mu.Unlock()
				if first == nil {
					first = err
				}
				cancel()
			}
		})
	}
	wg.Wait()
	return first
}

func union(lists [][]Backend) []Backend {
	var all []Backend
	seen := map[string]bool{}
	for _, list := range lists {
		for _, b := range list {
			if !seen[b.Name] {
				seen[b.Name] = true
				all = append(all, b)
			}
		}
	}
	return all
}
