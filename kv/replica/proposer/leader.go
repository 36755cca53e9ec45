package proposer

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/transport"
)

const (
	expiryInterval = 10 * time.Millisecond // minimum time between entries that only expire keys
	expiryOverdue  = 20 * time.Millisecond // expiryInterval is ignored once a key is this overdue
)

// batch is one log entry and the frames that it consists of, in their order in the entry.
type batch struct {
	data      []byte
	own       []*frame          // this node's frames
	forwarded []*forwardedGroup // groups from followers
	followUps *frame            // this node's commands that run after the forwarded groups; may be nil
}

// allOwnFrames returns the frames of this node, including followUps.
func (b *batch) allOwnFrames() []*frame {
	if b.followUps == nil {
		return b.own
	}
	return append(b.own[:len(b.own):len(b.own)], b.followUps)
}

// runAsLeader commits entries until nothing is queued or a commit fails. It returns when it should
// be called again at the latest.
func (pr *Proposer) runAsLeader(ctx context.Context) time.Time {
	pr.leading.Store(true)
	defer pr.leading.Store(false)
	for ctx.Err() == nil {
		now := time.Now()
		if now.Before(pr.pausedUntil) {
			return earliest(pr.pausedUntil, pr.failOverdue(now))
		}
		pr.serveReads(ctx)
		if pr.held.Load() > 0 {
			return pr.failOverdue(now)
		}
		if !pr.commitMetas(ctx) {
			return earliest(pr.pausedUntil, pr.failOverdue(time.Now()))
		}
		b := pr.nextBatch()
		due := pr.expiryDue(now)
		// A new leader commits an entry at once, even an empty one. Until an entry of its own term
		// is applied, its commit index may be lower than what earlier leaders acknowledged, so it
		// cannot serve reads (Raft paper, section 8).
		empty := len(b.own)+len(b.forwarded) == 0
		expiryIsDue := !due.IsZero() && !due.After(now)
		if empty && !pr.cfg.NewTerm() && !expiryIsDue {
			pr.cfg.OnIdle()
			return due
		}
		pr.lastEntry = now
		if !pr.commitBatch(ctx, b) {
			return earliest(pr.pausedUntil, pr.failOverdue(time.Now()))
		}
		pr.handleResponses()
	}
	return time.Time{}
}

// Hold keeps new entries out of the log until release is called; their commands stay queued. It is
// used during a leadership transfer. Hold returns once no entry is being appended, or when ctx is
// done.
func (pr *Proposer) Hold(ctx context.Context) (release func()) {
	pr.held.Add(1)
	for pr.leading.Load() && ctx.Err() == nil {
		time.Sleep(100 * time.Microsecond)
	}
	return sync.OnceFunc(func() {
		pr.held.Add(-1)
		pr.Wake()
	})
}

// expiryDue returns when the next entry is needed to expire keys, or zero if no key will expire.
func (pr *Proposer) expiryDue(now time.Time) time.Time {
	ms, ok := pr.cfg.NextExpiry()
	if !ok {
		return time.Time{}
	}
	left := min(ms-pr.cfg.Now().UnixMilli(), time.Hour.Milliseconds()) // more would overflow
	due := now.Add(time.Duration(left) * time.Millisecond)
	if now.Sub(due) > expiryOverdue {
		return due // one entry expires only a few hundred keys, and reads wait until all are gone
	}
	if earliestAllowed := pr.lastEntry.Add(expiryInterval); due.Before(earliestAllowed) {
		return earliestAllowed
	}
	return due
}

// nextBatch builds the next entry from the queues. The commands of this node come first, then the
// groups that followers have forwarded, and last the follow-up commands for those groups.
func (pr *Proposer) nextBatch() *batch {
	b, proposals, size := pr.takeQueued()
	if len(b.own) == 0 {
		proposals = append(pr.evictionProposal(size), proposals...)
	}
	// Follow-up commands serve clients that are blocked on keys which a forwarded group changes.
	var followUps []*proposal
	for _, g := range b.forwarded {
		if g.followUp != nil {
			followUps = append(followUps, g.followUp)
		}
	}
	groups := len(b.own) + len(b.forwarded)
	if len(proposals) > 0 {
		groups++
	}
	if len(followUps) > 0 {
		groups++
	}
	stamp := pr.nextStamp()
	stamp.Level = pr.entryLevel(b, proposals, followUps)
	budget, required := pr.cfg.Budget(size)
	stamp.Budget = budget
	if required {
		stamp.Level = max(stamp.Level, engine.BudgetLevel)
	}
	b.data = fsm.AppendBatch(make([]byte, 0, size+256), stamp, groups)
	for _, f := range b.own {
		b.data = append(b.data, f.body...)
	}
	if len(proposals) > 0 {
		b.own = append(b.own, pr.addFrame(b, proposals))
	}
	for _, g := range b.forwarded {
		b.data = append(b.data, g.body...)
	}
	if len(followUps) > 0 {
		b.followUps = pr.addFrame(b, followUps)
	}
	return b
}

