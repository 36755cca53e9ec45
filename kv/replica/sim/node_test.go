package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simnet"
	"pingd/kv/blocking"
	"pingd/kv/engine"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/watch"
	"pingd/kv/replica"
	"pingd/kv/replica/fsm"
)

// node is one machine. Its disk outlives its processes.
type node struct {
	w       *world
	name    string
	host    string // its machine
	port    int
	skew    time.Duration // offset of its wall clock from the real time
	disk    *disk
	proc    *process // nil while the node is down
	absent  bool     // stays down during a long fault
	removed bool     // removed from the cluster, so it restarts with an empty disk
}

// process is one process of a node.
type process struct {
	node     *node
	host     *simnet.Host // its sockets
	mount    *mount       // its view of the disk
	replica  *replica.Replica
	waiters  *blocking.Manager // clients that wait for elements
	etcd     *store.Store      // nil unless the plan has clients of etcd's API
	watches  *watch.Hub        // the same
	stop     context.CancelFunc
	stopping bool          // a graceful stop has begun
	gone     chan struct{} // closed when the process can no longer affect anything else
	ended    chan struct{} // closed when Run has returned
	err      error         // result of Run, once ended is closed
}

func (n *node) addr() string { return fmt.Sprintf("%s:%d", n.host, n.port) }

// start starts the node on its disk.
func (n *node) start() {
	if n.proc != nil {
		return
	}
	w := n.w
	p := &process{node: n, gone: make(chan struct{}), ended: make(chan struct{})}
	p.host = w.net.Host(n.host)
	p.mount = n.disk.mount(func() { w.locked(func() { p.cutPower("power fails in a write") }) })
	ln, err := p.host.Listen(n.addr())
	if err != nil {
		panic(err)
	}
	r, err := replica.New(n.config(p, ln))
	if err != nil {
		w.trace("%s does not start: %v", n.name, err)
		if !errors.Is(err, syscall.ENOSPC) {
			w.fail("%s does not start: %v", n.name, err)
		}
		w.downUntil[n] = time.Now().Add(100 * time.Millisecond)
		p.host.Kill()
		p.mount.Kill()
		return
	}
	p.replica, p.waiters = r, blocking.NewManager(r, nil)
	r.Engine().OnEvents(p.waiters.KeysChanged)
	r.Engine().OnRestore(p.waiters.Restored)
	if w.plan.etcdClients > 0 {
		p.etcd = store.New(store.Config{Replica: r})
		p.watches = watch.NewHub(p.etcd)
	}
	ctx, stop := context.WithCancel(context.Background())
	p.stop = stop
	n.proc = p
	w.trace("%s starts at %s", n.name, n.addr())
	w.procs.Go(func() {
		waitersCtx, stopWaiters := context.WithCancel(context.Background())
		var group sync.WaitGroup
		group.Go(func() { p.waiters.Run(waitersCtx) })
		group.Go(func() {
			for range r.Changes(waitersCtx) {
				p.waiters.LeaderChanged()
			}
		})
		if p.etcd != nil {
			group.Go(func() { _ = p.etcd.Run(waitersCtx) })
			group.Go(func() { _ = p.watches.Run(waitersCtx) })
		}
		p.err = r.Run(ctx)
		stopWaiters()
		group.Wait()
		close(p.ended)
		w.locked(func() { p.handleExit() })
	})
}

// handleExit cleans up after Run has returned. w.mu is held.
func (p *process) handleExit() {
	w, n := p.node.w, p.node
	p.host.Kill() // before the next process uses them
	p.mount.Kill()
	if p.isGone() {
		return
	}
	if p.err != nil || !w.ending {
		w.trace("%s exited: %v", n.name, p.err)
	}
	if errors.Is(p.err, replica.ErrRemoved) || errors.Is(p.err, replica.ErrOutdated) {
		n.removed = true
	}
	if errors.Is(p.err, replica.ErrOutdated) && !w.plan.hasFault("old image") && !w.plan.hasFault("copied directory") {
		w.fail("%s was refused as outdated although no disk was restored, so it acknowledged entries that were not on its disk: %v", n.name, p.err)
	}
	p.markGone()
}

