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
	maxInFlight   = 16        // frames in flight to the leader, per connection
	maxQueued     = 256 << 20 // bytes of queued commands
	retryInterval = 10 * time.Millisecond
)

// Proposer queues commands. It commits them while this node is the leader and forwards them to the
// leader otherwise. Its methods are safe for concurrent use.
type Proposer struct {
	cfg    Config
	wakeup chan struct{} // has capacity 1

	// mu guards the queues and connections.
	mu          sync.Mutex
	writes      []*proposal
	reads       []*proposal
	forwarded   []*forwardedGroup // groups from followers, while this node is the leader
	metas       []*metaEntry      // entries without commands, while this node is the leader
	queuedBytes int               // total size of writes, reads and forwarded
	responses   []response        // responses to frames, not yet handled by Run
	conns       [2]leaderConn     // indexed by connIndex
	closed      bool

	pending atomic.Int64 // proposals without an outcome
	leading atomic.Bool  // an entry is being built or applied
	held    atomic.Int32 // number of active calls to Hold

	// Only the goroutine of Run uses these fields.
	lastNumber  uint64      // number of the last frame of writes
	frames      []*frame    // unfinished frames, oldest first
	lastStamp   int64       // timestamp of the last entry, in Unix milliseconds
	pausedUntil time.Time   // nothing is sent or committed before this time, after a failed attempt
	lastEntry   time.Time   // when the last batch was proposed
	abandoned   bool        // runApplier is still blocked in an abandoned entry
	othersFirst bool        // a follower's commands were postponed; see takeQueued
	leaderCheck *time.Timer // makes applyEntry check that this node is still the leader
	readWindow  readWindow  // limits the bytes of read replies in flight

	scriptProgress uint64    // the last value of engine.Engine.ScriptProgress
	scriptSeen     time.Time // when it last changed

	entries chan []byte      // entries for runApplier
	results chan applyResult // results from runApplier; has capacity 1
}

// forwardedGroup is a validated group that a follower has sent to this node.
type forwardedGroup struct {
	body     []byte
	level    uint8
	reply    func(status byte, payload []byte)
	followUp *proposal // may be nil
}

// FollowUp holds commands of this node that run after a forwarded group, in the same log entry. The
// leader uses it to serve blocked clients before any other command can see the pushed elements.
type FollowUp struct {
	Cmds  []engine.Command
	Level uint8 // see Write
	// Done is called once, with the replies or the error that Write would return. It may block.
	Done func(out *engine.Replies, err error)
}

