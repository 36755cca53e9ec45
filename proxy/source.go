package proxy

import (
	"context"
	"slices"
	"sync"

	"pingd/proxy/upstream"
)

// Backend is a server behind the proxy.
type Backend = upstream.Backend

// ParseBackend parses the value of --backend or of a registration in the store: "host:port
// [weight=N] [check=/path] [idempotency=key] [retry=connect] [maxconn=N]". name identifies the
// backend and defaults to its address. idempotency=key declares that the backend executes requests
// with the same Idempotency-Key only once. retry=connect means that it must never get a request
// twice. Errors include a hint.
func ParseBackend(name, value string) (Backend, error) { return upstream.Parse(name, value) }

// Source provides a list of backends.
type Source interface {
	// Watch calls fn with the full list, and again after each change, until ctx ends. It
	// may call fn with an unchanged list. While the list is unavailable, fn is not called
	// and the last list stays in effect.
	Watch(ctx context.Context, fn func([]Backend)) error
}

// Static returns a Source whose list never changes.
func Static(list []Backend) Source { return staticSource(list) }

type staticSource []Backend

func (s staticSource) Watch(ctx context.Context, fn func([]Backend)) error {
	list := slices.Clone(s)
	for i := range list {
		list[i].Local = true // configured on this proxy, as opposed to registered in the store
	}
	fn(list)
	<-ctx.Done()
	return nil
}

// Merge combines sources. If several have a backend with the same name, the earliest source wins.
func Merge(sources ...Source) Source {
	if len(sources) == 1 {
		return sources[0]
	}
	return mergedSource(sources)
}

type mergedSource []Source

func (m mergedSource) Watch(ctx context.Context, fn func([]Backend)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		mu       sync.Mutex // held while fn runs, so that lists arrive in order
		lists    = make([][]Backend, len(m))
		firstErr error
		wg       sync.WaitGroup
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
				if firstErr == nil {
					firstErr = err
				}
				cancel()
			}
		})
	}
	wg.Wait()
	return firstErr
}

// union concatenates lists, keeping only the first backend with each name.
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
