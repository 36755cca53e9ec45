package membership

import (
	"encoding/json"
	"testing"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

// A member's record counts as soon as it is in the log, before it is applied. OnReplaced is called
// once when the instance changes. Each case appends a record for n2, and gives the number of
// replacements so far.
func TestRecordsBeforeTheyAreApplied(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		l := startNewLeader(t)
		replaced := 0
		l.Manager.cfg.OnReplaced = func() { replaced++ }
		l.setMember(fsm.NodeInfo{Name: "n2", Instance: "first"})

		for i, c := range []struct {
			instance string
			replaced int
		}{{"first", 0}, {"second", 1}, {"second", 1}} {
			payload, err := json.Marshal(fsm.NodeInfo{Name: "n2", Instance: c.instance})
			if err != nil {
				t.Fatal(err)
			}
			index := l.index + 10 + uint64(i)
			l.ObserveEntry(&raft.Log{Index: index, Term: 7, Data: fsm.AppendPayload(nil, fsm.KindMember, engine.Stamp{}, payload)})
			if r, ok := l.newestRecord("n2"); !ok || r != (instanceRecord{instance: c.instance, index: index, term: 7}) || replaced != c.replaced {
				t.Errorf("after entry %d the record is %+v, and %d members were replaced", index, r, replaced)
			}
		}
		l.ObserveEntry(&raft.Log{Index: l.index + 20, Term: 7, Data: fsm.AppendPayload(nil, fsm.KindRemoveMember, engine.Stamp{}, []byte("n2"))})
		l.ObserveEntry(&raft.Log{Index: l.index + 21, Term: 7, Type: raft.LogNoop})
		if r, _ := l.newestRecord("n2"); r.instance != "second" {
			t.Errorf("entries without a record changed it to %+v", r)
		}
	})
}

// Two logs are compared by the terms of their last entries, and then by their indexes. Term 0
// stands for an older version, which reports only the index.
func TestLogEndsBeforeEntry(t *testing.T) {
	for _, c := range []struct {
		last, term uint64 // in the request
		lacks      bool   // whether it lacks entry 10 of term 5
	}{
		{last: 10, term: 5},
		{last: 9, term: 5, lacks: true},
		{last: 20, term: 4, lacks: true},
		{last: 8, term: 6},
		{last: 9, term: 0, lacks: true},
		{last: 10, term: 0},
	} {
		q := ClearanceRequest{Last: c.last, LastTerm: c.term}
		if got := q.lacksEntry(10, 5); got != c.lacks {
			t.Errorf("log up to entry %d of term %d lacks entry 10 of term 5: %t", c.last, c.term, got)
		}
	}
}
