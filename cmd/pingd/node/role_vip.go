package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"pingd/cmd/pingd/timerslack"
	"pingd/kv/client"
	"pingd/kv/engine"
	"pingd/proxy/vip"
)

// virtualAddresses is the role that competes with the other proxies for the --vip addresses. Like
// keepalived, it keeps each address on one machine that can serve. The holder of an address is the
// process that has its lease in the store.
type virtualAddresses struct {
	*vip.Keeper           // acquires and renews the leases
	host        *vip.Host // adds and removes the addresses on this machine
}

func newVirtualAddresses(p *process) (role, error) {
	list, err := p.opts.VirtualAddresses()
	if err != nil {
		return nil, err
	}
	advertised, _ := netip.ParseAddr(p.advertise) // it may be a name
	host, err := vip.NewHost(vip.HostConfig{Addresses: list, Advertised: advertised, Cloud: p.opts.VIPNotify != "", DirectPorts: p.opts.DirectPorts, Log: p.log})
	if err != nil {
		return nil, err
	}
	cfg := vip.Config{Name: p.opts.Name, Addresses: list, Store: leaseStore{p.store}, Network: abortingHost{host, p.log}, Serves: p.proxy.Serves, Log: p.log}
	// A holder that stops renewing its lease has probably failed, and the backends on its machine
	// with it.
	cfg.Abandoned = func(holder string) {
		if host := p.owners.host(holder); host != "" {
			p.proxy.SuspectHost(host, holder+" stopped renewing its virtual address")
		}
	}
	if p.opts.VIPNotify != "" {
		cfg.Notify = p.notifyAddress
	}
	return virtualAddresses{vip.New(cfg), host}, nil
}

// deadConnectionDelay is how long connections at a removed address are kept. They continue if the address
// returns to this machine meanwhile, as it does in a hot restart or after a short outage of the store.
const deadConnectionDelay = 2 * time.Second

// abortingHost is a vip.Host that closes the connections to an address after it has removed the
// address.
type abortingHost struct {
	*vip.Host
	log *slog.Logger
}

// Remove implements vip.Network. The timer outlives the role, because the proxy stops later and waits
// for its connections.
func (h abortingHost) Remove(a vip.Address) error {
	time.AfterFunc(deadConnectionDelay, func() {
		aborted, err := h.AbortDeadConnections(a)
		if err != nil {
			h.log.Warn("could not close the connections at a virtual address that has moved", "address", a, "err", err)
		} else if aborted > 0 {
			h.log.Info("closed the connections at a virtual address that has moved", "address", a, "connections", aborted)
		}
	})
	return h.Host.Remove(a)
}

// Addrs returns nil, because this role has no listeners. The proxy's listeners serve the virtual
// addresses.
func (virtualAddresses) Addrs() map[string]string { return nil }

// Run implements role.
func (v virtualAddresses) Run(ctx context.Context) error {
	return errors.Join(v.Keeper.Run(ctx), v.host.Close())
}

// Close implements role.
func (v virtualAddresses) Close() error { return v.host.Close() }

// notifyAddress runs the --vip-notify command once. Only the first line of the error is published
// in the store, so the command's output, which may contain secrets, is put on a later line.
func (p *process) notifyAddress(ctx context.Context, a vip.Address, held bool) error {
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", p.opts.VIPNotify)
	cmd.Env = append(os.Environ(), "VIP="+a.Addr().String(), "VIP_STATE="+vip.StateName(held))
	// Killing only the shell would leave its children to move the address later.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	// Start the command with the kernel's default timer slack, not with the value that pingd has set
	// for itself.
	var out []byte
	err := timerslack.WithDefault(func() (err error) { out, err = cmd.CombinedOutput(); return err })
	if err == nil || errors.Is(err, exec.ErrWaitDelay) { // ErrWaitDelay: it succeeded, and left a background process
		return nil
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if output := strings.TrimSpace(string(out[:min(len(out), 1000)])); output != "" {
		return fmt.Errorf("%w\noutput: %s", err, output)
	}
	return err
}

// leaseStore keeps the leases of virtual addresses in the store.
type leaseStore struct{ *client.Client }

// swapTokenTTL is how long the store remembers a Swap in order to recognize a retry. No Swap is
// retried for that long.
const swapTokenTTL = 5 * time.Second

// Swap sets key to next if its value is old, and returns the resulting value.
func (s leaseStore) Swap(ctx context.Context, key, old, next string) (string, error) {
	// Once sends the command with a token, so that it is applied at most once. It can therefore be
	// retried on another node when a node is unresponsive, such as a leader whose machine has just
	// failed.
	reply, err := s.Once(ctx, swapTokenTTL, fmt.Sprintf("vip-%x", rand.Uint64()), "EVAL", engine.SwapScript, 1 /* number of keys */, key, old, next)
	if err != nil {
		return "", err
	}
	value, ok := reply.(string)
	if !ok {
		return "", fmt.Errorf("swap %s: %w", key, errUnexpectedReply)
	}
	return value, nil
}

var errUnexpectedReply = errors.New("unexpected reply from the store")
