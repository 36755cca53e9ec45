package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"pingd/integration/testkit"
	"pingd/kv/engine/mvcc"
	"pingd/kv/etcd/store"
	"pingd/kv/etcd/watch"
)

// This file has the clients of etcd's API. They use the store and the watch hub of random nodes, and
// record what they see in an etcdHistory. etcdcheck_test.go compares that with a model.

// addEtcdClients lets two seeds in five use etcd's API. Their Redis clients are fewer, so that a run
// takes about as long. The other seeds never write to the etcd keyspace.
func (p *plan) addEtcdClients(seed uint64) {
	if seed%5 == 2 || seed%5 == 4 {
		p.etcdClients, p.clients = 3, p.clients/2
	}
}

// startEtcdClients starts the clients of the plan, which run until ctx is done.
func (w *world) startEtcdClients(ctx context.Context, group *sync.WaitGroup) {
	if w.plan.etcdClients == 0 {
		return
	}
	clients := 0
	start := func(run func(*etcdClient, context.Context)) {
		c := &etcdClient{client: client{w: w, id: clients, rng: randomStream(w.seed, "etcd client", clients)}}
		clients++
		group.Go(func() { run(c, ctx) })
	}
	for range w.plan.etcdClients {
		start((*etcdClient).useKeys)
	}
	start((*etcdClient).holdLeases)
	start((*etcdClient).watchKeys)
	start((*etcdClient).watchKeys)
}

// etcdClient sends one request after another.
type etcdClient struct {
	client
	lastSeen []mvcc.KeyValue // the result of its last read
	revision int64           // the revision of its last response
}

// etcdKeys are the keys of transactions. The keys of leases are below /lease/.
var etcdKeys = []string{"/a", "/b", "/c", "/d"}

// allEtcdKeys selects the keys of transactions and of leases.
var allEtcdKeys = mvcc.KeyRange{Key: []byte("/"), End: []byte("0")}

// randomProcess returns the process of a random node, or nil if that node is down.
func (c *etcdClient) randomProcess() *process { return c.w.process(pick(c.rng, c.w.nodes...)) }

// useKeys sends transactions and reads.
func (c *etcdClient) useKeys(ctx context.Context) {
	for testkit.Sleep(ctx, c.pause()) {
		p := c.randomProcess()
		if p == nil {
			continue
		}
		switch n := c.rng.IntN(100); {
		case n < 40:
			c.transact(p)
			if n < 15 { // before a follower has learned that the entry is committed
				c.read(p, etcdSerializableRead)
			} else if other := c.randomProcess(); n < 30 && other != nil {
				c.read(other, etcdLinearizableRead)
			}
		case n < 70:
			c.read(p, etcdLinearizableRead)
		case n < 99:
			c.read(p, etcdSerializableRead)
		default:
			c.write(p, &etcdOp{kind: etcdCompact}, &mvcc.Request{Compact: &mvcc.Compact{Revision: max(1, c.revision-c.rng.Int64N(50))}})
		}
	}
}

// call runs f on a process, and records it in the history as o.
func (c *etcdClient) call(p *process, o *etcdOp, f func(context.Context, *etcdResult) error) {
	limit := time.Duration(50+c.rng.IntN(4000)) * time.Millisecond
	if !p.awaitThaw() {
		o.outcome = refused
		return
	}
	c.w.etcd.begin(o, p.node)
	var result etcdResult
	errs := make(chan error, 1)
	c.w.procs.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		errs <- f(ctx, &result)
	})
	select {
	case err := <-errs:
		switch {
		case !p.awaitThaw(), errors.Is(err, store.ErrUncertain):
			c.w.etcd.end(o, unknown, etcdResult{})
		case errors.Is(err, store.ErrNotUpgraded), errors.Is(err, store.ErrDiverged), errors.Is(err, mvcc.ErrTooMuchWork):
			c.w.fail("%s replies: %v", p.node.name, err)
			fallthrough
		case err != nil:
			c.w.etcd.end(o, refused, etcdResult{})
		default:
			c.revision = result.revision
			c.w.etcd.end(o, replied, result)
		}
	case <-p.gone:
		c.w.etcd.end(o, unknown, etcdResult{})
	}
}

