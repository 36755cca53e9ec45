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
	Dir  string // of all durable state; only one process may use it

	Redis net.Listener // for Redis clients; the node closes it
	Raft  net.Listener // for the other nodes; the node closes it

	// Advertised are the addresses, host:port, at which others reach this node. Host
	// names are resolved at each dial. Sentinel and Admin are only announced to others,
	// and may be empty.
	Advertised Addresses

	Join   []string // Redis addresses of nodes to join; empty: form a cluster of one
	Expect int      // with Join: form a cluster once that many nodes have found each other

	// Dial opens connections to the Redis addresses of other nodes (see client.Config),
	// and DialBus to their bus. Set them if the listeners use TLS. Default: TCP.
	Dial    func(ctx context.Context, addr, name string) (net.Conn, error)
	DialBus func(ctx context.Context, addr string) (net.Conn, error)

	Secrets   []string          // of the cluster: the first is used, all are accepted; none: no authentication
	Passwords session.Passwords // of Redis clients

	LogStore        string        // "wal" (default) or "bolt"
	ElectionTimeout time.Duration // default 150 ms
	LeaseReads      bool          // answer reads on a lease, without asking the other nodes
	StaleBound      time.Duration // maximum age of READONLY reads; default 5 s
	Reserve         int64         // free bytes below which writes are refused; default 192 MiB, negative: never
	RemoveDead      time.Duration // remove members that do not answer for longer; 0: never
	CompareInterval time.Duration // between comparisons of the nodes' data; default 5 min, negative: only on demand
	MostClients     int           // that CONFIG SET maxclients may allow; default: any number
	Memory          int64         // bytes that the process may use; default: enough for everything
	HardMemory      int64         // bytes beyond which the process is killed; 0: not known
	MaxClients      int           // default 10000
	MaxMemory       engine.Limit  // of the data and of one command; zero: shares of HardMemory
	KeepPrefix      string        // of keys that are never evicted, beside pingd's own

	// FollowerWrites says how a follower answers a client's write: "forward" (default)
	// sends it to the leader, "readonly" refuses it like a Redis replica, and "moved"
	// redirects the client to the leader.
	FollowerWrites string

	// Clock replaces the kernel's monotonic clock, for tests in fake time. See replica.Config.
	Clock func() time.Duration

	Logger   *slog.Logger          // default: discards
	LogLevel *slog.LevelVar        // of Logger, which CONFIG SET loglevel changes; default: none
	Metrics  prometheus.Registerer // default: none
}

// Addresses are the addresses of a node's listeners, host:port.
type Addresses struct{ Redis, Raft, Sentinel, Admin string }

// Node is one store node.
type Node struct {
	replica *replica.Replica
	server  *server.Server
	addrs   map[string]string
}

// New opens the data directory. It closes both listeners if it fails.
func New(cfg Config) (*Node, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	n := &Node{addrs: map[string]string{"redis": cfg.Redis.Addr().String(), "raft": cfg.Raft.Addr().String()}}
	err := n.openReplica(cfg)
	if err == nil {
		err = n.openServer(cfg)
	}
	if err != nil {
		// The part that failed may have closed them.
		_, _ = cfg.Redis.Close(), cfg.Raft.Close()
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

// openServer makes the server of the replica, which it closes if it fails.
func (n *Node) openServer(cfg Config) error {
	dir, err := filepath.Abs(cfg.Dir) // CONFIG GET dir is for scripts that run elsewhere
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

		MostClients: cfg.MostClients,
		MaxMemory:   cfg.MaxMemory,
		Logger:      cfg.Logger,
		Metrics:     cfg.Metrics,

		FollowerWrites: server.ParseWritePolicy(cfg.FollowerWrites),
	})
	if err != nil {
		return errors.Join(err, n.replica.Close())
	}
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
}

// Status returns the present status, a value of type Status.
func (n *Node) Status() any {
	redis, _ := n.server.Status().(server.Status)
	return Status{Raft: n.replica.Status(), Redis: redis, Data: n.replica.Engine().RecentStats()}
}

// Errors of Ready.
var (
	ErrNoLeader = errors.New("no leader known")
	ErrApplying = errors.New("the log is still being applied")
	ErrDiverged = errors.New("this node's data differs from the majority's")
)

// Ready returns nil when the node can serve commands, itself or through the leader, and
// knows the other members. Otherwise its error is a *replica.StuckEntry, ErrDiverged, ErrApplying, or
// ErrNoLeader with the nodes that do not answer.
func (n *Node) Ready() error {
	switch st := n.replica.Status(); {
	case st.Stuck != nil:
		return st.Stuck
	case st.Consistency.State == consistency.Diverged:
		return ErrDiverged
	case st.AddressConflict != "":
		return errors.New(st.AddressConflict)
	case st.Leader == "":
		return noLeader(st)
	case !st.Ready:
		return ErrApplying
	}
	return nil
}

func noLeader(st replica.Status) error {
	var silent []string
	for _, m := range st.Members {
		if m.Voter && !m.Alive {
			silent = append(silent, m.Name)
		}
	}
	need := st.Voters/2 + 1
	if st.Voters == 0 || len(silent) <= st.Voters-need { // 0: it belongs to no cluster yet
		return ErrNoLeader
	}
	return fmt.Errorf("%w: %s not reached, and %d of %d stores are needed", ErrNoLeader, strings.Join(silent, ", "), need, st.Voters)
}

// Run serves until ctx ends; the package comment shows the order in which it stops.
// It returns nil after an orderly stop.
func (n *Node) Run(ctx context.Context) error {
	// The replica outlives ctx until the server has answered commands in flight, or these cannot be committed.
	replicaCtx, stopReplica := context.WithCancel(context.WithoutCancel(ctx))
	defer stopReplica()
	// The server outlives it until another node leads.
	serverCtx, stopServer := context.WithCancel(context.WithoutCancel(ctx))
	defer stopServer()
	var g errgroup.Group
	g.Go(func() error {
		select {
		case <-ctx.Done():
			n.replica.HandOver(ctx)
			stopServer()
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
		defer stopServer() // it cannot serve without the replica
		return n.replica.Run(replicaCtx)
	})
	g.Go(func() error {
		defer stopReplica()
		return n.server.Run(serverCtx)
	})
	return n.waitUnlessStuck(ctx, g.Wait)
}

// Close releases what New opened, for a node that never ran.
func (n *Node) Close() error {
	return errors.Join(n.server.Close(), n.replica.Close())
}

// discoverer asks a Redis address for the nodes behind it.
type discoverer struct{ client.Config }

func (d *discoverer) peers(ctx context.Context, addr string) ([]membership.Peer, error) {
	cfg := d.Config
	cfg.Addrs = []string{addr}
	answers, err := client.Peers(ctx, cfg)
	if err != nil {
		return nil, err
	}
	peers := make([]membership.Peer, 0, len(answers))
	for _, a := range answers {
		var p membership.Peer
		if err := json.Unmarshal(a, &p); err != nil {
			return nil, fmt.Errorf("read the answer of %s: %w", addr, err)
		}
		peers = append(peers, p)
	}
	return peers, nil
}
