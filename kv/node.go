package kv

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"pingd/kv/client"
	"pingd/kv/engine"
	"pingd/kv/etcd"
	"pingd/kv/replica"
	"pingd/kv/replica/consistency"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/membership"
	"pingd/kv/resp/session"
	"pingd/kv/server"
)

// Config configures a Node. Name, Dir, Redis, Raft and their advertised addresses are
// required.
type Config struct {
	Name string // unique in the cluster
	Dir  string // holds all durable state; only one process may use it

	Redis net.Listener // for Redis clients; the node closes it
	Raft  net.Listener // for the other nodes; the node closes it
	Etcd  EtcdConfig   // etcd's API; off by default

	// Advertised holds the addresses (host:port) at which other nodes and clients reach this node.
	// Host names are resolved at each dial. Sentinel and Admin are only announced to the other
	// nodes, and may be empty.
	Advertised Addresses

	Join   []string // Redis addresses of nodes to join; if empty, the node forms a cluster of one
	Expect int      // with Join: form a cluster once this many nodes have found each other

	// Dial connects to the Redis address of another node (see client.Config), and DialBus to its
	// Raft address. Set them if the listeners use TLS. The default is plain TCP.
	Dial    func(ctx context.Context, addr, name string) (net.Conn, error)
	DialBus func(ctx context.Context, addr string) (net.Conn, error)

	Secrets   []string          // cluster secrets: the first is sent, all are accepted; empty turns authentication off
	Passwords session.Passwords // of Redis and etcd clients

	LogStore        string        // "wal" (default) or "bolt"
	ElectionTimeout time.Duration // default 150 ms
	LeaseReads      bool          // serve reads under a leader lease, without asking the other nodes
	StaleBound      time.Duration // maximum age of READONLY reads; default 5 s
	Reserve         int64         // free disk bytes below which writes are refused; default 192 MiB, negative: never
	RemoveDead      time.Duration // remove members that are unreachable for longer than this; 0: never
	CompareInterval time.Duration // between comparisons of the nodes' data; default 5 min, negative: only on demand
	MaxClientsLimit int           // highest value that CONFIG SET maxclients accepts; default: unlimited
	Memory          int64         // bytes that the process may use; default: unlimited
	HardMemory      int64         // bytes beyond which the process is killed; 0: unknown
	MaxClients      int           // default 10000
	MaxMemory       engine.Limit  // memory limits for the data and for one command; zero: derived from HardMemory
	KeepPrefix      string        // keys with this prefix are never evicted, in addition to pingd's own keys

	// FollowerWrites says how a follower handles a client's write: "forward" (the default) sends it
	// to the leader, "readonly" refuses it like a Redis replica, and "moved" redirects the client
	// to the leader.
	FollowerWrites string

	// Clock replaces the kernel's monotonic clock, for tests in fake time. See replica.Config.
	Clock func() time.Duration

	Logger   *slog.Logger          // default: discard
	LogLevel *slog.LevelVar        // the level of Logger, which CONFIG SET loglevel changes; optional
	Metrics  prometheus.Registerer // default: none
}

// Addresses are the addresses of a node's listeners, host:port.
type Addresses struct{ Redis, Raft, Sentinel, Admin string }

// Node is one store node.
type Node struct {
	replica *replica.Replica
	server  *server.Server
	etcd    *etcdPort // nil if etcd's API is off
	addrs   map[string]string
}

// New opens the data directory. It closes the listeners if it fails.
func New(cfg Config) (*Node, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	n := &Node{addrs: map[string]string{"redis": cfg.Redis.Addr().String(), "raft": cfg.Raft.Addr().String()}}
	err := n.openReplica(cfg)
	if err == nil {
		err = n.openServer(cfg)
	}
	if err == nil && cfg.Etcd.Listener != nil {
		err = n.openEtcd(cfg)
	}
	if err != nil {
		// The errors are ignored, because the component that failed may have closed the listeners
		// already.
		_, _ = cfg.Redis.Close(), cfg.Raft.Close()
		if cfg.Etcd.Listener != nil {
			_ = cfg.Etcd.Listener.Close()
		}
		return nil, err
	}
	return n, nil
}

