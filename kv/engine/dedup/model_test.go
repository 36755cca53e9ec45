package dedup

import (
	"flag"
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

func init() {
	_ = flag.Set("rapid.seed", "1") // each run draws the same cases, unless the flag is given
}

// modelRecord is one record of the model.
type modelRecord struct {
	id    int
	due   int64
	reply string
	slot  int64 // due / slotMillis; the records of a slot are removed only when all have expired
}

// model is a simple model of Table: a list of all records that it must contain, oldest first.
// Replaced records stay until they expire or are removed for lack of room.
type model struct {
	list []modelRecord
	max  int
}

// first returns the index of the next record to remove: the oldest of the slot that expires
// first.
func (m *model) first() int {
	best := 0
	for i, r := range m.list {
		if r.slot < m.list[best].slot {
			best = i
		}
	}
	return best
}

func (m *model) drop() {
	i := m.first()
	m.list = append(m.list[:i:i], m.list[i+1:]...)
}

func (m *model) put(id int, due int64, reply string) {
	if len(m.list) >= m.max {
		m.drop()
	}
	m.list = append(m.list, modelRecord{id: id, due: due, reply: reply, slot: due / slotMillis})
}

func (m *model) expire(now int64, limit int) {
	for ; limit > 0 && len(m.list) > 0; limit-- {
		if m.list[m.first()].slot*slotMillis+slotMillis > now {
			return
		}
		m.drop()
	}
}

// get returns the latest reply of a token, and whether it has not expired.
func (m *model) get(id int, now int64) (string, bool) {
	for i := len(m.list) - 1; i >= 0; i-- {
		if r := m.list[i]; r.id == id {
			return r.reply, r.due > now
		}
	}
	return "", false
}

// TestAgainstModel compares a table with the model after random changes, expiry and restores from
// snapshots. A token never gets an expired reply or the reply of another token.
func TestAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &model{max: rapid.IntRange(1, 60).Draw(t, "max")}
		table, now, next := New(m.max), int64(1000), 0
		for range rapid.IntRange(1, 150).Draw(t, "steps") {
			now += int64(rapid.IntRange(0, 3000).Draw(t, "elapsed"))
			switch id := rapid.IntRange(0, next).Draw(t, "id"); rapid.IntRange(0, 5).Draw(t, "op") {
			case 0:
				limit := rapid.IntRange(0, 20).Draw(t, "limit")
				table.Expire(now, limit)
				m.expire(now, limit)
			case 1:
				got, ok := table.Get(token(id), now)
				if want, has := m.get(id, now); ok != has || (ok && string(got) != want) {
					t.Fatalf("token %d: got %q, %v, want %q, %v", id, got, ok, want, has)
				}
			case 2: // restart from a snapshot
				table = rebuildTable(t, table, m.max)
			default:
				due := now + int64(rapid.IntRange(1, 60000).Draw(t, "ms"))
				reply := fmt.Sprint("reply", next)
				table.Put(token(next), due, []byte(reply))
				m.put(next, due, reply)
				next++
			}
			compareWithModel(t, table, m, now)
		}
	})
}

// rebuildTable returns a new table built from a view of table.
func rebuildTable(t *rapid.T, table *Table, max int) *Table {
	rebuilt := New(max)
	view := table.Freeze()
	_ = view.Each(func(token Token, due int64, reply []byte) error {
		rebuilt.Put(token, due, reply)
		return nil
	})
	if rebuilt.Len() != table.Len() || rebuilt.Bytes() != table.Bytes() || view.Len() != table.Len() {
		t.Fatalf("rebuilt %d records of %d bytes, want %d of %d", rebuilt.Len(), rebuilt.Bytes(), table.Len(), table.Bytes())
	}
	return rebuilt
}

// compareWithModel compares all results of the table's methods with the model.
func compareWithModel(t *rapid.T, table *Table, m *model, now int64) {
	size := 0
	for _, r := range m.list {
		size += len(r.reply)
		if got, ok := table.Get(token(r.id), now); ok != (r.due > now) || (ok && string(got) != r.reply) {
			t.Fatalf("token %d at %d, due %d: got %q, %v", r.id, now, r.due, got, ok)
		}
	}
	if table.Len() != len(m.list) || table.Bytes() != size {
		t.Fatalf("%d records of %d bytes, want %d of %d", table.Len(), table.Bytes(), len(m.list), size)
	}
	due, ok := table.NextDue()
	if ok != (len(m.list) > 0) || (ok && due != m.list[m.first()].slot*slotMillis+slotMillis) {
		t.Fatalf("next due %d, %v", due, ok)
	}
}

// TestChunksFillUp fills more than one chunk of a slot, by number of records and by bytes.
func TestChunksFillUp(t *testing.T) {
	for name, size := range map[string]int{"count": 1, "bytes": 4096} {
		table, reply := New(0), make([]byte, size)
		const n = chunkMax + 500
		for i := range n {
			table.Put(token(i), 5000, reply)
		}
		if len(table.chunks) < 2 {
			t.Errorf("%s: %d chunks", name, len(table.chunks))
		}
		for i := range n {
			if _, ok := table.Get(token(i), 0); !ok {
				t.Fatalf("%s: token %d is lost", name, i)
			}
		}
		table.Expire(1<<40, n-1) // long after the expiry, remove all records but one
		if _, ok := table.Get(token(n-1), 0); !ok || table.Len() != 1 || len(table.chunks) != 1 {
			t.Errorf("%s: %d records in %d chunks are left, want only the last record", name, table.Len(), len(table.chunks))
		}
	}
}

// TestBytesAreBounded stores the longest replies until there is no room for them: all tokens must
// stay, and short replies must still be stored. The constant fit is the number of long replies that
// use up maxLongBytes. Three more, and the oversized reply of token -1, are stored as a token with
// an empty reply. With the short reply of token -2, that makes fit+5 records.
func TestBytesAreBounded(t *testing.T) {
	table, long, short := New(0), make([]byte, MaxReply), make([]byte, maxShortReply)
	const fit = maxLongBytes / MaxReply
	for i := range fit + 3 {
		table.Put(token(i), int64(1000+i), long)
	}
	table.Put(token(-1), 1, make([]byte, MaxBytes+1)) // expires first
	table.Put(token(-2), 1, short)
	check := func(table *Table) {
		t.Helper()
		if want := maxLongBytes + maxShortReply; table.Bytes() != want || table.Len() != fit+5 {
			t.Errorf("%d records of %d bytes, want %d of %d", table.Len(), table.Bytes(), fit+5, want)
		}
		for id, want := range map[int]int{-1: 0, -2: maxShortReply, 0: MaxReply, fit - 1: MaxReply, fit: 0, fit + 2: 0} {
			if reply, ok := table.Get(token(id), 0); !ok || len(reply) != want {
				t.Errorf("token %d: a reply of %d bytes, %v, want %d", id, len(reply), ok, want)
			}
		}
	}
	check(table)
	rebuilt := New(0)
	_ = table.Freeze().Each(func(token Token, due int64, reply []byte) error {
		rebuilt.Put(token, due, reply)
		return nil
	})
	check(rebuilt)
	table.Expire(1<<40, 3) // makes room
	table.Put(token(-3), 1<<41, long)
	if reply, _ := table.Get(token(-3), 0); len(reply) != MaxReply {
		t.Errorf("%d bytes of a reply stored although there is room", len(reply))
	}
}
