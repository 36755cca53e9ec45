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

// resolveWrites passes each proposal of a frame of writes its replies, or queues it again.
func (pr *Proposer) resolveWrites(f *frame, replies *engine.Replies, local bool) {
	if n := count(f.proposals); replies.Len() != n || replies.Applied(0) == n {
		f.resolve(replies, local)
		return
	}
	// Commands for a store that has become full must pass the caller's admission again.
	requeues := !local || !pr.cfg.Engine.RefusesGrowth()
	applied, from := replies.Applied(0), 0
	bodies := f.commands()
	var postponed []*proposal
	for _, p := range f.proposals {
		body, n := bodies[:p.size], p.n
		bodies = bodies[p.size:]
		if from >= applied && requeues {
			p.body = bytes.Clone(body)
			postponed = append(postponed, p)
		} else {
			p.finish(outcome{replies: replies, from: from, postponed: min(max(from+n-applied, 0), n), local: local})
		}
		from += n
	}
	pr.mu.Lock()
	for _, p := range postponed {
		pr.bytes += len(p.body)
	}
	pr.writes = slices.Insert(pr.writes, 0, postponed...)
	pr.mu.Unlock()
}

// commands returns the encoded commands of a frame, without its head.
func (f *frame) commands() []byte {
	size := 0
	for _, p := range f.proposals {
		size += p.size
	}
	return f.body[len(f.body)-size:]
}
