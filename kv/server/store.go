package server

import (
	"context"
	"io"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/replica/consistency"
)

// Store is the replicated store that a Server gives access to (*replica.Replica). All methods
// are safe for concurrent use.
type Store interface {
	// Do runs the commands of one client in order and appends a reply for each, or
	// returns an error whose text is the reply to all of them.
	Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error
	// Start is Do for several clients, without waiting: it calls Done of each request once,
	// before it returns or later.
	Start(ctx context.Context, list []*replica.Request)
	// ReadLocal runs read-only commands on the data of this node, which may be stale
	// (Redis command READONLY).
	ReadLocal(cmds []engine.Command, out *engine.Replies) error
	// Lacks reports whether a node is known to lack the commands of a level (spec.Level).
	Lacks(level uint8) bool
	// Engine returns the engine, for figures and keyspace events.
	Engine() *engine.Engine
	// Publish delivers a message on every node. OnPublish sets the function that does so
	// on this node; it is called once, before all other methods.
	Publish(ctx context.Context, channel, payload []byte) (receivers int64, err error)
	OnPublish(deliver func(channel, payload []byte) int64)

	IsLeader() bool
	Leader() (replica.Member, bool)
	Members() []replica.Member
	Status() replica.Status
	// Changes returns a channel that receives the status after a change of the leader, the
	// term or the members; several changes may lead to one value. It is closed when ctx
	// ends.
	Changes(ctx context.Context) <-chan replica.Status
	Transfer(ctx context.Context, name string) error
	// Yield says whether this node leaves the leadership to others as long as one of them can lead.
	Yield(yields bool)
	Remove(ctx context.Context, name string) error
	// Compare compares the data of all nodes.
	Compare(ctx context.Context) (*consistency.Report, error)
	Peer() []byte
	WaitReplicas(ctx context.Context, n int) int
	// Backup returns a snapshot of the engine that includes all writes before the call, or,
	// if stale, the current state of this node.
	Backup(ctx context.Context, stale bool) (replica.Point, io.ReadCloser, error)
	// ShortenLog makes this node's log shorter soon, without waiting.
	ShortenLog()
	// AskLeader sends a question to the server of the leader. SetServer sets the functions that
	// the leader calls for the servers of other nodes.
	AskLeader(question []byte, then func(answer []byte, err error)) error
	SetServer(replica.ServerHooks)
}
