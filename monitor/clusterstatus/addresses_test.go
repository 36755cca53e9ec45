package clusterstatus

import (
	"testing"
	"time"

	"pingd/monitor/cluster"
	"pingd/proxy/vip"
)

// A virtual IP address has moved only when the user's --vip-notify command has succeeded. Until
// then the lease is pending, and the address has no holder.
func TestPendingMoveHasNoHolder(t *testing.T) {
	// view returns what one process reports about an address whose lease h2 has.
	view := func(pending bool, releaseError string) *vip.Statuses {
		lease := vip.Lease{Holder: "h2", Pending: pending}
		if pending {
			lease.NotifyError = "it failed"
		}
		return &vip.Statuses{Addresses: []vip.Status{{Address: "10.0.0.100", Alive: true, Lease: lease, ReleaseError: releaseError}}}
	}
	list := mergeAddresses(mergeAddresses(nil, view(true, "")), view(true, "so did h1"))
	if want := (cluster.Address{Name: "10.0.0.100", MovingTo: "h2", MoveError: "it failed", ReleaseError: "so did h1"}); list[0] != want {
		t.Errorf("%+v, want %+v", list[0], want)
	}
	list = mergeAddresses(mergeAddresses(list, view(false, "")), view(true, ""))
	if want := (cluster.Address{Name: "10.0.0.100", Holder: "h2", ReleaseError: "so did h1"}); list[0] != want {
		t.Errorf("%+v, want %+v", list[0], want)
	}
}

// The view of a process that can reach the store decides who holds an address, regardless of the
// clocks.
func TestAddressesOfCluster(t *testing.T) {
	// view returns what one process reports: who has the lease, since which second, whether the
	// lease is being renewed, and the hardware address of any foreign machine that uses the
	// address.
	view := func(holder string, since int64, alive bool, rival string) *vip.Statuses {
		return &vip.Statuses{Addresses: []vip.Status{{
			Address: "10.0.0.100", Alive: alive, Lease: vip.Lease{Holder: holder, Since: time.Unix(since, 0), Why: "it moved", Rival: rival},
		}}}
	}
	for _, c := range []struct {
		name        string
		all         []*vip.Statuses // the views of all processes
		holder, why string          // the expected result
	}{
		{"all agree", []*vip.Statuses{view("h1", 5, true, ""), view("h1", 5, true, "")}, "h1", "it moved"},
		{"one process is cut off", []*vip.Statuses{view("h1", 9, false, ""), view("h2", 5, true, "")}, "h2", "it moved"},
		{"one process has just lost the lease", []*vip.Statuses{view("h2", 9, true, ""), view("h1", 5, true, "")}, "h2", "it moved"},
		{"no holder", []*vip.Statuses{view("h1", 5, false, ""), view("", 7, false, "")}, "", "it moved"},
		{"the holder is gone", []*vip.Statuses{view("h1", 5, false, "")}, "", "h1 is not renewing its lease"},
		{"a foreign machine uses the address", []*vip.Statuses{view("h1", 5, false, "02:00:00:00:00:01")}, "", "another machine uses it, with the hardware address 02:00:00:00:00:01"},
	} {
		var list []cluster.Address
		for _, k := range c.all {
			list = mergeAddresses(list, k)
		}
		if len(list) != 1 || list[0].Holder != c.holder || list[0].Why != c.why {
			t.Errorf("%s: %+v", c.name, list)
		}
	}
}
