package remote

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"pingd/kv/engine/mvcc"
)

// keyspaceTarget is the keyspace of a cluster, in which each request takes ten seconds of log time.
type keyspaceTarget struct {
	*mvcc.Store
	now int64
}

func newKeyspaceTarget() *keyspaceTarget { return &keyspaceTarget{Store: mvcc.New()} }

func (k *keyspaceTarget) apply(_ context.Context, req *mvcc.Request) (*mvcc.Response, error) {
	k.now += 10_000
	resp, err := k.Apply(mvcc.Env{Now: k.now}, req)
	k.Maintain(k.now + 1000)
	return resp, err
}

func (k *keyspaceTarget) put(t *testing.T, key, value string) {
	t.Helper()
	if _, err := k.Apply(mvcc.Env{Now: k.now}, &mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte(key), Value: []byte(value)}}}); err != nil {
		t.Fatal(err)
	}
}

func ignoreProgress(int) {}

const (
	liveLease  = 7
	endedLease = 8
	sampleKeys = 2*batchItems + 1
)

// sampleSnapshot returns a snapshot that needs several requests. Its first key has a short lease,
// and its last key has a lease that has ended.
func sampleSnapshot(t *testing.T) *Snapshot {
	t.Helper()
	keys, err := newSpool()
	if err != nil {
		t.Fatal(err)
	}
	s := &Snapshot{Summary: Summary{Revision: 9000}, keys: keys, leases: map[int64]mvcc.Lease{liveLease: {ID: liveLease, TTL: 15}}}
	t.Cleanup(s.Close)
	for i := range int64(sampleKeys + 1) {
		lease := map[int64]int64{0: liveLease, sampleKeys: endedLease}[i]
		kv := &mvcc.KeyValue{Key: fmt.Appendf(nil, "k%04d", i), Value: []byte("v"), CreateRevision: 2 + i, ModRevision: 10 + i, Version: 3, Lease: lease}
		if err := keys.add(kv); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// The copy takes longer than the TTL of the lease.
func TestCopyKeepsRevisionsAndLeases(t *testing.T) {
	for _, replace := range []bool{false, true} {
		target := newKeyspaceTarget()
		target.put(t, "k0001", "old")
		target.put(t, "k0001x", "only in the cluster")
		copied, err := sampleSnapshot(t).CopyTo(t.Context(), target.apply, replace, ignoreProgress)
		if err != nil {
			t.Fatal(err)
		}
		view := target.View()
		if copied.Revision != view.Revision() || view.Compacted() <= 9000 || copied.Overwritten != 0 {
			t.Errorf("%+v at revision %d, compacted at %d", copied, view.Revision(), view.Compacted())
		}
		want := &mvcc.KeyValue{Value: []byte("v"), CreateRevision: 2, ModRevision: 10, Version: 3, Lease: liveLease}
		if got := view.Get([]byte("k0000")); got == nil || !sameState(got, want) {
			t.Errorf("first key: %+v", got)
		}
		if lease, _ := view.Lease(liveLease); lease.TTL != 15 || lease.Deadline != target.now+15_000 {
			t.Errorf("lease: %+v at time %d", lease, target.now)
		}
		wantKeys := int64(sampleKeys + 1)
		if replace {
			wantKeys = sampleKeys
		}
		if got := view.Stats().Keys; got != wantKeys {
			t.Errorf("replace=%v: %d keys, want %d", replace, got, wantKeys)
		}
	}
}

// Whichever request fails, the copy reports it, and a second copy is complete.
func TestCopyCanBeRepeatedAfterAnyFailure(t *testing.T) {
	snapshot := sampleSnapshot(t)
	errBroken := errors.New("connection broken")
	for failAt := 0; ; failAt++ {
		target, requests := newKeyspaceTarget(), 0
		_, err := snapshot.CopyTo(t.Context(), func(ctx context.Context, req *mvcc.Request) (*mvcc.Response, error) {
			if requests++; requests > failAt {
				return nil, errBroken
			}
			return target.apply(ctx, req)
		}, false, ignoreProgress)
		if requests <= failAt {
			return // no request was left to fail
		}
		if !errors.Is(err, errBroken) {
			t.Fatalf("request %d failed, but the copy returned %v", failAt, err)
		}
		if _, err := snapshot.CopyTo(t.Context(), target.apply, true, ignoreProgress); err != nil || target.View().Stats().Keys != sampleKeys {
			t.Fatalf("after a failure of request %d: %v, %+v", failAt, err, target.View().Stats())
		}
	}
}

func TestCopyVerifies(t *testing.T) {
	for want, damage := range map[string]func(*mvcc.Load){
		"is missing": func(l *mvcc.Load) { l.KVs = l.KVs[:len(l.KVs)/2] },
		"differs": func(l *mvcc.Load) {
			for _, kv := range l.KVs {
				kv.Version++
			}
		},
		"has a TTL of 3600 s": func(l *mvcc.Load) {
			if len(l.Leases) > 0 && l.Leases[0].TTL < holdTTL {
				l.Leases = nil
			}
		},
	} {
		target := newKeyspaceTarget()
		_, err := sampleSnapshot(t).CopyTo(t.Context(), func(ctx context.Context, req *mvcc.Request) (*mvcc.Response, error) {
			if req.Load != nil {
				damage(req.Load)
			}
			return target.apply(ctx, req)
		}, false, ignoreProgress)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// A backend that registers itself during the copy is no failure.
func TestCopyCountsKeysThatClientsOverwrite(t *testing.T) {
	target := newKeyspaceTarget()
	copied, err := sampleSnapshot(t).CopyTo(t.Context(), func(ctx context.Context, req *mvcc.Request) (*mvcc.Response, error) {
		if req.Range != nil {
			target.put(t, "k0005", "newer")
		}
		return target.apply(ctx, req)
	}, false, ignoreProgress)
	if err != nil || copied.Overwritten != 1 {
		t.Errorf("%+v, %v", copied, err)
	}
}
