package history

import (
	"encoding/binary"
	"fmt"
	"slices"
)

const secondsPerMinute = 60

// These are the kinds of frames in the write-ahead log, apart from kindBlock, which holds the values
// of the series.
const (
	kindEvent byte = 2 // an event: ID as a uvarint, then its text
	kindState byte = 3 // state of which only the newest value counts: a tag, then the value
)

// WriteMinute writes the minutes that have ended by unix second now, and archives the hours that
// have ended. Run calls it every minute.
//
// It writes nothing if the history has no directory (archive is nil) or if the disk is nearly full
// (paused).
func (h *History) WriteMinute(now int64) {
	if h.archive == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.drainQueue()
	// syncBudget is the number of fsyncs that are allowed now. It grows by one each minute, but
	// never beyond one. Archiving makes it negative, and it then takes some minutes to recover.
	h.syncBudget = min(h.syncBudget+1, 1)
	currentMinute := now - now%secondsPerMinute
	// nextMinute is the start of the first minute that has not been written. Reset it if it is
	// unset or more than an hour old (to the previous minute), or if the clock has jumped back (to
	// the current minute).
	if h.nextMinute == 0 || h.nextMinute > currentMinute || h.nextMinute < currentMinute-secondsPerHour {
		h.nextMinute = max(h.nextMinute, currentMinute-secondsPerMinute)
		h.nextMinute = min(h.nextMinute, currentMinute)
	}
	h.checkSpace()
	if h.paused.Load() {
		h.nextMinute = currentMinute // these minutes stay in memory only
		return
	}
	for ; h.nextMinute < currentMinute; h.nextMinute += secondsPerMinute {
		if err := h.writeBlock(h.nextMinute, secondsPerMinute); err != nil {
			h.reportFailure(err)
			return
		}
		if after := h.nextMinute + secondsPerMinute; after%secondsPerHour == 0 {
			h.unarchivedHours = append(h.unarchivedHours, after-secondsPerHour)
		}
	}
	if err := h.syncWAL(); err != nil {
		h.reportFailure(err)
		return
	}
	// Move the completed hours from the log to the archive.
	if err := h.compact(now); err != nil {
		h.reportFailure(err)
		return
	}
	h.reportSuccess()
}

// writeBlock copies the values of all series for some seconds from memory to the log, as one frame.
// Series that have only gaps are left out.
func (h *History) writeBlock(start int64, seconds int) error {
	b := block{start: start, seconds: seconds}
	for _, name := range h.Ring.Names() {
		v := h.Ring.AppendValues(nil, name, start, start+int64(seconds)-1)
		if slices.ContainsFunc(v, func(f float32) bool { return !isGap(f) }) {
			b.names, b.values = append(b.names, name), append(b.values, v)
		}
	}
	if len(b.names) == 0 {
		return nil
	}
	h.copyStateToNewFile(start)
	if err := h.wal.appendBlock(&b); err != nil {
		return err
	}
	h.stats.frames.Add(1)
	return nil
}

// syncWAL syncs the log if the budget allows. Archiving an hour takes several fsyncs, so the log is
// not synced during the following few minutes.
func (h *History) syncWAL() error {
	if h.syncBudget < 1 {
		return nil
	}
	h.syncBudget--
	h.stats.syncs.Add(1)
	return h.wal.sync()
}

