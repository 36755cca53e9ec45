package membership

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/transport"
)

const (
	// ProbeInterval is the time between two probes of a node.
	ProbeInterval = 250 * time.Millisecond
	// AliveFor is how long after its last response a node counts as alive.
	AliveFor = time.Second
	// deadConnAfter is how long a connection may go without a response before it is replaced. The
	// peer may be gone without having closed it.
	deadConnAfter = 2 * time.Second
)

// LastSeen is a node's last response to a probe.
type LastSeen struct {
	At    time.Time
	State NodeState
}

// ProberConfig configures a Prober. All fields are required.
type ProberConfig struct {
	Pool    *transport.Pool
	Servers func() []raft.Server // the other members
	Self    func() NodeState
	Now     func() time.Time // the wall clock
	// OnChange is called when a member stops or resumes responding, when it becomes the leader, and
	// when its disk becomes full or has space again. It must not block.
	OnChange func()
}

// Prober periodically asks the other members for their state. It is safe for concurrent use.
type Prober struct {
	cfg ProberConfig

	// mu guards the fields below. The maps are keyed by node name.
	mu          sync.Mutex
	seen        map[string]LastSeen
	silentSince map[string]time.Time         // when the first probe without a response was due
	conns       map[string]*transport.Client // the connection that carried the last probe
	staleness   staleness                    // bounds the age of this node's data
	histories   map[string]InstanceHistory
	clocks      map[string]clockSample
}

// ProcessProgress is the highest term and commit index that this node has seen from a process of
// another member.
type ProcessProgress struct {
	Addr        string `json:"addr"`
	Incarnation uint64 `json:"incarnation"`
	Term        uint64 `json:"term"`
	Commit      uint64 `json:"commit"`
}

// InstanceHistory records how far the processes of one data directory have got. It is the basis for
// granting clearance: a new process whose directory is older than this history was restored from a
// copy, and must not take part in Raft. The instance identifies the directory, and an incarnation
// identifies one process.
type InstanceHistory struct {
	Instance string          `json:"instance"`
	Last     ProcessProgress `json:"last"`   // the latest process
	Before   ProcessProgress `json:"before"` // the maximum over all earlier processes
}

// Histories returns the history of each member by name.
func (p *Prober) Histories() map[string]InstanceHistory {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.histories)
}

// SetHistories restores the histories that an earlier process of this node has stored. Call it
// before Run.
func (p *Prober) SetHistories(histories map[string]InstanceHistory) {
	maps.Copy(p.histories, histories)
}

// progressBefore returns how far an instance had got before the process with the given incarnation.
func (p *Prober) progressBefore(name, instance string, incarnation uint64) ProcessProgress {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch history := p.histories[name]; {
	case history.Instance != instance:
		return ProcessProgress{}
	case history.Last.Incarnation == incarnation:
		return history.Before
	default:
		return history.Last.merge(history.Before)
	}
}

// merge returns r with its term and commit index raised to at least the values in before.
func (r ProcessProgress) merge(before ProcessProgress) ProcessProgress {
	r.Term, r.Commit = max(r.Term, before.Term), max(r.Commit, before.Commit)
	return r
}

// recordProgress adds a reported state to the member's history. The caller holds p.mu.
func (p *Prober) recordProgress(name, instance, addr string, s NodeState) {
	history := p.histories[name]
	if history.Instance != instance {
		history = InstanceHistory{Instance: instance}
	}
	if history.Last.Incarnation != s.Incarnation {
		history.Before, history.Last = history.Last.merge(history.Before), ProcessProgress{Incarnation: s.Incarnation}
	}
	history.Last = ProcessProgress{Addr: addr, Incarnation: s.Incarnation, Term: s.Term, Commit: s.Commit}.merge(history.Last)
	p.histories[name] = history
}

// NewProber returns a Prober. Run starts it.
func NewProber(cfg ProberConfig) *Prober {
	return &Prober{
		cfg:         cfg,
		seen:        map[string]LastSeen{},
		silentSince: map[string]time.Time{},
		conns:       map[string]*transport.Client{},
		histories:   map[string]InstanceHistory{},
		clocks:      map[string]clockSample{},
	}
}

// LastSeen returns the last response of a node.
func (p *Prober) LastSeen(name string) (LastSeen, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, ok := p.seen[name]
	return s, ok
}

// Disconnected reports whether the connection to a node has closed and has not been replaced.
// Unlike SilentFor, it shows at once that a process was killed.
func (p *Prober) Disconnected(name string) bool {
	p.mu.Lock()
	conn := p.conns[name]
	p.mu.Unlock()
	if conn == nil {
		return false
	}
	select {
	case <-conn.Done():
		return true
	default:
		return false
	}
}

// SilentFor returns how long a member has not responded to this node, or zero if that is less than
// AliveFor.
func (p *Prober) SilentFor(name string) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	since, ok := p.silentSince[name]
	if !ok {
		return 0
	}
	if d := time.Since(since); d > AliveFor {
		return d
	}
	return 0
}

// clockSample is one reading of another node's wall clock.
type clockSample struct {
	remoteTime time.Time
	at         time.Time // when the sample was taken, by this node's monotonic clock
}

// sampleClock records the time ms, in Unix milliseconds, that a node has reported in response to a
// request. It adds half of the round trip. A time of 0 is ignored. The caller holds p.mu.
func (p *Prober) sampleClock(name string, ms int64, sent time.Time) {
	if ms != 0 {
		p.clocks[name] = clockSample{remoteTime: time.UnixMilli(ms).Add(time.Since(sent) / 2), at: time.Now()}
	}
}

