package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"pingd/kv/backoff"
	"pingd/kv/engine"
	"pingd/kv/replica/consistency"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/logstore"
	"pingd/kv/replica/membership"
	"pingd/kv/replica/proposer"
	"pingd/kv/spec"
)

// Config configures a Replica. Name, Dir, Listener and Self.Raft are required.
type Config struct {
	Name     string       // unique in the cluster, at most 200 bytes
	Dir      string       // directory for all durable state
	Listener net.Listener // listener of the cluster bus; the Replica closes it
	Self     fsm.NodeInfo // the advertised addresses; New sets the other fields

	Join    []string // Redis addresses of nodes to join; empty forms a cluster of one
	Expect  int      // with Join, the number of nodes that form a new cluster
	Secrets []string // cluster secrets; the first is sent and all are accepted; empty disables authentication

	LogStore        string         // "wal" (default) or "bolt"
	ElectionTimeout time.Duration  // minimum time before a silent leader is replaced; default 150 ms
	CommitTimeout   time.Duration  // delay after which idle followers receive the commit index; default 10 ms
	SnapshotBytes   int64          // log bytes between snapshots; default 64 MiB
	RouteWait       time.Duration  // how long a command waits for a leader; default 3 s
	StaleBound      time.Duration  // maximum age of the data that ReadLocal serves; default 5 s
	LeaseReads      bool           // serve reads on a lease, which lasts for a part of ElectionTimeout
	DiskSlow        time.Duration  // a log write that takes longer makes another node the leader; default 2 s
	DiskStall       time.Duration  // a log write that takes longer stops the node; default 20 s
	Reserve         int64          // free bytes below which writes are refused; default 192 MiB; negative disables
	RemoveDead      time.Duration  // members that are silent for longer are removed; default 0, which disables
	CompareInterval time.Duration  // time between comparisons of the nodes' data; default 5 min; negative disables
	MaxCommand      int            // maximum size of a command in bytes; default MaxCommand
	Engine          engine.Options // the zero value selects the defaults
	Memory          int64          // bytes of memory at which the process would be killed; 0 if unknown

	// Discover returns the nodes that can be found through a Redis address. If it is nil, Join
	// holds bus addresses.
	Discover func(ctx context.Context, addr string) ([]membership.Peer, error)
	// Dial opens connections to the bus of other nodes; default: TCP.
	Dial func(ctx context.Context, addr string) (net.Conn, error)

	// Clock reads a monotonic clock that keeps running while the machine is suspended. The default
	// is the kernel's boot time.
	Clock func() time.Duration
	// Sleep waits for d or until ctx is done. The simulation replaces it to model a node that is
	// not scheduled. The default uses the runtime's timers.
	Sleep func(ctx context.Context, d time.Duration)
	// Now is the wall clock. Default: time.Now.
	Now func() time.Time
	// Observe may wrap the state machine to watch the entries that are applied. By default nothing
	// is wrapped.
	Observe func(fsm.StateMachine) fsm.StateMachine
	// MinTrailing is the number of entries before a snapshot that always remain in the log. The
	// default is 16.
	MinTrailing uint64
	// Storage opens the node's durable state. Default: logstore.Open of Dir.
	Storage func(hclog.Logger) (*logstore.Store, error)

	// level is the log format version of this program, and levelOf returns the version that
	// commands need. Tests set them to simulate older programs.
	level   uint8
	levelOf func([]engine.Command) uint8

	Logger  *slog.Logger          // default: discards
	Metrics prometheus.Registerer // default: metrics are not registered
}

// MaxCommand is the default maximum size in bytes of a command that goes through the log.
const MaxCommand = 16 << 20

// setDefaults sets defaults and validates the other fields.
func (c *Config) setDefaults() error {
	setDefault(&c.LogStore, logstore.WAL)
	setDefault(&c.ElectionTimeout, 150*time.Millisecond)
	setDefault(&c.CommitTimeout, 10*time.Millisecond)
	setDefault(&c.SnapshotBytes, 64<<20)
	setDefault(&c.RouteWait, 3*time.Second)
	setDefault(&c.StaleBound, 5*time.Second)
	setDefault(&c.DiskSlow, 2*time.Second)
	setDefault(&c.DiskStall, 20*time.Second)
	setDefault(&c.Reserve, 192<<20)
	setDefault(&c.CompareInterval, consistency.DefaultInterval)
	setDefault(&c.MaxCommand, MaxCommand)
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	setDefault(&c.level, spec.Level)
	if c.levelOf == nil {
		c.levelOf = engine.LevelOf
	}
	if c.Clock == nil {
		c.Clock = boottime
	}
	if c.Sleep == nil {
		c.Sleep = func(ctx context.Context, d time.Duration) { backoff.Sleep(ctx, d) }
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Observe == nil {
		c.Observe = func(m fsm.StateMachine) fsm.StateMachine { return m }
	}
	setDefault(&c.MinTrailing, minTrailing)
	if c.Storage == nil {
		c.Storage = func(l hclog.Logger) (*logstore.Store, error) { return logstore.Open(c.Dir, c.LogStore, l) }
	}
	c.Self.Name, c.Self.Level = c.Name, c.level
	switch {
	case c.Listener == nil:
		return errors.New("configure replica: a listener is missing")
	case c.Name == "" || len(c.Name) > min(200, fsm.MaxName):
		return fmt.Errorf("configure replica: name %q must have 1 to 200 bytes\nhint: --name=node1", c.Name)
	case c.Self.Raft == "":
		return errors.New("configure replica: the advertised bus address is missing")
	case c.ElectionTimeout < 20*time.Millisecond:
		return fmt.Errorf("configure replica: election timeout %s must be at least 20ms\nhint: --election-timeout=150ms", c.ElectionTimeout)
	case c.Expect < 0 || (c.Expect > 0 && len(c.Join) == 0):
		return fmt.Errorf("configure replica: to expect %d nodes, addresses to find them at are required\nhint: --join=host1,host2,host3 --expect=3", c.Expect)
	case c.MaxCommand > logstore.MaxEntry-2*proposer.EntryTarget:
		return fmt.Errorf("configure replica: largest command %d must be below %d bytes", c.MaxCommand, logstore.MaxEntry-2*proposer.EntryTarget)
	}
	return nil
}

// leaseDuration returns how long after a heartbeat the leader may serve reads without confirmation.
// It is three quarters of the time in which no other leader can be elected. The remaining quarter
// allows for clocks that run at different speeds.
func (c *Config) leaseDuration() time.Duration {
	if !c.LeaseReads {
		return 0
	}
	return c.ElectionTimeout * 3 / 4
}

func setDefault[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}
