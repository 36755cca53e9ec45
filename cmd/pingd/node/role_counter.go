package node

import (
	"context"
	"time"

	"pingd/counter"
	"pingd/kv/client"
)

const (
	// Each visit has a unique token, which lets the store count a retried visit only once. tokenTTL is
	// how long the store remembers a token.
	tokenTTL = time.Minute
	// counterOptions are the backend options in the counter's registration. They let proxies retry a
	// request with an idempotency key, and name the path for health checks.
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
