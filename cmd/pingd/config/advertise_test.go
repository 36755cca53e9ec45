package config

import (
	"maps"
	"testing"
)

// --advertise is a host and any number of listener=port or listener=host:port items. A valid text
// yields host and addrs. An invalid text yields the rule that it breaks, and an example that must
// itself be valid.
func TestAdvertise(t *testing.T) {
	for _, tt := range []struct {
		text, host, rule, example string
		addrs                     map[string]string
	}{
		{text: "h1", host: "h1"},
		{text: "[::1]", host: "::1"},
		{text: "203.0.113.5,redis=7001, Raft-Addr=:17001 sentinel=gw.example.org:9", host: "203.0.113.5", addrs: map[string]string{"redis": "7001", "raft": "17001", "sentinel": "gw.example.org:9"}},
		{text: "admin=[fe80::1]:80", addrs: map[string]string{"admin": "[fe80::1]:80"}},
		{text: "h1:7001", rule: "a port needs the name of its listener, one of redis, raft, sentinel, etcd, admin, counter, proxy, proxy-tls", example: "h1,redis=7001"},
		{text: "h1,h2", rule: "names two hosts", example: "h1"},
		{text: "0.0.0.0", rule: "no other machine can reach this address", example: "10.0.0.1"},
		{text: "redis=0.0.0.0:1", rule: "no other machine can reach this address", example: "redis=10.0.0.1:7001"},
		{text: "h1,reds=1", rule: "reds is not an advertised listener; must be one of redis, raft, sentinel, etcd, admin, counter, proxy, proxy-tls", example: "redis=1"},
		{text: "h1,redis=x", rule: "port must be a number from 1 to 65535", example: "redis=7001"},
		{text: "h1 redis=h_/:1", rule: "host is neither a name nor an IP address", example: "redis=10.0.0.1:7001"},
		{text: "h/1", rule: "host is neither a name nor an IP address", example: "10.0.0.1"},
	} {
		a, rule, example := parseAdvertise(tt.text)
		if rule != tt.rule || example != tt.example {
			t.Errorf("%q: rule %q, example %q", tt.text, rule, example)
		}
		if rule == "" && (a.Host != tt.host || !maps.Equal(a.Addrs, tt.addrs)) {
			t.Errorf("%q: got %+v", tt.text, a)
		}
		if _, rule, _ := parseAdvertise(tt.example); rule != "" {
			t.Errorf("%q: the example %q is wrong: %s", tt.text, tt.example, rule)
		}
	}
}