func (c *etcdClient) write(p *process, o *etcdOp, req *mvcc.Request) {
	c.call(p, o, func(ctx context.Context, result *etcdResult) error {
		resp, err := p.etcd.Write(ctx, req)
		if err != nil {
			return err
		}
		result.revision = resp.Revision
		if header := p.etcd.Header(); header.Revision < resp.Revision {
			c.w.fail("the header of %s has revision %d after a write at %d", p.node.name, header.Revision, resp.Revision)
		}
		if resp.Txn != nil {
			result.succeeded = resp.Txn.Succeeded
			result.keys = copyKeyValues(resp.Txn.Results[len(resp.Txn.Results)-1].Range.KVs)
		}
		if len(resp.Leases) > 0 {
			result.ttl = time.Duration(resp.Leases[0].TTL) * time.Second
		}
		return nil
	})
}

func copyKeyValues(list []*mvcc.KeyValue) (copies []mvcc.KeyValue) {
	for _, kv := range list {
		copies = append(copies, *kv)
	}
	return copies
}

// transact sends a transaction that is guarded by the revision that the client last saw for a key.
// It puts one key, puts or deletes another, and reads all keys.
func (c *etcdClient) transact(p *process) {
	order := c.rng.Perm(len(etcdKeys))
	o := &etcdOp{kind: etcdTxn, guard: pick(c.rng, etcdKeys...), key: etcdKeys[order[0]], second: etcdKeys[order[1]], value: c.value()}
	o.deletesSecond = c.rng.IntN(3) == 0
	if i := slices.IndexFunc(c.lastSeen, func(kv mvcc.KeyValue) bool { return string(kv.Key) == o.guard }); i >= 0 {
		o.guardRevision = c.lastSeen[i].ModRevision
	}
	second := mvcc.Op{Put: &mvcc.Put{Key: []byte(o.second), Value: []byte(o.value)}}
	if o.deletesSecond {
		second = mvcc.Op{Delete: &mvcc.Delete{KeyRange: mvcc.KeyRange{Key: []byte(o.second)}}}
	}
	readAll := mvcc.Op{Range: &mvcc.Range{KeyRange: allEtcdKeys}}
	c.write(p, o, &mvcc.Request{Op: mvcc.Op{Txn: &mvcc.Txn{
		Compare: []mvcc.Compare{{KeyRange: mvcc.KeyRange{Key: []byte(o.guard)}, Target: mvcc.CompareModRevision, Number: o.guardRevision}},
		Success: []mvcc.Op{{Put: &mvcc.Put{Key: []byte(o.key), Value: []byte(o.value)}}, second, readAll},
		Failure: []mvcc.Op{readAll},
	}}})
	if o.outcome == replied {
		c.lastSeen = o.keys
	}
}

// read reads all keys, and reports whether that succeeded.
func (c *etcdClient) read(p *process, kind etcdOpKind) bool {
	o := &etcdOp{kind: kind}
	c.call(p, o, func(ctx context.Context, result *etcdResult) error {
		getView := p.etcd.Serializable
		if kind == etcdLinearizableRead {
			getView = p.etcd.Linearizable
		}
		view, err := getView(ctx)
		if err != nil {
			return err
		}
		read, err := view.Read(&mvcc.Op{Range: &mvcc.Range{KeyRange: allEtcdKeys}})
		if err != nil {
			return err
		}
		result.revision, result.keys = read.Range.Revision, copyKeyValues(read.Range.KVs)
		return nil
	})
	if o.outcome == replied {
		c.lastSeen = o.keys
	}
	return o.outcome == replied
}

// leaseTTL is the TTL of all leases, in seconds.
const leaseTTL = 2

