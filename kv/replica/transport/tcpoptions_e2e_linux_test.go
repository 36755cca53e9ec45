//go:build e2e

package transport

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"pingd/integration/testkit"
	"pingd/kv/socket"
)

// userTimeout returns the TCP user timeout of c in milliseconds.
func userTimeout(t *testing.T, c net.Conn) (ms int) {
	t.Helper()
	raw, err := socket.BelowTLS(c).(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var failed error
	if err := raw.Control(func(fd uintptr) {
		ms, failed = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
	}); err != nil || failed != nil {
		t.Fatal(err, failed)
	}
	return ms
}

// Both ends of a connection must have the send timeout. Its effect was measured on three hosts in
// network namespaces, with a firewall rule that dropped the follower's packets to the leader on
// existing connections. The follower served again after 5.5 s, compared with 14.9 s without the
// timeout.
func TestSendTimeout(t *testing.T) {
	a, _ := startBus(t, Identity{Name: "a"}, "secret", func(c *Config) { c.HandshakeTimeout, c.Dial = testkit.Patience, nil }) // the default dialer
	b, addr := startBus(t, Identity{Name: "b"}, "secret", func(c *Config) { c.HandshakeTimeout = testkit.Patience })
	c, _, err := a.Dial(testkit.Context(t), addr, Control)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got := userTimeout(t, c.(*trackedConn).Conn); got != 5000 {
		t.Errorf("the dialer's end: %d ms", got)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for accepted := range b.conns {
		if got := userTimeout(t, accepted); got != 5000 {
			t.Errorf("the listener's end: %d ms", got)
		}
	}
	if len(b.conns) != 1 {
		t.Errorf("%d connections", len(b.conns))
	}
}

// The send timeout would end a snapshot whose receiver is alive but does not read.
func TestRaftConnectionHasNoSendTimeout(t *testing.T) {
	self := func(name string) Identity { return Identity{Name: name, Cluster: "c"} }
	a, _ := startBus(t, self("a"), "secret", func(c *Config) { c.HandshakeTimeout, c.Dial = testkit.Patience, nil })
	b, addr := startBus(t, self("b"), "secret", func(c *Config) { c.HandshakeTimeout = testkit.Patience })
	b.newRaftStream(addr, 0, nil)
	c, _, err := a.Dial(testkit.Context(t), addr, Raft)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got := userTimeout(t, c.(*trackedConn).Conn); got != 0 {
		t.Errorf("the send timeout is %d ms, want none", got)
	}
	if got := a.TakeSegments()["b"]; got.Sent == 0 {
		t.Errorf("the handshake is not counted: %+v", got)
	}
}
