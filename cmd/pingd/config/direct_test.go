package config

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// With direct return (return=direct), the kernel forwards a client's packets unchanged from a
// virtual address to a backend, which replies directly. A setting that cannot work that way is
// refused, and the message names the cause. want is a part of that message, or empty if the
// arguments are valid.
func TestDirectReturnRules(t *testing.T) {
	const listener = "--proxy-tcp=10.0.0.100:80="
	const good = listener + "10.0.0.1:80 return=direct"
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{listener + "10.0.0.1:80;backup,h2:80 return=direct balance=hash:client weight=2 check=/"}, ""},
		{[]string{"--proxy-tcp=[fd00::100]:80=/files/ return=direct", "--direct-backend=10.0.0.100/24"}, ""},
		{[]string{"--proxy-tcp=10.0.0.7:80=10.0.0.1:80 return=direct"}, "--vip does not name 10.0.0.7"},
		{[]string{"--proxy-tcp=:80=10.0.0.1:80 return=direct"}, "needs a virtual address and a port"},
		{[]string{"--proxy-tcp=10.0.0.100:0=10.0.0.1:80 return=direct"}, "needs a virtual address and a port"},
		{[]string{listener + "10.0.0.1:8000 return=direct"}, "must listen on port 80, not 8000"},
		{[]string{listener + "127.0.0.1:80 return=direct"}, "at which all proxies reach the backend"},
		{[]string{listener + "unix:/run/app.sock return=direct"}, "needs a backend with an IP address"},
		{[]string{listener + "https://10.0.0.1:80 return=direct"}, "https:// does not work"},
		{[]string{listener + "10.0.0.1:80 return=nat"}, "is return=direct"},
		{[]string{listener + "10.0.0.1:80 direct"}, "is return=direct"},
		{[]string{good + " send-proxy=v2"}, "send-proxy does not work"},
		{[]string{good + " maxconn=5"}, "maxconn does not work"},
		{[]string{good + " slowstart=5s"}, "slowstart does not work"},
		{[]string{good + " balance=roundrobin"}, "balance=roundrobin does not work"},
		{[]string{good + " if-sni=a.example.org"}, "if-sni does not work"},
		{[]string{good, good}, "same address"},
		{[]string{good, listener + "10.0.0.2:80"}, "same address"},
		{[]string{good, "--direct-backend=10.0.0.100"}, "is not needed"},
		{[]string{good, "--direct-backend=10.0.0.101:80"}, "without a port"},
	} {
		var got string
		for _, p := range Load(append([]string{"--name=n1", "--vip=10.0.0.100/24,fd00::100/64"}, c.args...), Sources{}, nil).Problems {
			got += p.Rule
		}
		if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%q: got %q, want %q", c.args, got, c.want)
		}
	}
}

// A backend on the proxy's machine listens on the port, so pingd must not bind it.
func TestDirectPortIsNotBound(t *testing.T) {
	o := validOptions(t, "--vip=10.0.0.100/24", "--proxy-tcp=10.0.0.100:80=10.0.0.1:80 return=direct")
	if slices.ContainsFunc(o.Listeners(), func(l Listener) bool { return l.Flag == "proxy-tcp" }) {
		t.Errorf("listeners: %v", o.Listeners())
	}
	if ports := o.DirectPorts(netip.MustParseAddr("10.0.0.100")); !slices.Equal(ports, []uint16{80}) {
		t.Errorf("ports: %v", ports)
	}
}
