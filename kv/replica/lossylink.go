package replica

import (
	"context"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/replica/membership"
	"pingd/kv/replica/transport"
)

// A leader whose own cable or network card loses packets still gets its heartbeats through, so it is not replaced.
// But each lost packet stalls a connection for 200 ms or more, and every write of the cluster crosses that cable
// several times. So the leader watches the kernel's counts of lost TCP segments. If it keeps losing segments to so
// many voters that they would be a majority without it, the fault is probably its own, and it transfers its
// leadership. Loss to a single follower needs no action, because the other followers make the majority.

const (
	lossWindow  = 12 // number of samples that are considered, one per watchInterval
	lossSamples = 3  // how many of them must have a loss, so that a single burst does not count
	// lossPercent of the segments must be lost. TCP loses some on any link that it fills.
	lossPercent = 2

	// If the whole network loses packets, every leader finds itself at fault. So the time between two transfers of a
	// node doubles, until the node has had no reason for a transfer for lossHoldMax.
	lossHoldMin = 30 * time.Second
	lossHoldMax = time.Hour
)

// lossHistory holds the latest samples of the connections to one node.
type lossHistory struct {
	samples [lossWindow]transport.Segments
	next    int
}

func (h *lossHistory) add(s transport.Segments) {
	h.samples[h.next] = s
	h.next = (h.next + 1) % lossWindow
}

func (h *lossHistory) isLossy() bool {
	var sent, lost, samplesWithLoss uint64
	for _, s := range h.samples {
		sent += s.Sent
		lost += s.Lost
		samplesWithLoss += min(s.Lost, 1)
	}
	return samplesWithLoss >= lossSamples && 100*lost >= lossPercent*sent
}

// lossWatch decides when a leader transfers its leadership because it loses packets. Only one
// goroutine uses it.
type lossWatch struct {
	byNode       map[string]*lossHistory // nil while the node is not the leader
	lastTransfer time.Time
	hold         time.Duration // minimum time from lastTransfer to the next transfer
}

// observe adds a sample, and reports whether to transfer the leadership now. voters is the total
// number of voters. live lists the other voters that respond. Only they count, because all segments
// to a node that is down are lost, which says nothing about this node's link.
func (w *lossWatch) observe(segments map[string]transport.Segments, live []string, voters int) (transfer bool) {
	if w.byNode == nil { // the first sample includes the time before this node was the leader
		w.byNode = map[string]*lossHistory{}
		return false
	}
	histories, lossy := make(map[string]*lossHistory, len(live)), 0
	for _, name := range live {
		h := w.byNode[name]
		if h == nil {
			h = new(lossHistory)
		}
		h.add(segments[name])
		histories[name] = h
		if h.isLossy() {
			lossy++
		}
	}
	w.byNode = histories
	if lossy <= voters/2 || time.Since(w.lastTransfer) < w.hold {
		return false
	}
	if time.Since(w.lastTransfer) > w.hold+lossHoldMax {
		w.hold = 0
	}
	w.lastTransfer, w.hold = time.Now(), min(max(2*w.hold, lossHoldMin), lossHoldMax)
	return true
}

// watchPacketLoss transfers the leadership when this node loses packets, until ctx ends.
func (r *Replica) watchPacketLoss(ctx context.Context) {
	var watch lossWatch
	for membership.Tick(ctx, watchInterval) {
		state := r.leaderState()
		if !state.isLeader || state.voters < 3 {
			watch.byNode = nil
			continue
		}
		var live []string
		for _, voter := range state.others {
			if r.isReachable(string(voter.ID)) {
				live = append(live, string(voter.ID))
			}
		}
		if watch.observe(r.bus.TakeSegments(), live, state.voters) && !r.leaveLossyLink(ctx) {
			watch.hold = 0 // lost packets may have made the transfer fail
		}
	}
}

// leaveLossyLink transfers the leadership, and reports whether this node is no longer the leader.
func (r *Replica) leaveLossyLink(ctx context.Context) bool {
	to, ok := r.fitVoter()
	if !ok {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, transferWait)
	defer cancel()
	if err := r.transferAsLeader(ctx, to); err != nil && r.route().Self {
		r.log.Warn("this node loses packets to the other nodes; could not transfer the leadership", "to", to, "err", err)
		backoff.Sleep(r.ctx, time.Second)
		return false
	}
	r.log.Warn("this node loses packets to the other nodes; transferred the leadership", "to", to)
	return true
}
