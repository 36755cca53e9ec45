package engine

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine/keyspace"
	"pingd/kv/engine/loadfmt"
	"pingd/kv/engine/mvcc"
	"pingd/kv/engine/value"
)

// bridgedFixture returns a fixture that bridges /app/servers/ and web:.
func bridgedFixture(t *testing.T) *etcdFixture {
	f := newEtcdFixture(t)
	f.etcd(configureRequest("web:"))
	return f
}

// wantEvents checks the keyspace events since the previous call.
func (f *etcdFixture) wantEvents(want ...string) {
	f.t.Helper()
	if !slices.Equal(f.events, want) {
		f.t.Fatalf("events %q, want %q", f.events, want)
	}
	f.events = nil
}

// wantRevision checks that change makes one revision with the changes in want, or no revision if want
// is empty.
func (f *etcdFixture) wantRevision(want string, change func()) {
	f.t.Helper()
	before := f.Etcd().Revision()
	change()
	var got []string
	for kv := range f.Etcd().Changes(before + 1) {
		switch {
		case kv.Cause == mvcc.Expired:
			got = append(got, "expire "+string(kv.Key))
		case kv.Deleted():
			got = append(got, "delete "+string(kv.Key))
		default:
			got = append(got, fmt.Sprintf("%s=%.20s", kv.Key, kv.Value))
		}
	}
	if n := f.Etcd().Revision() - before; strings.Join(got, " ") != want || n != int64(min(len(got), 1)) {
		f.t.Fatalf("%d revisions with %q, want %q", n, got, want)
	}
}

func TestEtcdChangesReachRedis(t *testing.T) {
	f := bridgedFixture(t)
	f.ReportNewKeys(true)
	f.etcd(grantRequest(1, 10))
	f.etcd(putRequest("/app/servers/a", "10.0.0.1:80", 1))
	f.etcd(putRequest("web:b", "7", 0))
	f.etcd(putRequest("other", "1", 0))
	f.wantEvents("new /app/servers/a", "set /app/servers/a", "new web:b", "set web:b")
	wantReply(t, f.redis("MGET /app/servers/a web:b other"), "$11\r\n10.0.0.1:80\r\n$1\r\n7\r\n$-1\r\n")
	f.etcd(deleteRequest("web:"))
	f.wantEvents("del web:b")
	f.advance(10_000)
	f.wantEvents("expired /app/servers/a")
	wantReply(t, f.redis("EXISTS /app/servers/a web:b"), ":0")
}

func TestRedisChangesBecomeRevisions(t *testing.T) {
	f := bridgedFixture(t)
	for _, step := range []struct{ command, revision string }{
		{"SET /app/servers/a 1 PX 5000", "/app/servers/a=1"},
		{"SET /app/servers/a 1 PX 5000", ""},
		{"PEXPIRE /app/servers/a 4000", ""},
		{"SET other 1", ""},
		{"MSET web:b 2 web:a 1 plain 3", "web:a=1 web:b=2"},
		{"APPEND web:a x", "web:a=1x"},
		{"INCR web:b", "web:b=3"},
		{"RENAME web:a web:c", "delete web:a web:c=1x"},
		{"COPY other web:a", "web:a=1"},
		{"MOVE web:a 1", "delete web:a"},
		{"SADD set x", ""},
		{"RENAME set web:b", "delete web:b"},
		{"SWAPDB 0 1", ""},
		{"FLUSHALL", ""},
		{"DEL web:c", "delete web:c"},
	} {
		f.wantRevision(step.revision, func() { f.redis(step.command) })
	}
	f.wantRevision("web:a=2 web:b=1", func() {
		f.run(newTransaction(newCommand("INCR", "web:a"), newCommand("INCR", "web:a"), newCommand("INCR", "web:b")))
	})
	f.wantRevision("", func() {
		reply := f.run(newCommand("EVAL", "redis.call('del', 'web:a') redis.call('set', 'web:new', 1) while true do end", "0"))
		wantReply(t, string(reply.Buf), "Nothing was changed")
	})
	f.wantRevision("expire /app/servers/a", func() { f.advance(4000) })
	large := strings.Repeat("x", keyspace.MaxBridgedSize-len("web:a"))
	f.wantRevision("web:a="+large[:20], func() { f.run(newCommand("SET", "web:a", large)) })
	f.wantRevision("delete web:a", func() { f.redis("APPEND web:a y") })
	wantReply(t, f.redis("EXISTS web:a"), ":1")
}

