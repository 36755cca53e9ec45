package blocking

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"pingd/kv/engine"
	"pingd/kv/replica"
	"pingd/kv/resp"
	"pingd/kv/spec"
)

// Store is the part of the replicated store (*replica.Replica) that a Manager uses.
type Store interface {
	// Do runs the commands in order and appends a reply for each, or returns an error.
	Do(ctx context.Context, cmds []engine.Command, out *engine.Replies) error
	// Engine returns this node's copy of the data, which may lag behind the leader's.
	Engine() *engine.Engine
	IsLeader() bool
	// AskLeader sends a request to the leader's Manager. Unless it returns an error, it calls
	// then exactly once, from another goroutine.
	AskLeader(request []byte, then func(response []byte, err error)) error
	// SetServer registers the functions that the leader calls on behalf of other nodes.
	SetServer(replica.ServerHooks)
}

// Client is the connection of a client that is blocked in one command.
type Client interface {
	// Sleep parks the client until Wake is called or the timeout passes; 0 means no timeout.
	// It must call command.Finished once a call of Wake can no longer be missed, and return at once
	// if the result is true. A non-nil err becomes the reply unless the command has one already.
	Sleep(timeout time.Duration, command *Command) (disconnected bool, err error)
	// Wake ends Sleep and must not block. It may also be called before or after Sleep.
	Wake()
	// ID returns a number that is higher for newer connections.
	ID() int64
}

// ErrForcedTimeout is returned by Client.Sleep after CLIENT UNBLOCK ... TIMEOUT. The client gets a null
// reply. After a real timeout, Wait checks the keys one last time. After this error it does not, because
// the check could pop an element that was pushed after CLIENT UNBLOCK.
var ErrForcedTimeout = errors.New("timeout forced by CLIENT UNBLOCK")

// Command lets a Client inspect and cancel its blocked command. It is safe for concurrent use.
type Command struct {
	manager *Manager
	waiter  *waiter
	result  chan []byte // receives the reply once
}

// Finished reports whether the wait is over.
func (c *Command) Finished() bool { return len(c.result) > 0 }

// Leave removes the command from its queues without waiting for Client.Sleep to return. The command can
// still get a reply if the store is already running it, or if the leader serves it before the cancellation
// arrives there. Leave may call Client.Wake. Calling Leave more than once is harmless.
func (c *Command) Leave(disconnected bool) { c.manager.leave(c.waiter, disconnected) }

// A Manager holds the blocked commands of one node and, on the leader, the pops of all other nodes.
// It is safe for concurrent use.
type Manager struct {
	store      Store
	awaitPause func(context.Context)
	syntax     syntaxChecker
	tokens     tokenSource
	wake       chan struct{} // starts a round; capacity 1

	// The counters change with mu held. They let writes skip the lock while no client is blocked.
	numPops        atomic.Int64 // pops that wait on this node, excluding those sent to the leader
	numStreamReads atomic.Int64

	onTransition func(from, to state) // for tests; called with mu held

	mu           sync.Mutex
	popQueues    map[queueKey]*queue
	streamQueues map[queueKey]map[string]*queue // by key, then by consumer group
	ready        []*queue                       // for the next round, which skips queues that are no longer ready
	due          []*waiter                      // pops for the next round, which skips those that are no longer due
	stopped      bool                           // Run has returned, so there are no more rounds
	roundDelayed bool                           // the timer of startRoundLater is running

	// Used while this node is a follower:
	numAtLeader  int  // waiters in stateAtLeader
	hasUnsent    bool // some pops may still have to be sent to the leader
	leaderTooOld bool // the leader's version does not accept waiters

	// Used while this node is the leader:
	remoteWaiters map[string]*waiter     // by token
	remoteNodes   map[string]*remoteNode // the nodes of remoteWaiters, by name
}

// NewManager returns the Manager for a node. The caller must call Run, and must report changes
// through KeysChanged, Restored and LeaderChanged.
//
// The Manager calls awaitPause before it starts an attempt that writes. The function must block
// while CLIENT PAUSE holds back writes, or until its context is done. It may be nil.
func NewManager(store Store, awaitPause func(context.Context)) *Manager {
	if awaitPause == nil {
		awaitPause = func(context.Context) {}
	}
	m := &Manager{
		store:         store,
		awaitPause:    awaitPause,
		syntax:        syntaxChecker{empty: engine.New(engine.Options{})},
		tokens:        tokenSource{prefix: "pingd.wait." + rand.Text() + "."},
		wake:          make(chan struct{}, 1),
		popQueues:     map[queueKey]*queue{},
		streamQueues:  map[queueKey]map[string]*queue{},
		remoteWaiters: map[string]*waiter{},
		remoteNodes:   map[string]*remoteNode{},
	}
	store.SetServer(replica.ServerHooks{Asked: m.handleRequest, FollowUp: m.serveAfterForwarded})
	return m
}

// MayBlock reports whether a command must be run by Manager.Wait rather than by the store.
func MayBlock(cmd *spec.Command, args [][]byte) bool {
	if cmd.Is(spec.TakesToken) { // under ONCE, only pops block
		inner := cmd.Unwrap(args)
		return isPop(spec.Find(inner), inner)
	}
	return isPop(cmd, args) || engine.ParseWaitingRead(cmd, args) != nil
}

