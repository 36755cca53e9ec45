package mvcc

import (
	"slices"
	"testing"
)

func TestLeaseExpiresAtItsDeadlineInOneRevision(t *testing.T) {
	f := newFixture(t, Settings{})
	lease := f.must(Request{Grant: &Grant{TTL: 1}}).Leases[0]
	if lease.ID <= 0 || lease.TTL != 2 || lease.Deadline != f.now+2000 {
		t.Fatalf("got %+v", lease)
	}
	f.run(leasedPutOp("b", lease.ID))
	f.run(leasedPutOp("a", lease.ID))
	f.Maintain(f.now + 1999)
	if due, _ := f.NextDue(); due != lease.Deadline || f.stats().Keys != 2 {
		t.Fatalf("before the deadline: due at %d, %+v", due, f.stats())
	}
	f.Maintain(f.now + 2000)
	checkKeyValues(t, "expiry", slices.Collect(f.View().Changes(4)), []*KeyValue{
		{Key: []byte("a"), ModRevision: 4, Cause: Expired},
		{Key: []byte("b"), ModRevision: 4, Sub: 1, Cause: Expired},
	})
}

func TestChosenLeaseIDIsPositiveAndUnused(t *testing.T) {
	s := New()
	for _, want := range []int64{1<<63 - 1, 1, 2} {
		resp, err := s.Apply(Env{Random: func() uint64 { return 1<<64 - 1 }}, &Request{Grant: &Grant{}})
		if err != nil || resp.Leases[0].ID != want {
			t.Fatalf("got %+v, %v; want the ID %d", resp, err, want)
		}
	}
}

func TestManyLeasesAreExtendedAndExpireInBoundedSteps(t *testing.T) {
	const leases = 3 * maintainLeaseWork
	f := newFixture(t, Settings{})
	for id := range int64(leases) {
		f.must(Request{Grant: &Grant{ID: 1 + id, TTL: 10}})
	}
	f.now += 60_000 // an outage
	f.ExtendLeases(f.now)
	f.ExtendLeases(f.now - 5000)
	f.idle(9999)
	if got := f.stats().Leases; got != leases {
		t.Fatalf("%d of %d leases have survived the outage", got, leases)
	}
	f.now++
	f.Maintain(f.now)
	if due, _ := f.NextDue(); f.stats().Leases != leases-maintainLeaseWork || due > f.now {
		t.Fatalf("after one Maintain: %d leases, due in %d ms", f.stats().Leases, due-f.now)
	}
	renewed := f.must(Request{Renew: &Renew{IDs: []int64{1, leases}}}).Leases
	if renewed[0].TTL != 0 || renewed[1].TTL != 10 {
		t.Fatalf("the renewal of a removed and of an overdue lease gave %+v", renewed)
	}
	f.idle(1)
	if stats := f.stats(); stats.Leases != 1 || stats.Revision != 1 {
		t.Errorf("got %+v, want one lease and no new revision", stats)
	}
}

func TestPrivateLeaseEndsWithItsKey(t *testing.T) {
	f := newFixture(t, Settings{})
	for _, end := range []Op{putOp("a", ""), deleteOp("a", "")} {
		f.run(Op{Put: &Put{Key: []byte("a"), TTL: 1}})
		f.run(Op{Put: &Put{Key: []byte("a"), TTL: 1}})
		f.run(Op{Put: &Put{Key: []byte("a"), IgnoreLease: true}})
		lease, _ := f.View().Lease(f.View().Get([]byte("a")).Lease)
		if f.stats().Leases != 1 || !lease.Private || lease.Deadline != f.now+1000 {
			t.Fatalf("%d leases, the key has %+v", f.stats().Leases, lease)
		}
		f.refuse(Request{Op: leasedPutOp("b", lease.ID)}, ErrLeaseNotFound)
		f.run(end)
		if f.stats().Leases != 0 {
			t.Fatal("the lease has outlived its key")
		}
	}
}

func TestKeysOfALeaseAreLimited(t *testing.T) {
	f := newFixture(t, Settings{})
	f.must(Request{Grant: &Grant{ID: 1}})
	f.must(Request{Grant: &Grant{ID: 2}})
	f.fill("k", MaxLeaseKeys-1, nil, 1)
	f.refuse(Request{Op: txnOp(leasedPutOp("a", 1), leasedPutOp("b", 1))}, ErrTooManyLeaseKeys)
	f.run(leasedPutOp("a", 1))
	f.run(leasedPutOp("a", 1))
	f.run(leasedPutOp("b", 2))
	f.refuse(Request{Op: leasedPutOp("b", 1)}, ErrTooManyLeaseKeys)
}
