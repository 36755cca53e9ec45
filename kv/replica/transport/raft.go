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

// ErrCannotLead: this node asks for no votes now: it stops, yields, or has an unfit disk.
var ErrCannotLead = errors.New("this node must not lead now")

// RaftConfig configures a RaftTransport. All fields are required.
type RaftConfig struct {
	Network   Network
	Ctx       context.Context // ends with the node
	DiskHangs func() bool     // a write to this node's disk does not return
	// StandsBack: this node asks for no votes now, as while its disk is full. handed: the leader
	// hands its leadership to this node.
	StandsBack func(handed bool) bool
	// OnCandidate is called when Raft has begun to ask for votes.
	OnCandidate func()
	// OnHeartbeat is called for each heartbeat that a node accepted, with the time of
	// Clock at which it was sent.
	OnHeartbeat func(id string, term uint64, sent time.Duration)
	// Replicates reports whether this node leads in a term and another one is a member.
	Replicates func(id string, term uint64) bool
	Clock      func() time.Duration
	// Resolve returns the present address of a node that Raft's configuration has at
	// addr.
	Resolve func(id, addr string) string
	// LowDisk reports whether another node has said that its disk is nearly full.
	LowDisk func(id string) bool
	// SilentFor returns for how long another node has not responded to requests that need no disk.
	SilentFor func(id string) time.Duration
	// Disconnect closes the connections of Network to another node.
	Disconnect func(id string)
	// Term returns this node's current term.
	Term func() uint64
	// OnDisk returns how much of the log up to index is on this node's disk.
	OnDisk func(index uint64) uint64
	// Fill may add entries to a request for a node.
	Fill func(id string, req *raft.AppendEntriesRequest)
	// OnIdle is called when this node, as the leader, has had nothing new for its followers for
	// a while, and when it has again.
	OnIdle func(idle bool)
	Spawn  func(func()) bool // runs f on a goroutine of the node; false while it stops
}

// RaftTransport is a Network with other heartbeats, and with checks of this node's disk.
//
// The library answers heartbeats outside its main loop. That lets logs diverge when a
// deposed leader receives a heartbeat of the new one while it writes
// (hashicorp/raft#695), so it is disabled: heartbeats wait for disk writes like other
// requests.
//
// A leader whose own disk hangs would never be deposed, because heartbeats need no disk
// (hashicorp/raft#503). So while a write to its log hangs, the node sends nothing that
// keeps followers from an election. And a node that cannot write does not ask for votes
// (hashicorp/raft#614).
//
//	Raft ──▶ RaftTransport ──┬─ disk unfit ─▶ ErrCannotLead
//	                         ├─ heartbeat ──▶ answered ─▶ OnHeartbeat
//	                         └─ others ─────▶ Network ──▶ bus
type RaftTransport struct {
	Network
	cfg         RaftConfig
	snapshots   atomic.Int32
	resignation resignation
	news        news
	failures    atomic.Int64 // of heartbeats
	answers     answers

	snapshotHolds sync.Map // raft.ServerID to time.Duration, see firstSnapshotHold
}

// NewRaftTransport returns a RaftTransport over cfg.Network.
func NewRaftTransport(cfg RaftConfig) *RaftTransport {
	return &RaftTransport{Network: cfg.Network, cfg: cfg}
}

// SetHeartbeatHandler does nothing: Raft handles heartbeats in its main loop.
func (t *RaftTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// SnapshotsInFlight returns how many snapshots are being sent.
func (t *RaftTransport) SnapshotsInFlight() int { return int(t.snapshots.Load()) }

// fresh sends a request again if the node has closed the connection, as when it has restarted. The
// library does not notice the end of an idle connection, and a candidate that so misses a vote waits for
// its next election. Each of these requests may arrive twice.
func fresh(send func() error) error {
	for range raftPool {
		if err := send(); !closed(err) {
			return err
		}
	}
	return send()
}

func closed(err error) bool {
	return slices.ContainsFunc([]error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE, net.ErrClosed},
		func(cause error) bool { return errors.Is(err, cause) })
}

func (t *RaftTransport) target(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return Target(string(id), t.cfg.Resolve(string(id), string(addr)))
}

// AppendEntries sends entries or a heartbeat.
func (t *RaftTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(args) {
		return t.heartbeat(id, target, args, resp)
	}
	if err := t.prepareRequest(id, args); err != nil {
		return err
	}
	t.news.note(true, t.cfg.OnIdle) // before there is a pipeline
	if err := t.sendEntries(id, target, args, resp); err != nil || !couldNotStore(args, resp) {
		return err
	}
	return t.repeatUntilStored(id, target, args, resp)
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

// RequestVote asks for a vote, unless this node cannot lead or leaves that to others.
func (t *RaftTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	t.cfg.OnCandidate()
	if t.cfg.DiskHangs() || t.cfg.StandsBack(args.LeadershipTransfer) {
		return ErrCannotLead
	}
	return fresh(func() error { return t.Network.RequestVote(id, t.target(id, target), args, resp) })
}

// RequestPreVote asks whether a node would vote for this one, unless this one cannot lead or
// leaves that to others.
func (t *RaftTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.cfg.DiskHangs() || t.cfg.StandsBack(false) {
		return ErrCannotLead
	}
	return fresh(func() error { return t.Network.RequestPreVote(id, t.target(id, target), args, resp) })
}

// TimeoutNow asks a node to start an election at once.
func (t *RaftTransport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return fresh(func() error { return t.Network.TimeoutNow(id, t.target(id, target), args, resp) })
}
