package blocking

import (
	"bytes"
	"errors"
	"time"

	"pingd/kv/replica"
)

// This file holds the follower's side of waiting at the leader: it sends the pops of this node's
// clients to the leader's queues, each under a ONCE token, and handles the responses.

// maxAtLeader limits the pops that one node sends to the leader. Each occupies a request on the
// connection to the leader, and the limit leaves room for cancellations. Further pops wait locally.
const maxAtLeader = 3000

// sendToLeader sends a pop to the leader's queues. It returns false if the pop has to wait on this
// node for now, in which case a later round sends it. The caller holds m.mu.
//
// A pop in stateDue makes its attempt first. An earlier attempt with an unknown outcome may have
// stored an element under the pop's token, and the leader would queue the pop without looking for
// that element.
func (m *Manager) sendToLeader(w *waiter) bool {
	if w.state == stateDone || w.state == stateAtLeader {
		return true
	}
	if w.state == stateQueued && !m.leaderTooOld && m.numAtLeader < maxAtLeader {
		if w.pop.token == noToken {
			w.pop.token = ownToken
			w.pop.once = m.tokens.newOncePrefix()
		}
		request := encodeWaitRequest(w.pop, time.Since(w.since))
		err := m.store.AskLeader(request, func(response []byte, err error) {
			m.handleLeaderResponse(w, response, err)
		})
		if err == nil {
			m.setState(w, stateAtLeader)
			return true
		}
	}
	m.sendToLeaderLater()
	return false
}

// handleLeaderResponse ends the stay of w at the leader, after the leader has responded or the
// connection to it has failed.
func (m *Manager) handleLeaderResponse(w *waiter, response []byte, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if errors.Is(err, replica.ErrLevel) {
		m.leaderTooOld = true
	}
	// The response is the client's reply, or responseUnknown, or empty if the leader gives the pop
	// back unserved.
	switch {
	case bytes.Equal(response, responseUnknown), errors.Is(err, replica.ErrUncertain):
		m.resolveUnknownOutcome(w)
	case len(response) > 0:
		m.finish(w, response)
	default:
		w.deferred |= requestRecheck // this node has not watched the keys in the meantime
		m.keepWaiting(w)
		m.sendToLeaderLater()
	}
}

// cancelAtLeader asks the leader to end the wait of w. The caller holds m.mu.
func (m *Manager) cancelAtLeader(w *waiter) {
	request := append([]byte{cancelRequest}, w.pop.onceToken()...)
	// An error means that the connection has failed, which also fails the waitRequest.
	_ = m.store.AskLeader(request, func([]byte, error) {})
}

// sendToLeaderLater arranges for a later round to call sendUnsentPops. If the leader is too old, the
// pops stay until LeaderChanged starts a round. The caller holds m.mu.
func (m *Manager) sendToLeaderLater() {
	m.hasUnsent = true
	if !m.leaderTooOld {
		m.startRoundLater()
	}
}

// sendUnsentPops sends the leader the pops of local clients that are queued on this follower.
func (m *Manager) sendUnsentPops() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.hasUnsent || m.roundDelayed || m.leaderTooOld {
		return
	}
	m.hasUnsent = false
	if m.store.IsLeader() {
		return
	}
	for _, q := range m.popQueues {
		for element := q.waiters.Front(); element != nil; element = element.Next() {
			w := element.Value.(*waiter)
			if w.remote != nil { // the client is connected to another node
				continue
			}
			switch w.state {
			case stateQueued:
				if !m.sendToLeader(w) {
					return // the remaining pops would fail too
				}
			case stateDue, stateRunning: // send the pop after its attempt
				m.sendToLeaderLater()
			}
		}
	}
}
