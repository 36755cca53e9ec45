package transport

import (
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// stuckPipeline is a pipeline that accepts no request until it is closed.
type stuckPipeline struct {
	raft.AppendPipeline
	once      sync.Once
	closed    chan struct{}
	responses chan raft.AppendFuture
}

func newStuckPipeline() *stuckPipeline {
	return &stuckPipeline{closed: make(chan struct{}), responses: make(chan raft.AppendFuture)}
}

func (p *stuckPipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

func (p *stuckPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	<-p.closed
	return nil, raft.ErrPipelineShutdown
}

func (p *stuckPipeline) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func newPipeline(t *testing.T, ctx context.Context, inner raft.AppendPipeline) *pipeline {
	t.Helper()
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	tr := NewRaftTransport(RaftConfig{
		OnCandidate: func() {}, Fill: func(string, *raft.AppendEntriesRequest) {},
		OnDisk: func(index uint64) uint64 { return index }, OnIdle: func(bool) {},
		Term: func() uint64 { return 0 },
		Ctx:  ctx, DiskHangs: func() bool { return false },
		Spawn: func(f func()) bool { wg.Go(f); return true },
	})
	p, err := tr.wrapPipeline("f", inner)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// fakeFuture is the response to a pipelined request.
type fakeFuture struct {
	raft.AppendFuture
	err     error
	success bool
}

func (a fakeFuture) Error() error { return a.err }

func (a fakeFuture) Response() *raft.AppendEntriesResponse {
	return &raft.AppendEntriesResponse{Success: a.success}
}

// Raft stops reading responses after the first unsuccessful one. The next request, which is waiting
// to be accepted, must then fail, because it blocks all replication to that node.
func TestPipelineEndsAfterFailure(t *testing.T) {
	for name, last := range map[string]fakeFuture{
		"refused": {}, "connection lost": {err: io.ErrUnexpectedEOF}, "lost after it was read": {err: io.EOF, success: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				inner := newStuckPipeline()
				p := newPipeline(t, t.Context(), inner)
				began, returned := time.Now(), make(chan error)
				go func() {
					_, err := p.AppendEntries(&raft.AppendEntriesRequest{}, nil)
					returned <- err
				}()
				for _, a := range []fakeFuture{{success: true}, {success: true}, last} {
					inner.responses <- a
					if got := <-p.Consumer(); got.(fakeFuture) != a {
						t.Fatalf("response %v became %v", a, got)
					}
					synctest.Wait()
					select {
					case err := <-returned:
						if a != last || !errors.Is(err, raft.ErrPipelineShutdown) {
							t.Fatalf("after %+v: %v", a, err)
						}
						return
					default:
					}
				}
				t.Errorf("the request still waits; it ended with %v, %s later", <-returned, time.Since(began))
			})
		})
	}
}

// A pipeline whose responses are not read accepts no request. A request that waits for it would
// keep Raft from stopping.
func TestBlockedPipelineEnds(t *testing.T) {
	for _, how := range []string{"with its node", "by itself"} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				p := newPipeline(t, ctx, newStuckPipeline())
				began := time.Now()
				if how == "with its node" {
					time.AfterFunc(time.Millisecond, cancel)
				}
				if _, err := p.AppendEntries(&raft.AppendEntriesRequest{}, nil); !errors.Is(err, raft.ErrPipelineShutdown) {
					t.Fatal(err)
				}
				if took := time.Since(began); took > pipelineWait || (how == "with its node" && took > time.Millisecond) {
					t.Fatalf("the request failed only after %s", took)
				}
				_ = p.Close()
			})
		})
	}
}

func TestPipelineOfStoppedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		p := newPipeline(t, ctx, newStuckPipeline())
		if _, err := p.AppendEntries(&raft.AppendEntriesRequest{}, nil); !errors.Is(err, raft.ErrPipelineShutdown) {
			t.Fatal(err)
		}
	})
}

// countingPipeline counts requests.
type countingPipeline struct {
	*stuckPipeline
	sent int
}

func (p *countingPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sent++
	return nil, nil
}

// An idle leader sends only the requests that contain something new, unless a response is
// outstanding. An unchanged commit index is sent again after a second (resendCommitAfter), which is
// the hundredth request here.
func TestIdlePipelineIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := &countingPipeline{stuckPipeline: newStuckPipeline()}
		p := newPipeline(t, t.Context(), inner)
		defer p.Close()
		// send makes requests 10 ms apart, and returns how many of them were sent.
		send := func(commit uint64, entries, times int) int {
			before := inner.sent
			for range times {
				time.Sleep(10 * time.Millisecond)
				req := entriesRequest(commit, entries, commit)
				if _, err := p.AppendEntries(req, nil); err != nil {
					t.Fatal(err)
				}
			}
			return inner.sent - before
		}
		respondToAll := func() {
			for p.inFlight.Load() > 0 {
				inner.responses <- fakeFuture{success: true}
				<-p.Consumer()
				synctest.Wait()
			}
		}
		for _, step := range []struct {
			name     string
			commit   uint64 // commit index of the requests
			entries  int    // entries per request
			times    int    // requests that Raft makes
			expect   int    // requests that are sent
			answered bool   // the follower responds before the next step
		}{
			{name: "the first", times: 1, expect: 1, answered: true},
			{name: "nothing new", times: 99, expect: 0, answered: true},
			{name: "the commit index is resent after a while", times: 1, expect: 1, answered: true},
			{name: "entries", entries: 2, times: 3, expect: 3, answered: true},
			{name: "a new commit index", commit: 2, times: 1, expect: 1, answered: true},
			{name: "entries without a response", commit: 2, entries: 1, times: 1, expect: 1},
			{name: "nothing new, but a response is outstanding", commit: 2, times: 3, expect: 3, answered: true},
			{name: "nothing new after the responses", commit: 2, times: 3, expect: 0, answered: true},
		} {
			if sent := send(step.commit, step.entries, step.times); sent != step.expect {
				t.Errorf("%s: %d of %d requests sent, expected %d", step.name, sent, step.times, step.expect)
			}
			if step.answered {
				respondToAll()
			}
		}
		p.t.heartbeatFailures.Add(1) // the follower may have restarted
		for _, expect := range []int{1, 0} {
			if sent := send(2, 0, 1); sent != expect {
				t.Errorf("after a failed heartbeat: %d requests sent, expected %d", sent, expect)
			}
			respondToAll()
		}
	})
}

// A leader becomes idle once it has sent nothing new for a while, and active again with the next
// entry.
func TestIdleLeaderIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n idleDetector
		changes := 0
		idle := false
		observe := func(active bool) {
			n.observe(active, func(now bool) { idle = now; changes++ })
		}
		for range 3 {
			for range 20 { // a write each 100 ms
				observe(true)
				time.Sleep(50 * time.Millisecond)
				observe(false)
				time.Sleep(50 * time.Millisecond)
			}
			if idle {
				t.Fatal("idle between writes")
			}
			time.Sleep(idleAfter)
			observe(false)
			if !idle {
				t.Fatal("not idle after the writes")
			}
			observe(true)
			if idle {
				t.Fatal("idle with a new entry")
			}
		}
		if changes != 6 {
			t.Errorf("%d changes, want 6", changes)
		}
	})
}
