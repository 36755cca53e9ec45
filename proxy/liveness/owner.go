package liveness

// Times are in ticks. A tick is one round of the Watcher, and the timeout has timeoutTicks (ten) of
// them.
const (
	// ownerInterval is the time from an owner's response to the next probe.
	ownerInterval ticks = 2
	// ownerRetryDelay is how long a probe of an owner may take before further ones are sent.
	ownerRetryDelay ticks = 3
	// enoughOwnerProbes is how many probes of an owner must fail in the same way.
	enoughOwnerProbes = 4
)

// owner is the state of a pingd process that has registered backends. A probe connects to one of
// its ports and closes the sending side. The kernel acknowledges that; only a running process then
// closes the connection. This works with and without TLS, and with every version of pingd. A port
// behind a firewall never acknowledges anything, so its process never counts as frozen.
type owner struct {
	probes     probeList
	responded  ticks // when the process last closed a probe
	lastNeeded ticks // when a backend last asked about it
}

// readProbes advances the probes.
func (o *owner) readProbes(now ticks) {
	for i := range o.probes {
		p := &o.probes[i]
		switch p.result() {
		case peerClosed:
			o.probes.close()
			o.responded = now
			return
		case kernelReplied:
			if !p.halfClosed {
				p.closeWrite()
				p.halfClosed = true
			}
		case kernelAcknowledgedEnd:
			if p.endAcknowledged == 0 {
				p.endAcknowledged = now
			}
		case noReply:
		}
	}
}

// dueProbes returns how many probes to send in this round. A responsive owner gets one every
// ownerInterval. If the oldest probe is overdue, the owner gets several in each round until the
// timeout, and two for each timeout after that.
func (o *owner) dueProbes(now ticks) int {
	if len(o.probes) == 0 {
		if now-o.responded < ownerInterval {
			return 0
		}
		return 1
	}
	switch waited := now - o.probes[0].sent; {
	case waited < ownerRetryDelay:
		return 0
	case waited < timeoutTicks:
		return probesPerRound / 2
	case now%(timeoutTicks/2) == 0:
		return 1
	}
	return 0
}

// isSilent reports whether the owner has not responded for the timeout, counted from the last
// moment at which it would have been probed. delay is the allowance for the network.
func (o *owner) isSilent(now, delay ticks) bool {
	return len(o.probes) > 0 && now-o.probes[0].sent >= timeoutTicks-ownerInterval+delay
}

// isFrozen reports whether the owner is silent although its kernel responds.
func (o *owner) isFrozen(now, delay ticks) bool {
	ignored := o.probes.count(func(p sentProbe) bool { return p.endAcknowledged != 0 && now-p.endAcknowledged > delay })
	return o.isSilent(now, delay) && ignored >= enoughOwnerProbes
}

// isUnreachable reports whether the owner is silent and its kernel is too.
func (o *owner) isUnreachable(now, delay ticks) bool {
	dropped := o.probes.count(func(p sentProbe) bool { return !p.halfClosed && now-p.sent > delay })
	return o.isSilent(now, delay) && dropped >= enoughOwnerProbes
}
