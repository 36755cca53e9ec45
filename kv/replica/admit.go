package replica

import (
	"context"
	"errors"
	"slices"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/proposer"
	"pingd/kv/spec"
)

// writeSource is the path by which a write has reached this node. It determines what admitWrite may
// wait for.
type writeSource uint8

const (
	// fromDo is a write of a local client that has a goroutine of its own. Admission may wait until the
	// versions of the members are known.
	fromDo writeSource = iota
	// fromStart is a write of a local client whose goroutine serves other clients too. Admission must not
	// wait at all, not even for the lock on the data.
	fromStart
	// fromFollower is a group that a follower has forwarded to this node as the leader. Admission may lock
	// the data, but does not wait for the versions of the members, because the follower retries.
	fromFollower
)

// errAdmissionMayBlock reports that a write from Start has to be passed to Do.
var errAdmissionMayBlock = errors.New("admission needs the lock on the data")

// admission is the part of a write that may enter the log.
type admission struct {
	engine.Admission
	level    uint8 // the log format version that the commands need
	isLeader bool  // this node is the leader and has checked disk space and memory; not set for fromStart
}

// admitWrite decides which of cmds may enter the log. Every write of a client passes through it.
//
// It first chooses a log format version that every member can apply. On the leader it then checks disk
// space and memory. A follower leaves these two checks to the leader, which calls admitWrite again when
// the write arrives there.
//
// An error refuses all commands. Otherwise each refused command is replaced by an error reply, so that it
// does not affect the others: a group from a follower holds the commands of many clients.
func (r *Replica) admitWrite(ctx context.Context, cmds []engine.Command, source writeSource) (admission, error) {
	a := admission{Admission: engine.Admission{Cmds: cmds}}
	var err error
	if source == fromDo {
		a.level, err = r.awaitLevel(ctx, cmds)
	} else {
		a.level, err = r.levelFor(cmds)
	}
	if err != nil {
		return admission{}, err
	}
	if source == fromStart {
		if r.underPressure() && r.route().Self {
			return admission{}, errAdmissionMayBlock
		}
		return a, nil
	}
	a.isLeader = source == fromFollower || r.route().Self
	if !a.isLeader {
		return a, nil
	}
	if a.Admission, err = r.checkDiskAndMemory(cmds, a.level); err != nil {
		return admission{}, err
	}
	if a.Changed && source == fromDo {
		// The remaining commands may need another version than the original ones.
		if a.level, err = r.awaitLevel(ctx, a.Cmds); err != nil {
			return admission{}, err
		}
	}
	return a, nil
}

// underPressure reports whether disk space or memory is so short that the leader has to examine each write.
func (r *Replica) underPressure() bool {
	return r.diskRefusal.Load() != nil || r.engine.RefusesGrowth()
}

// deleteRoom is the space left in the last log segment below which a full disk refuses DEL too. The rest is kept
// for pingd's own writes, such as lease renewals, which an application that keeps deleting keys would crowd out.
const deleteRoom = 8 << 20

// checkDiskAndMemory is the leader's part of admitWrite. level is the log format version of cmds.
//
// It refuses all commands at once if the log cannot be written, if the disk's policy has left no
// write, or if the disk is full and the entry would be large. A full disk keeps only a small amount
// of room for the next entry (minRoom).
func (r *Replica) checkDiskAndMemory(cmds []engine.Command, level uint8) (engine.Admission, error) {
	level = max(level, r.fsm.Level()) // an entry never has a lower version than the log
	// diskRefusal is set while disks are nearly full. The less space is left, the fewer commands
	// the policy admits.
	why := r.diskRefusal.Load()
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

// refusesBlockedClient reports whether a lack of disk space has refused a blocking command, such as
// BLPOP, that carries a ONCE token. The token lets a retry receive the reply of an earlier attempt,
// which may have popped an element. The client's node retries after a refusal of the complete
// group, but would treat an error reply as the final outcome. In a.Cmds, a refused command is
// replaced by a Literal reply.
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

// blocksWithToken reports whether c is, or contains, a blocking command with a ONCE token.
func blocksWithToken(c engine.Command) bool {
	if c.Txn != nil {
		return slices.ContainsFunc(c.Txn.Cmds, blocksWithToken)
	}
	once := c.ResolveOnce()
	return once != nil && once.Inner.Spec != nil && once.Inner.Spec.Is(spec.Blocking)
}

// encodeAdmittedGroup returns the encoding of a forwarded group after its admission. encoded is the group as
// it arrived. If every command was refused for lack of memory, the group is refused and takes no space in the log.
func encodeAdmittedGroup(g fsm.Group, encoded []byte, a engine.Admission) ([]byte, error) {
	if !a.Changed {
		return encoded, nil
	}
	// A refused transaction has a different error text, so it needs its own reply.
	hasTxn := slices.ContainsFunc(g.Cmds, func(c engine.Command) bool { return c.Txn != nil })
	if a.Refused == len(g.Cmds) && !hasTxn {
		return nil, memoryError{}
	}
	b := fsm.AppendGroup(make([]byte, 0, len(encoded)), g.Origin, len(g.Cmds))
	for i := range a.Cmds {
		b = fsm.AppendCommand(b, &a.Cmds[i])
	}
	for range a.Postponed {
		b = fsm.AppendCommand(b, &engine.Command{Literal: []byte{}}) // an empty reply means postponed
	}
	return b, nil
}

// memoryError refuses a forwarded group for lack of memory.
type memoryError struct{}

func (memoryError) Error() string { return engine.OutOfMemory }

// spaceError is an ErrNoSpace that names the disk.
type spaceError string

func (e spaceError) Error() string        { return string(e) }
func (e spaceError) Is(target error) bool { return target == ErrNoSpace }
