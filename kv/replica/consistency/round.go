package consistency

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"pingd/kv/engine/keyspace"
)

// phase is how far a node is in a round. A round goes through the phases in this order, and may
// be abandoned in any of them.
type phase string

const (
	prepared  phase = "prepared"  // the node waits for the marker
	hashing   phase = "hashing"   // it has applied the marker
	hashed    phase = "hashed"    // it has the hash
	abandoned phase = "abandoned" // it has no hash that describes its current data
)

// Reasons for which a node takes no part in a round.
var (
	errStarting   = errors.New("is starting")
	errBehind     = errors.New("is still catching up")
	errSnapshot   = errors.New("installed a snapshot during the comparison")
	errOtherRound = errors.New("restarted or began another comparison")
	errStopping   = errors.New("is stopping")
)

// round is this node's part in one round. Checker.mu guards its fields.
type round struct {
	number uint64
	phase  phase
	err    error         // why it was abandoned
	stop   atomic.Bool   // tells the hashing goroutine, without the lock, that it was abandoned
	idle   chan struct{} // closed once the round neither waits for the marker nor hashes

	index uint64 // log index of the marker
	hash  keyspace.StateHash
	work  time.Duration // time spent hashing, without the pauses
}

// abandon ends the round without a hash. The caller holds Checker.mu.
func (r *round) abandon(reason error) {
	if r.phase == prepared { // in phase hashing, hashData closes r.idle
		close(r.idle)
	}
	r.phase, r.err = abandoned, reason
	r.stop.Store(true)
}

// maxLag is how many entries a node may lag behind the leader and still take part. The leader would
// have to wait too long for a node that lags more.
const maxLag = 10_000

// prepare makes this node hash its data at the marker of a round.
func (c *Checker) prepare(ctx context.Context, q request) error {
	switch {
	case q.HashVersion != keyspace.HashVersion:
		return fmt.Errorf("runs another version of pingd, with hash version %d instead of %d", keyspace.HashVersion, q.HashVersion)
	case len(c.cfg.Members()) == 0:
		return errStarting
	case c.cfg.Applied()+maxLag < q.Applied:
		return errBehind
	}
	select {
	case c.preparing <- struct{}{}:
		defer func() { <-c.preparing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	c.mu.Lock()
	previous := c.round
	if previous != nil {
		previous.abandon(errOtherRound)
	}
	c.mu.Unlock()
	if previous != nil {
		// Freezing the data again would invalidate the frozen view that the previous round is still
		// reading.
		select {
		case <-previous.idle:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.round = &round{number: q.Round, phase: prepared, idle: make(chan struct{})}
	return nil
}

// EmptyBatch must be called after each batch without commands has been applied, and before the next
// entry is. A marker is such a batch whose random seed is the number of a round. If the batch is
// the marker that this node waits for, hashing begins.
func (c *Checker) EmptyBatch(index, seed uint64) {
	c.mu.Lock()
	r := c.round
	isMarker := r != nil && r.phase == prepared && r.number == seed
	if isMarker {
		r.phase, r.index = hashing, index
	}
	c.mu.Unlock()
	if !isMarker {
		return
	}
	data := c.cfg.Freeze()
	// Spawn fails if the node is stopping. hashData must still run, to release the data and close
	// r.idle.
	if !c.cfg.Spawn(func() { c.hashData(r, data) }) {
		r.stop.Store(true)
		c.hashData(r, data) // returns at its first pause
	}
}

// hashData computes the hash of the frozen data for round r, and releases the data.
func (c *Checker) hashData(r *round, data *keyspace.Frozen) {
	defer close(r.idle)
	pace := pacer{resumed: time.Now()}
	hash, err := data.Hash(func() error {
		if r.stop.Load() {
			return errStopping
		}
		pace.pause()
		return nil
	})
	data.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case r.phase == abandoned:
	case err != nil:
		r.abandon(err)
	default:
		r.phase, r.hash, r.work = hashed, hash, pace.worked+time.Since(pace.resumed)
	}
}

// pacer spreads hashing over time. A store often runs on one CPU, where commands would otherwise
// wait for the scheduler to interrupt the hashing goroutine.
type pacer struct {
	resumed time.Time     // when the last pause ended
	worked  time.Duration // before that pause
}

const (
	workSlice  = time.Millisecond
	pauseSlice = 3 * time.Millisecond
)

// pause sleeps for pauseSlice if the goroutine has worked for workSlice since the last pause.
func (p *pacer) pause() {
	worked := time.Since(p.resumed)
	if worked < workSlice {
		return
	}
	// A much longer slice means that the goroutine waited, for a lock or for a CPU.
	p.worked += min(worked, 4*workSlice)
	time.Sleep(pauseSlice)
	p.resumed = time.Now()
}

// collectWait is how long collect waits for the hash before it reports the phase instead.
const collectWait = time.Second

// collect returns the hash of a round or, if there is none yet, the round's phase.
func (c *Checker) collect(ctx context.Context, number uint64) response {
	c.mu.Lock()
	r := c.round
	c.mu.Unlock()
	if r == nil || r.number != number {
		return response{Refusal: errOtherRound.Error()}
	}
	ctx, cancel := context.WithTimeout(ctx, collectWait)
	defer cancel()
	select {
	case <-r.idle:
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch r.phase {
	case abandoned:
		return response{Refusal: r.err.Error()}
	case hashed:
		return response{Phase: hashed, Index: r.index, Hash: fmt.Sprintf("%016x", r.hash.Sum), Keys: r.hash.Keys, WorkSeconds: r.work.Seconds()}
	default:
		return response{Phase: r.phase}
	}
}

// stop abandons the current round.
func (c *Checker) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.round != nil {
		c.round.abandon(errStopping)
	}
}
