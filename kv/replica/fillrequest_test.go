package replica

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// Raft puts at most requestEntries entries into an AppendEntries request. fillRequest adds later
// entries up to requestBytes, but only to a request of the current term that has reached Raft's
// limit.
func TestFillRequest(t *testing.T) {
	t.Parallel()
	testkit.Simulate(t, func(t *testing.T) {
		nd := newCluster(t, 1, nil).form()
		nd.mustDo("SET", "k", "first")
		r := nd.replica()
		first, term := r.raftNode().LastIndex(), r.raftNode().CurrentTerm()
		// fill fills a request of n entries, and returns the index of its last entry.
		fill := func(term uint64, n int) uint64 {
			req := &raft.AppendEntriesRequest{Term: term}
			for i := range uint64(n) {
				req.Entries = append(req.Entries, &raft.Log{Index: first + i})
			}
			r.fillRequest(nd.name, req)
			for i, e := range req.Entries {
				if e.Index != first+uint64(i) || (i >= n && len(e.Data) == 0) {
					t.Fatalf("entry %d of the request: %+v", i, e)
				}
			}
			return req.Entries[len(req.Entries)-1].Index
		}
		for range 2 * requestEntries {
			nd.mustDo("INCR", "n")
		}
		if last, got := r.raftNode().LastIndex(), fill(term, requestEntries); got < last {
			t.Errorf("small entries end at %d of %d", got, last)
		}
		if got := fill(term, 1); got != first {
			t.Errorf("a request that Raft has not cut short ends at %d, want %d", got, first)
		}
		if got, want := fill(term-1, requestEntries), first+requestEntries-1; got != want {
			t.Errorf("a request of a former term ends at %d, want %d", got, want)
		}
		// Two of these four entries fill a request, so the last two must be left out.
		for range 4 {
			nd.mustDo("SET", "k", strings.Repeat("x", requestBytes/2))
		}
		if got, last := fill(term, requestEntries), r.raftNode().LastIndex(); got > last-2 {
			t.Errorf("large entries end at %d of %d", got, last)
		}
	})
}
