package mvcc

// The numbers in this file decide which requests fail and when history is discarded. They are part
// of the log format, so changing one requires a new log format version.

// These limits are etcd's defaults.
const (
	MaxRequestBytes = 3 << 19 // the keys and values of one write: 1.5 MiB
	MaxTxnOps       = 128     // the longest list of a Txn, plus the longest lists of the Txns around it

	MinLeaseTTL = 2 // seconds; a shorter TTL is raised to it, except for a private lease
	MaxLeaseTTL = 9_000_000_000
)

// These limits have no counterpart in etcd.
const (
	// MaxLeaseKeys is the number of keys that one lease can have. They expire in one revision, which
	// cannot be refused or split.
	MaxLeaseKeys = 100_000

	// MaxBatch is the number of IDs in a Renew, and of keys and leases in a Load.
	MaxBatch = 100_000

	// MaxReadBytes is the size of the keys and values that View.Read returns at most.
	MaxReadBytes = 512 << 20

	maxReadSteps   = 120_000_000 // the work of View.Read: a few seconds
	maxTxnElements = 20_000      // the comparisons and operations of a Txn with all nested Txns
	maxBridged     = 1024        // prefixes in Settings.Bridged
	maxRevision    = 1 << 60     // accepted from a Load, far from an overflow
)

// These are the sizes that Stats and the quota count. They approximate the real memory.
const (
	keyOverhead = 112 // a KeyValue and its place in a tree, without the key and the value
	leaseBytes  = 64
	changeBytes = 32 // an element of View.changes
)

// These are the costs of requests, in the steps of the engine's budget.
const (
	seekSteps   = 40 // to find an item in a tree
	scanSteps   = 3  // to visit the next item
	putSteps    = 160
	deleteSteps = 80
	detachSteps = 30  // to remove a deleted key from its lease
	leaseSteps  = 120 // to grant, renew or remove a lease

	bytesPerStep = 64 // that are copied or compared

	// keyBytesPerStep applies to a key that is searched for, and therefore compared many times.
	keyBytesPerStep = 16

	resultSteps    = 8  // for a key in a response, in addition to its bytes
	resultOverhead = 32 // the bytes of a key in a response, without the key and the value

	// responseCopies is how many copies of a response from the log a node may hold.
	responseCopies = 3
)

// size returns the bytes that kv counts for in Stats. A nil kv has none.
func (kv *KeyValue) size() int64 {
	if kv == nil {
		return 0
	}
	return keySize(kv.Key, kv.Value)
}

func keySize(key, value []byte) int64 { return int64(keyOverhead + len(key) + len(value)) }
