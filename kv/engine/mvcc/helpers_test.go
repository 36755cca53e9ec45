package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"
)

// startTime is the log time at which the tests begin.
const startTime = 1_700_000_000_000

func span(key, end string) KeyRange {
	r := KeyRange{Key: []byte(key)}
	if end != "" {
		r.End = []byte(end)
	}
	return r
}

func putOp(key, value string) Op { return Op{Put: &Put{Key: []byte(key), Value: []byte(value)}} }

func leasedPutOp(key string, lease int64) Op { return Op{Put: &Put{Key: []byte(key), Lease: lease}} }

func deleteOp(key, end string) Op { return Op{Delete: &Delete{KeyRange: span(key, end)}} }

func rangeOp(key, end string) Op { return Op{Range: &Range{KeyRange: span(key, end)}} }

func txnOp(success ...Op) Op { return Op{Txn: &Txn{Success: success}} }

// fixture is a store with a clock.
type fixture struct {
	*Store
	t      testing.TB
	now    int64
	random uint64
}

func newFixture(t testing.TB, settings Settings) *fixture {
	f := &fixture{Store: New(), t: t, now: startTime}
	f.must(Request{Configure: &settings})
	return f
}

func (f *fixture) try(req Request) (*Response, error) {
	return f.Apply(Env{Now: f.now, Random: func() uint64 { f.random++; return f.random << 32 }}, &req)
}

func (f *fixture) must(req Request) *Response {
	f.t.Helper()
	resp, err := f.try(req)
	if err != nil {
		f.t.Fatalf("request refused: %v", err)
	}
	return resp
}

func (f *fixture) run(op Op) *Response {
	f.t.Helper()
	return f.must(Request{Op: op})
}

// refuse checks that a request fails with want and changes nothing.
func (f *fixture) refuse(req Request, want error) {
	f.t.Helper()
	before := f.View()
	if _, err := f.try(req); !errors.Is(err, want) {
		f.t.Fatalf("got error %v, want %v", err, want)
	}
	if f.View() != before {
		f.t.Fatal("the refused request changed the view")
	}
}

// fill puts n keys with the given prefix, 100 in each revision.
func (f *fixture) fill(prefix string, n int, value []byte, lease int64) {
	f.t.Helper()
	for first := 0; first < n; first += 100 {
		var ops []Op
		for i := first; i < min(first+100, n); i++ {
			ops = append(ops, Op{Put: &Put{Key: fmt.Appendf(nil, "%s%07d", prefix, i), Value: value, Lease: lease}})
		}
		f.run(txnOp(ops...))
	}
}

// idle lets time pass as an idle leader does: it calls Maintain only when NextDue asks for it. It
// returns the number of calls.
func (f *fixture) idle(ms int64) (calls int) {
	f.t.Helper()
	end := f.now + ms
	for due, ok := f.NextDue(); ok && due <= end; due, ok = f.NextDue() {
		f.now = max(f.now, due)
		before := f.View()
		f.Maintain(f.now)
		calls++
		if f.View() == before {
			f.t.Fatalf("Maintain did nothing at %d, although NextDue returned %d", f.now, due)
		}
	}
	f.now = end
	return calls
}

func (f *fixture) stats() Stats { return f.Peek().Stats() }

func recordsOf(t testing.TB, v *View) (records [][]byte) {
	t.Helper()
	err := v.Records(func(record []byte) error {
		records = append(records, bytes.Clone(record))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return records
}

func loadRecords(records [][]byte) (*Store, error) {
	var l Loader
	for _, record := range records {
		record = bytes.Clone(record)
		if err := l.Add(record); err != nil {
			return nil, err
		}
		clear(record) // the loader must have copied it
	}
	return l.Finish()
}

// restore returns a store that is rebuilt from a snapshot of v.
func restore(t testing.TB, v *View) *Store {
	t.Helper()
	s, err := loadRecords(recordsOf(t, v))
	if err != nil {
		t.Fatal(err)
	}
	checkSameState(t, s.Peek(), v)
	return s
}

// checkSameState compares the snapshots of two views, and the fields that a snapshot only implies.
func checkSameState(t testing.TB, got, want *View) {
	t.Helper()
	if !slices.EqualFunc(recordsOf(t, got), recordsOf(t, want), bytes.Equal) {
		t.Fatal("the records differ")
	}
	derived := func(v *View) [4]any { return [4]any{v.Stats(), v.anchors.len, v.leasedKeys.len, v.recentPutBytes} }
	if derived(got) != derived(want) {
		t.Fatalf("got %+v, want %+v", derived(got), derived(want))
	}
}

func equalKeyValue(a, b *KeyValue) bool {
	if a == nil || b == nil {
		return a == b
	}
	return bytes.Equal(appendKeyValue(nil, a, false), appendKeyValue(nil, b, false))
}

func checkKeyValues(t testing.TB, what string, got, want []*KeyValue) {
	t.Helper()
	if !slices.EqualFunc(got, want, equalKeyValue) {
		t.Fatalf("%s:\n got %s\nwant %s", what, describe(got), describe(want))
	}
}

func describe(kvs []*KeyValue) (lines []string) {
	for _, kv := range kvs {
		lines = append(lines, fmt.Sprintf("%q=%q@%d.%d", kv.Key, kv.Value, kv.ModRevision, kv.Sub))
	}
	return lines
}
