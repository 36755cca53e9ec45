package replica

import (
	"fmt"
	"math/rand/v2"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

// evict returns the commands that make room for an entry with size bytes of commands. They
// go through the log, so that every replica removes the same keys.
func (r *Replica) evict(size int) []engine.Command {
	return r.engine.Evictions(r.now().UnixMilli(), size, rand.Uint64())
}

// memoryError refuses a whole group of another node.
type memoryError struct{}

func (memoryError) Error() string { return engine.OutOfMemory }

// admitGroup returns the encoded group of another node, with error replies in place of the commands
// that admit refuses. It returns an error if the whole group is refused.
func (r *Replica) admitGroup(g fsm.Group, encoded []byte, level uint8) ([]byte, error) {
	a, err := r.admit(g.Cmds, level)
	if err != nil || !a.Changed {
		return encoded, err
	}
	alone := a.Refused == len(g.Cmds)
	for i := range g.Cmds {
		alone = alone && g.Cmds[i].Txn == nil // a transaction has an error of its own
	}
	if alone {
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

// whyWritesAreRefused returns the error code that clients get and its cause, or "" if this node would
// accept all writes as the leader.
func (r *Replica) whyWritesAreRefused() string {
	if why := r.refusal.Load(); why != nil {
		return *why
	}
	if !r.engine.RefusesGrowth() {
		return ""
	}
	used, limit := r.engine.MemoryUsage()
	return fmt.Sprintf("OOM writes that may grow the data are refused: memory is full on node %s: the data takes %.1f MiB and the limit is %.1f MiB; delete keys, or raise --store-maxmemory",
		r.cfg.Name, float64(used)/(1<<20), float64(limit)/(1<<20))
}
