package fsm

import (
	"errors"

	"github.com/hashicorp/raft"
)

// ErrStopped means that this node's state machine applies no more entries and the node has to exit.
// Other nodes may still apply the entry.
var ErrStopped = errors.New("this node applies no more entries")

// AfterSync wraps m so that it receives each entry only after the entry is on this node's disk. No
// reply, read or snapshot can then contain an entry that a power cut would lose.
//
// await waits until the entry at index is on the disk, and returns an error if it never will be.
// After such an error m receives no more entries, and the node has to exit.
func AfterSync(m StateMachine, await func(index uint64) error) StateMachine {
	return &afterSync{StateMachine: m, await: await}
}

type afterSync struct {
	StateMachine
	await  func(index uint64) error
	failed bool // used only by the goroutine that applies entries
}

// waitForDisk waits until the entry at index is on the disk, and reports whether it may be applied.
func (a *afterSync) waitForDisk(index uint64) bool {
	a.failed = a.failed || a.await(index) != nil
	return !a.failed
}

// Apply applies one entry. It returns nil if the entry could not be written to the disk.
func (a *afterSync) Apply(l *raft.Log) any {
	if !a.waitForDisk(l.Index) {
		return nil
	}
	return a.StateMachine.Apply(l)
}

func (a *afterSync) StoreConfiguration(index uint64, c raft.Configuration) {
	if a.waitForDisk(index) {
		a.StateMachine.StoreConfiguration(index, c)
	}
}

// Snapshot captures the state. It fails after an entry was withheld, because Raft would label the
// snapshot with the index of the last entry that it passed to Apply.
func (a *afterSync) Snapshot() (raft.FSMSnapshot, error) {
	if a.failed {
		return nil, ErrStopped
	}
	return a.StateMachine.Snapshot()
}
