package fsm

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"pingd/kv/engine"
)

// removeMember applies the removal of a member at the given log time, in milliseconds.
func removeMember(r *testFSM, name string, at int64) {
	r.apply(AppendPayload(nil, KindRemoveMember, engine.Stamp{UnixMilli: at}, []byte(name)))
}

// A node is removed while one of its groups is sent for the second time, after a change of leader
// for example. The node's session, which holds the replies to its recent groups, must outlive the
// removal, so that the repeated INCR returns 1 again.
func TestGroupOfRemovedNodeIsAppliedOnce(t *testing.T) {
	r := newTestFSM(t)
	o := Origin{Node: "n", Incarnation: 1, Number: 1, Oldest: 1}
	if got, err := r.applyGroup(o, "INCR", "k"); got != ":1" || err != nil {
		t.Fatal(got, err)
	}
	removeMember(r, "n", 1000)
	if got, err := r.applyGroup(o, "INCR", "k"); got != ":1" || err != nil {
		t.Fatalf("sent again after its node was removed: %q, %v", got, err)
	}
	other := newTestFSM(t)
	if err := other.Restore(io.NopCloser(bytes.NewReader(takeSnapshot(t, r.FSM)))); err != nil {
		t.Fatal(err)
	}
	if got, err := other.applyGroup(o, "INCR", "k"); got != ":1" || err != nil {
		t.Fatalf("sent again after a restore: %q, %v", got, err)
	}
	// The sessions of n are dropped by the first removal that is applied after sessionTTL. Only m
	// is then listed as removed.
	removeMember(other, "m", 1000+sessionTTL.Milliseconds()+1)
	if len(other.sessions) != 0 || len(other.removed) != 1 {
		t.Fatalf("sessions %v, removed %v", other.sessions, other.removed)
	}
}

// The sessions of a removed node are dropped after sessionTTL, but not if the node has joined
// again.
func TestRejoinedNodeKeepsItsSessions(t *testing.T) {
	r := newTestFSM(t)
	o := Origin{Node: "n", Incarnation: 1, Number: 1, Oldest: 1}
	if _, err := r.applyGroup(o, "INCR", "k"); err != nil {
		t.Fatal(err)
	}
	removeMember(r, "n", 1000)
	r.apply(AppendPayload(nil, KindMember, engine.Stamp{UnixMilli: 1001}, []byte(`{"name":"n"}`)))
	removeMember(r, "m", 1000+2*sessionTTL.Milliseconds())
	if len(r.sessions["n"]) != 1 {
		t.Fatal("the sessions of the node that rejoined were dropped")
	}
}

// A delayed snapshot must not undo entries that were applied after it was taken.
func TestOldSnapshotIsRefused(t *testing.T) {
	r := newTestFSM(t)
	o := Origin{Node: "n", Incarnation: 1, Number: 1, Oldest: 1}
	if _, err := r.applyGroup(o, "INCR", "k"); err != nil {
		t.Fatal(err)
	}
	old := takeSnapshot(t, r.FSM)
	o.Number = 2
	if _, err := r.applyGroup(o, "INCR", "k"); err != nil {
		t.Fatal(err)
	}
	if err := r.Restore(io.NopCloser(bytes.NewReader(old))); !errors.Is(err, ErrOldSnapshot) {
		t.Fatalf("Restore returned %v, want ErrOldSnapshot", err)
	}
	o.Number = 3
	if got, err := r.applyGroup(o, "INCR", "k"); got != ":3" || err != nil {
		t.Fatal(got, err)
	}
}
