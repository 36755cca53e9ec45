package engine

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/mvcc"
)

// A replica that was restored from a snapshot has no memory limit of its own, and must still agree.
func TestRewritingOneEtcdKeyDoesNotFillASmallStore(t *testing.T) {
	const maxMemory = 16 << 20
	for _, policy := range []string{"noeviction", "allkeys-lru"} {
		f, replica := newEtcdFixture(t), newEtcdFixture(t)
		f.SetLimit(Limit{Bytes: maxMemory, Policy: policy})
		f.run(newCommand("SET", "redis", strings.Repeat("x", maxMemory/2)))
		put := EtcdCommand(putRequest("key", strings.Repeat("x", 64<<10), 0))
		for i := range 300 {
			if i == 200 {
				if err := replica.Restore(bytes.NewReader(snapshotImage(t, f.Engine))); err != nil {
					t.Fatal(err)
				}
			}
			f.stamp.UnixMilli += 10
			f.stamp.Budget = f.Budget()
			replica.stamp = f.stamp
			f.run(put)
			if i >= 200 {
				replica.run(put)
			}
			if f.OverLimit() || len(f.Evictions(f.Now(), 0 /* entrySize */, 1 /* seed */)) > 0 {
				t.Fatalf("%s: %d bytes of history have filled the store", policy, f.Stats().Etcd.HistoryBytes)
			}
		}
		if f.Digest() != replica.Digest() {
			t.Errorf("%s: the restored replica differs", policy)
		}
	}
}

func TestMemoryLimitBoundsOnlyTheDefaultHistory(t *testing.T) {
	for configured, want := range map[int64]int64{0: 1 << 20, 3 << 20: 3 << 20} {
		f := newEtcdFixture(t)
		f.stamp.Budget.MaxMemory = 16 << 20
		f.etcd(&mvcc.Request{Configure: &mvcc.Settings{HistoryBytes: configured}})
		for range 40 {
			f.etcd(putRequest("key", strings.Repeat("x", 100<<10), 0))
		}
		due, _ := f.NextDue()
		if wait := due - f.Now(); wait > 6000 {
			t.Fatalf("size %d: the history is compacted only after %d ms", configured, wait)
		}
		f.advance(due - f.Now())
		if got := f.Stats().Etcd.HistoryBytes; got > want || got < want*3/4 {
			t.Errorf("size %d: the history has %d bytes, want almost %d", configured, got, want)
		}
	}
}

// fillPrefix sets 12 MB of Redis strings under a prefix.
func (f *etcdFixture) fillPrefix(prefix string) {
	for i := range 12 {
		f.run(newCommand("SET", fmt.Sprint(prefix, i), strings.Repeat("x", 1e6)))
	}
}

// wantBridged checks the bridged prefixes.
func (f *etcdFixture) wantBridged(want ...string) {
	f.t.Helper()
	if got := f.Etcd().Settings().Bridged; !slices.Equal(got, want) {
		f.t.Fatalf("bridged prefixes %q, want %q", got, want)
	}
}

func TestOversizedDeclaredPrefixBlocksNothingElse(t *testing.T) {
	f := newEtcdFixture(t)
	f.fillPrefix("app:")
	f.run(newCommand("SET", RegistriesPrefix+"p1", "app:\nweb:"))
	f.etcd(&mvcc.Request{Configure: &mvcc.Settings{Quota: 1 << 30}})
	f.wantBridged(keyspace.RegistryPrefix, "web:")
	if quota := f.Etcd().Settings().Quota; quota != 1<<30 {
		t.Errorf("the quota is %d", quota)
	}
	f.run(newCommand("SET", RegistriesPrefix+"p2", "api:\napp:"))
	f.wantBridged(keyspace.RegistryPrefix, "api:", "web:")
}

func TestMergeFillsNeitherTheStoreNorTheQuota(t *testing.T) {
	for name, limit := range map[string]func(f *etcdFixture){
		"memory": func(f *etcdFixture) { f.stamp.Budget.MaxMemory, f.stamp.Budget.Used = 16<<20, 16<<20 },
		"quota":  func(f *etcdFixture) { f.etcd(&mvcc.Request{Configure: &mvcc.Settings{Quota: 8 << 20}}) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newEtcdFixture(t)
			f.stamp.Budget = Budget{Steps: DefaultSteps, Bytes: 1 << 30}
			f.fillPrefix("app:")
			f.redis("SET web:a 1")
			limit(f)
			if _, err := f.try(configureRequest("app:")); !errors.Is(err, mvcc.ErrTooMuchWork) {
				t.Errorf("Configure: %v", err)
			}
			f.etcd(configureRequest("web:")) // a real registry is small
			f.wantValue("web:a", "1")
			f.redis("SET " + RegistriesPrefix + "p1 app:")
			f.wantBridged(keyspace.RegistryPrefix, "web:")
		})
	}
}

// Each attempt to merge a prefix scans database 0, and a process renews its declaration every few seconds.
func TestRenewedDeclarationDoesNotRetryAMerge(t *testing.T) {
	const declare = "SET " + RegistriesPrefix + "p1 app: PX 10000"
	f := bridgedFixture(t)
	f.fillPrefix("app:")
	f.redis(declare)
	f.redis("FLUSHDB") // the merge would succeed from now on
	f.redis(declare)
	f.redis("PEXPIRE " + RegistriesPrefix + "p1 10000")
	f.wantBridged(keyspace.RegistryPrefix, "web:")
	f.redis("DEL " + RegistriesPrefix + "p1")
	f.redis(declare)
	f.wantBridged(keyspace.RegistryPrefix, "app:", "web:")
}

// Until the script ends, the etcd keyspace has the deleted keys, and each flush visits them.
func TestFlushPaysForBridgedKeys(t *testing.T) {
	f := bridgedFixture(t)
	wantReply(t, string(f.run(newCommand("EVAL", "for i = 1, 1000 do redis.call('set', 'web:' .. i, 1) end return 1", "0")).Buf), ":1")
	script := "for i = 1, 1000 do redis.call('del', 'web:' .. i) end for i = 1, 200 do redis.call('flushdb') end return 1"
	wantReply(t, string(f.run(newCommand("EVAL", script, "0")).Buf), "limit of steps")
}

func TestBridgedKeysAreCountedWithoutStateKeys(t *testing.T) {
	for prefix, want := range map[string]int64{"/": 3, "/p": 2, "web:": 2} {
		f := newEtcdFixture(t)
		for _, key := range []string{"/a", "/app/servers/a", "/pingd/a", "/pingd/b", "/pingdx", "web:a"} {
			f.etcd(putRequest(key, "1", 0))
		}
		f.etcd(configureRequest(prefix))
		if got := f.Stats().Etcd.BridgedKeys; got != want {
			t.Errorf("%s: %d bridged keys, want %d", prefix, got, want)
		}
	}
}

// The reserve cannot follow a key whose name depends on the revision, so it would refund each one.
func TestFullStoreRefusesSequentialPuts(t *testing.T) {
	forEachShortage(t, func(t *testing.T, l *leader) {
		if l.admitsEtcd(&mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte("/queue/"), TTL: 3600, Sequential: true}}}) {
			t.Error("the put is admitted")
		}
	})
}
