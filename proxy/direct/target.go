package direct

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

const (
	probeInterval = 200 * time.Millisecond
	// silentRounds is short enough that a client's first retransmitted SYN, after one second, already
	// goes to another backend.
	silentRounds = 3
	lostRounds   = 6

	// maxFlows limits the open flows in the kernel. Further connections follow their buckets. The time that
	// the kernel needs to list a map grows with the square of its size.
	maxFlows        = 1 << 17
	maxClosingFlows = 1 << 19
	// Flows are forgotten after these times without a packet from the client.
	openTimeout        = time.Hour
	unconfirmedTimeout = time.Minute // after the first packet, which may be forged
	closingTimeout     = 30 * time.Second
)

// probeState is what the probes have found out about a backend. The package comment has the transitions.
type probeState uint8

const (
	// unprobed is the state until the first result.
	unprobed probeState = iota
	// accepting means that the backend accepts connections to the virtual address.
	accepting
	// refusing means that the machine has the virtual address, but nothing listens on the port.
	refusing
	// silent means that SYNs for the virtual address get no reply.
	silent
	// lost means that the machine does not reply to anything.
	lost
)

// macAddr is an Ethernet address. The zero value means unknown.
type macAddr [6]byte

// roundResult holds the replies that a backend sent during one round of probes.
type roundResult struct {
	accepted, refused bool
	macs              []macAddr // from ARP or NDP; a machine with several interfaces may send several
}

// target is a machine that packets can be forwarded to.
type target struct {
	ip    netip.Addr
	id    backendID
	local bool   // it is this machine
	seq   uint32 // the sequence number of its probes, which identifies the replies
	mac   macAddr

	// weight is 0 unless the backend is listed, healthy and not drained.
	weight int
	backup bool // used only if no other backend accepts connections
	// lastNeeded is the last time at which the backend was listed or had connections.
	lastNeeded time.Time

	state   probeState
	missed  int // consecutive rounds without a TCP reply
	unheard int // consecutive rounds without any reply
}

// observe applies the result of a round.
func (t *target) observe(result roundResult) {
	if result.accepted || result.refused {
		t.missed, t.unheard = 0, 0
		t.state = refusing
		if result.accepted {
			t.state = accepting
		}
		return
	}
	t.missed++
	t.unheard++
	if t.missed == silentRounds-1 {
		// A backend that has lost the address still retransmits its last SYN-ACK, which must not
		// count. A distant sequence number makes that reply unrecognizable.
		t.seq += 1 << 30
	}
	if t.local || len(result.macs) > 0 {
		t.unheard = 0
	}
	if len(result.macs) > 0 && !slices.Contains(result.macs, t.mac) {
		t.mac = result.macs[0]
	}
	switch {
	case t.unheard >= lostRounds:
		t.state = lost
	case t.missed >= silentRounds:
		t.state = silent
	}
}

// reachable reports whether packets can be sent to the target.
func (t *target) reachable() bool {
	return t.state != lost && (t.local || t.mac != macAddr{})
}

// notProbed is the problem of a backend in the state unprobed.
const notProbed = "not probed yet"

// problem explains the state, or returns "" if the target accepts connections.
func (t *target) problem(virtual netip.AddrPort) string {
	switch {
	case t.state == accepting:
		return ""
	case t.state == unprobed:
		return notProbed
	case t.state == refusing:
		return fmt.Sprintf("nothing listens on %s there", virtual)
	case t.unheard >= silentRounds:
		return "the machine does not reply"
	case t.local:
		return fmt.Sprintf("no reply from %s: check the firewall", virtual)
	}
	return fmt.Sprintf("no reply from %s: the machine needs this address on lo (--direct-backend=%s)", virtual, virtual.Addr())
}

// selectWeights returns the weights of the targets that get new connections: the accepting backends,
// or else the accepting backup backends. As a last resort it selects backends that pass their health
// checks but not the probes, because an overloaded backend also drops probes.
func selectWeights(targets map[netip.Addr]*target) map[backendID]int {
	tiers := []func(*target) bool{
		func(t *target) bool { return t.state == accepting && !t.backup },
		func(t *target) bool { return t.state == accepting },
		func(t *target) bool { return t.state != unprobed },
	}
	weights := map[backendID]int{}
	for _, inTier := range tiers {
		for _, t := range targets {
			if t.weight > 0 && t.reachable() && inTier(t) {
				weights[t.id] = t.weight
			}
		}
		if len(weights) > 0 {
			break
		}
	}
	return weights
}
