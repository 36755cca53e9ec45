package mvcc

import "time"

// KeyRange selects keys in etcd's notation. If End is empty, it selects only Key. If End is a single
// zero byte, it selects all keys from Key on. Otherwise it selects the keys in [Key, End).
type KeyRange struct{ Key, End []byte }

// Request is one change of the keyspace. Exactly one field is set.
type Request struct {
	Op // View.Read runs a read-only operation without the log

	Compact   *Compact
	Grant     *Grant
	Revoke    *Revoke
	Renew     *Renew
	Configure *Settings
	Load      *Load
}

// Op is one operation of a transaction. Exactly one field is set.
type Op struct {
	Range  *Range
	Put    *Put
	Delete *Delete
	Txn    *Txn
}

// Range reads keys. Its fields have the meaning that they have in etcd's RangeRequest.
type Range struct {
	KeyRange
	Limit      int64 // 0 or less means no limit
	Revision   int64 // 0 or less means the current revision
	SortOrder  SortOrder
	SortTarget SortTarget
	KeysOnly   bool
	CountOnly  bool

	MinModRevision, MaxModRevision       int64
	MinCreateRevision, MaxCreateRevision int64
}

// SortOrder is the order of the keys that a Range returns. The values are etcd's.
type SortOrder uint8

// These are the sort orders.
const (
	Unsorted SortOrder = iota
	Ascending
	Descending
)

// SortTarget is the field by which a Range sorts. The values are etcd's.
type SortTarget uint8

// These are the sort targets.
const (
	ByKey SortTarget = iota
	ByVersion
	ByCreateRevision
	ByModRevision
	ByValue
)

// Put sets a key.
type Put struct {
	Key, Value  []byte
	Lease       int64 // 0 means none
	PrevKV      bool  // return the previous state of the key
	IgnoreValue bool  // keep the current value
	IgnoreLease bool  // keep the current lease

	// TTL, if positive, attaches the key to a private lease of this many seconds, as the v2 API
	// needs. The lease ends when the key is deleted or is set without IgnoreLease. Lease must be 0.
	TTL   int64
	Cause Cause

	// Sequential appends the revision of the put to Key, as 20 decimal digits. The v2 API names the
	// entries of a queue in this way.
	Sequential bool
}

// Delete removes keys.
type Delete struct {
	KeyRange
	PrevKV bool // return the removed keys
	Cause  Cause
}

// Txn runs Success if all comparisons hold, and Failure otherwise. All its changes share one revision.
type Txn struct {
	Compare          []Compare
	Success, Failure []Op
}

// Compare is a condition on one field of all keys in a range.
type Compare struct {
	KeyRange
	Target CompareTarget
	Result CompareResult
	Number int64  // the operand, unless Target is CompareValue
	Value  []byte // the operand if Target is CompareValue
}

// CompareTarget is the field that a Compare examines. The values are etcd's.
type CompareTarget uint8

// These are the fields that can be compared.
const (
	CompareVersion CompareTarget = iota
	CompareCreateRevision
	CompareModRevision
	CompareValue
	CompareLease
)

// CompareResult is the operator of a Compare. The values are etcd's.
type CompareResult uint8

// These are the operators.
const (
	Equal CompareResult = iota
	Greater
	Less
	NotEqual
)

// Compact discards the history before a revision.
type Compact struct{ Revision int64 }

// Grant creates a lease.
type Grant struct {
	ID  int64 // 0 lets the keyspace choose
	TTL int64 // seconds
}

// Revoke ends a lease and deletes its keys.
type Revoke struct{ ID int64 }

// Renew restarts the TTL of leases. It creates no revision.
type Renew struct{ IDs []int64 }

// Load inserts keys and leases that were copied from another keyspace. A large copy takes several
// requests.
//
// The loaded keys are not changes that a watcher could see. So every Load raises the revision above
// Revision and above the revisions of all keys, and compacts the complete history, which makes
// watchers read the keys again. A Load without keys does only that.
type Load struct {
	Clear    bool        // first remove all keys and leases
	Leases   []Lease     // each starts with its full TTL, and replaces a lease with the same ID
	KVs      []*KeyValue // each keeps its revisions, its version and its lease, which must exist
	Revision int64
}

// Settings are the replicated limits of the keyspace. A zero field keeps the current value, which
// initially is the default.
type Settings struct {
	Quota        int64         // bytes of current keys, values and leases; default DefaultQuota
	HistoryAge   time.Duration // how long old revisions are kept; default DefaultHistoryAge
	HistoryBytes int64         // how many bytes of old revisions are kept; default DefaultHistoryBytes

	// Bridged lists the key prefixes that are shared with Redis database 0. Request.Configure adds
	// to the list.
	Bridged []string
}

// These are the default settings.
const (
	DefaultQuota        = 2 << 30
	DefaultHistoryAge   = time.Hour
	DefaultHistoryBytes = 64 << 20
)
