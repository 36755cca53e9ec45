package transport

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// requestShape is what matters of an AppendEntries request.
type requestShape struct {
	previous, previousTerm, commit uint64
	entries                        int
}

func shapeOf(req *raft.AppendEntriesRequest) requestShape {
	return requestShape{req.PrevLogEntry, req.PrevLogTerm, req.LeaderCommitIndex, len(req.Entries)}
}

// shapePipeline records the requests that it is given.
type shapePipeline struct {
	*stuckPipeline
	sent []requestShape
}

func (p *shapePipeline) AppendEntries(req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sent = append(p.sent, shapeOf(req))
	return nil, nil
}

func TestSendCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := &shapePipeline{stuckPipeline: newStuckPipeline()}
		p := newPipeline(t, t.Context(), inner)
		defer p.Close()
		expect := func(what string, index uint64, want ...requestShape) {
			t.Helper()
			inner.sent = nil
			p.t.SendCommit(index)
			synctest.Wait()
			if !slices.Equal(inner.sent, want) {
				t.Errorf("%s: sent %+v, want %+v", what, inner.sent, want)
			}
		}
		sendEntries := func(previous uint64, count int, commit uint64) {
			t.Helper()
			req := entriesRequest(previous, count, commit)
			req.PrevLogTerm = 6 // the entries have term 7
			if _, err := p.AppendEntries(req, nil); err != nil {
				t.Fatal(err)
			}
		}
		expect("before the first request", 9)
		sendEntries(10, 3, 10)
		expect("an index that the request has carried", 10)
		expect("a new index", 12, requestShape{previous: 13, previousTerm: 7, commit: 12})
		expect("the same index", 12)
		expect("an index beyond the entries that were sent", 14, requestShape{previous: 13, previousTerm: 7, commit: 13})

		sendEntries(13, 3, 13)
		if got := inner.sent[len(inner.sent)-1].commit; got != 14 {
			t.Errorf("the next entries carry the commit index %d, want 14", got)
		}

		// The next leader may have replaced the entries, and committed its own at the same indexes.
		p.t.cfg.Term = func() uint64 { return 8 }
		expect("an index from a later term", 16)
	})
}

func TestFollowerCommitsBeforeItStores(t *testing.T) {
	for early, want := range map[bool][]requestShape{
		false: {{10, 7, 12, 3}},
		true:  {{10, 7, 10, 0}, {10, 7, 12, 3}},
	} {
		testkit.Simulate(t, func(t *testing.T) {
			leader, _ := startNetwork(t, "leader", testTimeout)
			follower, target := startNetwork(t, "follower", testTimeout)
			follower.(*busNetwork).stream.bus.cfg.AppliesEarly = func() bool { return early }
			pipe := openPipeline(t, leader, target)
			if _, err := pipe.AppendEntries(entriesRequest(10, 3, 12), &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
			for i, shape := range want {
				rpc := <-follower.Consumer()
				if got := shapeOf(rpc.Command.(*raft.AppendEntriesRequest)); got != shape {
					t.Errorf("request %d is %+v, want %+v", i, got, shape)
				}
				rpc.Respond(&raft.AppendEntriesResponse{LastLog: uint64(i + 1), Success: true}, nil)
			}
			if f := <-pipe.Consumer(); f.Error() != nil || f.Response().LastLog != uint64(len(want)) {
				t.Errorf("the leader got %+v, %v, want the last response", f.Response(), f.Error())
			}
		})
	}
}
