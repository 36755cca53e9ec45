//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"pingd/integration/testkit/procs"
)

// vipGroup is three machines that share an address.
type vipGroup struct {
	name      string
	network   *vipNetwork
	processes []*procs.Process
	watcher   *vipWatcher
}

const (
	vipPrefix  = "10.99.0."
	vipAddress = vipPrefix + "100"
)

// startVIP starts a system on a new network. The caller must close the network of a non-nil group,
// even after an error.
func startVIP(ctx context.Context, env *session, lab *procs.Lab, name string) (*vipGroup, error) {
	var binary string
	var err error
	if name == "pingd" {
		binary, err = env.Binary(ctx, lab)
	} else {
		binary, err = exec.LookPath("keepalived")
		if err != nil {
			err = fmt.Errorf("%w\nhint: apt-get install keepalived", err)
		}
	}
	if err != nil {
		return nil, err
	}
	g := &vipGroup{name: name, network: &vipNetwork{name: fmt.Sprintf("pgv%04x", rand.IntN(1<<16))}}
	if err := g.network.create(3); err != nil {
		return g, fmt.Errorf("%w\nhint: it needs root and network namespaces", err)
	}
	for i := range 3 {
		id := fmt.Sprintf("%s-h%d", name, i+1)
		dir, err := lab.Dir(id)
		if err != nil {
			return g, err
		}
		args := g.pingdArgs(dir, i)
		if name != "pingd" {
			if args, err = configureKeepalived(dir, i, name == "keepalived-fast"); err != nil {
				return g, err
			}
		}
		args = slices.Concat([]string{"netns", "exec", g.network.namespace(i), binary}, args)
		p, err := lab.Start(ctx, procs.Spec{Name: id, Path: "ip", Args: args, Workers: name != "pingd"})
		if err != nil {
			return g, err
		}
		g.processes = append(g.processes, p)
	}
	g.watcher, err = watchVIP(ctx, g.network.name+"-w", vipAddress)
	return g, err
}

func (g *vipGroup) pingdArgs(dir string, i int) []string {
	return []string{
		"--role=store,proxy", fmt.Sprintf("--name=h%d", i+1), "--data=" + dir, fmt.Sprintf("--bind=%s%d", vipPrefix, i+1), "--insecure",
		fmt.Sprintf("--join=%s1,%[1]s2,%[1]s3", vipPrefix), "--expect=3", "--proxy-addr=0.0.0.0:80", "--route=/ answer=200:served", "--vip=" + vipAddress + "/24",
	}
}

// configureKeepalived writes a configuration like the example in keepalived's manual, and returns
// the arguments that start keepalived with it.
func configureKeepalived(dir string, i int, fast bool) ([]string, error) {
	version, interval := 2, "1"
	if fast {
		version, interval = 3, "0.1"
	}
	text := fmt.Sprintf(`global_defs {
	vrrp_version %d
}
vrrp_instance visitors {
	state BACKUP
	interface eth0
	virtual_router_id 51
	priority %d
	advert_int %s
	virtual_ipaddress {
		%s/24
	}
}
`, version, 100-i, interval, vipAddress)
	file := filepath.Join(dir, "keepalived.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return nil, err
	}
	return []string{"--dont-fork", "--log-console", "--vrrp", "--use-file=" + file, "--pid=" + filepath.Join(dir, "pid"), "--vrrp_pid=" + filepath.Join(dir, "vrrp.pid")}, nil
}

// vipNetwork is a network in which each machine is a network namespace. It has two switches. All
// machines start on the first switch, and a machine is isolated by moving it to the second. The
// watcher, which probes the virtual address, is connected to both.
//
// The namespace NAME-s holds the switches br0 and br1, with the port pI for machine I and the ports
// w0 and w1 for the watcher. The watcher's namespace is NAME-w, and the machines' are NAME-1,
// NAME-2 and so on.
type vipNetwork struct {
	name string
	macs []string
}

func (n *vipNetwork) namespace(i int) string { return fmt.Sprintf("%s-%d", n.name, i+1) }

func (n *vipNetwork) create(hosts int) error {
	var script strings.Builder
	addLine := func(format string, args ...any) { fmt.Fprintf(&script, format+"\n", args...) }
	addLine("ip netns add %s-s; ip netns add %[1]s-w; ip -n %[1]s-w link set lo up", n.name)
	for b := range 2 {
		addLine("ip -n %s-s link add br%d type bridge; ip -n %[1]s-s link set br%[2]d up", n.name, b)
		addLine("ip -n %s-s link add w%d type veth peer name eth%[2]d netns %[1]s-w", n.name, b)
		addLine("ip -n %s-s link set w%d master br%[2]d up; ip -n %[1]s-w link set eth%[2]d up", n.name, b)
	}
	addLine("ip -n %s-w addr add %s250/24 dev eth0", n.name, vipPrefix)
	for i := range hosts {
		host := n.namespace(i)
		addLine("ip netns add %s; ip -n %[1]s link set lo up", host)
		addLine("ip -n %s-s link add p%d type veth peer name eth0 netns %s; ip -n %[1]s-s link set p%[2]d master br0 up", n.name, i, host)
		addLine("ip -n %s addr add %s%d/24 dev eth0; ip -n %[1]s link set eth0 up", host, vipPrefix, i+1)
	}
	if err := runShell("%s", script.String()); err != nil {
		return err
	}
	for i := range hosts {
		out, err := exec.Command("ip", "netns", "exec", n.namespace(i), "cat", "/sys/class/net/eth0/address").Output()
		if err != nil {
			return fmt.Errorf("read the hardware address of %s: %w", n.namespace(i), err)
		}
		n.macs = append(n.macs, strings.TrimSpace(string(out)))
	}
	return nil
}

func runShell(script string, args ...any) error {
	out, err := exec.Command("sh", "-ec", fmt.Sprintf(script, args...)).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, strings.TrimSpace(string(out)))
	}
	return nil
}

// hostByMAC returns the index of the machine that has a MAC address.
func (n *vipNetwork) hostByMAC(mac string) (int, error) {
	i := slices.Index(n.macs, mac)
	if i < 0 {
		return 0, fmt.Errorf("no machine holds the address (%q)", mac)
	}
	return i, nil
}

// unplug takes a machine's link down.
func (n *vipNetwork) unplug(i int) error { return runShell("ip -n %s-s link set p%d down", n.name, i) }

// plugIn connects a machine to the first switch again.
func (n *vipNetwork) plugIn(i int) error {
	return runShell("ip -n %s-s link set p%d master br0 up", n.name, i)
}

// removeVIP removes the virtual address from a machine, as a power loss would.
func (n *vipNetwork) removeVIP(i int) error {
	return runShell("ip -n %s addr del %s/24 dev eth0 2>/dev/null || ip -n %[1]s addr del %[2]s/32 dev eth0 2>/dev/null || true", n.namespace(i), vipAddress)
}

// isolate moves a machine to the second switch. Its link stays up.
func (n *vipNetwork) isolate(i int) error {
	return runShell("ip -n %s-s link set p%d master br1", n.name, i)
}

// close deletes the namespaces, and their interfaces with them.
func (n *vipNetwork) close() error {
	out, err := exec.Command("ip", "netns", "list").Output()
	errs := []error{err}
	for line := range strings.Lines(string(out)) {
		if name, _, _ := strings.Cut(strings.TrimSpace(line), " "); strings.HasPrefix(name, n.name+"-") {
			errs = append(errs, runShell("ip netns del %s", name))
		}
	}
	return errors.Join(errs...)
}
