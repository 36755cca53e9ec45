package cli

import (
	"strings"
	"testing"

	"pingd/cmd/pingd/node/proxyadmin"
	"pingd/proxy"
)

// Each backend takes one line, which names the proxies that do not see it as up. The table fits in
// 80 columns while the proxies agree.
func TestServersTable(t *testing.T) {
	// seen returns the views of the proxies h1, h2 and so on, which see a backend in the given
	// states.
	seen := func(states ...string) map[string]proxy.BackendStatus {
		out := map[string]proxy.BackendStatus{}
		for i, state := range states {
			out["h"+string(rune('1'+i))] = proxy.BackendStatus{Name: "app", Addr: "10.0.0.1:8000", State: state, Check: "for " + state, Weight: 1, Current: 2, Requests: 10}
		}
		return out
	}
	for _, tc := range []struct {
		name    string
		rows    []proxyadmin.BackendRow
		byProxy bool
		want    string
	}{
		{"all agree", []proxyadmin.BackendRow{{Service: "app/servers", Name: "app", Seen: seen("UP", "UP", "UP")}}, false, `
SERVICE      BACKEND  ADDRESS        STATE  CHECK   WEIGHT  ACTIVE  REQUESTS
app/servers  app      10.0.0.1:8000  UP     for UP  1       6       30`},
		{"one differs", []proxyadmin.BackendRow{{Service: "s", Name: "app", Seen: seen("UP", "DOWN", "UP")}, {Service: "s", Name: "b", Seen: seen("UP")}}, false, `
SERVICE  BACKEND  ADDRESS        STATE  CHECK     WEIGHT  ACTIVE  REQUESTS  PROXY
s        app      10.0.0.1:8000  DOWN   for DOWN  1       6       30        h2
s        b        10.0.0.1:8000  UP     for UP    1       2       10        all`},
		{"by proxy", []proxyadmin.BackendRow{{Service: "s", Name: "app", Seen: seen("UP", "DOWN")}}, true, `
SERVICE  BACKEND  ADDRESS        STATE  CHECK     WEIGHT  ACTIVE  REQUESTS  PROXY
s        app      10.0.0.1:8000  UP     for UP    1       2       10        h1
s        app      10.0.0.1:8000  DOWN   for DOWN  1       2       10        h2`},
	} {
		var out strings.Builder
		if err := (&serversCmd{ByProxy: tc.byProxy}).writeTable(&out, tc.rows); err != nil {
			t.Fatal(err)
		}
		if got := "\n" + strings.TrimRight(out.String(), "\n"); got != tc.want {
			t.Errorf("%s:%s\nwant%s", tc.name, got, tc.want)
		}
	}
}

// "pingd status" has a line for each proxy, with the backends that this proxy does not see as up.
// Seen holds each proxy's view of a backend. L4CON is the result of a health check whose connection
// was refused.
func TestSummarizeBackends(t *testing.T) {
	type seen = map[string]proxy.BackendStatus
	rows := []proxyadmin.BackendRow{
		{Service: "a", Name: "x", Seen: seen{"p2": {Name: "x"}}},
		{Service: "a", Name: "y", Seen: seen{"p1": {Name: "y", State: "UP"}}},
		{Service: "b", Name: "x", Seen: seen{"p1": {Name: "x", State: "UP"}, "p2": {Name: "x", State: "DOWN", Check: "L4CON"}}},
		{Service: "c", Name: "z", Seen: seen{"p2": {Name: "z"}}},
	}
	for name, want := range map[string]string{
		"p1": "proxy p1: 2 of 2 backends up",
		"p2": "proxy p2: 0 of 3 backends up; x  (-), x DOWN (refuses connections), z  (-)",
		"p4": "proxy p4: 0 of 0 backends up",
	} {
		if got := summarizeBackends(name, rows); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
