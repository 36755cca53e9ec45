//go:build e2e

package vip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"pingd/integration/testkit"
	"pingd/proxy/direct"
)

// testNetwork is a machine and a neighbour, each a network namespace. The goroutine of the test runs
// in the machine's namespace. The neighbour has the bridge br0 with the addresses 10.0.0.50/24 and
// fd00::50/64, and the machine's interfaces are plugged into that bridge.
//
// The tests play the part of the Keeper, and call the Host as follows. BeginRenewal(address,
// within) precedes a request to the store, and allows the time within for the reply; replyTimes[0]
// is the shortest allowance that the Keeper uses. Activate follows the reply, and makes the address
// answer for at most MaxActiveTime. It returns ErrLate if the reply took too long. A machine that
// does not hold the address calls Standby regularly instead, to keep the address silent.
type testNetwork struct {
	t           *testing.T
	neighbour   chan func()  // runs functions in the neighbour's namespace
	neighbourNS string       // for ip(8)
	listening   map[int]bool // by port
	host        *Host
	address     Address
}

func newTestNetwork(t *testing.T) *testNetwork {
	t.Parallel()
	testkit.NeedRoot(t)
	testkit.Need(t, "ip", "iproute2")
	testkit.Need(t, "nft", "nftables")
	enterNewNamespace := func() error {
		runtime.LockOSThread() // never unlocked: the thread ends with its goroutine
		return unix.Unshare(unix.CLONE_NEWNET)
	}
	n := &testNetwork{t: t, neighbour: make(chan func()), listening: map[int]bool{}}
	t.Cleanup(func() { close(n.neighbour) })
	go func() {
		for f := range n.neighbour {
			f()
		}
	}()
	n.must(enterNewNamespace())
	n.must(n.inNeighbour(func() error {
		n.neighbourNS = fmt.Sprint(unix.Gettid())
		return enterNewNamespace()
	}))
	const defaults = "ip link set lo up; sysctl -qw net.ipv6.conf.default.accept_dad=0 " +
		"net.ipv4.conf.all.promote_secondaries=0 net.ipv4.conf.default.promote_secondaries=0 net.ipv4.conf.all.arp_ignore=0 net.ipv4.conf.default.arp_ignore=0;"
	n.run(defaults + "sysctl -qw net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0")
	n.runInNeighbour(defaults + `ip link add br0 address 02:00:00:00:00:50 type bridge; ip link set br0 up
		ip address add 10.0.0.50/24 dev br0; ip address add fd00::50/64 dev br0 nodad`)
	return n
}

// forBothFamilies runs a test once with IPv4 and once with IPv6, on a machine whose eth0 has the
// address own.
func forBothFamilies(t *testing.T, test func(n *testNetwork, own, virtual string)) {
	t.Parallel()
	for name, addresses := range map[string][2]string{"IPv4": {"10.0.0.1/24", "10.0.0.100/24"}, "IPv6": {"fd00::1/64", "fd00::100/64"}} {
		t.Run(name, func(t *testing.T) {
			n := newTestNetwork(t)
			n.plug("eth0")
			n.run("ip address add " + addresses[0] + " dev eth0")
			test(n, addresses[0], addresses[1])
		})
	}
}

func (n *testNetwork) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *testNetwork) inNeighbour(f func() error) error {
	result := make(chan error)
	n.neighbour <- func() { result <- f() }
	return <-result
}