// response is the leader's response to a frame.
type response struct {
	f       *frame
	replies *engine.Replies
	err     error // nil, errRetry, ErrRefused, transport.ErrLost, fsm.ErrRepliesGone ...
	local   bool  // this node has applied the frame as the leader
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
	if cfg.OnIdle == nil {
		cfg.OnIdle = func() {}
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

// submit queues p. If it returns an error, p will not be applied.
func (pr *Proposer) submit(p *proposal, read bool) error {
	pr.mu.Lock()
	switch {
	case pr.closed:
		pr.mu.Unlock()
		return ErrClosed
	case pr.queuedBytes > maxQueued:
		pr.mu.Unlock()
		return ErrOverload
	}
	pr.queuedBytes += len(p.body)
	if read {
		pr.reads = append(pr.reads, p)
	} else {
		pr.writes = append(pr.writes, p)
	}
	pr.mu.Unlock()
	pr.Wake()
	return nil
}

// withdraw removes p from its queue. It returns false if p has already left the queue.
func (pr *Proposer) withdraw(p *proposal) bool {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	for _, q := range []*[]*proposal{&pr.writes, &pr.reads} {
		if i := slices.Index(*q, p); i >= 0 {
			*q = slices.Delete(*q, i, i+1)
			pr.queuedBytes -= len(p.body)
			return true
		}
	}
	return false
}

// Accept queues an encoded group that a follower has sent and the caller has validated. level is
// the log format version that its commands need. followUp may be nil.
//
// Accept returns false if the queue is full or closed. Otherwise reply is called once, either with
// transport.StatusOK and the encoded replies or with a status of this package.
func (pr *Proposer) Accept(body []byte, level uint8, reply func(status byte, payload []byte), followUp *FollowUp) bool {
	g := &forwardedGroup{body: body, level: level, reply: reply}
	if followUp != nil {
		g.followUp = pr.proposeFollowUp(followUp)
	}
	pr.mu.Lock()
	ok := !pr.closed && pr.queuedBytes <= maxQueued
	if ok {
		pr.queuedBytes += len(g.body)
		pr.forwarded = append(pr.forwarded, g)
	}
	pr.mu.Unlock()
	if !ok && g.followUp != nil {
		g.followUp.done <- outcome{err: ErrOverload}
	}
	pr.Wake()
	return ok
}

// proposeFollowUp creates the proposal for followUp and starts a goroutine that passes its outcome
// to followUp.Done. It returns nil if the node is stopping.
func (pr *Proposer) proposeFollowUp(followUp *FollowUp) *proposal {
	p := newProposal(followUp.Cmds, followUp.Level)
	pr.pending.Add(1)
	if !pr.cfg.Spawn(func() {
		defer pr.pending.Add(-1)
		var out engine.Replies
		got := <-p.done
		if got.err == nil {
			appendReplyRange(&out, got.replies, got.from, p.numCmds-got.postponed)
		}
		followUp.Done(&out, got.err)
	}) {
		pr.pending.Add(-1)
		followUp.Done(nil, ErrClosed)
		return nil
	}
	return p
}

func (pr *Proposer) queueResponse(resp response) {
	pr.mu.Lock()
	pr.responses = append(pr.responses, resp)
	pr.mu.Unlock()
	pr.Wake()
}

// Run commits or forwards proposals until ctx is done, and then fails the remaining ones.
func (pr *Proposer) Run(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	pr.leaderCheck = time.NewTimer(time.Hour)
	defer pr.leaderCheck.Stop()
	var wg sync.WaitGroup
	wg.Go(func() { pr.runApplier(ctx) })
	defer wg.Wait()
	for ctx.Err() == nil {
		pr.handleResponses()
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

// step does all the work that is possible now. It returns when it should be called again at the
// latest, or zero if only Wake can bring new work.
func (pr *Proposer) step(ctx context.Context) time.Time {
	to := pr.cfg.Route()
	if to.Self {
		pr.disconnectAll("")
		return pr.runAsLeader(ctx)
	}
	pr.rejectForwarded()
	if now := time.Now(); now.Before(pr.pausedUntil) {
		return earliest(pr.pausedUntil, pr.failOverdue(now))
	}
	if to.Addr == "" {
		pr.disconnectAll("")
		return pr.failOverdue(time.Now())
	}
	pr.disconnectAll(to.Addr)
	pr.forward(ctx, to.Addr)
	return pr.failOverdue(time.Now())
}

// handleResponses handles the queued responses and forgets the finished frames.
func (pr *Proposer) handleResponses() {
	pr.mu.Lock()
	responses := pr.responses
	pr.responses = nil
	pr.mu.Unlock()
	for _, resp := range responses {
		pr.handleResponse(resp)
	}
	pr.frames = slices.DeleteFunc(pr.frames, (*frame).finished)
}

// handleResponse finishes a frame, or leaves it waiting to be sent again. The errors mean:
//
//   - errRetry: the frame was not applied, and is sent again after a pause.
//   - fsm.ErrRepliesGone: an earlier copy was applied, and its replies were too large or too old to
//     keep.
//   - errTooLarge: the replies to these reads do not fit into one frame, so the frame is split.
//   - errConnBusy: the leader dropped the reply, because too many others were waiting to be sent.
func (pr *Proposer) handleResponse(resp response) {
	f := resp.f
	if f.finished() {
		return
	}
	f.inFlight = false
	switch {
	case resp.err == nil:
		if f.read {
			pr.readWindow.update(f.proposals, resp.replies)
			f.deliverReplies(resp.replies, resp.local)
		} else {
			pr.deliverWriteReplies(f, resp.replies, resp.local)
		}
		f.proposals = nil
	case resp.err == errRetry:
		pr.pausedUntil = time.Now().Add(retryInterval)
	case resp.err == fsm.ErrRepliesGone:
		f.maybeApplied = true
		f.fail(ErrUncertain)
		f.proposals = nil
	case resp.err == errTooLarge && f.read:
		pr.readWindow.shrink(len(f.proposals))
		pr.frames = append(pr.frames, f.split()...)
	case resp.err == errConnBusy:
		f.maybeApplied = true
		pr.readWindow.shrink(1) // the earlier replies have arrived by now, so the retry need not wait
	case errors.Is(resp.err, ErrRefused):
		f.fail(resp.err)
		f.proposals = nil
	default:
		// The frame was sent, but there is no usable response. Its number makes a retry safe.
		f.maybeApplied = true
		if f.read {
			pr.readWindow.shrink(1) // large replies may be the cause
		}
	}
}

// takeProposals removes as many proposals from *queue as fit into one frame, but at most limit. The
// caller holds pr.mu.
func (pr *Proposer) takeProposals(queue *[]*proposal, limit int) []*proposal {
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
	pr.queuedBytes -= size
	return proposals
}

// nextOrigin assigns the next frame number and returns the origin of that frame. The origin also
// names the oldest frame of writes that is still unfinished. No earlier frame is sent again, so the
// state machine can drop their stored replies.
func (pr *Proposer) nextOrigin() fsm.Origin {
	pr.lastNumber++
	oldest := pr.lastNumber
	for _, f := range pr.frames {
		if !f.read {
			oldest = min(oldest, f.number)
		}
	}
	return fsm.Origin{Node: pr.cfg.Name, Incarnation: pr.cfg.Incarnation, Number: pr.lastNumber, Oldest: oldest}
}

// rejectForwarded fails the queued work that only a leader can do: forwarded groups and meta
// entries.
func (pr *Proposer) rejectForwarded() {
	pr.mu.Lock()
	groups := pr.forwarded
	pr.forwarded = nil
	for _, g := range groups {
		pr.queuedBytes -= len(g.body)
	}
	pr.mu.Unlock()
	for _, g := range groups {
		g.reply(StatusRetry, nil)
		if g.followUp != nil {
			g.followUp.done <- outcome{err: ErrNoLeader}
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
	pr.handleResponses()
	pr.mu.Lock()
	rest := append(pr.writes, pr.reads...)
	pr.writes, pr.reads, pr.queuedBytes = nil, nil, 0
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

// earliest returns the earlier of two times. The zero time means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
