package engine

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/mvcc"
	"pingd/kv/spec"
)

// etcdFixture applies etcd requests and Redis commands, each in a log entry of its own.
type etcdFixture struct {
	*Engine
	t      *testing.T
	stamp  Stamp
	events []string // "name key" of each keyspace event since takeEvents
}

func newEtcdFixture(t *testing.T) *etcdFixture {
	f := &etcdFixture{Engine: New(Options{}), t: t, stamp: Stamp{UnixMilli: 1000, Term: 1, Budget: smallBudget}}
	f.OnEvents(func(events []Event) {
		for _, event := range events {
			f.events = append(f.events, event.Name+" "+string(event.Key))
		}
	})
	return f
}

// run applies one entry and returns the replies.
func (f *etcdFixture) run(cmds ...Command) *Replies {
	var out Replies
	f.stamp.Seed++
	f.Apply(f.stamp, cmds, &out)
	return &out
}

// redis runs the command in line and returns its reply.
func (f *etcdFixture) redis(line string) string {
	return string(f.run(newCommand(strings.Fields(line)...)).Buf)
}

// advance applies an empty entry ms milliseconds later.
func (f *etcdFixture) advance(ms int64) {
	f.stamp.UnixMilli += ms
	f.run()
}

// try applies a request that may fail.
func (f *etcdFixture) try(req *mvcc.Request) (*mvcc.Response, error) {
	return decodeEtcdReply(f.run(EtcdCommand(req)).Buf)
}

// etcd applies a request that must succeed.
func (f *etcdFixture) etcd(req *mvcc.Request) *mvcc.Response {
	f.t.Helper()
	response, err := f.try(req)
	if err != nil {
		f.t.Fatalf("%+v: %v", req, err)
	}
	return response
}

// wantValue checks the value of an etcd key. The empty string stands for an absent key.
func (f *etcdFixture) wantValue(key, want string) {
	f.t.Helper()
	got := ""
	if kv := f.Etcd().Get([]byte(key)); kv != nil {
		got = string(kv.Value)
	}
	if got != want {
		f.t.Fatalf("the etcd key %s is %.40q, want %.40q", key, got, want)
	}
}

// decodeEtcdReply returns the response or the error in a reply of PINGD.ETCD.
func decodeEtcdReply(reply []byte) (*mvcc.Response, error) {
	header, body, _ := bytes.Cut(reply, []byte("\r\n"))
	if !bytes.HasPrefix(header, []byte("$")) {
		return nil, fmt.Errorf("reply %s", header)
	}
	return mvcc.DecodeResponse(body[:len(body)-2])
}

func putRequest(key, val string, lease int64) *mvcc.Request {
	return &mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte(key), Value: []byte(val), Lease: lease}}}
}

func deleteRequest(prefix string) *mvcc.Request {
	return &mvcc.Request{Op: mvcc.Op{Delete: &mvcc.Delete{KeyRange: mvcc.Prefix([]byte(prefix))}}}
}

func grantRequest(id, ttl int64) *mvcc.Request {
	return &mvcc.Request{Grant: &mvcc.Grant{ID: id, TTL: ttl}}
}

func configureRequest(prefixes ...string) *mvcc.Request {
	return &mvcc.Request{Configure: &mvcc.Settings{Bridged: prefixes}}
}

func TestEtcdViewIsPublishedAfterEachChange(t *testing.T) {
	f := newEtcdFixture(t)
	calls := 0
	f.OnEtcdChange(func() {
		calls++
		f.Stats() // would deadlock under the store's lock
	})
	empty := f.Etcd()
	f.run(EtcdCommand(putRequest("a", "1", 0)), EtcdCommand(putRequest("b", "2", 0)))
	first := f.Etcd()
	if calls != 1 || empty.Revision() != 1 || first.Revision() != 3 {
		t.Fatalf("%d calls, revision %d, then %d", calls, empty.Revision(), first.Revision())
	}
	f.advance(5)
	f.redis("SET a redis")
	if calls != 1 || f.Etcd() != first {
		t.Fatalf("entries that do not touch the keyspace published a view (%d calls)", calls)
	}
	image := snapshotImage(t, f.Engine)
	f.etcd(putRequest("a", "changed", 0))
	if got := first.Get([]byte("a")).Value; string(got) != "1" {
		t.Fatalf("a published view changed to %q", got)
	}
	if err := f.Restore(bytes.NewReader(image)); err != nil || calls != 3 {
		t.Fatalf("Restore: %v, %d calls", err, calls)
	}
	f.wantValue("a", "1")
	if err := f.Restore(bytes.NewReader(snapshotImage(t, New(Options{})))); err != nil || calls != 4 {
		t.Fatalf("Restore: %v, %d calls", err, calls)
	}
	f.wantValue("a", "")
}

