package mvcc

// KeyValue is the state of a key at one revision. It is immutable and may be shared between
// goroutines, and so are Key and Value.
type KeyValue struct {
	Key, Value     []byte
	CreateRevision int64
	ModRevision    int64
	Version        int64 // the number of puts since the key was created, or 0 if this is a deletion
	Lease          int64
	Sub            uint32 // the position of this change among the changes of ModRevision
	Cause          Cause
}

// Deleted reports whether kv records the deletion of its key. Only Key, ModRevision, Sub and Cause
// are set then.
func (kv *KeyValue) Deleted() bool { return kv.Version == 0 }

// Cause says why a key changed. The v2 API reports it as the action of an event.
type Cause uint8

// These are the causes. They are part of the log format.
const (
	Plain     Cause = iota // an ordinary put or delete
	Expired                // the key's lease, or its Redis TTL, ran out
	Created                // a v2 put with prevExist=false
	Updated                // a v2 put with prevExist=true
	Swapped                // a v2 put or delete with prevValue or prevIndex
	Refreshed              // a v2 put that only restarts the TTL

	lastCause = Refreshed
)

// Event is one change of a key.
type Event struct {
	KV   *KeyValue // the new state; its ModRevision is the revision of the event
	Prev *KeyValue // the state before, or nil if the key was absent or that state has been compacted
}

// Response is the result of a Request.
type Response struct {
	Revision int64 // of the keyspace after the request

	Result // for Request.Op

	// Leases holds the new lease for Request.Grant, and one element for each ID of Request.Renew. A
	// lease that does not exist has a TTL of 0.
	Leases []Lease
}

// Result is the result of an Op. The field that corresponds to the operation is set.
type Result struct {
	Range  *RangeResult
	Put    *PutResult
	Delete *DeleteResult
	Txn    *TxnResult
}

// RangeResult is the result of a Range.
type RangeResult struct {
	Revision int64 // what etcd reports in the header of this result
	KVs      []*KeyValue
	More     bool
	Count    int64
	KeysOnly bool // the caller must ignore the values of KVs, and the encoding omits them
}

// PutResult is the result of a Put.
type PutResult struct {
	Revision int64
	Prev     *KeyValue // only with Put.PrevKV
}

// DeleteResult is the result of a Delete.
type DeleteResult struct {
	Revision int64 // what etcd reports in the header of this result
	Deleted  int64
	Prev     []*KeyValue // only with Delete.PrevKV
}

// TxnResult is the result of a Txn.
type TxnResult struct {
	Succeeded bool
	Results   []Result
}

// Lease describes a lease.
type Lease struct {
	ID       int64
	TTL      int64 // seconds, as granted
	Deadline int64 // log time at which the lease expires, in unix milliseconds
	Private  bool  // created by Put.TTL
}

// Stats describes the size of the keyspace.
type Stats struct {
	Revision     int64 `json:"revision"`
	Compacted    int64 `json:"compacted_revision"`
	Keys         int64 `json:"keys"`
	Leases       int64 `json:"leases"`
	Bytes        int64 `json:"bytes"` // current keys, values and leases, which count toward Quota
	HistoryBytes int64 `json:"history_bytes"`
	Quota        int64 `json:"quota_bytes"`
	Full         bool  `json:"full,omitempty"` // the quota is (nearly) used up: etcd's NOSPACE alarm
}
