// Package store gives the etcd front ends access to the replicated keyspace of one node.
package store

import (
	"context"
	"errors"
	"io"
	"log/slog"

	"pingd/kv/engine/mvcc"
	"pingd/kv/replica"
)

// These errors, the values of mvcc.Error and the errors of the caller's context are all that the
// methods return, possibly wrapped with a cause that is worth showing. Test them with errors.Is.
var (
	ErrNoLeader    = errors.New("no leader")         // nothing was applied
	ErrUncertain   = errors.New("request timed out") // a write may have been applied
	ErrOverloaded  = errors.New("too many requests") // nothing was applied
	ErrStopped     = errors.New("server stopped")    // nothing was applied
	ErrNotUpgraded = errors.New("etcd's API needs pingd 0.3 or later on every store node")
	ErrDiverged    = errors.New("this node's data differs from the majority's")
)

// Config configures a Store.
type Config struct {
	Replica  *replica.Replica // must not be running yet
	Settings mvcc.Settings    // Run writes them to the log; requests wait for that
	Logger   *slog.Logger
}

// Store is safe for concurrent use.
type Store struct{}

func New(cfg Config) *Store { panic("stub") }

// Run does the background work until ctx is done.
func (s *Store) Run(ctx context.Context) error { panic("stub") }

// Write commits a request. A full memory or disk is reported as mvcc.ErrNoSpace, wrapped with the cause.
func (s *Store) Write(ctx context.Context, req *mvcc.Request) (*mvcc.Response, error) { panic("stub") }

// Linearizable returns a view that contains every write acknowledged by any node before the call.
func (s *Store) Linearizable(ctx context.Context) (*mvcc.View, error) { panic("stub") }

// Serializable returns the node's own view, once it contains every revision that this node has returned.
func (s *Store) Serializable(ctx context.Context) (*mvcc.View, error) { panic("stub") }

// Current returns the node's own view at once. It may be older than what Write has returned.
func (s *Store) Current() *mvcc.View { panic("stub") }

// Changed returns a channel that is closed when Current changes next. Call it before Current.
func (s *Store) Changed() <-chan struct{} { panic("stub") }

// Header is what the header of each response says about the node.
type Header struct {
	ClusterID, MemberID, Term uint64
	Revision                  int64 // at least every revision that this node has returned
}

// Header is cheap and never blocks.
func (s *Store) Header() Header { panic("stub") }

// Member is a store node.
type Member struct {
	ID        uint64 // stable, never 0
	Name      string
	PeerURL   string
	ClientURL string // empty if the node does not serve etcd's API
	Learner   bool
	Leader    bool
}

func (s *Store) Members() []Member { panic("stub") }

// Indexes returns the commit index and the applied index of Raft.
func (s *Store) Indexes() (commit, applied uint64) { panic("stub") }

// HasLeader reports whether the node knows a leader.
func (s *Store) HasLeader() bool { panic("stub") }

// LeaderLost returns a channel that is closed once the node has been without a leader for clearly
// longer than an ordinary election. It is already closed if that is the case now.
func (s *Store) LeaderLost() <-chan struct{} { panic("stub") }

// MoveLeader transfers the leadership to a member.
func (s *Store) MoveLeader(ctx context.Context, id uint64) error { panic("stub") }

// Backup returns a pingd backup, in the format of "pingd backup", and the revision that it contains at least.
func (s *Store) Backup(ctx context.Context) (revision int64, r io.ReadCloser, err error) {
	panic("stub")
}

// Now returns the node's clock in unix milliseconds, for comparisons with mvcc.Lease.Deadline.
func (s *Store) Now() int64 { panic("stub") }