func (n *Node) openReplica(cfg Config) (err error) {
	discover := &discoverer{client.Config{Secrets: cfg.Secrets, Dial: cfg.Dial, Logger: cfg.Logger}}
	if cfg.Dial != nil {
		discover.TryTimeout = time.Second // a TLS handshake takes time
	}
	var keep []string
	if cfg.KeepPrefix != "" {
		keep = []string{cfg.KeepPrefix}
	}
	n.replica, err = replica.New(replica.Config{
		Name:     cfg.Name,
		Dir:      cfg.Dir,
		Listener: cfg.Raft,
		Self: fsm.NodeInfo{
			Raft:     cfg.Advertised.Raft,
			Redis:    cfg.Advertised.Redis,
			Sentinel: cfg.Advertised.Sentinel,
			Admin:    cfg.Advertised.Admin,
			Etcd:     cfg.Etcd.URL,
		},
		Join:            cfg.Join,
		Expect:          cfg.Expect,
		Secrets:         cfg.Secrets,
		LogStore:        cfg.LogStore,
		ElectionTimeout: cfg.ElectionTimeout,
		LeaseReads:      cfg.LeaseReads,
		StaleBound:      cfg.StaleBound,
		Reserve:         cfg.Reserve,
		RemoveDead:      cfg.RemoveDead,
		CompareInterval: cfg.CompareInterval,
		Engine:          engine.Options{Keep: keep},
		Memory:          cfg.HardMemory,
		Discover:        discover.peers,
		Dial:            cfg.DialBus,
		Clock:           cfg.Clock,
		Logger:          cfg.Logger,
		Metrics:         cfg.Metrics,
	})
	return err
}

// openServer creates the Redis server for the replica. If it fails, it closes the replica.
func (n *Node) openServer(cfg Config) error {
	dir, err := filepath.Abs(cfg.Dir) // scripts that use CONFIG GET dir have another working directory
	if err != nil {
		dir = cfg.Dir
	}
	n.server, err = server.New(server.Config{
		Listener:   cfg.Redis,
		Store:      n.replica,
		Name:       cfg.Name,
		Dir:        dir,
		Advertised: cfg.Advertised.Redis,
		RunID:      n.replica.RunID(),
		LogLevel:   cfg.LogLevel,
		Passwords:  cfg.Passwords,
		MaxClients: cfg.MaxClients,
		Memory:     cfg.Memory,

		MaxClientsLimit: cfg.MaxClientsLimit,
		MaxMemory:       cfg.MaxMemory,
		Logger:          cfg.Logger,
		Metrics:         cfg.Metrics,

		FollowerWrites: server.ParseWritePolicy(cfg.FollowerWrites),
	})
	if err != nil {
		return errors.Join(err, n.replica.Close())
	}
	return nil
}

// openEtcd creates the server of etcd's API. If it fails, it closes the Redis server and the replica.
func (n *Node) openEtcd(cfg Config) (err error) {
	n.etcd, err = newEtcdPort(cfg, n.replica, n.server)
	if err != nil {
		return errors.Join(err, n.Close())
	}
	n.addrs["etcd"] = cfg.Etcd.Listener.Addr().String()
	return nil
}

// Replica returns the node's replica.
func (n *Node) Replica() *replica.Replica { return n.replica }

// Addrs returns the bound address of each listener.
func (n *Node) Addrs() map[string]string { return n.addrs }

// Status is the part of /status about a store node.
type Status struct {
	Raft  replica.Status `json:"raft"`
	Redis server.Status  `json:"redis"`
	Data  engine.Stats   `json:"data"`
	Etcd  *etcd.Status   `json:"etcd,omitempty"` // nil if the node does not serve etcd's API
}

// Status returns the current status, a value of type Status.
func (n *Node) Status() any {
	redis, _ := n.server.Status().(server.Status)
	status := Status{Raft: n.replica.Status(), Redis: redis, Data: n.replica.Engine().RecentStats()}
	if n.etcd != nil {
		status.Etcd = new(n.etcd.Status())
	}
	return status
}

