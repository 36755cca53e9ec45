package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"slices"
	"sync/atomic"

	"pingd/kv/replica"
)

// restartingStore is the store role. A store node whose data has diverged, that is, differs from
// the data of the other nodes, stops in order to rebuild that data. restartingStore then starts a
// new node in the same process, so that no service manager is needed and the other roles keep
// running.
type restartingStore struct {
	p       *process
	current atomic.Pointer[storeRole]
}

func newRestartingStore(p *process) (role, error) {
	s := &restartingStore{p: p}
	if err := s.open(p.listeners); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *restartingStore) open(bound *listeners) error {
	node, err := newStore(s.p, bound)
	if err == nil {
		s.current.Store(node)
	}
	return err
}

// Run serves until ctx ends.
func (s *restartingStore) Run(ctx context.Context) error {
	for {
		err := s.current.Load().Run(ctx)
		if !errors.Is(err, replica.ErrRebuild) {
			return err
		}
		if ctx.Err() != nil {
			return nil // the next process rebuilds the data
		}
		s.current.Load().Replica().Engine().Discard()
		if err := s.reopen(ctx); err != nil {
			return fmt.Errorf("start again to rebuild diverged data: %w", err)
		}
		debug.FreeOSMemory() // the machine may not have room for the data twice
	}
}

// reopen creates the next node on the addresses of the previous node, which has closed its
// listeners.
func (s *restartingStore) reopen(ctx context.Context) error {
	bound := &listeners{untaken: map[string]net.Listener{}}
	defer bound.close()
	all := s.p.opts.Listeners()
	for _, l := range all {
		if !slices.Contains([]string{"redis-addr", "raft-addr", "sentinel-addr", "etcd-addr"}, l.Flag) {
			continue
		}
		// Port 0 asked for any free port. Bind the port that was chosen then, because it has been
		// advertised.
		if host, port, err := net.SplitHostPort(l.Addr); err == nil && port == "0" {
			_, port, _ = net.SplitHostPort(s.p.listeners.addrs[l.Key()])
			l.Addr = net.JoinHostPort(host, port)
		}
		ln, err := bindListener(context.WithoutCancel(ctx), l, all)
		if err != nil {
			return listenError(l, err)
		}
		bound.untaken[l.Key()] = withTLS(ln, l.Flag, s.p.opts, s.p.certs)
	}
	return s.open(bound)
}

func (s *restartingStore) Close() error             { return s.current.Load().Close() }
func (s *restartingStore) Status() any              { return s.current.Load().Status() }
func (s *restartingStore) Ready() error             { return s.current.Load().Ready() }
func (s *restartingStore) Addrs() map[string]string { return s.current.Load().Addrs() }
