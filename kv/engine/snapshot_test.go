package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/spec"
)

// These are the protocol versions that tests pass to apply.
const resp2, resp3 = 2, 3

// randomBatch returns n random commands.
func randomBatch(g generator, n int) []Command {
	cmds := make([]Command, n)
	for i := range cmds {
		words := g.command(slices.Concat(templates, containerTemplates))
		for j, w := range words {
			// The generator uses only the keys a to f and the hash fields f1 to f4. Append a number to them, so
			// that the table of keys grows and splits, and hashes become large.
			isKey := len(w) == 1 && w >= "a" && w <= "f"
			isField := len(w) == 2 && w >= "f1" && w <= "f4"
			if j > 0 && (isKey || isField) {
				words[j] = w + strconv.Itoa(g.Intn(300))
			}
		}
		// Replace most FLUSHALLs, so that data accumulates. pingd's commands ONCE and ONCEINCR store
		// tokens, which snapshots must include too.
		if words[0] == "FLUSHALL" && g.Intn(20) > 0 {
			words = []string{"ONCE", g.key(), "500", "INCR", g.key()}
		}
		if g.Intn(10) == 0 {
			words = []string{"ONCEINCR", g.key(), "5000", g.key() + g.val(), g.val()}
		}
		cmds[i] = Command{DB: uint8(g.Intn(3)), Proto: 2, Args: args(words...)}
	}
	return cmds
}

// TestReplicasAgree applies the same entries to two engines, one of which restarts from
// snapshots of the other: replies and states stay equal.
func TestReplicasAgree(t *testing.T) {
	g := generator{rand.New(rand.NewSource(7))}
	original, restored := New(Options{}), New(Options{})
	now := int64(1_000_000)
	for step := range 400 {
		now += int64(g.Intn(300))
		stamp := Stamp{UnixMilli: now, Seed: g.Uint64()}
		cmds := randomBatch(g, 1+g.Intn(40))
		var ra, rb Replies
		original.Apply(stamp, cmds, &ra)
		restored.Apply(stamp, cmds, &rb)
		if !bytes.Equal(ra.Buf, rb.Buf) {
			for i := range cmds {
				if x, y := ra.At(i), rb.At(i); !bytes.Equal(x, y) {
					t.Errorf("step %d: %q: %.300q on the original, %.300q on the restored engine", step, cmds[i].Args, x, y)
				}
			}
			t.FailNow()
		}
		if step%20 != 0 {
			continue
		}
		if original.Digest() != restored.Digest() {
			t.Fatalf("step %d: states differ", step)
		}
		snap := original.Snapshot()
		var buf bytes.Buffer
		if n, err := snap.WriteTo(&buf); err != nil || n != int64(buf.Len()) {
			t.Fatalf("WriteTo: %d of %d bytes, %v", n, buf.Len(), err)
		}
		snap.Close()
		restored = New(Options{})
		if err := restored.Restore(&buf); err != nil {
			t.Fatal(err)
		}
		if original.Digest() != restored.Digest() {
			t.Fatalf("step %d: restored state differs", step)
		}
		if sa, sb := original.Stats(), restored.Stats(); sa != sb {
			t.Fatalf("step %d: stats differ: %+v, %+v", step, sa, sb)
		}
	}
}

// TestSnapshotWhileApplying writes snapshots while entries are applied: each must hold the
// state at the moment of Snapshot.
func TestSnapshotWhileApplying(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		g := generator{rand.New(rand.NewSource(11))}
		e := New(Options{})
		now := int64(1_000_000)
		step := func() {
			now += int64(g.Intn(50))
			var out Replies
			e.Apply(Stamp{UnixMilli: now, Seed: g.Uint64()}, randomBatch(g, 20), &out)
		}
		for i := range 5000 {
			apply(e, now, resp2, uint8(i%3), "SET", "x"+strconv.Itoa(i), strconv.Itoa(i))
		}
		for range testkit.Cases(10, 30) {
			want := e.Digest()
			snap := e.Snapshot()
			var buf bytes.Buffer
			done := make(chan error, 1)
			go func() {
				_, err := snap.WriteTo(&slowWriter{&buf})
				done <- err
			}()
			for running := true; running; {
				select {
				case err := <-done:
					if err != nil {
						t.Fatal(err)
					}
					running = false
				default:
					step()
					time.Sleep(writePause / 2)
				}
			}
			snap.Close()
			copied := New(Options{})
			if err := copied.Restore(&buf); err != nil {
				t.Fatal(err)
			}
			if copied.Digest() != want {
				t.Fatal("the snapshot is not the state at the moment it was taken")
			}
		}
	})
}

// writePause is how long a slowWriter takes for a write. In fake time, the writer then continues at
// the same moment as a goroutine that sleeps for half as long, so the two run concurrently.
const writePause = time.Millisecond

// slowWriter pauses, so that entries are applied between the blocks.
type slowWriter struct{ *bytes.Buffer }

func (w *slowWriter) Write(p []byte) (int, error) {
	time.Sleep(writePause)
	return w.Buffer.Write(p)
}