// shell runs a script in the namespace of the calling thread.
func shell(script string) (string, error) {
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

func (n *testNetwork) run(script string) string {
	n.t.Helper()
	out, err := shell(script)
	n.must(err)
	return out
}

func (n *testNetwork) runInNeighbour(script string) (out string) {
	n.t.Helper()
	n.must(n.inNeighbour(func() (err error) { out, err = shell(script); return err }))
	return out
}

// plug creates an interface of the machine.
func (n *testNetwork) plug(name string) {
	n.t.Helper()
	n.run(fmt.Sprintf("ip link add %s type veth peer name p%[1]s netns %s; ip link set %[1]s up", name, n.neighbourNS))
	n.runInNeighbour("ip link set p" + name + " master br0 up")
}

// open creates the Host for one address.
func (n *testNetwork) open(address string, cfg HostConfig) (err error) {
	n.address, err = ParseAddress(address)
	n.must(err)
	cfg.Addresses, cfg.Log = []Address{n.address}, slog.New(slog.DiscardHandler)
	host, err := NewHost(cfg)
	if err != nil {
		return err
	}
	if host.unfenced {
		n.t.Fatal("this test needs nftables in the kernel")
	}
	n.host = host
	return nil
}

// renew renews the address as its holder does, and reports whether the address is new.
func (n *testNetwork) renew() (fresh bool) {
	n.t.Helper()
	testkit.Await(n.t, func(context.Context) (err error) { // a busy machine may be late
		err = n.host.BeginRenewal(n.address, swapTimeout)
		if err == nil {
			fresh, err = n.host.Activate(n.address)
		}
		return err
	})
	return fresh
}

// stop gives the address up, and checks that nothing is left behind.
func (n *testNetwork) stop() {
	n.t.Helper()
	n.must(errors.Join(n.host.Remove(n.address), n.host.Close()))
	n.wantClean()
}

// wantClean checks that the machine has no table, address, rule or route of the virtual address.
func (n *testNetwork) wantClean() {
	n.t.Helper()
	state := n.run("nft list tables; ip -brief address; ip rule; ip -6 rule; ip route show table all")
	for _, trace := range []string{"pingd", n.address.Addr().String(), fmt.Sprint(routeTable(n.address.Addr()))} {
		if strings.Contains(state, trace) {
			n.t.Errorf("%s is left behind:\n%s", trace, state)
		}
	}
}

// defaultTTL leaves the TTL of a connection unchanged.
const defaultTTL = 0

// connects reports whether the neighbour can connect to a port of the machine, with the given TTL
// or defaultTTL.
func (n *testNetwork) connects(ip netip.Addr, port, ttl int) bool {
	n.t.Helper()
	if !n.listening[port] {
		listener, err := net.Listen("tcp", fmt.Sprint(":", port))
		n.must(err)
		n.t.Cleanup(func() { _ = listener.Close() })
		n.listening[port] = true
	}
	dialer := net.Dialer{Timeout: 200 * time.Millisecond, Control: withTTL(ip, ttl)}
	return n.inNeighbour(func() error {
		conn, err := dialer.Dial("tcp", netip.AddrPortFrom(ip, uint16(port)).String())
		if err == nil {
			_ = conn.Close()
		}
		return err
	}) == nil
}

// wantReachable renews the address until the neighbour, which has forgotten it, can connect to it.
func (n *testNetwork) wantReachable(what string) {
	n.t.Helper()
	testkit.Eventually(n.t, what+": a connection to "+n.address.String(), func() bool {
		n.runInNeighbour("ip neighbour flush dev br0")
		n.renew()
		return n.connects(n.address.Addr(), 80, defaultTTL)
	})
}

// wantSilent checks that the machine answers neither ARP and neighbour discovery nor packets that
// are sent directly to its hardware address. Each step is preceded by a call of refresh.
func (n *testNetwork) wantSilent(what string, refresh func()) {
	n.t.Helper()
	ip := n.address.Addr().String()
	n.runInNeighbour("ip neighbour flush dev br0")
	refresh()
	n.connects(n.address.Addr(), 80, defaultTTL)
	if entry := n.runInNeighbour("ip neighbour show " + ip); strings.Contains(entry, "lladdr") {
		n.t.Errorf("%s: the neighbour has resolved the address: %s", what, entry)
	}
	n.pinNeighbourEntry()
	refresh()
	if n.connects(n.address.Addr(), 80, defaultTTL) {
		n.t.Errorf("%s: the address accepts connections", what)
	}
	n.runInNeighbour("ip neighbour del " + ip + " dev br0")
}

// pinNeighbourEntry makes the neighbour send packets for the address to eth0.
func (n *testNetwork) pinNeighbourEntry() {
	eth0, err := net.InterfaceByName("eth0")
	n.must(err)
	n.runInNeighbour(fmt.Sprintf("ip neighbour replace %s lladdr %s dev br0", n.address.Addr(), eth0.HardwareAddr))
}

func (n *testNetwork) standby() { n.t.Helper(); n.must(n.host.Standby(n.address)) }

// sourceFor returns the source address that the machine picks for a connection.
func (n *testNetwork) sourceFor(ip string) string {
	conn, err := net.Dial("udp", net.JoinHostPort(ip, "9"))
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP.String()
}

// peer returns the neighbour's address in the family of the virtual address.
func (n *testNetwork) peer() string {
	if n.address.Addr().Is4() {
		return "10.0.0.50"
	}
	return "fd00::50"
}

func withoutPrefix(address string) string { return strings.Split(address, "/")[0] }

// The kernel keeps the deadline of an address, and refuses a renewal that comes too late.
func TestKernelKeepsDeadline(t *testing.T) {
	forBothFamilies(t, func(n *testNetwork, _, virtual string) {
		n.must(n.open(virtual, HostConfig{}))
		n.wantReachable("renewed")
		n.must(n.host.BeginRenewal(n.address, replyTimes[0]))
		time.Sleep(replyTimes[0] + n.host.MaxActiveTime())
		if _, err := n.host.Activate(n.address); !errors.Is(err, ErrLate) {
			n.t.Errorf("a renewal after the end of its lease: %v", err)
		}
		n.wantSilent("after the deadline", func() {})

		// A late reply gets no more than the rest of the lease.
		n.must(n.host.BeginRenewal(n.address, replyTimes[0]))
		leaseEnd := time.Now().Add(replyTimes[0] + n.host.MaxActiveTime())
		time.Sleep(300 * time.Millisecond)
		if _, err := n.host.Activate(n.address); !errors.Is(err, ErrLate) {
			n.must(err)
		}
		time.Sleep(time.Until(leaseEnd))
		// The fence lets packets pass only while its nftables set heldSet contains flagKey.
		fence := n.host.addresses[n.address].fence
		for _, table := range fence.tables {
			if held, err := fence.contains(table, heldSet, flagKey); held || err != nil {
				n.t.Errorf("family %d: the address is held after the end of the lease (%v)", table.Family, err)
			}
		}

		n.run("nft flush ruleset")
		n.wantReachable("after nft flush ruleset")
		time.Sleep(n.host.MaxActiveTime())
		n.wantSilent("after nft flush ruleset and the deadline", func() {})
		n.stop()
	})
}

// Every nftables transaction makes a running nft or iptables-save start its listing again, so
// renewals must not use transactions. The test watches the ruleset: the first change that it sees
// must be the table "marker", which the test itself adds after the renewals.
func TestRenewalIsNoTransaction(t *testing.T) {
	forBothFamilies(t, func(n *testNetwork, _, virtual string) {
		n.must(n.open(virtual, HostConfig{}))
		n.renew()
		monitor := nftables.NewMonitor(nftables.WithMonitorEventBuffer(100))
		events, err := new(nftables.Conn).AddMonitor(monitor)
		n.must(err)
		for range 5 {
			n.renew()
			n.standby()
		}
		n.run("nft add table ip marker")
		event := <-events
		if table, ok := event.Data.(*nftables.Table); !ok || table.Name != "marker" {
			n.t.Errorf("the ruleset was changed: %+v", event)
		}

		n.must(monitor.Close())
		for range events { // lets the library's goroutine end
		}

		// Administrators save the complete ruleset, and load it at the next boot.
		n.run(`saved=$(nft list ruleset); printf 'flush ruleset\n%s\n' "$saved" | nft -f -`)
		n.wantReachable("with a restored ruleset")
		n.stop()
	})
}

// However the interface is restarted, the virtual address must not displace the machine's own
// address as the source of its connections.
func TestOwnAddressSurvivesInterfaceRestarts(t *testing.T) {
	forBothFamilies(t, func(n *testNetwork, own, virtual string) {
		n.must(n.open(virtual+" dev=eth0", HostConfig{}))
		ownIP := withoutPrefix(own)
		restarts := []struct {
			name string
			run  func()
		}{
			{"flush", func() { n.run("ip address flush dev eth0 scope global") }},
			{"down and up", func() {
				n.run("ip link set eth0 down; ip address flush dev eth0")
				if err := n.host.BeginRenewal(n.address, swapTimeout); err == nil || !strings.Contains(err.Error(), "eth0 is down") {
					n.t.Errorf("while the link is down: %v", err)
				}
				n.run("ip link set eth0 up")
			}},
			{"deleted and created", func() { n.run("ip link del eth0"); n.plug("eth0") }},
		}
		n.renew()
		for _, restart := range restarts {
			restart.run()
			if !n.renew() { // before the machine's own address is back
				n.t.Errorf("%s: the address is not announced again", restart.name)
			}
			n.run("ip address add " + own + " dev eth0")
			n.wantReachable(restart.name)
			testkit.Eventually(n.t, restart.name+": a connection to "+ownIP, func() bool { return n.connects(netip.MustParseAddr(ownIP), 80, defaultTTL) })
			if source := n.sourceFor(n.peer()); source != ownIP {
				n.t.Errorf("%s: connections come from %s", restart.name, source)
			}
		}
		n.stop()
		if source := n.sourceFor(n.peer()); source != ownIP {
			n.t.Errorf("after the stop, connections come from %s", source)
		}
	})
}

// With a /32 of its own and an on-link gateway, as in some clouds, the kernel takes the interface's
// first address as the source.
func TestVirtualAddressIsNotTheFallbackSource(t *testing.T) {
	for _, arpIgnore := range []int{0, 3} {
		t.Run(fmt.Sprint("arp_ignore=", arpIgnore), func(t *testing.T) {
			n := newTestNetwork(t)
			n.plug("eth0")
			n.run(fmt.Sprint("sysctl -qw net.ipv4.conf.all.arp_ignore=", arpIgnore))
			n.must(n.open("10.0.0.100/32 dev=eth0", HostConfig{}))
			n.renew()
			n.run("ip address add 10.0.0.1/32 dev eth0; ip route add default via 10.0.0.50 dev eth0 onlink")
			n.wantReachable("through the default route")
			if source := n.sourceFor("192.0.2.1"); source != "10.0.0.1" {
				t.Errorf("connections come from %s", source)
			}
			n.stop()
		})
	}
}

// The machine has no address of its own in the network of the virtual address.
func TestAddressInAnotherNetwork(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ virtual, sysctl string }{
		{"10.0.0.100/24", "rp_filter=1"}, {"10.0.0.100/24", "arp_ignore=2"}, {"10.0.0.100/24", "arp_ignore=3"}, {"fd00::100/64", "rp_filter=0"},
	} {
		t.Run(c.virtual+" "+c.sysctl, func(t *testing.T) {
			n := newTestNetwork(t)
			n.plug("eth1")
			n.run(`ip link add eth0 type veth peer name uplink; ip link set eth0 up; ip link set uplink up
				ip address add 192.168.1.2/24 dev eth0; ip route add default via 192.168.1.1
				ip address add fd01::2/64 dev eth0; ip route add default via fd01::1
				ip route add 172.16.0.0/24 dev eth1; ip route add 172.17.0.0/24 via 172.16.0.1
				sysctl -qw net.ipv4.conf.all.` + c.sysctl)
			const listRoutes = "ip -4 route | sed 's/ linkdown//'; ip -6 route show proto boot | sed 's/ linkdown//'"
			before := n.run(listRoutes)
			n.must(n.open(c.virtual+" dev=eth1", HostConfig{}))
			source := n.sourceFor(n.peer())
			n.wantReachable("at first")
			if got := n.sourceFor(n.peer()); got != source {
				t.Errorf("connections come from %s, and came from %s before", got, source)
			}
			n.stop()
			if after := n.run(listRoutes); after != before {
				t.Errorf("routes before:\n%safter:\n%s", before, after)
			}

			// The next process removes what a killed process has left.
			n.must(n.open(c.virtual+" dev=eth1", HostConfig{}))
			n.renew()
			n.run("ip address flush dev eth1 to " + n.address.Addr().String())
			n.must(n.open(c.virtual+" dev=eth1", HostConfig{}))
			n.standby()
			n.must(n.host.Close())
			n.wantClean()
		})
	}
}

