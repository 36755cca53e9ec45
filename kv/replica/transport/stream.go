package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// newRaftStream creates the stream layer for Network, and lets the bus accept Raft connections
// after delay.
func (b *Bus) newRaftStream(addr string, delay time.Duration, local LocalRaft) *raftStream {
	b.mu.Lock()
	defer b.mu.Unlock()
	done := make(chan struct{})
	b.raft = &raftStream{
		bus: b, addr: advertisedAddr(addr), in: make(chan net.Conn), done: done,
		receiver: receiver{
			local: local, spawn: b.spawn, disconnect: b.closeRaftFrom,
			requests: make(chan raft.RPC), delivering: make(chan struct{}, 1), done: done,
		},
	}
	b.acceptRaftAt = time.Now().Add(delay)
	if b.closed {
		b.raft.stop()
	}
	return b.raft
}

// passToRaft passes an accepted Raft connection to the library, or serves a Replication connection
// until it fails. The caller must close c unless kept is true.
func (b *Bus) passToRaft(c net.Conn, p Purpose) (kept bool) {
	b.mu.Lock()
	s := b.raft
	b.mu.Unlock()
	if s == nil {
		return false
	}
	if p == Replication {
		s.serveReplication(c)
		return false
	}
	select {
	case s.in <- &trackedConn{Conn: c, bus: b}:
		return true
	case <-s.done:
		return false
	}
}

// closeRaftFrom closes the Raft connections that a node has opened to this one.
func (b *Bus) closeRaftFrom(peer string) { b.closeRaftConns(peer, false /* dialed */) }

// CloseRaftTo closes the Raft connections that this node has opened to another node.
func (b *Bus) CloseRaftTo(peer string) { b.closeRaftConns(peer, true /* dialed */) }

func (b *Bus) closeRaftConns(name string, dialed bool) {
	var conns []net.Conn
	b.mu.Lock()
	for c, peer := range b.conns {
		if peer != nil && peer.name == name && peer.purpose.carriesRaft() && peer.dialed == dialed {
			conns = append(conns, c)
		}
	}
	b.mu.Unlock()
	for _, c := range conns {
		b.closeConn(c)
	}
}

// raftStream implements raft.StreamLayer, through which the library accepts and dials its
// connections on the bus.
type raftStream struct {
	bus      *Bus
	addr     advertisedAddr
	in       chan net.Conn // accepted connections, for Accept
	receiver receiver
	once     sync.Once
	done     chan struct{}
}

func (s *raftStream) stop() { s.once.Do(func() { close(s.done) }) }

// Accept waits for the next connection.
func (s *raftStream) Accept() (net.Conn, error) {
	select {
	case c := <-s.in:
		return c, nil
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// Close makes Accept return. It does not close the bus.
func (s *raftStream) Close() error {
	s.stop()
	return nil
}

// Addr returns the advertised address.
func (s *raftStream) Addr() net.Addr { return s.addr }

// Target returns the address by which a Network dials the named node. The dial fails if a different
// node is at addr. Raft counts votes by the node that it asked, so a node that responded in place
// of another would have two votes.
func Target(name, addr string) raft.ServerAddress { return raft.ServerAddress(name + "@" + addr) }

// splitTarget reverses Target. The name is empty for a plain address.
func splitTarget(target string) (name, addr string) {
	if i := strings.LastIndexByte(target, '@'); i >= 0 {
		return target[:i], target[i+1:]
	}
	return "", target
}

// ErrOtherNode means that the node at an address is not the node that was dialed.
var ErrOtherNode = errors.New("another node is at that address now")

// Dial opens a Raft connection to a Target.
func (s *raftStream) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return s.dial(target, Raft, timeout)
}

func (s *raftStream) dial(target raft.ServerAddress, p Purpose, timeout time.Duration) (net.Conn, error) {
	name, addr := splitTarget(string(target))
	// raft.StreamLayer passes no context, so the dial uses the context of Serve.
	s.bus.mu.Lock()
	ctx := s.bus.ctx
	s.bus.mu.Unlock()
	if ctx == nil {
		return nil, net.ErrClosed
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !s.bus.cfg.ObtainClearance(ctx, name) {
		return nil, fmt.Errorf("dial %s at %s: %w", name, addr, ErrRefused)
	}
	c, peer, err := s.bus.Dial(ctx, addr, p)
	if err == nil && peer.Name != name {
		_ = c.Close()
		return nil, fmt.Errorf("dial %s at %s: %w: %s", name, addr, ErrOtherNode, peer.Name)
	}
	return c, err
}

// advertisedAddr is a host:port that is not resolved.
type advertisedAddr string

// Network returns "tcp".
func (a advertisedAddr) Network() string { return "tcp" }

// String returns the address.
func (a advertisedAddr) String() string { return string(a) }
