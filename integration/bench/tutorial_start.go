//go:build e2e

package main

import (
	"context"
	"slices"

	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// start starts the selected stacks: pingd, and the "tutorial" stack of HAProxy, gunicorn, Redis,
// Sentinel and etcd. In the tutorial, confd polls etcd and reconfigures HAProxy; here a goroutine
// does that. The returned function stop, which is never nil, stops the goroutine.
func (c *tutorialCommand) start(ctx context.Context, env *session, lab *procs.Lab) (stacks []*stack, stop func() error, err error) {
	stop = func() error { return nil }
	if _, err := env.Binary(ctx, lab); err != nil {
		return nil, stop, err
	}
	starting, cancel := context.WithTimeout(ctx, 2*startTimeout)
	defer cancel()
	wanted := func(name string) bool { return len(c.Only) == 0 || slices.Contains(c.Only, name) }
	if wanted("tutorial") {
		t, err := thirdparty.StartTutorial(starting, lab, thirdparty.TutorialConfig{Apps: 3, DownAfter: c.DownAfter, Poll: c.Poll, Tuned: c.Tuned})
		if err != nil {
			return nil, stop, err
		}
		watching, stopWatching := context.WithCancel(ctx)
		done := make(chan error, 1)
		s := tutorialStack(t)
		go func() { done <- t.Confd(watching) }()
		stop = func() error { stopWatching(); return <-done }
		stacks = append(stacks, s)
	}
	if wanted("pingd") {
		cluster, err := env.StartCluster(starting, lab, procs.ClusterConfig{Stores: 3, Counters: 3, Proxies: 1})
		if err != nil {
			return nil, stop, err
		}
		stacks = append(stacks, pingdStack(cluster))
	}
	return stacks, stop, nil
}