// A cloud agent may configure the virtual address permanently. pingd leaves it configured, and
// keeps it silent while this machine is not the holder.
func TestAddressOfCloudAgent(t *testing.T) {
	forBothFamilies(t, func(n *testNetwork, own, virtual string) {
		ip := withoutPrefix(virtual)
		wantPermanent := func(what string) {
			n.t.Helper()
			if config := n.run("ip -oneline address show to " + ip); !strings.Contains(config, "valid_lft forever") {
				n.t.Errorf("%s: the agent's address is now %q", what, config)
			}
		}
		n.must(n.open(virtual, HostConfig{Cloud: true}))
		n.renew()
		n.run("ip address replace " + ip + " dev eth0 noprefixroute")
		n.wantReachable("configured by the agent")
		n.must(n.host.Remove(n.address))
		n.wantSilent("released", n.standby)
		wantPermanent("released")
		if source := n.sourceFor(n.peer()); source != withoutPrefix(own) {
			n.t.Errorf("connections come from %s", source)
		}
		n.run("nft flush ruleset")
		n.wantSilent("after nft flush ruleset", n.standby)
		n.must(n.host.Close())
		n.wantSilent("stopped", func() {})

		n.must(n.open(virtual, HostConfig{}))
		n.wantReachable("restarted")
		wantPermanent("restarted")
		n.run("ip address flush dev eth0 to " + ip)
		n.wantReachable("removed by the agent")
		n.stop()
	})
}

