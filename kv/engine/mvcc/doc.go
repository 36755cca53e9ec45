// Package mvcc is the keyspace behind etcd's API: ordered keys with revisions, their history, and
// leases. It follows the behaviour of etcd 3.7.
//
// The package is a deterministic state machine. It has no clock, no randomness, no goroutines and no
// I/O. A Store changes only through calls that the engine makes for log entries, and equal calls give
// equal responses and equal snapshot records on every replica. Readers use a View, which is an
// immutable copy of the state.
//
// # Data
//
// The obvious structure is one tree of all states by key and revision. In such a tree, every read of
// current keys has to step over old states and deletions, counting a range means scanning it, and
// compaction has to search for each state that it removes. So there are three trees:
//
//   - live holds the current keys. Reads at the current revision use nothing else.
//   - changes lists the puts and deletions in the order in which they happened, each with the state
//     that it replaced. Watchers read it, and compaction works through it from the oldest end.
//   - anchors holds, by key, the deletions and every eighth put of a key.
//
// To find the state of a key at an old revision, a read starts at the first anchor after that
// revision, or at the current state if there is none, and walks back through changes. The anchors keep
// this walk short for a key with many versions, while most puts need only one search, in live.
//
// The trees share one immutable KeyValue for each state. They are copy-on-write, so a View costs
// nothing when it is taken, and the next changes copy the nodes that they touch.
//
// # Compaction
//
// The history is discarded from its oldest end in bounded steps: by Maintain, and by each put in
// proportion to its size. A revision is discarded when it is older than Settings.HistoryAge, when the
// history is larger than Settings.HistoryBytes, or when a Compact request has asked for it. In a store
// with a small memory limit, the default size is smaller (see Store.SetMaxMemory).
//
// The last two reasons spare the newest five seconds, unless the puts in them exceed twice
// HistoryBytes. Otherwise one large deletion, or a Compact at the current revision, would cut off every
// watcher that is a moment behind. So there are two bounds: View.Compacted, below which reads fail and
// which a Compact raises at once, and View.Oldest, from which running watchers can still continue.
//
// The progress of this work is part of the state and of snapshots, so a replica that was restored from
// a snapshot continues exactly like the others.
//
// # Leases
//
// A lease has a deadline in log time, and exists until Maintain or a Revoke removes it together with
// its keys. Until then it can be renewed, even after its deadline. A private lease implements the TTL
// of one key for the v2 API, and also ends when that key leaves it.
//
// # Encoding
//
// Requests, responses and snapshot records are part of the log and snapshot formats. An existing
// layout never changes. A new field needs a new kind byte or a new flag, and a new log format
// version, because decoders reject kinds and flags that they do not know.
//
// A number is the unsigned varint of its two's complement. A string or a list (written [x]) begins
// with its length. Kinds, enumerations and flags (written {lowest bit, ...}) take one byte.
//
//	keyvalue  key value create mod version lease sub cause
//	lease     id ttl deadline {private}
//	settings  quota historyNanoseconds historyBytes [prefix]
//	compare   key end target result number value
//
//	request   0 (empty)
//	          1 key end limit revision minMod maxMod minCreate maxCreate order target {keysOnly, countOnly}
//	          2 key value lease ttl cause {prevKV, ignoreValue, ignoreLease, sequential}
//	          3 key end cause {prevKV}
//	          4 [compare] [request] [request]        Txn, with requests of the kinds 0 to 4
//	          5 revision                             Compact
//	          6 id ttl                               Grant
//	          7 id                                   Revoke
//	          8 [id]                                 Renew
//	          9 settings                             Configure
//	         10 {clear} revision [lease] [keyvalue]  Load
//
//	response  0 revision result [lease], or one byte that is an Error
//	result    0 (empty)
//	          1 revision count {more, keysOnly} [keyvalue]
//	          2 revision {hasPrevious} keyvalue, if it has one
//	          3 revision deleted [keyvalue]
//	          4 {succeeded} [result]
//
//	record    1 revision compacted oldest extendedAt released settings
//	          2 lease
//	          3 keyvalue                             a key before the oldest change
//	          4 millisecondsSincePrevious keyvalue   a change
//	          5 numberOfEarlierRecords
package mvcc
