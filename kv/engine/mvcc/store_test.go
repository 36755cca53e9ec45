package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"
)

func TestTxnSharesOneRevision(t *testing.T) {
	f := newFixture(t, Settings{})
	f.run(putOp("a", "1"))
	unchanged := Op{Txn: &Txn{Compare: []Compare{{KeyRange: span("a", ""), Target: CompareValue, Value: []byte("1")}}}}
	resp := f.run(txnOp(rangeOp("a", ""), deleteOp("x", ""), putOp("a", "2"), rangeOp("a", ""), deleteOp("y", ""), unchanged))
	r := resp.Txn.Results
	got := []int64{r[0].Range.Revision, r[1].Delete.Revision, r[2].Put.Revision, r[3].Range.Revision, r[4].Delete.Revision, resp.Revision}
	if want := []int64{2, 2, 3, 3, 3, 3}; !slices.Equal(got, want) {
		t.Errorf("revisions: got %d, want %d", got, want)
	}
	if before, after := r[0].Range.KVs[0].Value, r[3].Range.KVs[0].Value; string(before) != "1" || string(after) != "2" {
		t.Errorf("the ranges saw %q and %q", before, after)
	}
	if !r[5].Txn.Succeeded {
		t.Error("the nested comparison saw the put")
	}
}

func TestRequestsWithoutEffectKeepTheView(t *testing.T) {
	f := newFixture(t, Settings{Bridged: []string{"/a/"}})
	f.run(putOp("a", "1"))
	view := f.View()
	f.run(deleteOp("b", "c"))
	f.run(txnOp(rangeOp("a", ""), deleteOp("b", "")))
	f.must(Request{Renew: &Renew{IDs: []int64{7}}})
	f.must(Request{Configure: &Settings{Quota: DefaultQuota, Bridged: []string{"/a/"}}})
	f.Mirror(f.now, []Op{putOp("a", "1"), deleteOp("b", ""), putOp("", "1"), {}})
	f.ExtendLeases(f.now)
	f.Maintain(f.now)
	if f.View() != view {
		t.Error("the view has changed")
	}
}

func TestConfigureKeepsZeroFieldsAndAddsPrefixes(t *testing.T) {
	f := newFixture(t, Settings{Quota: 5000, Bridged: []string{"/b/"}})
	f.must(Request{Configure: &Settings{HistoryAge: time.Minute, Bridged: []string{"/b/", "/a/"}}})
	got := f.View().Settings()
	if got.Quota != 5000 || got.HistoryAge != time.Minute || got.HistoryBytes != DefaultHistoryBytes || !slices.Equal(got.Bridged, []string{"/a/", "/b/"}) {
		t.Errorf("got %+v", got)
	}
	var many []string
	for i := range maxBridged {
		many = append(many, fmt.Sprint(i))
	}
	f.refuse(Request{Configure: &Settings{Bridged: many}}, ErrRequestTooLarge)
}

func TestFullQuotaRefusesOnlyGrowth(t *testing.T) {
	f := newFixture(t, Settings{Quota: 10_000})
	f.must(Request{Grant: &Grant{ID: 1, TTL: 10}})
	f.run(Op{Put: &Put{Key: []byte("leader"), Value: []byte("node1"), Lease: 1}})
	f.refuse(Request{Op: putOp("big", string(make([]byte, 10_000)))}, ErrNoSpace)
	if f.stats().Full {
		t.Error("an almost empty keyspace is full")
	}
	f.run(putOp("big", string(make([]byte, 10_000-f.stats().Bytes-keySize([]byte("big"), nil)))))
	f.refuse(Request{Op: putOp("x", "")}, ErrNoSpace)
	f.refuse(Request{Op: txnOp(putOp("leader", ""), putOp("x", ""))}, ErrNoSpace)
	f.refuse(Request{Grant: &Grant{TTL: 10}}, ErrNoSpace)

	f.must(Request{Configure: &Settings{Quota: 5000}})
	f.run(Op{Put: &Put{Key: []byte("leader"), Value: []byte("node2"), Lease: 1}})
	f.must(Request{Renew: &Renew{IDs: []int64{1}}})
	f.Mirror(f.now, []Op{putOp("registration", "1")})
	if !f.stats().Full {
		t.Error("the keyspace is not full")
	}
	f.run(txnOp(putOp("x", ""), deleteOp("big", "")))
	if f.stats().Full {
		t.Error("the keyspace is still full after a deletion")
	}
}

// etcd accepts this Txn, and then stops with a panic.
func TestIgnoreValueAfterDeletionInTheSameTxn(t *testing.T) {
	f := newFixture(t, Settings{})
	f.run(putOp("a", "1"))
	f.refuse(Request{Op: txnOp(deleteOp("a", "\x00"), Op{Put: &Put{Key: []byte("a"), IgnoreValue: true}})}, ErrKeyNotFound)
}