func TestLeaseExpiryReachesRedisWithoutHistory(t *testing.T) {
	f := bridgedFixture(t)
	f.etcd(&mvcc.Request{Configure: &mvcc.Settings{HistoryAge: time.Nanosecond}})
	for id := int64(1); id <= 3; id++ {
		f.etcd(grantRequest(id, 10))
		f.etcd(putRequest(fmt.Sprint("web:", id), "1", id))
	}
	f.events = nil
	f.advance(10_000)
	f.wantEvents("expired web:1", "expired web:2", "expired web:3")
}

func TestLeaseAndTTLOnOneKey(t *testing.T) {
	f := bridgedFixture(t)
	f.etcd(grantRequest(1, 10))
	f.redis("SET web:put 1 PX 1000")
	for _, key := range []string{"web:put", "web:changed", "web:short", "web:long"} {
		f.etcd(putRequest(key, "1", 1))
	}
	f.redis("SET web:changed 2")
	f.redis("SET web:short 1 PX 5000")
	f.redis("SET web:long 1 PX 50000")
	f.wantRevision("expire web:short", func() { f.advance(5000) })
	f.wantRevision("expire web:long expire web:put", func() { f.advance(5000) })
	wantReply(t, f.redis("KEYS web:*"), "*1\r\n$11\r\nweb:changed\r\n")
}

