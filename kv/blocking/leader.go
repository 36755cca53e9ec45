package blocking

import (
	"context"
	"sync"
	"time"

	"pingd/kv/replica"
)

// This file holds the leader's side of waiting at the leader: it queues the pops that followers
// send. A request arrives as a replica.Question, whose body starts with a byte for its kind and
// which is answered when the wait is over.

// remoteNode is another node whose clients wait at this one. Manager.mu protects its fields.
type remoteNode struct {
	numWaiters  int
	lastContact time.Time
	probe       func() // waits until the node has responded or is overdue
}

// handleRequest handles a request from the Manager of another node (see replica.ServerHooks). A
// request that is malformed, or that reaches a node that is not the leader, gets an empty response.
func (m *Manager) handleRequest(request replica.Question) {
	body := request.Body
	switch {
	case len(body) > 0 && body[0] == cancelRequest:
		m.mu.Lock()
		w := m.remoteWaiters[string(body[1:])]
		m.mu.Unlock()
		if w != nil {
			m.leave(w, false /* disconnected */)
		}
	case len(body) > 1 && body[0] == waitRequest && m.store.IsLeader():
		if pop, waited := m.decodeWaitRequest(body[1:]); pop != nil {
			m.startRemotePop(request, pop, time.Now().Add(-waited))
			return
		}
	}
	request.Answer(nil)
}

// startRemotePop queues the pop of another node's client and checks its keys. The wait ends at the
// latest when the connection to that node closes.
func (m *Manager) startRemotePop(request replica.Question, pop *popCommand, since time.Time) {
	token := string(pop.onceToken())
	w := &waiter{pop: pop, since: since, remote: &request}

	m.mu.Lock()
	if previous := m.remoteWaiters[token]; previous != nil { // sent on a connection that has failed
		m.dropRemoteWaiter(previous)
	}
	m.remoteWaiters[token] = w
	m.retainRemoteNode(request)
	stopWatching := context.AfterFunc(request.Ctx, func() { m.leave(w, true /* disconnected */) })
	w.deliver = func(reply []byte) {
		if m.remoteWaiters[token] == w {
			delete(m.remoteWaiters, token)
		}
		m.releaseRemoteNode(request.Node)
		stopWatching()
		request.Answer(reply)
	}
	m.enqueue(w)
	if !m.store.IsLeader() { // LeaderChanged may already have run, and would not see w
		m.dropRemoteWaiter(w)
		m.mu.Unlock()
		return
	}
	m.mu.Unlock()

	m.applyKeyCheck(w, parseLengths(m.readLocal(pop.lengthCommands()...)))
}

// dropRemoteWaiter returns a remote waiter to its node, now or after the attempt in flight. The
// caller holds m.mu.
func (m *Manager) dropRemoteWaiter(w *waiter) {
	if w.inFlight() {
		w.deferred |= requestLeave
	} else {
		m.finish(w, nil)
	}
}

// retainRemoteNode counts a new waiter of the node that sent request. The caller holds m.mu.
func (m *Manager) retainRemoteNode(request replica.Question) {
	node := m.remoteNodes[request.Node]
	if node == nil {
		node = &remoteNode{probe: request.Probe}
		m.remoteNodes[request.Node] = node
	}
	node.numWaiters++
	node.lastContact = time.Now()
}

// releaseRemoteNode undoes retainRemoteNode. The caller holds m.mu.
func (m *Manager) releaseRemoteNode(name string) {
	node := m.remoteNodes[name]
	node.numWaiters--
	if node.numWaiters == 0 {
		delete(m.remoteNodes, name)
	}
}

// contactValidFor is how long after a message from a node the leader does not probe that node. Busy
// workers send commands more often than this, so their elements do not wait for a round trip.
const contactValidFor = 2 * time.Millisecond

// probeRemoteNodes waits until each node with remote waiters has responded or is overdue. It does
// nothing unless needed, which is called with m.mu held, returns true.
//
// Afterwards, startAttempts drops the waiters of the nodes that did not respond. If such a node was
// only slow, it sends the commands again, and they regain their places in the queues.
func (m *Manager) probeRemoteNodes(needed func() bool) {
	var stale []*remoteNode
	m.mu.Lock()
	if len(m.remoteNodes) > 0 && needed() {
		for _, node := range m.remoteNodes {
			if time.Since(node.lastContact) > contactValidFor {
				stale = append(stale, node)
			}
		}
	}
	m.mu.Unlock()
	var probes sync.WaitGroup
	for _, node := range stale {
		probes.Go(func() {
			node.probe()
			m.mu.Lock()
			defer m.mu.Unlock()
			node.lastContact = time.Now() // if the probe failed, Question.Alive now reports false
		})
	}
	probes.Wait()
}