// Errors that Ready returns.
var (
	ErrNoLeader = errors.New("no leader known")
	ErrApplying = errors.New("the log is still being applied")
	ErrDiverged = errors.New("this node's data differs from the majority's")
)

// Ready returns nil when the node can serve commands, by itself or through the leader, and knows
// the other members. Otherwise it returns a *replica.StuckEntry, ErrDiverged, an address conflict,
// ErrNoLeader or ErrApplying.
func (n *Node) Ready() error {
	switch st := n.replica.Status(); {
	case st.Stuck != nil:
		return st.Stuck
	case st.Consistency.State == consistency.Diverged:
		return ErrDiverged
	case st.AddressConflict != "":
		return errors.New(st.AddressConflict)
	case st.Leader == "":
		return noLeaderError(st)
	case !st.Ready:
		return ErrApplying
	}
	return nil
}

// noLeaderError returns ErrNoLeader. If too few voters are reachable for a majority, the error
// names the unreachable voters.
func noLeaderError(st replica.Status) error {
	var unreachable []string
	for _, m := range st.Members {
		if m.Voter && !m.Alive {
			unreachable = append(unreachable, m.Name)
		}
	}
	need := st.Voters/2 + 1
	// There are no voters until the node has joined a cluster.
	if st.Voters == 0 || len(unreachable) <= st.Voters-need {
		return ErrNoLeader
	}
	return fmt.Errorf("%w: %s not reached, and %d of %d stores are needed", ErrNoLeader, strings.Join(unreachable, ", "), need, st.Voters)
}

// Run serves until ctx is done, and then stops in the order that the package comment describes. It
// returns nil after an orderly stop.
func (n *Node) Run(ctx context.Context) error {
	// The replica outlives ctx until the servers have finished the commands in flight, or until
	// they can no longer be committed.
	replicaCtx, stopReplica := context.WithCancel(context.WithoutCancel(ctx))
	defer stopReplica()
	// The servers outlive ctx until another node is the leader.
	serverCtx, stopServer := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServer()
	var g errgroup.Group
	g.Go(func() error {
		select {
		case <-ctx.Done():
			n.replica.PrepareStop(ctx)
			stopServer()
			// Stranded means that no command can be committed any more, as when all nodes are
			// stopping.
			n.replica.AwaitStranded(replicaCtx)
			stopReplica()
		case <-serverCtx.Done():
		}
		return nil
	})
	g.Go(func() error {
		limitGarbage(serverCtx)
		return nil
	})
	g.Go(func() error {
		defer stopServer() // the servers are useless without the replica
		return n.replica.Run(replicaCtx)
	})
	g.Go(func() error {
		defer stopReplica()
		return n.runServers(serverCtx)
	})
	return n.waitUnlessStuck(ctx, g.Wait)
}

// runServers serves Redis and etcd clients until ctx is done. If either server fails, both stop.
func (n *Node) runServers(ctx context.Context) error {
	if n.etcd == nil {
		return n.server.Run(ctx)
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return n.server.Run(ctx) })
	g.Go(func() error { return n.etcd.Run(ctx) })
	return g.Wait()
}

// Close releases the resources of a node whose Run was never called.
func (n *Node) Close() error {
	var err error
	if n.etcd != nil {
		err = n.etcd.Close()
	}
	return errors.Join(err, n.server.Close(), n.replica.Close())
}

// discoverer asks a Redis address which nodes it leads to. A host name may resolve to several
// nodes.
type discoverer struct{ client.Config }

func (d *discoverer) peers(ctx context.Context, addr string) ([]membership.Peer, error) {
	cfg := d.Config
	cfg.Addrs = []string{addr}
	replies, err := client.Peers(ctx, cfg)
	if err != nil {
		return nil, err
	}
	peers := make([]membership.Peer, 0, len(replies))
	for _, a := range replies {
		var p membership.Peer
		if err := json.Unmarshal(a, &p); err != nil {
			return nil, fmt.Errorf("decode the reply of %s: %w", addr, err)
		}
		peers = append(peers, p)
	}
	return peers, nil
}
