package node

import "time"

// procsTuner decides whether a process that runs only a store uses GOMAXPROCS=1 or Go's default.
//
// With several processors (Ps), the Go scheduler wakes a thread for nearly every goroutine that
// becomes runnable, which costs a store a third of its CPU time. With a single P that cost
// disappears, but the process is limited to one core, and all goroutines stall whenever its thread
// does.
//
// Whether a single P is enough cannot be measured while several are in use, so the tuner tries it.
// It switches to one P after the load has been light for probeDelay, and switches back as soon as
// the P is saturated or goroutines run late. Each failed attempt doubles probeDelay.
type procsTuner struct {
	single     bool          // GOMAXPROCS is 1
	elapsed    time.Duration // since the last switch, or since the load was last too high for one P
	probeDelay time.Duration // how long the load must be light before one P is tried
}

// cpuUsage describes how the process ran during an interval.
type cpuUsage struct {
	interval time.Duration // the length of the interval
	ran      time.Duration // CPU time of all threads
	waited   time.Duration // time that threads were runnable but waited for a CPU
	late     bool          // a goroutine was runnable for at least lateAfter before it ran
	sync     time.Duration // mean duration of a sync of the Raft log; 0 if there was none
}

const (
	minProbeDelay = time.Second
	maxProbeDelay = time.Minute
	// If one P has been enough for provenAfter, a stall is blamed on the machine and does not delay
	// the next attempt.
	provenAfter = 2 * time.Second
	// lateAfter is less than the 10 ms after which Go preempts a goroutine.
	lateAfter = 8 * time.Millisecond
	// slowSync is the sync duration from which one P is not used. Go takes up to 10 ms to take a P
	// back from a blocking system call, so a slow disk would stall all goroutines for that long.
	slowSync = 5 * time.Millisecond
)

// next takes the usage since the previous call, and reports whether the process should use a single
// P from now on.
func (p *procsTuner) next(u cpuUsage) (single bool) {
	p.probeDelay = max(p.probeDelay, minProbeDelay)
	p.elapsed += u.interval
	starved := u.waited > u.interval/2 && u.waited > 2*u.ran // other processes keep the machine busy
	smooth := !starved && !u.late && u.sync < slowSync
	saturated := u.ran >= u.interval*9/10
	tooHeavyForOne := u.ran > u.interval*3/2 // even without the scheduler's third, one P would be full
	switch {
	case p.single && smooth && !saturated: // one P is enough
		if p.elapsed >= maxProbeDelay {
			p.probeDelay = minProbeDelay
		}
	case p.single && !saturated && p.elapsed >= provenAfter: // a stall that is blamed on the machine
		p.switchTo(false /* single */)
		p.probeDelay = minProbeDelay
	case p.single: // the attempt has failed
		p.switchTo(false /* single */)
		p.probeDelay = min(2*p.probeDelay, maxProbeDelay)
	case !smooth || tooHeavyForOne: // the wait for the next attempt starts again
		p.elapsed = 0
	case p.elapsed >= p.probeDelay:
		p.switchTo(true /* single */)
	}
	return p.single
}

func (p *procsTuner) switchTo(single bool) {
	p.single = single
	p.elapsed = 0
}
