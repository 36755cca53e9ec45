package keyspace

import (
	"fmt"
	"runtime"
	"strconv"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine/value"
)

// TestFirstWriteDuringSnapshotCopiesLittle bounds how much the first change of a large value copies
// while a snapshot still needs the old state. All other writes wait for that copy.
func TestFirstWriteDuringSnapshotCopiesLittle(t *testing.T) {
	members := testkit.Cases(40_000, 200_000)
	for _, v := range []value.Value{value.NewSet(), value.NewHash(), value.NewSortedSet(), value.NewList()} {
		s := New(0)
		add := func(v value.Value, i int) {
			b := strconv.AppendInt([]byte("m"), int64(i), 10)
			v.AddElement(b, b[1:])
		}
		for i := range members {
			add(v, i)
		}
		ent := s.Create(0, []byte("k"), v)
		snap := s.Snapshot()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		edited, size := s.Edit(0, ent)
		add(edited, members)
		runtime.ReadMemStats(&after)
		s.Edited(0, ent, size)
		// The write may copy 32 KiB plus half a byte per member, which is far less than the value.
		if n := after.TotalAlloc - before.TotalAlloc; n > uint64(32<<10+members/2) {
			t.Errorf("%s of %d members: the first write copies %d bytes", v.Type().Name, members, n)
		}
		if got := snap.databases[0].saved.Len(); got != 1 || v.Elements() != members {
			t.Errorf("%s: the snapshot keeps %d entries, and a value of %d members", v.Type().Name, got, v.Elements())
		}
		snap.Close()
	}
}

// TestInlineStrings replaces each kind of string with each other kind, and checks that the key and
// the snapshot's copy stay intact.
func TestInlineStrings(t *testing.T) {
	texts := []string{"", "a", "12", "text", fmt.Sprintf("%0*d", maxInlineString, 0), fmt.Sprintf("%0*d", maxInlineString+1, 0)}
	for _, from := range texts {
		for _, to := range texts {
			s := New(0)
			ent := s.CreateString(0, []byte("key"), []byte(from))
			snap := s.Snapshot()
			s.Touch(0, ent)
			s.ReplaceString(0, ent, []byte(to))
			got := value.Bytes(ent.Val, nil)
			if string(got) != to || string(ent.Name()) != "key" {
				t.Errorf("%.20q after %.20q: %.20q = %.20q", to, from, ent.Name(), got)
			}
			_ = append(got, "xyz"...) // must not overwrite the key
			if v, ok := s.Own(0, ent).(*value.Text); ok {
				v.B = append(v.B, "more"...)
				if got := value.Bytes(ent.Val, nil); string(got) != to+"more" {
					t.Errorf("%.20q after %.20q in place: %.20q", to, from, got)
				}
			}
			if s.Lookup(0, []byte("key")) != ent {
				t.Errorf("%.20q after %.20q: the key is lost", to, from)
			}
			batch, _, err := snap.copySpan(0, 0)
			if err != nil || len(batch) != 1 || string(value.Bytes(batch[0].value(), nil)) != from {
				t.Errorf("%.20q after %.20q: the snapshot has %d entries, %v", to, from, len(batch), err)
			}
			snap.Close()
		}
	}
}