// Until a request changes something, snapshots and hashes are those of a store without etcd's API.
func TestEtcdRequestsWithoutEffectLeaveNoState(t *testing.T) {
	f, plain := newEtcdFixture(t), newEtcdFixture(t)
	f.redis("SET /app/servers/a 1")
	plain.redis("SET /app/servers/a 1")
	read := mvcc.Op{Range: &mvcc.Range{KeyRange: mvcc.Prefix([]byte("/"))}}
	f.etcd(&mvcc.Request{Op: mvcc.Op{Txn: &mvcc.Txn{Success: []mvcc.Op{read}}}})
	if _, err := f.try(putRequest("a", "1", 7)); !errors.Is(err, mvcc.ErrLeaseNotFound) {
		t.Fatalf("a put with an unknown lease: %v", err)
	}
	if _, err := decodeEtcdReply([]byte(f.redis("PINGD.ETCD garbage"))); !errors.Is(err, mvcc.ErrInvalid) {
		t.Fatalf("a malformed request: %v", err)
	}
	wantReply(t, f.redis("PINGD.EXTEND 5000"), "+OK")
	if !bytes.Equal(snapshotImage(t, f.Engine), snapshotImage(t, plain.Engine)) || f.Stats().Etcd != (EtcdStats{}) {
		t.Fatalf("the keyspace exists: %+v", f.Stats().Etcd)
	}
}

func TestEtcdCommandRunsOnlyAtTopLevel(t *testing.T) {
	f := newEtcdFixture(t)
	put := EtcdCommand(putRequest("a", "1", 0))
	payload := string(put.Args[1])
	const nested = "cannot run within"
	for _, c := range []struct {
		cmd  Command
		want string
	}{
		{newTransaction(put), nested},
		{newCommand("ONCE", "t", "1000", "PINGD.ETCD", payload), nested},
		{newCommand("ONCE", "u", "1000", "PINGD.EXTEND", "9000"), nested},
		{newCommand("PINGD.FULL", "PINGD.ETCD", payload), nested},
		{newCommand("EVAL", "return redis.call('PINGD.ETCD', ARGV[1])", "0", payload), "not allowed from script"},
		{newCommand("EVAL", "return redis.call('ONCE', 'v', 1000, 'PINGD.ETCD', ARGV[1])", "0", payload), "not allowed from script"},
		{newCommand("PINGD.FOLLOW", "0", "state", "0", "2", "PINGD.ETCD", payload), nested},
	} {
		wantReply(t, string(f.run(c.cmd).Buf), c.want)
		f.wantValue("a", "")
	}
	wantReply(t, f.redis("SET a 1"), "READONLY") // PINGD.FOLLOW has started a migration
	f.etcd(putRequest("a", "1", 0))
	f.wantValue("a", "1")
}

func TestEtcdCommandNeedsLevel6(t *testing.T) {
	f := newEtcdFixture(t)
	put := EtcdCommand(putRequest("a", "1", 0))
	if level := LevelOf([]Command{put}); level != 6 {
		t.Fatalf("level %d", level)
	}
	for f.stamp.Level = 1; f.stamp.Level < 6; f.stamp.Level++ {
		wantReply(t, string(f.run(put).Buf), "unknown command")
		f.wantValue("a", "")
	}
}

func TestEtcdRequestsStayWithinTheBudget(t *testing.T) {
	f := newEtcdFixture(t)
	f.etcd(configureRequest())
	const keys = 40
	var puts []Command
	for i := range keys {
		puts = append(puts, EtcdCommand(putRequest(fmt.Sprint("/app/servers/", i), strings.Repeat("x", 100<<10), 0)))
	}
	for applied := 0; applied < keys; {
		n := f.run(puts[applied:]...).Applied(0)
		applied += n
		if stats := f.Stats().Etcd; n == 0 || n == keys || stats.Keys != int64(applied) {
			t.Fatalf("an entry applied %d requests; %d keys after %d requests", n, stats.Keys, applied)
		}
	}

	f.stamp.Budget.Bytes = 1 << 20
	before := f.Digest()
	deleteAll := deleteRequest("/")
	deleteAll.Delete.PrevKV = true
	if _, err := f.try(deleteAll); !errors.Is(err, mvcc.ErrTooMuchWork) || f.Digest() != before {
		t.Fatalf("a response larger than the budget: %v, changed: %v", err, f.Digest() != before)
	}
	wantReply(t, string(f.run(newCommand("EVAL", "for i = 0, 39 do redis.call('setbit', '/app/servers/'..i, 1, 0) end", "0")).Buf), "Nothing was changed")
	f.etcd(deleteRequest("/"))
	wantReply(t, f.redis("EXISTS /app/servers/7"), ":0")
}

