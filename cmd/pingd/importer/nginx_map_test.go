package importer_test

import (
	"slices"
	"strings"
	"testing"
)

// TestNginxMaps: a route for each value that a location uses. Each text stands beside the server.
func TestNginxMaps(t *testing.T) {
	for _, c := range []struct{ name, outer, text, want, missing string }{
		{"moved pages", `map $uri $new { /old /new; ~^/blog/ /news; }`, `if ($new) { return 301 $new; } location / { proxy_pass http://b:1; }`, "route = / location=301:/new if-path=/old\nroute = / location=301:/news if-path=/blog/*\nroute = /=b:1", ""},
		{"a server for each host", `map $host $to { default a; b.example b; }`, `location / { proxy_pass http://$to:1$request_uri; }`, "route = /=b:1 if-header=host:b.example\nroute = /=a:1", ""},
		{"one path for all", `map $host $to { default a; b.example b; }`, `location / { proxy_pass http://$to:1/x; }`, "", "line 1 line 2"},
		{"a header", `map $http_x_env $env { "" none; dev test; default $http_x_env; }`, `location / { proxy_set_header X-Level $env; add_header X-A "$env"; return 204; }`, "route = / answer=204 response-header=X-A:test if-header=x-env:dev\nroute = / answer=204 if-header=x-env\nroute = / answer=204 response-header=X-A:none", "line 2"},
		{"expressions", `map $host $in { default 0; ~^10\. 1; ~^192\.(1|2)\. 1; }`, `location / { if ($in) { return 204; } return 404; }`, "route = / answer=204 if-header=host~(?i)^10\\.|^192\\.(1|2)\\.\nroute = / answer=404", ""},
		{"networks", `geo $open { default 0; 10.0.0.0/8 1; 10.1.0.0/16 0; }`, `location / { if ($open = 0) { return 403; } proxy_pass http://b:1; }`, "route = / answer=403 if-client=10.1.0.0/16\nroute = /=b:1 if-client=10.0.0.0/8\nroute = / answer=403", ""},
		{"of no concern", `map $http_upgrade $up { default upgrade; "" close; } map $http_x_forwarded_proto $p { default $http_x_forwarded_proto; "" $scheme; }`, `location / { proxy_set_header Connection $up; proxy_set_header X-Forwarded-Proto $p; proxy_pass http://b:1; }`, "route = /=b:1", ""},
		{"elsewhere", `map $remote_addr $who { default $binary_remote_addr; 10.0.0.1 ""; } limit_req_zone $who zone=a:1m rate=1r/s;`, `location / { limit_req zone=a; proxy_pass http://b:1; }`, "route = /=b:1 rate-limit=1/s", "line 1"},
		{"unknown sources", `map $cookie_a $x { 1 a; default b; }`, `location / { add_header X-A $x; proxy_pass http://b:1; }`, "route = /=b:1", "line 1 line 2"},
		{"two lists of paths", `map $uri $x { /a a; default b; }`, `location ~ \.js$ { add_header X-A $x; return 204; }`, "route = / answer=204 if-path=*.js", "line 1 line 2"},
		{"all but some", "", `location / { if ($request_method !~ ^(GET|HEAD)$) { return 405; } if ($http_x = "") { return 400; } proxy_pass http://b:1; }`, "route = /=b:1 if-header=x if-method=GET,HEAD\nroute = / answer=400 if-method=GET,HEAD\nroute = / answer=405", ""},
		{"several values", "", `location / { if ($http_user_agent ~* "(curl|wget)") { return 403; } proxy_pass http://b:1; }`, "route = / answer=403 if-header=user-agent~(?i)(curl|wget)\nroute = /=b:1", ""},
		{"no length", "", `location / { add_header Content-Length 0; add_header X-Empty ""; return 204; }`, "route = / answer=204", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, got, missing := settings(t, c.outer+"\nserver { "+c.text+" }", none)
			got = slices.DeleteFunc(got, func(s string) bool { return !strings.HasPrefix(s, "route") })
			if strings.Join(got, "\n") != c.want || strings.Join(missing, " ") != c.missing {
				t.Errorf("got\n%s\nwant\n%s\nmissing %v", strings.Join(got, "\n"), c.want, missing)
			}
		})
	}
}
