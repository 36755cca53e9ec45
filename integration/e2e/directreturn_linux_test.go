//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"pingd/integration/testkit"
	"pingd/integration/testkit/manual"
	"pingd/integration/testkit/procs"
)

// With direct return, the proxy that holds a virtual address (the holder) forwards only the
// client's packets, using nftables. The backend has the same address on its loopback interface and
// responds to the client directly. A flow is the assignment of one connection to a backend. The
// proxies share flows through the store, so that connections survive a move of the address. The
// tests take their settings and commands from this document.
const directManual = "docs/direct-return.md"

// directLAN is a network with a client, in which a virtual address has direct return on port 7000.
type directLAN struct {
	t       *testing.T
	lan     *procs.LAN
	client  *procs.Machine
	virtual netip.Addr
}

// directConn is a connection to the virtual address.
type directConn struct {
	net.Conn
	reader  *bufio.Reader
	backend string // the name in the backend's greeting
}

func (d *directLAN) run(m *procs.Machine, script string) string {
	d.t.Helper()
	output, err := m.Run(testkit.Context(d.t), script)
	if err != nil {
		d.t.Fatal(err)
	}
	return output
}

// await waits until a script succeeds.
func (d *directLAN) await(m *procs.Machine, script string) {
	d.t.Helper()
	testkit.Await(d.t, func(ctx context.Context) error {
		_, err := m.Run(ctx, script)
		if err != nil {
			testkit.Sleep(ctx, 100*time.Millisecond) // each attempt starts several programs
		}
		return err
	})
}

func (d *directLAN) start(m *procs.Machine, name, command string) *procs.Process {
	d.t.Helper()
	p, err := m.Start(testkit.Context(d.t), name, command)
	if err != nil {
		d.t.Fatal(err)
	}
	return p
}

// addMachine adds a machine with pingd and an IPv6 address.
func (d *directLAN) addMachine(name string) *procs.Machine {
	m := d.lan.AddMachine(name)
	m.Install(pingdPath(d.t), "pingd")
	d.run(m, "ip address add "+ipv6Of(m)+"/64 dev eth0 nodad")
	return m
}

func ipv6Of(m *procs.Machine) string { return "fd00::" + strings.TrimPrefix(m.IP, "10.0.0.") }

// addBackend adds a machine whose application greets each client with the machine's name and the client's
// address. For each number that the client sends, the application sends as many bytes.
func (d *directLAN) addBackend(name string) *procs.Machine {
	m := d.addMachine(name)
	var listener net.Listener
	if err := m.InNetwork(func() (err error) { listener, err = net.Listen("tcp", ":7000"); return err }); err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				stop := context.AfterFunc(d.t.Context(), func() { _ = conn.Close() })
				defer stop()
				defer conn.Close()
				fmt.Fprintln(conn, name, conn.RemoteAddr())
				for lines := bufio.NewScanner(conn); lines.Scan(); {
					size, _ := strconv.Atoi(lines.Text())
					_, _ = conn.Write(make([]byte, size))
				}
			}()
		}
	}()
	return m
}

// connect opens a connection from the client. It uses the source address from, if that is valid.
func (d *directLAN) connect(from netip.Addr) (*directConn, error) {
	dialer := net.Dialer{Timeout: testkit.Patience, KeepAlive: -1}
	if from.IsValid() {
		dialer.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0))
	}
	c := &directConn{}
	err := d.client.InNetwork(func() (err error) {
		c.Conn, err = dialer.Dial("tcp", netip.AddrPortFrom(d.virtual, 7000).String())
		return err
	})
	if err != nil {
		return nil, err
	}
	d.t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(testkit.Patience))
	c.reader = bufio.NewReader(c)
	var seen string
	if _, err := fmt.Fscanln(c.reader, &c.backend, &seen); err != nil {
		return nil, err
	}
	if seen != c.LocalAddr().String() {
		d.t.Errorf("%s sees the client as %s, not as %s", c.backend, seen, c.LocalAddr())
	}
	return c, nil
}

