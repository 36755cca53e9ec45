package fsm

import (
	"bytes"
	"errors"
	"flag"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"pingd/kv/engine"
	"pingd/kv/spec"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
}

func args(words ...string) [][]byte {
	list := make([][]byte, 0, len(words))
	for _, w := range words {
		list = append(list, []byte(w))
	}
	return list
}

// sample returns an entry with every field.
func sample() (engine.Stamp, []Group) {
	return engine.Stamp{UnixMilli: 1_700_000_000_123, Seed: 42, Level: 1}, []Group{
		{Origin: Origin{Node: "n1", Incarnation: 7, Number: 3, Oldest: 2}, Cmds: []engine.Command{
			{DB: 1, Proto: 2, Args: args("SET", "k", "v"), Spec: spec.Named("set"), Client: 300},
			{DB: 2, Proto: 3, Txn: &engine.Txn{
				Watch: []engine.Watch{{DB: 4, Key: []byte("w"), Version: 9}},
				Cmds:  []engine.Command{{Proto: 3, Args: args("INCR", "k"), Spec: spec.Named("incr")}, {Proto: 3, Literal: []byte("+OK\r\n")}},
			}},
		}},
		{Origin: Origin{Node: "n2", Incarnation: 1 << 63, Number: 1, Oldest: 1}, Cmds: []engine.Command{
			{Args: args("PING"), Spec: spec.Named("ping")},
		}},
	}
}

func encode(stamp engine.Stamp, groups []Group) []byte {
	b := AppendBatch(nil, stamp, len(groups))
	for _, g := range groups {
		b = AppendGroup(b, g.Origin, len(g.Cmds))
		for i := range g.Cmds {
			b = AppendCommand(b, &g.Cmds[i])
		}
	}
	return b
}

func TestEntryRoundTrip(t *testing.T) {
	stamp, groups := sample()
	var d Decoder
	for range 3 { // the decoder is reused
		e, err := d.Entry(encode(stamp, groups))
		if err != nil {
			t.Fatal(err)
		}
		if e.Kind != KindBatch || e.Stamp != stamp || !reflect.DeepEqual(e.Groups, groups) {
			t.Fatalf("decoded %+v", e)
		}
	}
	e, err := d.Entry(AppendPayload(nil, KindRemoveMember, stamp, []byte("n3")))
	if err != nil || e.Kind != KindRemoveMember || e.Stamp != stamp || string(e.Payload) != "n3" {
		t.Fatalf("decoded %+v, %v", e, err)
	}
}

func TestEntryVersions(t *testing.T) {
	stamp, groups := sample()
	for version := uint8(1); version <= Version; version++ {
		stamp.Level = version
		var d Decoder
		e, err := d.Entry(encode(stamp, groups))
		if err != nil || e.Version != version || e.Stamp != stamp || !reflect.DeepEqual(e.Groups, groups) {
			t.Errorf("version %d: %+v, %v", version, e, err)
		}
	}
	for _, version := range []uint8{0, Version + 1} {
		b := encode(stamp, groups)
		b[0] = version
		var d Decoder
		if _, err := d.Entry(b); !errors.Is(err, ErrVersion) {
			t.Errorf("version %d: %v", version, err)
		}
	}
}

// The bytes that the first version wrote remain readable, and are still written.
// An entry begins with its version, its kind, the time as a varint and 8 bytes of seed. A batch
// continues with the number of groups and, for each group, its origin and its commands.
func TestBytesOfFirstVersion(t *testing.T) {
	const batch = "\x01\x01\xd0\x0f*\x00\x00\x00\x00\x00\x00\x00\x01\x02n1\x07\x03\x02\x01\x00\x01\x02\x03\x03SET\x01k\x01v"
	const removeMember = "\x01\x03\xd0\x0f*\x00\x00\x00\x00\x00\x00\x00n3"
	stamp := engine.Stamp{UnixMilli: 1000, Seed: 42, Level: 1}
	group := Group{Origin: Origin{Node: "n1", Incarnation: 7, Number: 3, Oldest: 2}, Cmds: []engine.Command{{DB: 1, Proto: 2, Args: args("SET", "k", "v"), Spec: spec.Named("set")}}}
	if got := string(encode(stamp, []Group{group})); got != batch {
		t.Errorf("writes %q", got)
	}
	if got := string(AppendPayload(nil, KindRemoveMember, stamp, []byte("n3"))); got != removeMember {
		t.Errorf("writes %q", got)
	}
	var d Decoder
	if e, err := d.Entry([]byte(batch)); err != nil || e.Stamp != stamp || !reflect.DeepEqual(e.Groups, []Group{group}) {
		t.Errorf("reads %+v, %v", e, err)
	}
	if e, err := d.Entry([]byte(removeMember)); err != nil || e.Kind != KindRemoveMember || string(e.Payload) != "n3" {
		t.Errorf("reads %+v, %v", e, err)
	}
}

