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

// ErrRepliesGone is the outcome of a group that was applied before and whose replies
// were too long, or are too old, to be kept.
var ErrRepliesGone = errors.New("group was applied before and its replies are gone")

// ErrSnapshotLoop: the leader sends the same snapshot repeatedly, because Raft on this
// node has a wrong view of its log (hashicorp/raft#697). A restart, which reads the log
// again, cures it.
var ErrSnapshotLoop = errors.New("received the same snapshot several times, and no entry after it")

// maxRepeats is how often one snapshot may be restored in a row.
const maxRepeats = 3

// NodeInfo is the record of a member in the log.
type NodeInfo struct {
	Name     string `json:"name"`
	Instance string `json:"instance"` // random, made once for each data directory
	Raft     string `json:"raft"`     // addresses, host:port as advertised
	Redis    string `json:"redis,omitempty"`
	Sentinel string `json:"sentinel,omitempty"`
	Admin    string `json:"admin,omitempty"`
	// Level is the highest level of commands that the node knows (see spec.Level); 0
	// means 1.
	Level uint8 `json:"level,omitempty"`
}

// Outcome is the result of one group of a batch. Its replies do not change any more, so
// any goroutine may read them.
type Outcome struct {
	Replies *engine.Replies
	Err     error // ErrRepliesGone
}

// Config configures an FSM.
type Config struct {
	Engine *engine.Engine
	Logger *slog.Logger

	// Name and Incarnation are those of this node, as in the origin of its groups.
	Name        string
	Incarnation uint64

	// OnChange is called after the members or Raft's configuration changed. It must not
	// block.
	OnChange func()

	// OnFailure is called once if an entry cannot be applied: a newer version wrote it,
	// or it is damaged. No further entry is applied.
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

// FSM is the replicated state machine. It implements StateMachine.
type FSM struct {
	cfg      Config
	progress progress

	// Of the goroutine that applies entries:
	dec          Decoder
	sessions     sessions
	removed      map[string]int64 // removed nodes whose sessions are kept, and the log time of their removal
	broken       bool
	lastRestored uint64 // index of the last restored snapshot; 0 once an entry was applied after it
	repeats      int    // how often it was restored in a row

	mu      sync.Mutex
	members map[string]NodeInfo

	level atomic.Uint32 // highest level of the applied entries
}

// New returns an FSM without members over cfg.Engine.
func New(cfg Config) *FSM {
	return &FSM{cfg: cfg, sessions: sessions{}, removed: map[string]int64{}, members: map[string]NodeInfo{}}
}

// Apply applies one entry. For a batch it returns []Outcome, one for each group.
func (f *FSM) Apply(l *raft.Log) any {
	if f.broken {
		return nil
	}
	f.lastRestored, f.repeats = 0, 0
	e, err := f.dec.Entry(l.Data)
	if err != nil {
		f.broken = true
		f.cfg.OnFailure(fmt.Errorf("apply log entry %d: %w\nhint: run the newest version of pingd on every node", l.Index, err))
		return nil
	}
	f.raiseLevel(e.Version)
	var out []Outcome
	switch e.Kind {
	case KindBatch:
		out = f.batch(&e)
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

// raiseLevel records that an entry of that level was applied.
func (f *FSM) raiseLevel(level uint8) {
	if uint32(level) > f.level.Load() {
		f.level.Store(uint32(level)) // only Apply and Restore write it
	}
}

// Level returns the highest level of the applied entries. Programs that do not know it
// cannot apply this log.
func (f *FSM) Level() uint8 { return uint8(max(1, f.level.Load())) }

func (f *FSM) batch(e *Entry) []Outcome {
	if len(e.Groups) == 0 {
		f.cfg.Engine.Apply(e.Stamp, nil, &engine.Replies{})
		return nil
	}
	out := make([]Outcome, len(e.Groups))
	// Elements that clients wait for are popped by a group of the same entry: no other command may see them.
	f.cfg.Engine.ApplyTogether(func(apply func(engine.Stamp, []engine.Command, *engine.Replies)) {
		f.groups(e, out, apply)
	})
	return out
}

// groups applies the groups of a batch, unless they were applied before.
func (f *FSM) groups(e *Entry, out []Outcome, apply func(engine.Stamp, []engine.Command, *engine.Replies)) {
	for i := range e.Groups {
		g := &e.Groups[i]
		s := f.sessions.find(g.Origin)
		if done, known := s.outcome(g.Origin.Number); known {
			out[i] = done
			continue
		}
		r := &engine.Replies{Ends: make([]int, 0, len(g.Cmds)), Buf: make([]byte, 0, 16*len(g.Cmds))}
		f.clearClientIDs(g)
		stamp := e.Stamp // with another seed: no two groups may draw the same random numbers
		stamp.Seed += uint64(i) * 0x9e3779b97f4a7c15
		apply(stamp, g.Cmds, r)
		out[i] = Outcome{Replies: r}
		s.remember(g.Origin, r)
	}
}

// clearClientIDs drops client IDs that another process assigned: they are unique only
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

// sessionTTL is how long, in log time, the sessions of a removed node are kept: one of
// its groups may still be sent for the second time.
const sessionTTL = time.Hour

// KeepOnly removes every member but one, for a node that continues without the others.
// It must not be called while Raft runs.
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
