package hotrestart

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// Timeouts for waiting for the other process.
const (
	messageTimeout = 5 * time.Second // for the old process to respond
	startTimeout   = time.Minute     // for the new process to start serving
)

const (
	// maxListeners is the maximum number of descriptors in a message (Linux: SCM_MAX_FD).
	maxListeners = 253
	// maxNames is the maximum size of the message that lists their names, in bytes.
	maxNames = 16 << 10
)

// goMessage is sent by the new process once it serves.
const goMessage = "go\n"

// Offer is the old process's side of a hot restart. It holds the sockets that are offered to the
// next process.
type Offer struct {
	ln      *net.UnixListener
	names   []string            // the names of the TCP listeners
	packets map[string]*Packets // the UDP sockets, by name

	mu  sync.Mutex
	fds []int // duplicates of the listeners, in the order of names; nil after Close
}

// NewOffer returns an offer of the named listeners and UDP sockets. The listeners' sockets stay
// open until Close is called.
func NewOffer(listeners map[string]net.Listener, packets map[string]*Packets) (*Offer, error) {
	o := &Offer{packets: maps.Clone(packets)}
	for name, ln := range listeners {
		fd, err := dupFD(ln)
		if err != nil {
			o.Close()
			return nil, fmt.Errorf("offer listener %s: %w", name, err)
		}
		o.names, o.fds = append(o.names, name), append(o.fds, fd)
	}
	return o, nil
}

// Listen creates the Unix socket at path, replacing an existing one. Only processes of the same
// user can connect to it.
func (o *Offer) Listen(path string) error {
	// Listen under a temporary name and then rename, so that there is no moment in which connecting
	// fails.
	tmpPath := fmt.Sprintf("%s.%d", path, os.Getpid())
	_ = os.Remove(tmpPath) // possibly left by an earlier process with the same PID
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: tmpPath, Net: "unix"})
	if err != nil {
		return fmt.Errorf("listen for the next process: %w", err)
	}
	ln.SetUnlinkOnClose(false)
	o.ln = ln
	err = os.Chmod(tmpPath, 0o600)
	if err == nil {
		err = os.Rename(tmpPath, path)
	}
	if err != nil {
		_ = os.Remove(tmpPath)
		return fmt.Errorf("listen for the next process: %w", err)
	}
	return nil
}

// Run sends the listeners to each process that connects. It returns true once such a process
// serves, and false when ctx ends. Call Listen first.
func (o *Offer) Run(ctx context.Context) (taken bool) {
	stop := context.AfterFunc(ctx, func() { _ = o.ln.Close() })
	defer stop()
	for ctx.Err() == nil {
		conn, err := o.ln.AcceptUnix()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return false
			}
			// Pause after an error such as too many open files.
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
			}
			continue
		}
		err = o.serve(ctx, conn)
		_ = conn.Close()
		if err == nil {
			return true
		}
	}
	return false
}

// serve sends the listeners to a new process, and returns nil once that process serves.
func (o *Offer) serve(ctx context.Context, conn *net.UnixConn) error {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	names, err := json.Marshal(o.names)
	if err != nil {
		return fmt.Errorf("encode names: %w", err)
	}
	if len(o.packets) > 0 {
		names = append(names, udpFollows)
	}
	_ = conn.SetDeadline(time.Now().Add(startTimeout))
	o.mu.Lock()
	_, _, err = conn.WriteMsgUnix(names, syscall.UnixRights(o.fds...), nil)
	o.mu.Unlock()
	if err != nil {
		return fmt.Errorf("send listeners: %w", err)
	}
	// From now on the new process may have QUIC connections of its own on the UDP sockets. Marking
	// the sockets as offered keeps this process from resetting those connections.
	taken := false
	for _, p := range o.packets {
		p.offered.Store(true)
		defer func() {
			if !taken {
				p.offered.Store(false)
			}
		}()
	}
	relays, err := o.sendPackets(conn)
	if err != nil {
		return err
	}
	// If the new process takes over, stop reading the UDP sockets and use the relays instead.
	defer func() {
		for name, relay := range relays {
			if taken {
				o.packets[name].yieldSocket(relay)
			} else {
				_ = relay.Close()
			}
		}
	}()
	reply := make([]byte, len(goMessage))
	if n, err := conn.Read(reply); err != nil || string(reply[:n]) != goMessage {
		return fmt.Errorf("the new process did not serve: %w", err)
	}
	taken = true
	return nil
}

// udpFollows is appended to the JSON list of names if a second message carries UDP sockets. It is
// white space, so older versions ignore it.
const udpFollows = ' '

// offeredUDP describes a UDP socket in the second message. Two descriptors accompany it: the socket
// and one end of its relay.
type offeredUDP struct {
	Name string
	Tag  tag // the prefix of the QUIC connection IDs that the old process has issued
}

// sendPackets sends the UDP sockets, each with one end of a new relay, which is the socket pair
// over which the new process passes packets back. It returns this process's ends of the relays.
func (o *Offer) sendPackets(conn *net.UnixConn) (_ map[string]*net.UnixConn, err error) {
	if len(o.packets) == 0 {
		return nil, nil
	}
	relays := map[string]*net.UnixConn{}
	var list []offeredUDP
	var fds []int
	defer func() {
		for _, fd := range fds {
			_ = syscall.Close(fd) // the receiver has its own copies
		}
		if err != nil {
			for _, r := range relays {
				_ = r.Close()
			}
		}
	}()
	for name, p := range o.packets {
		fd, err := dupFD(p.UDPConn)
		if err != nil {
			return nil, fmt.Errorf("send UDP socket %s: %w", name, err)
		}
		fds = append(fds, fd)
		mine, theirs, err := newRelay()
		if err != nil {
			return nil, err
		}
		relays[name] = mine
		fds = append(fds, theirs)
		list = append(list, offeredUDP{name, p.tag})
	}
	text, err := json.Marshal(list)
	if err == nil {
		_, _, err = conn.WriteMsgUnix(text, syscall.UnixRights(fds...), nil)
	}
	if err != nil {
		return nil, fmt.Errorf("send UDP sockets: %w", err)
	}
	return relays, nil
}

// Close ends the offer and closes its copies of the sockets.
func (o *Offer) Close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, fd := range o.fds {
		_ = syscall.Close(fd) // a copy of a descriptor
	}
	o.fds = nil
	if o.ln != nil {
		_ = o.ln.Close()
	}
}

// dupFD duplicates a socket's descriptor. Programs started by this process do not inherit the
// duplicate.
func dupFD(ln any) (fd int, err error) {
	s, ok := ln.(syscall.Conn)
	if !ok {
		return -1, fmt.Errorf("%T has no descriptor", ln)
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return -1, err
	}
	var dupErr error
	err = raw.Control(func(from uintptr) {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
		fd, dupErr = syscall.Dup(int(from))
		if dupErr == nil {
			syscall.CloseOnExec(fd)
		}
	})
	return fd, errors.Join(err, dupErr)
}
