package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/engine"
	"pingd/kv/engine/mvcc"
	"pingd/kv/replica"
)

const (
	// requestWait is how long a request waits for a leader or for this node's data. etcd's default
	// is the same.
	requestWait = 7 * time.Second
	// retryInterval is the pause before a request that was not applied is tried again.
	retryInterval = 10 * time.Millisecond
)

// Config configures a Store.
type Config struct {
	Replica  *replica.Replica // must not be running yet
	Settings mvcc.Settings    // Run writes them to the log; requests wait for that
	Logger   *slog.Logger
}

// Store is safe for concurrent use.
type Store struct {
	replica  *replica.Replica
	engine   *engine.Engine
	settings mvcc.Settings
	log      *slog.Logger

	memberID  uint64
	clusterID atomic.Uint64 // 0 until the node belongs to a cluster

	floor       atomic.Int64                  // the highest revision that a write has returned
	compacted   atomic.Int64                  // the highest revision to which a write has compacted
	lastTrusted atomic.Pointer[mvcc.View]     // the last view before the node was found to have diverged
	changed     atomic.Pointer[chan struct{}] // the result of Changed; nil if nobody waits
	leaderLost  atomic.Pointer[chan struct{}] // the result of LeaderLost

	advancing context.Context // the result of Advancing
	freeze    context.CancelFunc

	serving      atomic.Bool           // started is closed
	startError   atomic.Pointer[error] // why the last attempt to start has failed
	started      chan struct{}         // closed when Run has taken its first steps
	stopped      chan struct{}         // closed when Run returns
	beginServing func()                // closes started once
}

// New returns a Store. It serves requests once Run and the replica are running.
func New(cfg Config) *Store {
	s := &Store{
		replica: cfg.Replica, engine: cfg.Replica.Engine(), settings: cfg.Settings,
		log:      cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)),
		memberID: numericID(cfg.Replica.Name()),
		started:  make(chan struct{}), stopped: make(chan struct{}),
	}
	s.beginServing = sync.OnceFunc(func() {
		s.serving.Store(true)
		close(s.started)
	})
	s.advancing, s.freeze = context.WithCancel(context.Background())
	s.leaderLost.Store(new(make(chan struct{})))
	s.lastTrusted.Store(s.engine.Etcd())
	s.engine.OnEtcdChange(s.signalChange)
	return s
}

// Run does the background work until ctx is done.
func (s *Store) Run(ctx context.Context) error {
	defer close(s.stopped)
	var wg sync.WaitGroup
	wg.Go(func() { s.start(ctx) })
	s.watchLeader(ctx)
	wg.Wait()
	return nil
}

// Write commits a request. A full memory or disk is reported as mvcc.ErrNoSpace, wrapped with the cause.
func (s *Store) Write(ctx context.Context, req *mvcc.Request) (*mvcc.Response, error) {
	if err := s.Ready(ctx); err != nil {
		return nil, err
	}
	return s.commit(ctx, req)
}

// commit implements Write. It tries again while there is no leader, because the request was
// certainly not applied then.
func (s *Store) commit(ctx context.Context, req *mvcc.Request) (*mvcc.Response, error) {
	cmds := []engine.Command{engine.EtcdCommand(req)}
	var out engine.Replies
	began := time.Now()
	err := s.replica.Do(ctx, cmds, &out)
	if err != nil {
		err = translateError(ctx, err)
	}
	if errors.Is(err, ErrNoLeader) {
		limited, cancel := context.WithDeadline(ctx, began.Add(requestWait))
		defer cancel()
		for errors.Is(err, ErrNoLeader) && backoff.Sleep(limited, retryInterval) {
			if err = s.replica.Do(limited, cmds, &out); err != nil {
				err = translateError(ctx, err)
			}
		}
	}
	if err != nil {
		return nil, err
	}
	resp, err := decodeReply(out.At(0))
	if err != nil {
		return nil, err
	}
	raise(&s.floor, resp.Revision)
	if req.Compact != nil {
		raise(&s.compacted, req.Compact.Revision)
	}
	return resp, nil
}

// decodeReply decodes the RESP reply to an engine.EtcdCommand.
func decodeReply(reply []byte) (*mvcc.Response, error) {
	line, rest, _ := bytes.Cut(reply, []byte("\r\n"))
	switch {
	case bytes.HasPrefix(line, []byte("-")):
		return nil, translateRefusal(string(line[1:]))
	case bytes.HasPrefix(line, []byte("$")):
		return mvcc.DecodeResponse(bytes.TrimSuffix(rest, []byte("\r\n")))
	}
	return nil, fmt.Errorf("%w: unexpected reply %.20q", ErrUncertain, reply)
}

// raise sets n to at least value.
func raise(n *atomic.Int64, value int64) {
	for old := n.Load(); old < value && !n.CompareAndSwap(old, value); {
		old = n.Load()
	}
}

// Linearizable returns a view that contains every write acknowledged by any node before the call.
func (s *Store) Linearizable(ctx context.Context) (*mvcc.View, error) {
	if err := s.Ready(ctx); err != nil {
		return nil, err
	}
	if err := s.replica.CatchUp(ctx); err != nil {
		return nil, translateError(ctx, err)
	}
	return s.Current(), nil
}

// Serializable returns the node's own view, once it contains every revision that this node has returned.
func (s *Store) Serializable(ctx context.Context) (*mvcc.View, error) {
	if err := s.Ready(ctx); err != nil {
		return nil, err
	}
	if s.replica.Diverged() {
		return nil, ErrDiverged
	}
	floor, compacted := s.floor.Load(), s.compacted.Load()
	isRecent := func(view *mvcc.View) bool { return view.Revision() >= floor && view.Compacted() >= compacted }
	if view := s.Current(); isRecent(view) {
		return view, nil
	}
	timeout := time.NewTimer(requestWait)
	defer timeout.Stop()
	for {
		changed := s.Changed()
		if view := s.Current(); isRecent(view) {
			return view, nil
		}
		select {
		case <-changed:
		case <-timeout.C:
			return nil, ErrNoLeader
		case <-s.stopped:
			return nil, ErrStopped
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Current returns the node's own view at once. It may be older than what Write has returned. It
// stops advancing when the node is found to have diverged, so that watches report no wrong events.
func (s *Store) Current() *mvcc.View {
	if s.replica.Diverged() {
		return s.lastTrusted.Load()
	}
	return s.engine.Etcd()
}

// Advancing returns a context that ends when Current has missed a change because the node has
// diverged. Watches must then continue on another node.
func (s *Store) Advancing() context.Context { return s.advancing }

// Changed returns a channel that is closed when Current changes next. Call it before Current.
func (s *Store) Changed() <-chan struct{} {
	for {
		if c := s.changed.Load(); c != nil {
			return *c
		}
		if c := make(chan struct{}); s.changed.CompareAndSwap(nil, &c) {
			return c
		}
	}
}

// signalChange is called by the engine after its view has changed.
func (s *Store) signalChange() {
	if s.replica.Diverged() {
		s.freeze()
	} else {
		s.lastTrusted.Store(s.engine.Etcd())
	}
	if c := s.changed.Swap(nil); c != nil {
		close(*c)
	}
}

// Now returns the node's clock in unix milliseconds, for comparisons with mvcc.Lease.Deadline.
func (s *Store) Now() int64 { return s.replica.NowMilli() }