// connectMany opens enough connections that every backend gets some.
func (d *directLAN) connectMany() (conns []*directConn) {
	d.t.Helper()
	for range 100 {
		c, err := d.connect(netip.Addr{})
		if err != nil {
			d.t.Fatal(err)
		}
		conns = append(conns, c)
	}
	return conns
}

// awaitBackends waits until new connections reach exactly these backends, and returns the connections.
func (d *directLAN) awaitBackends(want ...string) (conns []*directConn) {
	d.t.Helper()
	testkit.Await(d.t, func(ctx context.Context) error {
		conns = d.connectMany()
		var got []string
		for _, c := range conns {
			got = append(got, c.backend)
		}
		slices.Sort(got)
		if got = slices.Compact(got); slices.Equal(got, want) {
			return nil
		}
		for _, c := range conns {
			_ = c.Close()
		}
		testkit.Sleep(ctx, 100*time.Millisecond)
		return fmt.Errorf("connections reach %v, want %v", got, want)
	})
	return conns
}

func (c *directConn) request(size int) error {
	_ = c.SetDeadline(time.Now().Add(testkit.Patience))
	_, err := fmt.Fprintln(c, size)
	return err
}

func (c *directConn) download(size int) error {
	if err := c.request(size); err != nil {
		return err
	}
	_, err := io.CopyN(io.Discard, c.reader, int64(size))
	return err
}

// checkAlive sends a request on all connections at once, and expects all responses.
func (d *directLAN) checkAlive(after string, conns []*directConn) {
	d.t.Helper()
	d.sendRequests(after, conns)
	d.readResponses(after, conns)
}

func (d *directLAN) sendRequests(after string, conns []*directConn) {
	d.t.Helper()
	for _, c := range conns {
		if err := c.request(1); err != nil {
			d.t.Fatalf("after %s, a connection to %s broke: %v", after, c.backend, err)
		}
	}
}

func (d *directLAN) readResponses(after string, conns []*directConn) {
	d.t.Helper()
	for _, c := range conns {
		if _, err := c.reader.ReadByte(); err != nil {
			d.t.Fatalf("after %s, a connection to %s broke: %v", after, c.backend, err)
		}
	}
}

// splitByBackend returns the connections to a backend, and the other connections.
func splitByBackend(conns []*directConn, backend string) (matching, others []*directConn) {
	for _, c := range conns {
		if c.backend == backend {
			matching = append(matching, c)
		} else {
			others = append(others, c)
		}
	}
	return matching, others
}

// awaitHolder waits until one of the machines has the virtual address, and returns its index.
func (d *directLAN) awaitHolder(machines []*procs.Machine) (index int) {
	d.t.Helper()
	testkit.Eventually(d.t, "a machine holds the address", func() bool {
		index = slices.IndexFunc(machines, func(m *procs.Machine) bool {
			return strings.Contains(d.run(m, "ip address show dev eth0"), " "+d.virtual.String()+"/")
		})
		return index >= 0
	})
	return index
}

// checkClean fails if pingd has left a rule, an address or an ARP setting on a machine.
func (d *directLAN) checkClean(m *procs.Machine) {
	d.t.Helper()
	state := d.run(m, "nft list tables; ip address")
	if strings.Contains(state, "pingd") || strings.Contains(state, " "+d.virtual.String()+"/") {
		d.t.Errorf("left behind on %s:\n%s", m.Name, state)
	}
	got := d.run(m, "cd /proc/sys/net/ipv4/conf/eth0; cat arp_ignore arp_announce")
	if want := d.run(m, "cd /proc/sys/net/ipv4/conf/default; cat arp_ignore arp_announce"); got != want {
		d.t.Errorf("the ARP settings of %s are %q, want %q", m.Name, got, want)
	}
}

// Three machines each act as store, balancer and backend. A fourth backend does not run pingd.
// Connections must survive changes of the backends and the restart or loss of the address's holder.
func TestDirectReturn(t *testing.T) {
	t.Parallel()
	for name, virtual := range map[string]string{"IPv4": "10.0.0.100", "IPv6": "fd00::100"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testDirectReturn(&directLAN{t: t, lan: procs.NewLAN(t), virtual: netip.MustParseAddr(virtual)})
		})
	}
}

