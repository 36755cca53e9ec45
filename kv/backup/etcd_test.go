package backup

import (
	"bytes"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"

	"pingd/kv/engine"
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/mvcc"
)

// etcd applies a request, which must succeed.
func (s *store) etcd(req *mvcc.Request) {
	s.t.Helper()
	_, body, _ := strings.Cut(s.run(0, engine.EtcdCommand(req).Args), "\r\n")
	if _, err := mvcc.DecodeResponse([]byte(strings.TrimSuffix(body, "\r\n"))); err != nil {
		s.t.Fatalf("%.200v: %v", req, err)
	}
}

func (s *store) put(key, val string, lease int64) {
	s.t.Helper()
	s.etcd(&mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte(key), Value: []byte(val), Lease: lease}}})
}

// restore loads both keyspaces of a backup, and leaves out the Redis keys that expire. pauseMillis of
// log time pass before each etcd request. restore returns the number of these requests.
func (s *store) restore(file []byte, replace bool, pauseMillis int64) (requests int) {
	s.t.Helper()
	expires := func(_ uint8, _ []byte, expireAt int64) bool { return expireAt != 0 }
	err := Load(bytes.NewReader(file), expires, func(payload []byte, _ bool) error {
		s.run(0, [][]byte{[]byte("PINGD.LOAD"), payload})
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
	_, err = LoadEtcd(bytes.NewReader(file), replace, func(req *mvcc.Request) error {
		requests++
		s.now += pauseMillis
		s.etcd(req)
		return nil
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return requests
}

// newEtcdStore returns a store with etcd keys of each kind.
func newEtcdStore(t *testing.T) *store {
	s := newStore(t)
	s.etcd(&mvcc.Request{Configure: &mvcc.Settings{Bridged: []string{"web:"}}})
	s.etcd(&mvcc.Request{Grant: &mvcc.Grant{ID: 1, TTL: 30}})
	s.etcd(&mvcc.Request{Grant: &mvcc.Grant{ID: 2, TTL: 60}}) // has no keys
	s.put("config", "old", 0)
	s.put("config", "new", 0)
	s.put("lock", "db1", 1)
	s.put("web:leased", "10.0.0.1:80", 1)
	s.put("web:static", "10.0.0.2:80", 0)
	s.etcd(&mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte("v2"), TTL: 90}}})
	s.do(0, "SET", "/app/servers/process", "10.0.0.3:80", "PX", "9000")
	return s
}

func TestEtcdKeyspaceIsRestored(t *testing.T) {
	source := newEtcdStore(t)
	file := source.backup()
	for _, replace := range []bool{false, true} {
		target := newStore(t)
		target.etcd(&mvcc.Request{Configure: &mvcc.Settings{}})
		target.do(0, "SET", "/app/servers/running", "10.0.0.4:80", "PX", "99000")
		for i := range 20 {
			target.put("own", fmt.Sprint(i), 0)
		}
		before := target.Etcd().Revision()
		target.restore(file, replace, 0)

		view := target.Etcd()
		if view.Compacted() <= max(before, source.Etcd().Revision()) {
			t.Errorf("compacted to %d; the revisions were %d and %d", view.Compacted(), before, source.Etcd().Revision())
		}
		for _, key := range []string{"config", "lock", "web:leased", "v2"} {
			if got, want := view.Get([]byte(key)), source.Etcd().Get([]byte(key)); !reflect.DeepEqual(got, want) {
				t.Errorf("%s: %+v, want %+v", key, got, want)
			}
		}
		for want := range source.Etcd().Leases() {
			want.Deadline = target.now + want.TTL*1000
			if got, _ := view.Lease(want.ID); got != want {
				t.Errorf("lease %+v, want %+v", got, want)
			}
		}
		for key, want := range map[string]bool{"own": !replace, "web:static": true, "/app/servers/running": true, "/app/servers/process": false} {
			if got := view.Get([]byte(key)) != nil; got != want {
				t.Errorf("replace: %v, %s exists: %v", replace, key, got)
			}
		}
		if ttl := target.do(0, "PTTL", "/app/servers/running"); ttl != ":99000\r\n" {
			t.Errorf("the TTL of a running process is %q", ttl)
		}
		target.now += 30_000
		if n := target.do(0, "EXISTS", "web:leased", "web:static"); n != ":1\r\n" {
			t.Errorf("after the end of the lease, EXISTS replies %q", n)
		}
	}
}

// A large keyspace is sent in parts, and a lease survives a restore that takes longer than its TTL.
func TestEtcdKeyspaceIsRestoredInParts(t *testing.T) {
	source := newStore(t)
	source.etcd(&mvcc.Request{Grant: &mvcc.Grant{ID: 1, TTL: 2}})
	const keys = 50
	for i := range keys {
		source.put(fmt.Sprint("key", i), strings.Repeat("x", 100<<10), 1)
	}
	target := newStore(t)
	requests := target.restore(source.backup(), false /* replace */, 1500)
	if got := target.Stats().Etcd.Keys; requests < 4 || got != keys {
		t.Fatalf("%d keys in %d requests", got, requests)
	}
}

func TestBackupWithoutEtcdKeyspace(t *testing.T) {
	file, target := newStore(t).backup(), newEtcdStore(t)
	if requests := target.restore(file, false /* replace */, 0); requests != 0 {
		t.Fatalf("%d requests", requests)
	}
	target.restore(file, true /* replace */, 0)
	// The bridged keys without a lease remain.
	if stats := target.Stats().Etcd; stats.Keys != 2 || stats.BridgedKeys != 2 || stats.Leases != 0 {
		t.Fatalf("%+v", stats)
	}
	if n := target.do(0, "EXISTS", "web:leased"); n != ":0\r\n" {
		t.Fatalf("a backend has outlived its lease: %q", n)
	}
}

func TestEtcdKeyspaceIsReported(t *testing.T) {
	file := newEtcdStore(t).backup()
	want := keyspace.EtcdSummary{Revision: 8, Keys: 6, Leases: 3}
	report, err := Verify(bytes.NewReader(file), nil)
	if err != nil || report.Etcd != want || !strings.HasSuffix(report.Contents(), "; etcd: 6 keys and 3 leases at revision 8") {
		t.Errorf("Verify: %+v, %q, %v", report.Etcd, report.Contents(), err)
	}
	if converted, err := ToRDB(io.Discard, bytes.NewReader(file), nil); err != nil || converted != (Converted{Keys: 3, Etcd: want}) {
		t.Errorf("ToRDB: %+v, %v", converted, err)
	}
}
