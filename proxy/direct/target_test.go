package direct

import (
	"maps"
	"net/netip"
	"testing"
)

// The replies to successive probes determine a backend's state and MAC address; see the package
// comment.
func TestProbeStates(t *testing.T) {
	t.Parallel()
	macA, macB := macAddr{2, 0xa}, macAddr{2, 0xb}
	// Each character of a case's rounds stands for the result of one round of probes: + is a
	// SYN-ACK, r is a reset, a dot is no reply, and a, b and 2 are ARP replies with one MAC address
	// or both.
	results := map[rune]roundResult{
		'+': {accepted: true}, 'r': {refused: true}, '.': {},
		'a': {macs: []macAddr{macA}}, 'b': {macs: []macAddr{macB}}, '2': {macs: []macAddr{macB, macA}},
	}
	for _, c := range []struct {
		name, rounds string
		state        probeState
		mac          macAddr
	}{
		{"only the MAC address is known", "a", unprobed, macA},
		{"two missed replies", "a+..", accepting, macA},
		{"three missed replies", "a+...", silent, macA},
		{"the machine is gone", "a+......", lost, macA},
		{"the machine lacks the address", "aaaaaaaaaa", silent, macA},
		{"the machine is back without the address", "a+......a", silent, macA},
		{"the application has stopped", "a+r", refusing, macA},
		{"the application is back", "a+r+", accepting, macA},
		{"the MAC address has changed", "a+.b+", accepting, macB},
		{"a second interface replies too", "a+.2", accepting, macA},
	} {
		var backend target
		for _, round := range c.rounds {
			backend.observe(results[round])
		}
		if backend.state != c.state || backend.mac != c.mac {
			t.Errorf("%s: state %d and MAC address %x, want %d and %x", c.name, backend.state, backend.mac, c.state, c.mac)
		}
	}
}

// New connections go to the backends that accept probes, or else to accepting backups, or else to
// healthy backends that are still reachable.
func TestSelectWeights(t *testing.T) {
	t.Parallel()
	targets := map[netip.Addr]*target{}
	add := func(id backendID, state probeState, weight int, backup bool) *target {
		backend := &target{id: id, state: state, weight: weight, backup: backup, mac: macAddr{2}}
		targets[netip.AddrFrom4([4]byte{3: byte(id)})] = backend
		return backend
	}
	check := func(what string, want map[backendID]int) {
		t.Helper()
		if got := selectWeights(targets); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	primary := add(1, accepting, 3 /* weight */, false /* backup */)
	backup := add(2, accepting, 1 /* weight */, true /* backup */)
	// These backends are never selected.
	add(3, accepting, 0 /* weight */, false /* backup */)
	add(4, lost, 1 /* weight */, false /* backup */)
	add(5, unprobed, 1 /* weight */, false /* backup */)
	check("the primary accepts", map[backendID]int{1: 3})
	primary.state = silent
	check("only the backup accepts", map[backendID]int{2: 1})
	backup.state = lost
	check("no backend accepts", map[backendID]int{1: 3})
	primary.weight = 0
	check("no backend is healthy", nil)
}

// The parsers read packets from the network.
func FuzzParseReplies(f *testing.F) {
	for _, pair := range [][2]string{{"10.0.0.1:80", "10.0.0.2:9"}, {"[fd00::1]:80", "[fd00::2]:9"}} {
		src, dst := netip.MustParseAddrPort(pair[0]), netip.MustParseAddrPort(pair[1])
		etherType, segment := etherTypeOf(src.Addr()), tcpPacket(src, dst, 1, tcpSYN)
		if reply, ok := parseTCPReply(etherType, segment); !ok || reply != (tcpReply{src: src, dst: dst.Addr(), flags: tcpSYN}) {
			f.Errorf("parsed %+v from a SYN of %s", reply, src)
		}
		for length := range segment {
			f.Add(etherType, segment[:length])
		}
		etherType, _, request := neighborRequest(macAddr{2}, src.Addr(), dst.Addr())
		f.Add(etherType, request)
	}
	f.Fuzz(func(t *testing.T, etherType uint16, packet []byte) {
		if reply, ok := parseTCPReply(etherType, packet); ok && !reply.src.IsValid() {
			t.Error("a segment without a source")
		}
		if ip, mac, ok := parseNeighborReply(etherType, macAddr{2}, packet); ok && (!ip.IsValid() || mac == broadcastMAC) {
			t.Errorf("%s is at %x", ip, mac)
		}
	})
}

// A retransmitted reply to an old probe must not bring a silent backend back.
func TestSilentBackendGetsNewSequenceNumber(t *testing.T) {
	t.Parallel()
	backend := target{state: accepting}
	for backend.state == accepting {
		backend.observe(roundResult{})
	}
	if backend.seq == 0 {
		t.Error("the sequence number is unchanged")
	}
}