func testDirectReturn(d *directLAN) {
	t := d.t
	proxies := []*procs.Machine{d.addBackend("h1"), d.addBackend("h2"), d.addBackend("h3")}
	h1, plain := proxies[0], d.addBackend("plain")
	d.client = d.addMachine("client")
	settings, plainAddr := manual.Block(t, directManual, "Direct return", "return=direct"), plain.IP+":7000"
	if d.virtual.Is6() { // the first three backends keep their IPv4 addresses
		settings = manual.Replace(t, manual.Replace(t, settings, "10.0.0.100/24", "fd00::100/64"), "10.0.0.100:", "[fd00::100]:")
		plainAddr = "[" + ipv6Of(plain) + "]:7000"
	}
	var nodes []*procs.Process
	for _, m := range proxies {
		m.WriteFile("/etc/pingd.conf", settings, 0o644)
		nodes = append(nodes, d.start(m, "pingd", "pingd --config=/etc/pingd.conf --role=store,proxy --bind=0.0.0.0 --advertise="+m.IP+" --insecure --join=h1,h2,h3 --expect=3"))
	}
	// Register the backends, and two that direct return cannot serve: one in another network and
	// one with another port.
	register := manual.Block(t, directManual, "Direct return", "redis-cli")
	d.await(h1, register+"\n"+strings.NewReplacer("h1", "h2", ".1:", ".2:").Replace(register)+"\n"+strings.NewReplacer("h1", "h3", ".1:", ".3:").Replace(register)+
		"\npingd redis-cli SET /files/servers/plain "+plainAddr+
		"\npingd redis-cli SET /files/servers/far 192.0.2.1:7000\npingd redis-cli SET /files/servers/port 10.0.0.4:7001")
	// Each of the three proxies must see three backends up, and explain why the others are down.
	d.await(h1, `pingd servers --join=h1 --by-proxy >servers; cat servers
		[ $(grep -c ' UP ' servers) = 9 ]
		[ $(grep -c 'plain .* DOWN .*L4OK; direct return: no reply from .* needs this address on lo' servers) = 3 ]
		grep 'far .* DOWN .*192.0.2.1 is not in a network of eth0' servers
		grep 'port .* DOWN .*cannot change the port' servers`)
	d.awaitHolder(proxies)
	conns := d.awaitBackends("h1", "h2", "h3")
	d.checkResponsesBypass(proxies, conns)
	if d.virtual.Is4() {
		d.checkOneARPReply()
	}

	d.checkAlive("the start", conns)
	d.run(plain, manual.Block(t, directManual, "Without pingd", d.virtual.String()))
	added := d.awaitBackends("h1", "h2", "h3", "plain")
	for _, m := range proxies { // after this, even a move of the address must not matter
		d.await(m, "nft list ruleset netdev | grep -A3 'map shared_flows' | grep elements")
	}
	conns = append(conns, added...)
	d.checkAlive("a backend was added", conns)
	d.checkPathMTU(plain)

	d.run(plain, "ip link set eth0 address 02:00:00:00:01:04")
	d.checkAlive("a MAC address changed", conns)

	// The connections of the drained backend now depend on the flows that the holder shares.
	d.await(h1, "pingd weight --join=h1 h2 3")
	d.await(h1, "pingd drain --join=h1 plain")
	drained, _ := splitByBackend(conns, "plain")
	d.awaitBackends("h1", "h2", "h3")
	d.awaitShared(proxies, drained)
	d.checkAlive("a drain and a change of weight", conns)

	d.checkRestartOfHolder(proxies, nodes, conns)

	first := d.awaitHolder(proxies)
	if err := nodes[first].Kill(); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	_, conns = splitByBackend(conns, proxies[first].Name)
	d.checkAlive("the holder was killed", conns)
	testkit.CheckDuration(t, "pause of open connections", time.Since(began), 2*time.Second)
	if tables := d.run(proxies[first], "nft list tables"); strings.Contains(tables, "pingd-direct") {
		t.Errorf("a table remains after its process was killed:\n%s", tables)
	}

	if err := plain.Unplug(); err != nil {
		t.Fatal(err)
	}
	began = time.Now()
	if err := drained[0].download(1); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a connection to a lost backend ended with %v, want a reset", err)
	}
	testkit.CheckDuration(t, "reset of a connection to a lost backend", time.Since(began), 4*time.Second)
	d.await(proxies[first], "! ip address | grep -F ' "+d.virtual.String()+"/'")
	var survivors []string
	for i, m := range proxies {
		if i != first {
			survivors = append(survivors, m.Name)
		}
	}
	d.awaitBackends(survivors...)
}

