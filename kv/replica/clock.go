package replica

import (
	"context"
	"time"

	"pingd/kv/replica/membership"
)

// clockTolerance is how far this node's clock may be off before the time of the other members is
// used instead. A smaller error does no lasting harm: keys expire a little early or late.
const clockTolerance = time.Minute

// now returns the wall-clock time. If this node's clock is far from the clocks of most members, it
// returns their time instead. A leader whose clock is far ahead would otherwise expire all keys at
// once, and then no key until real time has caught up with log time.
func (r *Replica) now() time.Time { return r.cfg.Now().Add(time.Duration(r.clockError.Load())) }

// clockHint is the command that the log suggests for fixing a wrong clock.
const clockHint = "timedatectl set-ntp true   (without systemd: chronyd -q)"

// compareClocks updates the correction that now adds to this node's clock.
func (r *Replica) compareClocks() {
	off := r.prober.ClockError()
	if off.Abs() < clockTolerance {
		off = 0
	}
	before := r.clockError.Swap(int64(off))
	switch {
	case before == 0 && off != 0:
		r.log.Error("the clock of this node is wrong: keys expire by the time of the other nodes", "ahead_by", (-off).Round(time.Second), "hint", clockHint)
	case before != 0 && off == 0:
		r.log.Info("the clock of this node is right again")
	}
}

// watchClock compares this node's clock with the clocks of the other members and with log time,
// until ctx is done.
func (r *Replica) watchClock(ctx context.Context) {
	warned := false // the log has said that the newest write is in the future
	for membership.Tick(ctx, membership.ProbeInterval) {
		r.compareClocks()
		logAhead := time.Duration(r.engine.Now()-r.now().UnixMilli()) * time.Millisecond
		wrong := logAhead > clockTolerance
		if wrong && !warned {
			r.log.Error("the clock is behind the newest write: no key expires until it has caught up", "behind", logAhead.Round(time.Second), "hint", clockHint)
		}
		warned = wrong
	}
}
