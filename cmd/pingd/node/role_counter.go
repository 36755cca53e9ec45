package node

import (
	"context"
	"time"

	"pingd/counter"
	"pingd/kv/client"
)

const (
	tokenTTL       = time.Minute // how long a repeated visit is recognised by its token
	counterOptions = "idempotency=key check=/healthz"
)

// newCounter returns the visit service on the store.
func newCounter(p *process) (role, error) {
	c, err := counter.New(counter.Config{
		Listener:     p.listeners.take("counter-addr"),
		Key:          p.o.CounterKey,
		Store:        counterStore{p.store},
		Registrar:    p.registration(p.o.Name, p.addr("counter-addr"), counterOptions),
		VisitTimeout: p.o.CounterTimeout,
		MaxConns:     p.files.counter,
		Logger:       p.log, Metrics: p.metrics,
	})
	if err != nil {
		return nil, err // not c: a nil *Counter would be a role that is not nil
	}
	return c, nil
}

// counterStore counts visits in the store, once for each token.
type counterStore struct{ store *client.Client }

func (s counterStore) Incr(ctx context.Context, key string, tokens []string) ([]int64, error) {
	return s.store.OnceIncr(ctx, key, tokenTTL, tokens)
}
