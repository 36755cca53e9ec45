package replica

import (
	"context"
	"sync/atomic"
	"time"

	"pingd/kv/replica/membership"
)

// diskSpaceConfig configures a diskSpace. All fields but room are required.
type diskSpaceConfig struct {
	reserve int64 // free bytes below which the disk counts as nearly full; negative: never
	floor   int64 // free bytes below which it counts as full
	// free returns the number of free bytes. It may block if the disk hangs.
	free func() (int64, error)
	// room returns the number of bytes that the log can take without allocating disk space. It may
	// block if the disk hangs. If it is nil, there is no such room.
	room func() int64
	// onChange is called when isLow, isFull or blocksLog changes. It must not block.
	onChange func()
}

// diskSpace watches the free space on the disk of a node's data, so that writes are
// refused before the disk is full. It is safe for concurrent use.
//
//	free  ───────────┬── reserve ──────────────┬── floor ─────────▶ 0
//	   healthy       │ low: the leader refuses │ full: the log cannot
//	                 │ writes if a majority    │ allocate another
//	                 │ has no space            │ segment
//
// A full disk blocks the log once the last segment is used up as well, and the node then falls
// behind. All states end when there is space again.
type diskSpace struct {
	cfg   diskSpaceConfig
	free  atomic.Int64
	state atomic.Int32 // a diskState; only check changes it
	room  atomic.Int64 // bytes left in the last segment; valid in state diskFull
}

// diskState says how short of space the disk is. The states are in order of severity.
type diskState int32

const (
	// diskHealthy means that at least the reserve is free.
	diskHealthy diskState = iota
	// diskLow means that less than the reserve is free. A leader refuses writes that may grow the data.
	diskLow
	// diskFull means that less than the floor is free too, so the log cannot allocate another segment.
	diskFull
)

const (
	// minRoom is the room in the last segment below which a full disk blocks the log. It is enough
	// for the largest entry that a leader with a full disk makes.
	minRoom = 3 << 20
	// electionRoom is enough for the entries that a new leader must commit before it serves reads.
	electionRoom = 128 << 10
)

// diskSpaceInterval is the time between two checks.
const diskSpaceInterval = 250 * time.Millisecond

// newDiskSpace returns a diskSpace that has checked the disk once. Its run method repeats the
// check.
func newDiskSpace(cfg diskSpaceConfig) *diskSpace {
	w := &diskSpace{cfg: cfg}
	w.free.Store(-1)
	w.check()
	return w
}

// run checks the disk periodically until ctx is done. It may block if the disk hangs.
func (w *diskSpace) run(ctx context.Context) {
	for membership.Tick(ctx, diskSpaceInterval) {
		w.check()
	}
}

// freeBytes returns the number of free bytes at the last check, or -1 if it is unknown.
func (w *diskSpace) freeBytes() int64 { return w.free.Load() }

// isLow reports whether less than the reserve is free.
func (w *diskSpace) isLow() bool { return diskState(w.state.Load()) >= diskLow }

// isFull reports whether less than the floor is free.
func (w *diskSpace) isFull() bool { return diskState(w.state.Load()) == diskFull }

// blocksLog reports whether the disk is full and the last segment of the log is used up.
func (w *diskSpace) blocksLog() bool { return w.isFull() && w.room.Load() < minRoom }

// preventsLeading reports whether the log has no room even for the first entries of a new leader.
func (w *diskSpace) preventsLeading() bool { return w.isFull() && w.room.Load() < electionRoom }

// measureRoom returns the current room in the last segment, and updates blocksLog. Admission calls
// it too, because writes can use up the room between two checks.
func (w *diskSpace) measureRoom() int64 {
	var room int64
	if w.cfg.room != nil {
		room = w.cfg.room()
	}
	w.room.Store(room)
	return room
}

// check updates the state. An error leaves it unchanged.
func (w *diskSpace) check() {
	free, err := w.cfg.free()
	if err != nil || w.cfg.reserve < 0 {
		return
	}
	w.free.Store(free)
	blocked := w.blocksLog()
	if free < w.cfg.floor || w.isFull() {
		w.measureRoom()
	}
	state := diskHealthy
	switch {
	case isBelow(free, min(w.cfg.floor, w.cfg.reserve), w.isFull()):
		state = diskFull
	case isBelow(free, w.cfg.reserve, w.isLow()):
		state = diskLow
	}
	previous := diskState(w.state.Swap(int32(state)))
	if state != previous || blocked != w.blocksLog() {
		w.cfg.onChange()
	}
}

// isBelow reports whether free is below limit. If it was below at the last check, the limit is slightly
// higher, so that the state does not flap.
func isBelow(free, limit int64, wasBelow bool) bool {
	if wasBelow {
		limit += limit / 16
	}
	return free < limit
}
