package clusterstatus

import (
	"cmp"
	"slices"

	"pingd/monitor/cluster"
	"pingd/proxy/vip"
)

// mergeAddresses adds one process's view of the virtual IP addresses to list. The process that
// holds an address has a lease on it in the store. A view in which the lease is being renewed wins,
// because a process that is cut off from the store has only stale information. Otherwise the view
// with the newest change wins.
func mergeAddresses(list []cluster.Address, known *vip.Statuses) []cluster.Address {
	for i := range known.Addresses {
		s := &known.Addresses[i]
		a := cluster.Address{Name: s.Address, Since: s.Lease.Since, Why: s.Lease.Why}
		switch {
		case s.Alive && s.Lease.Pending: // the lease is being renewed, but the move is not complete
			a.MovingTo, a.MoveError = s.Lease.Holder, s.Lease.NotifyError
		case s.Alive:
			a.Holder = s.Lease.Holder
		case s.Lease.Rival != "":
			a.Why = "another machine uses it, with the hardware address " + s.Lease.Rival
		case s.Lease.Holder != "":
			a.Why = s.Lease.Holder + " is not renewing its lease"
		}
		at := slices.IndexFunc(list, func(o cluster.Address) bool { return o.Name == a.Name })
		if at < 0 {
			at = len(list)
			list = append(list, a)
		}
		// Keep a failure to release the address, whichever view wins.
		a.ReleaseError = cmp.Or(list[at].ReleaseError, s.ReleaseError)
		if supersedes(&a, &list[at]) {
			list[at] = a
		}
		list[at].ReleaseError = a.ReleaseError
	}
	slices.SortFunc(list, func(a, b cluster.Address) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// supersedes reports whether a is a better view of an address than b.
func supersedes(a, b *cluster.Address) bool {
	if a.Leased() != b.Leased() {
		return a.Leased()
	}
	if a.Since.Equal(b.Since) {
		return a.Holder != "" // within one lease, the view in which the move is complete is the newer view
	}
	return a.Since.After(b.Since)
}
