package server

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"pingd/kv/acl"
	"pingd/kv/blocking"
	"pingd/kv/engine"
	"pingd/kv/engine/keyspace"
	"pingd/kv/migrate"
	"pingd/kv/replica"
	"pingd/kv/resp"
	"pingd/kv/resp/session"
	"pingd/kv/server/pubsub"
	"pingd/kv/server/settings"
	"pingd/kv/server/tracking"
	"pingd/kv/socket"
	"pingd/kv/spec"
)

// Config configures a Server. Listener and Store are required.
type Config struct {
	Listener net.Listener // closed by Run and Close
	Store    Store

	Dir        string            // for the RDB files of SAVE and BGSAVE
	Advertised string            // host:port at which others reach this server; shown by CONFIG GET
	LogLevel   *slog.LevelVar    // the level of Logger, which CONFIG SET loglevel changes; optional
	Passwords  session.Passwords // of the user default
	MaxClients int               // the initial value of the setting maxclients; default 10000
	// MaxClientsLimit is the highest value that CONFIG SET maxclients accepts. It follows from the
	// limit on open files. The default is unlimited.
	MaxClientsLimit int
	Memory          int64        // bytes that the process may use; default: unlimited
	MaxMemory       engine.Limit // initial values of the maxmemory settings; zero: Redis's defaults
	RunID           string       // run_id in INFO, 40 hex digits; default random
	Name            string       // of the node, for INFO

	// FollowerWrites is the policy for writes while this node is not the leader. By default they
	// are forwarded to the leader.
	FollowerWrites WritePolicy

	// WriteTimeout is how long a client may leave a reply unread before it is
	// disconnected; default 30 s.
	WriteTimeout time.Duration
	// DrainTimeout is how long Run waits for running commands after its context is done, before it
	// closes the connections; default 5 s.
	DrainTimeout time.Duration

	Logger  *slog.Logger          // default: discarded
	Metrics prometheus.Registerer // default: none

	loops        int              // for tests: number of event loops; 0: by the number of CPUs; negative: none
	passesToJoin int              // for tests: overrides defaultPassesToJoin; negative: join immediately
	dialSource   migrate.DialFunc // for tests: connects to the source of a migration; nil: TCP
}

// Server serves the Redis protocol for one store node. Create it with New.
type Server struct {
	cfg     Config
	log     *slog.Logger
	started time.Time
	table   commandTable

	settings *settings.Table // the values of CONFIG SET
	live     liveSettings    // copies of settings that can be read without a lock

	session       *session.Server // passwords and other state that all sessions share
	clients       *session.Registry
	reservedConns socket.Limiter // operators' connections beyond maxclients
	loops         []*eventLoop
	running       atomic.Int64 // number of clients that are waiting for the store

	accounts     acl.Accounts // this node's copy of the ACL users
	usersRefresh coalescer    // shares the requests that bring accounts up to date
	aclLog       acl.Log

	hub      *pubsub.Hub
	events   *pubsub.Events    // keyspace notifications
	tracking *tracking.Table   // CLIENT TRACKING
	monitors monitorClients    // MONITOR
	pause    clientPause       // CLIENT PAUSE
	scripts  longScripts       // the BUSY error and SCRIPT KILL
	blocking *blocking.Manager // BLPOP and other commands that wait for data
	saves    *saveState        // SAVE and BGSAVE
	replicas replicaCheck      // min-replicas-to-write
	migrator *migrate.Migrator // copies the data of a Redis server (REPLICAOF)

	// The three memory budgets that the package comment describes.
	replies  *replyMemory
	messages messageMemory
	input    *inputMemory

	slowLog  *slowLog
	latency  latencyMonitor
	rates    rates
	stats    stats
	logLimit session.LogLimiter // keeps clients from flooding the log
}

