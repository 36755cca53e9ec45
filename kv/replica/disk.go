package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/logstore"
	"pingd/kv/replica/membership"
)

// diskFloor is how much must be free for the log to grow: it allocates its next segment
// as a whole.
const diskFloor = logstore.SegmentBytes + 16<<20

// watchDisk watches the disk until ctx ends. While a write to the log hangs this node
// cannot lead, so it sends no heartbeats (hashicorp/raft#503). If one hangs for too
// long, the node ends. A leader whose disk is nearly full or slow hands its leadership
// over to a node with a better one.
func (r *Replica) watchDisk(ctx context.Context) {
	var handed time.Time
	var write writeClock
	for membership.Tick(ctx, watchInterval) {
		busy := write.takes(time.Now(), r.store.Busy())
		if busy > r.cfg.DiskStall {
			r.fail(fmt.Errorf("%w for %s", ErrStalled, busy.Round(time.Millisecond)))
			return
		}
		if hangs := busy > r.cfg.DiskSlow; r.diskHangs.Swap(hangs) != hangs {
			if hangs {
				r.log.Warn("disk hangs: this node cannot lead", "write_takes", busy.Round(time.Millisecond))
			} else {
				r.log.Warn("disk responds again")
			}
			r.notifyChange()
		}
		// The transfer comes first, so that clients see no refusal if another node can take over. The
		// disk is checked concurrently, so the refusal uses a state that giveWay has seen too.
		diskLow := r.space.isLow()
		if r.route().Self && time.Since(handed) > handOverInterval && r.giveWay(ctx) {
			handed = time.Now()
		}
		r.updateRefusal(diskLow)
		r.watchStall(time.Now())
		if !r.underPressure() {
			r.engine.ResetReserve()
		}
		if r.engine.OverLimit() {
			r.proposer.Wake() // the limit may have been lowered
		}
	}
}

// writeClock measures how long a write takes, without the time in which this process was paused or had no processor:
// then the disk may have been done at once.
type writeClock struct {
	looked       time.Time
	busy, absent time.Duration // of the present write
}

// takes returns for how long the present write has taken. busy includes absences.
func (w *writeClock) takes(now time.Time, busy time.Duration) time.Duration {
	if busy < w.busy { // another write
		w.absent = 0
	}
	if late := now.Sub(w.looked) - 2*watchInterval; late > 0 && !w.looked.IsZero() {
		w.absent += late
	}
	w.looked, w.busy = now, busy
	return max(0, busy-w.absent)
}

// updateRefusal decides whether this node, as the leader, refuses writes that may grow
// the data: while its own disk is nearly full, or while the voters with disk space are
// no majority.
func (r *Replica) updateRefusal(diskLow bool) {
	why := ""
	if diskLow {
		why = fmt.Sprintf("the disk of node %s has %d MiB free and keeps %d in reserve", r.cfg.Name, r.space.freeBytes()>>20, r.cfg.Reserve>>20)
	}
	voters, low, unfit := 0, "", 0
	for _, s := range r.members.Servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		name := string(s.ID)
		if name == r.cfg.Name {
			continue
		}
		seen, known := r.prober.LastSeen(name)
		switch {
		case known && seen.State.LowDisk && r.prober.SilentFor(name) == 0:
			low += " " + name
			unfit++
		case r.prober.SilentFor(name) > 0:
			unfit++
		}
	}
	if low != "" && voters-unfit < voters/2+1 && why == "" {
		why = "the disks of too many nodes are nearly full:" + low
	}
	before := r.refusal.Load()
	if why == "" {
		if before != nil {
			r.refusal.Store(nil)
			r.log.Info("disk space is available again: accepting all writes")
		}
		return
	}
	text := ErrNoSpace.Error() + ": " + why + "; make room there, or lower --store-reserve"
	r.refusal.Store(&text)
	if before == nil && r.route().Self {
		r.log.Error("disk is nearly full: refusing writes that may grow the data", "reason", why)
	}
}
