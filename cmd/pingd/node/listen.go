package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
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

// listeners holds the bound sockets of this process until the roles take them. The maps are keyed
// by config.Listener.Key, which is usually the name of the flag.
type listeners struct {
	untaken map[string]net.Listener        // stream listeners that no role has taken yet
	udp     map[string]*hotrestart.Packets // HTTP/3 sockets that no role has taken yet
	addrs   map[string]string              // the bound addresses of all listeners, taken or not

	offer     *hotrestart.Offer       // for the next process in a hot restart; nil without --proxy-handover
	inherited *hotrestart.Inheritance // from the previous process in a hot restart, or nil

	keeper    *hotrestart.Keeper // passes the proxy's sockets to systemd for a restart; nil without systemd
	restarted bool               // systemd has kept sockets, on which clients are waiting
}

// listen binds every listener of o, and returns an error for each address that it cannot bind. It
// reuses sockets kept by systemd or inherited from the previous process. It runs first, so that a
// busy port is found before the Raft log is opened or a cluster is joined. If certificates is not
// nil, the cluster's ports use TLS.
func listen(ctx context.Context, o config.Options, certificates *certs.Reloader, log *slog.Logger) (*listeners, error) {
	bound := &listeners{untaken: map[string]net.Listener{}, udp: map[string]*hotrestart.Packets{}, addrs: map[string]string{}}
	raw := map[string]net.Listener{} // without TLS, to be passed to the next process
	var errs []error
	var busy []busyPort
	if o.ProxyHandover != "" {
		var err error
		// In a hot restart, receive the sockets of the previous process.
		bound.inherited, err = hotrestart.Take(ctx, o.ProxyHandover)
		if err != nil {
			return nil, handoverError(o.ProxyHandover, err)
		}
	}
	all := o.Listeners()
	// After a restart by systemd, receive the sockets that systemd has kept.
	kept := takeKeptSockets(o, log)
	defer kept.closeUnused()
	bound.restarted = kept.restarted
	var proxyListeners []net.Listener
	for _, l := range all {
		var err error
		// Prefer a socket that systemd has kept, then a socket of the previous process, and then a new one.
		ln := kept.takeListener(l.Key())
		if ln == nil {
			ln = bound.inherited.Listener(l.Flag, l.Addr)
		}
		if ln == nil {
			err = kept.retryInUse(func() (err error) { // systemd may still hold the port for a moment
				ln, err = bindListener(ctx, l, all)
				return err
			})
		}
		if errors.Is(err, syscall.EADDRINUSE) {
			busy = append(busy, busyPort{Listener: l, err: err})
			continue
		}
		if err != nil {
			errs = append(errs, listenError(l, err))
			continue
		}
		raw[l.Key()] = ln
		if KeptDuringRestart(l) {
			proxyListeners = append(proxyListeners, ln)
		}
		bound.untaken[l.Key()] = withTLS(ln, l.Flag, o, certificates)
		bound.addrs[l.Key()] = ln.Addr().String()
	}
	// Each of the remaining steps runs only if nothing has failed so far: bind the UDP sockets,
	// prepare to pass the proxy's sockets to systemd (keeper), and prepare to pass all sockets to
	// the next process in a hot restart (offer).
	errs = append(errs, busyPortErrors(busy)...)
	if errs == nil {
		errs = bound.listenHTTP3(ctx, o, kept)
	}
	if errs == nil {
		var err error
		bound.keeper, err = hotrestart.NewKeeper(proxyListeners, bound.udp)
		if err != nil {
			errs = append(errs, err)
		}
	}
	if errs == nil && o.ProxyHandover != "" {
		var err error
		bound.offer, err = hotrestart.NewOffer(raw, bound.udp)
		if err == nil && bound.inherited == nil { // otherwise the previous process still listens on the path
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

// bindListener binds l. all lists every listener of the process, which decides whether a wildcard
// address covers both IP versions.
func bindListener(ctx context.Context, l config.Listener, all []config.Listener) (net.Listener, error) {
	if path, ok := l.UnixPath(); ok {
		return bindUnixSocket(ctx, path)
	}
	return (&net.ListenConfig{}).Listen(ctx, "tcp"+ipVersion(l, all), l.Addr)
}

// ipVersion returns "4" or "6" if l listens on a wildcard address and another listener has the same
// port on the wildcard address of the other IP version. Otherwise it returns "", and a wildcard
// listener accepts both versions.
func ipVersion(l config.Listener, all []config.Listener) string {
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

// bindUnixSocket binds a Unix socket that every user may connect to. Access is controlled by the
// permissions of its directory.
func bindUnixSocket(ctx context.Context, path string) (net.Listener, error) {
	if conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "unix", path); err == nil {
		_ = conn.Close()
		return nil, syscall.EADDRINUSE
	} else if errors.Is(err, syscall.ECONNREFUSED) {
		if info, err := os.Lstat(path); err == nil && info.Mode().Type() == os.ModeSocket {
			_ = os.Remove(path) // left by a process that has exited
		}
	}
	ln, err := (&net.ListenConfig{}).Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	// After a restart, the next process uses the same socket file.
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

// awaitSuccessor tells the previous process, if there is one, to stop, and then offers the
// listeners to the next process. It returns true once the next process serves, and false if ctx
// ends or the offer fails.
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

// listenHTTP3 binds a UDP socket for each HTTPS listener that serves HTTP/3.
func (l *listeners) listenHTTP3(ctx context.Context, o config.Options, kept *keptSockets) (errs []error) {
	for _, h := range o.HTTPListeners() {
		if !h.ServesHTTP3(&o) {
			continue
		}
		addr := l.addrs[h.Key()]
		var err error
		conn := l.inherited.Packets(addr)
		if conn == nil {
			conn = kept.takePackets(h.Key())
		}
		if conn == nil {
			err = kept.retryInUse(func() (err error) {
				conn, err = hotrestart.ListenPackets(ctx, addr)
				return err
			})
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("--proxy-http3=%s: %w\nhint: see which process has it: ss -lunp 'sport = :%s'   or --proxy-http3=off", o.ProxyHTTP3, err, addr[strings.LastIndexByte(addr, ':')+1:]))
			continue
		}
		l.udp[h.Key()] = conn
	}
	return errs
}

// takePackets returns the UDP socket that belongs to a listener, or nil. The caller must close it.
func (l *listeners) takePackets(flag string) net.PacketConn {
	conn := l.udp[flag]
	if conn == nil {
		return nil // a nil *Packets would be a non-nil interface value
	}
	delete(l.udp, flag)
	return conn
}

// take returns the listener of a flag, or nil if it is off. The caller must close it.
func (l *listeners) take(flag string) net.Listener {
	ln := l.untaken[flag]
	delete(l.untaken, flag)
	return ln
}

// takeMerged is like take for a flag that may have several addresses among all.
func (l *listeners) takeMerged(flag string, all []config.Listener) net.Listener {
	var taken []net.Listener
	for _, configured := range all {
		if configured.Flag == flag {
			taken = append(taken, l.take(configured.Key()))
		}
	}
	return mergeListeners(taken)
}

// close closes the listeners that were not taken.
func (l *listeners) close() {
	l.inherited.Close()
	l.closeSocketCopies()
	for _, ln := range l.untaken {
		_ = ln.Close() // it has no connections yet
	}
	for _, conn := range l.udp {
		_ = conn.Close()
	}
}

// closeSocketCopies closes the duplicates of the sockets that are kept for the next process.
func (l *listeners) closeSocketCopies() {
	l.keeper.Close()
	if l.offer != nil {
		l.offer.Close()
	}
}

// busyPort is a listener whose port is in use.
type busyPort struct {
	config.Listener
	err error
}

func (b busyPort) port() int {
	_, port, _ := net.SplitHostPort(b.Addr)
	n, _ := strconv.Atoi(port)
	return n
}

// address returns the address that could not be bound, or the zero value for a Unix socket or a host
// name that cannot be resolved.
func (b busyPort) address() netip.AddrPort {
	if _, isUnix := b.UnixPath(); isUnix {
		return netip.AddrPort{}
	}
	resolved, err := net.ResolveTCPAddr("tcp", b.Addr)
	if err != nil {
		return netip.AddrPort{}
	}
	ip, ok := netip.AddrFromSlice(resolved.IP)
	if !ok { // no host, as in ":80"
		ip = netip.IPv6Unspecified()
	}
	return netip.AddrPortFrom(ip.Unmap(), uint16(resolved.Port))
}

// secondStoreCommand starts a store on a machine where the default ports are in use.
const secondStoreCommand = "pingd --role=store --name=s2 --data=d2 --redis-addr=:7002 --raft-addr=:7102 --sentinel-addr=:7202 --admin-addr=:7302"

// busyPortErrors returns an error for each port that is in use. If another pingd process holds all
// of them, as when pingd is started twice, it returns a single error that says so.
func busyPortErrors(busy []busyPort) (errs []error) {
	if busy == nil {
		return nil
	}
	var addrs []netip.AddrPort
	for _, b := range busy {
		addrs = append(addrs, b.address())
	}
	owners := findPortOwners("/proc", addrs)
	first := owners[addrs[0]]
	// Is the owner another process with the same program name?
	self, _ := os.ReadFile("/proc/self/comm")
	alreadyRunning := first.name != "" && first.name == strings.TrimSpace(string(self)) && first.pid != os.Getpid()
	for i, b := range busy {
		alreadyRunning = alreadyRunning && owners[addrs[i]].pid == first.pid
		errs = append(errs, inUseError(b, owners[addrs[i]]))
	}
	if !alreadyRunning {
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
	return []error{fmt.Errorf("already running: process %d%s, which has --%s=%s\nhint: stop it: %s   or start a second store: %s",
		first.pid, where, busy[0].Flag, busy[0].Addr, stop, secondStoreCommand)}
}

// inUseError describes a port that is in use, and names its owner if that is known.
func inUseError(b busyPort, owner portOwner) error {
	if path, ok := b.UnixPath(); ok {
		return fmt.Errorf("--%s=%s: %w\nhint: see which process has it: ss -lxp src %s   or choose another path", b.Flag, b.Addr, b.err, path)
	}
	hint := fmt.Sprintf("see which process has it: ss -ltnp 'sport = :%d'", b.port())
	switch owner.pid {
	case 0: // the owner is unknown
	case os.Getpid():
		hint = "another listener of this process uses the port on all addresses"
	default:
		hint = fmt.Sprintf("%s (process %d) has it", owner.name, owner.pid)
	}
	return fmt.Errorf("--%s=%s: %w\nhint: %s   or choose another port, or any free port: --%[1]s=:0", b.Flag, b.Addr, b.err, hint)
}

// listenError adds the flag and a hint to an error from binding a listener.
func listenError(l config.Listener, err error) error {
	_, port, _ := net.SplitHostPort(l.Addr)
	hint := "choose another address with --" + l.Flag
	path, socket := l.UnixPath()
	switch {
	case socket:
		hint = "a path in a directory that exists and that this user may write to: ls -ld " + filepath.Dir(path)
	case errors.Is(err, syscall.EACCES):
		highPort := fmt.Sprintf("1%04s", port) // 80 becomes 10080
		hint = fmt.Sprintf("ports below 1024 require root; allow pingd with: setcap cap_net_bind_service=+ep $(command -v pingd)   or --%s=:%s", l.Flag, highPort)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		hint = "the host must be an address of this machine (ip -brief addr lists them): --bind, or --" + l.Flag
	}
	return fmt.Errorf("--%s=%s: %w\nhint: %s", l.Flag, l.Addr, err, hint)
}
