//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// A virtual address moves to a machine that can serve, and only one machine holds it at a time.
func TestVirtualAddressMoves(t *testing.T) {
	net := procs.NewNetwork(t, 3)
	lab := procs.ForTest(t)
	address := net.Hosts[0].IP[:strings.LastIndexByte(net.Hosts[0].IP, '.')] + ".100"
	var join []string
	for _, h := range net.Hosts {
		join = append(join, h.IP)
	}
	var nodes []*procs.Process
	for i, h := range net.Hosts {
		name := fmt.Sprintf("h%d", i+1)
		dir, err := lab.Dir(name)
		if err != nil {
			t.Fatal(err)
		}
		// h.Under is the command that runs a program in the host's network namespace.
		args := slices.Concat(h.Under[1:], []string{
			pingdPath(t), "--role=store,proxy", "--name=" + name, "--data=" + dir, "--bind=" + h.IP, "--insecure", "--join=" + strings.Join(join, ","), "--expect=3",
			"--proxy-addr=0.0.0.0:80", "--route=/ answer=200:" + name, "--vip=" + address + "/24",
		})
		p, err := lab.Start(testkit.Context(t), procs.Spec{Name: name, Path: h.Under[0], Args: args})
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, p)
	}
	// neighbours sends ARP requests and collects the MAC addresses that reply.
	neighbours, err := procs.OpenNeighbours(net.Device)
	if err != nil {
		t.Fatal(err)
	}
	defer neighbours.Close()
	vip := netip.MustParseAddr(address)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 300 * time.Millisecond}
	// awaitMove waits until a host other than oldMAC serves the address, and returns that host's
	// MAC address.
	awaitMove := func(what string, oldMAC string) string {
		t.Helper()
		began, newMAC := time.Now(), oldMAC
		testkit.Await(t, func(context.Context) error {
			macs := neighbours.Ask(vip, 10*time.Millisecond)
			if len(macs) > 1 {
				t.Errorf("%s: several hosts hold the address: %v", what, macs)
			}
			if len(macs) == 0 || macs[0] == oldMAC {
				return fmt.Errorf("%s: ARP replies from %v", what, macs)
			}
			newMAC = macs[0]
			resp, err := client.Get("http://" + address + "/")
			if err != nil {
				return err
			}
			return resp.Body.Close()
		})
		t.Logf("%s: from %s to %s in %s", what, oldMAC, newMAC, time.Since(began).Round(time.Millisecond))
		return newMAC
	}
	// processAt returns the process on the machine with a MAC address.
	processAt := func(mac string) *procs.Process {
		t.Helper()
		for i, h := range net.Hosts {
			out, err := exec.Command(h.Under[0], append(h.Under[1:], "cat", "/sys/class/net/eth0/address")...).Output()
			if err != nil {
				t.Fatal(err)
			}
			if strings.TrimSpace(string(out)) == mac {
				return nodes[i]
			}
		}
		t.Fatalf("no machine has %s", mac)
		return nil
	}
	first := awaitMove("start", "")
	frozen := processAt(first)
	if err := frozen.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	second := awaitMove("frozen", first)
	if err := frozen.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if err := processAt(second).Kill(); err != nil {
		t.Fatal(err)
	}
	awaitMove("killed", second)
}
