package session

import (
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"

	"pingd/kv/socket"
)

// Conn is the interface through which one connection inspects or closes another. Its methods are
// safe for concurrent use.
type Conn interface {
	// Info describes the connection.
	Info() Info
	// End closes the connection after its current command.
	End()
	// Cut closes the connection at once and logs the reason.
	Cut(reason string)
	// Drop closes the connection at once without logging. It must not block.
	Drop()
	// Unblock ends a blocked command, either as if it had timed out or, if fail is set, with an
	// error. It returns false if no command is blocked.
	Unblock(fail bool) bool
}

// Registry tracks the connections of one server. Create it with NewRegistry. It is safe for
// concurrent use.
type Registry struct {
	KnownUser func(name string) bool // reports whether a user other than "default" exists; may be nil

	lastID  atomic.Int64
	limiter socket.Limiter // enforces the limit on connections, and picks the connection to displace

	mu     sync.Mutex
	conns  map[int64]entry
	closed bool // Add refuses connections
}

type entry struct {
	conn Conn
	slot *socket.Slot // the connection's place in the limiter
}

// NewRegistry returns an empty Registry.
func NewRegistry() *Registry {
	r := &Registry{conns: map[int64]entry{}}
	memoryLimit := debug.SetMemoryLimit(-1) // a negative argument only reads the limit
	r.limiter.Replaceable = maxUnauthenticated(memoryLimit)
	return r
}

// memoryPerUnauthenticated is the memory that a client may use before AUTH; see resp.BeforeAuth.
const memoryPerUnauthenticated = 48 << 10

// maxUnauthenticated returns how many unauthenticated clients may be connected, so that together
// they use at most an eighth of memory. It allows at least 64, and the upper bound keeps the result
// within an int.
func maxUnauthenticated(memory int64) int {
	return int(min(max(memory/8/memoryPerUnauthenticated, 64), 1<<30))
}

// NextID returns the ID of a new connection.
func (r *Registry) NextID() int64 { return r.lastID.Add(1) }

// Add registers a connection, unless limit connections are open or Close was called. The caller
// sets replaceable if the client has yet to authenticate. Such a connection is dropped when a newer
// connection needs its slot, so unauthenticated clients cannot lock others out. displaced reports
// whether Add has dropped another connection to make room for c.
func (r *Registry) Add(id int64, c Conn, limit int64, replaceable bool) (added, displaced bool) {
	r.mu.Lock()
	closed := r.closed
	r.mu.Unlock()
	if closed {
		return false, false
	}
	slot, displaced := r.limiter.Add(int(limit), replaceable, func() {
		r.Remove(id)
		c.Drop()
	})
	if slot == nil {
		return false, displaced
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		slot.Release()
		return false, displaced
	}
	r.conns[id] = entry{conn: c, slot: slot}
	return true, displaced
}

// Keep protects a connection from being displaced. It is called once the client has authenticated.
func (r *Registry) Keep(id int64) {
	r.mu.Lock()
	e, ok := r.conns[id]
	r.mu.Unlock()
	if ok {
		e.slot.SetReplaceable(false)
	}
}

// Remove removes a connection that has ended.
func (r *Registry) Remove(id int64) {
	r.mu.Lock()
	e, ok := r.conns[id]
	delete(r.conns, id)
	r.mu.Unlock()
	if ok {
		e.slot.Release()
	}
}

// Get returns the connection with the given ID, or nil if there is none.
func (r *Registry) Get(id int64) Conn {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.conns[id].conn
}

// All returns the connections, oldest first.
func (r *Registry) All() []Conn {
	r.mu.Lock()
	ids := make([]int64, 0, len(r.conns))
	for id := range r.conns {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	list := make([]Conn, len(ids))
	for i, id := range ids {
		list[i] = r.conns[id].conn
	}
	r.mu.Unlock()
	return list
}

// Count returns the number of connections.
func (r *Registry) Count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.conns)
}

// EndAll asks all connections to close after their current command, and returns their number.
func (r *Registry) EndAll() int {
	list := r.All()
	for _, c := range list {
		c.End()
	}
	return len(list)
}

// Close makes Add refuse connections.
func (r *Registry) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
}

// CutAll closes all connections, whatever they are doing.
func (r *Registry) CutAll(reason string) {
	for _, c := range r.All() {
		c.Cut(reason)
	}
}
