package history

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"
)

// Config configures a History.
type Config struct {
	// Dir is the directory of the history on disk. It is created if it is missing, and only one
	// process may use it. If Dir is empty, the history is kept only in memory.
	Dir string
	// Span is how long values are kept in memory at a resolution of one second. The default is an
	// hour. The ring buffer is a few minutes longer, because an hour can be archived only after it
	// has ended.
	Span time.Duration
	// Keep is how long one-minute points are kept on disk. The default is 30 days.
	Keep time.Duration
	// Limit is the maximum size of all files in bytes. The oldest files are deleted early to stay
	// below it. The default is 1 GiB.
	Limit int64
	// Logger receives disk errors. If it is nil, they are discarded.
	Logger *slog.Logger

	// measureDisk returns the available and the total bytes of the disk that holds dir. Tests
	// replace it.
	measureDisk func(dir string) (free, size int64, err error)
}

const (
	defaultKeep  = 30 * 24 * time.Hour
	defaultLimit = 1 << 30
	// ringSlack is how much longer than Span the ring is.
	ringSlack = 10 * time.Minute
)

// History stores time series in memory and on disk. Create it with Open. It is safe for concurrent
// use, but Run may be called only once.
type History struct {
	*Ring
	cfg     Config
	archive *archive // nil without a directory
	lock    *os.File // keeps other processes out of the directory

	mu               sync.Mutex // guards the files and the fields below; held during disk I/O
	wal              *wal
	unarchivedEvents []event
	unarchivedHours  []int64 // the start times of completed hours that are not archived yet
	nextMinute       int64   // start of the minute to write next
	syncBudget       int     // the fsyncs that are allowed now; grows by one each minute
	caughtUp         bool    // the hours from before the restart have been archived

	// queue holds the events and saved state that Run has yet to write to the log, so that their
	// callers do not wait for the disk. Lock order: mu before queue.
	queue struct {
		sync.Mutex
		frames []frame
		state  map[byte][]byte // the latest value that SaveState has stored under each tag
		signal chan struct{}   // wakes Run when there are new frames
	}

	paused  atomic.Bool // writing is paused because the disk is nearly full
	stats   counters
	problem atomic.Pointer[string] // the last disk error; nil once writing succeeds again
}

// counters holds the numbers that Stats reports.
type counters struct {
	syncs, frames, archivedHours, failures atomic.Uint64
	bytes                                  atomic.Int64
}

// Stats describes the history on disk.
type Stats struct {
	Bytes    int64  `json:"bytes"`    // size of all files, updated each hour
	Syncs    uint64 `json:"syncs"`    // fsyncs since the start
	Frames   uint64 `json:"frames"`   // frames written to the log
	Seals    uint64 `json:"seals"`    // hours archived
	Failures uint64 `json:"failures"` // failed writes
	Problem  string `json:"problem,omitempty"`
}

// ErrInUse is returned if another process uses the directory.
var ErrInUse = errors.New("another process uses this directory")

// Open opens the history and loads the last hour from disk. The error wraps ErrInUse, or
// says why the directory cannot be used.
func Open(cfg Config, now time.Time) (*History, error) {
	if cfg.Span <= 0 {
		cfg.Span = time.Hour
	}
	if cfg.Keep <= 0 {
		cfg.Keep = defaultKeep
	}
	if cfg.Limit <= 0 {
		cfg.Limit = defaultLimit
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.measureDisk == nil {
		cfg.measureDisk = diskSpace
	}
	h := &History{Ring: NewRing(int((cfg.Span + ringSlack) / time.Second)), cfg: cfg, syncBudget: 1}
	h.queue.state, h.queue.signal = map[byte][]byte{}, make(chan struct{}, 1)
	// Record an empty second. That gives the ring a current time, so that earlier values can be loaded.
	h.Ring.Begin(now.Unix()).Close()
	if cfg.Dir == "" {
		return h, nil
	}
	if err := os.MkdirAll(cfg.Dir, 0o750); err != nil {
		return nil, fmt.Errorf("create the directory of the history: %w", err)
	}
	lock, err := os.OpenFile(filepath.Join(cfg.Dir, "lock"), os.O_RDWR|os.O_CREATE, 0o640)
	if err != nil {
		return nil, fmt.Errorf("open the history in %s: %w", cfg.Dir, err)
	}
	if err := lockFile(lock); err != nil {
		return nil, errors.Join(fmt.Errorf("open the history in %s: %w", cfg.Dir, err), lock.Close())
	}
	h.lock, h.wal, h.archive = lock, openWAL(cfg.Dir), openArchive(cfg.Dir)
	h.checkSpace()
	if err := h.restore(now.Unix()); err != nil {
		return nil, errors.Join(err, h.Close())
	}
	return h, nil
}

// Stats describes the history on disk. It is zero without a directory.
func (h *History) Stats() Stats {
	s := Stats{
		Bytes: h.stats.bytes.Load(), Syncs: h.stats.syncs.Load(), Frames: h.stats.frames.Load(),
		Seals: h.stats.archivedHours.Load(), Failures: h.stats.failures.Load(),
	}
	if p := h.problem.Load(); p != nil {
		s.Problem = *p
	}
	return s
}

// OnDisk reports whether the history is written to disk.
func (h *History) OnDisk() bool { return h.archive != nil }

// Run writes the history to disk until ctx is canceled. It then writes the incomplete current
// minute.
func (h *History) Run(ctx context.Context) error {
	if h.archive == nil {
		<-ctx.Done()
		return nil
	}
	h.WriteMinute(time.Now().Unix())
	timer := time.NewTimer(time.Until(nextWrite(time.Now())))
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			h.flushMinute(time.Now().Unix())
			return nil
		case <-h.queue.signal:
			h.flushQueue()
		case <-timer.C:
			h.WriteMinute(time.Now().Unix())
			timer.Reset(time.Until(nextWrite(time.Now())))
		}
	}
}

// writeDelay is how long after its end a minute is written, because cluster values arrive late.
const writeDelay = 3 * time.Second

// nextWrite returns the first time after now that is writeDelay past a full minute.
func nextWrite(now time.Time) time.Time {
	return now.Add(-writeDelay).Truncate(time.Minute).Add(time.Minute + writeDelay)
}

// Close releases the directory. Data that Run has not written yet is not saved.
func (h *History) Close() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lock == nil {
		return nil
	}
	err := errors.Join(h.wal.close(), h.lock.Close())
	h.lock = nil
	return err
}

// reportFailure counts a disk error, and logs it unless it is the same as the previous error.
func (h *History) reportFailure(err error) {
	h.stats.failures.Add(1)
	text := err.Error()
	if old := h.problem.Swap(&text); old == nil || *old != text {
		h.cfg.Logger.Warn("could not write the history to disk", "component", "monitor", "err", err)
	}
}

func (h *History) reportSuccess() {
	if h.problem.Swap(nil) != nil {
		h.cfg.Logger.Info("writing the history to disk again", "component", "monitor")
	}
}