func (n *node) config(p *process, ln net.Listener) replica.Config {
	w := n.w
	epoch := time.Now()
	cfg := replica.Config{
		Name: n.name, Dir: "sim", Listener: ln, Self: fsm.NodeInfo{Raft: n.addr(), Redis: "redis-" + n.name},
		Join: w.joinAddrs(), Discover: w.discover, Expect: w.plan.nodes, Secrets: []string{"secret"},
		LogStore: n.disk.kind, SnapshotBytes: w.plan.snapshotBytes, MinTrailing: w.plan.minTrailing,
		ElectionTimeout: w.plan.electionTimeout, CommitTimeout: w.plan.commitTimeout, StaleBound: w.plan.staleBound,
		DiskSlow: w.plan.diskSlow, DiskStall: w.plan.diskStall,
		LeaseReads: w.plan.leaseReads, CompareInterval: w.plan.compareInterval(),
		Dial:    p.host.Dial,
		Clock:   func() time.Duration { return time.Since(epoch) },
		Sleep:   p.sleep,
		Now:     func() time.Time { return time.Now().Add(n.clockSkew()) },
		Storage: p.mount.open,
		Observe: w.watch.observe(p),
		Logger:  slog.New(slog.DiscardHandler),
	}
	if w.plan.etcdClients > 0 {
		cfg.Self.Etcd = "http://etcd-" + n.name
	}
	if w.log != nil {
		cfg.Logger = w.log.With("at", n.name)
	}
	cfg.Logger = slog.New(slog.NewMultiHandler(cfg.Logger.Handler(), mismatchWatcher{n}))
	return cfg
}

func (n *node) clockSkew() time.Duration {
	n.w.machinesMu.Lock()
	defer n.w.machinesMu.Unlock()
	return n.skew
}

func (p *process) isGone() bool {
	select {
	case <-p.gone:
		return true
	default:
		return false
	}
}

// markGone makes the process unavailable to clients. w.mu is held.
func (p *process) markGone() {
	if p.node.proc == p {
		p.node.proc = nil
	}
	if !p.isGone() {
		close(p.gone)
	}
}

// end terminates the process. If keepConns is set, its connections stay open, as after a power cut.
// If loseUnsynced is set, unsynced writes may be lost. w.mu is held.
func (p *process) end(why string, keepConns, loseUnsynced bool) {
	if p.isGone() {
		return
	}
	p.node.w.trace("%s ends: %s", p.node.name, why)
	p.markGone()
	if keepConns {
		p.host.PowerOff()
	} else {
		p.host.Kill()
	}
	p.mount.end(loseUnsynced)
	p.stop() // its goroutines continue for a moment, but can affect nothing else
}

// kill terminates the process like kill -9. w.mu is held.
func (p *process) kill(why string) { p.end(why, false /* keepConns */, false /* loseUnsynced */) }

// cutPower terminates the process by cutting the power of its machine. w.mu is held.
func (p *process) cutPower(why string) { p.end(why, true /* keepConns */, true /* loseUnsynced */) }

// do runs commands on the process for a client. done is false if the process was terminated before
// it replied.
func (p *process) do(cmds []engine.Command, limit time.Duration) (replies []string, err error, done bool) {
	type result struct {
		out engine.Replies
		err error
	}
	ch := make(chan *result, 1)
	if !p.awaitThaw() {
		return nil, nil, false
	}
	p.node.w.procs.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		res := &result{}
		res.err = p.waiters.DoAndServe(ctx, cmds, &res.out)
		ch <- res
	})
	select {
	case res := <-ch:
		if !p.awaitThaw() {
			return nil, nil, false
		}
		if res.err != nil {
			p.checkVersionError(res.err.Error())
		}
		for i := range res.out.Len() {
			replies = append(replies, string(res.out.At(i)))
			// A full disk refuses single commands. All writes of one simulated request are of one kind.
			if strings.HasPrefix(replies[i], "-MISCONF ") {
				return nil, replica.ErrNoSpace, true
			}
		}
		return replies, res.err, true
	case <-p.gone:
		return nil, nil, false
	}
}

// sleep waits for d, and for as long as the process is frozen.
func (p *process) sleep(ctx context.Context, d time.Duration) {
	if testkit.Sleep(ctx, d) {
		p.awaitThaw()
	}
}

// awaitThaw waits until the process is not frozen. It returns false if the process was terminated.
func (p *process) awaitThaw() bool {
	for {
		frozen, change := p.node.w.net.Frozen(p.node.name)
		if p.isGone() {
			return false
		}
		if !frozen {
			return true
		}
		select {
		case <-change:
		case <-p.gone:
			return false
		}
	}
}
