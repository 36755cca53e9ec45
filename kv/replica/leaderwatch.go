package replica

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/backoff"
	"pingd/kv/replica/transport"
)

// leaderWatch notices when the leader's process has ended, and starts an election at
// once instead of after an election timeout.
//
// When a process ends, its machine closes its connections and refuses new ones. That
// shows within a millisecond what missing heartbeats show after one or two election
// timeouts.
//
//	follower: its connection to the leader ends ──▶ dials again: refused?
//	   │ asks the other voters whether the leader refuses them too
//	   ▼
//	it refuses a majority: the one of them with the longest log starts an election, as
//	if leadership had been transferred to it (raft.TimeoutNow)
//
// A wrong guess, as behind a firewall that refuses connections, costs one election and
// no data: elections are always safe. A leader that answers reads on a lease is left to
// its election timeout, because the lease relies on it, and so is a machine that went
// down without closing connections.
type leaderWatch struct {
	node watchingNode
	name string // of the node
	log  *slog.Logger
}

// watchingNode is the part of a Replica that a leaderWatch needs; tests replace it.
type watchingNode interface {
	// followedLeader returns the leader that the node follows as a voter, if that
	// leader has reported, in this term, that it leads and answers no reads on a lease.
	followedLeader() (followedLeader, bool)
	// connToLeader returns a channel that is closed when the connection to l ends.
	connToLeader(ctx context.Context, l followedLeader) (<-chan struct{}, error)
	// dialLeader opens and closes a new connection to l.
	dialLeader(ctx context.Context, l followedLeader) error
	// votersBut returns the number of voters, and the names of those other than this
	// node and l.
	votersBut(l followedLeader) (all int, others []string)
	// askLeaderRefuses sends a question that leaderWatch.answer answers.
	askLeaderRefuses(ctx context.Context, name string, question []byte) ([]byte, error)
	logEnd() logEnd
	// startElection starts an election if the node still follows l.
	startElection(l followedLeader) error
	// leaderChanges returns a channel that receives when the leader may have changed.
	leaderChanges(ctx context.Context) <-chan struct{}
}

type followedLeader struct {
	name, addr string
	term       uint64
}

// logEnd is the last entry of a node's log.
type logEnd struct {
	node        string
	term, index uint64
}

const (
	refusalTimeout  = 200 * time.Millisecond // for a connection to be refused
	questionTimeout = 300 * time.Millisecond // for the answer of a voter, which dials too
	electionPause   = 2 * time.Second        // between two elections that this node starts
	replaceWithin   = 150 * time.Millisecond // the election timeout starts one after that
	replaceAgain    = 10 * time.Millisecond
)

// run watches the leader until ctx ends.
func (w *leaderWatch) run(ctx context.Context) {
	changes := w.node.leaderChanges(ctx)
	var last time.Time
	for ctx.Err() == nil {
		l, ok := w.node.followedLeader()
		var ended <-chan struct{} // nil: no leader to watch
		if ok {
			var err error
			if ended, err = w.node.connToLeader(ctx, l); err != nil {
				// It may have ended before this node was connected to it again.
				now := make(chan struct{})
				close(now)
				ended = now
			}
		}
		select {
		case <-ended:
		case <-changes:
			continue
		case <-ctx.Done():
			return
		}
		if time.Since(last) < electionPause || !w.isRefused(ctx, l) {
			backoff.Sleep(ctx, refusalTimeout) // no busy loop while connections keep ending
			continue
		}
		last = time.Now()
		w.replace(ctx, l)
	}
}

// isRefused reports whether the leader's machine is up but refuses connections to the
// leader. A process that is ending may still accept one after it has closed others.
func (w *leaderWatch) isRefused(ctx context.Context, l followedLeader) bool {
	ctx, cancel := context.WithTimeout(ctx, refusalTimeout)
	defer cancel()
	for again := time.Millisecond; ; again *= 2 {
		err := w.node.dialLeader(ctx, l)
		if err == nil || ctx.Err() != nil || errors.Is(err, syscall.ECONNREFUSED) {
			return errors.Is(err, syscall.ECONNREFUSED)
		}
		backoff.Sleep(ctx, again)
	}
}

// replace starts an election unless another node does. The logs of the nodes may still
// grow by what the leader has sent, and another node may notice its end later: it tries
// again while this node follows the leader.
func (w *leaderWatch) replace(ctx context.Context, l followedLeader) {
	for began := time.Now(); time.Since(began) < replaceWithin && ctx.Err() == nil; backoff.Sleep(ctx, replaceAgain) {
		if now, ok := w.node.followedLeader(); !ok || now != l || w.tryReplace(ctx, l) {
			return
		}
	}
}

// tryReplace starts an election if the leader refuses a majority, and this node has the
// longest log among them. It reports whether it did.
func (w *leaderWatch) tryReplace(ctx context.Context, l followedLeader) bool {
	all, others := w.node.votersBut(l)
	logs := []logEnd{w.node.logEnd()}
	answers := make(chan *logEnd, len(others))
	ctx, cancel := context.WithTimeout(ctx, questionTimeout)
	defer cancel()
	question := appendQuestion(nil, l)
	for _, name := range others {
		go func() { // ends with ctx
			var end *logEnd
			if b, err := w.node.askLeaderRefuses(ctx, name, question); err == nil {
				end = parseLogEnd(name, b)
			}
			answers <- end
		}()
	}
	for range others {
		if end := <-answers; end != nil {
			logs = append(logs, *end)
		}
	}
	if len(logs) < all/2+1 {
		w.log.Debug("the leader refuses connections, but not to a majority", "leader", l.name, "refused", len(logs))
		return false
	}
	if longestLog(logs).node != w.name {
		return false // that node starts the election, or the election timeout does
	}
	if err := w.node.startElection(l); err != nil {
		w.log.Info("the leader's process has ended; could not start an election", "leader", l.name, "term", l.term, "err", err)
		return true
	}
	w.log.Info("the leader's process has ended; started an election", "leader", l.name, "term", l.term)
	return true
}

