package node

import (
	"testing"

	"pingd/proxy"
)

// The owner of a backend is the pingd process that registered it, and the proxy probes a port of
// that process. The backend is named PROCESS or PROCESS-PORT and must be on the owner's host. The
// test runs as h1, which does not probe itself. Port 0 means that no owner is known.
func TestBackendOwners(t *testing.T) {
	var owners backendOwners
	if port := owners.port(&proxy.Backend{Name: "h2", Addr: "h2:8000"}); port != 0 {
		t.Errorf("port %d without announcements", port)
	}
	owners.update(map[string]string{
		"h1":       `{"name":"h1","admin":"h1:19999"}`,
		"h2":       `{"name":"h2","admin":"h2:19999","addrs":{"counter":"h2:8000"}}`,
		"web-8000": `{"name":"web-8000","addrs":{"counter":"[fd00::3]:8000"}}`,
		"invalid":  `{`,
	}, "h1")
	for _, tc := range []struct {
		backend proxy.Backend
		want    uint16
	}{
		{proxy.Backend{Name: "h2", Addr: "h2:8000"}, 19999},
		{proxy.Backend{Name: "h2-41234", Addr: "h2:41234"}, 19999},
		{proxy.Backend{Name: "web-8000", Addr: "[fd00::3]:8000"}, 8000},
		{proxy.Backend{Name: "h1", Addr: "h1:8000"}, 0},
		{proxy.Backend{Name: "h2", Addr: "elsewhere:8000"}, 0},
		{proxy.Backend{Name: "h2-blog", Addr: "h2:3000"}, 0},
		{proxy.Backend{Name: "h2", Addr: "h2:8000", Local: true}, 0},
	} {
		if got := owners.port(&tc.backend); got != tc.want {
			t.Errorf("%s at %s: port %d, want %d", tc.backend.Name, tc.backend.Addr, got, tc.want)
		}
	}
}
