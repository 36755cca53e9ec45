package fsm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/engine"
)

// testFSM is an FSM with a log.
type testFSM struct {
	*FSM
	t       *testing.T
	index   uint64
	changes int
	failed  error
}

func newTestFSM(t *testing.T) *testFSM {
	r := &testFSM{t: t}
	r.FSM = New(Config{
		Engine: engine.New(engine.Options{}), Logger: slog.New(slog.DiscardHandler),
		OnChange: func() { r.changes++ }, OnFailure: func(err error) { r.failed = err },
	})
	return r
}

func (r *testFSM) apply(data []byte) any {
	r.index++
	return r.Apply(&raft.Log{Index: r.index, Term: 2, Data: data})
}

// applyGroup applies one group with one command and returns its reply.
func (r *testFSM) applyGroup(o Origin, words ...string) (string, error) {
	r.t.Helper()
	c := engine.Command{Proto: 2}
	for _, w := range words {
		c.Args = append(c.Args, []byte(w))
	}
	b := AppendBatch(nil, engine.Stamp{UnixMilli: int64(r.index + 1), Seed: 1}, 1)
	b = AppendCommand(AppendGroup(b, o, 1), &c)
	out, _ := r.apply(b).([]Outcome)
	if len(out) != 1 {
		r.t.Fatalf("%d outcomes", len(out))
	}
	if out[0].Err != nil {
		return "", out[0].Err
	}
	return strings.TrimSpace(string(out[0].Replies.At(0))), nil
}

// Each step applies a group with one INCR. Its origin consists of the sender's process, the group's
// number, and the oldest number that the sender still waits for. A repeated reply shows that the
// group was not applied again.
func TestGroupSentTwiceIsAppliedOnce(t *testing.T) {
	r := newTestFSM(t)
	origin := func(incarnation, number, oldest uint64) Origin {
		return Origin{Node: "n", Incarnation: incarnation, Number: number, Oldest: oldest}
	}
	steps := []struct {
		origin Origin
		want   string
		err    error
	}{
		{origin(1, 1, 1), ":1", nil},
		{origin(1, 1, 1), ":1", nil}, // sent twice
		{origin(1, 3, 1), ":2", nil}, // out of order
		{origin(1, 2, 1), ":3", nil},
		{origin(1, 3, 1), ":2", nil},
		{origin(1, 4, 4), ":4", nil}, // the node no longer waits for 1 to 3
		{origin(1, 3, 1), "", ErrRepliesGone},
		{origin(2, 1, 1), ":5", nil}, // another process of the node
		{origin(1, 4, 4), ":4", nil}, // the earlier process is still known
		{origin(3, 1, 1), ":6", nil},
		{origin(4, 1, 1), ":7", nil},
		{origin(5, 1, 1), ":8", nil}, // replaces the session of process 2, the least recently used
		{origin(1, 4, 4), ":4", nil},
		{origin(2, 1, 1), ":9", nil}, // applied again, because process 2 has been forgotten
		{origin(1, 1<<40, 1<<40), ":10", nil},
	}
	for i, s := range steps {
		got, err := r.applyGroup(s.origin, "INCR", "k")
		if got != s.want || !errors.Is(err, s.err) {
			t.Fatalf("step %d %+v: %q, %v; want %q, %v", i, s.origin, got, err, s.want, s.err)
		}
	}
}

// A session keeps the replies to at most maxRemembered groups, and no reply that exceeds
// maxReplyBytes. Its floor is the number below which all groups count as applied and their replies
// are gone.
func TestSessionsAreBounded(t *testing.T) {
	r := newTestFSM(t)
	for n := uint64(1); n <= 2*maxRemembered; n++ {
		if _, err := r.applyGroup(Origin{Node: "n", Number: n, Oldest: 1}, "INCR", "k"); err != nil {
			t.Fatal(err)
		}
	}
	session := r.sessions["n"][0]
	if len(session.groups) > maxRemembered || session.floor != maxRemembered+1 {
		t.Fatalf("the session holds %d groups and has the floor %d", len(session.groups), session.floor)
	}
	big := strings.Repeat("x", maxReplyBytes)
	o := Origin{Node: "big", Number: 1, Oldest: 1}
	if _, err := r.applyGroup(o, "SET", "k", big); err != nil {
		t.Fatal(err)
	}
	o.Number++
	if got, err := r.applyGroup(o, "GET", "k"); err != nil || len(got) < maxReplyBytes {
		t.Fatal(err, len(got))
	}
	if _, err := r.applyGroup(o, "GET", "k"); !errors.Is(err, ErrRepliesGone) {
		t.Fatalf("a long reply was kept: %v", err)
	}
}

func memberRecord(name string) []byte {
	b, _ := json.Marshal(NodeInfo{Name: name, Instance: "i-" + name, Raft: name + ":1"})
	return b
}