// holdLeases grants one lease after another, attaches a key to it, and renews it for a while.
func (c *etcdClient) holdLeases(ctx context.Context) {
	send := func(o *etcdOp, req *mvcc.Request) {
		if p := c.randomProcess(); testkit.Sleep(ctx, 4*c.pause()) && p != nil {
			c.write(p, o, req)
		}
	}
	for id := int64(1); ctx.Err() == nil; id++ {
		send(&etcdOp{kind: etcdGrant, lease: id}, &mvcc.Request{Grant: &mvcc.Grant{ID: id, TTL: leaseTTL}})
		put := &etcdOp{kind: etcdLeasedPut, lease: id, key: fmt.Sprint("/lease/", id), value: c.value()}
		send(put, &mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte(put.key), Value: []byte(put.value), Lease: id}}})
		for range c.rng.IntN(12) {
			send(&etcdOp{kind: etcdRenew, lease: id}, &mvcc.Request{Renew: &mvcc.Renew{IDs: []int64{id}}})
		}
	}
}

// watchKeys follows all changes. It moves to another node now and then, and resumes after the last
// revision that it has received.
func (c *etcdClient) watchKeys(ctx context.Context) {
	next := int64(2) // the first revision with changes
	for testkit.Sleep(ctx, c.pause()) {
		if p := c.randomProcess(); p != nil && p.awaitThaw() {
			next = c.watchOn(ctx, p, next, 20*c.pause())
		}
	}
}

// watchOn watches on one process for a time, and returns the revision at which to resume.
func (c *etcdClient) watchOn(ctx context.Context, p *process, next int64, lasts time.Duration) int64 {
	ctx, cancel := context.WithTimeout(ctx, lasts)
	defer cancel()
	if p.etcd.Ready(ctx) != nil {
		return next
	}
	stream := p.watches.NewStream()
	defer stream.Close()
	if err := stream.Add(1, watch.Options{Range: allEtcdKeys, Start: next}); err != nil {
		c.w.fail("%s refuses a watch: %v", p.node.name, err)
		return next
	}
	for {
		batch, err := stream.Next(ctx)
		if err != nil || !p.awaitThaw() {
			return next
		}
		if batch.Compacted != 0 {
			if batch.Compacted <= next {
				c.w.fail("%s ends a watch from revision %d because of a compaction at %d", p.node.name, next, batch.Compacted)
			}
			return max(next, batch.Compacted)
		}
		o := &etcdOp{kind: etcdWatchBatch, from: next}
		result := etcdResult{revision: batch.Revision} // without events, the batch reports progress
		for _, event := range batch.Events {
			result.revision, result.keys = event.KV.ModRevision, append(result.keys, *event.KV)
		}
		c.w.etcd.begin(o, p.node)
		c.w.etcd.end(o, replied, result)
		next = max(next, result.revision+1)
	}
}

// finishEtcd runs after all clients have stopped. The leases must expire although nothing is
// written any more, and every node must then serve the last revision.
func (w *world) finishEtcd() {
	if w.plan.etcdClients == 0 {
		return
	}
	c := &etcdClient{client: client{w: w, rng: randomStream(w.seed, "last etcd client", 0)}}
	limit := leaseTTL*time.Second + w.maxSkew() + time.Second
	var term uint64
	var since time.Time
	for leases := int64(1); leases > 0; time.Sleep(50 * time.Millisecond) {
		p := w.process(w.nodes[0])
		if p == nil || !p.etcd.HasLeader() {
			break // awaitRecovery and the reads below report a lasting outage
		}
		if now := p.etcd.Header().Term; now != term { // a new leader extends the leases
			term, since = now, time.Now()
		}
		if leases = p.etcd.Current().Stats().Leases; leases > 0 && time.Since(since) > limit {
			w.fail("%d leases have not expired %s after their last renewal", leases, limit)
			break
		}
	}
	for _, n := range w.nodes {
		deadline := time.Now().Add(10 * time.Second)
		for p := w.process(n); p == nil || !c.read(p, etcdLinearizableRead); p = w.process(n) {
			if time.Now().After(deadline) {
				w.fail("the etcd keyspace cannot be read on %s in the end", n.name)
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
}
