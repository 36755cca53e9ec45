package fsm

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/engine"
)

// ErrRepliesGone is the outcome of a duplicate group whose replies were too large or too old to be
// kept.
var ErrRepliesGone = errors.New("group was applied before and its replies are gone")

// ErrSnapshotLoop means that the leader keeps sending the same snapshot, because Raft on this node
// has a wrong view of its own log (hashicorp/raft#697). A restart reads the log again and fixes
// that.
var ErrSnapshotLoop = errors.New("received the same snapshot several times, and no entry after it")

// maxRepeatedRestores is the number of consecutive restores of one snapshot that causes
// ErrSnapshotLoop.
const maxRepeatedRestores = 3

// NodeInfo is the record of a member in the log.
type NodeInfo struct {
	Name     string `json:"name"`
	Instance string `json:"instance"` // random ID of the node's data directory
	Raft     string `json:"raft"`     // this and the next fields are advertised host:port addresses
	Redis    string `json:"redis,omitempty"`
	Sentinel string `json:"sentinel,omitempty"`
	Admin    string `json:"admin,omitempty"`
	// Etcd is the URL at which the node serves etcd's API, or empty.
	Etcd string `json:"etcd,omitempty"`
	// Level is the highest log format version that the node supports (see spec.Level). 0 means 1.
	Level uint8 `json:"level,omitempty"`
}

// EtcdLevel is the log format version that introduced the etcd keyspace and NodeInfo.Etcd.
const EtcdLevel = 6

// ForLevel returns the record as it may be stored in a log that has reached the given log format
// version. An older node would drop the fields that it does not know from its snapshots, and would
// still lack them after its upgrade. They are therefore left out until no such node can be a member.
func (n NodeInfo) ForLevel(level uint8) NodeInfo {
	if level < EtcdLevel {
		n.Etcd = ""
	}
	return n
}

// Outcome is the result of one group of a batch. The replies are immutable, so any goroutine may
// read them.
type Outcome struct {
	Replies *engine.Replies
	Err     error // nil or ErrRepliesGone
}

// Config configures an FSM.
type Config struct {
	Engine *engine.Engine
	Logger *slog.Logger

	// Name and Incarnation identify this node and its process, as in Origin.
	Name        string
	Incarnation uint64

	// OnChange is called after the members or Raft's configuration changed. It must not
	// block.
	OnChange func()

	// OnFailure is called once if an entry cannot be applied, because it is damaged or a newer
	// version of pingd wrote it. No further entry is applied.
	OnFailure func(error)

	// OnEmptyBatch is called after a batch without commands was applied, and OnRestore after a
	// snapshot has replaced the state. No entry is applied meanwhile. Both may be nil.
	OnEmptyBatch func(index, seed uint64)
	OnRestore    func()
}

// StateMachine is the part of an FSM that Raft uses.
type StateMachine interface {
	raft.FSM
	raft.ConfigurationStore
	Applied() (index, term uint64)
}

// FSM is the replicated state machine. It implements StateMachine. Besides the engine's data, its
// state consists of the members and the sessions, which remember the groups that each process has
// submitted so that a resent group is not applied twice.
type FSM struct {
	cfg      Config
	progress progress

	// Only the goroutine that applies entries uses these fields.
	dec          Decoder
	sessions     sessions
	removed      map[string]int64 // log time of the removal of each node whose sessions are still kept
	broken       bool             // an entry could not be decoded, so no further entry is applied
	lastRestored uint64           // index of the last restored snapshot; 0 once an entry was applied after it
	restoreCount int              // consecutive restores of that snapshot

	mu      sync.Mutex
	members map[string]NodeInfo

	level atomic.Uint32 // highest log format version among the applied entries
}

// New returns an FSM that applies commands to cfg.Engine and has no members yet.
func New(cfg Config) *FSM {
	return &FSM{cfg: cfg, sessions: sessions{}, removed: map[string]int64{}, members: map[string]NodeInfo{}}
}

// Apply applies one entry. For a batch it returns []Outcome, one for each group.
func (f *FSM) Apply(l *raft.Log) any {
	if f.broken {
		return nil
	}
	f.lastRestored, f.restoreCount = 0, 0
	e, err := f.dec.Entry(l.Data)
	if err != nil {
		f.broken = true
		f.cfg.OnFailure(fmt.Errorf("apply log entry %d: %w\nhint: run the newest version of pingd on every node", l.Index, err))
		return nil
	}
	f.raiseLevel(e.Version)
	e.Stamp.Term = l.Term
	// An entry without commands is applied to the engine too, because its stamp advances log time.
	var out []Outcome
	switch e.Kind {
	case KindBatch:
		out = f.applyBatch(&e)
		if len(e.Groups) == 0 && f.cfg.OnEmptyBatch != nil {
			f.cfg.OnEmptyBatch(l.Index, e.Stamp.Seed)
		}
	case KindMember:
		f.cfg.Engine.Apply(e.Stamp, nil, &engine.Replies{})
		f.setMember(e.Payload)
	case KindRemoveMember:
		f.cfg.Engine.Apply(e.Stamp, nil, &engine.Replies{})
		f.removeMember(string(e.Payload), f.cfg.Engine.Now())
	}
	f.progress.advance(l.Index, l.Term)
	return out
}