// awaitShared waits until the proxies have loaded the flows of these connections from the store.
func (d *directLAN) awaitShared(proxies []*procs.Machine, conns []*directConn) {
	d.t.Helper()
	for _, m := range proxies {
		testkit.Await(d.t, func(ctx context.Context) error {
			shared := d.run(m, "nft list ruleset netdev | sed -n '/map shared_flows/,/map open_flows/p'")
			for _, c := range conns {
				if port := c.LocalAddr().(*net.TCPAddr).Port; !strings.Contains(shared, fmt.Sprintf(" %d :", port)) {
					testkit.Sleep(ctx, 100*time.Millisecond)
					return fmt.Errorf("%s lacks the flow of port %d", m.Name, port)
				}
			}
			return nil
		})
	}
}

// checkRestartOfHolder stops the holder's pingd, which takes the backend on its machine out of service.
// The requests that clients send meanwhile must be served after the restart.
func (d *directLAN) checkRestartOfHolder(proxies []*procs.Machine, nodes []*procs.Process, conns []*directConn) {
	i := d.awaitHolder(proxies)
	name, others := proxies[i].Name, slices.Delete(slices.Clone(proxies), i, i+1)
	if err := nodes[i].Terminate(testkit.Context(d.t)); err != nil {
		d.t.Fatal(err)
	}
	d.checkClean(proxies[i])
	paused, _ := splitByBackend(conns, name)
	d.awaitShared(others, paused)
	d.awaitBackends(others[0].Name, others[1].Name)
	d.sendRequests("the holder stopped", conns)
	if err := nodes[i].Restart(testkit.Context(d.t)); err != nil {
		d.t.Fatal(err)
	}
	d.readResponses("the holder restarted", conns)
	d.await(proxies[i], "[ $(pingd servers --join=h1,h2,h3 --by-proxy | grep -c ' UP ') = 9 ]")
}

// checkResponsesBypass downloads from each backend, and checks that no other proxy receives the data.
func (d *directLAN) checkResponsesBypass(proxies []*procs.Machine, conns []*directConn) {
	const size = 32 << 20
	received := func() (total int) {
		for _, m := range proxies {
			n, _ := strconv.Atoi(strings.TrimSpace(d.run(m, "cat /sys/class/net/eth0/statistics/rx_bytes")))
			total += n
		}
		return total
	}
	before := received()
	for _, m := range proxies {
		own, _ := splitByBackend(conns, m.Name)
		if err := own[0].download(size); err != nil {
			d.t.Fatal(err)
		}
	}
	if got := received() - before; got <= 0 || got > size/2 {
		d.t.Errorf("the proxies received %d bytes during three downloads of %d bytes", got, size)
	}
}

// checkOneARPReply checks that the backends do not claim the virtual address.
func (d *directLAN) checkOneARPReply() {
	var neighbours *procs.Neighbours
	if err := d.client.InNetwork(func() (err error) { neighbours, err = procs.OpenNeighbours("eth0"); return err }); err != nil {
		d.t.Fatal(err)
	}
	defer neighbours.Close()
	testkit.Eventually(d.t, "the holder replies to ARP", func() bool {
		replies := neighbours.Ask(d.virtual, 20*time.Millisecond)
		if len(replies) > 1 {
			d.t.Errorf("several machines claim the address: %v", replies)
		}
		return len(replies) > 0
	})
}

