package procs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"pingd/integration/testkit"
)

// Network is a network of hosts that can be cut off from one another, in one direction or in
// both. Each host is a Linux network namespace; a bridge joins them, which has a namespace
// too:
//
//	this process ── veth ─┐
//	host 1: eth0 ── veth ─┼─ bridge
//	host 2: eth0 ── veth ─┘
//
// It needs root, and is removed when the test ends. It is not safe for concurrent use.
type Network struct {
	Hosts     []Host
	Device    string // this process's interface
	name      string
	dropRules []dropRule
}

// dropRule is an iptables rule in the namespace ns that drops the packets from one IP address.
type dropRule struct{ ns, from string }

// NewNetwork creates a network of n hosts. The test fails if that is not permitted.
func NewNetwork(t testkit.TB, n int) *Network {
	t.Helper()
	testkit.Need(t, "ip", "iproute2")
	testkit.Need(t, "iptables", "iptables")
	testkit.NeedRoot(t)
	id := rand.IntN(1 << 16)
	nt := &Network{name: fmt.Sprintf("pgd%04x", id)}
	nt.Device = nt.name
	// Deleting the namespaces deletes their interfaces.
	AtEnd(t, `for ns in /run/netns/"$1"-*; do [ ! -e "$ns" ] || ip netns del "${ns##*/}" || exit 1; done`, nt.name)
	// 198.18.0.0/15 is reserved for network tests (RFC 2544).
	if err := nt.create(n, fmt.Sprintf("198.18.%d.", id%256)); err != nil {
		t.Fatalf("network namespaces are not permitted here: %v", err)
	}
	// Try one cut now, so that a missing permission is reported before the test relies on it.
	if err := errors.Join(nt.Cut(0, n-1), nt.Heal()); err != nil {
		t.Fatalf("iptables is not permitted in a network namespace here: %v", err)
	}
	return nt
}

func (nt *Network) create(n int, prefix string) error {
	bridge := nt.name + "-b"
	if err := nt.addNamespace(bridge); err != nil {
		return err
	}
	if err := ip("-n", bridge, "link", "add", "br0", "type", "bridge"); err != nil {
		return err
	}
	if err := ip("-n", bridge, "link", "set", "br0", "up"); err != nil {
		return err
	}
	for i := range n {
		host, addr := fmt.Sprintf("%s-%d", nt.name, i+1), fmt.Sprintf("%s%d", prefix, i+1)
		if err := nt.addNamespace(host); err != nil {
			return err
		}
		if err := nt.connectToBridge(bridge, fmt.Sprintf("p%d", i+1), "eth0", host, addr); err != nil {
			return err
		}
		nt.Hosts = append(nt.Hosts, Host{IP: addr, Under: []string{"ip", "netns", "exec", host}})
	}
	return nt.connectToBridge(bridge, "p0", nt.name, "", prefix+"254")
}

func (nt *Network) addNamespace(name string) error {
	if err := ip("netns", "add", name); err != nil {
		return err
	}
	return ip("-n", name, "link", "set", "lo", "up")
}

// connectToBridge connects a host to the bridge with a veth pair. An empty host stands for the
// namespace of this process.
func (nt *Network) connectToBridge(bridge, port, dev, host, addr string) error {
	add := []string{"-n", bridge, "link", "add", port, "type", "veth", "peer", "name", dev}
	in := []string{}
	if host != "" {
		in = []string{"-n", host}
		add = append(add, "netns", host)
	} else {
		add = append(add, "netns", strconv.Itoa(os.Getpid()))
	}
	steps := [][]string{
		add,
		{"-n", bridge, "link", "set", port, "master", "br0", "up"},
		append(in[:len(in):len(in)], "addr", "add", addr+"/24", "dev", dev),
		append(in[:len(in):len(in)], "link", "set", dev, "up"),
	}
	for _, s := range steps {
		if err := ip(s...); err != nil {
			return err
		}
	}
	return nil
}

// Cut drops all packets from one host to another, by their indexes in Hosts. The other
// direction stays open.
func (nt *Network) Cut(from, to int) error {
	// The last word of Under, "ip netns exec NAME", is the host's namespace.
	r := dropRule{ns: nt.Hosts[to].Under[3], from: nt.Hosts[from].IP}
	nt.dropRules = append(nt.dropRules, r)
	return r.runIptables("-I")
}

// Isolate cuts a host off from all others in both directions. This process still reaches
// it.
func (nt *Network) Isolate(host int) error {
	var errs []error
	for i := range nt.Hosts {
		if i != host {
			errs = append(errs, nt.Cut(host, i), nt.Cut(i, host))
		}
	}
	return errors.Join(errs...)
}

// Heal ends all cuts.
func (nt *Network) Heal() error {
	var errs []error
	for _, r := range nt.dropRules {
		errs = append(errs, r.runIptables("-D"))
	}
	nt.dropRules = nil
	return errors.Join(errs...)
}

func (r dropRule) runIptables(action string) error {
	return runProgram("ip", "netns", "exec", r.ns, "iptables", "-w", action, "INPUT", "-s", r.from, "-j", "DROP")
}

func ip(args ...string) error { return runProgram("ip", args...) }

func runProgram(name string, args ...string) error {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
