package consistency

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/engine/keyspace"
)

// Member is a member of the cluster as this node sees it.
type Member struct {
	Name         string
	Voter, Alive bool
}

// ErrUnsupported is the error of Config.Call for a node that does not know these requests.
var ErrUnsupported = errors.New("runs pingd 0.2, which cannot compare data")

// Config configures a Checker. All fields are required.
type Config struct {
	Name    string
	Initial State // Unverified, or the state that the data directory records
	// Interval is the minimum time between periodic comparisons. If it is negative, this node
	// starts comparisons only when Compare is called.
	Interval time.Duration
	Logger   *slog.Logger
	Now      func() time.Time // the wall clock

	Members func() []Member // sorted by name; empty before Raft has started
	Leader  func() string   // the leader's name; empty if none is known
	Applied func() uint64   // the last applied index
	// CaughtUp reports whether this node has replayed its log and received what it missed.
	CaughtUp func() bool
	// Freeze returns an immutable view of the current data.
	Freeze func() *keyspace.Frozen
	// Mark appends a marker to the log. It fails unless this node is the leader.
	Mark func(ctx context.Context, round uint64) error
	// Call sends a request to Handle of another member and returns the response.
	Call func(ctx context.Context, name string, request []byte) ([]byte, error)
	// Describe returns the fields of this node's status other than State.
	Describe func() NodeStatus
	// OnChange is called when the state may have changed. It must not block.
	OnChange func()
	// Spawn runs f on a goroutine of the node. It returns false if the node is stopping.
	Spawn func(f func()) bool
}

// Checker is one node's part in the comparisons. It is safe for concurrent use.
type Checker struct {
	cfg          Config
	diverged     atomic.Bool   // state is Diverged; every command reads it
	coordinating chan struct{} // semaphore, held while this node coordinates a comparison
	preparing    chan struct{} // semaphore, held while a new round replaces the previous one

	// mu guards the fields below. No function of Config is called with it held.
	mu         sync.Mutex
	state      State
	round      *round    // the latest round that this node has prepared, or nil
	last       *Report   // the latest report, or nil
	verdict    *Report   // the report in which this process was last found to differ
	verifiedAt time.Time // when the data last equaled the majority's
	schedule   schedule
}

// New returns a Checker. Run starts it.
func New(cfg Config) *Checker {
	c := &Checker{
		cfg: cfg, state: cfg.Initial, coordinating: make(chan struct{}, 1), preparing: make(chan struct{}, 1),
		schedule: newSchedule(),
	}
	c.diverged.Store(cfg.Initial == Diverged)
	return c
}

// Diverged reports whether this node's data differs from the majority's.
func (c *Checker) Diverged() bool { return c.diverged.Load() }

// State returns this node's state. For Diverged, verdict is the report that says so; it is nil
// if only an earlier process of this node was found to differ.
func (c *Checker) State() (_ State, verdict *Report) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state, c.verdict
}

// Status returns this node's status.
func (c *Checker) Status() Status {
	s := Status{NodeStatus: c.cfg.Describe()}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.State, s.VerifiedAt, s.Last = c.state, c.verifiedAt, c.last
	return s
}

// Restored must be called after this node has replaced its data by a snapshot.
func (c *Checker) Restored() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.round != nil {
		c.round.abandon(errSnapshot)
	}
	c.verdict = nil
	c.schedule.needComparison()
	c.transition(installedSnapshot)
}

// transition applies an event to the state. The caller holds c.mu.
func (c *Checker) transition(e event) {
	c.state = c.state.after(e)
	c.diverged.Store(c.state == Diverged)
	if c.state != Diverged {
		c.verdict = nil
	}
}

// acceptReport records a report, and changes the state if the report is about this node's current
// data.
func (c *Checker) acceptReport(report *Report) {
	finding := NotCompared
	for _, n := range report.Nodes {
		if n.Name == c.cfg.Name {
			finding = n.Finding
		}
	}
	now := c.cfg.Now()
	c.mu.Lock()
	before := c.state
	if c.last == nil || report.Index == 0 || report.Index >= c.last.Index { // otherwise the report is outdated
		c.last = report
		c.schedule.recordReport(report)
	}
	// The finding counts only if it is about the hash that this node has computed last.
	if r := c.round; r != nil && r.number == report.Round && r.phase == hashed && finding != NotCompared {
		c.schedule.needed = false
		switch finding {
		case Agrees:
			c.verifiedAt = now
			c.transition(agreedWithMajority)
		case Differs:
			c.verdict = report
			c.transition(differedFromMajority)
		case Undecided:
			c.verdict = nil // the majority that this node differed from may be gone
			c.transition(differedWithoutMajority)
		}
	}
	after := c.state
	c.mu.Unlock()
	c.logTransition(before, after, report)
	c.cfg.OnChange()
}

// sendStatus reports the progress of this node's rebuild to the leader, because "pingd status" asks
// the leader.
func (c *Checker) sendStatus(ctx context.Context, leader string) {
	if state, _ := c.State(); state == Diverged || state == Rebuilding {
		c.askMember(ctx, leader, request{Op: opUpdate, Status: c.Status().NodeStatus}) // the next tick retries
	}
}

// noteStatus puts a node's status into the last report.
func (c *Checker) noteStatus(name string, status NodeStatus) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil {
		return
	}
	updated := *c.last
	updated.Nodes = slices.Clone(updated.Nodes)
	for i := range updated.Nodes {
		if updated.Nodes[i].Name == name {
			updated.Nodes[i].Status = status
		}
	}
	c.last = &updated
}

func (c *Checker) logTransition(before, after State, report *Report) {
	log := c.cfg.Logger.With("index", report.Index)
	switch {
	case before == after:
	case after == Diverged:
		log.Error("this node's data differs from the majority's: it stops serving and will rebuild itself", "majority", report.Names(Agrees))
	case after == Disputed:
		log.Error("the nodes hold different data and no majority agrees: no node is rebuilt", "nodes", report.Names(Undecided),
			"not_compared", report.Names(NotCompared), "hint", "pingd check --cluster says what to do")
	case before == Unverified:
		log.Debug("this node's data equals the majority's")
	default:
		log.Info("this node's data equals the majority's again")
	}
}
