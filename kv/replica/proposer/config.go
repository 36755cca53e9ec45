package proposer

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica/transport"
)

// Errors of Write and Read. Their text is sent to the client as a Redis error reply. Every error
// except ErrUncertain guarantees that no command was applied or will be applied.
var (
	ErrUncertain = errors.New("UNCERTAIN the outcome is unknown: the command may or may not have been applied")
	ErrNoLeader  = errors.New("CLUSTERDOWN no leader was found in time: the command was not applied")
	ErrOverload  = errors.New("ERR too many commands are waiting: the command was not applied")
	ErrClosed    = errors.New("CLUSTERDOWN node is shutting down: the command was not applied")
	ErrCanceled  = errors.New("ERR canceled before the command was sent: it was not applied")
	ErrTooLarge  = errors.New("ERR command is too large for one entry of the replicated log")
	// ErrLargeReply means that the replies do not fit into a frame from the leader to this node.
	ErrLargeReply = errors.New("ERR replies are too large to be passed on by this node: read less at once, or ask the leader")
	// ErrRefused matches every error with which the leader refuses commands. The text of the
	// matching error gives the reason.
	ErrRefused = errors.New("ERR refused by the leader")
)

// refusedError is an ErrRefused with the text that the leader sent.
type refusedError string

func (r refusedError) Error() string        { return string(r) }
func (r refusedError) Is(target error) bool { return target == ErrRefused }

// EntryTarget is the size in bytes at which a log entry stops growing. Larger entries are no
// faster, and they would delay heartbeats, which have to wait for disk writes.
const EntryTarget = 1 << 20

// Route identifies the leader, to which commands are sent.
type Route struct {
	Self bool   // this node is the leader
	Name string // the leader's name
	Addr string // the leader's bus address; empty if there is no leader or if Self is set
}

// Config configures a Proposer. Now, Evict, Level, Budget and OnIdle are optional.
type Config struct {
	Name         string           // this node's name
	Incarnation  uint64           // a number that no earlier process of this node has used
	RouteWait    time.Duration    // how long a command waits for a leader
	ResponseWait time.Duration    // total timeout once there is a leader; longer than RouteWait
	MaxCommand   int              // maximum size of a command in bytes
	Now          func() time.Time // wall clock for the timestamps of entries; default time.Now
	Logger       *slog.Logger

	Engine *engine.Engine
	Bus    *transport.Bus

	Route func() Route
	// Read executes encoded read-only commands. It fails unless this node is the leader.
	Read func(ctx context.Context, cmds []byte) (*engine.Replies, error)
	// Spawn runs f on a goroutine of the node. It returns false if the node is stopping.
	Spawn func(f func()) bool

	// The functions below are called only while Route reports that this node is the leader.

	// Apply appends one entry to the log, waits until it is applied and returns the
	// result of the state machine.
	Apply func(data []byte) (any, error)
	// NewTerm reports whether no entry of the current term has been applied yet.
	NewTerm func() bool
	// NextExpiry returns when the next key expires, in Unix milliseconds. It returns false if no
	// key will expire.
	NextExpiry func() (int64, bool)
	// Evict returns the commands that free enough memory for an entry with size bytes of commands.
	// If Evict is nil, nothing is evicted.
	Evict func(size int) []engine.Command
	// Level returns the highest log format version in the log. Every node supports that version,
	// and all later entries use at least that version. The default returns 1.
	Level func() uint8
	// Budget returns the execution budget of an entry with size bytes of commands. If required is
	// true, the entry must use a log format version that stores a budget. The default returns the
	// engine's budget.
	Budget func(size int) (budget engine.Budget, required bool)
	// OnIdle is called when all entries are committed and there is no further one. It must not block.
	OnIdle func()
}
