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

// leaderWatch notices when the leader's process has exited, and starts an election at once instead
// of after an election timeout.
//
// When a process exits, its kernel closes its connections and refuses new ones. That reveals within
// a millisecond what missing heartbeats reveal only after one or two election timeouts.
//
//	follower: its connection to the leader closes ──▶ dials again: refused?
//	   │ asks the other voters whether the leader refuses them too
//	   ▼
//	if the leader refuses a majority, the one of them with the longest log starts an
//	election, as if the leadership had been transferred to it (raft.TimeoutNow)
//
// A wrong guess, for example because a firewall refuses connections, costs one election and no
// data, because elections are always safe. Two cases are left to the election timeout: a machine
// that went down without closing its connections, and a leader that serves reads on a lease,
// because the lease relies on that timeout.
type leaderWatch struct {
	node watchingNode
	name string // this node's name
	log  *slog.Logger
}

// watchingNode is the part of a Replica that a leaderWatch needs; tests replace it.
type watchingNode interface {
	// followedLeader returns the leader that the node follows as a voter. It returns false unless
	// that leader has reported in this term that it is the leader and uses no lease for reads.
	followedLeader() (followedLeader, bool)
	// connToLeader returns a channel that is closed when the connection to l closes.
	connToLeader(ctx context.Context, l followedLeader) (<-chan struct{}, error)
	// dialLeader opens and closes a new connection to l.
	dialLeader(ctx context.Context, l followedLeader) error
	// otherVoters returns the total number of voters, and the names of the voters other than this
	// node and l.
	otherVoters(l followedLeader) (all int, others []string)
	// askLeaderRefuses sends a query to another node, which handles it with
	// leaderWatch.confirmRefusal.
	askLeaderRefuses(ctx context.Context, name string, question []byte) ([]byte, error)
	logEnd() logEnd
	// startElection starts an election if the node still follows l.
	startElection(l followedLeader) error
	// leaderChanges returns a channel that receives when the leader may have changed.
	leaderChanges(ctx context.Context) <-chan struct{}
}

// followedLeader identifies a leader and its term.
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
	refusalTimeout  = 200 * time.Millisecond // how long to wait for a connection to be refused
	questionTimeout = 300 * time.Millisecond // how long to wait for a voter, which has to dial too
	electionPause   = 2 * time.Second        // minimum time between two elections that this node starts
	replaceWithin   = 150 * time.Millisecond // after this time, the election timeout takes over
	replaceRetry    = 10 * time.Millisecond
)

// run watches the leader until ctx is done.
func (w *leaderWatch) run(ctx context.Context) {
	changes := w.node.leaderChanges(ctx)
	var lastElection time.Time
	for ctx.Err() == nil {
		l, ok := w.node.followedLeader()
		var connClosed <-chan struct{} // nil if there is no leader to watch
		if ok {
			var err error
			if connClosed, err = w.node.connToLeader(ctx, l); err != nil {
				// The leader may have exited before this node could connect to it.
				alreadyClosed := make(chan struct{})
				close(alreadyClosed)
				connClosed = alreadyClosed
			}
		}
		select {
		case <-connClosed:
		case <-changes:
			continue
		case <-ctx.Done():
			return
		}
		if time.Since(lastElection) < electionPause || !w.isRefused(ctx, l) {
			backoff.Sleep(ctx, refusalTimeout) // no busy loop while connections keep ending
			continue
		}
		lastElection = time.Now()
		w.replaceLeader(ctx, l)
	}
}

// isRefused reports whether the leader's machine is up but refuses connections to the leader. It
// retries after other errors, because an exiting process may still accept a connection after it has
// closed others.
func (w *leaderWatch) isRefused(ctx context.Context, l followedLeader) bool {
	ctx, cancel := context.WithTimeout(ctx, refusalTimeout)
	defer cancel()
	for delay := time.Millisecond; ; delay *= 2 {
		err := w.node.dialLeader(ctx, l)
		if err == nil || ctx.Err() != nil || errors.Is(err, syscall.ECONNREFUSED) {
			return errors.Is(err, syscall.ECONNREFUSED)
		}
		backoff.Sleep(ctx, delay)
	}
}

