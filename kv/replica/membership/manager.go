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

// ChangeWait bounds one change of Raft's configuration.
const ChangeWait = 2 * time.Second

const (
	maintainInterval = 100 * time.Millisecond // between two checks of the leader
	announceInterval = 500 * time.Millisecond // between two checks of a node's own record
	searchAfter      = time.Second            // without a leader, before the join addresses are asked
	retryInterval    = 10 * time.Millisecond
)

// Errors that end a node.
var (
	ErrRemoved      = errors.New("node was removed from its cluster\nhint: to let it join again, start it with an empty --data directory")
	ErrOtherCluster = errors.New("join addresses lead to another cluster")
)

// JoinRequest asks the leader to admit a node, or to record its addresses.
type JoinRequest struct {
	Cluster string       `json:"cluster"`
	Member  fsm.NodeInfo `json:"member"`
	Rejoin  bool         `json:"rejoin"` // the node was a member: do not admit it as a new one
}

// JoinAnswer is the answer to a JoinRequest. At most one field is set; the request was
// granted if none is.
type JoinAnswer struct {
	Leader    string `json:"leader,omitempty"` // bus address of the leader: ask there
	NameTaken bool   `json:"taken,omitempty"`
	Removed   bool   `json:"removed,omitempty"`
	Retry     string `json:"retry,omitempty"` // why the request cannot be granted now

	// Conflict is set in addition to Retry if the node advertises the address of another node.
	Conflict bool `json:"conflict,omitempty"`
}

// Config configures a Manager. All fields but Join, RemoveDead and Settle are required.
type Config struct {
	Self       fsm.NodeInfo
	Dir        string        // the node's data directory, for messages
	Join       []string      // addresses to discover other nodes at
	RemoveDead time.Duration // remove members that do not answer for longer; 0: never
	MaxLag     uint64        // entries that a healthy member may have yet to apply
	Logger     *slog.Logger

	// OnClock is called when the clock of another node is known, and may differ.
	OnClock func()
	// Start describes this process to those that may let it vote.
	Start ClearQuestion
	// New says that this is the first process of the data directory.
	New bool
	// OnReplaced is called when another node has taken the place of a member, which may still be
	// connected.
	OnReplaced func()
	// Settle records that the log has the instance of this data directory. It is called
	// once if Start.Former is set.
	Settle func() error

	FSM          *fsm.FSM
	Client       *Client
	Bootstrapper *Bootstrapper
	Prober       *Prober

	Raft  func() *raft.Raft // nil before the node belongs to a cluster
	Route func() proposer.Route
	// CatchUp waits until everything committed before the call is applied here. It
	// fails on a node that does not lead.
	CatchUp func(ctx context.Context) error
	// ProposeMeta appends an entry to the log, and Remove removes a member. Both are
	// for the leader.
	ProposeMeta func(ctx context.Context, kind fsm.Kind, payload []byte) error
	Remove      func(ctx context.Context, name string) error
	// Fail ends the node.
	Fail func(err error)
}

// Manager maintains the members of a cluster on one of its nodes. It is safe for
// concurrent use.
type Manager struct {
	cfg       Config
	requests  requests
	book      addressBook
	admission chan struct{} // held while a node is admitted
	copied    atomic.Bool   // the log has yet to learn the instance of this directory
	clear     clearances
	records   records
	refusals  refusals

	conflictLogged time.Time // see logConflict
}

// New returns a Manager.
func New(cfg Config) *Manager {
	m := &Manager{cfg: cfg, requests: cfg.Client, admission: make(chan struct{}, 1), records: records{by: map[string]record{}}}
	m.copied.Store(cfg.Start.Former != "")
	return m
}

// Servers returns Raft's configuration; nil before the node belongs to a cluster.
func (m *Manager) Servers() []raft.Server {
	if node := m.cfg.Raft(); node != nil {
		return node.GetConfiguration().Configuration().Servers
	}
	return nil
}

// Server returns a server of Raft's configuration.
func (m *Manager) Server(name string) (raft.Server, bool) {
	servers := m.Servers()
	i := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == name })
	if i < 0 {
		return raft.Server{}, false
	}
	return servers[i], true
}

// Others returns the other servers of Raft's configuration, each with its present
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

// Addr returns the bus address of a server; empty if it is unknown.
func (m *Manager) Addr(s raft.Server) string { return m.Resolve(string(s.ID), string(s.Address)) }

// Resolve returns the bus address of a server that Raft's configuration has at addr.
func (m *Manager) Resolve(id, addr string) string { return m.book.resolve(id, addr) }

// Await waits for a future of Raft's or for the end of ctx. what precedes the error.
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
