// Package etcd serves etcd's API on one port: gRPC, the JSON gateway and the v2 keys API.
//
//	            ┌─ HTTP/2 ─► gRPC ─────────────────────────► v3api ─┐
//	connection ─┤                      ┌─ /v3/ ─► gateway ─► v3api ─┼─► store ─► the Raft log
//	            └─ HTTP/1 ─► net/http ─┼─ /v2/ ─► v2api ────────────┘     └────► watch
//	                                   └─ /version, /health, /livez, /readyz
//
// The first bytes of a connection decide which server gets it. gRPC has its own HTTP/2
// implementation, which is considerably faster than serving gRPC through net/http.
package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"runtime/debug"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/access"
	"pingd/kv/etcd/inflight"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/v2api"
	"pingd/kv/etcd/v3api"
	"pingd/kv/etcd/watch"
	"pingd/kv/replica"
)

const (
	defaultMaxClients = 10000

	// Connections that have not logged in may use about an eighth of the memory limit, but at least
	// minAnonymousClients are allowed.
	minAnonymousClients = 256

	// stopTimeout is how long a stopping server waits for clients to read their responses.
	stopTimeout = 2 * time.Second

	// These are the bounds of the default for Config.MaxResponseBytes.
	minResponseLimit = 16 << 20
	maxResponseLimit = 256 << 20
)

// Config configures a Server.
type Config struct {
	// Listener may return TLS connections (anything with ConnectionState). The server closes it. With
	// TLS, ALPN must prefer http/1.1 to h2, so that only gRPC clients choose HTTP/2.
	Listener   net.Listener
	Replica    *replica.Replica // must not be running yet
	Settings   mvcc.Settings
	Authority  *access.Authority // default: access.Open()
	MaxClients int               // connections; default 10000
	Logger     *slog.Logger
	Metrics    prometheus.Registerer

	// MaxResponseBytes limits the response to a read, and the sum of the large responses that clients
	// have not read yet. The default is an eighth of the process's memory limit, from 16 to 256 MiB.
	MaxResponseBytes int64
}

// Status is the part of /status about etcd's API.
type Status struct {
	mvcc.Stats
	Watches int `json:"watches"` // on this node
	Clients int `json:"clients"` // connections to this node
}

// Server serves etcd's API on one listener.
type Server struct {
	listener  net.Listener
	log       *slog.Logger
	auth      *access.Authority
	store     *store.Store
	hub       *watch.Hub
	api       *v3api.API
	responses *inflight.Limiter
	conns     *connections
	v2Counts  statusCounts
}

// New returns a Server. It must be called before the replica runs.
func New(cfg Config) (*Server, error) {
	if cfg.Listener == nil || cfg.Replica == nil {
		return nil, errors.New("etcd: Config.Listener and Config.Replica are required")
	}
	s := &Server{listener: cfg.Listener, log: cfg.Logger, auth: cfg.Authority}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	if s.auth == nil {
		s.auth = access.Open()
	}
	memoryLimit := debug.SetMemoryLimit(-1) // a negative argument only reads the limit
	s.responses = inflight.NewLimiter(cmp.Or(cfg.MaxResponseBytes, min(max(memoryLimit/8, minResponseLimit), maxResponseLimit)))
	s.conns = newConnections(cmp.Or(cfg.MaxClients, defaultMaxClients), s.responses)
	if s.auth.Enabled() {
		s.conns.limiter.Replaceable = int(min(max(memoryLimit/8/v3api.MaxAnonymousBytes, minAnonymousClients), math.MaxInt32))
	}
	s.store = store.New(store.Config{Replica: cfg.Replica, Settings: cfg.Settings, Logger: s.log})
	s.hub = watch.NewHub(s.store)
	s.api = v3api.New(v3api.Config{Store: s.store, Hub: s.hub, Authority: s.auth, Responses: s.responses, Logger: s.log})
	if cfg.Metrics != nil {
		if err := cfg.Metrics.Register(collector{s}); err != nil {
			return nil, fmt.Errorf("register the metrics of etcd's API: %w", err)
		}
	}
	return s, nil
}

// Run serves until ctx is done, lets requests in flight finish, and ends streams so that clients reconnect elsewhere.
func (s *Server) Run(ctx context.Context) error {
	// The store and the hub must outlive the requests that are in flight when ctx ends.
	backgroundCtx, stopBackground := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBackground()
	group, ctx := errgroup.WithContext(ctx)
	for _, run := range []func(context.Context) error{s.store.Run, s.hub.Run} {
		group.Go(func() error {
			if err := run(backgroundCtx); backgroundCtx.Err() == nil {
				return err
			}
			return nil
		})
	}
	group.Go(func() error {
		v2api.ExpireDirectories(backgroundCtx, s.store, s.hub)
		return nil
	})
	group.Go(func() error {
		defer stopBackground()
		return s.serve(ctx)
	})
	return group.Wait()
}

// serve accepts connections until ctx is done or the listener fails, and then stops both servers.
func (s *Server) serve(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	grpcServer, grpcQueue := s.newGRPCServer(), newConnQueue(s.listener.Addr())
	httpServer, httpQueue := s.newHTTPServer(ctx), newConnQueue(s.listener.Addr())
	var running sync.WaitGroup
	// Serve returns only after its queue was closed.
	running.Go(func() { _ = grpcServer.Serve(grpcQueue) })
	running.Go(func() { _ = httpServer.Serve(httpQueue) })

	err := s.accept(ctx, grpcQueue, httpQueue)
	cancel()

	// Closing the connections unblocks all handlers, so both servers stop in any case.
	timeout := time.AfterFunc(stopTimeout, s.conns.dropAll)
	defer timeout.Stop()
	running.Go(grpcServer.GracefulStop)
	running.Go(func() { _ = httpServer.Shutdown(context.Background()) })
	s.api.Stop()
	running.Wait()
	s.conns.dropAll()
	return err
}

// Close releases a Server whose Run was never called.
func (s *Server) Close() error {
	s.api.Stop()
	return s.listener.Close()
}

// Status returns the current status.
func (s *Server) Status() Status {
	return Status{Stats: s.store.Current().Stats(), Watches: s.hub.Count(), Clients: s.conns.count()}
}
