package replica

import (
	"slices"
	"sync"
	"time"
)

// Every write waits for the disk of the leader, but only for the faster half of the followers. So a leader
// with a slow disk hands its leadership over.
const (
	slowSync     = 100 * time.Millisecond // a disk whose usual sync takes this long is slow ...
	slowPatience = time.Second            // ... once further syncs have taken this long together
	// fasterFactor is how much faster other disks have to be. A busy machine makes syncs seem slow on
	// all its nodes, and not on all alike.
	fasterFactor = 10
)

// syncWindow holds the durations of the last durable writes. It is safe for concurrent use.
type syncWindow struct {
	mu      sync.Mutex
	last    [5]time.Duration // the newest first
	median  time.Duration
	slowFor time.Duration // spent in syncs since the median has been slowSync or more
}

func (w *syncWindow) observe(took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.median >= slowSync {
		w.slowFor += took
	}
	copy(w.last[1:], w.last[:])
	w.last[0] = max(took, 1) // 0 is a place without one
	sorted := w.last
	slices.Sort(sorted[:])
	if w.median = sorted[len(sorted)/2]; w.median < slowSync {
		w.slowFor = 0
	}
}

// usual returns how long a sync takes now, 0 if there were too few, and whether the disk counts as slow.
func (w *syncWindow) usual() (took time.Duration, slow bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.median, w.slowFor >= slowPatience
}

// fasterVoter returns a voter that may lead, if a majority have far faster disks than one whose syncs take own.
func (r *Replica) fasterVoter(own time.Duration) (name string, ok bool) {
	faster := 0
	for _, s := range r.members.Others() {
		if state, live := r.liveVoter(s); live && !state.LowDisk && state.Sync > 0 && state.Sync <= own/fasterFactor {
			faster++
			if r.mayLead(state) {
				name = string(s.ID)
			}
		}
	}
	return name, name != "" && faster > r.voters()/2
}