// replaceLeader starts an election unless another node does. It retries for a while, as long as
// this node still follows l, because the logs may still grow by entries that the leader has sent,
// and other nodes may notice the exit later.
func (w *leaderWatch) replaceLeader(ctx context.Context, l followedLeader) {
	for began := time.Now(); time.Since(began) < replaceWithin && ctx.Err() == nil; backoff.Sleep(ctx, replaceRetry) {
		if current, ok := w.node.followedLeader(); !ok || current != l {
			return
		}
		if w.tryElection(ctx, l) {
			return
		}
	}
}

// tryElection starts an election if the leader refuses connections from a majority and this node
// has the longest log among them. It reports whether both conditions hold.
func (w *leaderWatch) tryElection(ctx context.Context, l followedLeader) bool {
	voters, others := w.node.otherVoters(l)
	logs := []logEnd{w.node.logEnd()}
	results := make(chan *logEnd, len(others))
	ctx, cancel := context.WithTimeout(ctx, questionTimeout)
	defer cancel()
	question := appendRefusalQuery(nil, l)
	for _, name := range others {
		go func() { // exits when ctx is done
			var end *logEnd
			if b, err := w.node.askLeaderRefuses(ctx, name, question); err == nil {
				end = parseLogEnd(name, b)
			}
			results <- end
		}()
	}
	for range others {
		if end := <-results; end != nil {
			logs = append(logs, *end)
		}
	}
	if len(logs) < voters/2+1 {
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

// longestLog returns the longest log. Among equal logs it chooses the node with the lowest name.
func longestLog(logs []logEnd) logEnd {
	return slices.MaxFunc(logs, func(a, b logEnd) int {
		return cmp.Or(cmp.Compare(a.term, b.term), cmp.Compare(a.index, b.index), -cmp.Compare(a.node, b.node))
	})
}

// confirmRefusal handles a query from another node's leaderWatch. If this node follows the same
// leader in the same term and is refused by it too, it returns the end of this node's log.
func (w *leaderWatch) confirmRefusal(ctx context.Context, question []byte) ([]byte, error) {
	asked, ok := parseRefusalQuery(question)
	if !ok {
		return nil, errMalformedQuery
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
	errMalformedQuery = errors.New("question is malformed")
	errOtherLeader    = errors.New("this node follows another leader")
	errLeaderAlive    = errors.New("the leader does not refuse this node")
)

// appendRefusalQuery encodes the question whether l refuses connections: the term as a uvarint,
// followed by the leader's name.
func appendRefusalQuery(dst []byte, l followedLeader) []byte {
	return append(binary.AppendUvarint(dst, l.term), l.name...)
}

func parseRefusalQuery(b []byte) (l followedLeader, ok bool) {
	term, n := binary.Uvarint(b)
	if n <= 0 {
		return l, false
	}
	return followedLeader{term: term, name: string(b[n:])}, true
}

// parseLogEnd decodes the named node's response to that question: the term and the index of its
// last entry, as uvarints. It returns nil if b is malformed.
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

// The methods below implement watchingNode.
func (r *Replica) followedLeader() (followedLeader, bool) {
	node, to := r.raftNode(), r.route()
	if node == nil || to.Self || to.Addr == "" || node.State() != raft.Follower {
		return followedLeader{}, false
	}
	l := followedLeader{name: to.Name, addr: to.Addr, term: node.CurrentTerm()}
	seen, ok := r.prober.LastSeen(l.name)
	self, member := r.members.Server(r.cfg.Name)
	confirmed := ok && seen.State.Leader == l.name && seen.State.Term == l.term
	isVoter := member && self.Suffrage == raft.Voter
	return l, confirmed && !seen.State.LeaseReads && isVoter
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

func (r *Replica) otherVoters(l followedLeader) (all int, others []string) {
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
	context.AfterFunc(ctx, func() { r.changes.unlisten(c) })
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

// startElection makes Raft on this node start an election at once. Raft has no method for that, but
// does it when it receives TimeoutNow, the request that a leader sends to its successor. So the
// node sends that request to itself over the bus.
func (r *Replica) startElection(l followedLeader) error {
	if current, ok := r.followedLeader(); !ok || current != l || r.diskHangs.Load() || r.avoidsElection(false /* isTransfer */) {
		return errNotFollowing
	}
	self := transport.Target(r.cfg.Name, r.cfg.Self.Raft)
	if err := r.raftTransport.Network.TimeoutNow(raft.ServerID(r.cfg.Name), self, r.timeoutNow(), &raft.TimeoutNowResponse{}); err != nil {
		return fmt.Errorf("start an election: %w", err)
	}
	return nil
}
