package replica

import (
	"slices"
	"sync"
	"time"
)

// Every write waits for the leader's disk, but only for the faster half of the followers. A leader
// with a slow disk therefore transfers its leadership.
const (
	slowSync     = 100 * time.Millisecond // a disk is slow if its median sync takes this long
	slowPatience = time.Second            // and further syncs have taken this long in total
	// fasterFactor is how much faster the other disks have to be. The margin is large because a
	// busy machine makes syncs seem slow on all its nodes, and by different amounts.
	fasterFactor = 10
)

// syncWindow holds the durations of the last durable writes. It is safe for concurrent use.
type syncWindow struct {
	mu      sync.Mutex
	last    [5]time.Duration // the newest first
	median  time.Duration
	slowFor time.Duration // total time in syncs since the median has reached slowSync
}

// observe adds the duration of a durable write.
func (w *syncWindow) observe(took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.median >= slowSync {
		w.slowFor += took
	}
	copy(w.last[1:], w.last[:])
	w.last[0] = max(took, 1) // 0 marks an unused slot
	sorted := w.last
	slices.Sort(sorted[:])
	w.median = sorted[len(sorted)/2]
	if w.median < slowSync {
		w.slowFor = 0
	}
}

// typical returns the median duration of the last syncs, which is 0 if there were too few, and
// whether the disk counts as slow.
func (w *syncWindow) typical() (took time.Duration, slow bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.median, w.slowFor >= slowPatience
}

// fasterVoter returns a voter that is fit to be the leader, provided that a majority of the voters
// sync much faster than own.
func (r *Replica) fasterVoter(own time.Duration) (name string, ok bool) {
	faster := 0
	for _, s := range r.members.Others() {
		state, live := r.liveVoter(s)
		muchFaster := state.Sync > 0 && state.Sync <= own/fasterFactor // Sync is its median, or 0 if unknown
		if live && !state.LowDisk && muchFaster {
			faster++
			if r.isFitToLead(state) {
				name = string(s.ID)
			}
		}
	}
	return name, name != "" && faster > r.voterCount()/2
}
