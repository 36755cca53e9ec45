package replica

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/fsm"
	"pingd/kv/replica/membership"
)

const (
	// stuckAfter is how long one entry may take before the node counts as stuck. A script
	// that uses its entire budget takes a few seconds.
	stuckAfter = 10 * time.Second
	// stuckLogInterval is the time between log lines about the same entry.
	stuckLogInterval = time.Minute
	// applySampleInterval is the time between two samples of the entry that is being applied.
	applySampleInterval = time.Second
)

// StuckEntry is a log entry that the node has been applying for stuckAfter or longer.
type StuckEntry struct {
	Index   uint64  `json:"index"`
	Seconds float64 `json:"seconds"`
	// Waiting is set if the entry has not started because a read keeps the data locked.
	Waiting bool `json:"waiting_for_read,omitempty"`
}

// Error describes the entry without its commands, because /readyz needs no login.
func (s *StuckEntry) Error() string {
	if s.Waiting {
		return fmt.Sprintf("stuck for %.0fs in log entry %d, which waits for a read to finish", s.Seconds, s.Index)
	}
	return fmt.Sprintf("stuck for %.0fs in log entry %d", s.Seconds, s.Index)
}

// applyWatch wraps a state machine. It records each entry in a marker file, and notices an
// entry that takes too long. Apply reads no clock: run samples the current entry instead.
type applyWatch struct {
	fsm.StateMachine
	marker *applyMarker
	// suspect is the index of an entry that is likely to crash or hang the node again, or 0.
	suspect uint64
	// waitsForRead reports whether the current entry is waiting for the engine's lock.
	waitsForRead func() bool
	// onStuck is called when an entry becomes stuck, and then every stuckLogInterval.
	onStuck func(*raft.Log, StuckEntry)
	// onResumed is called when an entry that was stuck has been applied.
	onResumed func(StuckEntry)

	current atomic.Pointer[raft.Log]   // nil between entries
	stuck   atomic.Pointer[StuckEntry] // nil unless the last sample found the node stuck
}

// Apply applies one entry. crashedInApply looks for its name in stack traces.
func (w *applyWatch) Apply(l *raft.Log) any {
	w.marker.begin(l.Index, l.Term)
	w.current.Store(l)
	result := w.StateMachine.Apply(l)
	w.current.Store(nil)
	w.marker.end(l.Index)
	return result
}

// stuckEntry returns the entry in which the state machine is stuck, or nil.
func (w *applyWatch) stuckEntry() *StuckEntry {
	stuck, current := w.stuck.Load(), w.current.Load()
	if stuck == nil || current == nil || current.Index != stuck.Index {
		return nil
	}
	return stuck
}

// run samples the current entry until ctx ends, and then closes the marker. It counts
// samples instead of reading a clock, so the time in which the process or its machine was
// paused is not blamed on the entry.
func (w *applyWatch) run(ctx context.Context) {
	defer w.marker.close()
	var entry *raft.Log
	var elapsed, running time.Duration // running excludes the wait for the engine's lock
	for membership.Tick(ctx, applySampleInterval) {
		if current := w.current.Load(); current == nil || current != entry {
			entry, elapsed, running = current, 0, 0
			if was := w.stuck.Swap(nil); was != nil {
				w.onResumed(*was)
			}
			continue
		}
		elapsed += applySampleInterval
		waiting := w.waitsForRead()
		if !waiting {
			running += applySampleInterval
			w.marker.setDuration(running)
		}
		if elapsed < stuckAfter {
			continue
		}
		stuck := StuckEntry{Index: entry.Index, Seconds: elapsed.Seconds(), Waiting: waiting}
		w.stuck.Store(&stuck)
		if (elapsed-stuckAfter)%stuckLogInterval == 0 {
			w.onStuck(entry, stuck)
		}
	}
}

// watchApply logs the entry in which the last process exited, if there is one, and returns m
// wrapped in a running applyWatch. Call it before Raft starts to apply entries.
func (r *Replica) watchApply(m fsm.StateMachine) *applyWatch {
	path := filepath.Join(r.cfg.Dir, NodeMarkerFile)
	var earlier Interruption
	var likely uint64
	if suspect := findSuspect(r.store, path); suspect != nil {
		earlier = suspect.Interruption
		if suspect.Likely() {
			likely = suspect.Index
		}
		r.logSuspect(suspect)
	}
	marker, err := openApplyMarker(path, earlier)
	// A storage other than the default, such as the simulation's, has no directory.
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.log.Warn("could not open the file that names the log entry after a crash", "err", err)
	}
	// From now on the node's own marker is the newer one.
	_ = os.Remove(filepath.Join(r.cfg.Dir, RecoverMarkerFile))
	w := &applyWatch{
		StateMachine: m, marker: marker, suspect: likely, waitsForRead: r.engine.WaitsForRead, onStuck: r.logStuck,
		onResumed: func(s StuckEntry) {
			r.log.Info("applied the log entry that was stuck", "index", s.Index, "seconds", s.Seconds)
		},
	}
	if !r.spawn(func() { w.run(r.ctx) }) {
		marker.close()
	}
	return w
}

// Stuck returns the log entry in which this node is stuck, or nil.
func (r *Replica) Stuck() *StuckEntry {
	if r.raftNode() == nil {
		return nil
	}
	return r.applyWatch.stuckEntry()
}

func (r *Replica) logSuspect(s *Suspect) {
	log := r.log.With(s.Entry.logAttrs()...)
	if !s.Likely() {
		log.Info("the last process ended while applying a log entry, which is normal after a kill or a power cut; applying it again")
		return
	}
	log.Error("a log entry may crash or hang this node; applying it again", "cause", s.Cause(), "hint", r.skipHint(s.Index))
}

func (r *Replica) logStuck(l *raft.Log, s StuckEntry) {
	if s.Waiting {
		r.log.Error("a read keeps the data locked, so no log entry can be applied", "index", s.Index, "seconds", s.Seconds, "hint", "restart this node")
		return
	}
	entry := summarizeEntry(l)
	r.log.With(entry.logAttrs()...).Error("stuck in a log entry", "seconds", s.Seconds, "hint", r.skipHint(s.Index))
}

// skipHint returns the advice for an entry that this node cannot apply. The command in it
// changes nothing.
func (r *Replica) skipHint(index uint64) string {
	return fmt.Sprintf("if no node gets past this entry, stop all nodes and see what dropping it would lose: pingd recover --data=%s --skip=%d",
		ShellWord(r.cfg.Dir), index)
}
