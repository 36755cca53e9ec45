package node

import "time"

// processors decides whether a process that is a store alone has one of Go's processors or as many
// as Go chooses. With several, Go wakes a thread for nearly every goroutine that becomes ready, which
// costs a store a third of its processor time. With one, everything waits while its thread does.
//
//	all ── calm for patience ──▶ one ── not enough ──▶ all, and the next try later
//
// How much one would have to do cannot be told while there are several, so it is tried.
type processors struct {
	one      bool
	lasted   time.Duration // since the last change, or since one was surely not enough
	patience time.Duration // how long one must seem enough before it is tried
}

// usage is what a process did for a while.
type usage struct {
	took   time.Duration // the while
	ran    time.Duration // its threads ran, together
	waited time.Duration // its threads were ready and waited for the machine's processors
	late   bool          // a goroutine was ready for lateAfter before it ran
	sync   time.Duration // mean duration of its syncs of the log; 0: none
}

const (
	minPatience = time.Second
	maxPatience = time.Minute
	// A stall after one processor was enough for provenAfter is taken for the machine's: it does not
	// postpone the next try.
	provenAfter = 2 * time.Second
	// lateAfter is less than the 10 ms for which Go lets a goroutine run before others.
	lateAfter = 8 * time.Millisecond
	// slowSync is how long a system call may block a processor: Go takes it back after up to
	// 10 ms, so that a slow disk would stop all goroutines for that long.
	slowSync = 5 * time.Millisecond
)

// next takes what happened since the last call, and reports whether the process shall have one
// processor from now on.
func (p *processors) next(u usage) (one bool) {
	p.patience = max(p.patience, minPatience)
	p.lasted += u.took
	starved := u.waited > u.took/2 && u.waited > 2*u.ran // others keep the machine busy
	enough := !starved && !u.late && u.sync < slowSync
	saturated := u.ran >= u.took*9/10
	switch {
	case p.one && enough && !saturated:
		if p.lasted >= maxPatience {
			p.patience = minPatience
		}
	case p.one && !saturated && p.lasted >= provenAfter:
		p.one, p.lasted, p.patience = false, 0, minPatience
	case p.one:
		p.one, p.lasted, p.patience = false, 0, min(2*p.patience, maxPatience)
	case !enough || u.ran > u.took*3/2:
		p.lasted = 0
	case p.lasted >= p.patience:
		p.one, p.lasted = true, 0
	}
	return p.one
}
