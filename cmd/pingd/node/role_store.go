package node

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node/dataowner"
	"pingd/kv"
	"pingd/sentinel"
)

// storeRole is a store node with its Sentinel endpoint.
type storeRole struct {
	*kv.Node
	sentinel  *sentinel.Server // nil if it is off
	tuneProcs bool             // the store is the only role, so GOMAXPROCS follows its load
}

// newStore builds the store node and, unless it is off, its Sentinel endpoint.
func newStore(p *process, bound *listeners) (*storeRole, error) {
	node, err := kv.New(kv.Config{
		Name:  p.opts.Name,
		Dir:   dataowner.Resolve(p.opts.Data),
		Redis: bound.take("redis-addr"),
		Raft:  bound.take("raft-addr"),
		Etcd:  kv.EtcdConfig{Listener: bound.takeMerged("etcd-addr", p.opts.Listeners()), URL: p.etcdURL(), Settings: p.opts.EtcdSettings(), MaxClients: p.files.etcd},
		Advertised: kv.Addresses{
			Redis: p.listenerAddr("redis-addr"), Raft: p.listenerAddr("raft-addr"),
			Sentinel: p.listenerAddr("sentinel-addr"), Admin: p.listenerAddr("admin-addr"),
		},
		Dial:            StoreDialer(p.certs),
		DialBus:         raftDialer(p.certs),
		Join:            p.opts.JoinAddrs(),
		Expect:          p.opts.Expect,
		Secrets:         p.opts.Secret.Lines(),
		Passwords:       p.passwords(),
		LogStore:        p.opts.LogStore,
		FollowerWrites:  p.opts.FollowerWrites,
		ElectionTimeout: p.opts.ElectionTimeout,
		LeaseReads:      p.opts.StoreLeaseReads,
		StaleBound:      p.opts.StoreStaleBound,
		Reserve:         reserveBytes(p.opts.StoreReserve),
		RemoveDead:      p.opts.StoreRemoveDead,
		CompareInterval: cmp.Or(p.opts.StoreCompareInterval, -1), // the flag's 0 means never
		MaxClients:      p.files.redis,
		MaxClientsLimit: p.files.maxRedis,
		Memory:          p.memory.soft,
		HardMemory:      p.memory.hard,
		MaxMemory:       p.opts.MemoryLimit(),
		KeepPrefix:      p.opts.Prefix,
		Logger:          p.log, LogLevel: p.logLevel, Metrics: p.metrics,
	})
	if err != nil {
		return nil, err
	}
	r := &storeRole{Node: node, tuneProcs: slices.Equal(p.opts.StartedRoles(), []string{config.Store})}
	if ln := bound.take("sentinel-addr"); ln != nil {
		r.sentinel, err = p.newSentinelServer(ln, nodeView{node.Replica()}, p.files.sentinel)
		if err != nil {
			return nil, errors.Join(err, node.Close())
		}
	}
	return r, nil
}

// etcdURL returns the URL at which other machines reach etcd's API on this node, or "" if it is off.
func (p *process) etcdURL() string {
	addr := p.listenerAddr("etcd-addr")
	switch {
	case addr == "":
		return ""
	case p.certs != nil:
		return "https://" + addr
	}
	return "http://" + addr
}

// reserveBytes converts --store-reserve from MiB to bytes. The flag's 0 means no reserve, which is
// -1 in the store's configuration.
func reserveBytes(mib int) int64 {
	if mib == 0 {
		return -1
	}
	return int64(mib) << 20
}

// Run serves the store and its Sentinel endpoint until ctx ends. If either fails, both stop.
func (s storeRole) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.Node.Run(ctx) })
	if s.sentinel != nil {
		g.Go(func() error { return s.sentinel.Run(ctx) })
	}
	if s.tuneProcs {
		g.Go(func() error { tuneGOMAXPROCS(ctx, s.Replica().Syncs); return nil })
	}
	return g.Wait()
}

func (s storeRole) Close() error {
	if s.sentinel == nil {
		return s.Node.Close()
	}
	return errors.Join(s.sentinel.Close(), s.Node.Close())
}

func (s storeRole) Addrs() map[string]string {
	addrs := map[string]string{}
	for name, a := range s.Node.Addrs() {
		addrs[name] = a
	}
	if s.sentinel != nil {
		for name, a := range s.sentinel.Addrs() {
			addrs[name] = a
		}
	}
	return addrs
}
