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
	expiryInterval = 10 * time.Millisecond // between entries that only let keys expire ...
	expiryOverdue  = 20 * time.Millisecond // ... unless one is overdue by that much
)

// batch is the contents of one log entry.
type batch struct {
	data      []byte
	own       []*frame          // of this node
	forwarded []*forwardedGroup // from other nodes
	behind    *frame            // of this node, behind forwarded; nil: none
}

// frames returns all frames of this node.
func (b *batch) frames() []*frame {
	if b.behind == nil {
		return b.own
	}
	return append(b.own[:len(b.own):len(b.own)], b.behind)
}

// lead commits entries while this node leads, and returns when to call it again.
func (pr *Proposer) lead(ctx context.Context) time.Time {
	pr.leading.Store(true)
	defer pr.leading.Store(false)
	for ctx.Err() == nil {
		now := time.Now()
		if now.Before(pr.pausedUntil) {
			return earliest(pr.pausedUntil, pr.expire(now))
		}
		pr.serveReads(ctx)
		if pr.held.Load() > 0 {
			return pr.expire(now)
		}
		if !pr.commitMetas(ctx) {
			return earliest(pr.pausedUntil, pr.expire(time.Now()))
		}
		b := pr.nextBatch()
		due := pr.expiryDue(now)
		// A new leader commits an entry at once: until one of its term is applied, the
		// commit index may lag behind what earlier leaders acknowledged, and no read
		// can be answered (Raft, section 8).
		if len(b.own)+len(b.forwarded) == 0 && !pr.cfg.NewTerm() && (due.IsZero() || due.After(now)) {
			return due
		}
		pr.lastEntry = now
		if !pr.commit(ctx, b) {
			return earliest(pr.pausedUntil, pr.expire(time.Now()))
		}
		pr.handleAnswers()
	}
	return time.Time{}
}

// Hold keeps new entries out of the log until release is called, while this node hands its leadership over.
// Their commands wait. It returns once no entry is being appended, or when ctx ends.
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

// expiryDue returns when an entry is due that lets keys expire; zero if no key will.
func (pr *Proposer) expiryDue(now time.Time) time.Time {
	ms, ok := pr.cfg.NextExpiry()
	if !ok {
		return time.Time{}
	}
	left := min(ms-pr.cfg.Now().UnixMilli(), time.Hour.Milliseconds()) // more would overflow
	due := now.Add(time.Duration(left) * time.Millisecond)
	if now.Sub(due) > expiryOverdue {
		return due // one entry lets only some hundred keys expire, and reads wait for all of them
	}
	if min := pr.lastEntry.Add(expiryInterval); due.Before(min) {
		return min
	}
	return due
}

