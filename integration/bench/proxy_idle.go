//go:build e2e

package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// measureIdleClients opens connections, sends one request on each, keeps them open, and divides the
// growth of the proxy's memory by their number.
func (m *proxyComparison) measureIdleClients(ctx context.Context, p *thirdparty.Proxy) (*proxyRound, error) {
	before, err := p.Usage()
	if err != nil {
		return nil, err
	}
	conns := make([]net.Conn, 0, m.shape.clients)
	defer func() {
		for _, c := range conns {
			_ = c.Close()
		}
	}()
	buf := make([]byte, 4096)
	var d net.Dialer
	for range m.shape.clients {
		c, err := d.DialContext(ctx, "tcp", p.Addr)
		if err != nil {
			return nil, fmt.Errorf("after %d connections: %w\nhint: ulimit -n", len(conns), err)
		}
		conns = append(conns, c)
		_ = c.SetDeadline(time.Now().Add(startTimeout))
		if _, err := c.Write([]byte("GET / HTTP/1.1\r\nHost: bench\r\n\r\n")); err != nil {
			return nil, fmt.Errorf("connection %d: %w", len(conns), err)
		}
		if _, err := c.Read(buf); err != nil {
			return nil, fmt.Errorf("connection %d: %w", len(conns), err)
		}
	}
	after, err := p.Usage()
	if err != nil {
		return nil, err
	}
	// Check that the proxy still serves new clients.
	if err := procs.RespondsOK("http://" + p.Addr + "/")(ctx); err != nil {
		return nil, fmt.Errorf("with %d idle clients: %w", len(conns), err)
	}
	return &proxyRound{
		rss: float64(after.RSS) / (1 << 20), perIdleClient: float64(after.RSS-before.RSS) / 1024 / float64(len(conns)),
	}, nil
}