func TestNewPrefixMergesBothSides(t *testing.T) {
	for name, bridge := range map[string]func(f *etcdFixture){
		"configured": func(f *etcdFixture) { f.etcd(configureRequest("web:")) },
		"declared before": func(f *etcdFixture) {
			f.run(newCommand("SET", RegistriesPrefix+"p1", "api:\nweb:"))
			f.etcd(configureRequest())
		},
		"declared after": func(f *etcdFixture) {
			f.etcd(configureRequest())
			f.run(newCommand("SET", RegistriesPrefix+"p1", "api:\nweb:"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newEtcdFixture(t)
			f.redis("MSET web:redis r web:both r")
			f.redis("PEXPIRE web:redis 9000")
			f.etcd(putRequest("web:etcd", "e", 0))
			f.etcd(putRequest("web:both", "e", 0))
			f.wantRevision("web:both=r web:redis=r", func() { bridge(f) })
			wantReply(t, f.redis("MGET web:redis web:both web:etcd"), "$1\r\nr\r\n$1\r\nr\r\n$1\r\ne\r\n")
			wantReply(t, f.redis("PTTL web:redis"), ":9000")
			f.redis("DEL " + RegistriesPrefix + "p1")
			f.wantRevision("delete web:etcd", func() { f.redis("DEL web:etcd") })
		})
	}
}

func TestBridgeHasLimits(t *testing.T) {
	f := newEtcdFixture(t)
	f.etcd(putRequest("/pingd/etcd", "e", 0))
	f.redis("SET /pingd/secret s")
	f.etcd(configureRequest("/", "/pingd/"))
	f.etcd(putRequest("/pingd/secret", "overwritten", 0))
	f.redis("SET /pingd/other s")
	f.wantValue("/pingd/other", "")
	wantReply(t, f.redis("MGET /pingd/secret /pingd/etcd"), "$1\r\ns\r\n$-1\r\n")

	// A merge that exceeds the budget is put off.
	f.run(newCommand("SET", "big:a", strings.Repeat("x", 1<<20)))
	f.stamp.Budget.Bytes = 1 << 20
	if _, err := f.try(configureRequest("big:")); !errors.Is(err, mvcc.ErrTooMuchWork) {
		t.Fatalf("Configure: %v", err)
	}
	f.wantRevision("", func() { f.redis("SET " + RegistriesPrefix + "p1 big:") })
	f.stamp.Budget = smallBudget
	f.wantRevision("big:a="+strings.Repeat("x", 20), func() { f.redis("SET " + RegistriesPrefix + "p2 big:") })

	for i := range 2 * maxBridgedPrefixes {
		f.redis(fmt.Sprintf("SET %sp1 p%d:", RegistriesPrefix, i))
	}
	if n := len(f.Etcd().Settings().Bridged); n != maxBridgedPrefixes {
		t.Fatalf("%d prefixes", n)
	}
	if _, err := f.try(configureRequest("more:")); !errors.Is(err, mvcc.ErrInvalid) {
		t.Fatalf("Configure with one prefix too many: %v", err)
	}
}

func TestFlushesAndEvictionKeepEtcdKeys(t *testing.T) {
	f := newEtcdFixture(t)
	f.redis("SET web:chosen 1")
	chosen := evictionCommand(0, []byte("web:chosen"), f.Version(0, []byte("web:chosen")))
	f.etcd(configureRequest("web:"))
	for _, key := range []string{"/app/servers/a", "web:a", "lock"} {
		f.etcd(putRequest(key, "1", 0))
	}
	f.wantRevision("", func() {
		f.run(chosen)
		f.redis("SET cache 1")
		f.SetLimit(Limit{Bytes: 1, Policy: "allkeys-random"})
		if n := makeRoom(t, f.Engine, f.Now()); n != 1 {
			t.Fatalf("%d keys were evicted", n)
		}
		for _, f.stamp.Level = range []uint8{1, 6} {
			f.redis("SWAPDB 0 1")
			f.redis("FLUSHDB")
			f.redis("FLUSHALL")
		}
	})
	wantReply(t, f.redis("EXISTS /app/servers/a web:a web:chosen"), ":3")
	if stats := f.Stats().Etcd; stats.Keys != 4 || stats.BridgedKeys != 3 {
		t.Fatalf("%+v", stats)
	}
}

// bridgeGenerator draws Redis commands and etcd requests for a few keys.
type bridgeGenerator struct{ *rand.Rand }

func (g bridgeGenerator) choose(words ...string) string { return words[g.IntN(len(words))] }

func (g bridgeGenerator) prefix() string {
	return g.choose("/app/servers/", "/app/servers/", "web:", "web:x", "/", "/pingd/", "plain")
}

func (g bridgeGenerator) key() string { return g.prefix() + g.choose("a", "b") }

// words returns a Redis command. In its template, K is a key, V a value, P a prefix and D a database.
func (g bridgeGenerator) words() []string {
	words := strings.Fields(g.choose(
		"SET K V", "SET K V", "SET K V PX 3000", "MSET K V K V", "DEL K K", "GETDEL K", "APPEND K V", "INCR K", "SETBIT K 9 1", "SETRANGE K 2 V",
		"PEXPIRE K 2000", "PEXPIRE K -1", "PERSIST K", "RENAME K K", "MOVE K D", "COPY K K DB D REPLACE", "PFADD K V", "BITOP XOR K K K",
		"SADD K V", "SUNIONSTORE K K", "ONCE V 1000 INCR K", "FLUSHDB", "FLUSHALL", "SWAPDB D D", "SET "+RegistriesPrefix+"p P",
	))
	for i, word := range words {
		switch word {
		case "K":
			words[i] = g.key()
		case "V":
			words[i] = g.choose("", "1", "2", "text")
		case "P":
			words[i] = g.prefix()
		case "D":
			words[i] = g.choose("0", "1")
		}
	}
	return words
}

func (g bridgeGenerator) request() *mvcc.Request {
	lease := int64(g.IntN(3))
	switch g.IntN(16) {
	case 0:
		age := []time.Duration{time.Nanosecond, time.Second, time.Hour}[g.IntN(3)]
		return &mvcc.Request{Configure: &mvcc.Settings{Bridged: []string{g.prefix()}, HistoryAge: age, HistoryBytes: 1 + g.Int64N(4000)}}
	case 1, 2:
		return grantRequest(lease, 5)
	case 3:
		return &mvcc.Request{Revoke: &mvcc.Revoke{ID: lease}}
	case 4:
		return deleteRequest(g.prefix())
	case 5:
		return &mvcc.Request{Op: mvcc.Op{Txn: &mvcc.Txn{Success: []mvcc.Op{deleteRequest(g.key()).Op, putRequest(g.key(), "txn", lease).Op}}}}
	case 6:
		return &mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte(g.key()), TTL: 3}}}
	case 7:
		kv := &mvcc.KeyValue{Key: []byte(g.key()), Value: []byte("load"), CreateRevision: 1, ModRevision: 2, Version: 2, Lease: lease}
		return &mvcc.Request{Load: &mvcc.Load{Clear: g.IntN(4) == 0, KVs: []*mvcc.KeyValue{kv}}}
	}
	return putRequest(g.key(), g.choose("", "1", "etcd"), lease)
}

