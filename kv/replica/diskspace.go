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
	// free returns the number of free bytes. It may hang with the disk.
	free func() (int64, error)
	// room returns the number of bytes that the log can take without allocating disk space. It may
	// hang with the disk. Nil means none.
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
	cfg  diskSpaceConfig
	free atomic.Int64
	low  atomic.Bool
	full atomic.Bool

	room atomic.Int64 // in the last segment; valid while full is set
}

const (
	// minRoom is the room in the last segment below which a full disk blocks the log. It is enough
	// for the largest entry that a leader with a full disk makes.
	minRoom = 3 << 20
	// electionRoom is enough for the entries that a new leader must commit before it answers reads.
	electionRoom = 128 << 10
)

// diskSpaceInterval is the time between two checks.
const diskSpaceInterval = 250 * time.Millisecond

// newDiskSpace checks the disk once; run does so regularly.
func newDiskSpace(cfg diskSpaceConfig) *diskSpace {
	w := &diskSpace{cfg: cfg}
	w.free.Store(-1)
	w.check()
	return w
}

// run checks the disk until ctx ends. It may hang with the disk.
func (w *diskSpace) run(ctx context.Context) {
	for membership.Tick(ctx, diskSpaceInterval) {
		w.check()
	}
}

// freeBytes returns the number of free bytes at the last check; -1 if it is unknown.
func (w *diskSpace) freeBytes() int64 { return w.free.Load() }

// isLow reports whether less than the reserve is free.
func (w *diskSpace) isLow() bool { return w.low.Load() }

// isFull reports whether less than the floor is free.
func (w *diskSpace) isFull() bool { return w.full.Load() }

// blocksLog reports whether the disk is full and the last segment of the log is used up.
func (w *diskSpace) blocksLog() bool { return w.isFull() && w.room.Load() < minRoom }

// preventsLeading reports whether the log has no room even for the first entries of a new leader.
func (w *diskSpace) preventsLeading() bool { return w.isFull() && w.room.Load() < electionRoom }

// measureRoom returns the present room in the last segment, and updates blocksLog. Writes can use
// up the room between two checks.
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
	a := setFlag(&w.low, free, w.cfg.reserve)
	b := setFlag(&w.full, free, min(w.cfg.floor, w.cfg.reserve))
	if a || b || blocked != w.blocksLog() {
		w.cfg.onChange()
	}
}

// setFlag updates flag and reports whether it changed. A set flag is cleared at a
// slightly higher limit, so that it does not flicker.
func setFlag(flag *atomic.Bool, free, limit int64) bool {
	if flag.Load() {
		limit += limit / 16
	}
	return flag.Swap(free < limit) != (free < limit)
}
