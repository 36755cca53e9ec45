package config

import (
	"fmt"
	"strings"
	"testing"
)

// A list of listeners is written the same way on the command line, in a variable and in a file.
func TestHTTPListeners(t *testing.T) {
	const value = ":80, [::1]:81 name=inner proxy-protocol=10.0.0.0/8 proxy-protocol=192.168.1.7,unix:/run/web proxy-protocol=off,/run/b proxy-protocol"
	// For each listener: its address, its name, the networks that send a PROXY protocol header, and
	// whether that list is nil, which leaves the decision to --proxy-protocol.
	const want = "[127.0.0.1:80  [] true [::1]:81 inner [10.0.0.0/8 192.168.1.7/32] false unix:/run/web  [] false unix:/run/b  [0.0.0.0/0 ::/0] false]"
	for name, l := range map[string]Loaded{
		"flag":     Load([]string{"--role=proxy", "--name=n", "--backend=a:1", "--proxy-addr=" + value}, Sources{}, nil),
		"variable": Load([]string{"--role=proxy", "--name=n", "--backend=a:1"}, Sources{Environ: []string{"PINGD_PROXY_ADDR=" + value}}, nil),
		"file": Load([]string{"--role=proxy", "--name=n", "--backend=a:1", "--config=f"}, Sources{ReadFile: func(string) ([]byte, error) {
			return []byte("proxy-addr = " + strings.ReplaceAll(value, ",", "\nproxy-addr = ")), nil
		}}, nil),
	} {
		var got []string
		for _, h := range l.Options.HTTPListeners() {
			got = append(got, fmt.Sprint(h.Addr, " ", h.Name, " ", h.ProxyProtocolFrom, " ", h.ProxyProtocolFrom == nil))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: %v", name, got)
		}
		for _, p := range l.Problems {
			t.Errorf("%s: %v", name, p)
		}
	}
}

// An invalid listener is refused. want and hint are parts of the message and of its hint.
func TestInvalidHTTPListeners(t *testing.T) {
	for _, c := range []struct{ args, want, hint string }{
		{"--proxy-addr=:80,:80", "is the same address as --proxy-addr", ""},
		{"--proxy-addr=unix:/s,unix:/s", "is the same address", ""},
		{"--proxy-addr=:80 nam=x", `"nam=x" is not a listener option`, "--proxy-addr=':80 name=internal'"},
		{"--proxy-addr=:80 name=81", "name=81: must not be a number", ""},
		{"--proxy-addr=:80 name=ü", "must be letters", ""},
		{"--proxy-addr=:80 proxy-protocol=x", "neither a network nor on or off", ""},
		{"--proxy-addr=:80 proxy-protocol=10.0.0.0/8,10.1.0.0/16", "repeat the option, as in", ""},
		{"--proxy-addr=unix:/run/", "must name a file", ""},
		{"--proxy-addr=unix:/" + strings.Repeat("x", 108), "at most 100 bytes", ""},
		{"--proxy-addr=,", "must be host:port", "--proxy-addr=:8080"},
		{"--proxy-http3=yes", "must be on, off or a port", "--proxy-http3=on"},
		{"--proxy-http3=443", "needs a certificate", "--proxy-cert="},
		{"--proxy-tls-addr=:443,:444", "needs a certificate", "--proxy-cert="},
		{"--route=/ answer=403 if-listener=81", "if-listener=81: no listener has this name or port", "--proxy-addr=:8080,:81"},
	} {
		l := Load([]string{"--role=proxy", c.args}, Sources{}, nil)
		var all []string
		for _, p := range l.Problems {
			all = append(all, p.Error())
		}
		if got := strings.Join(all, "\n"); !strings.Contains(got, c.want) || !strings.Contains(got, c.hint) {
			t.Errorf("%s: %s", c.args, got)
		}
	}
	if l := Load([]string{"--role=proxy", "--name=n", "--backend=a:1", "--proxy-addr=:80,:81 name=a", "--route=/ answer=403 if-listener=a,80"}, Sources{}, nil); len(l.Problems) > 0 {
		t.Error(l.Problems)
	}
}
