package node

import (
	"context"
	"time"

	"pingd/proxy"
)

// settleTimeout is how long a proxy that takes over may wait for its list of servers and
// their health checks.
const settleTimeout = 10 * time.Second

// handOver stops the previous process once the proxy of this one serves, and calls leave
// when another process has taken over from this one.
func (p *process) handOver(ctx context.Context, started []role, leave func()) error {
	for _, r := range started {
		if r, ok := r.(*proxy.Proxy); ok {
			select {
			case <-r.Began():
			case <-ctx.Done():
			}
		}
	}
	if ctx.Err() == nil && p.listeners.awaitSuccessor(ctx, p.o.ProxyHandover, p.log) {
		p.log.Info("another process has taken over, this one stops")
		close(p.succeeded)
		leave()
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
		case <-p.succeeded:
			stop()
		case <-serving.Done():
		}
	}()
	err := p.admin.Run(serving)
	if err == nil {
		<-ctx.Done()
	}
	return err
}
