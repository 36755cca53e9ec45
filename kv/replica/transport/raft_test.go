package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
)

// tcpStream is a stream layer without a bus.
type tcpStream struct {
	net.Listener
	dial testkit.DialFunc
}

func (s tcpStream) Dial(to raft.ServerAddress, _ time.Duration) (net.Conn, error) {
	_, addr, _ := strings.Cut(string(to), "@")
	return s.dial(context.Background(), addr)
}

// restartable is a listener that can close all its connections, as an exiting process does.
type restartable struct {
	net.Listener
	mu    sync.Mutex
	conns []net.Conn
}

func (r *restartable) Accept() (net.Conn, error) {
	c, err := r.Listener.Accept()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		r.conns = append(r.conns, c)
	}
	return c, err
}

func (r *restartable) restart() (closed int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.conns {
		_ = c.Close()
	}
	return len(r.conns)
}

// A node that has restarted must get the next request, even if the sender has pooled connections to
// the old process. Otherwise a candidate would miss that node's vote.
func TestRequestsAfterRestart(t *testing.T) {
	for name, send := range map[string]func(*RaftTransport, raft.ServerAddress) error{
		"vote": func(tr *RaftTransport, to raft.ServerAddress) error {
			return tr.RequestVote("f", to, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
		},
		"preVote": func(tr *RaftTransport, to raft.ServerAddress) error {
			return tr.RequestPreVote("f", to, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
		},
		"transfer": func(tr *RaftTransport, to raft.ServerAddress) error {
			return tr.TimeoutNow("f", to, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
		},
		"heartbeat": func(tr *RaftTransport, to raft.ServerAddress) error {
			return tr.AppendEntries("f", to, &raft.AppendEntriesRequest{Term: 7}, &raft.AppendEntriesResponse{})
		},
		"entries": func(tr *RaftTransport, to raft.ServerAddress) error {
			return tr.AppendEntries("f", to, &raft.AppendEntriesRequest{Term: 7, PrevLogEntry: 3, PrevLogTerm: 7}, &raft.AppendEntriesResponse{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				node := &restartable{Listener: testkit.Listen(t)}
				sender, target, release, _ := slowFollowerAt(t, &diskState{}, node)
				var wg sync.WaitGroup
				for range raftPoolSize { // at the same time, so that each has a connection
					wg.Go(func() {
						if err := send(sender, target); err != nil {
							t.Error(err)
						}
					})
				}
				synctest.Wait()
				close(release)
				wg.Wait()
				if n := node.restart(); n == 0 {
					t.Error("no connection was kept")
				}
				if err := send(sender, target); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// slowFollower returns a leader's transport and the address of a follower. The follower responds to
// requests only once release is closed, and counts them in received. disk is the state of the
// leader's disk.
func slowFollower(t *testing.T, disk *diskState) (leader *RaftTransport, target raft.ServerAddress, release chan struct{}, received *atomic.Int32) {
	t.Helper()
	return slowFollowerAt(t, disk, testkit.Listen(t))
}

func slowFollowerAt(t *testing.T, disk *diskState, ln net.Listener) (leader *RaftTransport, target raft.ServerAddress, release chan struct{}, received *atomic.Int32) {
	t.Helper()
	transport := func(ln net.Listener) *raft.NetworkTransport {
		return raft.NewNetworkTransport(tcpStream{ln, testkit.Dialer(t)}, raftPoolSize, 2*time.Second, io.Discard)
	}
	follower, inner := transport(ln), transport(testkit.Listen(t))
	release, received = make(chan struct{}), new(atomic.Int32)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case rpc := <-follower.Consumer():
				received.Add(1)
				select {
				case <-release:
				case <-ctx.Done():
				}
				rpc.Respond(&raft.AppendEntriesResponse{Term: 7, Success: true, LastLog: 42}, nil)
			case <-ctx.Done():
				return
			}
		}
	})
	t.Cleanup(func() {
		cancel()
		wg.Wait()
		inner.CloseStreams() // Close leaves idle connections open
		_, _ = inner.Close(), follower.Close()
	})
	leader = NewRaftTransport(RaftConfig{
		OnCandidate: func() {},
		Fill:        func(string, *raft.AppendEntriesRequest) {},
		OnDisk:      func(index uint64) uint64 { return index },
		OnIdle:      func(bool) {},
		Term:        func() uint64 { return 0 },
		Network:     inner, Ctx: ctx,
		Spawn:       func(f func()) bool { wg.Go(f); return true },
		Replicates:  func(string, uint64) bool { return false },
		OnHeartbeat: func(string, uint64, time.Duration) {}, Clock: func() time.Duration { return 0 },
		Resolve:   func(_, addr string) string { return addr },
		DiskHangs: disk.hangs.Load, AvoidsElection: func(bool) bool { return disk.full.Load() },
	})
	return leader, follower.LocalAddr(), release, received
}

// After Resign, the heartbeats of that term appear to be rejected, including one that is in flight.
// Later terms are not affected.
func TestResignation(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		leader, target, release, received := slowFollower(t, &diskState{})
		heartbeat := func(term uint64) (resp raft.AppendEntriesResponse) {
			if err := leader.AppendEntries("f", target, &raft.AppendEntriesRequest{Term: term}, &resp); err != nil {
				t.Error(err)
			}
			return resp
		}
		waiting := make(chan raft.AppendEntriesResponse, 1)
		go func() { waiting <- heartbeat(7) }()
		synctest.Wait()
		leader.Resign(7)
		if resp := <-waiting; resp.Success || resp.Term != 7 {
			t.Errorf("a heartbeat that waited when the leader resigned: %+v", resp)
		}
		if resp := heartbeat(7); resp.Success || received.Load() != 1 {
			t.Errorf("a heartbeat after that: %+v, %d sent", resp, received.Load())
		}
		close(release)
		if resp := heartbeat(8); !resp.Success {
			t.Errorf("a heartbeat of a later term: %+v", resp)
		}
	})
}

// diskState is the state of a node's disk.
type diskState struct{ hangs, full atomic.Bool }

// A node whose disk hangs sends nothing. A node whose disk is full still replicates, but asks for
// no votes.
func TestUnfitDisk(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		disk := &diskState{}
		leader, target, release, received := slowFollower(t, disk)
		close(release)
		heartbeat := func() error {
			return leader.AppendEntries("f", target, &raft.AppendEntriesRequest{Term: 7}, &raft.AppendEntriesResponse{})
		}
		entries := func() error {
			return leader.AppendEntries("f", target, &raft.AppendEntriesRequest{Term: 7, PrevLogEntry: 3, PrevLogTerm: 7}, &raft.AppendEntriesResponse{})
		}
		pipe, err := leader.AppendEntriesPipeline("f", target)
		if err != nil {
			t.Fatal(err)
		}
		stop, drained := make(chan struct{}), make(chan struct{})
		defer func() { close(stop); _ = pipe.Close(); <-drained }()
		go func() {
			defer close(drained)
			for {
				select {
				case <-pipe.Consumer():
				case <-stop:
					return
				}
			}
		}()
		piped := func() error {
			_, err := pipe.AppendEntries(&raft.AppendEntriesRequest{Term: 7, PrevLogEntry: 3, PrevLogTerm: 7}, &raft.AppendEntriesResponse{})
			return err
		}
		vote := func() error {
			return leader.RequestVote("f", target, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
		}
		preVote := func() error {
			return leader.RequestPreVote("f", target, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
		}
		for name, c := range map[string]struct {
			hung, full bool
			refused    map[string]bool
		}{
			"hangs":   {hung: true, refused: map[string]bool{"heartbeat": true, "entries": true, "piped": true, "vote": true, "preVote": true}},
			"full":    {full: true, refused: map[string]bool{"vote": true, "preVote": true}},
			"healthy": {},
		} {
			synctest.Wait() // pipelined requests of the previous case have arrived
			disk.hangs.Store(c.hung)
			disk.full.Store(c.full)
			before := received.Load()
			for what, send := range map[string]func() error{"heartbeat": heartbeat, "entries": entries, "piped": piped, "vote": vote, "preVote": preVote} {
				if err := send(); errors.Is(err, ErrCannotLead) != c.refused[what] {
					t.Errorf("disk %s, %s: %v", name, what, err)
				}
			}
			synctest.Wait()
			if c.hung && received.Load() != before {
				t.Errorf("disk %s: %d requests left the node", name, received.Load()-before)
			}
		}
	})
}

// OnHeartbeat is called with the time of sending, and only for a heartbeat that the follower
// accepts in the same term.
func TestOnHeartbeat(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		leader, target, release, _ := slowFollower(t, &diskState{})
		type accepted struct {
			id   string
			term uint64
			sent time.Duration
		}
		heard := make(chan accepted, 10)
		leader.cfg.Clock = func() time.Duration { return 5 * time.Second }
		leader.cfg.OnHeartbeat = func(id string, term uint64, sent time.Duration) { heard <- accepted{id, term, sent} }
		close(release)
		for _, c := range []struct{ term uint64 }{{7}, {6}} { // the follower is in term 7
			if err := leader.AppendEntries("f", target, &raft.AppendEntriesRequest{Term: c.term}, &raft.AppendEntriesResponse{}); err != nil {
				t.Fatal(err)
			}
		}
		if got := <-heard; got != (accepted{"f", 7, 5 * time.Second}) || len(heard) > 0 {
			t.Errorf("got %v, and %d more", got, len(heard))
		}
	})
}

