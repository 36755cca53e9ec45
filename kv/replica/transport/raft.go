package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// ErrCannotLead is returned instead of sending a request while this node must not be the leader,
// for example because it is stopping, yields to other nodes, or has a full or hung disk.
var ErrCannotLead = errors.New("this node must not lead now")

// RaftConfig configures a RaftTransport. All fields are required.
type RaftConfig struct {
	Network   Network
	Ctx       context.Context // done when the node stops
	DiskHangs func() bool     // reports whether a write to this node's disk is hanging
	// AvoidsElection reports whether this node must not ask for votes now, for example because its
	// disk is full. isTransfer is set if the leader is transferring its leadership to this node.
	AvoidsElection func(isTransfer bool) bool
	// OnCandidate is called when Raft has begun to ask for votes.
	OnCandidate func()
	// OnHeartbeat is called for each heartbeat that a node has accepted. sent is the value of Clock
	// when the heartbeat was sent.
	OnHeartbeat func(id string, term uint64, sent time.Duration)
	// Replicates reports whether this node is the leader in term and the node id is a member.
	Replicates func(id string, term uint64) bool
	Clock      func() time.Duration
	// Resolve returns the current address of the node whose address in Raft's configuration is
	// addr.
	Resolve func(id, addr string) string
	// LowDisk reports whether another node has reported that its disk is nearly full.
	LowDisk func(id string) bool
	// SilentFor returns how long another node has not responded to probes, which need no disk
	// access.
	SilentFor func(id string) time.Duration
	// Disconnect closes the connections of Network to another node.
	Disconnect func(id string)
	// Term returns this node's current term.
	Term func() uint64
	// OnDisk returns how much of the log up to index is on this node's disk.
	OnDisk func(index uint64) uint64
	// Fill may add entries to a request for a node.
	Fill func(id string, req *raft.AppendEntriesRequest)
	// OnIdle is called when this leader has had nothing new for its followers for a while, and
	// again when it has something new.
	OnIdle func(idle bool)
	Spawn  func(func()) bool // runs f on a goroutine of the node; false if the node is stopping
}

// RaftTransport wraps a Network. It changes how heartbeats are handled, and holds requests back
// while this node's disk is unhealthy.
//
// The library normally handles heartbeats outside its main loop. That lets logs diverge when a
// deposed leader receives a heartbeat from the new leader during a write (hashicorp/raft#695). This
// fast path is therefore disabled, and heartbeats wait for disk writes like other requests.
//
// A leader whose disk hangs would never be deposed, because heartbeats need no disk
// (hashicorp/raft#503). So while a write to its log hangs, the node sends nothing that would keep
// the followers from starting an election. A node that cannot write does not ask for votes either
// (hashicorp/raft#614).
//
//	Raft ──▶ RaftTransport ──┬─ disk unfit ─▶ ErrCannotLead
//	                         ├─ heartbeat ──▶ accepted ─▶ OnHeartbeat
//	                         └─ others ─────▶ Network ──▶ bus
type RaftTransport struct {
	Network
	cfg               RaftConfig
	snapshots         atomic.Int32     // snapshots that are being sent
	resignation       resignation      // the last term in which this node has given up its leadership
	idle              idleDetector     // notices when there is nothing new to replicate
	pipelines         pipelineSet      // for SendCommit
	heartbeatFailures atomic.Int64     // counts failed heartbeats, which may mean that a follower has restarted
	heartbeatWaiters  heartbeatWaiters // senders that wait for a follower to come back

	// by raft.ServerID, the time.Duration to wait before a follower with a full disk gets a
	// snapshot again
	snapshotHolds sync.Map
}

// NewRaftTransport returns a RaftTransport over cfg.Network.
func NewRaftTransport(cfg RaftConfig) *RaftTransport {
	return &RaftTransport{Network: cfg.Network, cfg: cfg}
}

// SetHeartbeatHandler does nothing: Raft handles heartbeats in its main loop.
func (t *RaftTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// SnapshotsInFlight returns how many snapshots are being sent.
func (t *RaftTransport) SnapshotsInFlight() int { return int(t.snapshots.Load()) }

// retryOnClosedConn calls send again if the peer has closed the connection, for example by
// restarting. The library does not notice when an idle pooled connection closes, and a candidate
// that misses a vote for this reason has to wait for its next election. It is safe for any of these
// requests to arrive twice.
func retryOnClosedConn(send func() error) error {
	for range raftPoolSize {
		if err := send(); !isConnClosed(err) {
			return err
		}
	}
	return send()
}

func isConnClosed(err error) bool {
	return slices.ContainsFunc([]error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE, net.ErrClosed},
		func(cause error) bool { return errors.Is(err, cause) })
}

// target returns the name and the current address of a node, in the form that Network dials.
func (t *RaftTransport) target(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return Target(string(id), t.cfg.Resolve(string(id), string(addr)))
}

// AppendEntries sends entries or a heartbeat.
func (t *RaftTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(args) {
		return t.sendHeartbeat(id, target, args, resp)
	}
	if err := t.prepareRequest(id, args); err != nil {
		return err
	}
	t.idle.observe(true /* active */, t.cfg.OnIdle) // covers the time before a pipeline exists
	if err := t.sendEntries(id, target, args, resp); err != nil || !couldNotStore(args, resp) {
		return err
	}
	return t.retryUntilStored(id, target, args, resp)
}

// prepareRequest completes and corrects a request that Raft has built from the log.
//
// Raft builds requests on goroutines that may outlive the leadership. By then the next leader may have replaced
// the end of this node's log, and the request would mix entries of both leaders under the old term. Raft enters
// the next term before it changes the log, so a request is consistent if its term is still the current one.
func (t *RaftTransport) prepareRequest(id raft.ServerID, args *raft.AppendEntriesRequest) error {
	t.cfg.Fill(string(id), args)
	t.limitCommit(args)
	if t.cfg.Term() > args.Term {
		return raft.ErrLeadershipLost
	}
	return nil
}

// limitCommit keeps the commit index within the entries that the request verifies, and within what this
// leader has on its own disk. Raft counts an entry for the majority while it is still being written here,
// and a follower that applied it could be the only one to have it after a power cut.
func (t *RaftTransport) limitCommit(args *raft.AppendEntriesRequest) {
	limitCommitToRequest(args)
	args.LeaderCommitIndex = t.cfg.OnDisk(args.LeaderCommitIndex)
}

// RequestVote asks for a vote, unless this node must not become the leader now.
func (t *RaftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	t.cfg.OnCandidate()
	if t.cfg.DiskHangs() || t.cfg.AvoidsElection(args.LeadershipTransfer) {
		return ErrCannotLead
	}
	return retryOnClosedConn(func() error { return t.Network.RequestVote(id, t.target(id, target), args, resp) })
}

// RequestPreVote asks whether a node would vote for this node, unless this node must not become the
// leader now.
func (t *RaftTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.cfg.DiskHangs() || t.cfg.AvoidsElection(false /* isTransfer */) {
		return ErrCannotLead
	}
	return retryOnClosedConn(func() error { return t.Network.RequestPreVote(id, t.target(id, target), args, resp) })
}

// TimeoutNow asks a node to start an election at once.
func (t *RaftTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return retryOnClosedConn(func() error { return t.Network.TimeoutNow(id, t.target(id, target), args, resp) })
}
