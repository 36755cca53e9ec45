package client

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pingd/integration/testkit"
)

// handshakeTime is how long the pool of newSlowPool takes to open a connection.
const handshakeTime = 3 * time.Millisecond

// newSlowPool returns a pool of connections to a fake node, and the number of connections that it has opened.
func newSlowPool(t *testing.T) (*pool, *atomic.Int64) {
	t.Helper()
	node := startFake(t, replying("+ok\r\n"))
	var handshakes atomic.Int64
	dial := func(ctx context.Context, addr, _ string) (net.Conn, error) {
		handshakes.Add(1)
		time.Sleep(handshakeTime)
		return testkit.Dialer(t)(ctx, addr)
	}
	p := &pool{client: connectWith(t, Config{Addrs: []string{node.addr}, Dial: dial}), addr: node.addr}
	t.Cleanup(p.close)
	return p, &handshakes
}

// mustTake takes a connection, and gives it back at the end of the test.
func mustTake(t *testing.T, p *pool) {
	t.Helper()
	cn, err := p.take(t.Context(), unlimited)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.giveBack(cn) })
}

// If callers that are waiting at their limit could take a connection that another caller has opened,
// that caller would open one connection for each of them.
func TestNewConnectionGoesToTheCallerThatOpenedIt(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		p, handshakes := newSlowPool(t)
		for range racingLimit {
			mustTake(t, p)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var racers sync.WaitGroup
		for range 50 {
			racers.Go(func() {
				if cn, err := p.take(ctx, racingLimit); err == nil {
					<-ctx.Done()
					p.giveBack(cn)
				}
			})
		}
		synctest.Wait()
		const callers = 10
		for range callers {
			mustTake(t, p)
		}
		if got, want := handshakes.Load(), int64(racingLimit+callers); got != want {
			t.Errorf("%d handshakes, want %d", got, want)
		}
		cancel()
		racers.Wait()
	})
}

func TestConnectionOfACallerThatLeftIsReused(t *testing.T) {
	// At handshakeTime, the caller leaves at the moment that its connection opens.
	for _, patience := range []time.Duration{handshakeTime / 2, handshakeTime} {
		testkit.Simulate(t, func(t *testing.T) {
			p, handshakes := newSlowPool(t)
			if cn, err := p.take(timeoutContext(t, patience), unlimited); err == nil {
				p.giveBack(cn)
			}
			mustTake(t, p)
			if got := handshakes.Load(); got != 1 {
				t.Errorf("the first caller waited %v: %d handshakes, want 1", patience, got)
			}
		})
	}
}
