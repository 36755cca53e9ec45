//go:build e2e

package proxy

import (
	"fmt"
	"net"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// SuspectHost finds the backends on a host by name and by address, and never removes the last
// backend that is up. A suspected backend has the state REFUSING, in which it gets requests only as
// a last resort.
func TestSuspectHost(t *testing.T) {
	listen := func(ip string) (port int) {
		ln, err := net.Listen("tcp", ip+":0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = ln.Close() })
		return ln.Addr().(*net.TCPAddr).Port
	}
	suspected, other := listen("127.0.0.1"), listen("127.0.0.2")
	p := runProxy(t, Config{
		LostTimeout: time.Second,
		Checks:      Checks{Rise: 1000}, // a suspected backend stays out for the rest of the test
		Source: Static([]Backend{
			mustParseBackend(t, "by-name", fmt.Sprint("localhost:", suspected)),
			mustParseBackend(t, "by-address", fmt.Sprint("127.0.0.1:", suspected)),
			mustParseBackend(t, "elsewhere", fmt.Sprint("127.0.0.2:", other)),
		}),
	})
	states := func() string {
		var all []string
		for _, server := range p.services[0].Set.Servers() {
			all = append(all, server.State().String())
		}
		return fmt.Sprint(all)
	}
	testkit.Eventually(t, "all backends are up", func() bool { return states() == "[UP UP UP]" })

	for _, host := range []string{"localhost", "127.0.0.2"} { // the second host has the last backend that is up
		p.SuspectHost(host, "a test")
		if got, want := states(), "[REFUSING REFUSING UP]"; got != want {
			t.Errorf("after suspecting %s: %s, want %s", host, got, want)
		}
	}
}
