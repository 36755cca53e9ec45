package simnet

import (
	"context"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Host is one process on a machine of the network. A restarted process is a new Host with the
// same machine name.
type Host struct {
	net     *Network
	machine string
	ended   chan struct{} // closed by Kill and PowerOff
	endOnce sync.Once
}

// Host starts a process on a machine.
func (n *Network) Host(machine string) *Host {
	return &Host{net: n, machine: machine, ended: make(chan struct{})}
}

// Network returns the network that h is on.
func (h *Host) Network() *Network { return h.net }

// Kill ends the process as kill -9 does: its listeners are gone, and its peers get a reset after
// the bytes that were in flight.
func (h *Host) Kill() { h.end(true /* sendResets */) }

// PowerOff ends the process as a power cut does: its peers notice nothing until another process
// listens on the machine.
func (h *Host) PowerOff() { h.end(false /* sendResets */) }

func (h *Host) end(sendResets bool) {
	h.endOnce.Do(func() {
		h.net.mu.Lock()
		conns := slices.Clone(h.net.conns)
		for addr, l := range h.net.listeners {
			if l.host == h {
				delete(h.net.listeners, addr)
			}
		}
		h.net.mu.Unlock()
		close(h.ended)
		for _, c := range conns {
			if c.host != h {
				continue
			}
			if sendResets {
				c.Reset()
			} else {
				c.in.abandon()
			}
		}
	})
}

func (h *Host) hasEnded() bool {
	select {
	case <-h.ended:
		return true
	default:
		return false
	}
}

// Listen listens on "host:port"; with port 0 the network chooses one. The host part names the
// machine that the listener is on, so a single Host can play servers on several machines.
//
// Connections that a power cut left half-open are reset now: the machine is up and does not know them.
func (h *Host) Listen(addr string) (net.Listener, error) {
	machine, port, err := h.splitAddr(addr)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	n := h.net
	n.mu.Lock()
	if port == 0 {
		port = n.choosePort(machine)
	}
	l := &listener{host: h, addr: makeAddr(machine, port), backlog: make(chan *Conn, backlog), closed: make(chan struct{})}
	inUse := n.listeners[l.addr.String()] != nil
	if !inUse {
		n.listeners[l.addr.String()] = l
	}
	n.mu.Unlock()
	if inUse {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: l.addr, Err: os.NewSyscallError("bind", syscall.EADDRINUSE)}
	}
	for _, c := range n.takeConns(func(c *Conn) bool { return c.host.machine == machine && c.host.hasEnded() }) {
		c.Reset()
	}
	return l, nil
}

// Dial connects to "host:port". It waits while the link is cut in either direction, and fails with
// ECONNREFUSED if nothing listens there. The connection is a *Conn.
func (h *Host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	machine, port, err := h.splitAddr(addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	remote := makeAddr(machine, port)
	conn, err := h.connect(ctx, machine, remote)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: remote, Err: err}
	}
	return conn, nil
}

// DialContext is Dial with the signature of net.Dialer.DialContext.
func (h *Host) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return h.Dial(ctx, addr)
}

// handshake waits until both directions to a machine are passable, and then for one round trip.
func (h *Host) handshake(ctx context.Context, machine string) error {
	for {
		if h.hasEnded() {
			return net.ErrClosed
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		there, changed := h.net.passable(link{h.machine, machine})
		back, _ := h.net.passable(link{machine, h.machine})
		if there && back {
			break
		}
		select {
		case <-changed:
		case <-h.ended:
		case <-ctx.Done():
		}
	}
	roundTrip := 2 * h.net.delay()
	if roundTrip == 0 {
		return nil
	}
	timer := time.NewTimer(roundTrip)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (h *Host) connect(ctx context.Context, machine string, remote net.Addr) (*Conn, error) {
	if err := h.handshake(ctx, machine); err != nil {
		return nil, err
	}
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if h.hasEnded() {
		return nil, net.ErrClosed
	}
	refused := os.NewSyscallError("connect", syscall.ECONNREFUSED)
	l := n.listeners[remote.String()]
	if l == nil {
		return nil, refused
	}
	local := makeAddr(h.machine, n.choosePort(h.machine))
	up, down := newStream(n, link{h.machine, machine}), newStream(n, link{machine, h.machine})
	client := &Conn{host: h, local: local, remote: remote, in: down, out: up}
	server := &Conn{host: l.host, local: remote, remote: local, in: up, out: down}
	select {
	case l.backlog <- server:
	default:
		return nil, refused
	}
	n.conns = append(n.conns, client, server)
	return client, nil
}

// backlog is how many connections may wait for Accept. More are refused.
const backlog = 1024

// listener implements net.Listener.
type listener struct {
	host      *Host
	addr      net.Addr
	backlog   chan *Conn
	closed    chan struct{}
	closeOnce sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.addr, Err: net.ErrClosed}
	}
}

// Close frees the address and resets the connections that were not accepted.
func (l *listener) Close() error {
	l.closeOnce.Do(func() {
		n := l.host.net
		n.mu.Lock()
		if n.listeners[l.addr.String()] == l {
			delete(n.listeners, l.addr.String())
		}
		n.mu.Unlock()
		for drained := false; !drained; {
			select {
			case c := <-l.backlog:
				if !l.host.hasEnded() {
					c.Reset()
				}
			default:
				drained = true
			}
		}
		close(l.closed)
	})
	return nil
}

func (l *listener) Addr() net.Addr { return l.addr }
