package client

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// These tests cover Config.Dial, which the client uses for TLS. startFake starts a node whose
// replies a function defines, and replying(x) gives x to every command but PINGD.

// dialRecorder records the calls of Config.Dial.
type dialRecorder struct {
	next testkit.DialFunc

	mu   sync.Mutex
	seen []string
}

func (d *dialRecorder) dial(ctx context.Context, addr, name string) (net.Conn, error) {
	d.mu.Lock()
	d.seen = append(d.seen, name+"="+addr)
	d.mu.Unlock()
	return d.next(ctx, addr)
}

func (d *dialRecorder) saw(dial string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(d.seen, dial)
}

// lookupStore returns a resolver that knows only the name store.test.
func lookupStore(ips ...string) func(context.Context, string) ([]string, error) {
	return func(_ context.Context, host string) ([]string, error) {
		if host != "store.test" {
			return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
		}
		return ips, nil
	}
}

// A certificate is verified for the configured host name, not for the address that it
// resolves to.
func TestDialGetsTheHostName(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		d := dialRecorder{next: testkit.Dialer(t)}
		member := startFake(t, replying("+OK\r\n"))
		seed := startFake(t, func(args []string) string {
			if args[0] == "PINGD" {
				list := `[{"name":"m","redis":"` + member.addr + `","voter":true,"leader":true,"alive":true}]`
				return bulk(list)
			}
			return "+OK\r\n"
		})
		_, port, err := net.SplitHostPort(seed.addr)
		if err != nil {
			t.Fatal(err)
		}
		c := connectWith(t, Config{Addrs: []string{"store.test:" + port}, Dial: d.dial, LookupHost: lookupStore("127.0.0.1")})
		mustDo(t, c, "SET", "k", "v")
		if !d.saw("store.test=" + seed.addr) {
			t.Errorf("dialled %q", d.seen)
		}
		testkit.Eventually(t, "the client to use the member", func() bool {
			mustDo(t, c, "SET", "k", "v")
			return member.count("SET") > 0
		})
		if !d.saw("127.0.0.1=" + member.addr) {
			t.Errorf("dialled %q", d.seen)
		}
	})
}

// With TLS 1.3 a node rejects the client's certificate after the handshake. It was not
// sent the command, so a write may go to another node.
func TestWriteMovesOnAfterRejectedCertificate(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		d := dialRecorder{next: testkit.Dialer(t)}
		refuses, healthy := startFake(t, replying(replyClose)), startFake(t, replying("+OK\r\n"))
		c := connectWith(t, Config{Addrs: []string{refuses.addr, healthy.addr}, Dial: d.dial})
		mustDo(t, c, "INCRBY", "k", 1)
		if refuses.count("INCRBY") != 0 || refuses.count("PING") == 0 {
			t.Error("the refusing node should have received PING only")
		}
		alone := connectWith(t, Config{Addrs: []string{refuses.addr}, Dial: d.dial})
		if _, err := alone.Do(timeoutContext(t, 100*time.Millisecond), "INCRBY", "k", 1); !errors.Is(err, ErrUnavailable) {
			t.Errorf("got %v", err)
		}
	})
}

// The timeout of the last attempt does not hide why the earlier attempts failed.
func TestErrorNamesTheReasonBeforeTheDeadline(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var tries atomic.Int64
		c := connectWith(t, Config{Addrs: []string{"127.0.0.1:1"}, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if tries.Add(1) < 3 {
				return nil, errors.New("unknown authority")
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		_, err := c.Do(timeoutContext(t, 500*time.Millisecond), "GET", "k")
		if !errors.Is(err, ErrUnavailable) || !strings.Contains(err.Error(), "unknown authority") {
			t.Errorf("got %v", err)
		}
	})
}

// A handshake that is too slow gets more time in later attempts.
func TestDialTimeoutGrows(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		f := startFake(t, replying("+OK\r\n"))
		dial := testkit.Dialer(t)
		const long = 400 * time.Millisecond
		c := connectWith(t, Config{Addrs: []string{f.addr}, TryTimeout: 100 * time.Millisecond, Dial: func(ctx context.Context, addr, _ string) (net.Conn, error) {
			select {
			case <-time.After(long):
				return dial(ctx, addr)
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}})
		if _, err := c.Do(timeoutContext(t, 60*time.Second), "GET", "k"); err != nil {
			t.Error(err)
		}
	})
}
