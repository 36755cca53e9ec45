package supervisor

import (
	"context"
	"fmt"
	"sync"
	"time"

	"pingd/kv/backoff"
)

// Delays before a program that exited is restarted.
const (
	minRestartDelay = time.Second
	maxRestartDelay = 30 * time.Second
	stableRunTime   = 10 * time.Second // a program that ran this long is restarted at once
)

// keeper keeps one instance of a program running.
type keeper struct {
	app     *Application
	program *Program
	number  int             // the instance's number, starting at 1
	replace chan chan error // requests from Reload, each with a channel for the result

	mu       sync.Mutex
	current  *instance
	restarts int
}

// run starts the instance and restarts it whenever it exits, until ctx ends.
func (k *keeper) run(ctx context.Context) {
	delays := backoff.Exponential{Min: minRestartDelay, Max: maxRestartDelay}
	for ctx.Err() == nil {
		inst, err := k.app.start(ctx, k.program, k.number)
		if err != nil {
			pause := delays.Next()
			k.app.cfg.Log.Error("could not start a program", "program", k.program.Name, "err", err, "again in", pause)
			backoff.Sleep(ctx, pause)
			continue
		}
		k.setCurrent(inst)
		go inst.registerWhenReady(ctx)
		inst = k.watch(ctx, inst)
		if ctx.Err() != nil {
			inst.stop()
			return
		}
		inst.terminate() // its descendants may still be running
		ran := time.Since(inst.started)
		var delay time.Duration
		if ran >= stableRunTime {
			delays.Reset()
		} else {
			delay = delays.Next()
		}
		k.app.cfg.Log.Error("a program exited; restarting it", "copy", inst.name, "result", inst.exitReason(), "ran", ran.Round(time.Millisecond), "in", delay)
		k.mu.Lock()
		k.restarts++
		k.mu.Unlock()
		backoff.Sleep(ctx, delay)
	}
}

// watch handles reload requests until the current instance exits or ctx ends. It returns the
// instance that is current at that time.
func (k *keeper) watch(ctx context.Context, inst *instance) *instance {
	for {
		select {
		case <-ctx.Done():
			return inst
		case <-inst.exited:
			return inst
		case done := <-k.replace:
			next, err := k.replaceInstance(ctx, inst)
			if err == nil {
				inst = next
			}
			done <- err
		}
	}
}

// replaceInstance starts a successor for old, and stops old once the successor serves.
func (k *keeper) replaceInstance(ctx context.Context, old *instance) (*instance, error) {
	if old.hasFixedPort() {
		// The two cannot listen on the same port. Proxies hold requests while the last backend
		// restarts.
		old.stop()
	}
	next, err := k.app.start(ctx, k.program, k.number)
	if err != nil {
		return nil, err
	}
	go next.registerWhenReady(ctx)
	timeout := time.NewTimer(k.app.cfg.StartTimeout)
	defer timeout.Stop()
	select {
	case <-next.ready:
		k.setCurrent(next)
		if k.program.Serves {
			// Give the proxies time to notice and check the new backend.
			backoff.Sleep(ctx, k.app.cfg.PropagationDelay)
		}
		old.stop()
		return next, nil
	case <-next.exited:
		err = fmt.Errorf("the new instance of %s exited: %s; the old instance keeps running", k.program.Name, next.exitReason())
	case <-timeout.C:
		err = fmt.Errorf("the new instance of %s did not respond within %s; the old instance keeps running", k.program.Name, k.app.cfg.StartTimeout)
	case <-ctx.Done():
		err = ctx.Err()
	}
	next.stop()
	return nil, err
}

func (k *keeper) setCurrent(i *instance) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.current = i
}

func (k *keeper) status() InstanceStatus {
	k.mu.Lock()
	i, restarts := k.current, k.restarts
	k.mu.Unlock()
	if i == nil {
		return InstanceStatus{Program: k.program.Name, State: stateEnded}
	}
	s := i.status()
	s.Restarts = restarts
	return s
}
