package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"pingd/kv/backoff"
	"pingd/kv/engine"
	"pingd/kv/replica/membership"
)

// A level is a version of the log format (see spec.Level). An entry may use a level only if every
// member supports it, because an older member could not apply the entry. This node learns the
// levels of the members from these sources:
//
//   - The log. Once it has an entry of some level, no older node is admitted or can run.
//   - The state that a running member reports to the prober. Nodes that run 0.2 report no level
//     there.
//   - The record that a member has announced in the log. It counts only after this node has caught
//     up, because the member may have changed its version since an old record.
//   - The leader, which reports what it has found out.
//
// A member about which no source says anything is not assumed to be old. Commands wait for it. If
// it stays absent, commands that can do without the higher level run at the highest level that is
// certain.

// lastUnreportedLevel is the level of 0.2, the last version whose state does not include its level.
const lastUnreportedLevel = 5

// errLevelPending means that it is not known yet whether every member supports a level. The command
// may be retried.
var errLevelPending = errors.New("CLUSTERDOWN the versions of the nodes are not known yet")

// levelRange holds what is known about the level of a node, or about the lowest level among the members.
type levelRange struct {
	atLeast, atMost uint8
	unknownNode     string // the member that limits atLeast
	olderNode       string // the member that limits atMost
}

// wantedLevel returns the level that an entry with cmds should have if every member supports it.
func (r *Replica) wantedLevel(cmds []engine.Command) uint8 {
	return max(r.cfg.levelOf(cmds), min(engine.LevelWanted(cmds), r.cfg.level))
}

// levelFor returns the level of the entry for cmds. That is wantedLevel, or a lower level if a
// member is known to be older. It returns ErrLevel if that member does not support the commands,
// and errLevelPending if a member's level is not known yet.
func (r *Replica) levelFor(cmds []engine.Command) (uint8, error) {
	wanted := r.wantedLevel(cmds)
	if wanted <= r.fsm.Level() {
		return wanted, nil
	}
	common := r.commonLevel()
	supported := min(wanted, common.atMost)
	switch {
	case supported < r.cfg.levelOf(cmds):
		return 0, fmt.Errorf("%w: node %s runs an older version of pingd; upgrade it, or remove it", ErrLevel, common.olderNode)
	// A member may support more than is certain, but a command has already waited for it in vain,
	// and the commands can do with the level that is certain.
	case supported > common.atLeast && common.atLeast >= r.cfg.levelOf(cmds) && r.stoppedWaitingFor(common.unknownNode):
		return common.atLeast, nil
	case supported > common.atLeast:
		return 0, fmt.Errorf("%w: waiting for node %s; the command was not applied", errLevelPending, common.unknownNode)
	}
	return supported, nil
}

// awaitLevel is like levelFor, but waits up to Config.RouteWait while a member's level is not
// known.
func (r *Replica) awaitLevel(ctx context.Context, cmds []engine.Command) (uint8, error) {
	level, err := r.levelFor(cmds)
	for waited := time.Duration(0); errors.Is(err, errLevelPending); waited += retryInterval {
		if waited >= r.cfg.RouteWait {
			if r.route().Name == "" {
				return 0, ErrNoLeader
			}
			name := r.commonLevel().unknownNode
			r.timedOutMember.Store(&name)
			return r.levelFor(cmds)
		}
		if !backoff.Sleep(ctx, retryInterval) {
			return 0, ErrCanceled
		}
		level, err = r.levelFor(cmds)
	}
	return level, err
}

// stoppedWaitingFor reports whether a command has already timed out waiting for the level of a
// member that is still absent.
func (r *Replica) stoppedWaitingFor(name string) bool {
	if awaited := r.timedOutMember.Load(); awaited == nil || *awaited != name {
		return false
	}
	_, running := r.runningState(name)
	return !running && r.hasCurrentRecords()
}

// Knows reports whether it is certain that every member supports a log format version.
func (r *Replica) Knows(level uint8) bool {
	return level <= r.fsm.Level() || level <= r.commonLevel().atLeast
}

// Lacks reports whether it is certain that some member does not support a log format version. While
// this node is unsure, both Knows and Lacks return false.
func (r *Replica) Lacks(level uint8) bool {
	return level > r.fsm.Level() && level > r.commonLevel().atMost
}

// commonLevel returns what is known about the highest level that every member supports.
func (r *Replica) commonLevel() levelRange {
	common := levelRange{atLeast: r.cfg.level, atMost: r.cfg.level, unknownNode: r.cfg.Name, olderNode: r.cfg.Name}
	servers := r.members.Servers()
	if len(servers) == 0 { // this node has not joined yet
		common.atLeast = 1
	}
	upToDate := r.hasCurrentRecords()
	for _, s := range servers {
		name := string(s.ID)
		if name == r.cfg.Name {
			continue
		}
		member := r.memberLevel(name, upToDate)
		if member.atLeast < common.atLeast {
			common.atLeast, common.unknownNode = member.atLeast, name
		}
		if member.atMost < common.atMost {
			common.atMost, common.olderNode = member.atMost, name
		}
	}
	common.atLeast = max(common.atLeast, r.fsm.Level())
	if leader, running := r.runningState(r.route().Name); running {
		common.atLeast = max(common.atLeast, min(leader.CommonLevel, r.cfg.level))
	}
	common.atMost = max(common.atMost, common.atLeast)
	return common
}

// memberLevel returns what is known about the level of another member.
func (r *Replica) memberLevel(name string, useRecord bool) levelRange {
	var recorded uint8
	if useRecord {
		recorded = r.recordedLevel(name)
	}
	// If the record is higher than the report, the member has just been restarted with another version, and
	// it is not clear yet which of the two is out of date.
	state, running := r.runningState(name)
	switch {
	case running && state.Level > 0:
		return levelRange{atLeast: state.Level, atMost: max(state.Level, recorded)}
	case recorded == 0 && running: // it runs 0.2 or older, and has no usable record
		return levelRange{atLeast: 1, atMost: lastUnreportedLevel}
	case recorded == 0: // nothing is known
		return levelRange{atLeast: 1, atMost: math.MaxUint8}
	case running: // it runs 0.2 or older, whatever its record says
		return levelRange{atLeast: min(recorded, lastUnreportedLevel), atMost: recorded}
	}
	return levelRange{atLeast: recorded, atMost: recorded}
}

// recordedLevel returns the level that a member has announced in the log, or 0 if it has announced
// nothing.
func (r *Replica) recordedLevel(name string) uint8 {
	record, _ := r.fsm.Member(name)
	switch {
	case record.Level > 0:
		return record.Level
	case record.Redis != "": // 0.1 announces its addresses and no level
		return 1
	}
	return r.bootstrapper.FounderLevel(name, record.Instance)
}

// hasCurrentRecords reports whether this node has applied what was committed a moment ago.
func (r *Replica) hasCurrentRecords() bool {
	if r.route().Self {
		return r.hasAppliedOwnTerm()
	}
	age, caughtUp := r.prober.Staleness()
	return caughtUp && age < r.cfg.StaleBound
}

// runningState returns the state of another member, if the process that has reported it still runs.
func (r *Replica) runningState(name string) (state membership.NodeState, running bool) {
	seen, ok := r.prober.LastSeen(name)
	return seen.State, ok && time.Since(seen.At) < membership.AliveFor && !r.prober.Disconnected(name)
}

// stateWithLevels returns the state that this node reports to the prober of another node.
func (r *Replica) stateWithLevels() membership.NodeState {
	state := r.state()
	state.Level = r.cfg.level
	if r.route().Self {
		state.CommonLevel = r.commonLevel().atLeast
	}
	return state
}