// takeQueued removes enough commands for one entry from the queues. It takes this node's frames
// that have to be retried or, if there are none, its queued proposals. It also takes forwarded
// groups. size is the total size of the commands.
func (pr *Proposer) takeQueued() (b *batch, proposals []*proposal, size int) {
	b = &batch{}
	pr.mu.Lock()
	defer pr.mu.Unlock()
	// This node's commands come first in an entry, so they could use up the budget of every entry
	// and starve the followers. After that has happened once, the next entry with forwarded groups
	// omits them.
	skipOwn := pr.othersFirst && len(pr.forwarded) > 0
	pr.othersFirst = pr.othersFirst && !skipOwn
	for _, f := range pr.frames {
		if !f.read && !f.inFlight && size < EntryTarget && !skipOwn {
			b.own = append(b.own, f)
			size += len(f.body)
		}
	}
	if len(b.own) == 0 && !skipOwn {
		proposals = pr.takeProposals(&pr.writes, math.MaxInt)
		for _, p := range proposals {
			size += len(p.body)
		}
	}
	n := 0
	// At least one forwarded group is taken, even if the entry is large already.
	for n < len(pr.forwarded) && (n == 0 || size < EntryTarget) && n < fsm.MaxGroups/2 {
		size += len(pr.forwarded[n].body)
		pr.queuedBytes -= len(pr.forwarded[n].body)
		n++
	}
	b.forwarded = pr.forwarded[:n:n]
	pr.forwarded = slices.Clone(pr.forwarded[n:])
	return b, proposals, size
}

// entryLevel returns the log format version of an entry: the version of the log, or a higher one if
// a command needs it.
func (pr *Proposer) entryLevel(b *batch, lists ...[]*proposal) uint8 {
	level := pr.cfg.Level()
	for _, f := range b.own {
		level = max(level, f.level)
	}
	for _, g := range b.forwarded {
		level = max(level, g.level)
	}
	for _, list := range lists {
		for _, p := range list {
			level = max(level, p.level)
		}
	}
	return level
}

// addFrame builds a frame from proposals and appends it to the entry.
func (pr *Proposer) addFrame(b *batch, proposals []*proposal) *frame {
	origin := pr.nextOrigin()
	f := &frame{number: origin.Number}
	b.data = f.encode(b.data, proposals, origin)
	pr.frames = append(pr.frames, f)
	return f
}

// evictionProposal returns a proposal that frees memory for an entry of the given size, or nil if
// there is enough. The proposal comes first in the entry, so that the data stays below its limit.
func (pr *Proposer) evictionProposal(size int) []*proposal {
	if pr.cfg.Evict == nil {
		return nil
	}
	cmds := pr.cfg.Evict(size)
	if len(cmds) == 0 {
		return nil
	}
	return []*proposal{newProposal(cmds, 1 /* level */)}
}

// nextStamp returns the timestamp and random seed of the next entry. The time never goes back.
func (pr *Proposer) nextStamp() engine.Stamp {
	pr.lastStamp = max(pr.cfg.Now().UnixMilli(), pr.lastStamp, pr.cfg.Engine.Now())
	return engine.Stamp{UnixMilli: pr.lastStamp, Seed: rand.Uint64()}
}

// metaEntry is a log entry without commands, such as the record of a member.
type metaEntry struct {
	kind    fsm.Kind
	payload []byte
	seed    uint64     // seed of the entry's stamp; 0 chooses a random seed
	done    chan error // has capacity 1
}

// ProposeMeta commits an entry that is not a batch of commands. It works only on the leader. After
// an error, the entry may still be applied.
func (pr *Proposer) ProposeMeta(ctx context.Context, kind fsm.Kind, payload []byte) error {
	return pr.proposeMeta(ctx, &metaEntry{kind: kind, payload: payload})
}

