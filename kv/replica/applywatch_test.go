package replica

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/logstore"
)

// applyFunc is a state machine that only applies entries.
type applyFunc struct {
	fsm.StateMachine
	apply func(*raft.Log) any
}

func (f applyFunc) Apply(l *raft.Log) any { return f.apply(l) }

// newTestWatch returns an applyWatch that calls apply for each entry. It opens the marker file at
// path as a starting node would.
func newTestWatch(t testing.TB, path string, apply func()) *applyWatch {
	t.Helper()
	marker, err := openApplyMarker(path, readInterruption(path))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(marker.close)
	return &applyWatch{
		StateMachine: applyFunc{apply: func(*raft.Log) any { apply(); return nil }}, marker: marker,
		waitsForRead: func() bool { return false }, onStuck: func(*raft.Log, StuckEntry) {}, onResumed: func(StuckEntry) {},
	}
}

// isLikelyCause reports whether a node would blame the interrupted entry for its exit.
func isLikelyCause(i Interruption) bool { return (&Suspect{Interruption: i}).Likely() }

// An applyWatch records the entry that is being applied in a marker file, and reports an entry that
// takes longer than stuckAfter. Many slow entries in a row must not be reported. One entry of 100 s
// is logged twice: when it becomes stuck, and a minute later.
func TestApplyWatchNoticesOnlyLongEntries(t *testing.T) {
	for _, waiting := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), NodeMarkerFile)
			takes := 3 * time.Second
			w := newTestWatch(t, path, func() { time.Sleep(takes) })
			var logged, resumed atomic.Int32
			w.waitsForRead = func() bool { return waiting }
			w.onStuck = func(*raft.Log, StuckEntry) { logged.Add(1) }
			w.onResumed = func(StuckEntry) { resumed.Add(1) }
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go w.run(ctx)
			for index := range uint64(20) {
				w.Apply(&raft.Log{Index: 1 + index, Term: 2})
			}
			if logged.Load() != 0 || readInterruption(path).Index != 0 {
				t.Fatalf("after a minute of 3 s entries: %d log lines, marker %+v; want none", logged.Load(), readInterruption(path))
			}

			takes = 100 * time.Second
			go w.Apply(&raft.Log{Index: 21, Term: 2})
			time.Sleep(stuckAfter + 2*applySampleInterval)
			if s := w.stuckEntry(); s == nil || s.Index != 21 || s.Waiting != waiting {
				t.Errorf("stuck entry = %+v, want entry 21 with Waiting %t", s, waiting)
			}
			// An entry that only waits for a read is not to blame.
			if found := readInterruption(path); found.Index != 21 || isLikelyCause(found) == waiting {
				t.Errorf("waiting %t: recorded %+v", waiting, found)
			}
			time.Sleep(takes)
			if w.stuckEntry() != nil || logged.Load() != 2 || resumed.Load() != 1 || readInterruption(path).Index != 0 {
				t.Errorf("afterwards: %d log lines, resumed %d times, %+v", logged.Load(), resumed.Load(), readInterruption(path))
			}
		})
	}
}

// The marker file names the entry in which earlier processes exited. Replaying the entries before
// it must not erase that record.
func TestMarkerKeepsInterruptionUntilEntryIsApplied(t *testing.T) {
	path := filepath.Join(t.TempDir(), NodeMarkerFile)
	earlier := Interruption{Index: 7, Term: 2, Attempts: 3, Longest: time.Minute, Crashed: true}
	replaceMarker(path, earlier)
	w := newTestWatch(t, path, func() {})
	w.Apply(&raft.Log{Index: 6, Term: 2})
	if got := readInterruption(path); got != earlier {
		t.Errorf("before the entry is applied: marker = %+v, want %+v", got, earlier)
	}
	w.Apply(&raft.Log{Index: 7, Term: 2})
	if got := readInterruption(path); got.Index != 0 {
		t.Errorf("after the entry is applied: marker = %+v, want none", got)
	}
}

// A node keeps applying entries when its memory-mapped marker file fails. Truncating the file
// causes the same SIGBUS as a full or failed file system.
func TestMarkerSurvivesFault(t *testing.T) {
	path := filepath.Join(t.TempDir(), NodeMarkerFile)
	applied := 0
	w := newTestWatch(t, path, func() { applied++ })
	if err := os.Truncate(path, 0); err != nil {
		t.Fatal(err)
	}
	w.Apply(&raft.Log{Index: 1})
	w.Apply(&raft.Log{Index: 2})
	if applied != 2 {
		t.Errorf("applied %d entries, want 2", applied)
	}
}

// logBuffer collects the log of a node.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// The last process has exited while it applied an entry. The node logs the entry before it applies
// it again, and advises dropping it only if it is the likely cause, which it is from the second
// attempt on.
func TestStartNamesInterruptedEntry(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		c := newClusterOnDisk(t, 1, nil)
		nd := c.form()
		nd.mustDo("SET", "the-key", "the-value")
		entry := nd.entryWith("the-key")
		index, term := entry.Index, entry.Term
		dir := nd.config().Dir
		for attempts := 1; attempts <= 2; attempts++ {
			nd.stop()
			if suspects, err := Suspects(dir, logstore.WAL); err != nil || suspects != nil {
				t.Fatalf("after an orderly stop: %+v, %v", suspects, err)
			}
			replaceMarker(filepath.Join(dir, NodeMarkerFile), Interruption{Index: index, Term: term, Attempts: attempts})
			var log logBuffer
			logged := make(chan string, 1)
			nd.cfg = func(cfg *Config) {
				cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
				cfg.Observe = func(m fsm.StateMachine) fsm.StateMachine {
					return applyFunc{m, func(l *raft.Log) any {
						if l.Index == index {
							logged <- log.String()
						}
						return m.Apply(l)
					}}
				}
			}
			nd.start()
			logBeforeApply := <-logged
			alarming := strings.Contains(logBeforeApply, "--skip=") || strings.Contains(logBeforeApply, "level=ERROR")
			if !strings.Contains(logBeforeApply, "SET the-key <9 B>") || alarming != (attempts > 1) {
				t.Errorf("after %d attempts:\n%s", attempts, logBeforeApply)
			}
			nd.mustDo("GET", "the-key")
		}
	})
}

func BenchmarkApplyWatch(b *testing.B) {
	w := newTestWatch(b, filepath.Join(b.TempDir(), NodeMarkerFile), func() {})
	l := &raft.Log{Index: 1, Term: 1}
	for b.Loop() {
		w.Apply(l)
	}
}
