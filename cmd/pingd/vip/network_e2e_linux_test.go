//go:build e2e

package vip

import (
	"errors"
	"net/netip"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pingd/integration/testkit"
)

// ownNetwork gives the thread of this test a network of its own, with a loopback interface only.
func ownNetwork(t *testing.T) {
	testkit.NeedRoot(t)
	runtime.LockOSThread() // never unlocked: the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatalf("this test needs network namespaces: %v", err)
	}
	s, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(s)
	lo, err := unix.NewIfreq("lo")
	if err != nil {
		t.Fatal(err)
	}
	lo.SetUint16(unix.IFF_UP)
	if err := unix.IoctlIfreq(s, unix.SIOCSIFFLAGS, lo); err != nil {
		t.Fatal(err)
	}
}

// answers reports whether a packet to the address arrives.
func answers(t *testing.T, ip netip.Addr) bool {
	t.Helper()
	s, err := unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(s)
	to := &unix.SockaddrInet6{Port: 7000, Addr: ip.As16()}
	if err := errors.Join(unix.Bind(s, &unix.SockaddrInet6{Port: 7000}), unix.SetsockoptTimeval(s, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 20_000})); err != nil {
		t.Fatal(err)
	}
	if err := unix.Sendto(s, []byte("x"), 0, to); err != nil {
		return false // the firewall refuses it, or there is no route
	}
	_, _, err = unix.Recvfrom(s, make([]byte, 1), 0)
	return err == nil
}

// The kernel keeps the deadline of an address, and refuses a renewal that comes too late.
func TestKernelKeepsDeadline(t *testing.T) {
	ownNetwork(t)
	var list []Address
	for _, text := range []string{"10.0.0.100/24 dev=lo", "fd00::100/64 dev=lo"} {
		a, err := ParseAddress(text)
		if err != nil {
			t.Fatal(err)
		}
		list = append(list, a)
	}
	h, err := NewHost(list)
	if err != nil {
		t.Fatal(err)
	}
	if h.Loose != nil {
		t.Fatalf("this test needs nftables in the kernel: %v", h.Loose)
	}
	ask := func(a Address) error { return h.Ask(a, time.Minute) }
	check := func(what string, want bool) {
		t.Helper()
		for _, a := range list {
			if !want {
				if answers(t, a.Addr()) {
					t.Errorf("%s: %s answers", what, a)
				}
				continue
			}
			// The kernel adds the route of an IPv6 address a moment later, so the address is renewed
			// during the wait, as its holder would renew it.
			testkit.Eventually(t, what+": a response from "+a.String(), func() bool {
				if answers(t, a.Addr()) {
					return true
				}
				if err := errors.Join(ask(a), h.Set(a)); err != nil {
					t.Fatal(err)
				}
				return false
			})
		}
	}
	each := func(f func(Address) error) error {
		return errors.Join(f(list[0]), f(list[1]))
	}
	if err := errors.Join(each(ask), each(h.Set)); err != nil {
		t.Fatal(err)
	}
	check("set", true)
	if err := h.Set(list[0]); !errors.Is(err, ErrLate) {
		t.Errorf("two renewals with one ticket: %v", err)
	}
	if err := each(func(a Address) error { return h.Ask(a, 10*time.Millisecond) }); err != nil {
		t.Fatal(err)
	}
	time.Sleep(h.Lasts())
	check("the deadline is over", false)
	if err := h.Set(list[0]); !errors.Is(err, ErrLate) {
		t.Errorf("a renewal after its time: %v", err)
	}
	if _, err := NewHost(list); err != nil {
		t.Errorf("what an earlier process left: %v", err)
	}
	if err := errors.Join(h.places[list[0]].fence.remove(), each(ask), each(h.Set)); err != nil { // as nft flush ruleset does
		t.Fatal(err)
	}
	check("renewed", true)
	if err := each(h.Remove); err != nil {
		t.Fatal(err)
	}
	check("removed", false)
	if err := errors.Join(each(h.Remove), h.Close()); err != nil {
		t.Errorf("again: %v", err)
	}
	h.Loose = errors.New("no nftables") // Close has removed the tables
	if err := errors.Join(each(ask), each(h.Set)); err != nil {
		t.Fatal(err)
	}
	check("set without nftables", true)
	if err := errors.Join(h.Ask(list[0], 0), h.Set(list[0])); !errors.Is(err, ErrLate) {
		t.Errorf("a late renewal without nftables: %v", err)
	}
	own := Address{Prefix: netip.MustParsePrefix("127.0.0.1/8"), Device: "lo"}
	if _, err := NewHost([]Address{own}); err == nil || !strings.Contains(err.Error(), "127.0.0.1 is an address of lo already") {
		t.Errorf("an address of the machine: %v", err)
	}
}
