package proposer

import (
	"slices"
	"time"
)

// There are two timeouts. The shorter Config.RouteWait applies while a proposal waits for a leader.
// The longer Config.ResponseWait applies once a leader is working on it. A proposal holds the
// commands of one call. It waits first in pr.writes or pr.reads, and then in one of pr.frames, the
// lists of proposals that are sent together.

// failOverdue fails the proposals that have waited too long for a leader or for the leader's
// response. It returns the time of the next timeout, or zero if nothing is waiting.
func (pr *Proposer) failOverdue(now time.Time) time.Time {
	readTimeout := pr.cfg.RouteWait
	if pr.readWindow.inFlight(pr.frames) > 0 { // there is a leader, which is busy with earlier reads
		readTimeout = pr.cfg.ResponseWait
	}
	next := pr.failOverdueFrames(now, readTimeout)
	return earliest(next, pr.failOverdueQueued(now, pr.cfg.RouteWait, readTimeout))
}

// failOverdueWhileApplying replaces failOverdue while this node, as the leader, waits for Raft to
// apply an entry. Because there is a leader, all proposals get the longer timeout.
func (pr *Proposer) failOverdueWhileApplying(now time.Time) {
	pr.noteScriptProgress(now)
	for _, f := range pr.frames {
		if !f.finished() && now.Sub(pr.timeoutStart(f)) >= pr.cfg.ResponseWait {
			f.maybeApplied = true // the frame may be part of the entry
			f.fail(ErrNoLeader)
			f.proposals = nil // a late response is ignored
		}
	}
	pr.failOverdueQueued(now, pr.cfg.ResponseWait, pr.cfg.ResponseWait)
}

// noteScriptProgress records whether this node has run a long script since the last call.
func (pr *Proposer) noteScriptProgress(now time.Time) {
	if progress := pr.cfg.Engine.ScriptProgress(); progress != pr.scriptProgress {
		pr.scriptProgress, pr.scriptSeen = progress, now
	}
}

// timeoutStart returns the time from which the timeout of a sent frame counts. Time spent in a long
// script does not count, because the script may be part of the frame and its client should get the
// result.
func (pr *Proposer) timeoutStart(f *frame) time.Time {
	if pr.scriptSeen.After(f.created) {
		return pr.scriptSeen
	}
	return f.created
}

// failOverdueFrames fails the frames that have timed out. readTimeout applies to frames of reads
// that have not been sent yet.
func (pr *Proposer) failOverdueFrames(now time.Time, readTimeout time.Duration) time.Time {
	var next time.Time
	var unanswered [2]bool // indexed by connIndex
	pr.noteScriptProgress(now)
	for _, f := range pr.frames {
		since, limit := f.created, pr.cfg.RouteWait
		switch {
		case f.inFlight:
			since, limit = pr.timeoutStart(f), pr.cfg.ResponseWait
		case f.read:
			limit = readTimeout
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
		if unanswered[i] { // the peer may be gone without having closed the connection
			pr.disconnect(&pr.conns[i], "")
		}
	}
	pr.frames = slices.DeleteFunc(pr.frames, (*frame).finished)
	return next
}

// failOverdueQueued fails the proposals that have timed out while still in a queue.
func (pr *Proposer) failOverdueQueued(now time.Time, writeTimeout, readTimeout time.Duration) time.Time {
	var next time.Time
	pr.mu.Lock()
	defer pr.mu.Unlock()
	for q, limit := range map[*[]*proposal]time.Duration{&pr.writes: writeTimeout, &pr.reads: readTimeout} {
		*q = slices.DeleteFunc(*q, func(p *proposal) bool {
			if end := p.created.Add(limit); end.After(now) {
				next = earliest(next, end)
				return false
			}
			pr.queuedBytes -= len(p.body)
			p.finish(outcome{err: ErrNoLeader})
			return true
		})
	}
	return next
}
