package liveness

import (
	"net/netip"
	"slices"
)

const (
	// quietTicks is how long a backend is silent before anything is sent to it or to its owner.
	quietTicks ticks = 2
	// keepAliveTicks is how long a backend is silent before keepalive probes are requested.
	keepAliveTicks = timeoutTicks / 2
	// maxKeepAlives limits how many connections to one backend send keepalive probes.
	maxKeepAlives = 4
	// unacceptedTicks is how long the backend may be silent before the connections that it never
	// accepted are reset. The backend may only have a full accept queue, so this is as long as a
	// typical connect timeout.
	unacceptedTicks = 5 * timeoutTicks
)

// episode is the evidence about a backend since its last response. Durations are counted in rounds.
type episode struct {
	// withoutData is the time since data last arrived.
	withoutData ticks
	// alerted is set if another backend on the same machine is in trouble.
	alerted bool
	silence
}

// silence is the evidence about a backend since its last packet.
type silence struct {
	// withoutPacket is the time since a packet last arrived.
	withoutPacket ticks
	// unanswered is how long some packet has been unanswered. unansweredAccepted is the same for
	// packets on connections that the backend has accepted.
	unanswered, unansweredAccepted ticks
	probes                         probeList
	keepAlives                     []socket // the sockets that are sending frequent keepalive probes
	// suspected is set together with episode.alerted. It causes probes although nothing is unanswered.
	suspected     bool
	alertedOthers bool
}

// observation summarizes a sample of sockets in one round.
type observation struct {
	packet, data                   bool // a packet, or data, has arrived since the previous round
	unanswered, unansweredAccepted bool
	quiet                          []socket // sockets that can send keepalive probes, accepted connections first
}

// examine performs one round for the backend. It reports whether the backend needs the next round
// too.
//
// Other goroutines pass two signals to the round. Backend.Alert sets b.alerted if the backend's
// machine may have failed. Backend.Reached sets b.reached when a new connection, such as a health
// check, has been established.
func (b *Backend) examine() bool {
	evidence := &b.episode
	busy, responses := b.cfg.Activity()
	progressed := responses != b.responses
	b.responses = responses
	if progressed && b.Verdict() == Alive { // with another verdict, the count may grow because of resets
		b.endEpisode()
		return true
	}
	if b.alerted.Swap(false) {
		evidence.alerted, evidence.suspected = true, true
	}
	reached := b.reached.Swap(false)
	frozen := b.Verdict() == Frozen && !b.removed.Load()
	if !busy && !evidence.alerted && !frozen {
		if reached {
			b.setVerdict(Alive)
		}
		return false
	}

	seen := b.observe()
	evidence.withoutData++
	if seen.data {
		evidence.withoutData = 0
	}
	if seen.packet || reached || b.isProbeAnswered() {
		b.endSilence()
	} else {
		b.prolongSilence(seen)
	}
	b.conclude(busy)
	return true
}

// observe reads the state of a sample of the backend's sockets.
func (b *Backend) observe() (seen observation) {
	var unaccepted []socket
	for _, s := range b.sample() {
		state := s.state()
		switch state.phase {
		case notConnected:
			continue
		case connecting:
			seen.unanswered = true
			continue
		case established, finished:
		}
		if b.watcher.isRecent(state.sincePacket) {
			seen.packet = true
			b.roundTrip.Store(int64(state.roundTrip))
		}
		seen.data = seen.data || b.watcher.isRecent(state.sinceData)
		seen.unanswered = seen.unanswered || state.unanswered
		seen.unansweredAccepted = seen.unansweredAccepted || (state.unanswered && state.accepted)
		switch {
		case state.sending:
		case state.accepted:
			seen.quiet = append(seen.quiet, s)
		default:
			unaccepted = append(unaccepted, s)
		}
	}
	seen.quiet = append(seen.quiet, unaccepted...)
	return seen
}

func (b *Backend) isProbeAnswered() bool {
	return slices.ContainsFunc(b.episode.probes, func(p sentProbe) bool { return p.result() != noReply })
}

// networkDelay returns the time that a reply may take in addition to one tick.
func (b *Backend) networkDelay() ticks {
	return ticks(3 * b.RoundTrip() / b.watcher.tick)
}

