package replica

import (
	"sync/atomic"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/replica/logstore"
)

// pingd recover can drop an entry only if it can replay the log from the older of the two
// snapshots. So retainingLog removes fewer entries than Raft asks for. The numbers in comments are
// log indexes.
func TestCompactionKeepsEntriesAfterOlderSnapshot(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		w := newLogWriter(t, logstore.Bolt)
		defer w.close()
		log := retainingLog{Log: w.store.Logs, snapshots: w.store.Snapshots, retain: new(atomic.Bool)}
		log.retain.Store(true)
		// remove asks to delete the entries from..to, and checks where the log begins afterwards; 0
		// means that it is empty.
		remove := func(from, to, wantFirst uint64) {
			t.Helper()
			w.check(log.DeleteRange(from, to))
			if first, err := log.FirstIndex(); err != nil || first != wantFirst {
				t.Errorf("after removing %d to %d the log begins at %d, want %d; %v", from, to, first, wantFirst, err)
			}
		}
		w.writeEach("INCR n", "INCR n") // 2, 3
		w.snapshot()
		remove(1, 2, 1)                           // with only one snapshot, a replay needs all entries
		w.writeEach("INCR n", "INCR n", "INCR n") // 4 to 6
		w.snapshot()
		remove(1, 5, 4) // the older snapshot covers only the entries up to 3
		remove(4, 5, 4)
		remove(4, 6, 0) // as when Raft installs a snapshot
	})
}