// NewHost refuses an address on which the machine itself depends, and an address without an
// interface.
func TestOwnAddressIsRefused(t *testing.T) {
	forBothFamilies(t, func(n *testNetwork, own, virtual string) {
		wantError := func(address string, cfg HostConfig, want string) {
			n.t.Helper()
			if err := n.open(address, cfg); err == nil || !strings.Contains(err.Error(), want) {
				n.t.Errorf("%s: %v, want %q", address, err, want)
			}
		}
		ip := withoutPrefix(own)
		wantError(own, HostConfig{}, ip+" is an address of eth0 already")
		wantError(own+" dev=eth0", HostConfig{Cloud: true, Advertised: netip.MustParseAddr(ip)}, "this machine depends on it")
		n.run("ip route add default via " + n.peer())
		wantError(own+" dev=eth0", HostConfig{Cloud: true}, "this machine depends on it")
		wantError("192.0.2.1/24", HostConfig{}, "no interface has an address in the network")
		wantError(virtual+" dev=eth7", HostConfig{}, "no such network interface")
		n.wantClean()
	})
}

// The error names the capability that the process lacks.
func TestMissingCapabilityIsNamed(t *testing.T) {
	t.Parallel()
	for name, capability := range map[string]int{"NET_ADMIN": unix.CAP_NET_ADMIN, "NET_RAW": unix.CAP_NET_RAW} {
		t.Run(name, func(t *testing.T) {
			n := newTestNetwork(t)
			n.plug("eth0")
			// Capabilities belong to a thread, and programs that root starts get all of them back.
			header := &unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
			var sets [2]unix.CapUserData
			n.must(unix.Capget(header, &sets[0]))
			sets[0].Effective &^= 1 << capability
			n.must(unix.Capset(header, &sets[0]))
			if err := n.open("10.0.0.100/24 dev=eth0", HostConfig{}); err == nil || !strings.Contains(err.Error(), "lacks "+name+"\nhint:") {
				t.Errorf("got %v", err)
			}
			n.wantClean()
		})
	}
}

