// Package inflight limits the memory of responses that clients have not read yet.
//
// A request of a few bytes can ask for a response of many megabytes, which stays in memory until
// the client has read it. Flow control does not limit that memory, because gRPC encodes a message
// completely before it waits for the client. A sender therefore reserves the size of a response
// before it builds the response, and the transport releases the reservation after it has written
// the last byte.
//
// A single shared limit would let clients that do not read block all others. Three rules prevent
// that:
//
//   - Each Class of responses has its own pool, so large ranges never delay watches.
//   - A connection gets at most a quarter of a pool, except for a single larger response.
//   - While a sender waits for a pool, connections that hold a part of the pool and have read
//     nothing for StallTimeout are closed. A connection that reads, but not the responses in that
//     pool, is closed after busyStallTimeout.
package inflight

import (
	"container/list"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Class selects the pool of a reservation.
type Class uint8

// These are the classes.
const (
	Ordinary Class = iota // responses of up to MaxOrdinary bytes
	Events                // watch responses of up to MaxOrdinary bytes
	Large                 // all larger responses
	classes
)

const (
	// MinReserved is the size from which a response needs a reservation. Smaller responses take
	// less memory than their stream, and the number of streams is limited.
	MinReserved = 4 << 10

	// MaxOrdinary is the size of the largest response that is not Large. One key with the largest
	// possible value fits.
	MaxOrdinary = 2 << 20

	// ChunkSize is the number of bytes after which a transport calls Reservation.Progress.
	ChunkSize = 256 << 10

	// StallTimeout is the time in which a connection must accept a chunk while others wait.
	StallTimeout = 5 * time.Second

	// busyStallTimeout replaces StallTimeout while the connection accepts other data. gRPC interleaves
	// the responses of a connection, so a slow client with many calls completes no chunk for a long time.
	busyStallTimeout = time.Minute

	stallCheckInterval = time.Second
	connectionShare    = 4 // a connection gets one in this many bytes of a pool
)

// Limiter holds the pools of one server. It is safe for concurrent use.
type Limiter struct {
	mu       sync.Mutex // protects the pools, and all accounts and reservations
	pools    [classes]pool
	checking bool // a call of dropStalled is scheduled
}

type pool struct {
	limit, used int64 // limit is constant
	holders     map[*holding]struct{}
	waiters     list.List // of *Reservation, oldest first
}

// NewLimiter returns a Limiter whose pool for Large responses has the given size in bytes. Each of
// the other pools has a quarter of that size.
func NewLimiter(size int64) *Limiter {
	l := new(Limiter)
	for class := range l.pools {
		l.pools[class].limit = size / 4
		l.pools[class].holders = map[*holding]struct{}{}
	}
	l.pools[Large].limit = size
	return l
}

// MaxSize returns the size of the largest response that fits in a pool.
func (l *Limiter) MaxSize() int64 { return l.pools[Large].limit }

// Used returns the number of reserved bytes.
func (l *Limiter) Used() (bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for class := range l.pools {
		bytes += l.pools[class].used
	}
	return bytes
}

// Account holds the reservations of one connection.
type Account struct {
	limiter  *Limiter
	drop     func()
	holdings [classes]holding
	closed   bool

	written   atomic.Int64 // bytes that the connection has accepted
	lastChunk time.Time    // when written last passed a multiple of ChunkSize
}

// holding is the part of one pool that an account has reserved.
type holding struct {
	account      *Account
	bytes        int64
	sending      int       // reservations whose response has reached the transport
	lastProgress time.Time // valid if sending > 0
}

// NewAccount returns the account of a new connection. drop must close the connection without
// blocking.
func (l *Limiter) NewAccount(drop func()) *Account {
	a := &Account{limiter: l, drop: drop}
	for class := range a.holdings {
		a.holdings[class].account = a
	}
	return a
}

// RecordWrite is called after the connection has accepted bytes, whatever response they belong to.
func (a *Account) RecordWrite(bytes int) {
	if total := a.written.Add(int64(bytes)); total%ChunkSize >= int64(bytes) {
		return
	}
	a.limiter.mu.Lock()
	defer a.limiter.mu.Unlock()
	a.lastChunk = time.Now()
}

// Drop closes the connection and the account.
func (a *Account) Drop() {
	a.drop()
	a.Close()
}

// Close releases all reservations after the connection has closed.
func (a *Account) Close() {
	l := a.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	a.closed = true
	for class := range a.holdings {
		if h := &a.holdings[class]; h.bytes > 0 {
			l.pools[class].release(h, h.bytes)
		}
	}
}

// Reservation is the right to keep one response in memory. A nil Reservation is valid, and stands
// for a response that is too small to need one.
type Reservation struct {
	pool    *pool
	holding *holding
	size    int64
	state   state
	ready   chan struct{} // closed when the state changes from waiting
}

type state uint8

const (
	waiting  state = iota // the pool has no room yet
	granted               // the sender is building the response
	sending               // the transport is writing the response
	released              // the bytes are back in the pool, or were never taken
)

func (a *Account) newReservation(class Class, size int64) *Reservation {
	if size > MaxOrdinary {
		class = Large
	}
	p := &a.limiter.pools[class]
	return &Reservation{pool: p, holding: &a.holdings[class], size: min(size, p.limit)}
}

// TryReserve is like Reserve, but reports false instead of waiting.
func (a *Account) TryReserve(class Class, size int64) (_ *Reservation, ok bool) {
	if size < MinReserved {
		return nil, true
	}
	r := a.newReservation(class, size)
	a.limiter.mu.Lock()
	defer a.limiter.mu.Unlock()
	if a.closed || !r.tryGrant() {
		return nil, false
	}
	return r, true
}

// Reserve waits until a response of size bytes fits, or ctx is done. A size above MaxOrdinary is
// Large whatever class says, and a size above MaxSize takes the complete pool.
func (a *Account) Reserve(ctx context.Context, class Class, size int64) (*Reservation, error) {
	if size < MinReserved {
		return nil, nil
	}
	r := a.newReservation(class, size)
	l := a.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.closed {
		return nil, net.ErrClosed
	}
	if r.tryGrant() {
		return r, nil
	}

	r.ready = make(chan struct{})
	element := r.pool.waiters.PushBack(r)
	l.scheduleCheck()
	l.mu.Unlock()
	select {
	case <-r.ready:
	case <-ctx.Done():
	}
	l.mu.Lock()
	if r.state == granted {
		return r, nil
	}
	r.pool.waiters.Remove(element)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return nil, net.ErrClosed
}

func (r *Reservation) exceedsShare() bool {
	return r.holding.bytes > 0 && r.holding.bytes+r.size > r.pool.limit/connectionShare
}

func (r *Reservation) tryGrant() bool {
	p := r.pool
	if p.used+r.size > p.limit || r.exceedsShare() {
		return false
	}
	p.used += r.size
	p.holders[r.holding] = struct{}{}
	r.holding.bytes += r.size
	r.state = granted
	return true
}

// Progress is called by the transport when it gets the response, and after each chunk that it has
// written.
func (r *Reservation) Progress() {
	if r == nil {
		return
	}
	h := r.holding
	h.account.limiter.mu.Lock()
	defer h.account.limiter.mu.Unlock()
	if r.state == granted {
		r.state = sending
		h.sending++
		if h.sending > 1 {
			return // a further response does not show that the client reads
		}
	}
	h.lastProgress = time.Now()
}

// Release returns the bytes to the pool. Further calls have no effect.
func (r *Reservation) Release() {
	if r == nil {
		return
	}
	h := r.holding
	h.account.limiter.mu.Lock()
	defer h.account.limiter.mu.Unlock()
	if r.state == released || h.account.closed {
		return
	}
	if r.state == sending {
		h.sending--
		h.lastProgress = time.Now()
	}
	r.state = released
	r.pool.release(h, r.size)
}

// release returns bytes to the pool, and grants the waiting reservations that fit now.
func (p *pool) release(h *holding, bytes int64) {
	p.used -= bytes
	h.bytes -= bytes
	if h.bytes == 0 {
		delete(p.holders, h)
	}
	var next *list.Element
	for element := p.waiters.Front(); element != nil; element = next {
		next = element.Next()
		r := element.Value.(*Reservation)
		if r.holding.account.closed {
			r.state = released
		} else if !r.tryGrant() {
			continue
		}
		p.waiters.Remove(element)
		close(r.ready)
	}
}

func (l *Limiter) scheduleCheck() {
	if !l.checking {
		l.checking = true
		time.AfterFunc(stallCheckInterval, l.dropStalled)
	}
}

// dropStalled closes the connections that do not read and that keep a sender waiting.
func (l *Limiter) dropStalled() {
	stalled := map[*Account]struct{}{}
	now := time.Now()
	check := func(h *holding) {
		timeout := StallTimeout
		if now.Sub(h.account.lastChunk) < StallTimeout {
			timeout = busyStallTimeout
		}
		if h.sending > 0 && now.Sub(h.lastProgress) >= timeout {
			stalled[h.account] = struct{}{}
		}
	}

	l.mu.Lock()
	l.checking = false
	for class := range l.pools {
		p := &l.pools[class]
		exhausted := false
		for element := p.waiters.Front(); element != nil; element = element.Next() {
			l.scheduleCheck()
			if r := element.Value.(*Reservation); r.exceedsShare() {
				check(r.holding)
			} else {
				exhausted = true
			}
		}
		if exhausted {
			for h := range p.holders {
				check(h)
			}
		}
	}
	l.mu.Unlock()

	for account := range stalled {
		account.Drop()
	}
}