// A snapshot restores the members, the applied index, the data and the sessions. A flipped bit in
// any part of it is detected.
func TestSnapshotContainsEverything(t *testing.T) {
	r := newTestFSM(t)
	r.apply(AppendPayload(nil, KindMember, engine.Stamp{}, memberRecord("n1")))
	r.apply(AppendPayload(nil, KindMember, engine.Stamp{}, memberRecord("n2")))
	r.apply(AppendPayload(nil, KindRemoveMember, engine.Stamp{}, []byte("n2")))
	o := Origin{Node: "n1", Incarnation: 5, Number: 1, Oldest: 1}
	if got, err := r.applyGroup(o, "INCR", "k"); got != ":1" || err != nil {
		t.Fatal(got, err)
	}
	image := takeSnapshot(t, r.FSM)

	other := newTestFSM(t)
	if err := other.Restore(io.NopCloser(bytes.NewReader(image))); err != nil {
		t.Fatal(err)
	}
	other.index = r.index
	if m := other.Members(); len(m) != 1 || m[0].Name != "n1" || m[0].Raft != "n1:1" {
		t.Fatalf("members %+v", m)
	}
	if i, term := other.Applied(); i != r.index || term != 2 {
		t.Fatalf("Applied = %d, %d; want %d, 2", i, term, r.index)
	}
	if other.cfg.Engine.Digest() != r.cfg.Engine.Digest() {
		t.Fatal("the restored state differs")
	}
	if got, err := other.applyGroup(o, "INCR", "k"); got != ":1" || err != nil {
		t.Fatalf("a group sent again after a restore: %q, %v", got, err)
	}
	for _, at := range []int{0, 8, 10, 20, len(image) / 2, len(image) - 1} {
		bad := bytes.Clone(image)
		bad[at] ^= 0x40
		if err := newTestFSM(t).Restore(io.NopCloser(bytes.NewReader(bad))); err == nil {
			t.Errorf("a flipped bit at %d was not found", at)
		}
	}
}

// sink is a raft.SnapshotSink in memory.
type sink struct {
	bytes.Buffer
	canceled bool
}

func (s *sink) ID() string    { return "sink" }
func (s *sink) Cancel() error { s.canceled = true; return nil }
func (s *sink) Close() error  { return nil }

func takeSnapshot(t *testing.T, m *FSM) []byte {
	t.Helper()
	snap, err := m.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Release()
	var s sink
	if err := snap.Persist(&s); err != nil || s.canceled {
		t.Fatal(err)
	}
	return s.Bytes()
}

// An event carries the ID of a command's client only in the process that submitted the command,
// because client IDs are unique only within a process.
func TestClientIDs(t *testing.T) {
	var got []uint64
	e := engine.New(engine.Options{})
	e.OnEvents(func(events []engine.Event) {
		for _, ev := range events {
			got = append(got, ev.Client)
		}
	})
	m := New(Config{
		Engine: e, Logger: slog.New(slog.DiscardHandler), Name: "n1", Incarnation: 7, OnChange: func() {},
		OnFailure: func(err error) { t.Error(err) },
	})
	set := func(client uint64) *engine.Command {
		return &engine.Command{Proto: 2, Args: [][]byte{[]byte("SET"), []byte("k"), []byte("v")}, Client: client}
	}
	for i, o := range []Origin{
		{Node: "n1", Incarnation: 7, Number: 1}, {Node: "n2", Incarnation: 7, Number: 1}, {Node: "n1", Incarnation: 6, Number: 1},
	} {
		b := AppendGroup(AppendBatch(nil, engine.Stamp{UnixMilli: 1}, 1), o, 3)
		b = AppendCommand(b, set(5))
		b = AppendCommand(b, set(0))
		b = AppendCommand(b, &engine.Command{Proto: 2, Txn: &engine.Txn{Cmds: []engine.Command{*set(0)}}, Client: 9})
		m.Apply(&raft.Log{Index: uint64(i + 1), Term: 1, Data: b})
	}
	if want := []uint64{5, 0, 9, 0, 0, 0, 0, 0, 0}; !slices.Equal(got, want) {
		t.Errorf("clients %v, want %v", got, want)
	}
}

func TestUnreadableEntryStopsFSM(t *testing.T) {
	r := newTestFSM(t)
	r.apply([]byte{200, 1})
	if r.failed == nil || !errors.Is(r.failed, ErrVersion) {
		t.Fatalf("failed with %v, want ErrVersion", r.failed)
	}
	before, _ := r.Applied()
	r.apply(AppendBatch(nil, engine.Stamp{}, 0))
	if after, _ := r.Applied(); after != before {
		t.Fatal("an entry was applied after the failure")
	}
}

