package engine

import (
	"fmt"
	"strings"
	"testing"

	"pingd/kv/spec"
)

// leader admits commands and applies them, as the leader of a cluster does. Admission replaces a
// command with an error if the memory or the disk is too full for it. disk is the state of the
// disks that the test pretends to have.
type leader struct {
	*Engine
	t    *testing.T
	disk Disk
	now  int64
}

const noSpace = "MISCONF no space"

// forEachShortage runs a test with a full memory and with each disk policy that refuses writes.
func forEachShortage(t *testing.T, test func(t *testing.T, l *leader)) {
	for name, policy := range map[string]DiskPolicy{"memory": AllWrites, "low disk": NoGrowth, "full disk": OnlyDeletes, "only flushes": OnlyFlushes} {
		t.Run(name, func(t *testing.T) {
			l := &leader{Engine: New(Options{Keep: []string{"/kept/"}}), t: t, now: 1000}
			l.mustAccept("SET", "user", strings.Repeat("x", 1000))
			l.disk = Disk{Policy: policy, Error: noSpace}
			if policy == AllWrites {
				l.SetLimit(Limit{Bytes: 100})
			}
			test(t, l)
		})
	}
}

// run admits cmds and applies the result as one log entry.
func (l *leader) run(cmds ...Command) *Replies {
	var out Replies
	l.Apply(Stamp{UnixMilli: l.now}, l.AdmitWithDisk(cmds, spec.Level, l.disk).Cmds, &out)
	return &out
}

// accepts runs a command and reports whether it was admitted. An error other than a lack of memory
// or disk space fails the test.
func (l *leader) accepts(words ...string) bool {
	l.t.Helper()
	reply := string(l.run(newCommand(words...)).Buf)
	if reply[0] == '-' && !strings.HasPrefix(reply, "-OOM") && !strings.HasPrefix(reply, "-"+noSpace) {
		l.t.Fatalf("%.80q: %q", words, reply)
	}
	return reply[0] != '-'
}

func (l *leader) mustAccept(words ...string) {
	l.t.Helper()
	if !l.accepts(words...) {
		l.t.Fatalf("%.80q is refused", words)
	}
}

func (l *leader) mustRefuse(words ...string) {
	l.t.Helper()
	if l.accepts(words...) {
		l.t.Fatalf("%.80q is accepted", words)
	}
}

// flood writes new keys under a prefix until one is refused, and returns how many were accepted.
func (l *leader) flood(prefix, value string) (n int) {
	l.t.Helper()
	for ; l.accepts("SET", fmt.Sprint(prefix, n), value, "PX", "5000"); n++ {
		if n > StateReserve/len(value) {
			l.t.Fatalf("%d keys under %s were accepted", n, prefix)
		}
	}
	return n
}

// A full store must keep accepting the writes that keep sites running: registrations under the
// default prefix, under Options.Keep and under prefixes that a proxy has declared, as well as
// pingd's own state. It refuses other keys, even in a transaction with a registration.
func TestFullStoreAcceptsWritesOfSystemKeys(t *testing.T) {
	forEachShortage(t, func(t *testing.T, l *leader) {
		l.mustRefuse("SET", "/app/cart/a", "127.0.0.1:80")
		l.mustAccept("SET", RegistriesPrefix+"proxy1", "/app/cart/\nsvc:", "PX", "10000", "GET")
		for _, key := range []string{"/app/servers/a", "/kept/a", "/app/cart/a", "svc:a"} {
			l.mustAccept("SET", "/pingd/options"+key, "127.0.0.1:80 weight=2", "PX", "20000")
			l.mustAccept("SET", key, "127.0.0.1:80", "PX", "10000", "GET")
			l.mustAccept("SETEX", key, "10", "127.0.0.1:8080")
			l.mustAccept("EXPIRE", key, "10")
			l.mustAccept("DEL", key)
		}
		l.mustAccept("SET", "/pingd/proxy/acme/certificates/example.org", strings.Repeat("c", 8000))
		// A proxy takes the lease of a virtual address with SwapScript, which a full store
		// recognizes by its text.
		l.mustAccept("ONCE", "vip-1", "5000", "EVAL", SwapScript, "1", "/pingd/vip/10.0.0.1", "", "h1")
		if got := applyAtMillis(l.Engine, l.now, "GET", "/pingd/vip/10.0.0.1"); got != "$2\r\nh1\r\n" {
			t.Errorf("the lease is %q", got)
		}

		renewal := newCommand("SET", "/app/cart/b", "127.0.0.1:81")
		out := l.run(
			newCommand("SET", "other", "x"),
			renewal,
			Command{Proto: 2, Txn: &Txn{Cmds: []Command{renewal, newCommand("EXPIRE", "/app/cart/b", "10")}}},
			Command{Proto: 2, Txn: &Txn{Cmds: []Command{renewal, newCommand("SET", "other", "x")}}},
			Command{Proto: 2, DB: 1, Args: renewal.Args},
		)
		for i, want := range []string{"-", "+OK", "*2\r\n+OK\r\n:1", "-", "-"} {
			if got := string(out.At(i)); !strings.HasPrefix(got, want) {
				t.Errorf("reply %d of a mixed group is %q, want %q", i, got, want)
			}
		}
	})
}

