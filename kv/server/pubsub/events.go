package pubsub

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"pingd/kv/engine"
)

const (
	// maxQueuedBytes limits the memory of undelivered events. If the limit is exceeded, all
	// subscribers are disconnected, so that none of them misses an event without noticing.
	maxQueuedBytes = 16 << 20
	// eventOverhead is the estimated size of a queued event without its key.
	eventOverhead = 64
	// maxReusedBytes is the size of the largest key buffer that Run keeps for reuse.
	maxReusedBytes = 1 << 20
)

// Events queues keyspace events for the subscribers of a Hub, because the goroutine that
// applies log entries must not wait for them. Create it with NewEvents.
type Events struct {
	hub  *Hub
	mask atomic.Pointer[eventMask]
	wake chan struct{} // capacity 1

	mu    sync.Mutex
	queue eventQueue
	lost  bool // the queue has overflowed since Run last emptied it
}

// eventQueue holds events. Their keys are copied into one shared buffer to save allocations.
type eventQueue struct {
	events []queuedEvent
	keys   []byte
}

type queuedEvent struct {
	db     uint8
	class  engine.EventClass
	name   string
	keyEnd int  // the end of the key in eventQueue.keys; it starts where the previous key ends
	flush  bool // FLUSHDB or FLUSHALL, which has no key
}

// eventMask is the parsed value of the setting notify-keyspace-events.
type eventMask struct {
	keyspace, keyevent bool      // publish on the __keyspace@ channels (K), on the __keyevent@ channels (E)
	classes            [256]bool // indexed by the letter of the class
}

// NewEvents returns a queue that selects all events. The caller must call Run to deliver them to h.
func NewEvents(h *Hub) *Events {
	e := &Events{hub: h, wake: make(chan struct{}, 1)}
	e.Select("AKE")
	return e
}

// Select chooses the events to deliver. letters is a value of the setting notify-keyspace-events.
func (e *Events) Select(letters string) {
	m := &eventMask{keyspace: strings.Contains(letters, "K"), keyevent: strings.Contains(letters, "E")}
	const allClasses = "g$lshzxet" // what "A" stands for
	for _, c := range []byte(strings.ReplaceAll(letters, "A", allClasses)) {
		m.classes[c] = true
	}
	e.mask.Store(m)
}

// Add queues copies of the selected events, unless no subscription can match them. It does not
// block.
func (e *Events) Add(events []engine.Event) {
	m := e.mask.Load()
	if e.hub.Idle() || !(m.keyspace || m.keyevent) {
		return
	}
	e.mu.Lock()
	wanted := false
	for _, ev := range events {
		isFlush := ev.Key == nil
		selected := m.classes[ev.Class] || isFlush
		if !selected || !e.hub.keys.mayMatch(ev.Key) {
			continue
		}
		wanted = true
		if len(e.queue.keys)+eventOverhead*len(e.queue.events) > maxQueuedBytes {
			e.lost = true
			break
		}
		e.queue.keys = append(e.queue.keys, ev.Key...)
		e.queue.events = append(e.queue.events, queuedEvent{
			db: ev.DB, class: ev.Class, name: ev.Name, keyEnd: len(e.queue.keys), flush: isFlush,
		})
	}
	e.mu.Unlock()
	if !wanted {
		return
	}
	select {
	case e.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// Run delivers the queued events in order until ctx is done.
func (e *Events) Run(ctx context.Context) {
	var spare eventQueue
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.wake:
		}
		e.mu.Lock()
		batch, lost := e.queue, e.lost
		e.queue, e.lost = spare, false
		e.mu.Unlock()
		e.deliver(batch)
		if lost {
			e.hub.CutAll("keyspace events were lost")
		}
		spare = eventQueue{events: batch.events[:0], keys: batch.keys[:0]}
		if cap(spare.keys) > maxReusedBytes {
			spare = eventQueue{}
		}
	}
}

// deliver publishes the events of q. A subscriber gets an event only if it is permitted to see the
// event's key.
func (e *Events) deliver(q eventQueue) {
	m := e.mask.Load()
	var channel []byte
	from := 0
	for _, ev := range q.events {
		key := q.keys[from:ev.keyEnd]
		from = ev.keyEnd
		if m.keyspace && !ev.flush {
			channel = appendChannel(channel[:0], "keyspace", ev.db, "")
			channel = append(channel, key...)
			e.hub.publishVisible(key, channel, []byte(ev.name))
		}
		if m.keyevent {
			// Redis has no event for a flush. pingd publishes one, so that clients that
			// watch keys learn of their removal.
			channel = appendChannel(channel[:0], "keyevent", ev.db, ev.name)
			e.hub.publishVisible(key, channel, key)
		}
		if m.keyevent && ev.flush && ev.name == "flushall" {
			e.publishFlushAll(ev)
		}
	}
}

// publishFlushAll publishes a FLUSHALL event for each database other than the event's own.
func (e *Events) publishFlushAll(ev queuedEvent) {
	for db := range uint8(engine.Databases) {
		if db != ev.db {
			e.hub.Publish(appendChannel(nil, "keyevent", db, ev.name), nil)
		}
	}
}
