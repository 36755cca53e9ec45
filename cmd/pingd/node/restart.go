package node

import (
	"context"
	"time"

	"pingd/proxy"
)

// settleTimeout is how long a proxy that takes over after a restart may wait for its list of
// backends and their health checks before it serves (proxy.Config.Settle).
const settleTimeout = 10 * time.Second

// runHotRestart plays both parts of a hot restart. As the new process, it stops the previous
// process once this process's proxy serves. It then waits as the old process, and calls stop when a
// successor has taken over.
func (p *process) runHotRestart(ctx context.Context, started []role, stop func()) error {
	for _, r := range started {
		if r, ok := r.(*proxy.Proxy); ok {
			select {
			case <-r.Began():
			case <-ctx.Done():
			}
		}
	}
	// awaitSuccessor first stops the previous process. It then offers the listeners at the path in
	// --proxy-handover, and returns true once a successor serves.
	if ctx.Err() == nil && p.listeners.awaitSuccessor(ctx, p.opts.ProxyHandover, p.log) {
		p.log.Info("another process has taken over; stopping")
		close(p.takenOver)
		stop()
	}
	<-ctx.Done()
	return nil
}

// runAdmin serves the admin listener until ctx ends, or until another process serves on the
// same socket.
func (p *process) runAdmin(ctx context.Context) error {
	serving, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		select {
		case <-p.takenOver:
			stop()
		case <-serving.Done():
		}
	}()
	err := p.admin.Run(serving)
	// After a takeover, keep running until the rest of the process has stopped.
	if err == nil {
		<-ctx.Done()
	}
	return err
}
