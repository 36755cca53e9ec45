package liveness

import "slices"

const (
	// enoughProbes is how many probes of a backend must go unanswered before any conclusion is drawn.
	// With 10 % packet loss in each direction, that happens in one of three million attempts.
	enoughProbes = 9
	// probesPerRound is how many probes are sent at once after the first one got no reply.
	probesPerRound = 4
	// maxProbes bounds the open probes of one address.
	maxProbes = 24
)

// sentProbe is a probe, that is, a test connection to a backend or its owner, with its history.
// Times are counted in rounds of the Watcher.
type sentProbe struct {
	probe
	sent ticks
	// halfClosed is set once the sending side has been closed.
	halfClosed bool
	// endAcknowledged is when the peer's kernel was seen to acknowledge that (0: not yet).
	endAcknowledged ticks
}

// probeList holds the unanswered probes of one address, oldest first.
type probeList []sentProbe

// add appends p, unless it is nil. If the list is full, it drops a probe from the middle: the old
// probes are the evidence, and the new probes are the most likely to be answered.
func (l *probeList) add(p probe, now ticks) {
	if p == nil {
		return
	}
	if n := len(*l); n == maxProbes {
		(*l)[n/2].close()
		*l = slices.Delete(*l, n/2, n/2+1)
	}
	*l = append(*l, sentProbe{probe: p, sent: now})
}

// count returns the number of probes that match.
func (l probeList) count(match func(sentProbe) bool) (n int) {
	for _, p := range l {
		if match(p) {
			n++
		}
	}
	return n
}

// close closes all probes.
func (l *probeList) close() {
	for _, p := range *l {
		p.close()
	}
	*l = nil
}