// hideNftables makes the calling thread see a kernel without netfilter's netlink protocol.
func hideNftables() error {
	const numberOffset, domainOffset, protocolOffset = 0, 16, 32 // in seccomp_data, little-endian
	load := func(offset uint32) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset}
	}
	skipUnless := func(value uint32, count uint8) unix.SockFilter {
		return unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: value, Jf: count}
	}
	// A seccomp filter that fails socket(AF_NETLINK, _, NETLINK_NETFILTER). Each skip leads to the
	// last instruction.
	program := []unix.SockFilter{
		load(numberOffset), skipUnless(unix.SYS_SOCKET, 5),
		load(domainOffset), skipUnless(unix.AF_NETLINK, 3),
		load(protocolOffset), skipUnless(unix.NETLINK_NETFILTER, 1),
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPROTONOSUPPORT)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	filter := &unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(filter))); errno != 0 {
		return errno
	}
	return nil
}

// Without nftables, addresses rely on their lifetime.
func TestWithoutFence(t *testing.T) {
	n := newTestNetwork(t)
	n.plug("eth0")
	n.run("ip address add 10.0.0.1/24 dev eth0")
	n.must(hideNftables())
	n.address = Address{Prefix: netip.MustParsePrefix("10.0.0.100/24")}
	var log syncLog
	var err error
	n.host, err = NewHost(HostConfig{Addresses: []Address{n.address}, Log: slog.New(slog.NewTextHandler(&log, nil))})
	n.must(err)
	if !strings.Contains(log.String(), "the kernel has no nftables") || !strings.Contains(log.String(), "protocol not supported") {
		t.Errorf("the log says %q", &log)
	}
	n.wantReachable("without a fence")
	n.must(n.host.BeginRenewal(n.address, replyTimes[0]))
	time.Sleep(replyTimes[0] + unfencedSlack)
	if _, err := n.host.Activate(n.address); !errors.Is(err, ErrLate) {
		t.Errorf("a late renewal: %v", err)
	}
	n.must(errors.Join(n.host.Remove(n.address), n.host.Close()))
	if left := n.run("ip address show to 10.0.0.100"); left != "" {
		t.Errorf("left behind: %s", left)
	}
}

