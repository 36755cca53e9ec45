package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/logstore"
	"pingd/kv/replica/membership"
)

// diskFloor is the free space that the log needs in order to grow, because it allocates its next
// segment at once.
const diskFloor = logstore.SegmentBytes + 16<<20

// watchDisk watches the disk until ctx is done.
//
// While a write to the log hangs, this node cannot act as the leader, so it stops sending
// heartbeats (hashicorp/raft#503). If the write hangs for too long, the node exits. A leader whose
// disk is nearly full or slow transfers its leadership to a node with a better disk.
//
// Each check also decides whether writes are refused for lack of space, and whether full disks
// keep the log from being written at all (watchStall). While neither disk nor memory is short,
// it resets the engine's reserve, the allowance by which registrations may grow a full store.
func (r *Replica) watchDisk(ctx context.Context) {
	var lastTransfer time.Time
	var write writeTimer
	for membership.Tick(ctx, watchInterval) {
		busy := write.elapsed(time.Now(), r.store.WriteDuration())
		if busy > r.cfg.DiskStall {
			r.fail(fmt.Errorf("%w for %s", ErrStalled, busy.Round(time.Millisecond)))
			return
		}
		hangs := busy > r.cfg.DiskSlow
		if r.diskHangs.Swap(hangs) != hangs {
			if hangs {
				r.log.Warn("disk hangs: this node cannot lead", "write_takes", busy.Round(time.Millisecond))
			} else {
				r.log.Warn("disk responds again")
			}
			r.notifyChange()
		}
		// The transfer comes first, so that clients see no refusal if another node can take over.
		// The free space is updated concurrently, so it is read before the transfer. That way the
		// refusal is based on a state that transferIfUnfit has seen too.
		diskLow := r.space.isLow()
		if r.route().Self && time.Since(lastTransfer) > transferRetryInterval && r.transferIfUnfit(ctx) {
			lastTransfer = time.Now()
		}
		r.updateDiskRefusal(diskLow)
		r.watchStall(time.Now())
		if !r.underPressure() {
			r.engine.ResetReserve()
		}
		if r.engine.OverLimit() {
			r.proposer.Wake() // the limit may have been lowered
		}
	}
}

// writeTimer measures how long a write takes, excluding the time in which this process was paused
// or not scheduled. The disk may have finished at the very start of such a time.
type writeTimer struct {
	lastCheck         time.Time
	busy, descheduled time.Duration // duration of the current write, and the part that is excluded
}

// elapsed returns how long the current write has taken. busy is its duration including the excluded
// time.
func (w *writeTimer) elapsed(now time.Time, busy time.Duration) time.Duration {
	if busy < w.busy { // a new write has begun
		w.descheduled = 0
	}
	// Checks come every watchInterval. A gap of more than two intervals means that the process did
	// not run.
	if late := now.Sub(w.lastCheck) - 2*watchInterval; late > 0 && !w.lastCheck.IsZero() {
		w.descheduled += late
	}
	w.lastCheck, w.busy = now, busy
	return max(0, busy-w.descheduled)
}

// updateDiskRefusal decides whether this node, as the leader, refuses writes that may grow the
// data. It does so while its own disk is nearly full, and while the voters with free disk space are
// not a majority.
func (r *Replica) updateDiskRefusal(diskLow bool) {
	why := ""
	if diskLow {
		why = fmt.Sprintf("the disk of node %s has %d MiB free and keeps %d in reserve", r.cfg.Name, r.space.freeBytes()>>20, r.cfg.Reserve>>20)
	}
	voters := 0
	unfit := 0         // voters that are silent or have a nearly full disk
	lowDiskNames := "" // the voters with a nearly full disk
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
			lowDiskNames += " " + name
			unfit++
		case r.prober.SilentFor(name) > 0:
			unfit++
		}
	}
	fitMajority := voters-unfit >= voters/2+1
	if lowDiskNames != "" && !fitMajority && why == "" {
		why = "the disks of too many nodes are nearly full:" + lowDiskNames
	}
	before := r.diskRefusal.Load()
	if why == "" {
		if before != nil {
			r.diskRefusal.Store(nil)
			r.log.Info("disk space is available again: accepting all writes")
		}
		return
	}
	text := ErrNoSpace.Error() + ": " + why + "; make room there, or lower --store-reserve"
	r.diskRefusal.Store(&text)
	if before == nil && r.route().Self {
		r.log.Error("disk is nearly full: refusing writes that may grow the data", "reason", why)
	}
}
