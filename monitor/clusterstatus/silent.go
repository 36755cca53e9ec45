package clusterstatus

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"
)

// silentWait is how long a poll waits for a process whose last request timed out. A process that
// has recovered usually responds within that time, and so appears in the same poll.
const silentWait = 50 * time.Millisecond

// silentProcesses tracks the processes that do not respond at all, so that a machine that has lost
// power does not delay every poll by requestTimeout. After one timeout, the requests to a process
// run in the background until one of them gets a response. It is safe for concurrent use.
type silentProcesses struct {
	background context.Context    // for requests that outlive their poll
	stop       context.CancelFunc // cancels background

	mu      sync.Mutex
	timeout map[string]error // the timeout error of the last request, by admin address
}

func newSilentProcesses() *silentProcesses {
	s := &silentProcesses{timeout: map[string]error{}}
	s.background, s.stop = context.WithCancel(context.Background())
	return s
}

// fetch calls request with requestTimeout. If the last request to admin timed out, fetch waits only
// for silentWait, and then returns the earlier error.
func (s *silentProcesses) fetch(ctx context.Context, admin string, request func(context.Context, string) (*ProcessStatus, error)) (*ProcessStatus, error) {
	type result struct {
		status *ProcessStatus
		err    error
	}
	send := func(parent context.Context) result {
		ctx, cancel := context.WithTimeout(parent, requestTimeout)
		defer cancel()
		status, err := request(ctx, admin)
		if parent.Err() == nil {
			s.record(admin, err)
		}
		return result{status, err}
	}
	lastErr := s.lastTimeout(admin)
	if lastErr == nil {
		r := send(ctx)
		return r.status, r.err
	}
	results := make(chan result, 1)
	go func() { results <- send(s.background) }()
	select {
	case r := <-results:
		return r.status, r.err
	case <-time.After(silentWait):
		return nil, lastErr
	}
}

// lastTimeout returns the error of the last request to admin if that request timed out, and
// otherwise nil.
func (s *silentProcesses) lastTimeout(admin string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.timeout[admin]
}

// record remembers err if it is a timeout. Any other result shows that the process is no longer
// silent.
func (s *silentProcesses) record(admin string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !errors.Is(err, context.DeadlineExceeded) {
		delete(s.timeout, admin)
		return
	}
	s.timeout[admin] = err
}

// keepOnly forgets the processes that are not among nodes.
func (s *silentProcesses) keepOnly(nodes []Announcement) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.timeout, func(admin string, _ error) bool {
		return !slices.ContainsFunc(nodes, func(n Announcement) bool { return n.Admin == admin })
	})
}
