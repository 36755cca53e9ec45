package conformance

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simnet"
)

// The tests use the interface socket, a net.Conn with CloseWrite and SetLinger, whether the network is
// real or simulated. This file provides listeners and dialers whose connections implement it.

// simulatedSocket adds SetLinger to a simulated connection, so that the proxy and the tests reset it in
// the same way as a TCP connection.
type simulatedSocket struct {
	*simnet.Conn
	resets atomic.Bool // Close sends a reset
}

func (s *simulatedSocket) SetLinger(seconds int) error {
	s.resets.Store(seconds == 0)
	return nil
}

func (s *simulatedSocket) Close() error {
	if s.resets.Load() {
		s.Reset()
	}
	return s.Conn.Close()
}

// asSocket returns a real or simulated connection as one that implements socket.
func asSocket(c net.Conn, err error) (net.Conn, error) {
	if simulated, ok := c.(*simnet.Conn); ok {
		return &simulatedSocket{Conn: simulated}, err
	}
	return c, err
}

// simulatedListener accepts connections of type *simulatedSocket.
type simulatedListener struct{ net.Listener }

func (l simulatedListener) Accept() (net.Conn, error) { return asSocket(l.Listener.Accept()) }

// listenOn is testkit.ListenOn for connections that implement socket.
func listenOn(t testing.TB, addr string) net.Listener {
	t.Helper()
	ln := testkit.ListenOn(t, addr)
	if testkit.Simulated(t) {
		return simulatedListener{ln}
	}
	return ln
}

// listen listens on a free port.
func listen(t testing.TB) net.Listener {
	t.Helper()
	return listenOn(t, "127.0.0.1:0")
}

// listenReserved is listen for a listener that is closed during the test. No other test gets its port.
func listenReserved(t testing.TB) net.Listener {
	t.Helper()
	return listenOn(t, testkit.Addr(t))
}

// dialer is testkit.Dialer for connections that implement socket.
func dialer(t testing.TB) testkit.DialFunc {
	dial := testkit.Dialer(t)
	return func(ctx context.Context, addr string) (net.Conn, error) { return asSocket(dial(ctx, addr)) }
}