// leasedFixture returns a fixture whose key "lock" has a lease of 10 seconds.
func leasedFixture(t *testing.T) *etcdFixture {
	f := newEtcdFixture(t)
	f.stamp.Term = 5
	f.etcd(grantRequest(1, 10))
	f.etcd(putRequest("lock", "held", 1))
	return f
}

// wantLockUntil checks that the lease of leasedFixture expires at the given log time.
func (f *etcdFixture) wantLockUntil(end int64) {
	f.t.Helper()
	if due, ok := f.NextDue(); !ok || due > end {
		f.t.Fatalf("NextDue is %d, %v; the lease expires at %d", due, ok, end)
	}
	f.advance(end - 1 - f.stamp.UnixMilli)
	f.wantValue("lock", "held")
	f.advance(1)
	f.wantValue("lock", "")
}

func TestNewTermExtendsEtcdLeases(t *testing.T) {
	const outage = 60_000
	for name, before := range map[string]func(f *etcdFixture){
		"higher term":     func(f *etcdFixture) { f.stamp.Term = 6 },
		"renumbered term": func(f *etcdFixture) { f.stamp.Term = 2 },
		"forgotten term":  func(f *etcdFixture) { f.ForgetTerm() },
		"first entry with the old log time": func(f *etcdFixture) {
			f.stamp.Term = 6
			f.run()
		},
		"stall": func(f *etcdFixture) {
			cmds := f.LeaseExtensions(f.Now() + outage)
			f.stamp.Level = LevelOf(cmds)
			f.run(cmds...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := leasedFixture(t)
			before(f)
			f.advance(outage)
			f.wantLockUntil(f.Now() + 10_000)
		})
	}
	t.Run("same term after a restore", func(t *testing.T) {
		f := leasedFixture(t)
		if err := f.Restore(bytes.NewReader(snapshotImage(t, f.Engine))); err != nil {
			t.Fatal(err)
		}
		f.wantLockUntil(f.Now() + 10_000)
	})
}

func TestEtcdKeyspaceCountsInHashesAndMemory(t *testing.T) {
	f := leasedFixture(t)
	digests, hashes := map[uint64]bool{}, map[uint64]bool{}
	for i, change := range []func(){
		func() {},
		func() { f.etcd(putRequest("a", strings.Repeat("x", 50_000), 0)) },
		func() { f.etcd(grantRequest(2, 10)) },
		func() { f.etcd(configureRequest()) },
		f.ForgetTerm,
	} {
		change()
		digests[f.Digest()], hashes[stateHash(t, f.Engine).Sum] = true, true
		if len(digests) != i+1 || len(hashes) != i+1 {
			t.Fatalf("after change %d: %d digests, %d hashes", i, len(digests), len(hashes))
		}
	}
	used, _ := f.MemoryUsage()
	if stats := f.Stats(); used < 50_000 || stats.Bytes != used || f.store.Weight() != used || stats.Etcd.Keys != 2 {
		t.Fatalf("%d bytes used, weight %d, %+v", used, f.store.Weight(), stats)
	}
	if keys := stateHash(t, f.Engine).Keys; keys != 2 {
		t.Fatalf("the hash counts %d keys", keys)
	}
	scanned, err := keyspace.Walk(bytes.NewReader(snapshotImage(t, f.Engine)), nil)
	if want := (keyspace.EtcdSummary{Revision: 3, Keys: 2, Leases: 2}); err != nil || scanned.Etcd != want {
		t.Fatalf("Walk: %+v, %v", scanned.Etcd, err)
	}
}

// admitsEtcd applies a request and reports whether it was admitted.
func (l *leader) admitsEtcd(req *mvcc.Request) bool {
	l.t.Helper()
	reply := l.run(EtcdCommand(req)).Buf
	if bytes.HasPrefix(reply, []byte("-OOM")) || bytes.HasPrefix(reply, []byte("-"+noSpace)) {
		return false
	}
	if _, err := decodeEtcdReply(reply); err != nil {
		l.t.Fatalf("%+v: %v", req, err)
	}
	return true
}

