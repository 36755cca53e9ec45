//go:build e2e

package direct

import (
	"errors"
	"net"
	"net/netip"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// A probe whose RST was lost leaves a half-open connection on the backend, with the same addresses
// and ports as all later probes. The backend would reject SYNs with another sequence number for a
// minute, so the prober must reset that connection.
func TestProbeClearsHalfOpenConnection(t *testing.T) {
	t.Parallel()
	lan := procs.NewLAN(t)
	proxy, backend := lan.AddMachine("proxy"), lan.AddMachine("backend")
	cfg := &Config{Addr: netip.MustParseAddrPort("10.0.0.100:80")}
	if _, err := backend.Run(testkit.Context(t), "sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2; ip address add 10.0.0.100/32 dev lo"); err != nil {
		t.Fatal(err)
	}
	var listener net.Listener
	var l *link
	var p *prober
	err := errors.Join(
		backend.InNetwork(func() (err error) { listener, err = net.Listen("tcp", ":80"); return err }),
		proxy.InNetwork(func() (err error) { l, err = findLink(cfg); return err }),
		proxy.InNetwork(func() (err error) { p, err = newProber(cfg.Addr); return err }))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	defer p.close()

	mac, _ := net.ParseMAC(backend.MAC)
	probed := &target{ip: netip.MustParseAddr(backend.IP), mac: macAddr(mac), seq: 1 << 31}
	// Leave a half-open connection, and then probe with another sequence number.
	p.sendSYN(l, probed)
	probed.seq = 1
	rounds := 0
	testkit.Eventually(t, "an accepted probe", func() bool {
		rounds++
		p.probe(l, probed)
		testkit.Sleep(t.Context(), probeInterval)
		return p.collect(l, map[netip.Addr]*target{probed.ip: probed})[probed.ip].accepted
	})
	if rounds > 50 {
		t.Errorf("the backend accepted a probe only after %d rounds", rounds)
	}
}
