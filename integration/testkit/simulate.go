package testkit

import (
	"context"
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit/simnet"
)

// socketBuffer is how many unread bytes a simulated connection holds in each direction, about as
// many as a loopback socket does at first.
const socketBuffer = 256 << 10

// stuckAfter is the real time after which a simulated test counts as stuck.
const stuckAfter = 2 * time.Minute

// hosts maps each test that runs in Simulate to its *simnet.Host.
var hosts sync.Map

// Simulate runs test in fake time (testing/synctest), with a simulated network of its own that Listen,
// Dial and Network use. The test and its cleanup functions must end every goroutine that they start.
// It cannot call t.Run or t.Parallel: call Simulate inside each subtest.
//
// Fake time advances only when all goroutines wait for channels, timers or simulated connections. It
// stands still while a goroutine waits for a mutex or a real socket, and while one is busy. If
// that lasts, the process prints all stacks and exits.
func Simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	defer Watchdog(t.Name())()
	synctest.Test(t, func(t *testing.T) {
		hosts.Store(t, simnet.New(simnet.Config{Buffer: socketBuffer}).Host("127.0.0.1"))
		t.Cleanup(func() { hosts.Delete(t) })
		test(t)
	})
}

// InBothTiers is Simulate without the build tag e2e. With the tag, it runs test in real time on
// loopback sockets. It is for code that takes another path with a real socket, such as an event loop.
func InBothTiers(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if E2E {
		test(t)
		return
	}
	Simulate(t, test)
}

// Watchdog prints all stacks and exits if the function that it returns is not called within
// stuckAfter. Call it outside of a synctest bubble.
func Watchdog(name string) (stop func()) {
	timer := time.AfterFunc(stuckAfter, func() {
		stacks := make([]byte, 8<<20)
		fmt.Fprintf(os.Stderr, "%s is stuck: fake time does not advance while a goroutine is busy, or waits for a mutex or a real socket\n%s\n",
			name, stacks[:runtime.Stack(stacks, true)])
		os.Exit(3)
	})
	return func() { timer.Stop() }
}

// Simulated reports whether the test runs in Simulate.
func Simulated(t TB) bool {
	_, ok := hosts.Load(t)
	return ok
}

// simulatedHost returns the host 127.0.0.1 of a test in Simulate, and nil for an end-to-end test.
func simulatedHost(t TB) *simnet.Host {
	t.Helper()
	if host, ok := hosts.Load(t); ok {
		return host.(*simnet.Host)
	}
	if !isBenchmark(t) {
		RequireE2E(t, "a real socket")
	}
	return nil
}

// isBenchmark reports whether t is a benchmark, which uses real time and sockets without a build tag.
func isBenchmark(t TB) bool {
	_, ok := t.(*testing.B)
	return ok
}

// Network returns the network of a test in Simulate, to add machines and faults to it.
func Network(t TB) *simnet.Network {
	t.Helper()
	if !Simulated(t) {
		t.Fatalf("only a test in testkit.Simulate has a simulated network")
	}
	return simulatedHost(t).Network()
}

// Listen listens on a free port of 127.0.0.1 until the test ends: on the simulated network in
// Simulate, else on a real socket.
func Listen(t TB) net.Listener {
	t.Helper()
	return ListenOn(t, "127.0.0.1:0")
}

// ListenOn is Listen for a given address.
func ListenOn(t TB, addr string) net.Listener {
	t.Helper()
	listen := func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
	if host := simulatedHost(t); host != nil {
		listen = host.Listen
	}
	ln, err := listen(addr)
	if err != nil {
		t.Fatalf("%v", err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	return ln
}

// DialFunc connects to a TCP address.
type DialFunc func(ctx context.Context, addr string) (net.Conn, error)

// DialContext has the signature of net.Dialer.DialContext.
func (dial DialFunc) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return dial(ctx, addr)
}

// Dialer returns the function that connects to listeners from Listen.
func Dialer(t TB) DialFunc {
	t.Helper()
	if host := simulatedHost(t); host != nil {
		return host.Dial
	}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
}

// Dial connects to a listener from Listen, and closes the connection when the test ends.
func Dial(t TB, addr string) net.Conn {
	t.Helper()
	conn, err := Dialer(t)(context.Background(), addr)
	if err != nil {
		t.Fatalf("%v", err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// CloseWrite half-closes a real or simulated connection.
func CloseWrite(conn net.Conn) error {
	return conn.(interface{ CloseWrite() error }).CloseWrite()
}

// Reset closes a real or simulated TCP connection with a reset.
func Reset(conn net.Conn) {
	if simulated, ok := conn.(*simnet.Conn); ok {
		simulated.Reset()
		return
	}
	_ = conn.(*net.TCPConn).SetLinger(0)
	_ = conn.Close()
}
