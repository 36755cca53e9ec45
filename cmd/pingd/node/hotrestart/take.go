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

// Inheritance has the listeners that a process took over. A nil one has none.
type Inheritance struct {
	conn *net.UnixConn
	left map[string]net.Listener
	udp  map[string]*Packets
}

// Take takes over the listeners offered at a path. It returns nil if no process offers any.
func Take(ctx context.Context, path string) (*Inheritance, error) {
	conn, err := (&net.Dialer{Timeout: messageTimeout}).DialContext(ctx, "unix", path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("take over: %w", err)
	}
	i := &Inheritance{conn: conn.(*net.UnixConn), left: map[string]net.Listener{}, udp: map[string]*Packets{}}
	if err := i.receive(); err != nil {
		i.Close()
		return nil, fmt.Errorf("take over from %s: %w", path, err)
	}
	return i, nil
}

func (i *Inheritance) receive() error {
	_ = i.conn.SetReadDeadline(time.Now().Add(messageTimeout))
	names, fds, last, err := receiveList[string](i.conn, 1)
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
		i.left[names[k]] = ln
	}
	if last != more {
		return nil
	}
	return i.receivePackets()
}

// receiveList returns the elements of a message, the last byte of its text, and its descriptors, of
// which each element has per.
func receiveList[T any](conn *net.UnixConn, per int) (list []T, fds []int, last byte, err error) {
	text, control := make([]byte, maxNames), make([]byte, syscall.CmsgSpace(4*maxListeners))
	n, m, _, _, err := conn.ReadMsgUnix(text, control)
	if err != nil {
		return nil, nil, 0, err
	}
	if fds, err = descriptors(control[:m]); err != nil {
		return nil, nil, 0, err
	}
	if err := json.Unmarshal(text[:n], &list); err != nil || per*len(list) != len(fds) {
		for _, fd := range fds {
			_ = syscall.Close(fd)
		}
		return nil, nil, 0, fmt.Errorf("%d descriptors for %q: %w", len(fds), text[:n], errors.Join(err, errNoOffer))
	}
	return list, fds, text[n-1], nil
}

// receivePackets receives the UDP sockets.
func (i *Inheritance) receivePackets() error {
	list, fds, _, err := receiveList[offered](i.conn, 2)
	if err != nil {
		return err
	}
	defer func() {
		for _, fd := range fds {
			_ = syscall.Close(fd)
		}
	}()
	for _, one := range list {
		f := os.NewFile(uintptr(fds[0]), one.Name)
		conn, err := net.FilePacketConn(f)
		_ = f.Close() // FilePacketConn has copied it
		fds = fds[1:]
		udp, ok := conn.(*net.UDPConn)
		if err != nil || !ok {
			return fmt.Errorf("socket %s: %w", one.Name, errors.Join(err, errNoOffer))
		}
		p := newPackets(udp, one.Tag)
		i.udp[one.Name] = p
		before, err := unixConn(fds[0])
		fds = fds[1:]
		if err != nil {
			return err
		}
		p.before.Store(before)
	}
	return nil
}

// Packets returns the UDP socket that is bound to addr, nil if there is none.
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

// errNoOffer is returned for an answer that does not come from an Offer.
var errNoOffer = errors.New("no pingd offers its listeners there")

// descriptors returns the descriptors in a control message.
func descriptors(control []byte) (all []int, err error) {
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

// Listener returns the listener that is bound to addr, host:port or unix:FILE, if its name is kind,
// or begins with it and a space; else nil.
func (i *Inheritance) Listener(kind, addr string) net.Listener {
	if i == nil {
		return nil
	}
	// Of two sockets with the same port one may be for IPv4 and one for IPv6.
	for _, bound := range []func(net.Listener, string) bool{exactly, boundTo} {
		for name, ln := range i.left {
			if (name == kind || strings.HasPrefix(name, kind+" ")) && bound(ln, addr) {
				delete(i.left, name)
				return ln
			}
		}
	}
	return nil
}

func exactly(ln net.Listener, addr string) bool { return ln.Addr().String() == addr }

func boundTo(ln net.Listener, addr string) bool {
	if path, ok := strings.CutPrefix(addr, "unix:"); ok {
		return ln.Addr().Network() == "unix" && ln.Addr().String() == path
	}
	want, err := net.ResolveTCPAddr("tcp", addr)
	has, ok := ln.Addr().(*net.TCPAddr)
	return err == nil && ok && (want.Port == has.Port || want.Port == 0) && sameHost(want.IP, has.IP)
}

func sameHost(a, b net.IP) bool {
	return a.Equal(b) || unspecified(a) && unspecified(b)
}

func unspecified(ip net.IP) bool { return len(ip) == 0 || ip.IsUnspecified() }

// Done stops the previous process. Call it when this one serves.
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

// Close closes the listeners that were not used. Before Done, the previous process continues.
func (i *Inheritance) Close() {
	if i == nil {
		return
	}
	for _, ln := range i.left {
		_ = ln.Close() // a copy; the previous process has the other
	}
	for _, p := range i.udp {
		_ = p.Close() // the previous process reads its copy again
	}
	i.left, i.udp = nil, nil
	_ = i.conn.Close()
}
