package proposer

import (
	"slices"
	"time"
)

// expire fails proposals that have waited too long for a leader or for its answer, and
// returns when the next one is due.
func (pr *Proposer) expire(now time.Time) time.Time {
	reads := pr.cfg.RouteWait
	if pr.readWindow.inFlight(pr.frames) > 0 { // there is a leader, and it is answering earlier reads
		reads = pr.cfg.AnswerWait
	}
	next := pr.expireFrames(now, reads)
	return earliest(next, pr.expireWaiting(now, pr.cfg.RouteWait, reads))
}

// expireWhileApplying is expire while this node, as the leader, waits for an entry:
// every proposal then waits for an answer.
func (pr *Proposer) expireWhileApplying(now time.Time) {
	pr.noteScriptProgress(now)
	for _, f := range pr.frames {
		if f.proposals != nil && now.Sub(pr.waitsSince(f)) >= pr.cfg.AnswerWait {
			f.maybeApplied = true // it may be in the entry
			f.fail(ErrNoLeader)
			f.proposals = nil // a later answer is ignored
		}
	}
	pr.expireWaiting(now, pr.cfg.AnswerWait, pr.cfg.AnswerWait)
}

// noteScriptProgress records whether this node has run a long script since the last call.
func (pr *Proposer) noteScriptProgress(now time.Time) {
	if progress := pr.cfg.Engine.ScriptProgress(); progress != pr.scriptProgress {
		pr.scriptProgress, pr.scriptSeen = progress, now
	}
}

// waitsSince returns from when a frame that was sent counts as unanswered. The time of a long script
// does not count: the script may be in the frame, and its client should get the result.
func (pr *Proposer) waitsSince(f *frame) time.Time {
	if pr.scriptSeen.After(f.born) {
		return pr.scriptSeen
	}
	return f.born
}

// expireFrames fails frames that are too old. reads is the limit for frames of reads
// that have not been sent.
func (pr *Proposer) expireFrames(now time.Time, reads time.Duration) time.Time {
	var next time.Time
	var unanswered [2]bool // by connection, see connIndex
	pr.noteScriptProgress(now)
	for _, f := range pr.frames {
		since, limit := f.born, pr.cfg.RouteWait
		switch {
		case f.inFlight:
			since, limit = pr.waitsSince(f), pr.cfg.AnswerWait
		case f.read:
			limit = reads
		}
		if end := since.Add(limit); end.After(now) {
			next = earliest(next, end)
			continue
		}
		if f.inFlight {
			unanswered[connIndex(f.read)] = true
		}
		f.maybeApplied = f.maybeApplied || f.inFlight
		f.fail(ErrNoLeader)
		f.proposals = nil
	}
	for i := range pr.conns {
		if unanswered[i] { // its other end may be gone without having closed it
			pr.disconnect(&pr.conns[i], "")
		}
	}
	pr.frames = slices.DeleteFunc(pr.frames, func(f *frame) bool { return f.proposals == nil })
	return next
}

// expireWaiting fails queued writes and reads that are too old.
func (pr *Proposer) expireWaiting(now time.Time, writes, reads time.Duration) time.Time {
	var next time.Time
	pr.mu.Lock()
	defer pr.mu.Unlock()
	for q, limit := range map[*[]*proposal]time.Duration{&pr.writes: writes, &pr.reads: reads} {
		*q = slices.DeleteFunc(*q, func(p *proposal) bool {
			if end := p.born.Add(limit); end.After(now) {
				next = earliest(next, end)
				return false
			}
			pr.bytes -= len(p.body)
			p.finish(outcome{err: ErrNoLeader})
			return true
		})
	}
	return next
}
