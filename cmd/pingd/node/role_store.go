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
	sentinel *sentinel.Server // nil when it is off
	adapts   bool             // the number of Go's processors follows the load
}

// newStore returns the store node, with its Sentinel endpoint unless that is off.
func newStore(p *process, bound *listeners) (*storeRole, error) {
	node, err := kv.New(kv.Config{
		Name:  p.o.Name,
		Dir:   dataowner.Resolve(p.o.Data),
		Redis: bound.take("redis-addr"),
		Raft:  bound.take("raft-addr"),
		Advertised: kv.Addresses{
			Redis: p.addr("redis-addr"), Raft: p.addr("raft-addr"),
			Sentinel: p.addr("sentinel-addr"), Admin: p.addr("admin-addr"),
		},
		Dial:            StoreDialer(p.certs),
		DialBus:         raftDialer(p.certs),
		Join:            p.o.JoinAddrs(),
		Expect:          p.o.Expect,
		Secrets:         p.o.Secret.Lines(),
		Passwords:       p.passwords(),
		LogStore:        p.o.LogStore,
		FollowerWrites:  p.o.FollowerWrites,
		ElectionTimeout: p.o.ElectionTimeout,
		LeaseReads:      p.o.StoreLeaseReads,
		StaleBound:      p.o.StoreStaleBound,
		Reserve:         reserveBytes(p.o.StoreReserve),
		RemoveDead:      p.o.StoreRemoveDead,
		CompareInterval: cmp.Or(p.o.StoreCompareInterval, -1), // its 0 means never
		MaxClients:      p.files.redis,
		MostClients:     p.files.mostRedis,
		Memory:          p.memory.soft,
		HardMemory:      p.memory.hard,
		MaxMemory:       p.o.MemoryLimit(),
		KeepPrefix:      p.o.Prefix,
		Logger:          p.log, LogLevel: p.logLevel, Metrics: p.metrics,
	})
	if err != nil {
		return nil, err
	}
	r := &storeRole{Node: node, adapts: slices.Equal(p.o.Started(), []string{config.Store})}
	if ln := bound.take("sentinel-addr"); ln != nil {
		if r.sentinel, err = p.sentinelOn(ln, nodeView{node.Replica()}, p.files.sentinel); err != nil {
			return nil, errors.Join(err, node.Close())
		}
	}
	return r, nil
}

// reserveBytes converts --store-reserve from MiB. Its 0 means none, which is -1 for the store.
func reserveBytes(mib int) int64 {
	if mib == 0 {
		return -1
	}
	return int64(mib) << 20
}

// Run serves both until ctx ends; if one fails, both end.
func (s storeRole) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return s.Node.Run(ctx) })
	if s.sentinel != nil {
		g.Go(func() error { return s.sentinel.Run(ctx) })
	}
	if s.adapts {
		g.Go(func() error { adaptProcessors(ctx, s.Replica().Syncs); return nil })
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
