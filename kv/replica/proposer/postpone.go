package proposer

import (
	"bytes"
	"slices"

	"pingd/kv/engine"
)

// An entry that has used its budget postpones its remaining commands (engine.Budget). What
// happens next depends on the proposal:
//
//	none of its commands ran     it returns to the front of the queue
//	some of its commands ran     the caller gets fewer replies, and proposes the rest again
//
// So a client with a long pipeline of slow scripts takes turns with the other clients.

// deliverWriteReplies passes each proposal of a frame of writes its replies, or queues it again.
// local is set if this node has applied the frame as the leader.
func (pr *Proposer) deliverWriteReplies(f *frame, replies *engine.Replies, local bool) {
	if n := countCommands(f.proposals); replies.Len() != n || replies.Applied(0) == n {
		f.deliverReplies(replies, local)
		return
	}
	// If memory has become full, the commands have to go back to the caller and pass admission
	// again.
	mayRequeue := !local || !pr.cfg.Engine.RefusesGrowth()
	// The first applied commands of the frame have run. from is the index of the first command of
	// p.
	applied, from := replies.Applied(0), 0
	bodies := f.encodedCommands()
	var postponed []*proposal
	for _, p := range f.proposals {
		body, n := bodies[:p.size], p.numCmds
		bodies = bodies[p.size:]
		if from >= applied && mayRequeue {
			p.body = bytes.Clone(body)
			postponed = append(postponed, p)
		} else {
			p.finish(outcome{replies: replies, from: from, postponed: min(max(from+n-applied, 0), n), local: local})
		}
		from += n
	}
	pr.mu.Lock()
	for _, p := range postponed {
		pr.queuedBytes += len(p.body)
	}
	pr.writes = slices.Insert(pr.writes, 0, postponed...)
	pr.mu.Unlock()
}

// encodedCommands returns the body of a frame without its group header.
func (f *frame) encodedCommands() []byte {
	size := 0
	for _, p := range f.proposals {
		size += p.size
	}
	return f.body[len(f.body)-size:]
}