// ClockError returns how far the cluster's clocks are ahead of this node's clock, as the median
// over all members whose clocks are known. A member that does not respond counts with its last
// sample, so that a leader with a slow network does not fall back to its own wrong clock.
func (p *Prober) ClockError() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.cfg.Now()
	ahead := []time.Duration{0} // this node's own
	for _, c := range p.clocks {
		ahead = append(ahead, c.remoteTime.Add(time.Since(c.at)).Sub(now))
	}
	slices.Sort(ahead)
	below, above := ahead[(len(ahead)-1)/2], ahead[len(ahead)/2]
	if below.Abs() < above.Abs() { // with an even number of clocks, a tie is decided in this node's favor
		return below
	}
	return above
}

// NewerLeader returns the leader that other members follow in a term later than the given one.
func (p *Prober) NewerLeader(term uint64) (name, addr string, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.seen {
		if st := s.State; st.Term > term && st.Addr != "" && time.Since(s.At) < AliveFor {
			term, name, addr, ok = st.Term, st.Leader, st.Addr, true
		}
	}
	return name, addr, ok
}

// recordState stores the response to a probe.
func (p *Prober) recordState(name string, s NodeState, sent time.Time) {
	self := p.cfg.Self()
	now := time.Now()
	p.mu.Lock()
	before, ok := p.seen[name]
	p.seen[name] = LastSeen{At: now, State: s}
	p.sampleClock(name, s.Clock, sent)
	delete(p.silentSince, name)
	// The commit index of this node's current leader shows how old this node's data may be.
	if s.IsLeader && s.Term == self.Term && self.Leader == name {
		p.staleness.update(s.Commit, sent, self.Applied)
	}
	p.mu.Unlock()
	old := before.State
	elected := s.Leader == name && (old.Leader != name || old.Term != s.Term || old.IsLeader != s.IsLeader)
	resumed := !ok || now.Sub(before.At) > AliveFor // the first response, or the first after a silence
	if resumed || before.State.LowDisk != s.LowDisk || elected {
		p.cfg.OnChange()
	}
}

// Run probes the members until ctx is done.
func (p *Prober) Run(ctx context.Context) {
	unanswered := map[raft.ServerAddress]time.Time{} // when the first probe without a response was sent
	for Tick(ctx, ProbeInterval) {
		p.probeAll(ctx, unanswered)
	}
}

// probeAll sends one probe to each member, and drops each connection that has had no response for
// deadConnAfter. unanswered holds, by address, when the oldest probe without a response was sent.
func (p *Prober) probeAll(ctx context.Context, unanswered map[raft.ServerAddress]time.Time) {
	servers := p.cfg.Servers()
	p.syncMembers(servers)
	for _, s := range servers {
		name, addr := string(s.ID), string(s.Address)
		last, ok := p.LastSeen(name)
		if ok && time.Since(last.At) > AliveFor && time.Since(last.At) < AliveFor+2*ProbeInterval {
			p.cfg.OnChange() // the member has just stopped responding
		}
		conn := p.cfg.Pool.TryGet(ctx, name, addr)
		if conn == nil {
			delete(unanswered, s.Address)
			continue
		}
		p.mu.Lock()
		p.conns[name] = conn
		p.mu.Unlock()
		since, asked := unanswered[s.Address]
		// Restart the timer if the member has responded since it was started.
		if !asked || (ok && last.At.After(since)) {
			unanswered[s.Address] = time.Now()
		} else if time.Since(since) > deadConnAfter {
			delete(unanswered, s.Address)
			p.cfg.Pool.Drop(name, addr)
			continue
		}
		p.sendProbe(conn, name, addr)
	}
}

// ProbeNow probes a member at once, if this node is connected to it.
func (p *Prober) ProbeNow(ctx context.Context, name string) {
	for _, s := range p.cfg.Servers() {
		if addr := string(s.Address); string(s.ID) == name {
			if conn := p.cfg.Pool.TryGet(ctx, name, addr); conn != nil {
				p.sendProbe(conn, name, addr)
			}
		}
	}
}

func (p *Prober) sendProbe(conn *transport.Client, name, addr string) {
	at := time.Now()
	_ = conn.Start(transport.KindState, nil, func(status byte, b []byte, err error) {
		if st, ok := ParseNodeState(b); ok && err == nil && status == transport.StatusOK {
			p.mu.Lock()
			p.recordProgress(name, conn.Peer.Instance, addr, st)
			p.mu.Unlock()
			p.recordState(name, st, at)
		}
	})
}

// syncMembers starts the silence timer of each member that is about to be probed, and forgets the
// nodes that are no longer members.
func (p *Prober) syncMembers(servers []raft.Server) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	members := map[string]bool{}
	for _, s := range servers {
		name := string(s.ID)
		members[name] = true
		if _, silent := p.silentSince[name]; !silent {
			p.silentSince[name] = now
		}
	}
	maps.DeleteFunc(p.silentSince, func(name string, _ time.Time) bool { return !members[name] })
	maps.DeleteFunc(p.conns, func(name string, _ *transport.Client) bool { return !members[name] })
	maps.DeleteFunc(p.seen, func(name string, _ LastSeen) bool { return !members[name] })
	if len(servers) > 0 { // an empty list means that Raft has not started yet
		maps.DeleteFunc(p.clocks, func(name string, _ clockSample) bool { return !members[name] })
		maps.DeleteFunc(p.histories, func(name string, _ InstanceHistory) bool { return !members[name] })
	}
}
