package blocking

import (
	"context"
	"errors"
	"slices"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
)

const (
	// retryDelay is the pause after an attempt that failed because the store had no leader or was
	// overloaded.
	retryDelay = 100 * time.Millisecond
	// roundDelay is the pause before a round that settles tokens or sends pops to the leader again.
	roundDelay = 20 * time.Millisecond
)

// Run serves ready queues and due pops in rounds until ctx is done. Whatever becomes ready during
// one round is served by the next. After Run has returned, blocked clients can still leave.
func (m *Manager) Run(ctx context.Context) {
	defer m.stopRounds()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		}
		m.awaitPause(ctx)
		m.probeRemoteNodes(m.hasReadyQueue)
		attempts := m.planRound()
		if len(attempts) > 0 && m.runAttempts(ctx, attempts) != nil {
			backoff.Sleep(ctx, retryDelay)
		}
		m.sendUnsentPops()
	}
}

// stopRounds releases the clients that were waiting for one more attempt before they leave.
func (m *Manager) stopRounds() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
	for _, w := range m.due {
		if w.state == stateDue && w.deferred.has(requestLeave) {
			m.finish(w, nil)
		}
	}
}

// planRound starts the attempts of a round: first for the ready queues, then for the due pops. A
// queue gets attempts for as many elements as its key has in this node's data, or for q.minLength,
// the number that the key is known to have had, if that is more.
func (m *Manager) planRound() []attempt {
	m.mu.Lock()
	var queues []*queue
	var reads []engine.Command
	for _, q := range m.ready {
		if q.ready {
			q.ready = false // an event from now on makes the queue ready again
			queues = append(queues, q)
			reads = append(reads, q.key.lengthCommand())
		}
	}
	m.ready = nil
	m.mu.Unlock()

	lengths := m.readLocal(reads...)

	m.mu.Lock()
	defer m.mu.Unlock()
	var attempts []attempt
	for i, q := range queues {
		length, _ := resp.ParseIntReply(lengths.At(i))
		elements := max(int(length), q.minLength) // this node's data may lag behind the leader's
		q.minLength = 0
		attempts = m.startAttempts(attempts, q, elements)
	}
	for _, w := range m.due {
		if w.state == stateDue {
			m.setState(w, stateRunning)
			attempts = append(attempts, attemptOnAllKeys(w))
		}
	}
	m.due = nil
	return attempts
}

// runAttempts sends attempts to the store in one batch and ends each of them. It returns an error
// only if the failure is temporary, in which case the caller should pause.
func (m *Manager) runAttempts(ctx context.Context, attempts []attempt) error {
	var out engine.Replies
	err := m.store.Do(ctx, commandsOf(attempts), &out)
	switch {
	case err == nil && out.Len() == len(attempts):
		for i := range attempts {
			m.completeAttempt(&attempts[i], out.At(i))
		}
	case isTemporary(err):
		for i := range attempts {
			m.postponeAttempt(&attempts[i], err)
		}
		return err
	case err != nil && len(attempts) > 1 && !errors.Is(err, replica.ErrUncertain):
		// One command may have caused the rejection, so it must not fail the others.
		for i := range attempts {
			_ = m.runAttempts(ctx, attempts[i:i+1]) // the next round retries a postponed attempt
		}
	default:
		if err == nil {
			err = errMissingReplies
		}
		for i := range attempts {
			m.failAttempt(&attempts[i], err)
		}
	}
	return nil
}

func commandsOf(attempts []attempt) []engine.Command {
	cmds := make([]engine.Command, len(attempts))
	for i := range attempts {
		cmds[i] = attempts[i].cmd
	}
	return cmds
}

// popKeyChanged marks the queue of an event's key as ready. A deletion takes the mark back, so a
// push whose elements were all popped in the same log entry causes no round. The caller holds m.mu.
func (m *Manager) popKeyChanged(e *engine.Event, typ keyType) {
	q := m.popQueues[queueKey{db: e.DB, typ: typ, name: string(e.Key)}]
	switch {
	case q == nil:
	case e.Name != "del":
		m.markReady(q)
	case q.minLength == 0: // otherwise the key is known to have had elements that this node may not see yet
		q.ready = false
	}
}

// markReady includes q in the next round. The caller holds m.mu.
func (m *Manager) markReady(q *queue) {
	if !q.ready {
		q.ready = true
		m.ready = append(m.ready, q)
	}
}

// serveSoon includes q in the next round and starts that round. The caller holds m.mu.
func (m *Manager) serveSoon(q *queue) {
	m.markReady(q)
	m.startRound()
}

// hasReadyQueue reports whether the next round has a queue to check. The caller holds m.mu.
func (m *Manager) hasReadyQueue() bool {
	return slices.ContainsFunc(m.ready, func(q *queue) bool { return q.ready })
}

// startRound makes Run start a round as soon as the current one is over.
func (m *Manager) startRound() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// startRoundLater starts a round within roundDelay. The caller holds m.mu.
func (m *Manager) startRoundLater() {
	if m.roundDelayed {
		return
	}
	m.roundDelayed = true
	time.AfterFunc(roundDelay, func() {
		m.mu.Lock()
		m.roundDelayed = false
		m.mu.Unlock()
		m.startRound()
	})
}
