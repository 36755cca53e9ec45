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
	// periodicFactor is the least time between periodic comparisons, as a multiple of the time that
	// hashing took. It keeps them below 0.5 % of a CPU for data of any size.
	periodicFactor = 200
	// requestedFactor is the same for comparisons that nodes request. It limits the cost of a node
	// that restarts again and again.
	requestedFactor = 10

	// A node that needs a comparison asks one leader at most maxRequests times, and doubles the
	// wait each time. After that the periodic comparisons remain.
	maxRequests = 8
	longestTick = time.Second
)

// schedule decides when comparisons happen. Checker.mu guards it.
type schedule struct {
	// Every node keeps these, so that a new leader continues the period.
	lastAt time.Time     // when the last comparison ended, or this process began
	index  uint64        // of its marker
	work   time.Duration // of its slowest node

	// The leader's part.
	answering []string        // the members that were alive when it last began a comparison
	requested map[string]bool // the members that wait for a comparison

	// The part of a node whose data has not been compared.
	needed      bool
	asked       string // the leader that it has asked
	requests    int    // how often
	nextRequest time.Time
}

func newSchedule() schedule {
	return schedule{lastAt: time.Now(), requested: map[string]bool{}, needed: true}
}

func (s *schedule) needComparison() { s.needed, s.asked = true, "" }

func (s *schedule) compared(report *Report) {
	s.lastAt, s.index = time.Now(), report.Index
	if report.Index != 0 {
		s.work = report.work()
	}
	for _, n := range report.Nodes {
		if n.Finding != NotCompared {
			delete(s.requested, n.Name)
		}
	}
}

// Run starts and requests comparisons until ctx ends.
func (c *Checker) Run(ctx context.Context) {
	defer c.stop()
	tick := longestTick
	if c.cfg.Interval > 0 {
		tick = min(tick, c.cfg.Interval/2)
	}
	// Waking at full ticks of the clock coincides with the node's other timers.
	for backoff.Sleep(ctx, time.Until(time.Now().Truncate(tick).Add(tick))) {
		leader, members := c.cfg.Leader(), c.cfg.Members()
		switch {
		case leader == "":
		case len(members) == 1 && leader == c.cfg.Name:
			c.standAlone()
		default:
			c.sendStatus(ctx, leader)
			c.requestIfNeeded(ctx, leader, tick)
			if leader == c.cfg.Name && c.due(members) {
				c.compareOnSchedule(ctx)
			}
		}
	}
}

func (c *Checker) standAlone() {
	c.mu.Lock()
	changes := c.state != Unverified
	c.transition(becameOnlyMember)
	if c.last != nil && len(c.last.Nodes) > 1 {
		c.last = nil
	}
	c.mu.Unlock()
	if changes {
		c.cfg.OnChange()
	}
}

func (c *Checker) requestIfNeeded(ctx context.Context, leader string, tick time.Duration) {
	c.mu.Lock()
	s := &c.schedule
	if s.asked != leader {
		s.asked, s.requests, s.nextRequest = leader, 0, time.Time{}
	}
	due := s.needed && s.requests < maxRequests && !time.Now().Before(s.nextRequest)
	c.mu.Unlock()
	if !due || !c.cfg.CaughtUp() {
		return
	}
	c.ask(ctx, leader, request{Op: opRequest}) // a lost request is repeated
	c.mu.Lock()
	defer c.mu.Unlock()
	s.nextRequest = time.Now().Add(tick << s.requests)
	s.requests++
}

func (c *Checker) noteRequest(name string) {
	if !slices.ContainsFunc(c.cfg.Members(), func(m Member) bool { return m.Name == name }) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.schedule.requested[name] = true
}

// due reports whether this node, as the leader, should start a comparison.
func (c *Checker) due(members []Member) bool {
	if c.cfg.Interval < 0 || len(c.turn) > 0 {
		return false
	}
	applied := c.cfg.Applied()
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.schedule
	returned := slices.ContainsFunc(members, func(m Member) bool { return m.Alive && !slices.Contains(s.answering, m.Name) })
	// A node that returns may complete a majority, and a removal changes what a majority is.
	mayDecide := c.last != nil && c.last.Outcome == NoMajority && (returned || len(members) != len(c.last.Nodes))
	since := time.Since(s.lastAt)
	if len(s.requested) > 0 || mayDecide {
		return since >= requestedFactor*s.work
	}
	idle := applied == s.index && !returned
	return !idle && since >= max(c.cfg.Interval, periodicFactor*s.work)
}

// beginComparison records that this node begins a comparison of the members.
func (c *Checker) beginComparison(members []Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.schedule
	s.lastAt = time.Now() // also if it fails
	clear(s.requested)
	s.answering = s.answering[:0]
	for _, m := range members {
		if m.Alive {
			s.answering = append(s.answering, m.Name)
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
