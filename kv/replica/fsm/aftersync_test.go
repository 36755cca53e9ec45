package fsm

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// recorder is a state machine that records the entries that reach it.
type recorder struct {
	StateMachine
	got []uint64
}

func (r *recorder) Apply(l *raft.Log) any { r.got = append(r.got, l.Index); return l.Index }

func (r *recorder) StoreConfiguration(index uint64, _ raft.Configuration) {
	r.got = append(r.got, index)
}
func (r *recorder) Snapshot() (raft.FSMSnapshot, error) { return nil, nil }

// Once entry 3 cannot be synced, neither it nor any later entry reaches the state machine, and no
// snapshot is taken.
func TestNothingIsAppliedAfterFailedSync(t *testing.T) {
	r := &recorder{}
	m := AfterSync(r, func(index uint64) error {
		if index == 3 {
			return errors.New("disk fails")
		}
		return nil
	})
	if got := m.Apply(&raft.Log{Index: 1}); got != uint64(1) {
		t.Errorf("the result of the state machine is %v", got)
	}
	m.StoreConfiguration(2, raft.Configuration{})
	if _, err := m.Snapshot(); err != nil {
		t.Error(err)
	}
	for index := uint64(3); index < 5; index++ {
		if got := m.Apply(&raft.Log{Index: index}); got != nil {
			t.Errorf("entry %d was applied: %v", index, got)
		}
	}
	m.StoreConfiguration(5, raft.Configuration{})
	if len(r.got) != 2 {
		t.Errorf("entries %v were applied, want 1 and 2", r.got)
	}
	// Raft would label the snapshot with index 5, although entries 3 to 5 were not applied.
	if _, err := m.Snapshot(); !errors.Is(err, ErrStopped) {
		t.Errorf("Snapshot returned %v, want ErrStopped", err)
	}
}