// System keys cannot fill the machine. Registrations and the keys under /pingd/ each have a limited
// pool. When a pool is used up, renewals and the other pool still work.
func TestReserveIsBounded(t *testing.T) {
	skipIfShort(t)
	forEachShortage(t, func(t *testing.T, l *leader) {
		const backend, value = "/app/servers/real", "127.0.0.1:80"
		l.mustAccept("SET", backend, value)
		l.mustRefuse("SET", "/app/servers/large", strings.Repeat("x", maxRegistration))
		l.mustRefuse("APPEND", backend, "x")
		l.mustRefuse("RENAME", backend, "mine")
		l.mustRefuse("ONCE", "t", "1000", "MOVE", backend, "1")
		l.mustRefuse("ONCE", "t", "99999999", "EVAL", SwapScript, "1", "/pingd/vip/x", "", "x")

		before := l.Stats().Bytes
		junk := strings.Repeat("j", 1000)
		accepted := l.flood("/app/servers/junk", junk)
		if grown := l.Stats().Bytes - before; grown > RegistryReserve || grown < RegistryReserve/2 {
			t.Errorf("%d keys have grown the data by %d bytes", accepted, grown)
		}
		l.mustRefuse("SET", "/kept/more", junk)
		l.mustRefuse("SET", backend, junk+junk)
		l.mustAccept("SET", backend, value)
		l.mustAccept("SET", "/pingd/vip/x", "9")

		before = l.Stats().Bytes
		l.flood("/pingd/junk", junk)
		if grown := l.Stats().Bytes - before; grown > StateReserve {
			t.Errorf("the data has grown by %d bytes", grown)
		}
		l.mustAccept("SET", "/pingd/vip/x", "10")

		// Expired keys are refunded. One entry removes only some of them.
		l.now += 6000
		for range 20 {
			l.run()
		}
		if again := l.flood("/app/servers/next", junk); again != accepted {
			t.Errorf("%d keys fit after the first %d have expired", again, accepted)
		}
	})
}

// Commands that are admitted together are not applied yet, so the data does not show their size.
func TestReserveCountsWritesInFlight(t *testing.T) {
	forEachShortage(t, func(t *testing.T, l *leader) {
		var cmds []Command
		for i := range 3000 {
			cmds = append(cmds, newCommand("SET", fmt.Sprint("/app/servers/", i), strings.Repeat("j", 1000)))
		}
		before := l.Stats().Bytes
		l.run(cmds...)
		if grown := l.Stats().Bytes - before; grown > RegistryReserve {
			t.Errorf("the data has grown by %d bytes", grown)
		}
	})
}

// Renewals grow the log, so on a full disk each registration has a limit of writes per second.
func TestRenewalsCannotFloodAFullDisk(t *testing.T) {
	l := &leader{Engine: New(Options{}), t: t, now: 1000, disk: Disk{Policy: OnlyDeletes, Error: noSpace}}
	l.run()
	for range maxRenewalsPerSecond {
		l.mustAccept("SET", "/app/servers/eager", "x")
	}
	l.mustRefuse("SET", "/app/servers/eager", "x")
	l.mustRefuse("EXPIRE", "/app/servers/eager", "10")
	l.now += 1000
	l.mustAccept("SET", "/app/servers/calm", "x")
	l.mustAccept("SET", "/app/servers/eager", "x")
}