func (pr *Proposer) proposeMeta(ctx context.Context, e *metaEntry) error {
	e.done = make(chan error, 1)
	pr.mu.Lock()
	closed := pr.closed
	if !closed {
		pr.metas = append(pr.metas, e)
	}
	pr.mu.Unlock()
	if closed {
		return ErrClosed
	}
	pr.Wake()
	select {
	case err := <-e.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (pr *Proposer) takeMetas() []*metaEntry {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	list := pr.metas
	pr.metas = nil
	return list
}

// commitMetas commits the queued meta entries and reports whether all succeeded.
func (pr *Proposer) commitMetas(ctx context.Context) bool {
	ok := true
	for _, e := range pr.takeMetas() {
		stamp := pr.nextStamp()
		if e.seed != 0 {
			stamp.Seed = e.seed
		}
		_, err := pr.applyEntry(ctx, fsm.AppendPayload(nil, e.kind, stamp, e.payload))
		if err != nil {
			ok = false
			pr.pausedUntil = time.Now().Add(retryInterval)
		}
		e.done <- err
	}
	return ok
}

// commitBatch commits b and delivers its outcomes. After an error it requeues the frames and
// returns false.
func (pr *Proposer) commitBatch(ctx context.Context, b *batch) bool {
	response, err := pr.applyEntry(ctx, b.data)
	if err == nil {
		outcomes, _ := response.([]fsm.Outcome)
		if len(outcomes) == len(b.allOwnFrames())+len(b.forwarded) {
			pr.deliverOutcomes(b, outcomes)
			return true
		}
		err = raft.ErrLeadershipLost // this node has not seen the outcomes
	}
	pr.requeue(b, err)
	return false
}

// deliverOutcomes finishes the frames of a committed batch and responds to the followers.
func (pr *Proposer) deliverOutcomes(b *batch, outcomes []fsm.Outcome) {
	for i, f := range b.own {
		pr.handleResponse(response{f: f, replies: outcomes[i].Replies, err: outcomes[i].Err, local: true})
	}
	if b.followUps != nil { // finished before the forwarded groups get their responses
		last := outcomes[len(outcomes)-1]
		pr.handleResponse(response{f: b.followUps, replies: last.Replies, err: last.Err, local: true})
	}
	pr.frames = slices.DeleteFunc(pr.frames, (*frame).finished)
	for i, g := range b.forwarded {
		out := outcomes[len(b.own)+i]
		if out.Err != nil || !FitsFrame(out.Replies) {
			g.reply(StatusRepliesGone, nil)
			continue
		}
		if len(b.own) > 0 && out.Replies.Applied(0) < out.Replies.Len() {
			pr.othersFirst = true // some of the follower's commands were postponed
		}
		g.reply(transport.StatusOK, fsm.AppendReplies(make([]byte, 0, len(out.Replies.Buf)+3*out.Replies.Len()+8), out.Replies)) // the capacity is an estimate
	}
}

// requeue handles a failed commit. This node's frames stay in pr.frames and are sent again after a
// pause, and the followers are asked to retry theirs.
func (pr *Proposer) requeue(b *batch, err error) {
	now := time.Now()
	pr.pausedUntil = now.Add(retryInterval)
	notApplied := errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) || errors.Is(err, errApplierBusy)
	status := byte(StatusUncertain)
	if notApplied {
		status = StatusRetry
	}
	for _, f := range b.allOwnFrames() {
		f.maybeApplied = f.maybeApplied || !notApplied
	}
	for _, g := range b.forwarded {
		g.reply(status, nil)
	}
	pr.cfg.Logger.Debug("could not commit an entry", "err", err)
}

// serveReads executes the reads that were queued before this node became the leader.
func (pr *Proposer) serveReads(ctx context.Context) {
	pr.mu.Lock()
	proposals := pr.takeProposals(&pr.reads, math.MaxInt)
	pr.mu.Unlock()
	if len(proposals) > 0 {
		f := &frame{read: true}
		f.encode(nil, proposals, fsm.Origin{})
		pr.frames = append(pr.frames, f)
	}
	for _, f := range pr.frames {
		if !f.read || f.inFlight {
			continue
		}
		f.inFlight = true
		body := f.body
		pr.cfg.Spawn(func() {
			replies, err := pr.cfg.Read(ctx, body)
			if err != nil {
				err = errRetry
			}
			pr.queueResponse(response{f: f, replies: replies, err: err})
		})
	}
}