// prolongSilence records a round without a packet, and sends keepalives and probes if they are due.
func (b *Backend) prolongSilence(seen observation) {
	evidence, w := &b.episode, b.watcher
	evidence.withoutPacket++
	if seen.unanswered || evidence.unanswered > 0 {
		evidence.unanswered++
	}
	if seen.unansweredAccepted || evidence.unansweredAccepted > 0 {
		evidence.unansweredAccepted++
	}

	if evidence.withoutPacket >= keepAliveTicks {
		evidence.keepAlives = slices.DeleteFunc(evidence.keepAlives, socket.isClosed)
		for _, s := range seen.quiet {
			if len(evidence.keepAlives) < maxKeepAlives && !slices.Contains(evidence.keepAlives, s) {
				evidence.keepAlives = append(evidence.keepAlives, s)
			}
		}
		for _, s := range evidence.keepAlives {
			s.setKeepAlive(true)
		}
	}

	overdue := evidence.unanswered > 1+b.networkDelay() && evidence.withoutPacket >= quietTicks
	addr := b.cfg.Addr()
	if !addr.IsValid() || (!overdue && !evidence.suspected) {
		return
	}
	count := 1
	if n := len(evidence.probes); n > 0 && n < enoughProbes {
		count = probesPerRound
	}
	for range count {
		evidence.probes.add(w.startProbe(addr), w.now)
	}
}

// conclude sets the verdict that the evidence supports, and resets connections accordingly. busy
// says whether anything is waiting for the backend.
//
// All established connections are reset if the backend is Lost, or if it is Frozen and there is an
// alternative to it. If it is only Unreachable, the connections that it has accepted stay open.
// Attempts to connect are aborted only if there is an alternative.
func (b *Backend) conclude(busy bool) {
	evidence, now, delay := &b.episode, b.watcher.now, b.networkDelay()
	missed := evidence.probes.count(func(p sentProbe) bool { return now-p.sent > delay })
	// missed counts the probes whose reply is overdue. The backend is silent if it has also sent
	// no other packet for the timeout.
	unreachable := missed >= enoughProbes
	silent := unreachable && evidence.withoutPacket >= timeoutTicks
	proc := b.watchOwner()

	appIsSilent := evidence.withoutData >= timeoutTicks || (evidence.alerted && !busy)
	verdict := b.Verdict()
	switch {
	case silent && evidence.unansweredAccepted > 1+delay:
		verdict = Lost
	case unreachable:
		verdict = Unreachable
	case proc != nil && proc.isFrozen(now, delay) && appIsSilent:
		verdict = Frozen
	case evidence.withoutPacket == 0 || verdict == Frozen:
		verdict = Alive
	}
	// An alerted backend may have no traffic that keeps it awake, so the alert lasts until the
	// probes of the backend and of its owner have produced a result.
	noProbesPending := len(evidence.probes) == 0 && (proc == nil || len(proc.probes) == 0)
	if verdict != Alive || evidence.withoutData > timeoutTicks+delay || noProbesPending {
		evidence.alerted = false
	}
	if verdict == Frozen {
		evidence.withoutData = max(evidence.withoutData, timeoutTicks)
	}
	newlyFrozen := verdict == Frozen && b.Verdict() != Frozen
	b.setVerdict(verdict)
	firstMiss := missed > 0 && !evidence.alerted && !evidence.alertedOthers
	if newlyFrozen || firstMiss {
		evidence.alertedOthers = true
		b.watcher.alertMachine(b)
	}

	if !unreachable && verdict != Frozen {
		return
	}
	alternative := b.cfg.HasAlternative()
	resetAll := verdict == Lost || (verdict == Frozen && alternative)
	ownerUnreachable := proc != nil && proc.isUnreachable(now, delay)
	resetUnaccepted := silent && (evidence.withoutPacket >= unacceptedTicks || ownerUnreachable)
	if alternative || resetAll || resetUnaccepted {
		b.resetSockets(func(s socketState) bool {
			if s.phase == connecting {
				return alternative
			}
			return s.phase == established && (resetAll || (resetUnaccepted && !s.accepted))
		})
	}
}

// watchOwner returns the backend's owner and keeps it probed, if the backend has sent no data for a
// while. It returns nil otherwise, or if there is no owner.
func (b *Backend) watchOwner() *owner {
	if e := &b.episode; e.withoutData < quietTicks && !e.alerted {
		return nil
	}
	addr := b.cfg.Addr()
	port := b.cfg.OwnerPort()
	if port == 0 || !addr.IsValid() {
		return nil
	}
	return b.watcher.owner(netip.AddrPortFrom(addr.Addr(), port))
}

func (b *Backend) setVerdict(v Verdict) {
	if Verdict(b.verdict.Swap(uint32(v))) != v {
		b.cfg.Changed(v)
	}
}

// endSilence discards the evidence that a packet from the backend has refuted.
func (b *Backend) endSilence() {
	evidence := &b.episode
	evidence.probes.close()
	for _, s := range evidence.keepAlives {
		s.setKeepAlive(false)
	}
	evidence.silence = silence{}
}

// endEpisode discards all evidence.
func (b *Backend) endEpisode() {
	b.endSilence()
	b.episode = episode{}
}