func (g bridgeGenerator) command() Command {
	switch g.IntN(20) {
	case 0:
		return newTransaction(newCommand(g.words()...), newCommand(g.words()...), newCommand(g.words()...))
	case 1, 2:
		// The script exceeds the budget at its end in half of the cases, and is rolled back.
		script := ""
		for range 4 {
			script += "redis.pcall('" + strings.Join(g.words(), "','") + "') "
		}
		return newCommand("EVAL", script+g.choose("", "redis.call('setrange', 'huge', 100000000, 'x')"), "0")
	case 3:
		var payload loadfmt.Payload
		if g.IntN(3) == 0 {
			payload.Flush(args(g.key()))
		}
		payload.Key(0, []byte(g.key()), 0, value.NewString([]byte("loaded")))
		payload.More(0, []byte(g.key()), value.NewString([]byte("more")))
		return newCommand("PINGD.LOAD", string(payload.Bytes()))
	case 4, 5, 6, 7, 8, 9, 10:
		return EtcdCommand(g.request())
	}
	cmd := newCommand(g.words()...)
	cmd.DB = uint8(g.IntN(5) / 4)
	return cmd
}

// bridgedSides returns the bridged strings of database 0 and the bridged keys of the etcd keyspace.
func bridgedSides(e *Engine) (redis, etcd map[string]string) {
	redis, etcd = map[string]string{}, map[string]string{}
	isBridged := func(key []byte) bool {
		return !isStateKey(key) && slices.ContainsFunc(e.Etcd().Settings().Bridged, func(p string) bool { return hasPrefix(key, p) })
	}
	e.store.Each(0, func(ent *keyspace.Entry) bool {
		if text := value.Bytes(ent.Val, nil); text != nil && isBridged(ent.Name()) {
			redis[string(ent.Name())] = string(text)
		}
		return true
	})
	for kv := range e.Etcd().Keys(mvcc.KeyRange{Key: []byte{0}, End: []byte{0}}, 0) {
		if isBridged(kv.Key) {
			etcd[string(kv.Key)] = string(kv.Value)
		}
	}
	return redis, etcd
}

// After any entry, both sides of the bridge agree, and a replica that is restored from snapshots has
// the same state and gives the same replies as one that is not.
func TestBridgeKeepsBothSidesEqual(t *testing.T) {
	sharedKeys := 0
	for seed := range testkit.Cases(40, 4000) {
		g := bridgeGenerator{rand.New(rand.NewPCG(uint64(seed), 0))}
		f, restored := newEtcdFixture(t), New(Options{})
		for step := range 150 {
			cmds := []Command{g.command(), g.command()}
			if g.IntN(10) == 0 {
				version, state := strconv.FormatUint(f.Source().Version, 10), g.choose("", "", "copying")
				words := g.words()
				cmds[0] = newCommand(append([]string{"PINGD.FOLLOW", version, state, "0", strconv.Itoa(len(words))}, words...)...)
			}
			f.stamp.UnixMilli += g.Int64N(600)
			f.stamp.Term += uint64(g.IntN(30) / 29)
			replies, other := f.run(cmds...), new(Replies)
			restored.Apply(f.stamp, cmds, other)
			if g.IntN(15) == 0 {
				if err := restored.Restore(bytes.NewReader(snapshotImage(t, restored))); err != nil {
					t.Fatalf("seed %d, step %d: %v", seed, step, err)
				}
			}
			redis, etcd := bridgedSides(f.Engine)
			if !maps.Equal(redis, etcd) {
				t.Fatalf("seed %d, step %d: after %q and %q\nRedis has %q\netcd has  %q", seed, step, cmds[0].Args, cmds[1].Args, redis, etcd)
			}
			if !bytes.Equal(replies.Buf, other.Buf) || f.Digest() != restored.Digest() || f.store.Weight() != restored.store.Weight() {
				t.Fatalf("seed %d, step %d: the replicas differ after %q and %q", seed, step, cmds[0].Args, cmds[1].Args)
			}
			sharedKeys += len(etcd)
		}
		if stateHash(t, f.Engine) != stateHash(t, restored) {
			t.Fatalf("seed %d: the hashes differ", seed)
		}
	}
	if sharedKeys < 5000 {
		t.Fatalf("only %d bridged keys were compared", sharedKeys)
	}
}
