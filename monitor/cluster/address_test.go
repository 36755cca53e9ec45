package cluster

import (
	"testing"
	"time"
)

// Each row is two successive states of a virtual IP address, and the text of the event between
// them, if any.
func TestAddressesInTimeline(t *testing.T) {
	heldBy := func(holder, why string) State {
		return State{Time: time.Unix(1, 0), Addresses: []Address{{Name: "10.0.0.100", Holder: holder, Why: why}}}
	}
	moving := func(moveError string) State {
		return State{Time: time.Unix(1, 0), Addresses: []Address{{Name: "10.0.0.100", MovingTo: "h2", MoveError: moveError}}}
	}
	for _, c := range []struct {
		old, next State
		want      string
	}{
		{State{Time: time.Unix(1, 0)}, heldBy("h1", ""), "h1 holds the address 10.0.0.100"},
		{heldBy("h1", ""), heldBy("h1", "it moved there and back"), ""},
		{heldBy("h1", ""), heldBy("h2", "h1 gave it up: pingd stops"), "h2 holds the address 10.0.0.100: h1 gave it up: pingd stops"},
		{heldBy("h1", ""), heldBy("", "h1 gave it up: no backend is up"), "no machine holds 10.0.0.100: h1 gave it up: no backend is up"},
		{heldBy("h1", ""), moving(""), ""},
		{moving(""), moving("exit status 1"), "the address 10.0.0.100 has not moved: exit status 1"},
		{moving("exit status 1"), moving("exit status 1"), ""},
		{moving("exit status 1"), heldBy("h2", ""), "h2 holds the address 10.0.0.100"},
		{moving(""), heldBy("", ""), "no machine holds 10.0.0.100"},
		{heldBy("h1", ""), State{Time: time.Unix(1, 0)}, ""},
	} {
		got := ""
		for _, e := range Events(c.old, c.next) {
			got += e.Text
		}
		if got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}
