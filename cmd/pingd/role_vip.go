package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"pingd/cmd/pingd/timerslack"
	"pingd/cmd/pingd/vip"
	"pingd/kv/client"
	"pingd/kv/engine"
)

// virtualAddresses competes for the addresses of --vip, as a role.
type virtualAddresses struct {
	*vip.Keeper
	host *vip.Host
}

func newVirtualAddresses(p *process) (role, error) {
	list, err := p.o.VirtualAddresses()
	if err != nil {
		return nil, err
	}
	host, err := vip.NewHost(list)
	if err != nil {
		return nil, err
	}
	if host.Loose != nil {
		p.log.Warn("virtual addresses move after 2.6 s instead of one: the kernel has no nftables", "err", host.Loose)
	}
	cfg := vip.Config{Name: p.o.Name, Addresses: list, Store: leaseStore{p.store}, Network: host, Serves: p.proxy.Serves, Log: p.log}
	if p.o.VIPNotify != "" {
		cfg.Notify = p.notifyAddress
	}
	return virtualAddresses{vip.New(cfg), host}, nil
}

// Addrs returns nothing: proxies listen at the addresses as at all others.
func (virtualAddresses) Addrs() map[string]string { return nil }

// Run implements role.
func (v virtualAddresses) Run(ctx context.Context) error {
	return errors.Join(v.Keeper.Run(ctx), v.host.Close())
}

// Close implements role.
func (v virtualAddresses) Close() error { return v.host.Close() }

// notifyTimeout bounds the command of --vip-notify.
const notifyTimeout = time.Minute

// notifyAddress runs the command of --vip-notify.
func (p *process) notifyAddress(a vip.Address, held bool) {
	state := "released"
	if held {
		state = "held"
	}
	ctx, cancel := context.WithTimeout(context.Background(), notifyTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", p.o.VIPNotify)
	cmd.Env = append(os.Environ(), "VIP="+a.Addr().String(), "VIP_STATE="+state)
	cmd.WaitDelay = time.Second
	var out []byte
	err := timerslack.Usual(func() (err error) { out, err = cmd.CombinedOutput(); return err })
	if err != nil {
		p.log.Error("the command of --vip-notify failed", "address", a, "state", state, "err", err, "output", strings.TrimSpace(string(out[:min(len(out), 1000)])))
	}
}

// leaseStore keeps the leases of virtual addresses.
type leaseStore struct{ *client.Client }

// onceTime is longer than any Swap is tried.
const onceTime = 5 * time.Second

func (s leaseStore) Swap(ctx context.Context, key, old, next string) (string, error) {
	// Once also asks the next node when one is silent, such as a leader whose machine has just gone.
	answer, err := s.Once(ctx, onceTime, fmt.Sprintf("vip-%x", rand.Uint64()), "EVAL", engine.SwapScript, 1, key, old, next)
	if err != nil {
		return "", err
	}
	now, ok := answer.(string)
	if !ok {
		return "", fmt.Errorf("swap %s: %w", key, errAnswer)
	}
	return now, nil
}

var errAnswer = errors.New("the store's answer is not understood")

// showAddresses prints who has the virtual addresses, since when and why. A lease that is not renewed
// shows only after a while.
func (e *env) showAddresses(ctx context.Context, store *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var first, last map[string]vip.Lease
	_ = store.Watch(ctx, vip.KeyPrefix, func(values map[string]string) {
		last = vip.Leases(values)
		if first == nil {
			first = last
		}
		wait := time.Duration(0)
		for ip, l := range last {
			if l.Holder != "" && l.N == first[ip].N && l.Run == first[ip].Run {
				wait = max(wait, l.Wait())
			}
		}
		if wait == 0 {
			cancel()
		}
		time.AfterFunc(wait, cancel)
	})
	var lines []string
	for ip, l := range last {
		line := "virtual address " + ip + ": "
		switch {
		case l.Rival != "":
			line += "no machine of the cluster, because another one uses it, with the hardware address " + l.Rival + "\nhint: give that machine another address"
		case l.Holder == "" || l.N == first[ip].N && l.Run == first[ip].Run:
			line += "nobody has it\nhint: journalctl -u pingd -g 'virtual address', on the proxies; if it is no longer used: pingd redis-cli DEL " + vip.KeyPrefix + ip
		default:
			line += l.Holder + ", since " + l.Since.Local().Format(time.DateTime)
		}
		if l.Why != "" && l.Rival == "" {
			first, hint, _ := strings.Cut(line, "\n")
			line = first + " (" + l.Why + ")"
			if hint != "" {
				line += "\n" + hint
			}
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	if len(lines) > 0 {
		fmt.Fprintf(e.out, "\n%s\n", strings.Join(lines, "\n"))
	}
}