// Wait(ctx, index, term) returns once the entry at index and an entry of at least that term have
// been applied. All entries here have term 2, and a configuration counts as an entry. A canceled
// call leaves no waiter behind.
func TestWait(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		r := newTestFSM(t)
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan error, 2)
		go func() { done <- r.Wait(ctx, 2, 2) }()
		go func() { done <- r.Wait(ctx, 1, 0) }()
		synctest.Wait()
		if len(done) > 0 {
			t.Fatal("Wait returned before an entry was applied")
		}
		r.apply(AppendBatch(nil, engine.Stamp{}, 0))
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		r.StoreConfiguration(2, raft.Configuration{})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if i, term := r.Applied(); i != 2 || term != 2 {
			t.Fatalf("Applied = %d, %d; want 2, 2", i, term)
		}
		cancel()
		if err := r.Wait(ctx, 99, 0); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if len(r.progress.waiting) != 0 {
			t.Fatal("a waiter was left behind")
		}
	})
}

func FuzzRestore(f *testing.F) {
	t := &testing.T{}
	r := newTestFSM(t)
	f.Add(takeSnapshot(t, r.FSM))
	f.Add([]byte(snapshotMagic + "\x01\xff\xff\xff\x3f{}"))
	f.Fuzz(func(t *testing.T, b []byte) {
		_ = newTestFSM(t).Restore(io.NopCloser(bytes.NewReader(b)))
	})
}

// The byte after a snapshot's magic is the highest log format version that was ever applied. A
// version that this program does not know is refused.
func TestSnapshotLevel(t *testing.T) {
	r := newTestFSM(t)
	r.apply(AppendBatch(nil, engine.Stamp{Level: 1}, 0))
	if image := takeSnapshot(t, r.FSM); image[len(snapshotMagic)] != 1 || r.Level() != 1 {
		t.Fatalf("version %d, level %d", image[len(snapshotMagic)], r.Level())
	}
	r.apply(AppendBatch(nil, engine.Stamp{Level: Version}, 0))
	r.apply(AppendBatch(nil, engine.Stamp{Level: 1}, 0))
	image := takeSnapshot(t, r.FSM)
	if image[len(snapshotMagic)] != Version || r.Level() != Version {
		t.Fatalf("version %d, level %d", image[len(snapshotMagic)], r.Level())
	}
	other := newTestFSM(t)
	if err := other.Restore(io.NopCloser(bytes.NewReader(image))); err != nil || other.Level() != Version {
		t.Fatal(err, other.Level())
	}
	image[len(snapshotMagic)]++ // as a later version may write
	if err := newTestFSM(t).Restore(io.NopCloser(bytes.NewReader(image))); !errors.Is(err, ErrSnapshot) || !strings.Contains(err.Error(), "hint: ") {
		t.Fatal(err)
	}
}

// Restoring the same snapshot maxRepeatedRestores times without an entry in between stops the node.
func TestSnapshotLoop(t *testing.T) {
	r := newTestFSM(t)
	r.apply(AppendBatch(nil, engine.Stamp{}, 0))
	image := takeSnapshot(t, r.FSM)
	restore := func() {
		t.Helper()
		if err := r.Restore(io.NopCloser(bytes.NewReader(image))); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 * maxRepeatedRestores { // entries between the snapshots: no loop
		restore()
		r.apply(AppendBatch(nil, engine.Stamp{}, 0))
		image = takeSnapshot(t, r.FSM)
	}
	for i := 1; i < maxRepeatedRestores; i++ {
		restore()
	}
	if r.failed != nil {
		t.Fatalf("failed with %v", r.failed)
	}
	restore()
	if !errors.Is(r.failed, ErrSnapshotLoop) {
		t.Fatalf("failed with %v, want ErrSnapshotLoop", r.failed)
	}
}

// No reader may see an element that one group of an entry pushes and the next group pops, as
// happens for a blocked client.
func TestEntryIsAtomicForReaders(t *testing.T) {
	e := engine.New(engine.Options{})
	command := func(words ...string) *engine.Command {
		c := &engine.Command{Proto: 2}
		for _, w := range words {
			c.Args = append(c.Args, []byte(w))
		}
		return c
	}
	var seen []string
	e.OnEvents(func(events []engine.Event) {
		var out engine.Replies
		e.Read(1, []engine.Command{*command("EXISTS", "k")}, &out)
		for _, ev := range events {
			seen = append(seen, ev.Name+strings.TrimSpace(string(out.Buf)))
		}
	})
	m := New(Config{Engine: e, Logger: slog.New(slog.DiscardHandler), OnChange: func() {}, OnFailure: func(err error) { t.Error(err) }})
	b := AppendBatch(nil, engine.Stamp{UnixMilli: 1}, 2)
	b = AppendCommand(AppendGroup(b, Origin{Node: "n2", Number: 1}, 1), command("SET", "k", "v"))
	b = AppendCommand(AppendGroup(b, Origin{Node: "n1", Number: 1}, 1), command("GETDEL", "k"))
	m.Apply(&raft.Log{Index: 1, Term: 1, Data: b})
	if want := []string{"set:0", "del:0"}; !slices.Equal(seen, want) {
		t.Errorf("events with the number of keys %q, want %q", seen, want)
	}
}
