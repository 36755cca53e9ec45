// Package watch delivers the changes of the etcd keyspace to watchers.
package watch

import (
	"context"

	"pingd/kv/engine/mvcc"
)

// Source is the keyspace of a node. *store.Store implements it.
type Source interface {
	Current() *mvcc.View
	Changed() <-chan struct{}
}

// Hub serves all watches of a node.
type Hub struct{}

func NewHub(source Source) *Hub { panic("stub") }

// Run dispatches changes until ctx is done.
func (h *Hub) Run(ctx context.Context) error { panic("stub") }

// Count returns the number of open watches.
func (h *Hub) Count() int { panic("stub") }

// Options describe one watch.
type Options struct {
	Range mvcc.KeyRange
	// Start is the first revision to report. It is positive: for "from now on", callers pass the
	// revision after that of store.Serializable. It may be in the future.
	Start           int64
	PrevKV          bool
	NoPut, NoDelete bool
	ProgressNotify  bool
}

// Stream is a set of watches with one reader. It queues no events.
type Stream struct{}

func (h *Hub) NewStream() *Stream { panic("stub") }

// Add starts a watch under an ID that the caller chooses. It fails for a duplicate ID or beyond the limit.
func (s *Stream) Add(id int64, opts Options) error { panic("stub") }
func (s *Stream) Cancel(id int64) (found bool)     { panic("stub") }
func (s *Stream) Close()                           { panic("stub") }

// Batch is the next message for one watch.
type Batch struct {
	ID        int64
	Revision  int64        // for the header
	Events    []mvcc.Event // complete revisions only; none in a progress notification
	Compacted int64        // if not 0, the watch has fallen behind this revision and has ended
}

// Next blocks until a watch has something to report, or ctx is done.
func (s *Stream) Next(ctx context.Context) (Batch, error) { panic("stub") }