// New validates cfg and connects the server to its store. Run starts it.
func New(cfg Config) (*Server, error) {
	if cfg.Listener == nil || cfg.Store == nil {
		return nil, errors.New("configure Redis server: a listener and a store are required")
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.LogLevel == nil {
		cfg.LogLevel = new(slog.LevelVar)
	}
	if cfg.RunID == "" {
		cfg.RunID = randomID()
	}
	if cfg.WriteTimeout <= 0 {
		cfg.WriteTimeout = 30 * time.Second
	}
	if cfg.DrainTimeout <= 0 {
		cfg.DrainTimeout = 5 * time.Second
	}
	if cfg.passesToJoin == 0 {
		cfg.passesToJoin = defaultPassesToJoin
	}
	cfg.passesToJoin = max(cfg.passesToJoin, 0)
	s := &Server{
		cfg:     cfg,
		log:     cfg.Logger.With("component", "redis"),
		started: time.Now(),
		table:   newCommandTable(),
		hub:     pubsub.NewHub(),
		clients: session.NewRegistry(),
		slowLog: newSlowLog(),
		replies: newReplyMemory(cfg.Memory),
		input:   newInputMemory(),
	}
	s.messages.limit = &s.replies.limit
	s.accounts.Secrets = configuredSecrets(cfg.Passwords)
	s.clients.KnownUser = func(name string) bool { return s.accounts.Get(name) != nil }
	s.cfg.Listener = socket.Retry(cfg.Listener, s.log)
	s.session = session.NewServer(cfg.Passwords, s.log, "standalone", s.role)
	s.tracking = tracking.NewTable(s.findTrackingClient)
	s.events = pubsub.NewEvents(s.hub)
	s.blocking = blocking.NewManager(cfg.Store, func(ctx context.Context) { s.pause.wait(ctx, true /* write */) })
	s.saves = newSaveState()
	s.migrator = migrate.New(migrate.Config{Store: cfg.Store, Dir: cfg.Dir, Logger: s.log, Dial: cfg.dialSource, Publish: s.publishToCluster})
	s.configure()
	if cfg.Metrics != nil {
		if err := cfg.Metrics.Register(collector{s}); err != nil {
			return nil, err
		}
	}
	cfg.Store.Engine().OnEvents(s.handleEvents)
	cfg.Store.Engine().OnRestore(s.handleRestore)
	cfg.Store.Engine().OnUsers(s.usersChanged)
	cfg.Store.Engine().OnSource(s.migrator.Changed)
	s.usersChanged()
	cfg.Store.Engine().OnMessages(s.publishScriptMessages)
	cfg.Store.Engine().ObserveScripts(scriptObserver{s})
	cfg.Store.OnPublish(s.hub.Deliver)
	return s, nil
}

// handleEvents handles the keyspace events of a log entry, on the goroutine that applies the entry.
func (s *Server) handleEvents(events []engine.Event) {
	s.tracking.Changed(events)
	s.events.Add(events)
	s.blocking.KeysChanged(events)
	for i := range events {
		if !keyspace.IsSystemKey(events[i].Key) {
			s.saves.changes.Add(1)
		}
	}
}

// publishScriptMessages delivers the messages that scripts have published. Every node runs the
// scripts, so each delivers only to its own subscribers.
func (s *Server) publishScriptMessages(messages []engine.Message) {
	for _, m := range messages {
		s.hub.Publish(m.Channel, m.Payload)
	}
}

// handleRestore is called after a snapshot has replaced all data. Any key may have changed without
// an event.
func (s *Server) handleRestore() {
	s.tracking.Flush()
	s.blocking.Restored()
	s.hub.CutAll("keyspace events were lost: a snapshot replaced all data")
}

// findTrackingClient returns the connection that is the target of CLIENT TRACKING REDIRECT.
func (s *Server) findTrackingClient(id int64) (tracking.Client, bool) {
	c, ok := s.clients.Get(id).(*conn)
	return c, ok
}

// role returns the role of this node in the reply to HELLO.
func (s *Server) role() string {
	if s.cfg.Store.IsLeader() {
		return "master"
	}
	return "replica"
}

func randomID() string {
	var b [20]byte
	rand.Read(b[:]) //nolint:errcheck // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}

// inputLimits returns the limits on the size of an authenticated client's commands.
func (s *Server) inputLimits() resp.Limits {
	return resp.Limits{
		MaxBulk: int(s.live.bulkLimit.Load()), MaxTotal: int(s.live.queryLimit.Load()),
		MaxLogged: replica.MaxCommand, Logged: s.isLogged,
	}
}

// isLogged reports whether the command with the given name goes through the log.
func (s *Server) isLogged(name []byte) bool {
	cmd := s.table.lookup(spec.Find([][]byte{name}))
	return cmd != nil && cmd.Writes()
}

// Addrs returns the address of the listener, under the key "redis".
func (s *Server) Addrs() map[string]string {
	return map[string]string{"redis": s.cfg.Listener.Addr().String()}
}

// Close closes the listener of a Server whose Run is never called.
func (s *Server) Close() error { return s.cfg.Listener.Close() }

// Run serves clients until ctx is done. It then closes the listener, waits at most DrainTimeout for
// running commands, closes all connections and returns nil. It returns an error if the listener
// fails. Run may be called only once.
func (s *Server) Run(ctx context.Context) error {
	if s.cfg.Metrics != nil {
		defer s.cfg.Metrics.Unregister(collector{s}) // the process may start another server
	}
	runCtx, stopRun := context.WithCancel(ctx)
	defer stopRun()
	var g errgroup.Group
	// commandCtx outlives ctx, so that running commands and events for subscribers continue during
	// the drain.
	commandCtx, cancelCommands := context.WithCancelCause(context.WithoutCancel(ctx))
	var conns sync.WaitGroup
	s.loops = newEventLoops(commandCtx, s, &conns)
	for _, l := range s.loops {
		g.Go(func() error { l.run(); return nil })
	}
	g.Go(func() error { s.events.Run(commandCtx); return nil })
	g.Go(func() error { s.blocking.Run(commandCtx); return nil })
	g.Go(func() error { s.watchLeadership(runCtx); return nil })
	g.Go(func() error { s.sampleRates(runCtx); return nil })
	g.Go(func() error { s.runSaves(runCtx); return nil })
	g.Go(func() error { s.migrator.Run(runCtx); return nil })
	// The accept loop counts as a connection, so that drain also waits for a client that is being
	// accepted at the moment of the stop.
	conns.Add(1)
	g.Go(func() error {
		defer conns.Done()
		defer stopRun() // stop the server if the listener fails
		return s.acceptConns(runCtx, commandCtx, &conns)
	})
	<-runCtx.Done()
	s.cfg.Listener.Close() // makes acceptConns return
	s.drain(&conns, cancelCommands)
	for _, l := range s.loops {
		l.stop()
	}
	return g.Wait()
}

// drain closes all connections: idle connections immediately, and the others after their current
// commands or after DrainTimeout.
func (s *Server) drain(conns *sync.WaitGroup, cancelCommands context.CancelCauseFunc) {
	defer cancelCommands(errStopping)
	s.clients.Close()
	s.clients.EndAll()
	done := make(chan struct{})
	go func() { // returns at the latest after CutAll below
		conns.Wait()
		close(done)
	}()
	timeout := time.NewTimer(s.cfg.DrainTimeout)
	defer timeout.Stop()
	select {
	case <-done:
	case <-timeout.C:
		s.log.Warn("closing connections with running commands", "waited", s.cfg.DrainTimeout)
		cancelCommands(errStopping)
		s.clients.CutAll("server stops")
		<-done
	}
}