// TestSnapshotWithChangesBetweenBlocks modifies, renames and expires keys each time the snapshot
// writes a block. The snapshot must still hold the state at the moment it was taken.
func TestSnapshotWithChangesBetweenBlocks(t *testing.T) {
	skipIfShort(t)
	for seed := range int64(testkit.Cases(2, 20)) {
		g := generator{rand.New(rand.NewSource(seed))}
		e := New(Options{})
		for i := range 20000 {
			apply(e, 1000, resp2, uint8(i%2), "SET", "k"+strconv.Itoa(i), "text"+strconv.Itoa(i), "PX", strconv.Itoa(1+i))
		}
		want := e.Digest()
		snap := e.Snapshot()
		w := &hookWriter{hook: func() {
			var out Replies
			e.Apply(Stamp{UnixMilli: e.Now() + 20, Seed: g.Uint64()}, randomBatch(g, 3), &out)
			for range 20 {
				key := "k" + strconv.Itoa(g.Intn(20000))
				apply(e, e.Now(), resp2, uint8(g.Intn(2)), "APPEND", key, "more")
				apply(e, e.Now(), resp2, uint8(g.Intn(2)), "RENAME", key, "r"+key)
				apply(e, e.Now(), resp2, uint8(g.Intn(2)), "SETRANGE", "r"+key, "0", "XX")
			}
		}}
		if _, err := snap.WriteTo(w); err != nil {
			t.Fatal(err)
		}
		snap.Close()
		copied := New(Options{})
		if err := copied.Restore(&w.Buffer); err != nil {
			t.Fatal(err)
		}
		if copied.Digest() != want {
			t.Fatalf("seed %d: the snapshot is not the state at the moment it was taken", seed)
		}
	}
}

// hookWriter is a buffer that calls hook before each write.
type hookWriter struct {
	bytes.Buffer
	hook func()
}

func (w *hookWriter) Write(p []byte) (int, error) {
	w.hook()
	return w.Buffer.Write(p)
}

// Only one snapshot is open at a time: a new snapshot closes the previous one. Closing twice is
// harmless.
func TestSnapshotClosed(t *testing.T) {
	e := New(Options{})
	applyAtMillis(e, 1, "SET", "a", "1")
	first, second := e.Snapshot(), e.Snapshot()
	var buf bytes.Buffer
	if _, err := first.WriteTo(&buf); !errors.Is(err, ErrSnapshotClosed) {
		t.Errorf("a snapshot that a later one has closed: got %v", err)
	}
	first.Close()
	if _, err := second.WriteTo(&buf); err != nil {
		t.Error(err)
	}
	second.Close()
	second.Close()
}

// newEngineWithEachKind returns an engine with a value of each kind, small and large, a token and a
// script.
func newEngineWithEachKind() *Engine {
	e := New(Options{})
	long := strings.Repeat("x", 70) // makes a container large
	for _, words := range [][]string{
		{"MSET", "a", "1", "b", "text"},
		{"APPEND", "b", "!"},
		{"ONCE", "t", "1000", "INCR", "n"},
		{"EVAL", "return 1", "0"},
		{"HSET", "h", "f", "v", "g", "w"},
		{"RPUSH", "l", "x", "y"},
		{"SADD", "i", "1", "70000"},
		{"SADD", "s", "x", "y"},
		{"ZADD", "z", "1", "x", "1.5", "y"},
		{"HSET", "H", "f", long},
		{"SADD", "S", "x", long},
		{"ZADD", "Z", "-1", "x", "inf", long},
		{"PEXPIRE", "l", "5000"},
	} {
		const now, db = 1, 3
		apply(e, now, resp2, db, words...)
	}
	return e
}

// Restore refuses a snapshot in which any byte is damaged, and keeps the previous state.
func TestRestoreRefusesDamagedSnapshots(t *testing.T) {
	e := newEngineWithEachKind()
	var buf bytes.Buffer
	snap := e.Snapshot()
	if _, err := snap.WriteTo(&buf); err != nil {
		t.Fatal(err)
	}
	snap.Close()
	before := e.Digest()
	for i := range buf.Len() {
		for _, data := range [][]byte{buf.Bytes()[:i], flipBit(buf.Bytes(), i)} {
			err := e.Restore(bytes.NewReader(data))
			if !errors.Is(err, ErrSnapshotCorrupt) && !errors.Is(err, ErrSnapshotFormat) {
				t.Fatalf("byte %d: got %v", i, err)
			}
		}
	}
	if e.Digest() != before {
		t.Error("a refused snapshot changed the state")
	}
}

// flipBit returns a copy of b with one bit of byte i inverted.
func flipBit(b []byte, i int) []byte {
	b = bytes.Clone(b)
	b[i] ^= 0x10
	return b
}