// checkPathMTU downloads through a router with a small MTU. The download hangs unless the router's ICMP
// error, which goes to the holder of the address, reaches the backend.
func (d *directLAN) checkPathMTU(backend *procs.Machine) {
	router := d.addMachine("router")
	remote, viaRouter, viaClient := netip.MustParseAddr("10.0.9.1"), router.IP, d.client.IP
	if d.virtual.Is6() {
		remote, viaRouter, viaClient = netip.MustParseAddr("fd09::1"), ipv6Of(router), ipv6Of(d.client)
	}
	d.run(d.client, fmt.Sprintf("ip address add %s dev lo preferred_lft 0", remote))
	d.run(router, fmt.Sprintf("sysctl -w net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1; ip route add %s via %s mtu lock 1280", remote, viaClient))
	for _, m := range d.lan.Machines {
		if m != router && m != d.client {
			d.run(m, fmt.Sprintf("ip route add %s via %s", remote, viaRouter))
		}
	}
	testkit.Await(d.t, func(context.Context) error {
		c, err := d.connect(remote)
		if err != nil {
			d.t.Fatal(err)
		}
		if c.backend != backend.Name {
			return errors.New("the connection reached another backend")
		}
		if err := c.download(100_000); err != nil {
			d.t.Fatalf("download through a small MTU: %v", err)
		}
		return nil
	})
	if route := d.run(backend, fmt.Sprintf("ip route get %s from %s", remote, d.virtual)); !strings.Contains(route, "mtu 1280") {
		d.t.Errorf("the backend has not learned the path MTU: %s", route)
	}
}

