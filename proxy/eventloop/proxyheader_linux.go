//go:build amd64 || arm64

package eventloop

import (
	"net/netip"

	"pingd/proxy/proxyproto"
)

// proxyHeader is the state of a connection that begins with a PROXY protocol header.
type proxyHeader struct {
	proxyproto.Header
	buf  []byte // the incomplete header
	done bool   // the header has been read
}

// setAddr stores the client's address as text, and records whether the client is a trusted proxy.
func (c *client) setAddr(from netip.Addr) {
	c.ipLen = uint8(len(from.AppendTo(c.ip[:0])))
	c.trusted = c.loop.engine.cfg.Exchange.Trusts(from)
}

// readProxyHeader adds p to the PROXY protocol header and returns the bytes after the header. ok is
// false until the header is complete. If the header is invalid, it closes the connection.
func (c *client) readProxyHeader(p []byte) (rest []byte, ok bool) {
	state := c.proxyHeader
	state.buf = append(state.buf, p...)
	h, n, err := proxyproto.Parse(state.buf)
	switch {
	case err != nil:
		c.close(withoutReset)
		return nil, false
	case n == 0: // the header is incomplete
		return nil, false
	}
	state.Header, state.done = h, true
	if h.Source.IsValid() {
		c.setAddr(h.Source.Addr().WithZone(""))
	}
	rest, state.buf = state.buf[n:], nil
	return rest, true
}
