package counter

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"pingd/kv/socket"
)

// Counter is the visit counter. It is safe for concurrent use.
type Counter struct {
	cfg      Config
	log      *slog.Logger
	listener net.Listener
	conns    connSet
	tokens   *tokenSource
	batcher  *batcher
	stats    *stats

	registered atomic.Bool
	draining   atomic.Bool   // the shutdown has begun
	lastVisit  atomic.Int64  // time of the last visit, on the clock of Counter.now
	closing    chan struct{} // closed just before shutdown closes the listener
	acceptDone chan struct{} // closed when accept has returned
	started    time.Time
	dateCache  atomic.Pointer[cachedDate]
	serving    sync.WaitGroup // the goroutines of the connections, and sweep
}

// New validates cfg and binds the listener. The counter serves nothing before Run; a
// counter that never runs must be closed.
func New(cfg Config) (*Counter, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	c := &Counter{
		cfg: cfg, log: cfg.Logger, tokens: newTokenSource(cfg.Key), conns: connSet{all: map[*conn]struct{}{}}, started: time.Now(),
		closing: make(chan struct{}), acceptDone: make(chan struct{}),
	}
	c.batcher = newBatcher(cfg.Store, cfg.Key, cfg.MaxWaiting, cfg.MaxBatch, c.observeStoreCall)
	if c.stats, err = newStats(cfg.Metrics, c); err != nil {
		return nil, err
	}
	c.listener = cfg.Listener
	if c.listener == nil {
		if c.listener, err = net.Listen("tcp", cfg.Addr); err != nil {
			return nil, fmt.Errorf("listen on %s: %w\nhint: --counter-addr=:0 takes any free port", cfg.Addr, err)
		}
	}
	c.listener = socket.Retry(c.listener, c.log)
	return c, nil
}

// Addr returns the bound address.
func (c *Counter) Addr() net.Addr { return c.listener.Addr() }

// Addrs returns the bound address under the name of its listener, "counter".
func (c *Counter) Addrs() map[string]string {
	return map[string]string{"counter": c.listener.Addr().String()}
}

// Close closes the listener of a counter that never ran.
func (c *Counter) Close() error { return c.listener.Close() }

// Run serves until ctx is done, and then shuts down without failing any visit; see stop. It returns
// nil, or the error that ended serving early.
func (c *Counter) Run(ctx context.Context) error {
	// Serving and counting must outlive ctx. They end when stop has drained the connections.
	detached := context.WithoutCancel(ctx)
	group, groupCtx := errgroup.WithContext(detached)
	countCtx, stopCounting := context.WithCancel(detached)
	defer stopCounting()
	registerCtx, deregister := context.WithCancel(groupCtx)
	defer deregister()
	deregistered := make(chan struct{})

	go c.batcher.run(countCtx)
	c.serving.Go(func() { c.sweep(countCtx) })
	group.Go(func() error { return c.accept() })
	group.Go(func() error {
		defer close(deregistered)
		return c.register(registerCtx)
	})
	group.Go(func() error {
		select {
		case <-ctx.Done():
		case <-groupCtx.Done(): // accepting or registering has failed
		}
		c.stop(detached, deregister, deregistered)
		return nil
	})
	c.log.Info("counter serving", "addr", c.listener.Addr().String(), "key", c.cfg.Key)
	err := group.Wait()
	stopCounting()
	<-c.batcher.finished
	c.serving.Wait()
	return err
}

// register holds the registration until ctx ends.
func (c *Counter) register(ctx context.Context) error {
	if c.cfg.Registrar == nil {
		return nil
	}
	c.registered.Store(true)
	defer c.registered.Store(false)
	err := c.cfg.Registrar.Register(ctx)
	switch {
	case err != nil && ctx.Err() != nil:
		// The registration expires anyway, because it is no longer renewed.
		c.log.Warn("deregistration failed", "err", err)
		return nil
	case err != nil:
		return fmt.Errorf("register: %w", err)
	}
	return nil
}
