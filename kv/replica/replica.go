package replica

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pingd/kv/engine"
	"pingd/kv/engine/mvcc"
	"pingd/kv/replica/consistency"
	"pingd/kv/replica/fsm"
	"pingd/kv/replica/logstore"
	"pingd/kv/replica/membership"
	"pingd/kv/replica/proposer"
	"pingd/kv/replica/transport"
)

// Replica is one node of the replicated store. New opens it, and Run serves until its context is
// done. A Replica that never runs must be closed. The other methods are safe for concurrent use.
type Replica struct {
	cfg                Config
	log                *slog.Logger
	raftLog            hclog.Logger
	store              *logstore.Store
	engine             *engine.Engine
	fsm                *fsm.FSM
	bus                *transport.Bus
	control            *transport.Pool // control connections to the other nodes
	questions          *transport.Pool // connections to the leader for AskLeader
	bootstrapper       *membership.Bootstrapper
	prober             *membership.Prober
	members            *membership.Manager
	proposer           *proposer.Proposer
	readIndex          *readIndex           // confirms the leadership before a read
	catchUps           catchUpRounds        // shares read indexes among the calls of CatchUp
	leaderWatch        *leaderWatch         // notices that the leader's process has exited
	peerWatch          *peerWatch           // notices a silent leader or a silent majority
	checker            *consistency.Checker // compares the data of the nodes
	rebuilder          *rebuilder           // restarts this node with an empty log if its data has diverged
	space              *diskSpace           // free space on this node's disk
	stall              logStall             // whether full disks keep the log from being written
	metrics            *metrics
	changes            notifier // signals changes of the leader, the term and the members
	incarnation        uint64
	newDirectory       bool          // this process has created the data directory's instance
	formerInstance     string        // if the directory is a copy, the instance of the original
	formerMembers      []raft.Server // if the directory is a copy, the last configuration in its log
	backgroundSlots    chan struct{} // semaphore for the requests that are handled in the background
	failed             chan error    // why the node has to exit; has capacity 1
	onPublish          atomic.Pointer[func(channel, payload []byte) int64]
	serverHooks        atomic.Pointer[ServerHooks]
	syncs              syncWindow    // durations of the last durable writes
	snapshotMu         sync.Mutex    // held while a snapshot is taken
	reloadMu           sync.Mutex    // held while Raft's configuration changes; guards raftConfig
	transferring       chan struct{} // semaphore, held during a leadership transfer
	raftConfig         appliedRaftConfig
	announcedView      *mvcc.View    // the etcd keyspace at the last sendCommitIfEtcdChanged
	nextCapacityUpdate time.Duration // Config.Clock at which the members' memory is next compared

	raft          atomic.Pointer[raft.Raft] // nil before the node belongs to a cluster
	raftTransport *transport.RaftTransport  // set before raft
	applyWatch    *applyWatch               // notices an entry that takes too long to apply; set before raft
	raftEnded     chan struct{}             // closed when Raft has stopped

	diskRefusal       atomic.Pointer[string] // why writes that may grow the data are refused; nil if they are not
	clockError        atomic.Int64           // correction for this node's clock, in nanoseconds
	diskHangs         atomic.Bool            // a write to this node's disk is hanging
	yields            atomic.Bool            // this node prefers not to be the leader
	stopping          atomic.Bool            // PrepareStop has been called
	stranded          atomic.Bool            // this node is stopping, and no command can be committed any more
	snapshotRequested atomic.Bool            // ShortenLog has asked for a snapshot
	retainLog         atomic.Bool            // compaction must keep the entries after the older snapshot

	transferTerm   atomic.Uint64          // the term that began with the last leadership transfer
	timedOutMember atomic.Pointer[string] // the member whose level a command has last waited for in vain

	// ctx is canceled when the node stops working. That is later than Run's own context,
	// because the node first transfers its leadership.
	ctx    context.Context
	cancel context.CancelFunc

	mu      sync.Mutex
	stopped bool // spawn starts no more goroutines
	wg      sync.WaitGroup
}

