package mvcc

import (
	"bytes"
	"slices"
)

// ReadOnly reports whether the operation is a Range, or a Txn in which no branch can change anything.
func (op *Op) ReadOnly() bool {
	if op.Range == nil && op.Txn == nil {
		return false
	}
	return !op.contains(func(op *Op) bool { return op.Put != nil || op.Delete != nil })
}

// MayGrow reports whether the request can need more memory (puts and grants).
func (r *Request) MayGrow() bool {
	if r.Load != nil {
		return len(r.Load.KVs)+len(r.Load.Leases) > 0
	}
	return r.Grant != nil || r.contains(func(op *Op) bool { return op.Put != nil })
}

// contains reports whether match is true for op or for an operation in any of its branches.
func (op *Op) contains(match func(*Op) bool) bool {
	if match(op) {
		return true
	}
	if op.Txn != nil {
		for _, branch := range op.Txn.branches() {
			for i := range branch {
				if branch[i].contains(match) {
					return true
				}
			}
		}
	}
	return false
}

func (t *Txn) branches() [2][]Op { return [2][]Op{t.Success, t.Failure} }

// Validate performs the checks that need no data, in etcd's order: empty keys, the number of
// operations, duplicate keys and the size. It accepts a Range outside a Txn too.
func (r *Request) Validate() error {
	_, err := r.validate()
	return err
}

// validate is Validate, and also returns what the checks have cost.
func (r *Request) validate() (steps int64, err error) {
	isOp := r.Op != Op{}
	if countTrue(isOp, r.Compact != nil, r.Grant != nil, r.Revoke != nil, r.Renew != nil, r.Configure != nil, r.Load != nil) != 1 {
		return 0, ErrInvalid
	}
	switch {
	case isOp:
		return r.Op.validate()
	case r.Grant != nil && r.Grant.TTL > MaxLeaseTTL:
		return 0, ErrLeaseTTLTooLarge
	case r.Renew != nil && len(r.Renew.IDs) > MaxBatch:
		return 0, ErrRequestTooLarge
	case r.Configure != nil:
		return 0, r.Configure.validate()
	case r.Load != nil:
		return 0, r.Load.validate()
	}
	return 0, nil
}

func countTrue(conditions ...bool) (n int) {
	for _, condition := range conditions {
		if condition {
			n++
		}
	}
	return n
}

func (s *Settings) validate() error {
	if s.Quota < 0 || s.HistoryAge < 0 || s.HistoryBytes < 0 {
		return ErrInvalid
	}
	size := 0
	for _, prefix := range s.Bridged {
		size += len(prefix)
	}
	if len(s.Bridged) > maxBridged || size > MaxRequestBytes {
		return ErrRequestTooLarge
	}
	return nil
}

func (l *Load) validate() error {
	switch {
	case len(l.Leases)+len(l.KVs) > MaxBatch:
		return ErrRequestTooLarge
	case l.Revision > maxRevision:
		return ErrInvalid
	}
	for i := range l.Leases {
		if !l.Leases[i].valid() {
			return ErrInvalid
		}
	}
	for _, kv := range l.KVs {
		if kv == nil || kv.Deleted() || !kv.valid() || max(kv.ModRevision, kv.Version) > maxRevision {
			return ErrInvalid
		}
	}
	return nil
}

func (l *Lease) valid() bool { return l.ID != 0 && l.TTL > 0 && l.TTL <= MaxLeaseTTL }

// valid reports whether kv is a possible state of a key, or a possible deletion.
func (kv *KeyValue) valid() bool {
	if len(kv.Key) == 0 || kv.ModRevision <= 0 {
		return false
	}
	if kv.Deleted() {
		return len(kv.Value) == 0 && kv.CreateRevision == 0 && kv.Lease == 0
	}
	return kv.Version > 0 && kv.CreateRevision > 0 && kv.CreateRevision <= kv.ModRevision
}

// validate checks an operation with everything nested in it, and returns what the checks have cost.
func (op *Op) validate() (steps int64, err error) {
	var c opChecker
	if err := c.checkOp(op, MaxTxnOps); err != nil {
		return 0, err
	}
	if op.Txn != nil {
		for _, branch := range op.Txn.branches() {
			if _, err := c.checkOverlaps(branch, false); err != nil {
				return 0, err
			}
		}
	}
	if c.bytes > MaxRequestBytes && !op.ReadOnly() {
		return 0, ErrRequestTooLarge
	}
	return c.steps + int64(c.elements)*scanSteps, nil
}

// opChecker holds the totals of the operation that is being validated.
type opChecker struct {
	elements int   // comparisons and nested operations
	bytes    int64 // of keys and values
	steps    int64 // spent by checkOverlaps
}

// checkOp checks op. If it is a Txn, each of its lists may have maxOps elements.
func (c *opChecker) checkOp(op *Op, maxOps int) error {
	switch countTrue(op.Range != nil, op.Put != nil, op.Delete != nil, op.Txn != nil) {
	case 0:
		return ErrKeyNotFound // what etcd answers to an empty operation
	case 1:
	default:
		return ErrInvalid
	}
	switch {
	case op.Range != nil:
		if err := c.checkKeyRange(op.Range.KeyRange); err != nil {
			return err
		}
		if op.Range.SortOrder > Descending || op.Range.SortTarget > ByValue {
			return ErrInvalidSort
		}
		return nil
	case op.Put != nil:
		c.bytes += int64(len(op.Put.Key) + len(op.Put.Value))
		return op.Put.validate()
	case op.Delete != nil:
		if op.Delete.Cause > lastCause {
			return ErrInvalid
		}
		return c.checkKeyRange(op.Delete.KeyRange)
	}
	return c.checkTxn(op.Txn, maxOps)
}

