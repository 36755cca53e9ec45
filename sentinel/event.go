package sentinel

import (
	"fmt"
	"strconv"
)

// Event is a Pub/Sub message. Its channel and text are the same as in Redis Sentinel; see "Pub/Sub
// messages" in the Sentinel documentation.
type Event struct {
	Channel string // such as +switch-master
	Text    string
}

// transition collects the events that lead from one state to the next.
type transition struct {
	masterName        string
	prev              state // prev.down is true if there was no live leader
	next              *state
	events            []Event
	replicasAnnounced bool // addReplicas has been called
}

func (t *transition) add(channel, text string) {
	t.events = append(t.events, Event{Channel: channel, Text: text})
}

// asMaster, asSlave and asSentinel format the description of an instance in the text of an event.
func (t *transition) asMaster(n Node) string {
	return "master " + t.masterName + " " + n.Host + " " + n.port()
}

func (t *transition) asSlave(n, master Node) string {
	return fmt.Sprintf("slave %s %s %s @ %s %s %s", n.addr(), n.Host, n.port(), t.masterName, master.Host, master.port())
}

func (t *transition) asSentinel(n, master Node) string {
	return fmt.Sprintf("sentinel %s %s %d @ %s %s %s",
		n.sentinelID(), n.Host, n.SentinelPort, t.masterName, master.Host, master.port())
}

// addFirstMaster adds the events for the first leader that the endpoint learns of.
func (t *transition) addFirstMaster() {
	t.add("+monitor", t.asMaster(t.next.master)+" quorum "+strconv.Itoa(t.next.quorum()))
	t.addReplicas()
	for _, n := range t.next.otherSentinels() {
		t.add("+sentinel", t.asSentinel(n, t.next.master))
	}
}

// addReplicas adds +slave for every replica of the new master.
func (t *transition) addReplicas() {
	for _, n := range t.next.replicas() {
		t.add("+slave", t.asSlave(n, t.next.master))
	}
	t.replicasAnnounced = true
}

func (t *transition) addMasterDown() {
	m := t.prev.master
	t.add("+sdown", t.asMaster(m))
	t.add("+odown", fmt.Sprintf("%s #quorum %d/%d", t.asMaster(m), t.next.quorum(), t.next.quorum()))
}

func (t *transition) addMasterUp() {
	t.add("-sdown", t.asMaster(t.next.master))
	t.add("-odown", t.asMaster(t.next.master))
}

func (t *transition) addNewEpoch() {
	if t.next.view.Term > t.prev.view.Term {
		t.add("+new-epoch", strconv.FormatUint(t.next.view.Term, 10))
	}
}

// addFailover adds the events for a change of the leader or of its address.
func (t *transition) addFailover() {
	oldMaster, newMaster := t.prev.master, t.next.master
	oldNode, stillMember := t.next.view.node(oldMaster.Name)
	// demoted is true if the old master is still running, and is now a replica.
	demoted := stillMember && oldNode.Alive && oldNode.Name != newMaster.Name
	if !t.prev.down && !demoted {
		t.addMasterDown()
	}
	t.addNewEpoch()
	t.add("+elected-leader", t.asMaster(oldMaster))
	t.add("+promoted-slave", t.asSlave(newMaster, oldMaster))
	t.add("+role-change", t.asSlave(newMaster, oldMaster)+" new reported role is master")
	t.add("+switch-master", fmt.Sprintf("%s %s %s %s %s", t.masterName, oldMaster.Host, oldMaster.port(), newMaster.Host, newMaster.port()))
	t.addReplicas()
	if demoted {
		t.add("+convert-to-slave", t.asSlave(oldNode, newMaster))
	}
	t.add("+failover-end", t.asMaster(newMaster))
	switch {
	case demoted && t.prev.down:
		// The old master was reported down, but it is up as a replica.
		t.add("-sdown", t.asSlave(oldNode, newMaster))
	case stillMember && !demoted && oldNode.Name != newMaster.Name:
		// The old master is now a replica that is down.
		t.add("+sdown", t.asSlave(oldNode, newMaster))
	}
}

// addMembershipChanges adds the events for nodes that were added or removed, or that failed or
// recovered.
func (t *transition) addMembershipChanges() {
	m := t.next.master
	for _, n := range t.next.view.Nodes {
		before, existed := t.prev.view.node(n.Name)
		isReplica := n.Name != m.Name
		hasNewAddress := !existed || before.addr() != n.addr()
		if isReplica && !t.replicasAnnounced && hasNewAddress {
			t.add("+slave", t.asSlave(n, m))
		}
		isOtherSentinel := n.SentinelPort != 0 && n.Name != t.next.view.Self
		if isOtherSentinel && (!existed || before.SentinelPort != n.SentinelPort) {
			t.add("+sentinel", t.asSentinel(n, m))
		}
		if !existed || (n.Name == t.prev.master.Name && t.replicasAnnounced) {
			continue // a new node has no earlier state, and addFailover has covered the old master
		}
		t.addHealthChanges(before, n, isReplica)
	}
	for _, n := range t.prev.view.Nodes {
		if _, still := t.next.view.node(n.Name); !still {
			// Redis Sentinel has no event for the removal of a node. This event makes clients fetch
			// the lists of nodes again.
			t.add("+reset-master", t.asMaster(m))
			return
		}
	}
}

// addHealthChanges adds the events for a node that restarted, failed or recovered.
func (t *transition) addHealthChanges(before, n Node, isReplica bool) {
	m := t.next.master
	if isReplica && n.RunID != "" && before.RunID != "" && n.RunID != before.RunID {
		t.add("+reboot", t.asSlave(n, m))
	}
	if n.Alive == before.Alive {
		return
	}
	channel := "+sdown"
	if n.Alive {
		channel = "-sdown"
	}
	if isReplica {
		t.add(channel, t.asSlave(n, m))
	}
	if n.SentinelPort != 0 && n.Name != t.next.view.Self {
		t.add(channel, t.asSentinel(n, m))
	}
}