// FuzzRestore checks that an engine is usable after any snapshot that Restore accepts.
func FuzzRestore(f *testing.F) {
	e := newEngineWithEachKind()
	var buf bytes.Buffer
	snap := e.Snapshot()
	_, _ = snap.WriteTo(&buf)
	snap.Close()
	f.Add(buf.Bytes())
	f.Fuzz(func(t *testing.T, data []byte) {
		restored := New(Options{})
		if restored.Restore(bytes.NewReader(data)) == nil {
			restored.Digest()
			applyAtMillis(restored, 1<<40, "KEYS", "*")
		}
	})
}

// FuzzApply runs an arbitrary command twice, then in a transaction, and then as a read. Each run
// must give one reply, without a panic. Zero bytes separate the arguments in the input.
func FuzzApply(f *testing.F) {
	g := generator{rand.New(rand.NewSource(3))}
	for range 200 {
		var line []byte
		for _, w := range g.command(slices.Concat(templates, containerTemplates)) {
			line = append(append(line, w...), 0)
		}
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		e := New(Options{})
		words := bytes.Split(line, []byte{0})
		if len(words) > 3 && bytes.EqualFold(words[0], []byte("SETRANGE")) && len(words[2]) > 6 {
			return // an offset of seven or more digits may allocate half a gigabyte
		}
		var out Replies
		cmd := Command{Proto: 3, Args: words}
		e.Apply(Stamp{UnixMilli: 1000}, []Command{cmd, cmd, {Txn: &Txn{Cmds: []Command{cmd}}}}, &out)
		e.Read(2000, []Command{cmd}, &out)
		if out.Len() != 4 {
			t.Fatalf("%d replies", out.Len())
		}
	})
}

func BenchmarkApplyIncr(b *testing.B) {
	e := New(Options{})
	var out Replies
	cmds := make([]Command, 64)
	for i := range cmds {
		cmds[i] = Command{Proto: 2, Args: args("INCR", "key:"+strconv.Itoa(i))}
	}
	b.ReportAllocs()
	for b.Loop() {
		out.Reset()
		e.Apply(Stamp{UnixMilli: 1}, cmds, &out)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/64, "ns/incr")
}

// newEngineWithKeys returns an engine with the string keys key:0 to key:n-1. n is a multiple of
// 100.
func newEngineWithKeys(n int) *Engine {
	e := New(Options{})
	var out Replies
	for i := 0; i < n; i += 100 {
		cmds := make([]Command, 100)
		for j := range cmds {
			cmds[j] = Command{Proto: 2, Args: args("SET", fmt.Sprintf("key:%d", i+j), strconv.Itoa(j))}
		}
		out.Reset()
		e.Apply(Stamp{UnixMilli: 1}, cmds, &out)
	}
	return e
}

func BenchmarkReadGet(b *testing.B) {
	e := newEngineWithKeys(100_000)
	cmds := []Command{{Proto: 2, Args: args("GET", "key:4711"), Spec: spec.Named("get")}}
	var out Replies
	b.ReportAllocs()
	for b.Loop() {
		out.Reset()
		e.Read(1, cmds, &out)
	}
}

func BenchmarkLookup(b *testing.B) {
	name := args("incrby")
	b.ReportAllocs()
	for b.Loop() {
		spec.Find(name)
	}
}

// BenchmarkSnapshot writes a million keys during INCRs. It reports how long Snapshot, WriteTo
// and Restore take, and the slowest Apply of 64 commands meanwhile.
func BenchmarkSnapshot(b *testing.B) {
	e := newEngineWithKeys(1_000_000)
	cmds := make([]Command, 64)
	var out Replies
	for b.Loop() {
		start := time.Now()
		snap := e.Snapshot()
		hold := time.Since(start)
		var buf bytes.Buffer
		var wg sync.WaitGroup
		stop := make(chan struct{})
		wg.Go(func() {
			defer close(stop)
			_, _ = snap.WriteTo(&buf)
		})
		var worst time.Duration
		batches := 0
		random := rand.New(rand.NewSource(1))
		writing := func() bool {
			select {
			case <-stop:
				return false
			default:
				return true
			}
		}
		for ; writing(); batches++ {
			for i := range cmds {
				cmds[i] = Command{Proto: 2, Args: args("INCR", "key:"+strconv.Itoa(random.Intn(1_000_000)))}
			}
			at := time.Now()
			out.Reset()
			e.Apply(Stamp{UnixMilli: 1}, cmds, &out)
			worst = max(worst, time.Since(at))
		}
		wg.Wait()
		persist := time.Since(start)
		snap.Close()
		at := time.Now()
		if err := New(Options{}).Restore(bytes.NewReader(buf.Bytes())); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(hold.Nanoseconds())/1e3, "hold-us")
		b.ReportMetric(float64(persist.Microseconds())/1e3, "persist-ms")
		b.ReportMetric(float64(worst.Microseconds())/1e3, "worst-batch-ms")
		b.ReportMetric(float64(batches*64)/persist.Seconds()/1e6, "Mincr/s")
		b.ReportMetric(float64(time.Since(at).Microseconds())/1e3, "restore-ms")
		b.ReportMetric(float64(buf.Len())/1e6, "MB")
	}
}