func (c *opChecker) checkKeyRange(r KeyRange) error {
	if len(r.Key) == 0 {
		return ErrEmptyKey
	}
	c.bytes += r.boundBytes()
	return nil
}

func (p *Put) validate() error {
	switch {
	case len(p.Key) == 0:
		return ErrEmptyKey
	case p.IgnoreValue && len(p.Value) > 0:
		return ErrValueProvided
	case countTrue(p.IgnoreLease, p.Lease != 0, p.TTL > 0) > 1:
		return ErrLeaseProvided
	case p.TTL > MaxLeaseTTL:
		return ErrLeaseTTLTooLarge
	case p.Cause > lastCause, p.Sequential && (p.IgnoreValue || p.IgnoreLease):
		return ErrInvalid
	}
	return nil
}

func (c *opChecker) checkTxn(txn *Txn, maxOps int) error {
	longest := max(len(txn.Compare), len(txn.Success), len(txn.Failure))
	c.elements += len(txn.Compare) + len(txn.Success) + len(txn.Failure)
	if longest > maxOps || c.elements > maxTxnElements {
		return ErrTooManyOps
	}
	for i := range txn.Compare {
		if err := c.checkKeyRange(txn.Compare[i].KeyRange); err != nil {
			return err
		}
		c.bytes += int64(len(txn.Compare[i].Value))
	}
	for _, branch := range txn.branches() {
		for i := range branch {
			if err := c.checkOp(&branch[i], maxOps-longest); err != nil {
				return err
			}
		}
	}
	return nil
}

// keyWrite is a Put or a Delete somewhere within a list of operations.
type keyWrite struct {
	KeyRange
	isPut bool

	// rank says which operation of the list contains the write. A put conflicts with the deletions of
	// a lower rank, and with the puts of any other rank.
	rank int
}

// checkOverlaps returns ErrDuplicateKey if ops may put a key twice, or put and delete it. If ops
// is nested in another list, it returns the writes of ops for the check of that list.
//
// etcd misses two kinds of overlap, and so does this function, because clients may rely on them: a
// Delete without an upper bound conflicts with nothing, and a Delete in a nested Txn does not
// conflict with a Put in an earlier nested Txn.
func (c *opChecker) checkOverlaps(ops []Op, nested bool) ([]keyWrite, error) {
	if !nested && len(ops) == 1 && ops[0].Txn == nil {
		return nil, nil
	}
	// The list's own deletions have the lowest rank, the nested Txns follow in their order, and the
	// list's own puts have the highest ranks.
	var writes []keyWrite
	for i, op := range ops {
		switch {
		case op.Delete != nil:
			writes = append(writes, keyWrite{KeyRange: op.Delete.KeyRange})
		case op.Put != nil:
			writes = append(writes, keyWrite{KeyRange: KeyRange{Key: op.Put.storedKey(0)}, isPut: true, rank: len(ops) + 1 + i})
		case op.Txn != nil:
			for _, branch := range op.Txn.branches() {
				inner, err := c.checkOverlaps(branch, true)
				if err != nil {
					return nil, err
				}
				for _, w := range inner {
					w.rank = 1 + i
					writes = append(writes, w)
				}
			}
		}
	}
	if len(ops) <= 1 || len(writes) <= 1 {
		return writes, nil
	}
	for _, w := range writes {
		c.steps += seekSteps + int64(len(ops)) + w.boundBytes()/keyBytesPerStep
	}
	if overlap(writes, len(ops)+1) {
		return nil, ErrDuplicateKey
	}
	return writes, nil
}

// overlap sorts writes by key and reports whether two of them conflict. The ranks of the deletions
// are below deleteRanks.
func overlap(writes []keyWrite, deleteRanks int) bool {
	slices.SortFunc(writes, func(a, b keyWrite) int {
		if order := bytes.Compare(a.Key, b.Key); order != 0 {
			return order
		}
		return countTrue(a.isPut) - countTrue(b.isPut) // deletions first
	})
	// deletedUpTo holds, for each rank, the highest end of the deletions that have begun so far.
	deletedUpTo := make([][]byte, deleteRanks)
	var lastPut keyWrite
	for _, w := range writes {
		if !w.isPut {
			end := w.End
			if len(end) == 0 {
				end = append(slices.Clip(w.Key), 0)
			}
			if bytes.Compare(end, deletedUpTo[w.rank]) > 0 {
				deletedUpTo[w.rank] = end
			}
			continue
		}
		if w.rank != lastPut.rank && bytes.Equal(w.Key, lastPut.Key) {
			return true
		}
		lastPut = w
		for _, end := range deletedUpTo[:min(w.rank, deleteRanks)] {
			if bytes.Compare(w.Key, end) < 0 {
				return true
			}
		}
	}
	return false
}
