package replica

import (
	"slices"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/proposer"
	"pingd/kv/spec"
)

// deleteRoom is the room in the last log segment below which only the reserve may use it. An
// application that keeps deleting keys would otherwise leave no room for renewals.
const deleteRoom = 8 << 20

// underPressure reports whether this node, as the leader, has to examine each write.
func (r *Replica) underPressure() bool { return r.refusal.Load() != nil || r.engine.RefusesGrowth() }

// admit decides, on the leader, which of cmds may enter the log. level is their log format version.
// An error refuses all of them. Otherwise each refused command is replaced by an error reply, so
// that it does not affect the others: a group from a follower holds the commands of many clients.
func (r *Replica) admit(cmds []engine.Command, level uint8) (engine.Admission, error) {
	level = max(level, r.fsm.Level()) // of the entry
	why := r.refusal.Load()
	if why == nil {
		return r.engine.Admit(cmds, level), nil
	}
	disk := engine.Disk{Policy: engine.NoGrowth, Error: *why}
	if r.space.isFull() {
		disk.Policy = engine.OnlyDeletes
		if r.space.measureRoom() < deleteRoom {
			disk.Policy = engine.OnlyFlushes
		}
	}
	if r.logStalled() {
		return engine.Admission{}, spaceError(*why)
	}
	a := r.engine.AdmitWithDisk(cmds, level, disk)
	first, _ := writeSpan(a.Cmds)
	nothingLeft := a.NoSpace > 0 && first < 0
	tooLarge := r.space.isFull() && len(fsm.AppendCommands(nil, a.Cmds)) > proposer.EntryTarget
	if nothingLeft || tooLarge || refusesBlockedClient(cmds, a) {
		return engine.Admission{}, spaceError(*why)
	}
	return a, nil
}

// refusesBlockedClient reports whether a lack of disk space has refused a blocking command that
// carries a token. An earlier attempt with that token may have popped an element. The client's node
// retries after a refusal of the whole group, but would take an error reply for the final outcome.
func refusesBlockedClient(cmds []engine.Command, a engine.Admission) bool {
	if a.NoSpace == 0 {
		return false
	}
	for i := range cmds {
		if a.Cmds[i].Literal != nil && blocksWithToken(cmds[i]) {
			return true
		}
	}
	return false
}

func blocksWithToken(c engine.Command) bool {
	if c.Txn != nil {
		return slices.ContainsFunc(c.Txn.Cmds, blocksWithToken)
	}
	cmd := c.Resolve()
	if cmd == nil || cmd.Name != "once" || !cmd.ArityOK(len(c.Args)) {
		return false
	}
	inner := spec.Find(c.Args[3:])
	return inner != nil && inner.Is(spec.Blocking)
}

// spaceError is an ErrNoSpace that names the disk.
type spaceError string

func (e spaceError) Error() string        { return string(e) }
func (e spaceError) Is(target error) bool { return target == ErrNoSpace }
