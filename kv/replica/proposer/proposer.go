package proposer

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

const (
	maxInFlight   = 16        // frames in flight to the leader on each connection
	maxQueued     = 256 << 20 // bytes of queued commands
	retryInterval = 10 * time.Millisecond
)

// Proposer queues commands and commits them while this node leads, or forwards them to
// the leader. Its methods are safe for concurrent use.
type Proposer struct {
	cfg    Config
	wakeup chan struct{} // of capacity 1

	mu        sync.Mutex
	writes    []*proposal
	reads     []*proposal
	forwarded []*forwardedGroup // groups from other nodes, while this node leads
	metas     []*metaEntry      // meta entries, while this node leads
	bytes     int               // of writes, reads and forwarded
	answers   []answer          // to frames that were in flight
	conns     [2]leaderConn     // to the leader, see connIndex
	closed    bool

	pending atomic.Int64 // proposals without an outcome
	leading atomic.Bool  // an entry is being built or applied
	held    atomic.Int32 // callers of Hold

	// Of the goroutine that runs Run:
	number      uint64   // of the last frame of writes
	frames      []*frame // without an outcome, oldest first
	stamp       int64    // time of the last entry's stamp
	pausedUntil time.Time
	lastEntry   time.Time
	abandoned   bool // the applier still has an abandoned entry
	othersFirst bool // commands of another node were postponed: the next entry with such has none of this node
	leaderCheck *time.Timer
	readWindow  readWindow

	scriptProgress uint64    // the last value of engine.Engine.ScriptProgress
	scriptSeen     time.Time // when it last changed

	entries chan []byte      // to the applier
	results chan applyResult // of capacity 1
}

// forwardedGroup is a group from another node. It has been validated.
type forwardedGroup struct {
	body   []byte
	level  uint8
	reply  func(status byte, payload []byte)
	behind *proposal // nil: none
}

// Behind is commands of this node that run directly behind a group of another one.
type Behind struct {
	Cmds  []engine.Command
	Level uint8 // see Write
	// Done is called once with the replies, or with an error, as Write returns them. It may block.
	Done func(out *engine.Replies, err error)
}

// answer is the leader's answer to a frame.
type answer struct {
	f       *frame
	replies *engine.Replies
	err     error // nil, errRetry, ErrRefused, transport.ErrLost, fsm.ErrRepliesGone ...
	local   bool
}

// New returns a Proposer. Run starts it.
func New(cfg Config) *Proposer {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Level == nil {
		cfg.Level = func() uint8 { return 1 }
	}
	if cfg.Budget == nil {
		cfg.Budget = func(int) (engine.Budget, bool) { return cfg.Engine.Budget(), false }
	}
	return &Proposer{
		cfg: cfg, wakeup: make(chan struct{}, 1),
		entries: make(chan []byte), results: make(chan applyResult, 1),
	}
}

// Wake makes Run check the queues and the route again.
func (pr *Proposer) Wake() {
	select {
	case pr.wakeup <- struct{}{}:
	default:
	}
}

// submit queues p. After an error p will not be applied.
func (pr *Proposer) submit(p *proposal, read bool) error {
	pr.mu.Lock()
	switch {
	case pr.closed:
		pr.mu.Unlock()
		return ErrClosed
	case pr.bytes > maxQueued:
		pr.mu.Unlock()
		return ErrOverload
	}
	pr.bytes += len(p.body)
	if read {
		pr.reads = append(pr.reads, p)
	} else {
		pr.writes = append(pr.writes, p)
	}
	pr.mu.Unlock()
	pr.Wake()
	return nil
}

// withdraw removes p from its queue; false if it is no longer there.
func (pr *Proposer) withdraw(p *proposal) bool {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	for _, q := range []*[]*proposal{&pr.writes, &pr.reads} {
		if i := slices.Index(*q, p); i >= 0 {
			*q = slices.Delete(*q, i, i+1)
			pr.bytes -= len(p.body)
			return true
		}
	}
	return false
}

// Accept queues an encoded group that another node sent and the caller has validated;
// false if the queue is full. level is that of its commands. reply is called once, with
// a status of this package or with transport.StatusOK and the encoded replies. behind, unless it
// is nil, goes into the same entry of the log.
func (pr *Proposer) Accept(body []byte, level uint8, reply func(status byte, payload []byte), behind *Behind) bool {
	g := &forwardedGroup{body: body, level: level, reply: reply}
	if behind != nil {
		g.behind = pr.propose(behind)
	}
	pr.mu.Lock()
	ok := !pr.closed && pr.bytes <= maxQueued
	if ok {
		pr.bytes += len(g.body)
		pr.forwarded = append(pr.forwarded, g)
	}
	pr.mu.Unlock()
	if !ok && g.behind != nil {
		g.behind.done <- outcome{err: ErrOverload}
	}
	pr.Wake()
	return ok
}

// propose makes a proposal and passes its outcome on. It returns nil while the node stops.
func (pr *Proposer) propose(b *Behind) *proposal {
	p := newProposal(b.Cmds, b.Level)
	pr.pending.Add(1)
	if !pr.cfg.Spawn(func() {
		defer pr.pending.Add(-1)
		var out engine.Replies
		got := <-p.done
		if got.err == nil {
			appendRange(&out, got.replies, got.from, p.n-got.postponed)
		}
		b.Done(&out, got.err)
	}) {
		pr.pending.Add(-1)
		b.Done(nil, ErrClosed)
		return nil
	}
	return p
}

