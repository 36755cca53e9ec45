package vip

import (
	"context"
	"time"

	"pingd/kv/backoff"
)

const (
	// probeTime is how long neighbours may take to answer a probe or a ping.
	probeTime = 20 * time.Millisecond
	// rivalProbeInterval is the time between probes while a rival uses the address.
	rivalProbeInterval = time.Second
	// defendInterval is the time between probes while this machine uses the address (RFC 5227,
	// section 2.4).
	defendInterval = 10 * time.Second
)

// Claim is another machine's statement that it has an address.
type Claim struct {
	From string // hardware address, or empty if there was no claim
	// Verified is true if that machine has shown that it uses the address. A switch or a router
	// that replies on behalf of other machines is never verified.
	Verified bool
}

// conflict is what a tenure knows about rivals: machines outside the cluster that use the address.
type conflict struct {
	// recentlyHeld is true if a machine of the cluster has just used the address. There was no rival
	// then, so the move does not wait for a probe.
	recentlyHeld bool

	probed           time.Time // when the last probe was sent
	verified         time.Time // when a claim was last verified
	defended         time.Time // when a verified claim was last answered with announcements
	unverifiedLogged bool      // an unverified claim has been logged
}

// findRival returns the hardware address of a rival to which this machine must leave the address,
// or "" if there is no rival.
func (t *tenure) findRival(ctx context.Context) string {
	switch {
	case t.cfg.Notify != nil: // in a cloud, the network replies to ARP for the address wherever it is
		return ""
	case !t.activeUntil.IsZero(): // this machine already uses the address
		return t.defend()
	case t.recentlyHeld && t.lease.Rival == "":
		return ""
	case t.lease.Rival != "" && time.Since(t.probed) < rivalProbeInterval: // a known rival, and no probe is due
		t.readClaim()
		return t.lease.Rival
	}
	t.probe()
	backoff.Sleep(ctx, probeTime)
	claim := t.readClaim()
	if claim.From != "" && !claim.Verified { // reading the claim has sent a ping, so wait for the reply
		backoff.Sleep(ctx, probeTime)
		t.readClaim()
	}
	if time.Since(t.verified) > 3*rivalProbeInterval { // a known rival may miss a ping or two
		return ""
	}
	return claim.From
}

// defend implements findRival while this machine uses the address. A rival first gets
// announcements, because it may have missed the move. If it keeps claiming the address, this
// machine yields.
func (t *tenure) defend() (rival string) {
	var claim Claim
	if !t.probed.IsZero() {
		claim = t.readClaim()
	}
	switch {
	case claim.Verified && time.Since(t.defended) <= 2*defendInterval: // the announcements did not help
		return claim.From
	case claim.Verified:
		t.defended = time.Now()
		t.restartAnnouncements()
		t.probe()
	case claim.From != "":
		t.contested = true // the claim may have misled the neighbours, so announce again soon
	case time.Since(t.probed) >= defendInterval:
		t.probe() // the next renewal reads the replies
	}
	if claim.From != "" && !claim.Verified && !t.unverifiedLogged {
		t.unverifiedLogged = true
		t.cfg.Log.Info("another device answers ARP or neighbour discovery for a virtual address; pingd keeps the address unless that device also answers a ping",
			"address", t.address, "hardware address", claim.From)
	}
	return ""
}

func (t *tenure) probe() {
	t.probed = time.Now()
	if err := t.cfg.Network.Probe(t.address); err != nil {
		t.cfg.Log.Warn("could not ask the neighbours for a virtual address", "address", t.address, "err", err)
	}
}

func (t *tenure) readClaim() Claim {
	claim := t.cfg.Network.Claim(t.address)
	if claim.Verified {
		t.verified = time.Now()
	}
	return claim
}
