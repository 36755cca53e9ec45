//go:build e2e

package hotrestart

import (
	"fmt"
	"net"
	"testing"

	"pingd/integration/testkit/procs"
)

// A stored socket on a wildcard address is reused only if it serves the IP versions that the new
// settings ask for. Otherwise one version would be lost, or its port would be occupied.
func TestStoredListenerServesTheWantedVersions(t *testing.T) {
	machine := procs.NewLAN(t).AddMachine("h1") // where every port is free
	for _, test := range []struct {
		stored  []string // network names for net.Listen
		version string
		want    int // index into stored, or -1 for none
	}{
		{[]string{"tcp"}, "", 0},
		{[]string{"tcp"}, "4", -1},
		{[]string{"tcp"}, "6", -1},
		{[]string{"tcp4", "tcp6"}, "", -1},
		{[]string{"tcp4", "tcp6"}, "4", 0},
		{[]string{"tcp4", "tcp6"}, "6", 1},
		{[]string{"tcp4"}, "", 0}, // as on a machine without IPv6
	} {
		err := machine.InNetwork(func() error {
			stored := &Stored{}
			defer stored.CloseUnused()
			for _, network := range test.stored {
				ln, err := net.Listen(network, ":8080")
				if err != nil {
					return err
				}
				stored.listeners, stored.addrs = append(stored.listeners, ln), append(stored.addrs, ln.Addr().String())
			}
			var want net.Listener
			if test.want >= 0 {
				want = stored.listeners[test.want]
				defer want.Close()
			}
			if got := stored.Listener("0.0.0.0:8080", test.version); got != want {
				return fmt.Errorf("%+v: got %v", test, got)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
}
