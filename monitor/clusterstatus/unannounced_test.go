package clusterstatus

import (
	"testing"
	"time"

	"pingd/integration/testkit"
)

// A process announces itself with a key in the store. If that key disappears while the process
// still responds, the process stays in the state.
func TestProcessThatRespondsIsAliveWithoutItsAnnouncement(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		status := newStatus(time.Now())
		status.Name = "s1"
		c := newCollector(t, "" /* secret */, startProcess(t, "s1", status, "" /* past */, "" /* secret */))
		if _, err := c.State(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.nodes.Store(&[]Announcement{}) // no announcements any more
		for range 2 {
			state, err := c.State(t.Context())
			if err != nil || len(state.Nodes) != 1 || !state.Nodes[0].Alive || state.Leader != "s1" {
				t.Fatalf("nodes %+v, leader %q, error %v", state.Nodes, state.Leader, err)
			}
		}
	})
}

// A process without an announcement is listed only while it responds, and is polled only for a
// while after its last response.
func TestUnannouncedProcessIsForgotten(t *testing.T) {
	began := time.Now()
	a, status := Announcement{Name: "s1"}, &ProcessStatus{Name: "s1", Started: began}
	var recent recentProcesses
	recent.record(began, a, true /* announced */, status)

	if recent.record(began, a, false /* announced */, nil) {
		t.Error("a process without an announcement and without a response is listed")
	}
	if len(recent.withUnannounced(began.Add(pollUnannouncedFor), nil)) != 1 {
		t.Error("one missed response ends the polling")
	}
	if len(recent.withUnannounced(began.Add(2*pollUnannouncedFor), nil)) != 0 {
		t.Error("a silent process is polled forever")
	}

	recent.record(began, a, true /* announced */, status)
	if recent.record(began, a, false /* announced */, &ProcessStatus{Name: "s1", Started: began.Add(time.Second)}) {
		t.Error("another process at the same address is listed")
	}
}
