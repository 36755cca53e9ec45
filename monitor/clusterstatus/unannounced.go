package clusterstatus

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// pollUnannouncedFor is how long a process without an announcement is still polled after its last
// response.
const pollUnannouncedFor = time.Minute

// recentProcesses remembers the processes that have responded lately. An announcement also
// disappears when its key is deleted or cannot be renewed, so a process counts as running for as
// long as it responds. It is safe for concurrent use.
type recentProcesses struct {
	mu     sync.Mutex
	byName map[string]recentProcess
}

type recentProcess struct {
	announcement Announcement
	started      time.Time // distinguishes the process from a later process at the same address
	responded    time.Time
}

// withUnannounced returns the announced processes followed by the recent ones that are no longer
// announced. announced must be sorted by name.
func (r *recentProcesses) withUnannounced(now time.Time, announced []Announcement) []Announcement {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := slices.Clip(announced)
	for name, p := range r.byName {
		_, found := slices.BinarySearchFunc(announced, name, func(a Announcement, name string) int { return strings.Compare(a.Name, name) })
		switch {
		case now.Sub(p.responded) > pollUnannouncedFor:
			delete(r.byName, name)
		case !found:
			all = append(all, p.announcement)
		}
	}
	return all
}

// record notes the response of a process; status is nil if there was none. It reports whether the
// process belongs in the state of the cluster.
func (r *recentProcesses) record(now time.Time, a Announcement, announced bool, status *ProcessStatus) bool {
	if status == nil {
		return announced
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// Without an announcement, only the very process that responded before counts, not another one
	// that has taken its address.
	if !announced && (status.Name != a.Name || !status.Started.Equal(r.byName[a.Name].started)) {
		delete(r.byName, a.Name)
		return false
	}
	if r.byName == nil {
		r.byName = map[string]recentProcess{}
	}
	r.byName[a.Name] = recentProcess{announcement: a, started: status.Started, responded: now}
	return true
}
