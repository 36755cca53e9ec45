package node

import (
	"context"
	"time"

	"pingd/counter"
	"pingd/kv/client"
)

const (
	tokenTTL       = time.Minute // how long a retried visit is recognized by its token
	counterOptions = "idempotency=key check=/healthz"
)

// newCounter builds the counter role, which counts visits in the store.
func newCounter(p *process) (role, error) {
	c, err := counter.New(counter.Config{
		Listener:     p.listeners.take("counter-addr"),
		Key:          p.opts.CounterKey,
		Store:        counterStore{p.store},
		Registrar:    p.registration(p.opts.Name, p.listenerAddr("counter-addr"), counterOptions),
		VisitTimeout: p.opts.CounterTimeout,
		MaxConns:     p.files.counter,
		Logger:       p.log, Metrics: p.metrics,
	})
	if err != nil {
		return nil, err // a nil *Counter would be a non-nil role
	}
	return c, nil
}

// counterStore counts visits in the store, once for each token.
type counterStore struct{ store *client.Client }

func (s counterStore) Incr(ctx context.Context, key string, tokens []string) ([]int64, error) {
	return s.store.OnceIncr(ctx, key, tokenTTL, tokens)
}