// nextBatch takes what is queued: the commands of this node as one group, and the
// groups that other nodes sent.
func (pr *Proposer) nextBatch() *batch {
	b, proposals, size := pr.takeQueued()
	if len(b.own) == 0 {
		proposals = append(pr.evictions(size), proposals...)
	}
	var behind []*proposal
	for _, g := range b.forwarded {
		if g.behind != nil {
			behind = append(behind, g.behind)
		}
	}
	groups := len(b.own) + len(b.forwarded)
	if len(proposals) > 0 {
		groups++
	}
	if len(behind) > 0 {
		groups++
	}
	stamp := pr.nextStamp()
	stamp.Level = pr.levelOf(b, proposals, behind)
	budget, required := pr.cfg.Budget(size)
	if stamp.Budget = budget; required {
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
	if len(behind) > 0 {
		b.behind = pr.addFrame(b, behind)
	}
	return b
}

// takeQueued takes as much from the queues as an entry should have: frames of this node that are to
// be sent again, or else its proposals, and groups of other nodes. size is that of their commands.
func (pr *Proposer) takeQueued() (b *batch, proposals []*proposal, size int) {
	b = &batch{}
	pr.mu.Lock()
	defer pr.mu.Unlock()
	// The commands of this node come first in an entry, and could use the budget of every one.
	yields := pr.othersFirst && len(pr.forwarded) > 0
	pr.othersFirst = pr.othersFirst && !yields
	for _, f := range pr.frames {
		if !f.read && !f.inFlight && size < EntryTarget && !yields {
			b.own = append(b.own, f)
			size += len(f.body)
		}
	}
	if len(b.own) == 0 && !yields {
		proposals = pr.take(&pr.writes, math.MaxInt)
		for _, p := range proposals {
			size += len(p.body)
		}
	}
	n := 0
	for n < len(pr.forwarded) && (n == 0 || size < EntryTarget) && n < fsm.MaxGroups/2 {
		size += len(pr.forwarded[n].body)
		pr.bytes -= len(pr.forwarded[n].body)
		n++
	}
	b.forwarded = pr.forwarded[:n:n]
	pr.forwarded = slices.Clone(pr.forwarded[n:])
	return b, proposals, size
}

// levelOf returns the level of an entry: that of the log, or a higher one that a command needs.
func (pr *Proposer) levelOf(b *batch, lists ...[]*proposal) uint8 {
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

// addFrame appends a frame of proposals to the entry.
func (pr *Proposer) addFrame(b *batch, proposals []*proposal) *frame {
	origin := pr.nextOrigin()
	f := &frame{number: origin.Number}
	b.data = f.fill(b.data, proposals, origin)
	pr.frames = append(pr.frames, f)
	return f
}

// evictions returns a proposal that makes room for an entry of that size, if one is needed. It
// comes first in the entry, so that the data stays below its limit.
func (pr *Proposer) evictions(size int) []*proposal {
	if pr.cfg.Evict == nil {
		return nil
	}
	cmds := pr.cfg.Evict(size)
	if len(cmds) == 0 {
		return nil
	}
	return []*proposal{newProposal(cmds, 1)}
}

// nextStamp returns the stamp of the next entry. Its time is not before that of any
// earlier one.
func (pr *Proposer) nextStamp() engine.Stamp {
	pr.stamp = max(pr.cfg.Now().UnixMilli(), pr.stamp, pr.cfg.Engine.Now())
	return engine.Stamp{UnixMilli: pr.stamp, Seed: rand.Uint64()}
}

// metaEntry is an entry that is not a batch of commands.
type metaEntry struct {
	kind    fsm.Kind
	payload []byte
	seed    uint64     // of the stamp; 0: random
	done    chan error // holds one
}

// ProposeMeta appends one entry to the log that is not a batch of commands. Only the
// leader can. After an error the entry may still be applied.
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

// commitMetas commits queued meta entries; false after an error.
func (pr *Proposer) commitMetas(ctx context.Context) bool {
	ok := true
	for _, e := range pr.takeMetas() {
		stamp := pr.nextStamp()
		if e.seed != 0 {
			stamp.Seed = e.seed
		}
		_, err := pr.apply(ctx, fsm.AppendPayload(nil, e.kind, stamp, e.payload))
		if err != nil {
			ok = false
			pr.pausedUntil = time.Now().Add(retryInterval)
		}
		e.done <- err
	}
	return ok
}

// commit applies b and delivers its outcomes; false after an error.
func (pr *Proposer) commit(ctx context.Context, b *batch) bool {
	response, err := pr.apply(ctx, b.data)
	if err == nil {
		outcomes, _ := response.([]fsm.Outcome)
		if len(outcomes) == len(b.frames())+len(b.forwarded) {
			pr.deliver(b, outcomes)
			return true
		}
		err = raft.ErrLeadershipLost // the outcome was not seen on this node
	}
	pr.requeue(b, err)
	return false
}

func (pr *Proposer) deliver(b *batch, outcomes []fsm.Outcome) {
	for i, f := range b.own {
		pr.handleAnswer(answer{f: f, replies: outcomes[i].Replies, err: outcomes[i].Err, local: true})
	}
	if b.behind != nil { // before the groups that it ran behind
		last := outcomes[len(outcomes)-1]
		pr.handleAnswer(answer{f: b.behind, replies: last.Replies, err: last.Err, local: true})
	}
	pr.frames = slices.DeleteFunc(pr.frames, func(f *frame) bool { return f.proposals == nil })
	for i, g := range b.forwarded {
		out := outcomes[len(b.own)+i]
		if out.Err != nil || !FitsFrame(out.Replies) {
			g.reply(StatusRepliesGone, nil)
			continue
		}
		pr.othersFirst = pr.othersFirst || len(b.own) > 0 && out.Replies.Applied(0) < out.Replies.Len()
		g.reply(transport.StatusOK, fsm.AppendReplies(make([]byte, 0, len(out.Replies.Buf)+3*out.Replies.Len()+8), out.Replies))
	}
}

// requeue puts the frames of b back into the queue after err.
func (pr *Proposer) requeue(b *batch, err error) {
	now := time.Now()
	pr.pausedUntil = now.Add(retryInterval)
	notApplied := errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrEnqueueTimeout) || errors.Is(err, errApplierBusy)
	status := byte(StatusUncertain)
	if notApplied {
		status = StatusRetry
	}
	for _, f := range b.frames() {
		f.maybeApplied = f.maybeApplied || !notApplied
	}
	for _, g := range b.forwarded {
		g.reply(status, nil)
	}
	pr.cfg.Logger.Debug("could not commit an entry", "err", err)
}

// serveReads answers reads that were queued before this node became the leader.
func (pr *Proposer) serveReads(ctx context.Context) {
	pr.mu.Lock()
	proposals := pr.take(&pr.reads, math.MaxInt)
	pr.mu.Unlock()
	if len(proposals) > 0 {
		f := &frame{read: true}
		f.fill(nil, proposals, fsm.Origin{})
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
			pr.queueAnswer(answer{f: f, replies: replies, err: err})
		})
	}
}
