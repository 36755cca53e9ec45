package cluster

import (
	"slices"
	"time"

	"pingd/monitor/series"
)

// Address is a virtual address, which is at one machine at a time.
type Address struct {
	Name string `json:"name"` // the address itself
	// Holder is the process that has it; empty: none.
	Holder string    `json:"holder,omitempty"`
	Since  time.Time `json:"since"`
	Why    string    `json:"why,omitempty"` // it is there, or nowhere
	// MovingTo is the process that has the lease, but whose --vip-notify has not succeeded yet.
	// Holder is empty meanwhile.
	MovingTo string `json:"moving_to,omitempty"`
	// MoveError and ReleaseError are the latest failures of --vip-notify that are still being
	// retried, for the states held and released.
	MoveError    string `json:"move_error,omitempty"`
	ReleaseError string `json:"release_error,omitempty"`
}

// Leased reports whether a process has the address or is moving it to its machine.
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

// addresses adds events for addresses that moved.
func (d *differ) addresses(old, next []Address) {
	for _, a := range next {
		i := slices.IndexFunc(old, func(o Address) bool { return o.Name == a.Name })
		if a.MoveError != "" && (i < 0 || old[i].MoveError != a.MoveError) {
			d.add("address", Bad, a.Name, "the address %s has not moved: %s", a.Name, a.MoveError)
		}
		if a.MovingTo != "" || i >= 0 && old[i].Holder == a.Holder && old[i].MovingTo == "" {
			continue
		}
		why := ""
		if a.Why != "" {
			why = ": " + a.Why
		}
		switch {
		case a.Holder == "" && i >= 0:
			d.add("address", Bad, a.Name, "no machine has %s%s", a.Name, why)
		case a.Holder != "":
			d.add("address", Good, a.Name, "%s has the address %s%s", a.Holder, a.Name, why)
		}
	}
}
