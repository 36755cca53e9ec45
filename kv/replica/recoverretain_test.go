package replica

import (
	"sync/atomic"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/replica/logstore"
)

func TestCompactionKeepsEntriesAfterOlderSnapshot(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		w := newLogWriter(t, logstore.Bolt)
		defer w.close()
		log := retainingLog{w.store.Logs, w.store.Snapshots, new(atomic.Bool)}
		log.retain.Store(true)
		remove := func(from, to, wantFirst uint64) {
			t.Helper()
			w.check(log.DeleteRange(from, to))
			if first, err := log.FirstIndex(); err != nil || first != wantFirst {
				t.Errorf("after removing %d to %d the log begins at %d, want %d; %v", from, to, first, wantFirst, err)
			}
		}
		w.writeEach("INCR n", "INCR n") // 2, 3
		w.snapshot()
		remove(1, 2, 1)
		w.writeEach("INCR n", "INCR n", "INCR n") // 4 to 6
		w.snapshot()
		remove(1, 5, 4)
		remove(4, 5, 4)
		remove(4, 6, 0) // as when Raft installs a snapshot
	})
}