// Connections survive a hot restart of the proxy. One backend is configured by the pingd that runs
// on it (--direct-backend).
func TestDirectReturnHotRestart(t *testing.T) {
	t.Parallel()
	d := &directLAN{t: t, lan: procs.NewLAN(t), virtual: netip.MustParseAddr("10.0.0.100")}
	h1, h2 := d.addBackend("h1"), d.addBackend("h2")
	d.client = d.addMachine("client")
	store := d.start(h2, "store", "pingd --role=store --bind=10.0.0.2 --insecure --direct-backend=10.0.0.100")
	// A read-only /proc/sys imitates ProtectKernelTunables in the shipped systemd unit.
	const command = `unshare -m sh -ec 'mount --bind -o ro /proc/sys /proc/sys; exec pingd --role=proxy --join=h2 --vip=10.0.0.100/24 ` +
		`--backend=10.0.0.2:7000 --proxy-handover=proxy.sock --proxy-tcp="10.0.0.100:7000=%s return=direct"'`
	old := d.start(h1, "old", fmt.Sprintf(command, "10.0.0.1:7000,10.0.0.2:7000"))
	d.await(h1, "[ $(pingd servers | grep -c 'tcp:7000 .* UP ') = 2 ]")
	d.awaitHolder([]*procs.Machine{h1})
	conns := d.awaitBackends("h1", "h2")
	// Columns 7 and 8 count the open connections and all connections.
	d.await(h1, `pingd servers | awk '/tcp:7000/ { open += $7; total += $8; print } END { exit !(open == 100 && total >= 100) }'`)

	// Tools that save the ruleset must be able to load it again.
	d.run(h1, "nft list ruleset netdev >saved; unshare -n sh -ec 'ip link add eth0 type veth; nft -f saved'")
	d.run(h1, "nft flush ruleset")
	d.checkAlive("nft flush ruleset", conns)

	// The new process has different weights, so it must take over the existing flows.
	successor := d.start(h1, "new", fmt.Sprintf(command, "10.0.0.1:7000;weight=0,10.0.0.2:7000"))
	if err := old.Terminated(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	d.checkAlive("a hot restart", conns)
	d.awaitHolder([]*procs.Machine{h1})
	d.awaitBackends("h2")

	if err := errors.Join(successor.Terminate(testkit.Context(t)), store.Terminate(testkit.Context(t))); err != nil {
		t.Fatal(err)
	}
	d.checkClean(h1)
	d.checkClean(h2)
}

// A packet is forwarded only once, so it cannot loop. Here two proxies hold the same address, and
// each has the other as its only backend.
func TestDirectReturnForwardsOnce(t *testing.T) {
	t.Parallel()
	d := &directLAN{t: t, lan: procs.NewLAN(t), virtual: netip.MustParseAddr("10.0.0.100")}
	h1, h2 := d.addBackend("h1"), d.addBackend("h2")
	d.client = d.addMachine("client")
	for m, other := range map[*procs.Machine]*procs.Machine{h1: h2, h2: h1} {
		// The stores are separate, and with --vip-notify a holder does not check for other holders.
		d.start(m, "pingd", fmt.Sprintf("pingd --role=store,proxy --vip=10.0.0.100/24 --vip-notify=true '--proxy-tcp=10.0.0.100:7000=%s:7000;weight=0,%s:7000 return=direct'", m.IP, other.IP))
	}
	for m, other := range map[*procs.Machine]*procs.Machine{h1: h2, h2: h1} {
		d.await(m, "[ $(pingd servers | grep -c 'tcp:7000 .* UP ') = 2 ]")
		d.awaitHolder([]*procs.Machine{m})
		d.run(d.client, "ip neighbour replace 10.0.0.100 dev eth0 nud permanent lladdr "+m.MAC)
		d.awaitBackends(other.Name)
	}
}

// pingd names the cause when direct return cannot work on a machine, and leaves nothing behind.
func TestDirectReturnRefusesToStart(t *testing.T) {
	t.Parallel()
	d := &directLAN{t: t, lan: procs.NewLAN(t), virtual: netip.MustParseAddr("10.0.0.100")}
	h1 := d.addMachine("h1")
	const proxy = "pingd --role=proxy --join=127.0.0.1 --vip=10.0.0.100/24 '--proxy-tcp=10.0.0.100:7000=10.0.0.1:7000 return=direct'"
	without := func(capability string) string { return "setpriv --bounding-set=-" + capability + " " }
	for command, want := range map[string]string{
		proxy + " '--proxy-tcp=10.0.0.100:80=192.0.2.1:80 return=direct'":                "192.0.2.1 is not in a network of eth0",
		proxy + " '--proxy-tcp=10.0.0.100:80=10.0.0.100:80 return=direct'":               "10.0.0.100 is a virtual address",
		strings.Replace(proxy, "--vip=10.0.0.100/24", "'--vip=10.0.0.100/24 dev=lo'", 1): "needs an Ethernet interface",
		without("net_admin") + proxy: "needs the capability NET_ADMIN",
		without("net_raw") + proxy:   "needs the capability NET_RAW",
		without("net_admin") + "pingd --role=store --direct-backend=10.0.0.100": "needs the capability NET_ADMIN",
		"pingd --role=store --direct-backend=10.0.0.100 --data=/proc/none":      "/proc/none",
	} {
		if output, err := h1.Run(testkit.Context(t), command); err == nil || !strings.Contains(output, want) {
			t.Errorf("%s: got %v, want an error with %q", command, err, want)
		}
		d.checkClean(h1)
	}

	result := make(chan error)
	go func() {
		// Programs inherit the thread's filter. The thread stays locked, so it is never used again.
		runtime.LockOSThread()
		err := hideNftables()
		if err == nil {
			_, err = h1.Run(testkit.Context(t), proxy)
		}
		result <- err
	}()
	if err := <-result; err == nil || !strings.Contains(err.Error(), "this kernel lacks the nftables support for direct return") {
		t.Errorf("without nftables: got %v", err)
	}
	d.checkClean(h1)
}

// hideNftables makes the current thread's netfilter sockets fail as on a kernel without nftables.
func hideNftables() error {
	const load, jumpIfEqual, ret = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	const syscallNumber, firstArgument, thirdArgument = 0, 16, 32 // offsets in struct seccomp_data
	// The filter fails socket(AF_NETLINK, _, NETLINK_NETFILTER). Jf is the number of instructions
	// to skip if a comparison is false, which always leads to the last instruction.
	filter := []unix.SockFilter{
		{Code: load, K: syscallNumber},
		{Code: jumpIfEqual, K: unix.SYS_SOCKET, Jf: 5},
		{Code: load, K: firstArgument},
		{Code: jumpIfEqual, K: unix.AF_NETLINK, Jf: 3},
		{Code: load, K: thirdArgument},
		{Code: jumpIfEqual, K: unix.NETLINK_NETFILTER, Jf: 1},
		{Code: ret, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPROTONOSUPPORT)},
		{Code: ret, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
		return errno
	}
	return nil
}