// BlockedPops returns the number of pops that wait on this node. On the leader, it includes the
// pops of other nodes.
func (m *Manager) BlockedPops() int { return int(m.numPops.Load()) }

// Wait runs a command for which MayBlock is true, and parks the client if there is no data yet. The
// command's timeout counts from start. Wait returns the reply and the time for which the client was
// parked. The reply is nil if the client disconnected before there was one.
func (m *Manager) Wait(ctx context.Context, cmd engine.Command, start time.Time, client Client) (reply []byte, waited time.Duration) {
	result := make(chan []byte, 1)
	w := &waiter{since: start, clientID: client.ID(), deliver: func(reply []byte) {
		result <- reply
		client.Wake()
	}}

	var timeout time.Duration
	var confirmedEmpty bool // a linearizable read has found the keys of a pop empty
	if read := engine.ParseWaitingRead(cmd.Resolve(), cmd.Args); read != nil {
		w.stream = newStreamRead(ctx, cmd, read)
		defer w.stream.release()
		timeout = read.Limit
		m.startStreamRead(w)
	} else {
		if syntaxError := m.syntax.check(cmd); syntaxError != nil {
			return syntaxError, 0
		}
		w.pop = parsePop(cmd)
		timeout = w.pop.timeout
		confirmedEmpty = m.startPop(ctx, w)
	}
	if len(result) > 0 {
		return <-result, 0
	}

	if timeout > 0 {
		timeout = max(timeout-time.Since(start), time.Nanosecond)
	}
	parked := time.Now()
	disconnected, err := client.Sleep(timeout, &Command{manager: m, waiter: w, result: result})
	waited = time.Since(parked)
	m.leave(w, disconnected)
	reply = <-result
	if reply != nil || disconnected {
		return reply, waited
	}

	// The command timed out or was unblocked. No earlier attempt may have popped an element unnoticed.
	// The null reply of a real timeout also claims that the keys were empty, which the store must confirm.
	if pop := w.pop; pop != nil {
		unconfirmed := !confirmedEmpty || pop.token.mayHaveReply()
		if pop.outcomeUnknown() || (err == nil && unconfirmed) {
			reply = m.finalAttempt(ctx, pop)
		}
	}
	switch {
	case reply != nil:
		return reply, waited
	case err != nil && !errors.Is(err, ErrForcedTimeout):
		return errorReply(err), waited
	}
	null := resp.Writer{Proto: cmd.Proto}
	null.NullArray() // as in Redis, even for BLMOVE
	return null.Out, waited
}

// KeysChanged wakes the waiters that the events of a log entry concern. It is called on the
// goroutine that applies the log, and does not block.
func (m *Manager) KeysChanged(events []engine.Event) {
	if m.numPops.Load() == 0 && m.numStreamReads.Load() == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range events {
		e := &events[i]
		if e.Key == nil { // an entire database has changed
			m.wakeAll()
			return
		}
		// Generic events, such as rename_to, can create a key of any type.
		if e.Class == engine.ClassList || e.Class == engine.ClassGeneric {
			m.popKeyChanged(e, listType)
		}
		if e.Class == engine.ClassZSet || e.Class == engine.ClassGeneric {
			m.popKeyChanged(e, sortedSetType)
		}
		if groups := m.streamQueues[queueKey{db: e.DB, typ: streamType, name: string(e.Key)}]; groups != nil {
			// Any event but xadd may have removed the stream or a group, which concerns all consumers.
			m.wakeStreamReads(groups, e.Name != "xadd")
		}
	}
	if m.hasReadyQueue() {
		m.startRound()
	}
}

// Restored must be called after a snapshot has replaced all data.
func (m *Manager) Restored() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.wakeAll()
}

// wakeAll checks the keys of all waiters again. The caller holds m.mu.
func (m *Manager) wakeAll() {
	for _, q := range m.popQueues {
		m.serveSoon(q)
	}
	for _, groups := range m.streamQueues {
		m.wakeStreamReads(groups, true /* allConsumers */)
	}
}

// LeaderChanged must be called after each change of the leader. A node that no longer leads returns
// the remote waiters to their nodes and sends its own pops to the new leader.
func (m *Manager) LeaderChanged() {
	isLeader := m.store.IsLeader()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leaderTooOld = false
	if !isLeader {
		m.hasUnsent = true
		for _, w := range m.remoteWaiters {
			m.dropRemoteWaiter(w)
		}
	}
	if m.hasUnsent {
		m.startRound()
	}
}

// readLocal runs read-only commands on this node's copy of the data.
func (m *Manager) readLocal(cmds ...engine.Command) *engine.Replies {
	var out engine.Replies
	m.store.Engine().Read(time.Now().UnixMilli(), cmds, &out)
	return &out
}

func errorReply(err error) []byte { return resp.AppendError(nil, resp.ErrorText(err)) }

func isError(reply []byte) bool { return len(reply) > 0 && reply[0] == '-' }
