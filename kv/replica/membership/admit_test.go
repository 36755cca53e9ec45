package membership

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/proposer"
	"pingd/kv/replica/transport"
)

// newLeader is the Manager of a node that has just been elected. Raft's configuration reflects its
// complete log, but its member records are outdated until it has caught up.
type newLeader struct {
	*Manager
	requester
	raft    *raft.Raft
	fsm     *fsm.FSM
	index   uint64
	catchUp func() error
	entries int // number of proposed entries
}

func (l *newLeader) identify(context.Context, string) (transport.Identity, error) {
	return transport.Identity{}, errors.New("connection refused")
}

// setMember applies an entry with the record of a member.
func (l *newLeader) setMember(n fsm.NodeInfo) {
	payload, _ := json.Marshal(n)
	l.apply(fsm.KindMember, payload)
}

func (l *newLeader) apply(kind fsm.Kind, payload []byte) {
	l.index++
	l.fsm.Apply(&raft.Log{Index: l.index, Data: fsm.AppendPayload(nil, kind, engine.Stamp{}, payload)})
}

// newLeaderFor returns the Manager of the leader n1.
func newLeaderFor(t *testing.T, node *raft.Raft) *newLeader {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	l := &newLeader{raft: node, catchUp: func() error { return nil }}
	l.fsm = fsm.New(fsm.Config{Engine: engine.New(engine.Options{}), Logger: log, OnChange: func() {}, OnFailure: func(err error) { t.Error(err) }})
	l.Manager = New(Config{
		Self: fsm.NodeInfo{Name: "n1", Raft: "n1:1"}, Logger: log, FSM: l.fsm,
		Bootstrapper: &Bootstrapper{cluster: clusterFact{ID: "c"}},
		Raft:         func() *raft.Raft { return node },
		Route:        func() proposer.Route { return proposer.Route{Self: true} },
		CatchUp:      func(context.Context) error { return l.catchUp() },
		ProposeMeta:  func(context.Context, fsm.Kind, []byte) error { l.entries++; return nil },
	})
	l.Manager.requests = l
	return l
}

func discardLogs() hclog.Logger { return hclog.New(&hclog.LoggerOptions{Output: io.Discard}) }

// startNewLeader returns the Manager of n1 in a cluster whose configuration lists n1 and n2.
func startNewLeader(t *testing.T) *newLeader {
	t.Helper()
	store, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	addr, trans := raft.NewInmemTransport("n1:1")
	cfg := raft.DefaultConfig()
	cfg.LocalID, cfg.Logger = "n1", discardLogs()
	err := raft.BootstrapCluster(cfg, store, store, snaps, trans, raft.Configuration{Servers: []raft.Server{
		{ID: "n1", Address: addr}, {ID: "n2", Address: "n2:1"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(cfg, &raft.MockFSM{}, store, store, snaps, trans)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Shutdown().Error(); err != nil {
			t.Error(err)
		}
	})
	return newLeaderFor(t, r)
}

// A member was removed and has rejoined with an empty disk. A leader that has not applied this yet
// must not reject the member, because a cluster of two would not survive that.
func TestNewLeaderCatchesUpBeforeItAdmits(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		l := startNewLeader(t)
		l.setMember(fsm.NodeInfo{Name: "n2", Instance: "before", Raft: "n2:1"})
		q := JoinRequest{Cluster: "c", Member: fsm.NodeInfo{Name: "n2", Instance: "back", Raft: "n2:1"}, Rejoin: true}

		l.catchUp = func() error { return errors.New("no majority responds") }
		if a, err := l.Admit(t.Context(), q); err != nil || a.Retry == "" || a.Removed {
			t.Errorf("a leader that cannot catch up responds %+v, %v", a, err)
		}
		l.catchUp = func() error { l.setMember(q.Member); return nil }
		if a, err := l.Admit(t.Context(), q); err != nil || a != (JoinResponse{}) {
			t.Errorf("a leader that has caught up responds %+v, %v", a, err)
		}
		q.Member = fsm.NodeInfo{Name: "n3", Instance: "x", Raft: "n3:1"}
		l.catchUp = func() error { return nil }
		if a, err := l.Admit(t.Context(), q); err != nil || !a.Removed {
			t.Errorf("a former member that was removed gets %+v, %v", a, err)
		}
	})
}

// A founder of the cluster may have been replaced by another node with the same name.
func TestReplacedFounderIsNotAnnounced(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		l := startNewLeader(t)
		founder := Founder{Name: "n2", Instance: "before", Raft: "n2:1"}

		unavailable := errors.New("no majority responds")
		l.catchUp = func() error { return unavailable }
		if err := l.announceFounder(t.Context(), founder); !errors.Is(err, unavailable) || l.entries > 0 {
			t.Errorf("a leader that cannot catch up proposed %d entries, %v", l.entries, err)
		}
		l.catchUp = func() error {
			l.setMember(fsm.NodeInfo{Name: "n2", Instance: "back", Raft: "n2:1"})
			return nil
		}
		if err := l.announceFounder(t.Context(), founder); err != nil || l.entries > 0 {
			t.Errorf("a leader that has caught up proposed %d entries for a replaced founder, %v", l.entries, err)
		}
		l.apply(fsm.KindRemoveMember, []byte("n2"))
		l.catchUp = func() error { return nil }
		if err := l.announceFounder(t.Context(), founder); err != nil || l.entries != 1 {
			t.Errorf("%d entries for a founder without a record, %v", l.entries, err)
		}
	})
}

// removedWhileProbed is the leader of a cluster with a non-voter, n2, that is removed while it
// is asked for its state.
type removedWhileProbed struct {
	*newLeader
	remove func()
}

func (c *removedWhileProbed) state(context.Context, string, string) (NodeState, error) {
	c.remove()
	return NodeState{Term: c.raft.CurrentTerm(), Applied: c.raft.CommitIndex()}, nil
}

// A non-voter that is removed while the leader checks whether it has caught up must not be added
// again as a voter.
func TestPromoteDoesNotRestoreRemovedMember(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		store, snaps := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
		addr, trans := raft.NewInmemTransport("n1:1")
		cfg := raft.DefaultConfig()
		cfg.LocalID, cfg.Logger = "n1", discardLogs()
		cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderLeaseTimeout = 50*time.Millisecond, 50*time.Millisecond, 50*time.Millisecond
		n2 := raft.Server{Suffrage: raft.Nonvoter, ID: "n2", Address: "n2:1"}
		err := raft.BootstrapCluster(cfg, store, store, snaps, trans, raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: addr}, n2}})
		if err != nil {
			t.Fatal(err)
		}
		node, err := raft.NewRaft(cfg, &raft.MockFSM{}, store, store, snaps, trans)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = node.Shutdown().Error() }()
		if !<-node.LeaderCh() {
			t.Fatal("n1 does not lead")
		}
		l := &removedWhileProbed{newLeader: newLeaderFor(t, node)}
		l.Manager.requests = l
		l.remove = func() {
			if err := node.RemoveServer("n2", 0, 0).Error(); err != nil {
				t.Error(err)
			}
		}
		l.promote(t.Context(), n2)
		if s, ok := l.Server("n2"); ok {
			t.Errorf("the removed member is back: %+v", s)
		}
		if err := node.AddNonvoter("n2", "n2:1", 0, 0).Error(); err != nil {
			t.Fatal(err)
		}
		l.remove = func() {}
		l.promote(t.Context(), n2)
		if s, ok := l.Server("n2"); !ok || s.Suffrage != raft.Voter {
			t.Errorf("a member that has caught up is not a voter: %+v, %v", s, ok)
		}
	})
}
