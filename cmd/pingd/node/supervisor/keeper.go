package supervisor

import (
	"context"
	"fmt"
	"sync"
	"time"

	"pingd/kv/backoff"
)

// Pauses before a program that ended is started again.
const (
	firstPause = time.Second
	longPause  = 30 * time.Second
	goodRun    = 10 * time.Second // after which it starts again at once
)

// keeper keeps one copy of a program running.
type keeper struct {
	app     *Application
	program *Program
	number  int             // of the copy, from 1
	replace chan chan error // requests of Reload

	mu       sync.Mutex
	current  *instance
	restarts int
}

func (k *keeper) run(ctx context.Context) {
	delays := backoff.Exponential{Min: firstPause, Max: longPause}
	for ctx.Err() == nil {
		i, err := k.app.start(ctx, k.program, k.number)
		if err != nil {
			pause := delays.Next()
			k.app.cfg.Log.Error("could not start a program", "program", k.program.Name, "err", err, "again in", pause)
			backoff.Sleep(ctx, pause)
			continue
		}
		k.set(i)
		go i.serve(ctx)
		i = k.watch(ctx, i)
		if ctx.Err() != nil {
			i.stop()
			return
		}
		i.end()
		ran := time.Since(i.started)
		var again time.Duration
		if ran >= goodRun {
			delays.Reset()
		} else {
			again = delays.Next()
		}
		k.app.cfg.Log.Error("a program ended; starting it again", "copy", i.name, "result", i.result(), "ran", ran.Round(time.Millisecond), "in", again)
		k.mu.Lock()
		k.restarts++
		k.mu.Unlock()
		backoff.Sleep(ctx, again)
	}
}

// watch returns the last instance once it has ended by itself, or ctx has. Meanwhile it
// replaces it when asked to.
func (k *keeper) watch(ctx context.Context, i *instance) *instance {
	for {
		select {
		case <-ctx.Done():
			return i
		case <-i.ended:
			return i
		case done := <-k.replace:
			next, err := k.successor(ctx, i)
			if err == nil {
				i = next
			}
			done <- err
		}
	}
}

// successor starts a copy in place of i, and stops i once it serves.
func (k *keeper) successor(ctx context.Context, i *instance) (*instance, error) {
	if i.fixedPort() {
		// Both cannot listen on one port. Proxies hold requests while the last server restarts.
		i.stop()
	}
	next, err := k.app.start(ctx, k.program, k.number)
	if err != nil {
		return nil, err
	}
	go next.serve(ctx)
	late := time.NewTimer(k.app.cfg.StartTime)
	defer late.Stop()
	select {
	case <-next.serving:
		k.set(next)
		if k.program.Serves {
			backoff.Sleep(ctx, k.app.cfg.Notice)
		}
		i.stop()
		return next, nil
	case <-next.ended:
		err = fmt.Errorf("the new copy of %s ended: %s; the old one goes on", k.program.Name, next.result())
	case <-late.C:
		err = fmt.Errorf("the new copy of %s did not answer within %s; the old one goes on", k.program.Name, k.app.cfg.StartTime)
	case <-ctx.Done():
		err = ctx.Err()
	}
	next.stop()
	return nil, err
}

func (k *keeper) set(i *instance) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.current = i
}

func (k *keeper) status() CopyStatus {
	k.mu.Lock()
	i, restarts := k.current, k.restarts
	k.mu.Unlock()
	if i == nil {
		return CopyStatus{Program: k.program.Name, State: ended}
	}
	s := i.status()
	s.Restarts = restarts
	return s
}
