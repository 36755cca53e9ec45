package consistency

import (
	"context"
	"slices"
	"time"

	"pingd/kv/backoff"
)

// DefaultInterval is the default of Config.Interval.
const DefaultInterval = 5 * time.Minute

const (
	// periodicFactor is the minimum time between periodic comparisons, as a multiple of the time
	// that hashing took. It keeps their cost below 0.5 % of a CPU for data of any size.
	periodicFactor = 200
	// requestedFactor is the same for comparisons that nodes request. It limits the cost of a node
	// that restarts again and again.
	requestedFactor = 10

	// A node that needs a comparison asks the same leader at most maxRequests times, and doubles
	// the wait each time. After that it relies on the periodic comparisons.
	maxRequests = 8
	longestTick = time.Second
)

// schedule decides when comparisons happen. Checker.mu guards it.
type schedule struct {
	// Every node tracks the last comparison, so that a new leader continues the period.
	lastAt time.Time     // when the comparison ended, or when this process started
	index  uint64        // log index of its marker
	work   time.Duration // hashing time of its slowest node

	// These fields are used on the leader.
	aliveAtLast []string        // the members that were alive when the last comparison began
	requested   map[string]bool // the members that have requested a comparison

	// These fields are used on a node whose data has not been compared yet.
	needed      bool
	askedLeader string // the leader that this node has asked
	requests    int    // how often it has asked that leader
	nextRequest time.Time
}

func newSchedule() schedule {
	return schedule{lastAt: time.Now(), requested: map[string]bool{}, needed: true}
}

// needComparison makes this node ask the leader for a comparison, even if it has asked before.
func (s *schedule) needComparison() { s.needed, s.askedLeader = true, "" }

// recordReport starts the next period, and forgets the requests that the report has satisfied.
func (s *schedule) recordReport(report *Report) {
	s.lastAt, s.index = time.Now(), report.Index
	if report.Index != 0 {
		s.work = report.longestHashTime()
	}
	for _, n := range report.Nodes {
		if n.Finding != NotCompared {
			delete(s.requested, n.Name)
		}
	}
}

// Run starts and requests comparisons until ctx is done.
func (c *Checker) Run(ctx context.Context) {
	defer c.stop()
	tick := longestTick
	if c.cfg.Interval > 0 {
		tick = min(tick, c.cfg.Interval/2)
	}
	// Ticks are aligned to the clock, so that they coincide with the node's other timers and an
	// idle process wakes only once.
	for backoff.Sleep(ctx, time.Until(time.Now().Truncate(tick).Add(tick))) {
		leader, members := c.cfg.Leader(), c.cfg.Members()
		switch {
		case leader == "":
		case len(members) == 1 && leader == c.cfg.Name:
			c.resetAsOnlyMember()
		default:
			c.sendStatus(ctx, leader)
			c.requestIfNeeded(ctx, leader, tick)
			if leader == c.cfg.Name && c.comparisonDue(members) {
				c.compareOnSchedule(ctx)
			}
		}
	}
}

// resetAsOnlyMember forgets earlier findings, because the only member of a cluster has nothing to
// differ from.
func (c *Checker) resetAsOnlyMember() {
	c.mu.Lock()
	changed := c.state != Unverified
	c.transition(becameOnlyMember)
	if c.last != nil && len(c.last.Nodes) > 1 {
		c.last = nil
	}
	c.mu.Unlock()
	if changed {
		c.cfg.OnChange()
	}
}

// requestIfNeeded asks the leader for a comparison if this node's data has not been compared yet.
func (c *Checker) requestIfNeeded(ctx context.Context, leader string, tick time.Duration) {
	c.mu.Lock()
	s := &c.schedule
	if s.askedLeader != leader {
		s.askedLeader, s.requests, s.nextRequest = leader, 0, time.Time{}
	}
	due := s.needed && s.requests < maxRequests && !time.Now().Before(s.nextRequest)
	c.mu.Unlock()
	if !due || !c.cfg.CaughtUp() {
		return
	}
	c.askMember(ctx, leader, request{Op: opRequest}) // a lost request is retried
	c.mu.Lock()
	defer c.mu.Unlock()
	// The first retry waits two ticks. After one tick the leader is only just starting the comparison,
	// and a retry could arrive after its end and cause a second one.
	s.requests++
	s.nextRequest = time.Now().Add(tick << s.requests)
}

// scheduleComparison records on the leader that the named member needs a comparison.
func (c *Checker) scheduleComparison(name string) {
	if !slices.ContainsFunc(c.cfg.Members(), func(m Member) bool { return m.Name == name }) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.schedule.requested[name] = true
}

// comparisonDue reports whether this node, as the leader, should start a comparison.
func (c *Checker) comparisonDue(members []Member) bool {
	if c.cfg.Interval < 0 || len(c.coordinating) > 0 {
		return false
	}
	applied := c.cfg.Applied()
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.schedule
	returned := slices.ContainsFunc(members, func(m Member) bool { return m.Alive && !slices.Contains(s.aliveAtLast, m.Name) })
	// A node that returns may complete a majority, and a removal changes what a majority is.
	mayDecide := c.last != nil && c.last.Outcome == NoMajority && (returned || len(members) != len(c.last.Nodes))
	since := time.Since(s.lastAt)
	if len(s.requested) > 0 || mayDecide {
		return since >= requestedFactor*s.work
	}
	idle := applied == s.index && !returned // the marker is still the last entry, so the data is unchanged
	return !idle && since >= max(c.cfg.Interval, periodicFactor*s.work)
}

// beginComparison records that this node begins a comparison of the members.
func (c *Checker) beginComparison(members []Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.schedule
	s.lastAt = time.Now() // also if it fails
	clear(s.requested)
	s.aliveAtLast = s.aliveAtLast[:0]
	for _, m := range members {
		if m.Alive {
			s.aliveAtLast = append(s.aliveAtLast, m.Name)
		}
	}
}

func (c *Checker) compareOnSchedule(ctx context.Context) {
	report, err := c.coordinate(ctx)
	switch {
	case ctx.Err() != nil:
	case err == nil:
		c.cfg.Logger.Debug("compared the data of the nodes", "outcome", report.Outcome, "index", report.Index, "not_compared", report.Names(NotCompared))
	case c.cfg.Leader() == c.cfg.Name:
		c.cfg.Logger.Warn("could not compare the data of the nodes", "err", err)
	}
}
