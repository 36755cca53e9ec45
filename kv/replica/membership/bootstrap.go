package membership

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/replica/fsm"
)

const (
	discoverInterval = 100 * time.Millisecond // between two rounds of discovery
	requestTimeout   = 2 * time.Second        // timeout for the response of a node
	logInterval      = 3 * time.Second        // between log lines about what the node is waiting for
)

// Attempt is an attempt by one node, the initiator, to form a cluster with a list of founders. Each
// founder durably promises to take part, and holds only one promise at a time. The initiator forms
// the cluster when all founders have promised and it has not given up the attempt.
//
// A founder withdraws its promise only in favor of a later attempt by the same initiator, or when
// the initiator responds that it has given up the attempt, which is final. So if two lists share a
// node, at most one of them becomes a cluster.
type Attempt struct {
	Initiator Founder   `json:"initiator"`
	Number    uint64    `json:"number"` // counted by the initiator, never reused
	Cluster   string    `json:"cluster"`
	Founders  []Founder `json:"founders"`
	Level     uint8     `json:"level,omitempty"` // log format version that every founder supports; 0 if unknown
}

func (a *Attempt) sameAs(b *Attempt) bool {
	return a.Initiator.Instance == b.Initiator.Instance && a.Number == b.Number
}

// clusterFact is the durable record of the cluster that the node belongs to.
type clusterFact struct {
	ID       string    `json:"id"`
	Founders []Founder `json:"founders,omitempty"` // set only on the node that formed the cluster
}

// Errors of Bootstrapper.Run.
var (
	// ErrNameTaken means that another running node has the same name.
	ErrNameTaken = errors.New("node name is in use by another live node\nhint: give each node its own --name")
	errStopping  = errors.New("node is stopping")
)

// Facts stores small named values durably. logstore.Store implements it.
type Facts interface {
	// Fact reads the value that SetFact stored. It returns false if there is none.
	Fact(name string, v any) (bool, error)
	SetFact(name string, v any) error
}

// BootstrapConfig configures a Bootstrapper. Join and Expect may be zero.
type BootstrapConfig struct {
	Self   fsm.NodeInfo
	Join   []string // addresses at which to discover nodes; empty forms a cluster of one
	Expect int      // number of nodes that form a cluster; 0 only joins an existing cluster
	Facts  Facts
	Client *Client
	Spawn  func(f func()) bool // runs f on a goroutine of the node; false if the node is stopping
	Logger *slog.Logger
}

// Bootstrapper finds or forms the cluster of a node. It is safe for concurrent use.
type Bootstrapper struct {
	cfg      BootstrapConfig
	requests requester
	self     Founder

	mu          sync.Mutex
	cluster     clusterFact     // ID is empty while the node has no cluster
	promised    *Attempt        // the attempt that holds this node's promise, or nil
	lastAttempt uint64          // number of this node's last attempt
	conflict    addressConflict // set if another node responds at this node's advertised address
}

// NewBootstrapper returns a Bootstrapper with the state that is stored in cfg.Facts.
func NewBootstrapper(cfg BootstrapConfig) (*Bootstrapper, error) {
	b := &Bootstrapper{
		cfg: cfg, requests: cfg.Client,
		self: Founder{Name: cfg.Self.Name, Instance: cfg.Self.Instance, Raft: cfg.Self.Raft},
	}
	_, err1 := cfg.Facts.Fact("cluster", &b.cluster)
	_, err2 := cfg.Facts.Fact("promise", &b.promised)
	_, err3 := cfg.Facts.Fact("attempts", &b.lastAttempt)
	return b, errors.Join(err1, err2, err3)
}

// Cluster returns the cluster's ID, or "" if the node has no cluster yet.
func (b *Bootstrapper) Cluster() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cluster.ID
}

// Founders returns the first members of the cluster if this node formed it.
func (b *Bootstrapper) Founders() []Founder {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cluster.Founders
}

// FounderLevel returns the log format version that a member supported when it formed the cluster
// together with this node, or 0 if that is unknown. This is needed because a founder may stop
// before it has announced itself. instance is empty if the log has no record of the member.
func (b *Bootstrapper) FounderLevel(name, instance string) uint8 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.promised == nil || b.promised.Cluster != b.cluster.ID {
		return 0
	}
	for _, f := range b.promised.Founders {
		if f.Name == name && (instance == "" || instance == f.Instance) {
			return b.promised.Level
		}
	}
	return 0
}

// setCluster durably records the node's cluster. The caller holds b.mu.
func (b *Bootstrapper) setCluster(c clusterFact) error {
	if err := b.cfg.Facts.SetFact("cluster", c); err != nil {
		return err
	}
	b.cluster = c
	return nil
}

// Run returns once the node belongs to a cluster.
func (b *Bootstrapper) Run(ctx context.Context) error {
	if b.Cluster() != "" {
		return nil
	}
	if len(b.cfg.Join) == 0 {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.cfg.Logger.Info("forming a new cluster of one node")
		return b.setCluster(clusterFact{ID: newClusterID(), Founders: []Founder{b.self}})
	}
	logged := time.Now().Add(-logInterval / 2) // a normal start logs nothing
	for {
		peers, err := b.Discover(ctx)
		var done bool
		if err == nil {
			done, err = b.joinOrForm(ctx, peers)
		}
		if done || errors.Is(err, ErrNameTaken) { // waiting does not free the name
			return err
		}
		if time.Since(logged) > logInterval {
			logged = time.Now()
			b.logWaiting(peers, b.diagnose(ctx, err))
		}
		backoff.Sleep(ctx, discoverInterval)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// logWaiting logs what the node is waiting for.
func (b *Bootstrapper) logWaiting(peers []Peer, err error) {
	names := []string{b.self.Name}
	for _, p := range peers {
		names = append(names, p.Name)
	}
	msg := "looking for a cluster to join"
	if b.cfg.Expect > 0 {
		msg = "waiting for the expected number of nodes"
	}
	b.cfg.Logger.Warn(msg, "join", b.cfg.Join, "expect", b.cfg.Expect, "seen", names, "err", err)
}