// New validates cfg and opens the data directory. Its errors wrap ErrInUse, ErrNotADir or
// ErrNoAccess where one of these is the cause. After an error, the caller has to close the
// listener.
func New(cfg Config) (*Replica, error) {
	if err := cfg.setDefaults(); err != nil {
		return nil, err
	}
	r := &Replica{
		cfg:             cfg,
		log:             cfg.Logger.With("component", "replica", "node", cfg.Name),
		backgroundSlots: make(chan struct{}, maxBackground),
		transferring:    make(chan struct{}, 1),
		failed:          make(chan error, 1),
		raftEnded:       make(chan struct{}),
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.raftLog = newRaftLogger(cfg.Logger)
	var err error
	if r.rebuilder, err = newRebuilder(r); err != nil {
		return nil, err
	}
	if r.store, err = cfg.Storage(r.raftLog); err != nil {
		return nil, err
	}
	if err := r.assemble(); err != nil {
		return nil, errors.Join(err, r.store.Close())
	}
	return r, nil
}

// assemble creates and connects the components of the node, once its store is open.
func (r *Replica) assemble() (err error) {
	cfg := &r.cfg
	r.space = newDiskSpace(diskSpaceConfig{
		reserve: cfg.Reserve, floor: diskFloor, free: r.store.Free, onChange: r.notifyChange,
		room: func() int64 { return r.store.Logs.LastSegment().Room },
	})
	r.store.Logs.Full = r.space.isFull
	if cfg.Self.Instance, err = r.loadInstance(); err != nil {
		return err
	}
	if err := r.checkAndSaveName(); err != nil {
		return err
	}
	r.incarnation = r.store.NewIncarnation()
	r.engine = engine.New(cfg.Engine)
	r.engine.SetCapacity(cfg.Memory)
	r.announcedView = r.engine.Etcd()
	r.fsm = fsm.New(fsm.Config{
		Engine: r.engine, Logger: r.log, OnChange: r.notifyChange, OnFailure: r.fail,
		Name: cfg.Name, Incarnation: r.incarnation,
		OnEmptyBatch: func(index, seed uint64) { r.checker.EmptyBatch(index, seed) }, OnRestore: func() { r.checker.Restored() },
	})
	r.bus = transport.New(transport.Config{
		Listener: cfg.Listener, Secrets: cfg.Secrets, Self: r.identity,
		Logger: r.log, Dial: cfg.Dial, Handler: r.handle, AppliesEarly: r.usesEtcd,
		ObtainClearance: func(ctx context.Context, peer string) bool { return r.members.ObtainClearance(ctx, peer) },
	})
	r.control = r.bus.NewPool(transport.Control)
	r.questions = r.bus.NewPool(transport.Forward)
	r.proposer = proposer.New(proposer.Config{
		Name: cfg.Name, Incarnation: r.incarnation,
		RouteWait: cfg.RouteWait, ResponseWait: responseWait + cfg.RouteWait, MaxCommand: cfg.MaxCommand,
		Now: r.now, Logger: r.log, Engine: r.engine, Bus: r.bus,
		Route: r.route, Read: r.readEncoded, Spawn: r.spawn,
		Apply: r.applyEntry, NewTerm: r.isNewTerm, NextExpiry: r.nextExpiry, Evict: r.evict, Level: r.fsm.Level, Budget: r.entryBudget,
		OnIdle: r.sendCommitIfEtcdChanged,
	})
	r.readIndex = newReadIndex(r, cfg.Clock, cfg.leaseDuration())
	r.leaderWatch = &leaderWatch{node: r, name: cfg.Name, log: r.log}
	r.peerWatch = newPeerWatch(r)
	if err := r.assembleMembership(); err != nil {
		return err
	}
	r.checker = r.newChecker()
	if r.metrics, err = newMetrics(cfg.Metrics, r.Status); err != nil {
		return err
	}
	r.store.OnSync(func(took time.Duration) {
		r.metrics.observeSync(took)
		r.syncs.observe(took)
	})
	return nil
}

func (r *Replica) assembleMembership() (err error) {
	cfg := &r.cfg
	client := &membership.Client{Bus: r.bus, Pool: r.control, Instance: cfg.Self.Instance, Lookup: cfg.Discover}
	bootstrap := membership.BootstrapConfig{
		Self: cfg.Self, Join: cfg.Join, Expect: cfg.Expect,
		Facts: r.store, Client: client, Spawn: r.spawn, Logger: r.log,
	}
	r.rebuilder.rejoin(&bootstrap)
	if r.bootstrapper, err = membership.NewBootstrapper(bootstrap); err != nil {
		return err
	}
	r.prober = membership.NewProber(membership.ProberConfig{
		Now: cfg.Now, Pool: r.control, Servers: func() []raft.Server { return r.members.Others() }, Self: r.state, OnChange: r.notifyChange,
	})
	var histories map[string]membership.InstanceHistory
	if _, err := r.store.Fact(historiesFact, &histories); err != nil {
		return err
	}
	r.prober.SetHistories(histories)
	// Before this process takes part in Raft, members that have seen the node before must clear it:
	// they check that it has not forgotten its term or its log.
	start, err := r.clearanceRequest()
	if err != nil {
		return err
	}
	r.members = membership.New(membership.Config{
		Start: start, NewDirectory: r.newDirectory, SaveInstance: r.saveInstance, OnClock: r.compareClocks, OnReplaced: func() { r.raftTransport.CloseStreams() },
		Self: cfg.Self, Dir: cfg.Dir, Join: cfg.Join, RemoveDead: cfg.RemoveDead, MaxLag: nearlyCaughtUp, Logger: r.log,
		FSM: r.fsm, Client: client, Bootstrapper: r.bootstrapper, Prober: r.prober,
		Raft: r.raftNode, Route: r.route, CatchUp: r.catchUpAsLeader,
		ProposeMeta: r.proposer.ProposeMeta, Remove: r.removeAsLeader, Fail: r.fail,
	})
	r.store.Logs.OnEntry = r.members.ObserveEntry
	return nil
}

// identity identifies this node in the bus's handshakes.
func (r *Replica) identity() transport.Identity {
	return transport.Identity{Cluster: r.bootstrapper.Cluster(), Name: r.cfg.Name, Instance: r.cfg.Self.Instance}
}

// catchUpAsLeader waits until this node has applied everything that was committed before the call.
// It fails unless this node is the leader.
func (r *Replica) catchUpAsLeader(ctx context.Context) error {
	index, term, err := r.readIndex.get(ctx)
	if err != nil {
		return err
	}
	return r.fsm.Wait(ctx, index, term)
}

// Close releases what New opened, for a Replica that never ran.
func (r *Replica) Close() error {
	r.cancel()
	r.metrics.unregister()
	r.bus.Shutdown()
	return r.store.Close()
}

// Engine returns the engine, for reading its statistics and for calling OnEvents before Run.
func (r *Replica) Engine() *engine.Engine { return r.engine }

// raftNode returns Raft, or nil before the node belongs to a cluster.
func (r *Replica) raftNode() *raft.Raft { return r.raft.Load() }

// spawn runs f on a goroutine that Run waits for. It returns false if the node is stopping.
func (r *Replica) spawn(f func()) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return false
	}
	r.wg.Go(f)
	return true
}

// fail makes Run return err.
func (r *Replica) fail(err error) {
	select {
	case r.failed <- err:
	default:
	}
}

// notifyChange reports that the leader, the term or the members may have changed.
func (r *Replica) notifyChange() {
	if r.proposer != nil { // nil while New is still creating the components
		r.proposer.Wake()
	}
	r.changes.notify()
}

// Addrs returns the bound address of each listener.
func (r *Replica) Addrs() map[string]string {
	return map[string]string{"raft": r.cfg.Listener.Addr().String()}
}
