package server

import (
	"sync"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica"
)

// An element that the leader pops for a client of a lost node is lost with it, and a node without power does not
// close its connection. So before the leader serves waiting clients, it checks that their nodes still respond.
// Waiters.takers then drops the clients of nodes that did not. If such a node was only slow, it sends their
// commands again, and they keep their places in the queue.

// contactValidFor is how long after a message from a node the leader does not check it again. Workers that are
// busy send commands more often than that, so their elements do not wait for a round trip.
const contactValidFor = 2 * time.Millisecond

// remoteNode is another node whose clients wait at this one. Waiters.mu protects its fields.
type remoteNode struct {
	waiters     int
	lastContact time.Time
	probe       func() // replica.Question.Probe
}

// addRemoteWaiter counts a waiting client of the node that sent q. ws is locked.
func (ws *Waiters) addRemoteWaiter(q replica.Question) {
	n := ws.remoteNodes[q.Node]
	if n == nil {
		n = &remoteNode{probe: q.Probe}
		ws.remoteNodes[q.Node] = n
	}
	n.waiters++
	n.lastContact = time.Now()
}

// removeRemoteWaiter undoes addRemoteWaiter. ws is locked.
func (ws *Waiters) removeRemoteWaiter(q replica.Question) {
	n := ws.remoteNodes[q.Node]
	n.waiters--
	if n.waiters == 0 {
		delete(ws.remoteNodes, q.Node)
	}
}

// probeRemoteNodes waits until each node with waiting clients has responded, or its response is overdue. It does
// nothing unless needed, which it calls with ws locked, returns true.
func (ws *Waiters) probeRemoteNodes(needed func() bool) {
	var stale []*remoteNode
	ws.mu.Lock()
	if len(ws.remoteNodes) > 0 && needed() {
		for _, n := range ws.remoteNodes {
			if time.Since(n.lastContact) > contactValidFor {
				stale = append(stale, n)
			}
		}
	}
	ws.mu.Unlock()
	var probes sync.WaitGroup
	for _, n := range stale {
		probes.Go(func() {
			n.probe()
			ws.mu.Lock()
			defer ws.mu.Unlock()
			n.lastContact = time.Now() // or else Question.Alive is false now
		})
	}
	probes.Wait()
}

// suppliesWaiters reports whether one of cmds may add an element that a client waits for. ws is locked.
func (ws *Waiters) suppliesWaiters(cmds []engine.Command) (supplies bool) {
	for i := range cmds {
		eachSupply(&cmds[i], func(k waitKey, _ int) { supplies = supplies || ws.queues[k] != nil })
	}
	return supplies
}
