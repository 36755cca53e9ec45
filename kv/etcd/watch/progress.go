package watch

import "time"

// AllWatches is the ID of a progress notification that applies to all watches of a stream.
const AllWatches = -1

// ProgressInterval is how often a watch with Options.ProgressNotify that has no events reports its
// revision.
const ProgressInterval = 10 * time.Minute

// progress is the state of the progress notifications of a stream.
//
// A client resumes its watches after the revision of a notification. So a notification for the
// whole stream needs a revision up to which every watch has reported everything, and beyond which
// no watch has reported anything. Waiting for an empty queue would take forever under constant
// writes. Instead the stream fixes a barrier at the dispatched revision, lets each watch read up to
// the barrier, holds back the watches that have later events, and sends the notification when the
// queue is empty.
type progress struct {
	// requested is set from a call of RequestProgress until a barrier is fixed for it.
	requested bool
	// minRevision is the lowest revision that a notification for the stream may have.
	minRevision int64
	// barrier is the revision of the requested notification, or 0 if that has not been fixed.
	barrier int64
	// held holds the watches that have reached the barrier and may have later events.
	held queue
	// future holds the watches whose start may still be in the future.
	future map[*watcher]struct{}

	// periodic holds the watches with Options.ProgressNotify. timer runs only if there are any.
	periodic map[*watcher]struct{}
	timer    *time.Timer
	// intervalEnded is set by the timer. Only the reader restarts the timer.
	intervalEnded bool
	// due holds the watches that had no events in the last interval and have not yet said so.
	due []*watcher
}

// RequestProgress asks for a batch with the ID AllWatches and a revision of at least minRevision.
// That batch follows all events up to its revision and precedes all later events. One batch may
// satisfy several requests. As in etcd, the request is ignored if the stream has no watch, or has a
// watch that starts in the future.
func (s *Stream) RequestProgress(minRevision int64) {
	h, p := s.hub, &s.progress
	current := max(minRevision, h.source.Current().Revision())

	h.mu.Lock()
	defer h.mu.Unlock()
	if len(s.watchers) == 0 {
		return
	}
	for w := range p.future {
		if w.Start-1 > current {
			return
		}
		p.raiseMinRevision(w.Start - 1)
		delete(p.future, w)
	}
	p.raiseMinRevision(minRevision)
	p.requested = true
	s.wake()
}

func (p *progress) raiseMinRevision(revision int64) { p.minRevision = max(p.minRevision, revision) }

// hasWork reports whether the reader must call nextProgress again without being woken.
func (p *progress) hasWork() bool {
	return p.barrier != 0 || p.intervalEnded
}

// trackProgress registers a new watch. current is the revision of the node.
func (s *Stream) trackProgress(w *watcher, current int64) {
	p := &s.progress
	if p.barrier != 0 && w.Start-1 > p.barrier {
		// A notification at the barrier would move the client's position for this watch back.
		s.liftBarrier()
		p.requested = true
	}
	if w.Start-1 > current {
		if p.future == nil {
			p.future = map[*watcher]struct{}{}
		}
		p.future[w] = struct{}{}
		if p.requested {
			// The request may still be valid if the node is about to reach the start.
			p.requested = w.Start-1 <= p.minRevision
		}
	} else {
		p.raiseMinRevision(w.Start - 1)
	}

	if w.ProgressNotify {
		if len(p.periodic) == 0 {
			p.periodic = map[*watcher]struct{}{}
			p.timer = time.AfterFunc(ProgressInterval, s.endInterval)
		}
		p.periodic[w] = struct{}{}
	}
}

// untrackProgress forgets a watch that has ended.
func (s *Stream) untrackProgress(w *watcher) {
	p := &s.progress
	delete(p.future, w)
	if w.ProgressNotify {
		delete(p.periodic, w)
		if len(p.periodic) == 0 {
			p.timer.Stop()
		}
	}
	if len(s.watchers) == 0 {
		p.requested = false
		s.liftBarrier()
		delete(s.hub.waiting, s)
	}
}

func (s *Stream) endInterval() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.progress.intervalEnded = true
	s.wake()
}

// nextProgress returns a progress notification if one is due, and fixes the barrier for a request.
func (s *Stream) nextProgress() (Batch, bool) {
	h, p := s.hub, &s.progress
	if p.barrier > h.revision {
		// The view has gone back, so the watches cannot reach the barrier.
		s.liftBarrier()
		p.requested = true
	}
	if p.barrier == 0 {
		if batch, ok := s.nextPeriodicProgress(); ok {
			return batch, true
		}
		if !p.requested {
			return Batch{}, false
		}
		if h.revision < p.minRevision {
			h.waiting[s] = struct{}{}
			return Batch{}, false
		}
		p.requested = false
		p.barrier = h.revision
	}
	if s.pending.first != nil {
		return Batch{}, false
	}
	batch := Batch{ID: AllWatches, Revision: p.barrier}
	p.raiseMinRevision(p.barrier)
	s.liftBarrier()
	return batch, true
}

// holdBack takes a watch out of the queue until the barrier is lifted. The caller reads its events
// up to the barrier.
func (s *Stream) holdBack(w *watcher) {
	w.cursor = max(w.cursor, s.progress.barrier+1)
	w.dequeue()
	s.progress.held.push(w)
}

func (s *Stream) liftBarrier() {
	p := &s.progress
	p.barrier = 0
	for p.held.first != nil {
		w := p.held.first
		w.dequeue()
		s.pending.push(w)
	}
	s.wake()
}

// nextPeriodicProgress returns the notification of a watch that has been quiet for an interval.
func (s *Stream) nextPeriodicProgress() (Batch, bool) {
	h, p := s.hub, &s.progress
	if p.intervalEnded {
		p.intervalEnded = false
		p.due = nil
		for w := range p.periodic {
			if !w.sentEvents {
				p.due = append(p.due, w)
			}
			w.sentEvents = false
		}
		if len(p.periodic) > 0 {
			p.timer.Reset(ProgressInterval)
		}
	}
	for len(p.due) > 0 {
		w := p.due[0]
		p.due = p.due[1:]
		if w.state == synced && w.cursor-1 <= h.revision {
			p.raiseMinRevision(h.revision)
			s.wake() // other notifications may be due
			return Batch{ID: w.id, Revision: h.revision}, true
		}
	}
	p.due = nil
	return Batch{}, false
}