// awaitClaim probes until a claim satisfies the condition, and returns all claims up to that one.
func (n *testNetwork) awaitClaim(what string, condition func(Claim) bool) (claims []Claim) {
	n.t.Helper()
	testkit.Eventually(n.t, what, func() bool {
		n.renew()
		n.must(n.host.Probe(n.address))
		found := false
		for range 3 {
			time.Sleep(probeTime)
			if claim := n.host.Claim(n.address); claim.From != "" {
				claims = append(claims, claim)
				found = found || condition(claim)
			}
		}
		return found
	})
	return claims
}

// A claim is verified only if the device that made it also reacts to a ping.
func TestOnlyRealMachinesAreRivals(t *testing.T) {
	forBothFamilies(t, func(n *testNetwork, _, virtual string) {
		const neighbourMAC = "02:00:00:00:00:50"
		ip := withoutPrefix(virtual)
		// The machine's second interface answers ARP too. The neighbour answers on behalf of the
		// address without using it, as a switch with ARP suppression does.
		n.plug("eth1")
		n.run("ip address add 10.0.0.2/24 dev eth1")
		n.runInNeighbour("ip address add " + ip + " dev br0; nft 'add table inet t; add chain inet t in { type filter hook input priority 0; }'\n" +
			"nft add rule inet t in icmp type echo-request drop; nft add rule inet t in icmpv6 type echo-request drop")
		n.must(n.open(virtual+" dev=eth0", HostConfig{}))
		if n.address.Addr().Is4() { // otherwise the neighbour could ask for the machine from the address
			n.runInNeighbour("sysctl -qw net.ipv4.conf.all.arp_announce=2")
		}
		for _, claim := range n.awaitClaim("the neighbour's claim", func(c Claim) bool { return c.From == neighbourMAC }) {
			if claim != (Claim{From: neighbourMAC}) {
				n.t.Errorf("got %+v", claim)
			}
		}
		n.runInNeighbour("nft flush ruleset")
		n.awaitClaim("a verified claim", func(c Claim) bool { return c == Claim{From: neighbourMAC, Verified: true} })
		n.stop()
	})
}

// A rival is verified even if the machine has no address of its own from which to ping it.
func TestRivalInAnotherNetwork(t *testing.T) {
	n := newTestNetwork(t)
	n.plug("eth0")
	n.must(n.open("10.0.0.50/24 dev=eth0", HostConfig{}))
	n.awaitClaim("a verified claim", func(c Claim) bool { return c.Verified })
	n.stop()
}

// A direct-return backend has the address on lo, and serves its ports whether or not it is the holder.
func TestDirectReturnPorts(t *testing.T) {
	forBothFamilies(t, func(n *testNetwork, _, virtual string) {
		const port = 5432
		ip := netip.MustParsePrefix(virtual).Addr()
		n.run(fmt.Sprintf("ip address add %s dev lo", ip))
		n.must(n.open(virtual, HostConfig{DirectPorts: func(netip.Addr) []uint16 { return []uint16{port} }}))
		n.wantSilent("on lo", n.standby)
		n.pinNeighbourEntry()
		n.run("sysctl -qw net.ipv4.conf.all.arp_announce=2")
		testkit.Eventually(n.t, "a connection from the balancer", func() bool { n.standby(); return n.connects(ip, port, direct.ForwardedTTL) })
		n.standby()
		if n.connects(ip, 80, direct.ForwardedTTL) {
			n.t.Error("another port is open")
		}
		n.wantReachable("held")
		n.renew()
		if n.connects(ip, port, defaultTTL) {
			n.t.Error("a connection has bypassed the balancer")
		}
		n.must(errors.Join(n.host.Remove(n.address), n.host.Close()))
		n.run(fmt.Sprintf("ip address del %s/%d dev lo", ip, ip.BitLen()))
		n.wantClean()
	})
}

// withTTL returns a net.Dialer.Control that sets the TTL or hop limit, unless ttl is 0.
func withTTL(to netip.Addr, ttl int) func(_, _ string, c syscall.RawConn) error {
	level, option := unix.IPPROTO_IP, unix.IP_TTL
	if to.Is6() {
		level, option = unix.IPPROTO_IPV6, unix.IPV6_UNICAST_HOPS
	}
	return func(_, _ string, c syscall.RawConn) (err error) {
		if ttl == 0 {
			return nil
		}
		controlErr := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, ttl) })
		return errors.Join(controlErr, err)
	}
}
