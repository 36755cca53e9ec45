package blocking

import (
	"bytes"
	"errors"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
)

// maxAttempts is the number of waiters that one round or one batch of pushes serves at most.
const maxAttempts = 1024

var errMissingReplies = errors.New("ERR internal: the store returned too few replies")

// An attempt is one run of a pop in the store. Its waiter is in stateRunning.
type attempt struct {
	waiter *waiter
	cmd    engine.Command
	queue  *queue // the queue of the one key that cmd pops from; nil if cmd tries all keys

	settlesToken bool // cmd is popCommand.settleCommand
	batchIndex   int  // the position of cmd in the batch that insertAttempts built
}

// attemptOnAllKeys returns an attempt with the client's complete command. If an earlier attempt
// under this node's ONCE token had an unknown outcome (the token is in doubt), the attempt also
// settles the token.
func attemptOnAllKeys(w *waiter) attempt {
	if w.pop.token == ownTokenInDoubt {
		return attempt{waiter: w, cmd: w.pop.settleCommand(), settlesToken: true}
	}
	return attempt{waiter: w, cmd: w.pop.command(w.pop.args)}
}

// startAttempts picks the waiters that get the next n elements of q's key, oldest first, and
// appends their attempts. A move adds an element to its destination, so the waiters for the
// destination are served too. The caller holds m.mu.
func (m *Manager) startAttempts(attempts []attempt, q *queue, n int) []attempt {
	type supply struct {
		queue    *queue
		elements int
	}
	supplies := []supply{{queue: q, elements: n}}
	for i := 0; i < len(supplies); i++ {
		q, elements := supplies[i].queue, supplies[i].elements
		next := q.waiters.Front()
		for next != nil && elements > 0 {
			w := next.Value.(*waiter)
			next = next.Next()
			// The waiter is busy with another attempt, and looks at its keys again afterwards.
			if w.inFlight() {
				w.deferred |= requestRecheck
				continue
			}
			if w.remote != nil && !w.remote.Alive() { // an element for a dead node would be lost
				m.finish(w, nil)
				continue
			}
			if len(attempts) >= maxAttempts { // the next round continues here
				q.minLength = elements
				m.serveSoon(q)
				break
			}
			m.setState(w, stateRunning)
			attempts = append(attempts, attempt{waiter: w, cmd: w.pop.commandForKey(q.key), queue: q})
			if w.pop.moves {
				destination := w.pop.destination()
				if isError(m.readLocal(destination.lengthCommand()).Buf) {
					continue // the destination has the wrong type, so the element stays for the next waiter
				}
				if destinationQueue := m.popQueues[destination]; destinationQueue != nil {
					supplies = append(supplies, supply{queue: destinationQueue, elements: 1})
				}
			}
			elements--
		}
	}
	return attempts
}

// clientReply extracts the client's reply from the store's reply to a.cmd. It returns nil if the
// client has to keep waiting. As in Redis, a client that is already blocked is not disturbed when
// its key is replaced by a value of another type.
func (a *attempt) clientReply(reply []byte) []byte {
	switch {
	case a.settlesToken: // the replies to the pop and to EXISTS
		replies, _ := resp.ArrayBody(reply)
		reply = replies[:resp.Skip(replies)]
	case a.queue != nil && a.waiter.pop.moves: // the replies to LLEN and to the move
		if replies, ok := resp.ArrayBody(reply); ok {
			if isError(replies) {
				return nil
			}
			reply = replies[resp.Skip(replies):]
		}
	case a.queue != nil && isWrongType(reply):
		return nil
	}
	if resp.IsNull(reply) {
		return nil
	}
	return reply
}

// completeAttempt ends an attempt with the store's reply, and reports whether the wait is over.
func (m *Manager) completeAttempt(a *attempt, storeReply []byte) (done bool) {
	w, pop := a.waiter, a.waiter.pop
	reply := a.clientReply(storeReply)
	m.mu.Lock()
	defer m.mu.Unlock()

	usedUp := pop.isUsedUpReply(reply) // the token was settled earlier, and holds no element
	if reply != nil && !usedUp {
		// An error, or a reply that was stored under the token, leaves the element for the next waiter.
		elementMayRemain := isError(reply) || pop.token.mayHaveReply()
		m.finish(w, bytes.Clone(reply))
		if a.queue != nil && elementMayRemain {
			m.serveSoon(a.queue)
		}
		return true
	}

	if usedUp { // the engine returned the stored reply without looking at the keys
		w.deferred |= requestRecheck
	}
	// The attempt has shown that no element is stored under the token, so the pop may go to the
	// leader again.
	if usedUp || (a.queue == nil && pop.token.mayHaveReply()) {
		pop.markTokenEmpty(usedUp || a.settlesToken)
		m.sendToLeaderLater()
	}
	// An attempt that was requested is no longer needed once all keys have been found empty.
	onlyKeyWasEmpty := len(pop.keys) == 1 && pop.token != ownTokenInDoubt
	if a.queue == nil || onlyKeyWasEmpty {
		w.deferred &^= requestAttempt
	}
	m.keepWaiting(w)
	return w.state == stateDone
}

// isUnknownOutcome reports whether commands that failed with err may have been applied.
func isUnknownOutcome(err error) bool {
	return errors.Is(err, replica.ErrUncertain) || errors.Is(err, errMissingReplies)
}

// isTemporary reports whether err means that nothing was applied and that a retry may succeed.
func isTemporary(err error) bool {
	return errors.Is(err, replica.ErrNoLeader) || errors.Is(err, replica.ErrOverload)
}

// failAttempt ends an attempt with an error of the store. That ends the wait too, unless this
// node's token makes it safe to try again.
func (m *Manager) failAttempt(a *attempt, err error) {
	w := a.waiter
	unknown := isUnknownOutcome(err)
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case w.remote != nil && unknown: // the follower settles the token
		m.finish(w, responseUnknown)
	case w.remote != nil: // the follower retries
		m.finish(w, nil)
	case w.pop.token == ownTokenInDoubt, w.pop.token == ownToken && unknown: // running the command again returns the same element
		m.resolveUnknownOutcome(w)
		if a.queue != nil {
			// Do not start a round now, or a store that rejects commands would be retried in a busy loop.
			m.markReady(a.queue)
		}
		return
	default:
		m.finish(w, w.pop.storeErrorReply(err))
	}
	if a.queue != nil { // the element may still be there
		m.serveSoon(a.queue)
	}
}

// postponeAttempt ends an attempt that failed with a temporary error. A client that has only just
// sent its command gets the error, as it would for any other command. Such a client still has
// requestAttempt set, because no attempt has found its keys empty yet. A client that was already
// waiting keeps waiting, and the next round serves at least one waiter of the queue (minLength).
func (m *Manager) postponeAttempt(a *attempt, err error) {
	m.mu.Lock()
	if a.waiter.deferred.has(requestAttempt) {
		m.mu.Unlock()
		m.failAttempt(a, err)
		return
	}
	defer m.mu.Unlock()
	if a.queue != nil {
		a.queue.minLength = max(a.queue.minLength, 1)
		m.serveSoon(a.queue)
	}
	m.keepWaiting(a.waiter)
}
