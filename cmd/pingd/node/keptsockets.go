package node

import (
	"errors"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node/hotrestart"
)

// KeptDuringRestart reports whether a listener stays open while systemd restarts the service. Only
// the proxy's listeners do. For other nodes and for store clients a refused connection is better,
// because it makes them try another node at once.
func KeptDuringRestart(l config.Listener) bool { return strings.HasPrefix(l.Flag, "proxy-") }

// keptSockets are the sockets that systemd has kept during a restart and that are still configured.
type keptSockets struct {
	restarted       bool                           // systemd has passed sockets
	listeners       map[string]net.Listener        // by config.Listener.Key
	packets         map[string]*hotrestart.Packets // by the key of their TCP listener
	releaseDeadline time.Time                      // by then systemd should have closed the unneeded sockets
}

// releaseTimeout is how long systemd may take to close a socket that was removed from its store.
const releaseTimeout = 3 * time.Second

// takeKeptSockets takes the sockets from systemd's file descriptor store. It closes the sockets
// that o does not need, because they could occupy the port of a listener whose address has changed.
func takeKeptSockets(o config.Options, log *slog.Logger) *keptSockets {
	k := &keptSockets{listeners: map[string]net.Listener{}, packets: map[string]*hotrestart.Packets{}}
	stored, err := hotrestart.TakeStored()
	if err != nil {
		log.Warn("could not remove the sockets from the file descriptor store", "err", err)
	}
	if stored == nil {
		return k
	}
	defer stored.CloseUnused()
	k.restarted, k.releaseDeadline = true, time.Now().Add(releaseTimeout)
	all := o.Listeners()
	for _, l := range all {
		if !KeptDuringRestart(l) {
			continue
		}
		if ln := stored.Listener(l.Addr, ipVersion(l, all)); ln != nil {
			k.listeners[l.Key()] = ln
		}
	}
	for _, l := range o.HTTPListeners() {
		if ln := k.listeners[l.Key()]; ln != nil && l.ServesHTTP3(&o) {
			if conn := stored.Packets(ln.Addr().String()); conn != nil {
				k.packets[l.Key()] = conn
			}
		}
	}
	return k
}

// takeListener returns the listener with the given key, or nil. The caller must close it.
func (k *keptSockets) takeListener(key string) net.Listener {
	defer delete(k.listeners, key)
	return k.listeners[key]
}

// takePackets returns the UDP socket of the listener with the given key, or nil. The caller must
// close it.
func (k *keptSockets) takePackets(key string) *hotrestart.Packets {
	defer delete(k.packets, key)
	return k.packets[key]
}

// closeUnused closes the UDP sockets that were not taken because another listener failed.
func (k *keptSockets) closeUnused() {
	for _, conn := range k.packets {
		_ = conn.Close() // nothing was written
	}
}

// retryInUse calls bind, and retries while the port may still be held by systemd.
func (k *keptSockets) retryInUse(bind func() error) error {
	for {
		err := bind()
		if !errors.Is(err, syscall.EADDRINUSE) || time.Now().After(k.releaseDeadline) {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// restartTunnelGrace is how long WebSockets and --proxy-tcp connections may continue during a
// restart, unless --proxy-grace is set. It is short because these connections rarely end by
// themselves, and new clients wait until this process has exited.
const restartTunnelGrace = 3 * time.Second

// keepSocketsForRestart lets systemd hold the proxy's sockets until the next process runs. It does
// nothing if systemd has not started this process.
func (p *process) keepSocketsForRestart() {
	if p.listeners.keeper == nil {
		return
	}
	if err := p.listeners.keeper.Store(); err != nil {
		p.log.Warn("could not keep the ports open for the restart", "err", err)
		return
	}
	if _, given := p.opts.Given["proxy-grace"]; !given {
		time.AfterFunc(restartTunnelGrace, p.proxy.CloseTunnels)
	}
}
