package replica

import (
	"fmt"
	"math/rand/v2"

	"pingd/kv/engine"
)

// evict returns the commands that make room for an entry with size bytes of commands. They
// go through the log, so that every replica removes the same keys.
func (r *Replica) evict(size int) []engine.Command {
	return r.engine.Evictions(r.now().UnixMilli(), size, rand.Uint64())
}

// whyWritesAreRefused returns the error code that clients get and its cause, or "" if this node would
// accept all writes as the leader.
func (r *Replica) whyWritesAreRefused() string {
	if why := r.diskRefusal.Load(); why != nil {
		return *why
	}
	if !r.engine.RefusesGrowth() {
		return ""
	}
	used, limit := r.engine.MemoryUsage()
	return fmt.Sprintf("OOM writes that may grow the data are refused: memory is full on node %s: the data takes %.1f MiB and the limit is %.1f MiB; delete keys, or raise --store-maxmemory",
		r.cfg.Name, float64(used)/(1<<20), float64(limit)/(1<<20))
}
