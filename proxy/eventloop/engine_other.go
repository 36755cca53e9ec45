//go:build !linux || !(amd64 || arm64)

package eventloop

import (
	"context"
	"crypto/tls"
	"net/netip"

	"pingd/proxy/exchange"
	"pingd/proxy/rawconn"
)

// Supported reports whether this system has event loops.
const Supported = false

// Engine is a placeholder on systems without event loops.
type Engine struct{}

// New panics. The caller must check Supported first.
func New(Config, ...Port) (*Engine, error) { panic("loops are not supported") }

// Serve does nothing.
func (*Engine) Serve(context.Context) error { return nil }

// Admit accepts no client.
func (*Engine) Admit(*tls.Conn, *rawconn.Carrier, netip.Addr, *exchange.Listener, exchange.StreamSlots) bool {
	return false
}

// Close does nothing.
func (*Engine) Close() {}
