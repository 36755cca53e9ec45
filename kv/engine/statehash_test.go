package engine

import (
	"bytes"
	"errors"
	"math/rand"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine/keyspace"
)

// stateHash returns the hash of e's state, which nodes compare to detect that replicas have
// diverged. Unlike Engine.Digest, it does not depend on how values are stored.
func stateHash(t testing.TB, e *Engine) keyspace.StateHash {
	t.Helper()
	frozen := e.Freeze()
	defer frozen.Close()
	hash, err := frozen.Hash(func() error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	return hash
}

// engineAfter returns an engine that has run the commands, which are separated by "|".
func engineAfter(t *testing.T, commands string) *Engine {
	t.Helper()
	e := New(Options{})
	for line := range strings.SplitSeq(commands, "|") {
		if reply := applyAtMillis(e, 1000, strings.Fields(line)...); reply[0] == '-' {
			t.Fatalf("%s: %s", line, reply)
		}
	}
	return e
}

// Nodes of different releases compare their hashes. If this value has to change, so does
// keyspace.HashVersion.
func TestStateHashOfVersion1(t *testing.T) {
	e := newEngineWithEachKind()
	for _, line := range []string{"XADD x 1-1 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >", "HPEXPIRE h 9000 FIELDS 1 f"} {
		apply(e, 2, resp2, 3 /* db */, strings.Fields(line)...)
	}
	want := keyspace.StateHash{Sum: 0x1b193c6e39d29eb6, Keys: 12}
	if got := stateHash(t, e); got != want || keyspace.HashVersion != 1 {
		t.Errorf("version %d gives %#x, and version 1 gave %#x", keyspace.HashVersion, got, want)
	}
}

// The two command sequences of each pair lead to slightly different states, and must have different
// hashes. Most pairs make the same number of changes, so that the version counters alone do not
// distinguish them.
func TestStateHashSeesEveryDifference(t *testing.T) {
	const stream = "XADD x 1-1 f v|XADD x 2-1 f v|XGROUP CREATE x g 0|"
	for _, pair := range [][2]string{
		{"SET k 1000", "SET k 1100"},
		{"SET k v", "SET l v"},
		{"SET ab c", "SET a bc"},
		{"MSET a 1 b 2", "MSET a 2 b 1"},
		{"SET a 1|SET b 1", "SET b 1|SET a 1"}, // WATCH compares versions
		{"SET k v|SET k v", "SET k v"},
		{"SET k v PX 5000", "SET k v PX 5001"},
		{"SET k v|MOVE k 1", "SET k v|MOVE k 2"},
		{"SETRANGE k 700000 a", "SETRANGE k 700000 b"},
		{"RPUSH k a b", "RPUSH k b a"},
		{"RPUSH k ab c", "RPUSH k a bc"},
		{"RPUSH k a", "SADD k a"},
		{"SADD k a b", "SADD k a c"},
		{"HSET k a 1 b 2", "HSET k a 2 b 1"},
		{"HSET k a b", "HSET k b a"},
		{"HSET k a 1|HPEXPIRE k 5000 FIELDS 1 a", "HSET k a 1|HPEXPIRE k 5001 FIELDS 1 a"},
		{"ZADD k 1 a 2 b", "ZADD k 2 a 1 b"},
		{"XADD x 1-1 f v", "XADD x 1-2 f v"},
		{stream + "XREADGROUP GROUP g c STREAMS x >|XACK x g 1-1", stream + "XREADGROUP GROUP g c STREAMS x >|XACK x g 2-1"},
		{"ONCE a 5000 GET k", "ONCE b 5000 GET k"},
		{"SCRIPT LOAD return(1)", "SCRIPT LOAD return(2)"},
	} {
		if stateHash(t, engineAfter(t, pair[0])) == stateHash(t, engineAfter(t, pair[1])) {
			t.Errorf("%q and %q have the same hash", pair[0], pair[1])
		}
	}
}

// FUNCTION LOAD and FUNCTION DELEGATE load the same code for operators and for applications.
func TestStateHashSeesTheOwnerOfALibrary(t *testing.T) {
	hashAfter := func(subcommand string) keyspace.StateHash {
		e := New(Options{})
		wantReply(t, applyAs(e, accessLevel, "", "FUNCTION", subcommand, forwardingLibrary("ops", "f")), "$3\r\nops")
		return stateHash(t, e)
	}
	if hashAfter("LOAD") == hashAfter("DELEGATE") {
		t.Error("the hash does not depend on the owner of a library")
	}
}

// The two command sequences of each pair lead to the same data in different representations.
func TestStateHashIgnoresHowValuesAreStored(t *testing.T) {
	long := strings.Repeat("x", 100) // converts a container to its large form permanently
	for _, pair := range [][2]string{
		{"SET k 0|SET k 12", "SET k 1|APPEND k 2"},
		{"SADD k a b", "SADD k b a"},
		{"SADD k 1 2 3|SREM k 3", "SADD k 1 2 " + long + "|SREM k " + long},
		{"HSET k a 1 b 2 c 3|HDEL k c", "HSET k b 2 a 1 c " + long + "|HDEL k c"},
		{"ZADD k 0 a 1 b|ZREM k b", "ZADD k -0 a 1 " + long + "|ZREM k " + long},
	} {
		a, b := engineAfter(t, pair[0]), engineAfter(t, pair[1])
		if a.Digest() == b.Digest() {
			t.Errorf("%q and %q are stored alike, and test nothing", pair[0], pair[1])
		}
		if stateHash(t, a) != stateHash(t, b) {
			t.Errorf("%q and %q have different hashes", pair[0], pair[1])
		}
	}
}

// TestStateHashAndSnapshotOverlap opens a hash and a snapshot in either order, and applies random
// commands before, between and while they are read. Each must see the state at the moment it was
// opened, and a restored engine must have the same hash as its original.
func TestStateHashAndSnapshotOverlap(t *testing.T) {
	g := generator{rand.New(rand.NewSource(5))}
	e := New(Options{})
	now := int64(1_000_000)
	change := func() {
		now += int64(g.Intn(50))
		e.Apply(Stamp{UnixMilli: now, Seed: g.Uint64()}, randomBatch(g, 150), &Replies{})
	}
	for round := range testkit.Cases(4, 24) { // four rounds cover all orders
		for i := range 3000 { // enough for several pauses and blocks
			apply(e, now, resp2, uint8(i%3), "SET", "x"+strconv.Itoa(i), strings.Repeat("v", 60))
		}
		var frozen *keyspace.Frozen
		var snap *Snapshot
		var wantHash, hashOfSnapshot keyspace.StateHash
		var wantDigest uint64
		hashOfCopy := func() keyspace.StateHash { // does not disturb the open snapshots of e
			twin := New(Options{})
			restoreFrom(t, twin, e)
			return stateHash(t, twin)
		}
		if round%2 == 0 {
			wantHash, frozen = hashOfCopy(), e.Freeze()
			change()
			hashOfSnapshot, wantDigest, snap = hashOfCopy(), e.Digest(), e.Snapshot()
		} else {
			hashOfSnapshot, wantDigest, snap = stateHash(t, e), e.Digest(), e.Snapshot()
			change()
			wantHash, frozen = stateHash(t, e), e.Freeze()
		}
		readers := []func(){
			func() {
				defer frozen.Close()
				if got, err := frozen.Hash(func() error { change(); return nil }); err != nil || got != wantHash {
					t.Fatalf("round %d: hash %x, want %x: %v", round, got, wantHash, err)
				}
			},
			func() {
				defer snap.Close()
				written := changingWriter{change: change}
				copied := New(Options{})
				if _, err := snap.WriteTo(&written); err != nil || copied.Restore(&written.Buffer) != nil {
					t.Fatalf("round %d: the snapshot cannot be written and restored: %v", round, err)
				}
				if copied.Digest() != wantDigest || stateHash(t, copied) != hashOfSnapshot {
					t.Fatalf("round %d: the snapshot is not the state at the moment it was taken", round)
				}
			},
		}
		for i := range readers {
			change()
			readers[(i+round/2)%2]()
		}
	}
}

// changingWriter is a buffer that calls change before each write.
type changingWriter struct {
	bytes.Buffer
	change func()
}

func (w *changingWriter) Write(p []byte) (int, error) {
	w.change()
	return w.Buffer.Write(p)
}

// Hashing one large value must pause several times, so that it does not block writes for long, and
// must stop when a pause returns an error.
func TestStateHashPausesWithinLargeValues(t *testing.T) {
	for _, add := range []string{"SETRANGE k %d0 v", "RPUSH k m%d", "SADD k m%d", "HSET k m%d v", "ZADD k 1 m%d", "XADD k 1-%d f v"} {
		e := New(Options{})
		for i := range 5000 {
			applyAtMillis(e, 1, strings.Fields(strings.Replace(add, "%d", strconv.Itoa(200_000+i), 1))...)
		}
		pauses, stop := 0, errors.New("stop")
		frozen := e.Freeze()
		_, err := frozen.Hash(func() error {
			pauses++
			if pauses == 3 {
				return stop
			}
			return nil
		})
		frozen.Close()
		if !errors.Is(err, stop) || pauses != 3 {
			t.Errorf("%s: %d pauses, error %v", add, pauses, err)
		}
	}
}

// BenchmarkStateHash hashes 100 MB, as Stats counts them, in values of several shapes, and
// reports the CPU time for 1 GB.
func BenchmarkStateHash(b *testing.B) {
	for _, shape := range []struct{ name, command string }{
		{"keys of 10 bytes", "SET key:# 0123456789"},
		{"keys of 1 KB", "SET key:# " + strings.Repeat("v", 1000)},
		{"one string", "SETRANGE key 100000000 v"},
		{"one hash", "HSET key field:# 0123456789"},
		{"one set", "SADD key member:#"},
		{"one sorted set", "ZADD key # member:#"},
		{"one list", "RPUSH key element:#"},
		{"one stream", "XADD key * field #"},
	} {
		b.Run(shape.name, func(b *testing.B) {
			e := New(Options{})
			for i := 0; e.Stats().Bytes < 100e6; {
				for range 1 + min(i/8, 10_000) {
					applyAtMillis(e, 1, strings.Fields(strings.ReplaceAll(shape.command, "#", strconv.Itoa(i)))...)
					i++
				}
			}
			runtime.GC()
			before := cpuSeconds()
			for b.Loop() {
				stateHash(b, e)
			}
			b.ReportMetric((cpuSeconds()-before)/float64(b.N)*1e9/float64(e.Stats().Bytes), "cpu-s/GB")
		})
	}
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}
