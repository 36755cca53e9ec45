package cluster

import (
	"slices"
	"time"

	"pingd/monitor/series"
)

// Proxies can share a virtual IP address, as with keepalived. The process that has the address's
// lease in the store moves it to its machine. The flag --vip-notify names a command of the user's
// that runs on each move.

// Address is a virtual IP address, which one machine holds at a time.
type Address struct {
	Name string `json:"name"` // the address itself
	// Holder is the process that holds the address, or empty if no process does.
	Holder string    `json:"holder,omitempty"`
	Since  time.Time `json:"since"`
	Why    string    `json:"why,omitempty"` // why the address is at its holder, or why it has none
	// MovingTo is the process that has the lease, but whose --vip-notify has not succeeded yet.
	// Holder is empty meanwhile.
	MovingTo string `json:"moving_to,omitempty"`
	// MoveError and ReleaseError are the latest failures of --vip-notify that are still being
	// retried. MoveError comes from the machine that takes the address, and ReleaseError from the
	// machine that has released it.
	MoveError    string `json:"move_error,omitempty"`
	ReleaseError string `json:"release_error,omitempty"`
}

// Leased reports whether a process holds the address or is moving it to its machine.
func (a *Address) Leased() bool { return a.Holder != "" || a.MovingTo != "" }

// recordAddresses records which addresses have a holder, and for which --vip-notify fails.
func recordAddresses(r *series.Recorder, now *State) {
	for i := range now.Addresses {
		a := &now.Addresses[i]
		r.Put(series.Bool(a.Leased()), "vip", a.Name, "held")
		r.Put(series.Bool(a.MoveError != ""), "vip", a.Name, "move_failed")
		r.Put(series.Bool(a.ReleaseError != ""), "vip", a.Name, "release_failed")
	}
}

// compareAddresses adds events for addresses that have moved or failed to move.
func (d *eventFinder) compareAddresses(old, next []Address) {
	for _, a := range next {
		i := slices.IndexFunc(old, func(o Address) bool { return o.Name == a.Name })
		if a.MoveError != "" && (i < 0 || old[i].MoveError != a.MoveError) {
			d.add("address", Bad, a.Name, "the address %s has not moved: %s", a.Name, a.MoveError)
		}
		sameHolder := i >= 0 && old[i].Holder == a.Holder && old[i].MovingTo == ""
		if a.MovingTo != "" || sameHolder {
			continue
		}
		why := ""
		if a.Why != "" {
			why = ": " + a.Why
		}
		switch {
		case a.Holder == "" && i >= 0:
			d.add("address", Bad, a.Name, "no machine holds %s%s", a.Name, why)
		case a.Holder != "":
			d.add("address", Good, a.Name, "%s holds the address %s%s", a.Holder, a.Name, why)
		}
	}
}
