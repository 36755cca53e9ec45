package importer_test

import (
	"slices"
	"strings"
	"testing"
)

// TestNginxRoutes: locations as nginx picks them, and what they do with requests. Each text stands in a server.
func TestNginxRoutes(t *testing.T) {
	for _, c := range []struct{ name, text, want, missing string }{
		{"a rewrite", `location /both/ { rewrite ^/both/x/(.*)$ /y/$1?z=1 break; proxy_pass http://b:1; }`, `route = /both/=b:1 rewrite=^/both/x/(.*)$:/y/$1?z=1`, ""},
		{"a path in a group", `location /app { rewrite ^/app/v\d(/.*)$ $1 break; rewrite /app(.*) $1 break; proxy_pass http://b:1; }`, `route = /app/=b:1 rewrite=^/app/v\d/(.*)$:/$1 rewrite=/app/?(.*):/$1`, ""},
		{"to another location", `rewrite ^/alias/(.*)$ /api/$1 last; location /api/ { proxy_pass http://b:1/base/; } location / { proxy_pass http://c:1; }`, "route = /api/=b:1 path=/base\nroute = /=b:1 rewrite=^/alias/(.*)$:/base/$1 if-path=/alias/*\nroute = /=c:1", ""},
		{"to another address", `rewrite ^/old/(\d+)$ /new/$1 permanent; location /x/ { rewrite ^/x/(?<id>\d+)$ https://else.example/$id? redirect; proxy_pass http://b:1; }`, "route = /x/ rewrite=^/x/(?<id>\\d+)$:/${1}? redirect=302:https://else.example\nroute = /x/=b:1\nroute = / rewrite=^/old/(\\d+)$:/new/$1 redirect=301:/", ""},
		{"with the query", `location = /q { return 302 /r/$is_args$args; }`, `route = /q/ rewrite=^(.*)$:/r/ redirect=302:/ if-path=/q`, ""},
		{"to nowhere", "location /x {\n rewrite ^/x/(.*)$ /$document_root/$1 break;\n rewrite ^/x/(?!a)b /c break;\n proxy_pass http://b:1; }", `route = /x/=b:1`, "line 2 line 3"},
		{"an expression", `location ~* ^/U/[^/]+/edit$ { proxy_pass http://b:1; }`, `route = /=b:1 if-path=~(?i)^/U/[^/]+/edit$`, ""},
		{"if with a rewrite", `if ($http_referer ~* /ombi) { rewrite ^/swagger/(.*) /ombi/$1? redirect; } location / { proxy_pass http://b:1; }`, "route = / rewrite=^/swagger/(.*):/ombi/$1? redirect=302:/ if-header=referer~(?i)/ombi\nroute = /=b:1", ""},
		{"if with a server", `location / { if ($http_content_type = "application/grpc") { grpc_pass grpc://g:1; } proxy_pass http://b:1; }`, "route = /=g:1 proto=h2 if-header=content-type:application/grpc\nroute = /=b:1", ""},
		{"within another", `location ^~ /a/ { add_header X-A 1; location = /a/b { return 204; } location /a/c/ { proxy_pass http://c:1; } location ~ \.json$ { proxy_pass http://j:1; } return 404; } location ~ \.css$ { return 403; }`, "route = /a/b/ answer=204 response-header=X-A:1 if-path=/a/b\nroute = /a/c/=c:1 response-header=X-A:1\nroute = /a/=j:1 response-header=X-A:1 if-path=/a/*.json\nroute = /a/ answer=404 response-header=X-A:1\nroute = / answer=403 if-path=*.css", ""},
		{"within an expression", `location ~ ^/(a|b)/(?:x|y) { location ~ ^/a/x/(login|register)$ { proxy_pass http://l:1; } proxy_pass http://b:1; }`, "route = /=l:1 if-path=/a/x/login,/a/x/register\nroute = /=b:1 if-path=/a/x*,/a/y*,/b/x*,/b/y*", ""},
		{"a program decides", `location / { auth_request /check; auth_request_set $u $upstream_http_remote_user; proxy_set_header X-User $u; proxy_pass http://b:1; error_page 401 = @in; } location @in { return 302 /in?to=$request_uri; } location = /check { internal; proxy_pass http://a:2/verify; } location /open/ { auth_request off; proxy_pass http://b:1; }`, "route = / answer=404 if-path=/check\nroute = /=b:1 auth=http://a:2/verify auth-copy=Remote-User>X-User auth-login=/in?to={uri}\nroute = /open/=b:1", ""},
		{"nobody decides", "auth_request /check;\nlocation = /check { proxy_pass http://$a; }\nlocation / { proxy_pass http://b:1; }", `route = / answer=403`, "line 1 line 2"},
		{"internal files", `location /private/ { internal; alias /srv/private/; } location / { proxy_pass http://b:1; }`, "route = /private/ answer=404\nroute = /=b:1", "line 1"},
		{"internal names", `root /srv; location ~ /\.git { internal; } location / { autoindex off; proxy_pass http://b:1; }`, "route = / answer=404 if-path=*/.git*\nroute = /=b:1", ""},
		{"all but a name", `location ~ /\.(?!wk) { deny all; } location ~ ^/(?!a)b { return 403; } location / { proxy_pass http://b:1; }`, "route = / answer=403 if-path=~/\\.(?:$|[^w]|w(?:$|[^k]))\nroute = /=b:1", "line 1"},
		{"a list of files", `root /srv; location /pub/ { autoindex on; }`, "route = /pub/ root=/srv listing=on\nroute = / files=/srv", ""},
		{"internal pages", `location / { proxy_pass http://b:1; error_page 502 503 /errors/down.html; } location /errors/ { internal; alias /srv/pages/; }`, "route = /=b:1\nroute = /errors/ answer=404", ""},
		{"a path with and without slash", `location /a { return 301 $scheme://$host/a/; } location ^~ /a/ { proxy_pass http://b:1; }`, "route = /a/ location=301:/a/ if-path=/a\nroute = /a/=b:1", ""},
		{"to each other", "location /a/ { rewrite ^/a/(\\d+)$ /b/$1 last; proxy_pass http://a:1; }\nlocation /b/ { rewrite ^/b/(\\d+)$ /a/$1 last; proxy_pass http://b:1; }", "route = /a/=b:1 rewrite=^/a/(\\d+)$:/b/$1 if-path=~^/a/(\\d+)$\nroute = /a/=a:1\nroute = /b/=a:1 rewrite=^/b/(\\d+)$:/a/$1 if-path=~^/b/(\\d+)$\nroute = /b/=b:1", ""},
		{"one page", `root /srv; error_page 404 = /index.html;`, `route = / files=/srv fallback=/index.html`, ""},
		{"files that are tried", `root /srv; try_files $uri /index.html; location /css/ { expires 1h; }`, "route = /css/ root=/srv response-header=Cache-Control:max-age=3600\nroute = / files=/srv fallback=/index.html", ""},
		{"a hidden header", `location / { proxy_hide_header X-Powered-By; proxy_pass http://b:1; }`, `route = /=b:1 response-header=-X-Powered-By`, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, got, missing := settings(t, "server { "+c.text+" }", none)
			got = slices.DeleteFunc(got, func(s string) bool { return !strings.HasPrefix(s, "route") })
			if strings.Join(got, "\n") != c.want || strings.Join(missing, " ") != c.missing {
				t.Errorf("got\n%s\nwant\n%s\nmissing %v", strings.Join(got, "\n"), c.want, missing)
			}
		})
	}
}

// TestHAProxyPaths: a backend may change the path of its requests.
func TestHAProxyPaths(t *testing.T) {
	for line, want := range map[string]string{
		`http-request replace-path ^/api(/)?(.*) /\2`:                            "rewrite=^/api(/)?(.*):/$2",
		`http-request replace-path /api/(.*) /\1 if { path_beg /api }`:           "rewrite=/api/(.*):/$1",
		"http-request set-path /x%[path]":                                        "rewrite=^(.*)$:/x$1",
		"http-request set-path %[path,regsub(^/api/,/)] if { path_beg /api/ }":   "rewrite=^/api/(.*)$:/$1",
		`http-request replace-path /api/(.*) /\1 if { hdr(host) a.example.org }`: "",
		"http-request set-path /x%[src]":                                         "",
	} {
		_, got, missing := settings(t, "defaults\n mode http\nfrontend a\n bind :80\n use_backend b if { path_beg /api }\nbackend b\n server s s:1\n "+line, none)
		if (missing == nil) != (want != "") || !slices.Contains(got, strings.Join(strings.Fields("route = /=s:1 "+want+" if-path=/api*"), " ")) {
			t.Errorf("%s: %s, missing %v", line, got, missing)
		}
	}
}