func (pr *Proposer) queueAnswer(a answer) {
	pr.mu.Lock()
	pr.answers = append(pr.answers, a)
	pr.mu.Unlock()
	pr.Wake()
}

// Run commits or forwards proposals until ctx ends, then fails the rest.
func (pr *Proposer) Run(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	pr.leaderCheck = time.NewTimer(time.Hour)
	defer pr.leaderCheck.Stop()
	var wg sync.WaitGroup
	wg.Go(func() { pr.applier(ctx) })
	defer wg.Wait()
	for ctx.Err() == nil {
		pr.handleAnswers()
		next := pr.step(ctx)
		if next.IsZero() {
			next = time.Now().Add(time.Hour)
		}
		timer.Reset(time.Until(next))
		select {
		case <-pr.wakeup:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	pr.close()
}

// step does what can be done now and returns when to call it again at the latest; zero:
// only after Wake.
func (pr *Proposer) step(ctx context.Context) time.Time {
	to := pr.cfg.Route()
	if to.Self {
		pr.disconnectAll("")
		return pr.lead(ctx)
	}
	pr.rejectForwarded()
	if now := time.Now(); now.Before(pr.pausedUntil) {
		return earliest(pr.pausedUntil, pr.expire(now))
	}
	if to.Addr == "" {
		pr.disconnectAll("")
		return pr.expire(time.Now())
	}
	pr.disconnectAll(to.Addr)
	pr.forward(ctx, to.Addr)
	return pr.expire(time.Now())
}

// handleAnswers handles the queued answers.
func (pr *Proposer) handleAnswers() {
	pr.mu.Lock()
	answers := pr.answers
	pr.answers = nil
	pr.mu.Unlock()
	for _, a := range answers {
		pr.handleAnswer(a)
	}
	pr.frames = slices.DeleteFunc(pr.frames, func(f *frame) bool { return f.proposals == nil })
}

// handleAnswer ends a frame or lets it be sent again.
func (pr *Proposer) handleAnswer(a answer) {
	f := a.f
	if f.proposals == nil {
		return
	}
	f.inFlight = false
	switch {
	case a.err == nil:
		if f.read {
			pr.readWindow.update(f.proposals, a.replies)
			f.resolve(a.replies, a.local)
		} else {
			pr.resolveWrites(f, a.replies, a.local)
		}
		f.proposals = nil
	case a.err == errRetry:
		pr.pausedUntil = time.Now().Add(retryInterval)
	case a.err == fsm.ErrRepliesGone:
		f.maybeApplied = true
		f.fail(ErrUncertain)
		f.proposals = nil
	case a.err == errTooLarge && f.read:
		pr.readWindow.shrink(len(f.proposals))
		pr.frames = append(pr.frames, f.split()...)
	case a.err == errConnBusy:
		f.maybeApplied = true
		pr.readWindow.shrink(1) // the earlier replies have arrived: it can be sent again
	case errors.Is(a.err, ErrRefused):
		f.fail(a.err)
		f.proposals = nil
	default:
		// Sent, and without a usable answer: the number makes a retry safe.
		f.maybeApplied = true
		if f.read {
			pr.readWindow.shrink(1) // large replies may be the cause
		}
	}
}

// take removes as many proposals from *queue as fit one frame, but no more than limit.
func (pr *Proposer) take(queue *[]*proposal, limit int) []*proposal {
	size, n := 0, 0
	for n < min(len(*queue), limit) && (n == 0 || size < EntryTarget) {
		size += len((*queue)[n].body)
		n++
	}
	proposals := (*queue)[:n:n]
	*queue = (*queue)[n:]
	if len(*queue) == 0 {
		*queue = nil
	}
	pr.bytes -= size
	return proposals
}

// nextOrigin returns the origin of the next frame of writes.
func (pr *Proposer) nextOrigin() fsm.Origin {
	pr.number++
	oldest := pr.number
	for _, f := range pr.frames {
		if !f.read {
			oldest = min(oldest, f.number)
		}
	}
	return fsm.Origin{Node: pr.cfg.Name, Incarnation: pr.cfg.Incarnation, Number: pr.number, Oldest: oldest}
}

// rejectForwarded answers the queued groups of other nodes: this node does not lead.
func (pr *Proposer) rejectForwarded() {
	pr.mu.Lock()
	remote := pr.forwarded
	pr.forwarded = nil
	for _, g := range remote {
		pr.bytes -= len(g.body)
	}
	pr.mu.Unlock()
	for _, g := range remote {
		g.reply(StatusRetry, nil)
		if g.behind != nil {
			g.behind.done <- outcome{err: ErrNoLeader}
		}
	}
	for _, e := range pr.takeMetas() {
		e.done <- ErrNoLeader
	}
}

// Idle reports whether nothing is queued or in flight.
func (pr *Proposer) Idle() bool {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	return pr.pending.Load() == 0 && len(pr.forwarded) == 0 && !pr.leading.Load()
}

// close fails all proposals.
func (pr *Proposer) close() {
	pr.mu.Lock()
	pr.closed = true
	pr.mu.Unlock()
	pr.rejectForwarded()
	pr.disconnectAll("")
	pr.handleAnswers()
	pr.mu.Lock()
	rest := append(pr.writes, pr.reads...)
	pr.writes, pr.reads, pr.bytes = nil, nil, 0
	pr.mu.Unlock()
	for _, p := range rest {
		p.finish(outcome{err: ErrClosed})
	}
	for _, f := range pr.frames {
		f.maybeApplied = f.maybeApplied || f.inFlight
		f.fail(ErrClosed)
	}
	pr.frames = nil
}

func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
