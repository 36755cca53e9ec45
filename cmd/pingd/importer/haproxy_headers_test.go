package importer_test

import (
	"slices"
	"testing"
)

// TestHAProxyOldPaths: reqrep replaces the path as replace-path does today.
func TestHAProxyOldPaths(t *testing.T) {
	for line, want := range map[string]string{
		`reqrep ^([^\ :]*)\ /api/(.*) \1\ /\2`:       "route = / rewrite=^/api/(.*):/$1",
		`reqrep ^([^\ ]*\ /)api[/]?(.*) \1\2`:        "route = / rewrite=^/api[/]?(.*):/$1",
		`reqirep ^([^\ ]*)\ /(a|b)/(.*) \1\ /\2-\3`:  "route = / rewrite=(?i)^/(a|b)/(.*):/$1-$2",
		`reqrep ^([^\ :]*)\ /api/(.*) \1\ /\2\ HTTP`: "",
		`reqrep ^([^\ :]*)\ /api/x \1\ /y`:           "",
		`reqrep ^Host:\ (.*) Host:\ \1`:              "",
	} {
		_, got, missing := settings(t, "frontend a\n mode http\n bind :80\n default_backend b\nbackend b\n "+line+"\n server s s:1", none)
		if want == "" && !slices.Equal(missing, []string{"line 6"}) || want != "" && (missing != nil || !slices.Contains(got, want)) {
			t.Errorf("%s: %q, missing %v", line, got, missing)
		}
	}
}

// TestHAProxyEither: two rules for a condition and its opposite leave no request for a third.
func TestHAProxyEither(t *testing.T) {
	_, got, missing := settings(t, "frontend a\n mode http\n bind :80\n acl ws path_beg /ws\n use_backend b if ws\n use_backend c if !ws\nbackend b\n server s s:1\nbackend c\n server t t:1", none)
	if missing != nil {
		t.Errorf("missing %v", missing)
	}
	compare(t, got, `
	role = proxy
	proxy-addr = 0.0.0.0:80
	route = /=s:1 if-path=/ws*
	route = /=t:1`)
}

// TestHAProxyForwarded: the header of RFC 7239 has addresses of IPv6 in quotes and brackets.
func TestHAProxyForwarded(t *testing.T) {
	_, got, missing := settings(t, "frontend a\n mode http\n bind :80\n default_backend b\nbackend b\n mode http\n option forwarded\n server s s:1", none)
	if missing != nil {
		t.Errorf("missing %v", missing)
	}
	compare(t, got, `
	role = proxy
	proxy-addr = 0.0.0.0:80
	route = * request-header=Forwarded:proto={proto};for={client} if-client=0.0.0.0/0
	route = * request-header=Forwarded:proto={proto};for="[{client}]" if-client=::/0
	backend = s:1`)
}
