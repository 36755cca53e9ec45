package blocking

import (
	"container/list"
	"time"

	"pingd/kv/replica"
)

// state is the stage of a waiter's life. The package comment lists the transitions.
type state uint8

const (
	// stateQueued means that the waiter is idle until one of its keys changes.
	stateQueued state = iota
	// stateDue means that an attempt on all of the waiter's keys will start soon.
	stateDue
	// stateRunning means that an attempt is in flight. Only the goroutine that runs the attempt
	// may change the state.
	stateRunning
	// stateAtLeader means that the command waits in the leader's queues. Only the leader's
	// response, or the loss of the connection to the leader, may change the state.
	stateAtLeader
	// stateDone means that the waiter has left its queues and has delivered its result.
	stateDone
)

// requests is a set of actions that a waiter must take when its current or due attempt ends
// without a reply.
type requests uint8

const (
	// requestAttempt makes the waiter due. It stays set until an attempt has found all keys empty.
	requestAttempt requests = 1 << iota
	// requestRecheck checks the waiter's keys again, because one of them may have changed.
	requestRecheck
	// requestLeave ends the wait.
	requestLeave
)

func (r requests) has(request requests) bool { return r&request != 0 }

// A waiter is a blocked command. Exactly one of pop and stream is set.
type waiter struct {
	pop    *popCommand
	stream *streamRead
	remote *replica.Question // the open waitRequest if the client is connected to another node, or nil

	since    time.Time // when the client began to wait
	clientID int64     // see Client.ID; 0 for a remote waiter

	// deliver is called once, with Manager.mu held, and must not block. The reply is nil if the
	// wait ended without one.
	deliver func(reply []byte)

	// Manager.mu protects the remaining fields.
	state    state
	deferred requests
	places   []place // one for each distinct key
}

// place is the position of a waiter in a queue.
type place struct {
	queue   *queue
	element *list.Element
}

// inFlight reports whether the store or the leader may be running the waiter's command right now.
func (w *waiter) inFlight() bool { return w.state == stateRunning || w.state == stateAtLeader }

// idle reports whether an attempt may start.
func (w *waiter) idle() bool { return w.state == stateQueued || w.state == stateDue }

// setState performs a transition. All changes of state go through it. The caller holds m.mu.
//
// m.numPops lets writes skip the lock while no pop waits on this node. A pop that waits at the
// leader counts in m.numAtLeader instead.
func (m *Manager) setState(w *waiter, to state) {
	from := w.state
	if m.onTransition != nil {
		m.onTransition(from, to)
	}
	w.state = to
	if from == stateAtLeader {
		m.numAtLeader--
		m.numPops.Add(1)
	}
	switch to {
	case stateAtLeader:
		m.numAtLeader++
		m.numPops.Add(-1)
	case stateDue:
		if w.stream != nil {
			go m.serveStreamRead(w)
		} else {
			m.due = append(m.due, w)
		}
	}
}

// scheduleAttempt arranges for an attempt on all of w's keys: soon if w is idle, and otherwise after
// the attempt in flight. For a pop, the caller must also start a round. The caller holds m.mu.
func (m *Manager) scheduleAttempt(w *waiter) {
	w.deferred |= requestAttempt
	if w.state == stateQueued {
		m.setState(w, stateDue)
	}
}

// keepWaiting ends an attempt, or a stay at the leader, that produced no reply, and carries out the
// deferred requests. The caller holds m.mu.
func (m *Manager) keepWaiting(w *waiter) {
	if w.deferred.has(requestLeave) && !m.mustAttemptBeforeLeaving(w) {
		m.finish(w, nil)
		return
	}
	if w.deferred.has(requestAttempt) {
		m.setState(w, stateDue)
	} else {
		m.setState(w, stateQueued)
	}
	if w.pop != nil && w.deferred.has(requestAttempt|requestRecheck) {
		w.deferred &^= requestRecheck
		for _, p := range w.places {
			m.serveSoon(p.queue)
		}
	}
}

// mustAttemptBeforeLeaving reports whether w is a pop that has seen an element and has yet to try
// to take it. Such a pop must not time out first: however short its timeout, BLPOP on a list with
// elements returns one. The caller holds m.mu.
func (m *Manager) mustAttemptBeforeLeaving(w *waiter) bool {
	return w.pop != nil && w.deferred.has(requestAttempt) && !m.stopped
}

// leave ends the wait of w as soon as no element can be lost by doing so. If the client has
// disconnected, leave does not wait for an attempt that has yet to start.
func (m *Manager) leave(w *waiter, disconnected bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch w.state {
	case stateQueued:
		m.finish(w, nil)
	case stateDue:
		if !disconnected && m.mustAttemptBeforeLeaving(w) {
			w.deferred |= requestLeave
		} else {
			m.finish(w, nil)
		}
	case stateRunning:
		w.deferred |= requestLeave
	case stateAtLeader:
		w.deferred |= requestLeave
		m.cancelAtLeader(w)
	case stateDone:
	}
}

// finish removes w from its queues and delivers the reply, which may be nil. The caller holds m.mu.
func (m *Manager) finish(w *waiter, reply []byte) {
	m.setState(w, stateDone)
	m.dequeue(w)
	w.deliver(reply)
}
