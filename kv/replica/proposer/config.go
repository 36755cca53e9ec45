package proposer

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica/transport"
)

// Errors of Do. Their text is that of a Redis error reply. Those other than
// ErrUncertain promise that no command was, or will be, applied.
var (
	ErrUncertain = errors.New("UNCERTAIN the outcome is unknown: the command may or may not have been applied")
	ErrNoLeader  = errors.New("CLUSTERDOWN no leader was found in time: the command was not applied")
	ErrOverload  = errors.New("ERR too many commands are waiting: the command was not applied")
	ErrClosed    = errors.New("CLUSTERDOWN node is shutting down: the command was not applied")
	ErrCanceled  = errors.New("ERR canceled before the command was sent: it was not applied")
	ErrTooLarge  = errors.New("ERR command is too large for one entry of the replicated log")
	// ErrLargeReply: the replies do not fit into a frame from the leader to this node.
	ErrLargeReply = errors.New("ERR replies are too large to be passed on by this node: read less at once, or ask the leader")
	// ErrRefused: the leader refused the command. The error's own text says why.
	ErrRefused = errors.New("ERR refused by the leader")
)

// refused is an ErrRefused with the leader's text.
type refused string

func (r refused) Error() string        { return string(r) }
func (r refused) Is(target error) bool { return target == ErrRefused }

// EntryTarget is the size in bytes at which a batch stops growing: larger entries are
// no faster, and would delay heartbeats, which wait behind disk writes.
const EntryTarget = 1 << 20

// Route is the node that commands go to.
type Route struct {
	Self bool   // this node leads
	Name string // of the leader
	Addr string // of the leader's bus; empty while there is no leader
}

// Config configures a Proposer. All fields but Now, Evict, Level and Budget are required.
type Config struct {
	Name        string           // of the node
	Incarnation uint64           // of the process: a number that none before it had
	RouteWait   time.Duration    // how long a command waits for a leader
	AnswerWait  time.Duration    // how long it waits in all, with a leader's answer; above RouteWait
	MaxCommand  int              // bytes of the largest command
	Now         func() time.Time // the wall clock, for the stamps of entries; nil: time.Now
	Logger      *slog.Logger

	Engine *engine.Engine
	Bus    *transport.Bus

	Route func() Route
	// Read answers encoded read-only commands while this node leads.
	Read func(ctx context.Context, cmds []byte) (*engine.Replies, error)
	// Spawn runs f on a goroutine of the node; false while the node stops.
	Spawn func(f func()) bool

	// The functions below are called only while Route says that this node leads.

	// Apply appends one entry to the log, waits until it is applied and returns the
	// result of the state machine.
	Apply func(data []byte) (any, error)
	// NewTerm reports whether no entry of the present term is applied yet.
	NewTerm func() bool
	// NextExpiry returns when the next key expires, in Unix milliseconds; false if none
	// does.
	NextExpiry func() (int64, bool)
	// Evict returns the commands that make room in memory for an entry with that many bytes
	// of commands. Nil: there is always room.
	Evict func(size int) []engine.Command
	// Level returns the highest level that the log has: once it has one, no node runs an
	// earlier version, and all later entries are of that level. Default: 1.
	Level func() uint8
	// Budget returns the budget of an entry with that many bytes of commands, and whether the
	// entry must have the level at which it applies. Default: that of the engine.
	Budget func(size int) (budget engine.Budget, required bool)
}
