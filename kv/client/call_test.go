package client

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// These tests cover calls to slow and silent nodes. A fakeNode (startFake) is a server whose
// replies a function defines; replying(x) gives x to every command but PINGD. Instead of a reply,
// replyHang stays silent, replyClose closes the connection, and replyLate replies "late" once the
// channel release is closed.

// startSlowFake starts a node that holds back its replies to GET and INCR until release is closed.
func startSlowFake(t *testing.T) *fakeNode {
	return startFake(t, func(args []string) string {
		if args[0] == "GET" || args[0] == "INCR" {
			return replyLate
		}
		return ""
	})
}

// A slow store is not cut off: the reply to the first attempt counts, whenever it arrives.
func TestSlowNodeIsNotCutOff(t *testing.T) {
	for _, command := range []string{"GET", "INCR"} {
		t.Run(command, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				const slow = 8 * time.Second
				f := startSlowFake(t)
				time.AfterFunc(slow, func() { close(f.release) })
				c := connect(t, f.addr, testkit.Addr(t)) // nothing listens at the second address
				began := time.Now()
				if got := mustDo(t, c, command, "k"); got != "late" || time.Since(began) != slow {
					t.Errorf("%v after %v", got, time.Since(began))
				}
				if n := f.count("INCR"); n > 1 {
					t.Errorf("INCR was sent %d times", n)
				}
			})
		})
	}
}

// A write fails promptly when its node goes silent, and is not sent to another node.
func TestWriteInFlightAtSilentNode(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		first, second := startSlowFake(t), startFake(t, replying(":1\r\n"))
		defer close(first.release)
		time.AfterFunc(time.Millisecond, func() { first.setHandler(replying(replyHang)) })
		c := connect(t, first.addr, second.addr)
		began := time.Now()
		_, err := c.Do(testkit.Context(t), "INCR", "k")
		if took := time.Since(began); !errors.Is(err, ErrUncertain) || took > 1500*time.Millisecond {
			t.Errorf("%v after %v", err, took)
		}
		if second.count("INCR") > 0 {
			t.Error("the second node got the command too")
		}
	})
}

// Once the client knows that the store is slow, it no longer sends commands twice.
func TestSlowStoreGetsCommandsOnce(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		first, second := startFake(t, replying("+ok\r\n")), startFake(t, replying("+ok\r\n"))
		testkit.Network(t).SetLatency(75*time.Millisecond, 0)
		c := connect(t, first.addr, second.addr)
		for range 5 {
			mustDo(t, c, "GET", "k")
		}
		before := first.count("GET") + second.count("GET")
		for range 10 {
			mustDo(t, c, "GET", "k")
		}
		if n := first.count("GET") + second.count("GET") - before; n != 10 {
			t.Errorf("10 commands were sent %d times", n)
		}
	})
}

// While no node replies, as during an election, many callers must not cause a storm of TLS handshakes.
func TestRacingOpensFewConnections(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		const callers = 20
		nodes := []*fakeNode{startFake(t, nil), startFake(t, nil), startFake(t, nil)}
		var handshakes, running, mostRunning atomic.Int64
		dial := func(ctx context.Context, addr, _ string) (net.Conn, error) {
			handshakes.Add(1)
			mostRunning.Store(max(mostRunning.Load(), running.Add(1)))
			defer running.Add(-1)
			time.Sleep(3 * time.Millisecond)
			return testkit.Dialer(t)(ctx, addr)
		}
		c := connectWith(t, Config{Addrs: []string{nodes[0].addr, nodes[1].addr, nodes[2].addr}, Dial: dial})
		for _, f := range nodes {
			f.setHandler(func(args []string) string {
				if args[0] == "GET" {
					return replyLate
				}
				return "+PONG\r\n"
			})
			time.AfterFunc(2*time.Second, func() { close(f.release) })
		}
		var wg sync.WaitGroup
		for range callers {
			wg.Go(func() {
				if _, err := c.Do(testkit.Context(t), "GET", "k"); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if n, most := handshakes.Load(), mostRunning.Load(); n > 2*callers || most > int64(len(nodes)) {
			t.Errorf("%d handshakes, %d at the same time", n, most)
		}
	})
}