// raiseLevel records that an entry of the given log format version was applied.
func (f *FSM) raiseLevel(level uint8) {
	if uint32(level) > f.level.Load() {
		f.level.Store(uint32(level)) // only Apply and Restore write it
	}
}

// Level returns the highest log format version among the applied entries. A program that does not
// support it cannot apply this log.
func (f *FSM) Level() uint8 { return uint8(max(1, f.level.Load())) }

func (f *FSM) applyBatch(e *Entry) []Outcome {
	if len(e.Groups) == 0 {
		f.cfg.Engine.Apply(e.Stamp, nil, &engine.Replies{})
		return nil
	}
	out := make([]Outcome, len(e.Groups))
	// The groups are applied under one lock. An element that a blocked client waits for is pushed
	// by one group and popped by a later one, and no reader may see it in between.
	f.cfg.Engine.ApplyTogether(func(apply func(engine.Stamp, []engine.Command, *engine.Replies)) {
		f.applyGroups(e, out, apply)
	})
	return out
}

// applyGroups applies the groups of a batch and stores their outcomes in out. A duplicate group
// gets its stored outcome.
func (f *FSM) applyGroups(e *Entry, out []Outcome, apply func(engine.Stamp, []engine.Command, *engine.Replies)) {
	for i := range e.Groups {
		g := &e.Groups[i]
		s := f.sessions.find(g.Origin)
		if stored, known := s.outcome(g.Origin.Number); known {
			out[i] = stored
			continue
		}
		r := &engine.Replies{Ends: make([]int, 0, len(g.Cmds)), Buf: make([]byte, 0, 16*len(g.Cmds))}
		f.clearClientIDs(g)
		stamp := e.Stamp                             // each group gets its own seed, so that groups draw different random numbers
		stamp.Seed += uint64(i) * 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio, which spreads the seeds evenly
		apply(stamp, g.Cmds, r)
		out[i] = Outcome{Replies: r}
		s.remember(g.Origin, r)
	}
}

// clearClientIDs removes the client IDs that another process assigned, because IDs are unique only
// within a process.
func (f *FSM) clearClientIDs(g *Group) {
	if g.Origin.Node == f.cfg.Name && g.Origin.Incarnation == f.cfg.Incarnation {
		return
	}
	for i := range g.Cmds {
		g.Cmds[i].Client = 0
	}
}

func (f *FSM) setMember(payload []byte) {
	var n NodeInfo
	if err := json.Unmarshal(payload, &n); err != nil || n.Name == "" {
		f.cfg.Logger.Error("ignored a malformed member record in the log", "err", err)
		return
	}
	f.mu.Lock()
	f.members[n.Name] = n
	f.mu.Unlock()
	delete(f.removed, n.Name)
	f.cfg.OnChange()
}

// removeMember removes a member's record at log time now. It also drops the sessions of the nodes
// that were removed more than sessionTTL ago.
func (f *FSM) removeMember(name string, now int64) {
	f.mu.Lock()
	delete(f.members, name)
	f.mu.Unlock()
	f.removed[name] = now
	for n, at := range f.removed {
		if now-at > sessionTTL.Milliseconds() {
			delete(f.removed, n)
			delete(f.sessions, n)
		}
	}
	f.cfg.OnChange()
}

// sessionTTL is how long, in log time, the sessions of a removed node are kept. The node may still
// retry one of its groups after its removal.
const sessionTTL = time.Hour

// KeepOnly removes all members except the named one, for a node that continues without the others.
// It must not be called while Raft is running.
func (f *FSM) KeepOnly(name string) {
	for _, n := range f.Members() {
		if n.Name != name {
			f.removeMember(n.Name, f.cfg.Engine.Now())
		}
	}
	maps.DeleteFunc(f.sessions, func(node string, _ []*session) bool { return node != name })
}

// StoreConfiguration is called for each committed change of Raft's configuration. Raft
// stores the configuration itself.
func (f *FSM) StoreConfiguration(index uint64, _ raft.Configuration) {
	f.progress.advance(index, 0)
	f.cfg.OnChange()
}

// Members returns the members, sorted by name.
func (f *FSM) Members() []NodeInfo {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := slices.Collect(maps.Values(f.members))
	slices.SortFunc(list, func(a, b NodeInfo) int {
		if a.Name < b.Name {
			return -1
		}
		return 1
	})
	return list
}

// Member returns the member of that name.
func (f *FSM) Member(name string) (NodeInfo, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	n, ok := f.members[name]
	return n, ok
}
