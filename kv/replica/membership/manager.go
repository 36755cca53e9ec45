package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/fsm"
	"pingd/kv/replica/proposer"
)

// ChangeWait is the timeout for one change of Raft's configuration.
const ChangeWait = 2 * time.Second

const (
	maintainInterval = 100 * time.Millisecond // between two runs of the leader's tasks
	announceInterval = 500 * time.Millisecond // between two checks of a node's own record
	searchAfter      = time.Second            // time without a leader before the join addresses are queried
	retryInterval    = 10 * time.Millisecond
)

// Errors that stop a node.
var (
	ErrRemoved      = errors.New("node was removed from its cluster\nhint: to let it join again, start it with an empty --data directory")
	ErrOtherCluster = errors.New("join addresses lead to another cluster")
)

// JoinRequest asks the leader to admit a node, or to record its addresses.
type JoinRequest struct {
	Cluster string       `json:"cluster"`
	Member  fsm.NodeInfo `json:"member"`
	Rejoin  bool         `json:"rejoin"` // the node was a member and must not be admitted as a new one
}

// JoinResponse is the response to a JoinRequest. The request was granted if no field is set.
type JoinResponse struct {
	Leader    string `json:"leader,omitempty"` // bus address of the leader, which has to be asked instead
	NameTaken bool   `json:"taken,omitempty"`
	Removed   bool   `json:"removed,omitempty"`
	Retry     string `json:"retry,omitempty"` // why the request cannot be granted now

	// Conflict is set in addition to Retry if the node advertises the address of another node.
	Conflict bool `json:"conflict,omitempty"`
}

// Config configures a Manager. All fields but Join, RemoveDead and SaveInstance are required.
type Config struct {
	Self       fsm.NodeInfo
	Dir        string        // the node's data directory, for messages
	Join       []string      // addresses at which to discover other nodes
	RemoveDead time.Duration // members that are silent for longer are removed; 0 means never
	MaxLag     uint64        // the most entries that a healthy member may lag behind
	Logger     *slog.Logger

	// OnClock is called when the clock of another node has been read.
	OnClock func()
	// Start describes this process when it asks the other members for clearance.
	Start ClearanceRequest
	// NewDirectory is true if this process has created the data directory.
	NewDirectory bool
	// OnReplaced is called when a new instance has taken the place of a member. The old instance
	// may still be connected.
	OnReplaced func()
	// SaveInstance is called once the log has the new instance of a copied data directory, and makes that
	// instance permanent. It is called only if Start.Former is set.
	SaveInstance func() error

	FSM          *fsm.FSM
	Client       *Client
	Bootstrapper *Bootstrapper
	Prober       *Prober

	Raft  func() *raft.Raft // nil before the node belongs to a cluster
	Route func() proposer.Route
	// CatchUp waits until this node has applied everything that was committed before the call. It
	// fails unless this node is the leader.
	CatchUp func(ctx context.Context) error
	// ProposeMeta appends an entry to the log, and Remove removes a member. Both work only on the
	// leader.
	ProposeMeta func(ctx context.Context, kind fsm.Kind, payload []byte) error
	Remove      func(ctx context.Context, name string) error
	// Fail stops the node with an error.
	Fail func(err error)
}

// Manager maintains the members of a cluster on one of its nodes. It is safe for
// concurrent use.
type Manager struct {
	cfg        Config
	requests   requester
	addresses  addressBook
	admission  chan struct{} // semaphore, held while a node is admitted
	copied     atomic.Bool   // the directory is a copy, and the log does not have its new instance yet
	clearances clearances
	records    instanceRecords
	refusals   refusals

	conflictLogged time.Time // see logConflict
}

// New returns a Manager.
func New(cfg Config) *Manager {
	m := &Manager{cfg: cfg, requests: cfg.Client, admission: make(chan struct{}, 1), records: instanceRecords{byName: map[string]instanceRecord{}}}
	m.copied.Store(cfg.Start.Former != "")
	return m
}

// Servers returns the members in Raft's configuration, or nil before the node belongs to a cluster.
func (m *Manager) Servers() []raft.Server {
	if node := m.cfg.Raft(); node != nil {
		return node.GetConfiguration().Configuration().Servers
	}
	return nil
}

// Server returns the named member of Raft's configuration.
func (m *Manager) Server(name string) (raft.Server, bool) {
	servers := m.Servers()
	i := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == name })
	if i < 0 {
		return raft.Server{}, false
	}
	return servers[i], true
}

// Others returns the members in Raft's configuration other than this node, each with its current
// address.
func (m *Manager) Others() []raft.Server {
	var list []raft.Server
	for _, s := range m.Servers() {
		if string(s.ID) != m.cfg.Self.Name {
			s.Address = raft.ServerAddress(m.Addr(s))
			list = append(list, s)
		}
	}
	return list
}

// Addr returns the current bus address of a member, or "" if it is unknown.
func (m *Manager) Addr(s raft.Server) string { return m.Resolve(string(s.ID), string(s.Address)) }

// Resolve returns the current bus address of the member whose address in Raft's configuration is
// addr.
func (m *Manager) Resolve(id, addr string) string { return m.addresses.resolve(id, addr) }

// Await waits until a Raft future completes or ctx is done. An error is prefixed with what.
func Await(ctx context.Context, what string, f raft.Future) error {
	done := make(chan error, 1)
	// The node does not wait for this goroutine: Raft completes the future when it shuts down.
	go func() { done <- f.Error() }()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}
