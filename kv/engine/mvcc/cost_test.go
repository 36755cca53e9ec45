package mvcc

import (
	"errors"
	"slices"
	"testing"
)

// cost returns the steps and bytes that an operation reports to Afford.
func (f *fixture) cost(op Op) (steps, bytes int64) {
	f.t.Helper()
	afford := func(moreSteps, moreBytes int64) bool {
		steps += moreSteps
		bytes += moreBytes
		return true
	}
	if _, err := f.Apply(Env{Now: f.now, Afford: afford}, &Request{Op: op}); err != nil {
		f.t.Fatal(err)
	}
	return steps, bytes
}

func TestSmallResultsAreCheapInALargeKeyspace(t *testing.T) {
	const keys = 10_000
	f := newFixture(t, Settings{})
	f.fill("gone/", keys, nil, 0)
	f.run(Op{Delete: &Delete{KeyRange: Prefix([]byte("gone/"))}})
	f.fill("many/", keys, nil, 0)
	for range keys {
		f.run(putOp("hot", ""))
	}
	revision, many := f.stats().Revision, Prefix([]byte("many/"))
	for name, r := range map[string]*Range{
		"old state of a hot key": {KeyRange: span("hot", ""), Revision: revision - keys/2},
		"range around a hot key": {KeyRange: span("h", "i"), Revision: revision - keys/2},
		"deleted keys":           {KeyRange: Prefix([]byte("gone/"))},
		"count":                  {KeyRange: many, CountOnly: true},
		"page":                   {KeyRange: many, Limit: 10},
		"last key":               {KeyRange: many, Limit: 1, SortOrder: Descending},
		"page at a revision":     {KeyRange: many, Limit: 10, Revision: revision - 10},
	} {
		if steps, _ := f.cost(Op{Range: r}); steps > 1000 {
			t.Errorf("%s: %d steps", name, steps)
		}
	}
	if states := len(slices.Collect(f.View().History(span("hot", ""), revision-9))); states != 10 {
		t.Errorf("History yields %d states for the last 10 changes of a key", states)
	}

	newest := &Range{KeyRange: many, Limit: 1, SortTarget: ByCreateRevision, SortOrder: Descending}
	if steps, bytes := f.cost(Op{Range: newest}); steps < keys || steps > 10*keys || bytes > 20_000 {
		t.Errorf("newest key: %d steps and %d bytes", steps, bytes)
	}
	all := Op{Txn: &Txn{Compare: []Compare{{KeyRange: many, Result: Greater}}}}
	if steps, _ := f.cost(all); steps < keys {
		t.Errorf("comparison of %d keys: %d steps", keys, steps)
	}
	// The default budget is 120 million steps, and should suffice to delete a million keys.
	if steps, _ := f.cost(Op{Delete: &Delete{KeyRange: many}}); steps < 10*keys || steps > 120*keys {
		t.Errorf("deletion of %d keys: %d steps", keys, steps)
	}
}

func TestResponsesCountAgainstTheLimits(t *testing.T) {
	const size = 1 << 20
	f := newFixture(t, Settings{})
	for _, key := range []string{"a", "b", "c", "d", "e"} {
		f.run(putOp(key, string(make([]byte, size))))
	}
	ranges := txnOp(slices.Repeat([]Op{rangeOp("a", "z")}, MaxTxnOps)...)
	if _, err := f.View().Read(&ranges); !errors.Is(err, ErrTooMuchWork) {
		t.Errorf("reading 640 MiB: got %v", err)
	}
	ranges.Txn.Success[0].Range.KeysOnly = true // all operations share the Range
	if _, err := f.View().Read(&ranges); err != nil {
		t.Errorf("reading only the keys: got %v", err)
	}
	if encoded := AppendResponse(nil, f.run(ranges), nil); len(encoded) > size {
		t.Errorf("the response without values has %d bytes", len(encoded))
	}
	if _, bytes := f.cost(Op{Delete: &Delete{KeyRange: span("a", "z"), PrevKV: true}}); bytes < 5*size*responseCopies {
		t.Errorf("returning 5 MiB costs %d bytes", bytes)
	}
}
