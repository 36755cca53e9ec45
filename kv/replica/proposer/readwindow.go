package proposer

import "pingd/kv/engine"

// readWindowBytes limits the bytes of read replies in flight from the leader. It is large enough to
// fill a fast network, and small enough that other replies are not delayed for long on a slow one.
const readWindowBytes = 32 << 20

// readWindow limits the reads in flight by the size of their replies. That size is not known in
// advance, so it is estimated from the latest replies.
type readWindow struct {
	largest int // estimated bytes of the replies to one proposal
}

// update adjusts the estimate to the replies of a frame. The estimate rises at once, and halves
// with each frame of smaller replies.
func (w *readWindow) update(proposals []*proposal, r *engine.Replies) {
	w.largest /= 2
	n, from := 0, 0 // replies so far, and the offset at which the replies of p begin
	for _, p := range proposals {
		n += p.numCmds
		if n > r.Len() {
			return
		}
		if n > 0 {
			w.largest = max(w.largest, r.Ends[n-1]-from)
			from = r.Ends[n-1]
		}
	}
}

// shrink raises the estimate after the replies to n proposals have turned out to be too large.
func (w *readWindow) shrink(n int) { w.largest = max(w.largest, readWindowBytes/n) }

// maxProposals returns how many proposals a frame of reads may have. Their replies may fill half of
// the window.
func (w *readWindow) maxProposals() int { return max(1, readWindowBytes/2/max(1, w.largest)) }

// allows reports whether n more proposals of reads may be sent.
func (w *readWindow) allows(frames []*frame, n int) bool {
	inFlight := w.inFlight(frames)
	return inFlight == 0 || (inFlight+n)*w.largest <= readWindowBytes
}

// inFlight returns how many proposals of reads are in flight.
func (w *readWindow) inFlight(frames []*frame) (n int) {
	for _, f := range frames {
		if f.read && f.inFlight {
			n += len(f.proposals)
		}
	}
	return n
}
