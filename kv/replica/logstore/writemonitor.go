package logstore

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// writeMonitor measures durable writes and reports the first error.
type writeMonitor struct {
	dir    string              // the data directory
	onSync func(time.Duration) // receives the duration of each successful write
	epoch  time.Time           // in the past, so that no offset from it is 0
	once   sync.Once
	failed chan error // receives the first error

	// started holds, for each kind of write, the start of the current write as an offset from
	// epoch, or 0 if there is none. Only one goroutine at a time writes each kind.
	started [3]atomic.Int64
}

// The kinds of durable writes.
const (
	logWrite    = iota // log entries
	stableWrite        // Raft's term or vote
	factWrite          // a fact: a small named value that pingd keeps in the data directory
)

func newWriteMonitor(dir string) *writeMonitor {
	return &writeMonitor{dir: dir, epoch: time.Now().Add(-time.Second), failed: make(chan error, 1), onSync: func(time.Duration) {}}
}

// track calls write, measures it and reports its error. operation describes the write in that
// error.
func (w *writeMonitor) track(operation string, kind int, write func() error) error {
	began := time.Since(w.epoch)
	w.started[kind].Store(int64(began))
	err := write()
	w.started[kind].Store(0)
	if err != nil {
		err = explainWriteError(w.dir, fmt.Errorf("%s: %w", operation, err))
		w.fail(err)
		return err
	}
	w.onSync(time.Since(w.epoch) - began)
	return nil
}

// fail reports err if it is the first error.
func (w *writeMonitor) fail(err error) { w.once.Do(func() { w.failed <- err }) }

// currentDuration returns how long the oldest write in progress has taken so far.
func (w *writeMonitor) currentDuration() time.Duration {
	longest := time.Duration(0)
	for i := range w.started {
		if since := w.started[i].Load(); since != 0 {
			longest = max(longest, time.Since(w.epoch)-time.Duration(since))
		}
	}
	return longest
}
