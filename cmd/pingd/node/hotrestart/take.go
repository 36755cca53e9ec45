package hotrestart

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"
	"time"
)

// Inheritance is the new process's side of a hot restart. It holds the sockets received from the
// previous process until they are used. A nil Inheritance has none.
type Inheritance struct {
	conn      *net.UnixConn
	listeners map[string]net.Listener
	udp       map[string]*Packets
}

// Take receives the listeners that a process offers on the Unix socket at path. It returns nil if
// no process listens there.
func Take(ctx context.Context, path string) (*Inheritance, error) {
	conn, err := (&net.Dialer{Timeout: messageTimeout}).DialContext(ctx, "unix", path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("take over: %w", err)
	}
	i := &Inheritance{conn: conn.(*net.UnixConn), listeners: map[string]net.Listener{}, udp: map[string]*Packets{}}
	if err := i.receive(); err != nil {
		i.Close()
		return nil, fmt.Errorf("take over from %s: %w", path, err)
	}
	return i, nil
}

// receive receives the first message, which holds the names and descriptors of the listeners. If
// its last byte is udpFollows, a second message holds the UDP sockets. That byte is a space after
// the JSON, so older versions ignore it.
func (i *Inheritance) receive() error {
	_ = i.conn.SetReadDeadline(time.Now().Add(messageTimeout))
	names, fds, last, err := receiveList[string](i.conn, 1 /* fdsPerElement */)
	if err != nil {
		return err
	}
	for k, fd := range fds {
		f := os.NewFile(uintptr(fd), names[k])
		ln, err := net.FileListener(f)
		_ = f.Close() // FileListener has copied it
		if err != nil {
			err = fmt.Errorf("listener %s: %w", names[k], err)
			for _, fd := range fds[k+1:] {
				_ = syscall.Close(fd)
			}
			return err
		}
		i.listeners[names[k]] = ln
	}
	if last != udpFollows {
		return nil
	}
	return i.receivePackets()
}

// receiveList receives a message that holds a JSON list and fdsPerElement descriptors for each
// element. It also returns the last byte of the text; see udpFollows.
func receiveList[T any](conn *net.UnixConn, fdsPerElement int) (list []T, fds []int, last byte, err error) {
	// A descriptor takes four bytes in the control message.
	text, control := make([]byte, maxNames), make([]byte, syscall.CmsgSpace(4*maxListeners))
	n, m, _, _, err := conn.ReadMsgUnix(text, control)
	if err != nil {
		return nil, nil, 0, err
	}
	fds, err = parseDescriptors(control[:m])
	if err != nil {
		return nil, nil, 0, err
	}
	if err := json.Unmarshal(text[:n], &list); err != nil || fdsPerElement*len(list) != len(fds) {
		for _, fd := range fds {
			_ = syscall.Close(fd)
		}
		return nil, nil, 0, fmt.Errorf("%d descriptors for %q: %w", len(fds), text[:n], errors.Join(err, errNoOffer))
	}
	return list, fds, text[n-1], nil
}

// receivePackets receives the UDP sockets. Each comes with two descriptors: the socket, and one end
// of the relay. From now on this process reads all packets, and uses the relay to pass on those
// that belong to the QUIC connections of the previous process.
func (i *Inheritance) receivePackets() error {
	list, fds, _, err := receiveList[offeredUDP](i.conn, 2 /* fdsPerElement */)
	if err != nil {
		return err
	}
	defer func() {
		for _, fd := range fds {
			_ = syscall.Close(fd)
		}
	}()
	for _, entry := range list {
		f := os.NewFile(uintptr(fds[0]), entry.Name)
		conn, err := net.FilePacketConn(f)
		_ = f.Close() // FilePacketConn has copied it
		fds = fds[1:]
		udp, ok := conn.(*net.UDPConn)
		if err != nil || !ok {
			return fmt.Errorf("socket %s: %w", entry.Name, errors.Join(err, errNoOffer))
		}
		p := newPackets(udp, entry.Tag)
		i.udp[entry.Name] = p
		relay, err := unixConn(fds[0])
		fds = fds[1:]
		if err != nil {
			return err
		}
		p.predecessor.Store(relay)
	}
	return nil
}

// Packets returns the inherited UDP socket that is bound to addr, or nil.
func (i *Inheritance) Packets(addr string) *Packets {
	if i == nil {
		return nil
	}
	for name, p := range i.udp {
		if p.LocalAddr().String() == addr {
			delete(i.udp, name)
			return p
		}
	}
	return nil
}

// errNoOffer is returned for a message that does not come from an Offer.
var errNoOffer = errors.New("no pingd offers its listeners there")

// parseDescriptors returns the descriptors in a socket control message.
func parseDescriptors(control []byte) (all []int, err error) {
	messages, err := syscall.ParseSocketControlMessage(control)
	if err != nil {
		return nil, fmt.Errorf("read descriptors: %w", err)
	}
	for k := range messages {
		fds, err := syscall.ParseUnixRights(&messages[k])
		if err != nil {
			return all, fmt.Errorf("read descriptors: %w", err)
		}
		for _, fd := range fds {
			syscall.CloseOnExec(fd)
		}
		all = append(all, fds...)
	}
	return all, nil
}

// Listener returns the inherited listener that is bound to addr (host:port or unix:FILE), or nil.
// The listener's name must be kind, or kind followed by a space and a suffix.
func (i *Inheritance) Listener(kind, addr string) net.Listener {
	if i == nil {
		return nil
	}
	// Try exact matches first, because IPv4 and IPv6 may have separate sockets on the same port.
	for _, bound := range []func(net.Listener, string) bool{boundExactlyTo, boundTo} {
		for name, ln := range i.listeners {
			if (name == kind || strings.HasPrefix(name, kind+" ")) && bound(ln, addr) {
				delete(i.listeners, name)
				return ln
			}
		}
	}
	return nil
}

func boundExactlyTo(ln net.Listener, addr string) bool { return ln.Addr().String() == addr }

// boundTo reports whether ln could be the result of listening on addr. Port 0 matches any port.
func boundTo(ln net.Listener, addr string) bool {
	if path, ok := strings.CutPrefix(addr, "unix:"); ok {
		return ln.Addr().Network() == "unix" && ln.Addr().String() == path
	}
	want, err := net.ResolveTCPAddr("tcp", addr)
	bound, ok := ln.Addr().(*net.TCPAddr)
	return err == nil && ok && (want.Port == bound.Port || want.Port == 0) && sameHost(want.IP, bound.IP)
}

func sameHost(a, b net.IP) bool {
	return a.Equal(b) || (isWildcard(a) && isWildcard(b))
}

func isWildcard(ip net.IP) bool { return len(ip) == 0 || ip.IsUnspecified() }

// Done tells the previous process to stop. Call it once this process serves.
func (i *Inheritance) Done() error {
	if i == nil {
		return nil
	}
	defer i.Close()
	if _, err := i.conn.Write([]byte(goMessage)); err != nil {
		return fmt.Errorf("stop the previous process: %w", err)
	}
	return nil
}

// Close closes the sockets that were not used. If Done has not been called, the previous process
// keeps serving.
func (i *Inheritance) Close() {
	if i == nil {
		return
	}
	for _, ln := range i.listeners {
		_ = ln.Close() // the previous process has its own descriptor
	}
	for _, p := range i.udp {
		_ = p.Close() // the previous process reads its copy again
	}
	i.listeners, i.udp = nil, nil
	_ = i.conn.Close()
}