func TestFullStoreLetsPatroniKeepItsLock(t *testing.T) {
	forEachShortage(t, func(t *testing.T, l *leader) {
		// The unleased keys exist from the time before the store became full.
		for _, key := range []string{"/pg/status", "/pg/old"} {
			l.Apply(Stamp{UnixMilli: l.now}, []Command{EtcdCommand(putRequest(key, "{}", 0))}, &Replies{})
		}
		create := &mvcc.Txn{
			Compare: []mvcc.Compare{{KeyRange: mvcc.KeyRange{Key: []byte("/pg/leader")}, Target: mvcc.CompareCreateRevision}},
			Success: []mvcc.Op{putRequest("/pg/leader", "db1", 1).Op},
		}
		for _, req := range []*mvcc.Request{
			configureRequest(), grantRequest(1, 300), grantRequest(2, 300),
			{Op: mvcc.Op{Txn: create}},
			putRequest("/pg/status", strings.Repeat("x", 2000), 0), putRequest("/app/servers/a", "10.0.0.1:80", 0),
		} {
			if !l.admitsEtcd(req) {
				t.Fatalf("%+v is refused", req)
			}
		}
		hidden := &mvcc.Txn{Failure: []mvcc.Op{{Txn: &mvcc.Txn{Success: []mvcc.Op{putRequest("new", "1", 0).Op}}}}}
		for _, req := range []*mvcc.Request{
			putRequest("new", "1", 0), {Op: mvcc.Op{Txn: hidden}}, putRequest("/pg/status", strings.Repeat("x", maxReservedRequest), 0),
		} {
			if l.admitsEtcd(req) {
				t.Fatalf("%.200v is admitted", req)
			}
		}

		// Another client uses up the reserve.
		const size = 32 << 10
		flooded := 0
		for l.admitsEtcd(putRequest(fmt.Sprint("flood", flooded), strings.Repeat("x", size), 2)) {
			if flooded++; flooded > EtcdReserve/size {
				t.Fatal("the reserve has no limit")
			}
		}
		l.now += 10_000
		read := &mvcc.Txn{Success: []mvcc.Op{{Range: &mvcc.Range{KeyRange: mvcc.Prefix([]byte("/pg/"))}}}}
		for _, req := range []*mvcc.Request{
			{Renew: &mvcc.Renew{IDs: []int64{1}}},
			putRequest("/pg/leader", "db1", 1), putRequest("/pg/status", strings.Repeat("y", 2001), 0),
			grantRequest(3, 30),
			{Op: mvcc.Op{Txn: read}},
			deleteRequest("/pg/old"),
			{Compact: &mvcc.Compact{Revision: 3}},
			{Revoke: &mvcc.Revoke{ID: 2}},
			putRequest("refunded", strings.Repeat("x", size), 1),
		} {
			if !l.admitsEtcd(req) {
				t.Fatalf("after the flood, %.200v is refused", req)
			}
		}
	})
}

func TestFullStoreLimitsEtcdLeasesAndRewrites(t *testing.T) {
	forEachShortage(t, func(t *testing.T, l *leader) {
		grants := make([]Command, EtcdLeaseReserve+3)
		for i := range grants {
			grants[i] = EtcdCommand(grantRequest(int64(i+1), 60))
		}
		admission := l.AdmitWithDisk(grants, spec.Level, l.disk)
		if admission.Refused != 3 {
			t.Fatalf("%d grants are refused", admission.Refused)
		}
		l.Apply(Stamp{UnixMilli: l.now}, admission.Cmds[:1], &Replies{})
		puts := 0
		for puts < 100 && l.admitsEtcd(putRequest("a", "1", 1)) {
			puts++
		}
		want := maxRenewalsPerSecond // each put needs space in the log
		if l.disk.Policy == AllWrites {
			want = 100
		}
		if puts != want {
			t.Fatalf("%d puts in a second, want %d", puts, want)
		}
	})
}

// An entry that does not touch the etcd keyspace allocates no more because the keyspace exists.
func TestEtcdKeyspaceAddsNoAllocationsToRedisWrites(t *testing.T) {
	measure := func(f *etcdFixture) float64 {
		f.OnEvents(nil)
		cmds := []Command{newCommand("SET", "/other", "value"), newCommand("INCR", "n")}
		var out Replies
		return testing.AllocsPerRun(100, func() {
			f.stamp.UnixMilli++
			out.Reset()
			f.Apply(f.stamp, cmds, &out)
		})
	}
	with := leasedFixture(t)
	with.etcd(configureRequest("/custom/"))
	if got, want := measure(with), measure(newEtcdFixture(t)); got != want {
		t.Fatalf("%v allocations, and %v without the keyspace", got, want)
	}
}

func BenchmarkEtcdPut(b *testing.B) {
	e := New(Options{})
	e.Apply(Stamp{}, []Command{EtcdCommand(configureRequest())}, &Replies{})
	puts := make([]Command, 1<<16)
	for i := range puts {
		puts[i] = EtcdCommand(putRequest(fmt.Sprint("/key/", i*7919%len(puts)), strings.Repeat("v", 64), 0))
	}
	const perEntry = 32
	var out Replies
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i += perEntry {
		out.Reset()
		e.Apply(Stamp{UnixMilli: int64(i), Term: 1, Budget: e.Budget()}, puts[i%len(puts):][:perEntry], &out)
	}
}