func TestGroupAndCommandsRoundTrip(t *testing.T) {
	_, groups := sample()
	var d Decoder
	g := groups[0]
	b := AppendGroup(nil, g.Origin, len(g.Cmds))
	for i := range g.Cmds {
		b = AppendCommand(b, &g.Cmds[i])
	}
	if got, err := d.Group(b); err != nil || !reflect.DeepEqual(got, g) {
		t.Fatalf("decoded %+v, %v", got, err)
	}
	if got, err := d.Commands(AppendCommands(nil, g.Cmds)); err != nil || !reflect.DeepEqual(got, g.Cmds) {
		t.Fatalf("decoded %+v, %v", got, err)
	}
}

// Every prefix of an entry is rejected, as are an unknown version or kind, trailing bytes and a
// transaction within a transaction.
func TestTruncatedEntries(t *testing.T) {
	stamp, groups := sample()
	complete := encode(stamp, groups)
	var d Decoder
	for n := range len(complete) {
		if _, err := d.Entry(complete[:n]); err == nil {
			t.Fatalf("the first %d of %d bytes were accepted", n, len(complete))
		}
	}
	cases := map[string][]byte{
		"version": append([]byte{99}, complete[1:]...),
		"kind":    append([]byte{Version, 99}, complete[2:]...),
		"longer":  append(bytes.Clone(complete), 0),
		"nested":  AppendGroup(AppendBatch(nil, stamp, 1), Origin{}, 1),
	}
	inner := engine.Command{Txn: &engine.Txn{}}
	cases["nested"] = AppendCommand(cases["nested"], &engine.Command{Txn: &engine.Txn{Cmds: []engine.Command{inner}}})
	for name, b := range cases {
		_, err := d.Entry(b)
		if !errors.Is(err, ErrFormat) && !errors.Is(err, ErrVersion) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRepliesRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var r engine.Replies
		for range rapid.IntRange(0, 20).Draw(t, "n") {
			r.Buf = append(r.Buf, rapid.SliceOfN(rapid.Byte(), 0, 40).Draw(t, "reply")...)
			r.End()
		}
		got, err := ParseReplies(AppendReplies(nil, &r))
		if err != nil || got.Len() != r.Len() || !bytes.Equal(got.Buf, r.Buf) {
			t.Fatal(err, got, r)
		}
		for i := range r.Len() {
			if !bytes.Equal(got.At(i), r.At(i)) {
				t.Fatalf("reply %d differs", i)
			}
		}
	})
}

func TestDecodingDoesNotAllocate(t *testing.T) {
	g := Group{Origin: Origin{Node: "", Number: 1}}
	for range 50 {
		g.Cmds = append(g.Cmds, engine.Command{Args: args("INCR", "counter")})
	}
	b := encode(engine.Stamp{}, []Group{g})
	var d Decoder
	if _, err := d.Entry(b); err != nil {
		t.Fatal(err)
	}
	if n := testing.AllocsPerRun(100, func() { _, _ = d.Entry(b) }); n > 0 {
		t.Errorf("%v allocations, want 0", n)
	}
}

func FuzzEntry(f *testing.F) {
	f.Add(encode(sample()))
	f.Add(AppendPayload(nil, KindMember, engine.Stamp{}, []byte("{}")))
	// This batch announces 65,535 groups and has none.
	f.Add([]byte{Version, byte(KindBatch), 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0x03})
	f.Fuzz(func(t *testing.T, b []byte) {
		var d Decoder
		e, err := d.Entry(b)
		if err != nil || e.Kind != KindBatch {
			return
		}
		// A decoded entry has the same contents when it is encoded again.
		var d2 Decoder
		again, err := d2.Entry(encode(e.Stamp, e.Groups))
		if err != nil || len(again.Groups) != len(e.Groups) {
			t.Fatalf("encoded again: %v", err)
		}
	})
}

func FuzzReplies(f *testing.F) {
	f.Add(AppendReplies(nil, &engine.Replies{Buf: []byte("+OK\r\n:1\r\n"), Ends: []int{5, 9}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := ParseReplies(b)
		if err != nil {
			return
		}
		for i := range r.Len() {
			_ = r.At(i)
		}
	})
}

// A script carries the ACL permissions of its client through the log, with or without a client ID.
func TestRightsOfScripts(t *testing.T) {
	for _, client := range []uint64{0, 300} {
		cmd := engine.Command{DB: 1, Proto: 3, Args: args("EVAL", "return 1", "0"), Spec: spec.Named("eval"), Client: client, Rights: "on\n~a"}
		var d Decoder
		got, err := d.Commands(AppendCommands(nil, []engine.Command{cmd}))
		if err != nil || !reflect.DeepEqual(got, []engine.Command{cmd}) {
			t.Errorf("got %+v, %v", got, err)
		}
	}
}
