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

// Time limits for the other process.
const (
	messageTimeout = 5 * time.Second // to answer
	startTimeout   = time.Minute     // to start and serve
)

const (
	// maxListeners is the maximum number of descriptors in a message (Linux: SCM_MAX_FD).
	maxListeners = 253
	// maxNames is the maximum size of their names, in bytes.
	maxNames = 16 << 10
)

// goMessage is sent by the new process when it serves.
const goMessage = "go\n"

// Offer has the listeners that a process offers to the next one. Create it with NewOffer.
type Offer struct {
	ln      *net.UnixListener
	names   []string
	packets map[string]*Packets

	mu  sync.Mutex
	fds []int // of names; nil once they are closed
}

// NewOffer offers listeners and UDP sockets, by name. The listeners stay open until Close is called.
func NewOffer(listeners map[string]net.Listener, packets map[string]*Packets) (*Offer, error) {
	o := &Offer{packets: maps.Clone(packets)}
	for name, ln := range listeners {
		fd, err := duplicate(ln)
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
	// Renaming a socket that already listens leaves no moment in which connecting fails.
	beside := fmt.Sprintf("%s.%d", path, os.Getpid())
	_ = os.Remove(beside) // left behind by a process with the same id
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: beside, Net: "unix"})
	if err != nil {
		return fmt.Errorf("listen for the next process: %w", err)
	}
	ln.SetUnlinkOnClose(false)
	o.ln = ln
	if err = os.Chmod(beside, 0o600); err == nil {
		err = os.Rename(beside, path)
	}
	if err != nil {
		_ = os.Remove(beside)
		return fmt.Errorf("listen for the next process: %w", err)
	}
	return nil
}

// Run hands the listeners to new processes. It returns true when one of them serves, and false
// when ctx ends. Call Listen first.
func (o *Offer) Run(ctx context.Context) (taken bool) {
	stop := context.AfterFunc(ctx, func() { _ = o.ln.Close() })
	defer stop()
	for ctx.Err() == nil {
		conn, err := o.ln.AcceptUnix()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return false
			}
			select { // for example too many open files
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

// serve sends the listeners to a new process. It returns nil when that one serves.
func (o *Offer) serve(ctx context.Context, conn *net.UnixConn) error {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	names, err := json.Marshal(o.names)
	if err != nil {
		return fmt.Errorf("encode names: %w", err)
	}
	if len(o.packets) > 0 {
		names = append(names, more)
	}
	_ = conn.SetDeadline(time.Now().Add(startTimeout))
	o.mu.Lock()
	_, _, err = conn.WriteMsgUnix(names, syscall.UnixRights(o.fds...), nil)
	o.mu.Unlock()
	if err != nil {
		return fmt.Errorf("hand over: %w", err)
	}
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
	defer func() {
		for name, relay := range relays {
			if taken {
				o.packets[name].succeed(relay)
			} else {
				_ = relay.Close()
			}
		}
	}()
	answer := make([]byte, len(goMessage))
	if n, err := conn.Read(answer); err != nil || string(answer[:n]) != goMessage {
		return fmt.Errorf("the new process did not serve: %w", err)
	}
	taken = true
	return nil
}

// more follows the names if a second message has UDP sockets. Programs that know none ignore both.
const more = ' '

// offered describes a UDP socket. Two descriptors belong to it: the socket, and a relay.
type offered struct {
	Name string
	Tag  tag
}

// sendPackets sends the UDP sockets, and returns this process's ends of their relays.
func (o *Offer) sendPackets(conn *net.UnixConn) (relays map[string]*net.UnixConn, err error) {
	if len(o.packets) == 0 {
		return nil, nil
	}
	relays = map[string]*net.UnixConn{}
	var list []offered
	var fds []int
	defer func() {
		for _, fd := range fds {
			_ = syscall.Close(fd) // the message has copies
		}
		if err != nil {
			for _, r := range relays {
				_ = r.Close()
			}
		}
	}()
	for name, p := range o.packets {
		fd, err := duplicate(p.UDPConn)
		if err != nil {
			return nil, fmt.Errorf("hand over %s: %w", name, err)
		}
		fds = append(fds, fd)
		mine, theirs, err := relay()
		if err != nil {
			return nil, err
		}
		relays[name], fds, list = mine, append(fds, theirs), append(list, offered{name, p.tag})
	}
	text, err := json.Marshal(list)
	if err == nil {
		_, _, err = conn.WriteMsgUnix(text, syscall.UnixRights(fds...), nil)
	}
	if err != nil {
		return nil, fmt.Errorf("hand over: %w", err)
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

// duplicate returns a copy of a listener's descriptor, which programs started by this process do
// not inherit.
func duplicate(ln any) (fd int, err error) {
	s, ok := ln.(syscall.Conn)
	if !ok {
		return -1, fmt.Errorf("%T has no descriptor", ln)
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return -1, err
	}
	var failed error
	err = raw.Control(func(from uintptr) {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
		if fd, failed = syscall.Dup(int(from)); failed == nil {
			syscall.CloseOnExec(fd)
		}
	})
	return fd, errors.Join(err, failed)
}