func TestLoadKeepsRevisionsAndEndsWatches(t *testing.T) {
	f := newFixture(t, Settings{})
	f.run(putOp("old", ""))
	kv := &KeyValue{Key: []byte("k"), Value: []byte("v"), CreateRevision: 40, ModRevision: 50, Version: 3, Lease: 9}
	f.refuse(Request{Load: &Load{Clear: true, KVs: []*KeyValue{kv}}}, ErrLeaseNotFound)
	f.must(Request{Load: &Load{Clear: true, Leases: []Lease{{ID: 9, TTL: 5}}, KVs: []*KeyValue{kv}, Revision: 60}})
	checkKeyValues(t, "loaded keys", slices.Collect(f.View().Keys(Prefix(nil), 0)), []*KeyValue{kv})
	if stats := f.stats(); stats.Revision != 61 || stats.Compacted != 61 || stats.HistoryBytes != 0 {
		t.Errorf("got %+v", stats)
	}
	f.must(Request{Load: &Load{}})
	if oldest := f.View().Oldest(); oldest <= 62 {
		t.Errorf("a watcher that waits for revision 62 continues, because the history begins at %d", oldest)
	}
	f.idle(5000)
	if f.stats().Keys != 0 {
		t.Error("the loaded lease has not expired")
	}
}

func TestHashDependsOnlyOnTheKeysAtTheRevision(t *testing.T) {
	f := newFixture(t, Settings{})
	f.run(putOp("a", "1"))
	f.run(putOp("b", "1"))
	want, _ := f.View().Hash(0)
	f.run(putOp("b", "2"))
	f.must(Request{Compact: &Compact{Revision: 3}})
	f.idle(time.Minute.Milliseconds())
	v := restore(t, f.View()).View()
	if got, err := v.Hash(3); got != want || err != nil {
		t.Errorf("got %x, %v; want %x", got, err, want)
	}
	if got, _ := v.Hash(0); got == want {
		t.Error("a put has not changed the hash")
	}
	for revision, want := range map[int64]error{2: ErrCompacted, 5: ErrFutureRevision} {
		if _, err := v.Hash(revision); !errors.Is(err, want) {
			t.Errorf("revision %d: got %v, want %v", revision, err, want)
		}
	}
}

func TestPrefix(t *testing.T) {
	for prefix, want := range map[string]KeyRange{
		"": span("\x00", "\x00"), "a/": span("a/", "a0"), "a\xff": span("a\xff", "b"), "\xff\xff": span("\xff\xff", "\x00"),
	} {
		if got := Prefix([]byte(prefix)); !bytes.Equal(got.Key, want.Key) || !bytes.Equal(got.End, want.End) {
			t.Errorf("Prefix(%q) = %q, want %q", prefix, got, want)
		}
	}
}

// Each revision gives all keys the same value, so a reader notices a view that changes.
func TestViewsAreReadWhileTheStoreChanges(t *testing.T) {
	f := newFixture(t, Settings{HistoryBytes: 50_000})
	views := make(chan *View, 8)
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			for v := range views {
				for _, revision := range []int64{v.Revision(), max(v.Compacted(), 2)} {
					kvs := slices.Collect(v.Keys(Prefix(nil), revision))
					if len(kvs) != 100 || slices.ContainsFunc(kvs, func(kv *KeyValue) bool { return int64(kv.Value[0]) != revision }) {
						t.Errorf("wrong keys at revision %d of view %d", revision, v.Revision())
					}
				}
			}
		})
	}
	for revision := 2; revision < 100; revision++ {
		f.fill("k", 100, []byte{byte(revision)}, 0)
		views <- f.View()
	}
	close(views)
	readers.Wait()
}

func TestKeysOfAnyLengthAreCopied(t *testing.T) {
	for n := 1; n < 100; n++ {
		key := bytes.Repeat([]byte{'k'}, n)
		kv := newKeyValue(key, key)
		key[n-1] = 0
		want := bytes.Repeat([]byte{'k'}, n)
		if !bytes.Equal(kv.Key, want) || !bytes.Equal(kv.Value, want) || cap(kv.Key) != n || cap(kv.Value) != n {
			t.Fatalf("length %d: got %q and %q, or room to append", n, kv.Key, kv.Value)
		}
	}
}

func TestEveryVersionOfAKeyCanBeRead(t *testing.T) {
	f := newFixture(t, Settings{})
	for i := range 100 {
		if i%37 == 36 {
			f.run(deleteOp("a", ""))
		} else {
			f.run(putOp("a", fmt.Sprint(i)))
		}
	}
	v := f.View()
	changes := slices.Collect(v.Changes(0))
	for i, kv := range changes {
		want := slices.DeleteFunc([]*KeyValue{kv}, (*KeyValue).Deleted)
		checkKeyValues(t, "Keys", slices.Collect(v.Keys(span("a", "b"), kv.ModRevision)), want)
		checkKeyValues(t, "History", slices.Collect(v.History(span("a", ""), kv.ModRevision)), changes[i:])
	}
}
