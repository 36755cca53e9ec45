package server

import (
	"context"
	"io"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/replica/consistency"
)

// Store is the replicated store behind a Server. *replica.Replica implements it. All methods are
// safe for concurrent use.
type Store interface {
	// Do runs the commands of one client in order and appends a reply for each. If it returns an
	// error, the error's text is the reply to all of them.
	Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error
	// Start is like Do for the requests of several clients, but does not wait. It calls each
	// request's Done exactly once, possibly before it returns.
	Start(ctx context.Context, list []*replica.Request)
	// ReadLocal runs read-only commands on this node's data, which may be stale. It serves clients
	// that have sent READONLY.
	ReadLocal(cmds []engine.Command, out *engine.Replies) error
	// Lacks reports whether some node is known not to support a log format version (see
	// spec.Level).
	Lacks(level uint8) bool
	// Engine returns the engine, for statistics and keyspace events.
	Engine() *engine.Engine
	// Publish delivers a message on every node. The channel must be encoded by pubsub.Envelope.
	Publish(ctx context.Context, channel, payload []byte) (receivers int64, err error)
	// OnPublish sets the function that delivers a message on this node. It is called once, before
	// the server runs.
	OnPublish(deliver func(channel, payload []byte) int64)

	IsLeader() bool
	Leader() (replica.Member, bool)
	Members() []replica.Member
	Status() replica.Status
	// Changes returns a channel that receives the status after a change of the leader, the term or
	// the members. Several changes may be reported as one. The channel is closed when ctx is done.
	Changes(ctx context.Context) <-chan replica.Status
	// Transfer transfers leadership to the named node, or to any suitable node if name is empty.
	Transfer(ctx context.Context, name string) error
	// Yield sets whether this node leaves leadership to the other nodes as long as one of them can
	// lead.
	Yield(yields bool)
	// Remove removes the named node from the cluster.
	Remove(ctx context.Context, name string) error
	// Compare compares the data of all nodes.
	Compare(ctx context.Context) (*consistency.Report, error)
	// Peer returns the JSON with which other nodes discover this node.
	Peer() []byte
	// WaitReplicas waits until n other nodes have the latest writes or ctx is done, and returns how
	// many have them.
	WaitReplicas(ctx context.Context, n int) int
	// Backup returns a snapshot of the engine that includes all writes acknowledged before the
	// call. If stale is set, it returns this node's current state instead.
	Backup(ctx context.Context, stale bool) (replica.Point, io.ReadCloser, error)
	// ShortenLog asks this node to compact its log soon. It does not wait.
	ShortenLog()
	// AskLeader sends a request to the server on the leader, and passes the response to then.
	AskLeader(question []byte, then func(answer []byte, err error)) error
	// SetServer sets the functions that handle such requests while this node is the leader.
	SetServer(replica.ServerHooks)
}
