package mvcc

import (
	"errors"
	"slices"
	"testing"
)

// nest returns op within depth Txns.
func nest(op Op, depth int) Op {
	for range depth {
		op = txnOp(op)
	}
	return op
}

func TestValidate(t *testing.T) {
	key, huge := []byte("k"), string(make([]byte, MaxRequestBytes))
	ranges := func(n int) []Op { return slices.Repeat([]Op{rangeOp("a", "")}, n) }
	fan := func(op Op, n int) Op { return txnOp(slices.Repeat([]Op{op}, n)...) }
	either := Op{Txn: &Txn{Success: []Op{putOp("a", "")}, Failure: []Op{putOp("a", ""), deleteOp("b", "")}}}
	for _, tc := range []struct {
		name string
		req  Request
		want error
	}{
		{"empty request", Request{}, ErrInvalid},
		{"two requests", Request{Op: putOp("a", ""), Revoke: &Revoke{}}, ErrInvalid},
		{"two operations", Request{Op: Op{Put: &Put{Key: key}, Txn: &Txn{}}}, ErrInvalid},
		{"empty operation", Request{Op: txnOp(Op{})}, ErrKeyNotFound},
		{"put without key", Request{Op: putOp("", "")}, ErrEmptyKey},
		{"delete without key", Request{Op: deleteOp("", "b")}, ErrEmptyKey},
		{"comparison without key", Request{Op: Op{Txn: &Txn{Compare: []Compare{{}}}}}, ErrEmptyKey},
		{"range without key in the other branch", Request{Op: Op{Txn: &Txn{Failure: []Op{rangeOp("", "")}}}}, ErrEmptyKey},
		{"sort order", Request{Op: Op{Range: &Range{KeyRange: span("a", ""), SortOrder: 3}}}, ErrInvalidSort},
		{"sort target", Request{Op: Op{Range: &Range{KeyRange: span("a", ""), SortTarget: 5}}}, ErrInvalidSort},
		{"ignored value", Request{Op: Op{Put: &Put{Key: key, Value: key, IgnoreValue: true}}}, ErrValueProvided},
		{"ignored lease", Request{Op: Op{Put: &Put{Key: key, Lease: 1, IgnoreLease: true}}}, ErrLeaseProvided},
		{"TTL and lease", Request{Op: Op{Put: &Put{Key: key, Lease: 1, TTL: 1}}}, ErrLeaseProvided},
		{"TTL of a key", Request{Op: Op{Put: &Put{Key: key, TTL: MaxLeaseTTL + 1}}}, ErrLeaseTTLTooLarge},
		{"unknown cause", Request{Op: Op{Put: &Put{Key: key, Cause: lastCause + 1}}}, ErrInvalid},
		{"sequential key without a value", Request{Op: Op{Put: &Put{Key: key, Sequential: true, IgnoreValue: true}}}, ErrInvalid},
		{"longest TTL", Request{Grant: &Grant{TTL: MaxLeaseTTL}}, nil},
		{"TTL of a lease", Request{Grant: &Grant{TTL: MaxLeaseTTL + 1}}, ErrLeaseTTLTooLarge},
		{"largest put", Request{Op: putOp("a", huge[1:])}, nil},
		{"large put", Request{Op: putOp("a", huge)}, ErrRequestTooLarge},
		{"large read", Request{Op: txnOp(rangeOp(huge, huge))}, nil},
		{"128 operations", Request{Op: Op{Txn: &Txn{Success: ranges(128), Failure: ranges(128)}}}, nil},
		{"129 operations", Request{Op: txnOp(ranges(129)...)}, ErrTooManyOps},
		{"64 times 64 operations", Request{Op: fan(txnOp(ranges(64)...), 64)}, nil},
		{"64 times 65 operations", Request{Op: fan(txnOp(ranges(65)...), 64)}, ErrTooManyOps},
		{"40 times 40 times 40 operations", Request{Op: fan(fan(txnOp(ranges(40)...), 40), 40)}, ErrTooManyOps},
		{"deepest nesting", Request{Op: nest(txnOp(), 128)}, nil},
		{"deeper nesting", Request{Op: nest(txnOp(), 129)}, ErrTooManyOps},
		{"two puts", Request{Op: txnOp(putOp("a", ""), putOp("a", ""))}, ErrDuplicateKey},
		{"put in a deleted range", Request{Op: txnOp(putOp("b", ""), deleteOp("a", "c"))}, ErrDuplicateKey},
		{"put at the end of a deleted range", Request{Op: txnOp(putOp("c", ""), deleteOp("a", "c"))}, nil},
		{"two deletions", Request{Op: txnOp(deleteOp("a", "c"), deleteOp("b", ""))}, nil},
		{"put in both branches", Request{Op: txnOp(either, putOp("c", ""))}, nil},
		{"nested put", Request{Op: txnOp(either, putOp("a", ""))}, ErrDuplicateKey},
		{"nested deletion", Request{Op: txnOp(putOp("b", ""), either)}, ErrDuplicateKey},
		{"nested put after a nested deletion", Request{Op: txnOp(either, txnOp(putOp("b", "")))}, ErrDuplicateKey},
		{"nested put before a nested deletion", Request{Op: txnOp(txnOp(putOp("b", "")), either)}, nil},
		{"deletion without an end", Request{Op: txnOp(putOp("b", ""), deleteOp("a", "\x00"))}, nil},
		{"empty key comes before duplicates", Request{Op: txnOp(putOp("a", ""), putOp("a", ""), putOp("", ""))}, ErrEmptyKey},
		{"negative quota", Request{Configure: &Settings{Quota: -1}}, ErrInvalid},
		{"many renewals", Request{Renew: &Renew{IDs: make([]int64, MaxBatch+1)}}, ErrRequestTooLarge},
		{"loaded deletion", Request{Load: &Load{KVs: []*KeyValue{{Key: key, ModRevision: 1}}}}, ErrInvalid},
		{"loaded lease without TTL", Request{Load: &Load{Leases: []Lease{{ID: 1}}}}, ErrInvalid},
		{"loaded revision near overflow", Request{Load: &Load{Revision: 1<<63 - 1}}, ErrInvalid},
	} {
		if err := tc.req.Validate(); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.name, err, tc.want)
		}
		if _, err := DecodeRequest(AppendRequest(nil, &tc.req)); err != nil && tc.want == nil {
			t.Errorf("%s: the valid request cannot be decoded", tc.name)
		}
	}
}

func TestReadOnlyAndMayGrow(t *testing.T) {
	for i, tc := range []struct {
		req               Request
		readOnly, mayGrow bool
	}{
		{Request{Op: rangeOp("a", "")}, true, false},
		{Request{Op: nest(rangeOp("a", ""), 2)}, true, false},
		{Request{Op: nest(deleteOp("a", ""), 2)}, false, false},
		{Request{Op: txnOp(Op{Txn: &Txn{Failure: []Op{putOp("a", "")}}})}, false, true},
		{Request{Grant: &Grant{}}, false, true},
		{Request{Renew: &Renew{}}, false, false},
		{Request{Configure: &Settings{}}, false, false},
		{Request{Load: &Load{Clear: true}}, false, false},
		{Request{Load: &Load{Leases: []Lease{{}}}}, false, true},
	} {
		if tc.req.ReadOnly() != tc.readOnly || tc.req.MayGrow() != tc.mayGrow {
			t.Errorf("case %d: ReadOnly = %t, MayGrow = %t", i, tc.req.ReadOnly(), tc.req.MayGrow())
		}
	}
	if _, err := New().View().Read(new(putOp("a", ""))); !errors.Is(err, ErrInvalid) {
		t.Errorf("Read of a put: got %v", err)
	}
}