// RewriteSeconds writes the seconds from..to to disk again. Call it after Ring.Fill has filled gaps
// in those seconds.
func (h *History) RewriteSeconds(from, to int64) {
	if h.archive == nil || h.paused.Load() {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for t := from - from%secondsPerMinute; t <= min(to, h.nextMinute-1); t += secondsPerMinute {
		if err := h.writeBlock(t, secondsPerMinute); err != nil {
			h.reportFailure(err)
			return
		}
		// A completed hour has changed, so it must be archived again.
		if hour := t - t%secondsPerHour; hour+secondsPerHour <= h.nextMinute && !slices.Contains(h.unarchivedHours, hour) {
			h.unarchivedHours = append(h.unarchivedHours, hour)
		}
	}
}

// frame is a log frame that is queued for writing.
type frame struct {
	at      int64 // unix second; it selects the log file
	kind    byte
	payload []byte
	event   event // the payload before encoding, if kind is kindEvent
}

// AddEvent stores an event that happened at unix second now. IDs must increase. AddEvent does not
// wait for the disk. The event survives a crash of the process a moment later, and a power failure
// after the next sync of the log.
func (h *History) AddEvent(now int64, id uint64, text []byte) {
	h.enqueue(frame{
		at: now, kind: kindEvent, payload: append(binary.AppendUvarint(nil, id), text...),
		event: event{id: id, text: slices.Clone(text)},
	})
}

// SaveState stores a value, such as the raised alerts, under a tag, and replaces the previous
// value. It does not wait for the disk.
func (h *History) SaveState(now int64, tag byte, value []byte) {
	h.queue.Lock()
	h.queue.state[tag] = slices.Clone(value)
	h.queue.Unlock()
	h.enqueue(frame{at: now, kind: kindState, payload: append([]byte{tag}, value...)})
}

// State returns the value that SaveState last stored under a tag, even if that was before a
// restart. It returns nil if there is none.
func (h *History) State(tag byte) []byte {
	h.queue.Lock()
	defer h.queue.Unlock()
	return h.queue.state[tag]
}

// maxQueue bounds the frames that wait for a slow disk.
const maxQueue = 10_000

func (h *History) enqueue(f frame) {
	if h.archive == nil {
		return
	}
	h.queue.Lock()
	if len(h.queue.frames) < maxQueue {
		h.queue.frames = append(h.queue.frames, f)
	}
	h.queue.Unlock()
	select {
	case h.queue.signal <- struct{}{}:
	default:
	}
}

// flushQueue writes the waiting frames.
func (h *History) flushQueue() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.drainQueue()
}

// drainQueue is flushQueue for callers that hold mu.
func (h *History) drainQueue() {
	h.queue.Lock()
	frames := h.queue.frames
	h.queue.frames = nil
	h.queue.Unlock()
	for _, f := range frames {
		if f.kind == kindEvent {
			h.unarchivedEvents = append(h.unarchivedEvents, f.event)
		}
		h.copyStateToNewFile(f.at)
		h.writeFrame(f)
	}
}

func (h *History) writeFrame(f frame) {
	if h.paused.Load() {
		return
	}
	if err := h.wal.append(f.at, f.kind, f.payload); err != nil {
		h.reportFailure(err)
		return
	}
	h.stats.frames.Add(1)
}

// copyStateToNewFile copies the saved state into a new log file, as older files are deleted once
// they are archived.
func (h *History) copyStateToNewFile(now int64) {
	if h.wal.hasFileFor(now) {
		return
	}
	h.queue.Lock()
	defer h.queue.Unlock()
	for tag, value := range h.queue.state {
		h.writeFrame(frame{at: now, kind: kindState, payload: append([]byte{tag}, value...)})
	}
}

// flushMinute writes the incomplete current minute during a clean shutdown.
func (h *History) flushMinute(now int64) {
	h.WriteMinute(now)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.drainQueue()
	if h.paused.Load() {
		return
	}
	if err := h.writeBlock(now-now%secondsPerMinute, int(now%secondsPerMinute)+1); err != nil {
		h.reportFailure(err)
	}
	if err := h.wal.sync(); err != nil {
		h.reportFailure(err)
	}
}

// The history leaves a twentieth of the disk free, within these bounds.
const (
	minReserve = 64 << 20
	maxReserve = 2 << 30
)

// checkSpace pauses writing while the disk is nearly full. To avoid flapping, writing resumes only
// when the free space is a quarter larger than the reserve.
func (h *History) checkSpace() {
	free, size, err := h.cfg.measureDisk(h.cfg.Dir)
	if err != nil {
		return // then writing will fail, too
	}
	reserve := min(max(size/20, minReserve), maxReserve)
	if h.paused.Load() {
		reserve += reserve / 4
	}
	full := free < reserve
	if full {
		h.reportFailure(fmt.Errorf("the disk of %s has %d MiB left, but the history keeps %d MiB free", h.cfg.Dir, free>>20, reserve>>20))
	}
	h.paused.Store(full)
}
