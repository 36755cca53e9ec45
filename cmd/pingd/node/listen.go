package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node/certs"
	"pingd/cmd/pingd/node/hotrestart"
)

// listeners are the bound ports of this process, by the flag that sets each.
type listeners struct {
	open  map[string]net.Listener        // not taken yet
	udp   map[string]*hotrestart.Packets // the same, for HTTP/3
	addrs map[string]string              // bound addresses, also of those taken

	offer     *hotrestart.Offer       // to the next process; nil without --proxy-handover
	inherited *hotrestart.Inheritance // from the previous process; nil: none

	keeper    *hotrestart.Keeper // of the proxy's sockets, for a restart; nil without systemd
	restarted bool               // systemd has kept sockets, on which clients are waiting
}

// listen binds every port of o, and returns an error for each that it cannot bind. It runs
// first, so that a port in use is found before a log is opened or a cluster joined. With
// certificates the ports of the cluster use TLS.
func listen(ctx context.Context, o config.Options, certificates *certs.Reloader, log *slog.Logger) (*listeners, error) {
	bound := &listeners{open: map[string]net.Listener{}, udp: map[string]*hotrestart.Packets{}, addrs: map[string]string{}}
	raw := map[string]net.Listener{}
	var errs []error
	var taken []takenPort
	if o.ProxyHandover != "" {
		var err error
		if bound.inherited, err = hotrestart.Take(ctx, o.ProxyHandover); err != nil {
			return nil, handoverError(o.ProxyHandover, err)
		}
	}
	all := o.Listeners()
	kept := takeKeptSockets(o, log)
	defer kept.closeUnused()
	bound.restarted = kept.restarted
	var ofProxy []net.Listener
	for _, l := range all {
		var err error
		ln := kept.takeListener(l.Key())
		if ln == nil {
			ln = bound.inherited.Listener(l.Flag, l.Addr)
		}
		if ln == nil {
			err = kept.retryInUse(func() (err error) { ln, err = open(ctx, l, all); return err })
		}
		if errors.Is(err, syscall.EADDRINUSE) {
			taken = append(taken, takenPort{l, err})
			continue
		}
		if err != nil {
			errs = append(errs, listenError(l, err))
			continue
		}
		raw[l.Key()] = ln
		if KeptDuringRestart(l) {
			ofProxy = append(ofProxy, ln)
		}
		bound.open[l.Key()], bound.addrs[l.Key()] = withTLS(ln, l.Flag, o, certificates), ln.Addr().String()
	}
	errs = append(errs, takenErrors(taken)...)
	if errs == nil {
		errs = bound.listenHTTP3(ctx, o, kept)
	}
	if errs == nil {
		var err error
		if bound.keeper, err = hotrestart.NewKeeper(ofProxy, bound.udp); err != nil {
			errs = append(errs, err)
		}
	}
	if errs == nil && o.ProxyHandover != "" {
		var err error
		if bound.offer, err = hotrestart.NewOffer(raw, bound.udp); err == nil && bound.inherited == nil {
			err = bound.offer.Listen(o.ProxyHandover)
		}
		if err != nil {
			errs = append(errs, handoverError(o.ProxyHandover, err))
		}
	}
	if errs != nil {
		bound.close()
		return nil, errors.Join(errs...)
	}
	return bound, nil
}

// open binds one of all listeners.
func open(ctx context.Context, l config.Listener, all []config.Listener) (net.Listener, error) {
	if path, ok := l.UnixPath(); ok {
		return openUnix(ctx, path)
	}
	return (&net.ListenConfig{}).Listen(ctx, "tcp"+family(l, all), l.Addr)
}

// family returns the version of IP of a listener at all addresses if another one is for the other
// version, else "": it is for both.
func family(l config.Listener, all []config.Listener) string {
	host, port, _ := net.SplitHostPort(l.Addr)
	version, other := "4", "::"
	if host == "::" {
		version, other = "6", "0.0.0.0"
	} else if host != "0.0.0.0" {
		return ""
	}
	if port != "0" && slices.ContainsFunc(all, func(l config.Listener) bool { return l.Addr == net.JoinHostPort(other, port) }) {
		return version
	}
	return ""
}

// openUnix binds a Unix socket. Its directory decides who may connect.
func openUnix(ctx context.Context, path string) (net.Listener, error) {
	if conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "unix", path); err == nil {
		_ = conn.Close()
		return nil, syscall.EADDRINUSE
	} else if errors.Is(err, syscall.ECONNREFUSED) {
		if info, err := os.Lstat(path); err == nil && info.Mode().Type() == os.ModeSocket {
			_ = os.Remove(path) // of a process that has ended
		}
	}
	ln, err := (&net.ListenConfig{}).Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	// The next process may have the socket by then.
	ln.(*net.UnixListener).SetUnlinkOnClose(false)
	if err := os.Chmod(path, 0o666); err != nil {
		_ = ln.Close()
		return nil, err
	}
	return ln, nil
}

func handoverError(path string, err error) error {
	return fmt.Errorf("--proxy-handover=%s: %w\nhint: a path in a directory that this user may write to, used by nothing else: --proxy-handover=/run/pingd/proxy.sock", path, err)
}

// awaitSuccessor stops the previous process, and returns true when the next one serves.
func (l *listeners) awaitSuccessor(ctx context.Context, path string, log *slog.Logger) bool {
	if l.inherited != nil {
		if err := l.inherited.Done(); err != nil {
			log.Warn("could not stop the previous process", "err", err)
		}
		log.Info("took over from the previous process")
		if err := l.offer.Listen(path); err != nil {
			log.Error("cannot offer the listeners to the next process", "err", err)
			return false
		}
	}
	return l.offer.Run(ctx)
}

