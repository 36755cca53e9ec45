package blocking

import (
	"bytes"
	"context"

	"pingd/kv/engine"
	"pingd/kv/resp"
)

// keyCheck is the result of counting the elements of a pop's keys. It describes the first key that
// has elements or holds the wrong type. The zero value means that all keys are empty.
type keyCheck struct {
	index  int    // of the key in popCommand.keys
	length int    // its number of elements
	err    []byte // the error reply, if the key holds the wrong type
}

// parseLengths evaluates the replies to popCommand.lengthCommands.
func parseLengths(replies *engine.Replies) keyCheck {
	for i := range replies.Len() {
		length, ok := resp.ParseIntReply(replies.At(i))
		if !ok {
			return keyCheck{index: i, err: bytes.Clone(replies.At(i))}
		}
		if length > 0 {
			return keyCheck{index: i, length: int(length)}
		}
	}
	return keyCheck{}
}

func (c keyCheck) allEmpty() bool { return c.length == 0 && c.err == nil }

// startPop queues the pop of a local client and serves it if an element is there already. On a
// follower, it otherwise sends the pop to the leader.
//
// The result reports whether the keys were checked by a linearizable read. This node's own data is
// not proof that they are empty, since it may lag or the node may have lost its leadership.
func (m *Manager) startPop(ctx context.Context, w *waiter) (confirmed bool) {
	mayHaveReply := w.pop.token.mayHaveReply()
	m.mu.Lock()
	m.enqueue(w) // before the check, so that no later push is missed
	m.mu.Unlock()

	lengths := w.pop.lengthCommands()
	local := parseLengths(m.readLocal(lengths...))
	if !local.allEmpty() || mayHaveReply {
		if handled := m.attemptNewPop(ctx, w, local); handled {
			return false
		}
	}
	if m.store.IsLeader() {
		return false
	}
	m.mu.Lock()
	sent := m.sendToLeader(w)
	m.mu.Unlock()
	if sent {
		return false
	}

	// The pop has to wait on this follower, which may not have seen the latest pushes.
	var out engine.Replies
	if err := m.store.Do(ctx, lengths, &out); err != nil {
		m.applyKeyCheck(w, keyCheck{err: errorReply(err)})
		return false
	}
	m.applyKeyCheck(w, parseLengths(&out))
	return true
}

// attemptNewPop runs a pop that has just arrived, on the client's goroutine. If older waiters are
// ahead of it, the pop is left to the next round, which serves them first. The result is false if
// the pop found nothing and has to wait.
func (m *Manager) attemptNewPop(ctx context.Context, w *waiter, local keyCheck) (handled bool) {
	m.mu.Lock()
	// A reply that is stored under the token belongs to this client wherever it is in the queue.
	mayRun := w.idle() && (w.isFirstInAllQueues() || w.pop.token.mayHaveReply())
	if mayRun {
		m.setState(w, stateRunning)
	}
	m.mu.Unlock()
	if !mayRun {
		if local.length == 0 {
			return false
		}
		m.applyKeyCheck(w, local)
		return true
	}

	a := attempt{waiter: w, cmd: w.pop.command(w.pop.args)}
	var out engine.Replies
	if err := m.DoAndServe(ctx, []engine.Command{a.cmd}, &out); err != nil {
		m.failAttempt(&a, err)
		return true
	}
	return m.completeAttempt(&a, out.Buf)
}

func (w *waiter) isFirstInAllQueues() bool {
	for _, p := range w.places {
		if p.queue.waiters.Front() != p.element {
			return false
		}
	}
	return true
}

// applyKeyCheck acts on the check of a new pop's keys. If a key has elements, the next round serves
// that many of the oldest waiters and then tries w. An error ends the wait, unless an attempt is in
// flight or may have popped an element.
func (m *Manager) applyKeyCheck(w *waiter, check keyCheck) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case w.state == stateDone:
	case check.length > 0:
		q := m.popQueues[w.pop.queueKey(check.index)]
		q.minLength = max(q.minLength, check.length)
		m.serveSoon(q)
		m.scheduleAttempt(w)
	case check.err != nil && w.idle() && !w.pop.outcomeUnknown():
		m.finish(w, check.err)
	}
}

// finalAttempt asks the store once more on behalf of a pop that has left its queues without a reply.
// It returns nil if there is no element.
func (m *Manager) finalAttempt(ctx context.Context, pop *popCommand) []byte {
	var out engine.Replies
	if !pop.token.mayHaveReply() { // usually the keys are empty, and a read avoids a log entry
		if err := m.store.Do(ctx, pop.lengthCommands(), &out); err != nil {
			return errorReply(err)
		}
		if parseLengths(&out).allEmpty() {
			return nil
		}
		out.Reset()
	}
	a := attemptOnAllKeys(&waiter{pop: pop})
	if err := m.DoAndServe(ctx, []engine.Command{a.cmd}, &out); err != nil {
		return pop.storeErrorReply(err)
	}
	reply := a.clientReply(out.Buf)
	if pop.isUsedUpReply(reply) || isWrongType(reply) {
		return nil
	}
	return reply
}

func isWrongType(reply []byte) bool { return bytes.HasPrefix(reply, []byte("-WRONGTYPE ")) }