// Raft's fast path handles a heartbeat on the goroutine of its connection, where it races with the main loop.
func TestHeartbeatsTakeNoFastPath(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		leader, _ := startNetwork(t, "leader", testTimeout)
		network, target := startNetwork(t, "follower", testTimeout)
		follower := NewRaftTransport(RaftConfig{Network: network})
		follower.SetHeartbeatHandler(func(rpc raft.RPC) { rpc.Respond(nil, errors.New("took the fast path")) })
		go func() {
			select {
			case rpc := <-follower.Consumer():
				rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil)
			case <-t.Context().Done():
			}
		}()
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: headerOf("leader", "leader"), Term: 7}
		var resp raft.AppendEntriesResponse
		if err := leader.AppendEntries("follower", target, heartbeat, &resp); err != nil || !resp.Success {
			t.Errorf("%+v, %v", resp, err)
		}
	})
}

func TestIsHeartbeat(t *testing.T) {
	for name, c := range map[string]struct {
		req  raft.AppendEntriesRequest
		want bool
	}{
		"heartbeat":             {raft.AppendEntriesRequest{Term: 1}, true},
		"entries":               {raft.AppendEntriesRequest{Term: 1, Entries: []*raft.Log{{}}}, false},
		"commit":                {raft.AppendEntriesRequest{Term: 1, LeaderCommitIndex: 3}, false},
		"probe of the log":      {raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 3, PrevLogTerm: 1}, false},
		"empty, without a term": {raft.AppendEntriesRequest{}, false},
	} {
		if got := isHeartbeat(&c.req); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
