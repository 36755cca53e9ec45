package blocking

import (
	"container/list"
	"time"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

// keyType is the type of value that a waiter expects under its keys.
type keyType uint8

const (
	listType keyType = iota
	sortedSetType
	streamType
)

// queueKey identifies a key that clients wait for. It includes the type, so that a sorted set does
// not wake a client that waits for a list of the same name.
type queueKey struct {
	db   uint8
	typ  keyType
	name string
}

// lengthCommand returns the command that counts the elements of a list or sorted set. Its reply is
// an error if the key holds another type.
func (k queueKey) lengthCommand() engine.Command {
	name := "LLEN"
	if k.typ == sortedSetType {
		name = "ZCARD"
	}
	return engine.Command{DB: k.db, Proto: resp.RESP2, Args: [][]byte{[]byte(name), []byte(k.name)}}
}

// A queue holds the waiters for one key, oldest first. A stream has one queue for each consumer
// group and one for XREAD. Manager.mu protects all fields.
type queue struct {
	key     queueKey
	group   string    // the consumer group; empty for pops and XREAD
	waiters list.List // of *waiter

	// ready means that the next round checks this queue.
	ready bool
	// minLength is a number of elements that the key is known to have had. The next round serves
	// at least that many waiters, even if this node's copy of the data lags behind the leader's.
	minLength int
}

// sameArrival is the interval within which two commands count as having arrived together. When
// several connections have input at once, the Go runtime tends to run the last one first, so their
// timestamps do not show the order in which the commands were sent.
const sameArrival = 200 * time.Microsecond

// precedes reports whether the pop w is served before other: it has waited longer, or it arrived at
// the same time on an older connection.
func (w *waiter) precedes(other *waiter) bool {
	lead := other.since.Sub(w.since)
	if lead.Abs() < sameArrival && w.remote == nil && other.remote == nil {
		return w.clientID < other.clientID
	}
	return lead > 0
}

// enqueue adds a new waiter to the queues of its keys. The caller holds m.mu.
func (m *Manager) enqueue(w *waiter) {
	if w.stream != nil {
		m.numStreamReads.Add(1)
		for _, name := range w.stream.Keys {
			key := queueKey{db: w.stream.cmd.DB, typ: streamType, name: string(name)}
			m.streamQueue(key, string(w.stream.Group)).insert(w)
		}
		return
	}
	m.numPops.Add(1)
	w.places = make([]place, 0, len(w.pop.keys))
	for i := range w.pop.keys {
		m.popQueue(w.pop.queueKey(i)).insert(w)
	}
}

// insert gives w a place in q. A stream read goes to the back. A pop is sorted in by its age, so
// that a command that another node sends again does not lose its turn.
func (q *queue) insert(w *waiter) {
	prev := q.waiters.Back()
	for w.pop != nil && prev != nil && w.precedes(prev.Value.(*waiter)) {
		prev = prev.Prev()
	}
	switch {
	case prev == nil:
		w.places = append(w.places, place{queue: q, element: q.waiters.PushFront(w)})
	case prev.Value != w: // a command that names a key twice gets only one place
		w.places = append(w.places, place{queue: q, element: q.waiters.InsertAfter(w, prev)})
	}
}

// dequeue removes w from its queues, and deletes the queues that become empty. The caller holds m.mu.
func (m *Manager) dequeue(w *waiter) {
	if w.stream != nil {
		m.numStreamReads.Add(-1)
	} else {
		m.numPops.Add(-1)
	}
	for _, p := range w.places {
		q := p.queue
		q.waiters.Remove(p.element)
		next := q.waiters.Front()
		switch {
		case next == nil:
			m.deleteQueue(q)
		case q.group != "": // w may have left entries for the next consumer of the group
			m.scheduleAttempt(next.Value.(*waiter))
		}
	}
}

// popQueue returns the queue for a list or sorted set, creating it if needed. The caller holds m.mu.
func (m *Manager) popQueue(key queueKey) *queue {
	q := m.popQueues[key]
	if q == nil {
		q = &queue{key: key}
		m.popQueues[key] = q
	}
	return q
}

// streamQueue returns the queue for a stream and group, creating it if needed. The caller holds m.mu.
func (m *Manager) streamQueue(key queueKey, group string) *queue {
	groups := m.streamQueues[key]
	if groups == nil {
		groups = map[string]*queue{}
		m.streamQueues[key] = groups
	}
	if groups[group] == nil {
		groups[group] = &queue{key: key, group: group}
	}
	return groups[group]
}

// deleteQueue forgets an empty queue. The caller holds m.mu.
func (m *Manager) deleteQueue(q *queue) {
	if q.key.typ != streamType {
		delete(m.popQueues, q.key)
		return
	}
	groups := m.streamQueues[q.key]
	delete(groups, q.group)
	if len(groups) == 0 {
		delete(m.streamQueues, q.key)
	}
}