// longestLog returns the longest log; of equal ones, that of the first node by name.
func longestLog(logs []logEnd) logEnd {
	return slices.MaxFunc(logs, func(a, b logEnd) int {
		return cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.index, b.index), -cmp.Compare(a.node, b.node))
	})
}

// answer returns the end of this node's log if it follows the same leader in the same
// term, and that leader refuses its connections too.
func (w *leaderWatch) answer(ctx context.Context, question []byte) ([]byte, error) {
	asked, ok := parseQuestion(question)
	if !ok {
		return nil, errQuestion
	}
	l, ok := w.node.followedLeader()
	if !ok || l.name != asked.name || l.term != asked.term {
		return nil, errOtherLeader
	}
	if !w.isRefused(ctx, l) {
		return nil, errLeaderAlive
	}
	end := w.node.logEnd()
	return binary.AppendUvarint(binary.AppendUvarint(nil, end.term), end.index), nil
}

var (
	errQuestion    = errors.New("question is malformed")
	errOtherLeader = errors.New("this node follows another leader")
	errLeaderAlive = errors.New("the leader does not refuse this node")
)

func appendQuestion(dst []byte, l followedLeader) []byte {
	return append(binary.AppendUvarint(dst, l.term), l.name...)
}

func parseQuestion(b []byte) (l followedLeader, ok bool) {
	term, n := binary.Uvarint(b)
	if n <= 0 {
		return l, false
	}
	return followedLeader{term: term, name: string(b[n:])}, true
}

func parseLogEnd(name string, b []byte) *logEnd {
	term, n := binary.Uvarint(b)
	if n <= 0 {
		return nil
	}
	index, m := binary.Uvarint(b[n:])
	if m <= 0 {
		return nil
	}
	return &logEnd{node: name, term: term, index: index}
}

func (r *Replica) followedLeader() (followedLeader, bool) {
	node, to := r.raftNode(), r.route()
	if node == nil || to.Self || to.Addr == "" || node.State() != raft.Follower {
		return followedLeader{}, false
	}
	l := followedLeader{name: to.Name, addr: to.Addr, term: node.CurrentTerm()}
	seen, ok := r.prober.LastSeen(l.name)
	self, member := r.members.Server(r.cfg.Name)
	return l, ok && seen.State.Leader == l.name && seen.State.Term == l.term && !seen.State.LeaseReads && member && self.Suffrage == raft.Voter
}

func (r *Replica) connToLeader(ctx context.Context, l followedLeader) (<-chan struct{}, error) {
	ctx, cancel := context.WithTimeout(ctx, raftTimeout)
	defer cancel()
	conn, err := r.control.Get(ctx, l.name, l.addr)
	if err != nil {
		return nil, err
	}
	return conn.Done(), nil
}

func (r *Replica) dialLeader(ctx context.Context, l followedLeader) error {
	c, _, err := r.bus.Dial(ctx, l.addr, transport.Control)
	if err == nil {
		_ = c.Close()
	}
	return err
}

func (r *Replica) votersBut(l followedLeader) (all int, others []string) {
	for _, s := range r.members.Servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		all++
		if name := string(s.ID); name != r.cfg.Name && name != l.name {
			others = append(others, name)
		}
	}
	return all, others
}

func (r *Replica) askLeaderRefuses(ctx context.Context, name string, question []byte) ([]byte, error) {
	s, ok := r.members.Server(name)
	if !ok {
		return nil, ErrUnknown
	}
	conn, err := r.control.Get(ctx, name, r.members.Addr(s))
	if err != nil {
		return nil, err
	}
	return conn.Call(ctx, transport.KindLeaderRefuses, question)
}

func (r *Replica) leaderChanges(ctx context.Context) <-chan struct{} {
	c := r.changes.listen()
	context.AfterFunc(ctx, func() { r.changes.leave(c) })
	return c
}

func (r *Replica) logEnd() logEnd {
	end := logEnd{node: r.cfg.Name}
	if node := r.raftNode(); node != nil {
		stats := node.Stats()
		end.term, _ = strconv.ParseUint(stats["last_log_term"], 10, 64)
		end.index, _ = strconv.ParseUint(stats["last_log_index"], 10, 64)
	}
	return end
}

var errNotFollowing = errors.New("this node follows another leader, or its disk does not let it lead")

// startElection makes Raft on this node start an election at once. Raft has no method
// for that. It does so only on the request that a leader sends to its successor,
// TimeoutNow, so the node sends itself that request over the bus.
func (r *Replica) startElection(l followedLeader) error {
	if now, ok := r.followedLeader(); !ok || now != l || r.diskHangs.Load() || r.standsBack(false) {
		return errNotFollowing
	}
	self := transport.Target(r.cfg.Name, r.cfg.Self.Raft)
	if err := r.raftTransport.Network.TimeoutNow(raft.ServerID(r.cfg.Name), self, r.timeoutNow(), &raft.TimeoutNowResponse{}); err != nil {
		return fmt.Errorf("start an election: %w", err)
	}
	return nil
}