// Each disk policy admits fewer commands than the previous one.
func TestDiskPolicies(t *testing.T) {
	for _, tt := range []struct {
		words []string
		last  DiskPolicy // the strictest policy that admits the command
	}{
		{[]string{"SET", "k", "v"}, AllWrites},
		{[]string{"ONCE", "t", "1000", "GET", "k"}, AllWrites},
		{[]string{"ONCE", "t", "1000", "BLPOP", "k", "0"}, NoGrowth},
		{[]string{"HDEL", "k", "f"}, NoGrowth},
		{[]string{"EXPIRE", "k", "10"}, NoGrowth},
		{[]string{"DEL", "k"}, OnlyDeletes},
		{[]string{"UNLINK", "k", "l"}, OnlyDeletes},
		{[]string{"FLUSHALL"}, OnlyFlushes},
		{[]string{"GET", "k"}, OnlyFlushes},
	} {
		for policy := AllWrites; policy <= OnlyFlushes; policy++ {
			a := New(Options{}).AdmitWithDisk([]Command{newCommand(tt.words...)}, spec.Level, Disk{Policy: policy, Error: noSpace})
			if admitted := a.NoSpace == 0; admitted != (policy <= tt.last) {
				t.Errorf("%q under policy %d: admitted is %v", tt.words, policy, admitted)
			}
		}
	}
}

// Eviction spares the registrations under a prefix that a proxy has declared.
func TestDeclaredRegistrationsAreNotEvicted(t *testing.T) {
	e := New(Options{})
	applyAtMillis(e, 1, "SET", RegistriesPrefix+"proxy1", "/app/cart/")
	applyAtMillis(e, 1, "SET", "/app/cart/a", "127.0.0.1:80")
	e.SetLimit(Limit{Bytes: 1, Policy: "allkeys-random"})
	if evictions := e.Evictions(1 /* now */, 0 /* entrySize */, 1 /* seed */); len(evictions) > 0 {
		t.Errorf("%s is evicted", evictions[0].Txn.Watch[0].Key)
	}
}

// Leases must not expire while full disks keep the log from being written (a stall), but other keys
// must. A lease is a key that a running process keeps renewing, such as a registration. ReadStalled
// serves the reads during the stall, and LeaseExtensions returns the commands that the leader
// commits after it.
func TestLeasesOutlastAStall(t *testing.T) {
	const began, hour = 1000, 3_600_000
	e := New(Options{})
	applyAtMillis(e, began, "SET", RegistriesPrefix+"proxy1", "/app/[cart]/", "PX", "10000")
	wantTTL := map[string]int{ // remaining milliseconds after the stall, or -2 if the key is gone
		"/app/servers/a": 30_000, "/app/[cart]/a": 30_000, "/pingd/options/app/servers/a": 30_000, "/pingd/nodes/h1": 30_000,
		"/pingd/sessions/s": -2, "lock": -2,
	}
	for key := range wantTTL {
		applyAtMillis(e, began, "SET", key, "x", "PX", "30000")
	}
	read := func(words ...string) string {
		var out Replies
		e.ReadStalled(began+hour, []Command{newCommand(words...)}, &out)
		return string(out.Buf)
	}
	for key, ttl := range wantTTL {
		if exists := read("EXISTS", key) == ":1\r\n"; exists != (ttl > 0) {
			t.Errorf("during the stall, %s exists: %v", key, exists)
		}
	}
	if got := read("SCAN", "0", "MATCH", `/app/\[cart\]/*`, "COUNT", "100"); !strings.Contains(got, "/app/[cart]/a") {
		t.Errorf("during the stall, SCAN returns %q", got)
	}
	if got := read("KEYS", "/app/*"); !strings.HasPrefix(got, "*2\r\n") {
		t.Errorf("during the stall, KEYS returns %q", got)
	}

	e.Apply(Stamp{UnixMilli: began, Level: 1}, e.LeaseExtensions(began+hour), &Replies{})
	for key, ttl := range wantTTL {
		if got, want := applyAtMillis(e, began+hour, "PTTL", key), fmt.Sprintf(":%d\r\n", ttl); got != want {
			t.Errorf("after the stall, PTTL %s is %q, want %q", key, got, want)
		}
	}
}