// listenHTTP3 binds the UDP ports beside those of TCP.
func (l *listeners) listenHTTP3(ctx context.Context, o config.Options, kept *keptSockets) (errs []error) {
	for _, h := range o.HTTPListeners() {
		if !h.ServesHTTP3(&o) {
			continue
		}
		addr := l.addrs[h.Key()]
		conn, err := l.inherited.Packets(addr), error(nil)
		if conn == nil {
			conn = kept.takePackets(h.Key())
		}
		if conn == nil {
			err = kept.retryInUse(func() (err error) { conn, err = hotrestart.ListenPackets(ctx, addr); return err })
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("--proxy-http3=%s: %w\nhint: see which process has it: ss -lunp 'sport = :%s'   or --proxy-http3=off", o.ProxyHTTP3, err, addr[strings.LastIndexByte(addr, ':')+1:]))
			continue
		}
		l.udp[h.Key()] = conn
	}
	return errs
}

// takePackets returns the UDP socket beside a listener, nil if there is none. The caller closes it.
func (l *listeners) takePackets(flag string) net.PacketConn {
	conn := l.udp[flag]
	if conn == nil {
		return nil // not a nil *Packets, which would be a socket
	}
	delete(l.udp, flag)
	return conn
}

// take returns the listener of a flag, nil when it is off. The caller closes it.
func (l *listeners) take(flag string) net.Listener {
	ln := l.open[flag]
	delete(l.open, flag)
	return ln
}

// close closes the listeners that were not taken.
func (l *listeners) close() {
	l.inherited.Close()
	l.endOffer()
	for _, ln := range l.open {
		_ = ln.Close() // it has no connections yet
	}
	for _, conn := range l.udp {
		_ = conn.Close()
	}
}

// endOffer closes the copies of the sockets that are kept for the next process.
func (l *listeners) endOffer() {
	l.keeper.Close()
	if l.offer != nil {
		l.offer.Close()
	}
}

// takenPort is a listener whose port another process has.
type takenPort struct {
	config.Listener
	err error
}

func (t takenPort) port() int {
	_, port, _ := net.SplitHostPort(t.Addr)
	n, _ := strconv.Atoi(port)
	return n
}

// secondStore is a command that starts a store beside one with the default ports.
const secondStore = "pingd --role=store --name=s2 --data=d2 --redis-addr=:7002 --raft-addr=:7102 --sentinel-addr=:7202 --admin-addr=:7302"

// takenErrors returns the errors for ports that are in use: a single one if another pingd has all
// of them, as when it was started twice.
func takenErrors(taken []takenPort) (errs []error) {
	if taken == nil {
		return nil
	}
	var ports []int
	for _, t := range taken {
		ports = append(ports, t.port())
	}
	owners := ownersOf("/proc", ports)
	first := owners[ports[0]]
	self, _ := os.ReadFile("/proc/self/comm")
	same := first.name != "" && first.name == strings.TrimSpace(string(self)) && first.pid != os.Getpid()
	for _, t := range taken {
		same = same && owners[t.port()].pid == first.pid
		errs = append(errs, inUseError(t, owners[t.port()]))
	}
	if !same {
		return errs
	}
	where := ""
	if first.data != "" {
		where = " with its data in " + first.data
	}
	stop := fmt.Sprintf("kill %d", first.pid)
	if first.service != "" {
		stop = "systemctl stop " + first.service
	}
	return []error{fmt.Errorf("already running: process %d%s, which has --%s=%s\nhint: stop it: %s   or start a store beside it: %s",
		first.pid, where, taken[0].Flag, taken[0].Addr, stop, secondStore)}
}

func inUseError(t takenPort, owner portOwner) error {
	if path, ok := t.UnixPath(); ok {
		return fmt.Errorf("--%s=%s: %w\nhint: see which process has it: ss -lxp src %s   or take another", t.Flag, t.Addr, t.err, path)
	}
	hint := fmt.Sprintf("see which process has it: ss -ltnp 'sport = :%d'", t.port())
	switch owner.pid {
	case 0:
	case os.Getpid():
		hint = "another listener of this process has the port at all addresses"
	default:
		hint = fmt.Sprintf("%s (process %d) has it", owner.name, owner.pid)
	}
	return fmt.Errorf("--%s=%s: %w\nhint: %s   or take another, or any free port: --%[1]s=:0", t.Flag, t.Addr, t.err, hint)
}

// listenError names the setting and what to do.
func listenError(l config.Listener, err error) error {
	_, port, _ := net.SplitHostPort(l.Addr)
	hint := "choose another address with --" + l.Flag
	path, socket := l.UnixPath()
	switch {
	case socket:
		hint = "a path in a directory that exists and that this user may write to: ls -ld " + filepath.Dir(path)
	case errors.Is(err, syscall.EACCES):
		hint = fmt.Sprintf("ports below 1024 are for root; allow pingd with: setcap cap_net_bind_service=+ep $(command -v pingd)   or --%s=:1%s", l.Flag, fmt.Sprintf("%04s", port))
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		hint = "the host must be an address of this machine (ip -brief addr lists them): --bind, or --" + l.Flag
	}
	return fmt.Errorf("--%s=%s: %w\nhint: %s", l.Flag, l.Addr, err, hint)
}
