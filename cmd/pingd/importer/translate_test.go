package importer_test

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"testing"

	"pingd/cmd/pingd/importer"
)

// none is a file that stands alone.
var none = with(nil)

func with(files map[string]string) importer.Surroundings {
	return importer.Surroundings{
		Include: func(string) map[string]string { return files },
		Env:     func(name string) string { return map[string]string{"WEB_PORT": "8080"}[name] },
	}
}

// translated returns the settings of a file, one a line, and the places of what is missing.
func settings(t *testing.T, text string, with importer.Surroundings) (kind importer.Kind, got []string, missing []string) {
	t.Helper()
	r, err := importer.File(text, with)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range r.Settings {
		got = append(got, s.Key+" = "+s.Value)
	}
	for _, m := range r.Missing {
		missing = append(missing, m.Place)
	}
	return r.Kind, got, missing
}

func compare(t *testing.T, got []string, want string) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(strings.ReplaceAll(want, "\t", "")), "\n")
	if !slices.Equal(got, lines) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(lines, "\n"))
	}
}

func TestHAProxy(t *testing.T) {
	kind, got, missing := settings(t, strings.ReplaceAll(`
global
	maxconn 5000
	daemon
defaults
	mode http
	timeout connect 5s
	timeout client 50000   # milliseconds
	timeout server 1m
	option httpchk GET /ok HTTP/1.1\r\nHost:\ shop.example.org
frontend web
	bind *:80,:::81 accept-proxy
	bind *:443 ssl crt /etc/ssl/shop.pem alpn h2
	acl shop hdr(host) -i shop.example.org www.shop.example.org
	acl office src 10.0.0.0/8 192.168.1.7
	http-request redirect scheme https unless { ssl_fc }
	http-request deny if { path_beg /admin } { method POST }
	http-response set-header X-Frame-Options "DENY always"
	http-request lua.x if office
	use_backend shop if shop { path_end .css .js } or shop office
	use_backend images if { path_reg \.(png|jpg)$ }
	default_backend rest
backend shop
	balance leastconn
	cookie SRV insert indirect
	http-request set-header X-Real-IP %[src]
	server a 10.0.0.1:8000 check weight 3
	server b 10.0.0.2:8000 check backup
backend images
	server c images.internal ssl verify none
backend rest
	balance source
	server d 10.0.0.4:8000 check inter 2000 port 8008 maxconn 50
	server e 10.0.0.5:8000 disabled
listen db
	mode tcp
	bind 10.0.0.9:5432
	server f db1:5432 check send-proxy-v2
listen stats
	bind *:9000
	stats enable
`, "\t", "  "), none)
	if kind != importer.HAProxy || !slices.Equal(missing, []string{"line 19"}) {
		t.Errorf("%s, %v", kind, missing)
	}
	compare(t, got, `
	role = proxy
	proxy-maxconn = 5000
	timeout-connect = 5s
	timeout-client = 50s
	timeout-response = 1m
	proxy-cert = /etc/ssl/shop.pem
	proxy-addr = 0.0.0.0:80 proxy-protocol=on,[::]:81 proxy-protocol=on
	proxy-tls-addr = 0.0.0.0:443
	redirect-https = 443
	backend = 10.0.0.4:8000 check-interval=2s check-port=8008 maxconn=50 check-host=shop.example.org check=/ok
	balance = hash:client
	route = * response-header=X-Frame-Options:DENY%20always
	route = / answer=403 if-path=/admin* if-method=POST
	route = shop.example.org/ answer=403 if-path=/admin* if-method=POST
	route = www.shop.example.org/ answer=403 if-path=/admin* if-method=POST
	route = shop.example.org/=10.0.0.1:8000;weight=3,10.0.0.2:8000;backup check-host=shop.example.org check=/ok balance=leastconn sticky=SRV request-header=X-Real-IP:{client} if-path=*.css,*.js
	route = www.shop.example.org/=10.0.0.1:8000;weight=3,10.0.0.2:8000;backup check-host=shop.example.org check=/ok balance=leastconn sticky=SRV request-header=X-Real-IP:{client} if-path=*.css,*.js
	route = shop.example.org/=10.0.0.1:8000;weight=3,10.0.0.2:8000;backup check-host=shop.example.org check=/ok balance=leastconn sticky=SRV request-header=X-Real-IP:{client} if-client=10.0.0.0/8,192.168.1.7
	route = www.shop.example.org/=10.0.0.1:8000;weight=3,10.0.0.2:8000;backup check-host=shop.example.org check=/ok balance=leastconn sticky=SRV request-header=X-Real-IP:{client} if-client=10.0.0.0/8,192.168.1.7
	route = /=https://images.internal:80 tls-verify=off if-path=*.png,*.jpg
	proxy-tcp = 10.0.0.9:5432=db1:5432 send-proxy=v2 check-host=shop.example.org check=/ok`)
}

// Checks by protocol, and the texts of tcp-check.
func TestHAProxyChecks(t *testing.T) {
	for lines, want := range map[string]string{
		"option mysql-check user haproxy post-41":  "check=mysql check-user=haproxy",
		"option pgsql-check user ha":               "check=pgsql check-user=ha",
		"option smtpchk EHLO a\noption ldap-check": "check=ldap",
		"option ssl-hello-chk":                     "check=tls",
		"option tcp-check\ntcp-check connect port 8008\ntcp-check send \"info replication\\r\\n\" comment x\ntcp-check expect string role:master\ntcp-check send-binary 510D0A\ntcp-check expect rstring ^\\+OK": "check-port=8008 check-send=info%20replication%0D%0A check-expect=role:master check-send=Q%0D%0A check-expect=+OK",
		"option httpchk OPTIONS /ok\nhttp-check expect rstatus ^[23]\nhttp-check disable-on-404":                                                                                                                 "check-status=200-399 check=/ok",
	} {
		_, got, missing := settings(t, "listen a\nmode tcp\nbind :1\nserver s s:1 check\n"+lines, none)
		if missing != nil || !slices.Equal(got, []string{"role = proxy", "proxy-tcp = 0.0.0.0:1=s:1 " + want}) {
			t.Errorf("%s: %q, missing %v", lines, got, missing)
		}
	}
	_, _, missing := settings(t, "listen a\nbind :1\nserver s s:1 check\ntcp-check expect rstring a.*b", none)
	if !slices.Equal(missing, []string{"line 4"}) {
		t.Errorf("missing at %v", missing)
	}
}

// Headers for some requests, those of old files, and values in files beside this one.
func TestHAProxyHeadersAndMaps(t *testing.T) {
	_, got, missing := settings(t, `frontend a
  mode http
  bind :80
  acl static path_end .css .js
  capture request header Host len 15
  http-response set-header Cache-Control max-age=60
  http-response set-header Cache-Control max-age=3600 if static
  http-request add-header X-Post 1 if { hdr(host) a.example } { method POST }
  reqadd X-Env:\ prod
  reqirep ^Host: Host:\ b.example
  rspidel ^Server:.*
  reqrep ^([^\ ]*)\ /x \1\ /
  http-request deny if { path_beg -f paths.lst }
  use_backend %[req.hdr(host),lower,map(hosts.map,rest)]
backend shop
  server s s:1
backend rest
  server r r:1
  http-request set-header X-A b if { path /a }
`, with(map[string]string{"hosts.map": "# ours\r\nshop.example shop\r\n"}))
	const refused = "a setting that this would become" // paths begin with a slash
	if !slices.Equal(missing, []string{refused, refused, "line 12", "line 19"}) {
		t.Errorf("%v", missing)
	}
	compare(t, got, `
	role = proxy
	proxy-addr = 0.0.0.0:80
	route = * response-header=Cache-Control:max-age=60 request-header=+X-Env:prod request-header=Host:b.example response-header=-Server
	route = shop.example/=s:1
	route = /=r:1
	route = * request-header=+X-Post:1 if-method=POST if-header=Host:a.example
	route = * response-header=Cache-Control:max-age=3600 if-path=*.css,*.js`)
}

// A template of another program is told in one line.
func TestHAProxyTemplate(t *testing.T) {
	_, _, missing := settings(t, "frontend a\n mode http\n bind :80\n default_backend app\n{{range ls \"/x\"}}\nbackend {{.}}\n{{end}}\n", none)
	if !slices.Equal(missing, []string{"line 5"}) {
		t.Errorf("%v", missing)
	}
}

// Connections to one port go to the servers for the name in TLS.
func TestHAProxyNamesInTLS(t *testing.T) {
	_, got, missing := settings(t, `defaults
  mode tcp
frontend tls
  bind :443
  tcp-request inspect-delay 5s
  tcp-request content accept if { req.ssl_hello_type 1 }
  acl shop req.ssl_sni -i shop.example.org
  use_backend shop if shop
  use_backend mail if { req_ssl_sni -m end .mail.example.org }
  use_backend mail if { src 10.0.0.0/8 }
  default_backend rest
backend shop
  server a 10.0.0.1:443
backend mail
  server b 10.0.0.2:443
backend rest
  server c 10.0.0.3:1194
`, none)
	if !slices.Equal(missing, []string{"line 10"}) {
		t.Errorf("%v", missing)
	}
	compare(t, got, `
	role = proxy
	proxy-tcp = 0.0.0.0:443=10.0.0.1:443 if-sni=shop.example.org
	proxy-tcp = 0.0.0.0:443=10.0.0.2:443 if-sni=*.mail.example.org
	proxy-tcp = 0.0.0.0:443=10.0.0.3:1194`)
}

// Conditions with negations, variables, ranges of ports, and backends without servers.
func TestHAProxyExceptions(t *testing.T) {
	_, got, missing := settings(t, `global
  setenv SHOP shop.example.org
defaults
  mode http
frontend a
  bind :"$WEB_PORT"
  http-request deny if !{ src 10.0.0.0/8 } ! { src 192.168.0.0/16 }
  http-request redirect prefix https://www.example.org unless { hdr(host) "${SHOP}" }
  use_backend empty if { path_beg /${NONE:-old} }
  default_backend b
backend b
  server s s1
backend empty
listen relay
  mode tcp
  bind :7000-7001
  server r r1 weight "$OTHER"
  server q q1
`, none)
	if !slices.Equal(missing, []string{"line 17"}) {
		t.Errorf("%v", missing)
	}
	compare(t, got, `
	role = proxy
	proxy-addr = 0.0.0.0:8080
	backend = s1:8080
	route = shop.example.org/ answer=503 if-client=10.0.0.0/8 if-path=/old*
	route = shop.example.org/ answer=503 if-client=192.168.0.0/16 if-path=/old*
	route = shop.example.org/=default if-client=10.0.0.0/8
	route = shop.example.org/=default if-client=192.168.0.0/16
	route = / redirect=302:https://www.example.org if-client=10.0.0.0/8
	route = / redirect=302:https://www.example.org if-client=192.168.0.0/16
	route = / answer=403
	proxy-tcp = 0.0.0.0:7000=q1:7000
	proxy-tcp = 0.0.0.0:7001=q1:7001`)
}

// A regular expression becomes patterns for the same paths.
func TestPatterns(t *testing.T) {
	for expr, want := range map[string]string{
		`\.(png|jpe?g)$`:    "*.png *.jpg *.jpeg",
		`^/(api|admin)/?`:   "/api* /admin*",
		`^/api/(.*)$`:       "/api/*",
		`^/a$|^/b,c$`:       "/a /b%2Cc",
		`^/v[12]/.+\.json$`: "/v1/*.json /v2/*.json",
		`x`:                 "*x*",
		`^/[0-9]+$`:         "", `(`: "", `^/a.b$`: "", `a^b`: "", `^/(?:[a-z][a-z]|x)$`: "",
	} {
		_, got, missing := settings(t, "frontend a\n mode http\n bind :80\n http-request deny if { path_reg '"+expr+"' }", none)
		want = cmp.Or(strings.ReplaceAll(want, " ", ","), "~"+expr) // without patterns, the expression stays
		if expr == "(" {
			if !slices.Contains(missing, "line 4") {
				t.Errorf("an invalid expression: %q, missing %v", got, missing)
			}
		} else if !slices.Contains(got, "route = / answer=403 if-path="+want) {
			t.Errorf("%s: %q, want %s", expr, got, want)
		}
	}
}

// What is not understood is told, and does not run in another way.
func TestHAProxyTellsWhatIsMissing(t *testing.T) {
	const text = "defaults\n mode http\nfrontend a\n bind :$PORT\n bind *:80\n %s\n default_backend b\nbackend b\n server s 10.0.0.1:80\n"
	for _, line := range []string{
		"http-request deny if !{ src 10.0.0.0/8 } { path /x }", "use_backend b unless { nbsrv(b) lt 1 }", "use_backend c", "use_backend b if { nbsrv(b) lt 1 }",
		"use_backend b if { hdr(host) -f hosts.txt }", "http-request set-path /x%[path]", "http-request replace-path /a/(.*) /\\1",
		"http-request set-header A %[var(txn.x)]", "stick-table type ip size 1m", "errorfile 503 /my.http", "no-such-thing",
		"http-request deny if { path /a } { path /b }", "http-request redirect location /new%[path] if { path_beg /old }", "http-response set-header X-A %b", "http-request redirect prefix / append-slash if { path /a }", "use_backend b if {", "use_backend b if { path_reg ^/(?!a)x }",
	} {
		_, _, missing := settings(t, strings.Replace(text, "%s", line, 1), none)
		if !slices.Equal(missing, []string{"line 4", "line 6"}) {
			t.Errorf("%s: missing at %v", line, missing)
		}
	}
}

func TestNginx(t *testing.T) {
	files := map[string]string{"conf.d/shop.conf": `
server {
	listen 80; server_name shop.example.org;
	location /.well-known/acme-challenge/ { root /var/www/acme; }
	location / { return 301 https://$host$request_uri; }
}
server {
	listen 443 ssl http2; listen [::]:443 ssl;
	server_name shop.example.org .shop.example.net;
	ssl_certificate /etc/ssl/shop/fullchain.pem; ssl_certificate_key /etc/ssl/shop/privkey.pem;
	client_max_body_size 20m;
	add_header X-Frame-Options "DENY";
	location / { proxy_pass http://app; proxy_set_header Host $host; proxy_set_header X-Real-IP $remote_addr; }
	location /api/ { proxy_pass http://10.0.0.9:9000/; proxy_read_timeout 300; limit_req zone=one burst=5; }
	location ~* \.(js|css)$ { root /srv/www; expires 30d; }
	location = /old { return 301 /new; }
	location /admin { proxy_pass http://app; allow 10.0.0.0/8; deny all; auth_basic "Staff only"; auth_basic_user_file /etc/users; }
	location /search { if ($arg_q) { return 403; } proxy_pass http://app; }
}`}
	kind, got, missing := settings(t, `
events { worker_connections 1024; }
http {
	include mime.types;
	limit_req_zone $binary_remote_addr zone=one:10m rate=10r/s;
	upstream app { least_conn; server 10.0.0.1:8000 weight=2; server 10.0.0.2:8000 backup; }
	include conf.d/*.conf;
}`, with(files))
	if kind != importer.Nginx || !slices.Equal(missing, []string{"conf.d/shop.conf:18"}) {
		t.Errorf("%s, %v", kind, missing)
	}
	var routes []string
	for _, s := range got {
		routes = append(routes, strings.ReplaceAll(s, " max-body=20m", ""))
	}
	compare(t, routes, `
	role = proxy
	proxy-addr = 0.0.0.0:80
	proxy-tls-addr = 0.0.0.0:443
	proxy-cert = /etc/ssl/shop/fullchain.pem
	redirect-https = 443
	route = /old/ location=301:/new response-header=X-Frame-Options:DENY if-path=/old
	route = / files=/srv/www response-header=X-Frame-Options:DENY response-header=Cache-Control:max-age=2592000 if-path=*.js,*.css
	route = /=10.0.0.1:8000;weight=2,10.0.0.2:8000;backup balance=leastconn request-header=X-Real-IP:{client} response-header=X-Frame-Options:DENY
	route = /api/ root=/srv/www response-header=X-Frame-Options:DENY response-header=Cache-Control:max-age=2592000 if-path=*.js,*.css
	route = /api/=10.0.0.9:9000 path=/ timeout-response=5m timeout-silence=5m rate-limit=10/s burst=5 response-header=X-Frame-Options:DENY
	route = /admin/ root=/srv/www response-header=X-Frame-Options:DENY response-header=Cache-Control:max-age=2592000 if-path=*.js,*.css
	route = /admin/=10.0.0.1:8000;weight=2,10.0.0.2:8000;backup balance=leastconn auth=/etc/users auth-realm=Staff%20only response-header=X-Frame-Options:DENY if-client=10.0.0.0/8
	route = /admin/ answer=403
	route = /search/ root=/srv/www response-header=X-Frame-Options:DENY response-header=Cache-Control:max-age=2592000 if-path=*.js,*.css
	route = /search/=10.0.0.1:8000;weight=2,10.0.0.2:8000;backup balance=leastconn response-header=X-Frame-Options:DENY`)
}

// What most files have beside their servers.
func TestNginxUsualParts(t *testing.T) {
	_, got, missing := settings(t, `
map $http_upgrade $connection_upgrade { default upgrade; '' close; }
server {
	error_page 404 /404.html;
	location = /40x.html { }
	error_page 500 502 /50x.html;
	location = /50x.html { root /srv/errors; }
	location = /status { stub_status; }
	location = /robots.txt { root /srv/www; }
	location ~ ^/(api|admin)/? { proxy_pass http://app:8000; proxy_set_header Accept-Language $http_accept_language; proxy_cache off; }
	location / { proxy_pass http://web:3000; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $connection_upgrade; }
	error_page 403 /denied.html;
	root /srv/www;
}`, none)
	if !slices.Equal(missing, []string{"line 6", "line 12"}) {
		t.Errorf("%v", missing)
	}
	compare(t, got, `
	role = proxy
	error-pages = /srv/www
	proxy-addr = 0.0.0.0:80
	route = / files=/srv/www if-path=/40x.html
	route = / files=/srv/www if-path=/robots.txt
	route = /=app:8000 if-path=/api*,/admin*
	route = /=web:3000`)
}

// Variables, and rewrites that mean a path, or a redirect.
func TestNginxRewrites(t *testing.T) {
	_, got, missing := settings(t, `
server {
	listen ${WEB_PORT};
	set $app http://app:3000;
	location /api/ { rewrite ^/api/(.*)$ /$1 break; proxy_pass $app/; }
	location /v1 { rewrite /v1(/.*) /v2$1 break; proxy_pass ${app}$request_uri; }
	location = /dav { return 301 $scheme://$host/remote/dav; }
	rewrite ^/old/?$ /new permanent; rewrite ^/blog/(.*)$ https://blog.example/$1;
	location = /mail { rewrite /mail /mail/ redirect; }
	location ~ ^/mail { rewrite ^/mail(/.*)$ $1 break; proxy_pass http://mail:8025; }
	location /odd/ { rewrite ^/odd/(\d+)$ /$1 break; proxy_pass $app; }
	location / { proxy_pass http://$NONE; }
	location /x { proxy_pass http://${NONE}; }
}
server { listen 81; server_name old.example; rewrite ^/(.*)$ https://new.example/$1 permanent; }`, none)
	if !slices.Equal(missing, []string{"line 12"}) {
		t.Errorf("%v", missing)
	}
	compare(t, got, `
	role = proxy
	proxy-addr = 0.0.0.0:8080,0.0.0.0:81
	route = /dav/ location=301:/remote/dav if-path=/dav if-listener=8080
	route = /mail/ location=302:/mail/ if-path=/mail if-listener=8080
	route = /api/=app:3000 path=/ if-listener=8080
	route = /v1/=app:3000 path=/v2 if-listener=8080
	route = /blog/ redirect=302:https://blog.example if-listener=8080
	route = /mail/=mail:8025 path=/ if-listener=8080
	route = /odd/=app:3000 rewrite=^/odd/(\d+)$:/$1 if-listener=8080
	route = / location=301:/new if-path=/old,/old/ if-listener=8080
	route = / redirect=301:https://new.example if-listener=81`)
}

// What depends on the request, and servers that do more than to send visitors to https.
func TestNginxConditions(t *testing.T) {
	_, got, missing := settings(t, `
include conf.d/*.conf;
server {
	listen 80; server_name a.example;
	if ($host = old.example) { return 301 https://a.example$request_uri; }
	location /health { return 200 ok; }
	location / { return 301 https://$host$request_uri; }
}
server {
	listen 443 ssl; server_name a.example;
	location / {
		add_header X-A 1;
		if ($request_method = 'OPTIONS') { add_header Access-Control-Allow-Origin *; return 204; }
		if ($request_uri ~* \.(html|js)$) { add_header Cache-Control no-store; }
		if ($arg_x) { return 403; }
		proxy_set_header Content-Length "";
		proxy_set_header X-Original-URI $request_uri;
		proxy_pass http://app;
	}
	location /img/ { root /srv; expires 1h; add_header Cache-Control public; try_files $uri /img/none.png; }
}`, none)
	if !slices.Equal(missing, []string{"line 15"}) {
		t.Errorf("%v", missing)
	}
	compare(t, got, `
	role = proxy
	proxy-addr = 0.0.0.0:80
	proxy-tls-addr = 0.0.0.0:443
	route = /health/ location=301:https://a.example{uri} if-header=host:old.example if-listener=80
	route = /health/ answer=200:ok if-listener=80
	route = / redirect=301:https://a.example if-header=host:old.example if-listener=80
	route = / location=301:https://{host}{uri} if-listener=80
	route = / answer=204 response-header=Access-Control-Allow-Origin:* if-method=OPTIONS if-listener=443
	route = /=app:80 request-header=X-Original-URI:{uri} response-header=Cache-Control:no-store if-path=*.html,*.js if-listener=443
	route = /=app:80 request-header=X-Original-URI:{uri} response-header=X-A:1 if-listener=443
	route = /img/ root=/srv fallback=/img/none.png response-header=Cache-Control:max-age=3600,%20public if-listener=443`)
}

// Names count where a port has several servers; the default_server of a port has those of all others.
func TestNginxNames(t *testing.T) {
	r, err := importer.File(`
server { listen 80; server_name b.example; location / { proxy_pass http://b; } }
server { listen 80 default_server; listen 81; server_name a.example; location /a { proxy_pass http://a; } return 404 "no\n"; }
server { listen 80; server_name _; location / { proxy_pass http://never; } }
server { listen 80; server_name d.example; try_files $uri @app; location @app { proxy_pass http://d; proxy_set_header Host $host; } }
server { listen 80; server_name c.example; return 301 https://c.example$request_uri; }`, none)
	if err != nil || len(r.Missing) > 0 {
		t.Fatal(err, r.Missing)
	}
	var b strings.Builder
	_ = r.Write(&b)
	compare(t, strings.Split(strings.TrimSpace(b.String()), "\n"), `
	role = proxy
	proxy-addr = 0.0.0.0:80,0.0.0.0:81
	route = b.example/=b:80 if-listener=80
	route = / answer=404:no if-listener=80,81
	route = d.example/=d:80 if-listener=80
	route = c.example/ redirect=301:https://c.example if-listener=80

	# servers get the visitor's Host; nginx sends that of proxy_pass where proxy_set_header does not set it: request-header=Host:NAME of a route`)
}

// A redirect has the address that HAProxy gives, whatever the path; requests without a backend get 503.
func TestHAProxyRedirects(t *testing.T) {
	_, got, missing := settings(t, `frontend a
  mode http
  bind :80
  option forwardfor header X-Client except 127.0.0.0/8
  http-request redirect scheme https code 301 if { path_beg /in }
  redirect location /start code 303 if { path / }
  redirect prefix https://www.%[hdr(host)] if { path_beg /w }
  http-response set-header X-Served-By %s
  use_backend b if { hdr(host) b.example }
backend b
  server s s:1
`, none)
	if missing != nil {
		t.Errorf("%v", missing)
	}
	compare(t, got, `
	role = proxy
	proxy-addr = 0.0.0.0:80
	route = * request-header=X-Client:{client} response-header=X-Served-By:{server}
	route = / location=301:https://{host}{uri} if-path=/in*
	route = b.example/ location=301:https://{host}{uri} if-path=/in*
	route = / location=303:/start if-path=/
	route = b.example/ location=303:/start if-path=/
	route = / location=302:https://www.{host}{uri} if-path=/w*
	route = b.example/ location=302:https://www.{host}{uri} if-path=/w*
	route = b.example/=s:1
	route = / answer=503`)
}

func TestCaddy(t *testing.T) {
	kind, got, missing := settings(t, `{
	email ops@example.org
	servers { trusted_proxies static 10.0.0.0/8 }
}
(common) {
	encode zstd gzip
	header {
		-Server
		X-Env "{args[0]} env"
	}
}
shop.example.org, www.example.org:443 {
	import common prod
	@assets path *.css /img/*
	@post {
		method POST
		remote_ip 10.0.0.0/8
	}
	handle @assets {
		root * /srv/www
		file_server
	}
	handle_path /api/* {
		reverse_proxy a:8000 https://b {
			lb_policy least_conn
			health_uri /ok
			header_up X-Real-IP {remote_host}
			transport http {
				read_timeout 2m
			}
		}
	}
	redir /old /new permanent
	respond @post "no \"posts\"" 403
	reverse_proxy localhost:8001-8002
	@odd expression {path}.size()>3
	respond @odd 404
}
http://example.org {
	redir https://shop.example.org{uri} 308
}
:{$WEB_PORT} {
	handle /v1/* {
		reverse_proxy /v1/new/* c:{$NONE:81}
		reverse_proxy d
	}
	handle /private/* {
		forward_auth auth:9091 { uri /x }
		reverse_proxy e
	}
}`, none)
	if kind != importer.Caddy || !slices.Equal(missing, []string{"line 37"}) {
		t.Errorf("%s, %v", kind, missing)
	}
	var some []string
	for _, line := range got {
		if !strings.Contains(line, "= www.") { // the same
			some = append(some, strings.ReplaceAll(line, " response-header=-Server response-header=X-Env:prod%20env", " HEADERS"))
		}
	}
	compare(t, some, `
	role = proxy,store
	proxy-acme-email = ops@example.org
	proxy-trusted = 10.0.0.0/8
	proxy-acme = shop.example.org,www.example.org
	proxy-tls-addr = 0.0.0.0:443
	proxy-addr = 0.0.0.0:80,0.0.0.0:8080
	proxy-compress = zstd gzip
	route = shop.example.org/ redirect=308:https://shop.example.org if-listener=80
	route = shop.example.org/ location=301:/new HEADERS if-path=/old if-listener=443
	route = shop.example.org/api/=a:8000,https://b:443 balance=leastconn check=/ok request-header=X-Real-IP:{client} timeout-silence=2m HEADERS path=/ if-listener=443
	route = shop.example.org/ files=/srv/www HEADERS if-path=*.css,/img/* if-listener=443
	route = shop.example.org/ answer=403:no%20"posts" HEADERS if-method=POST if-client=10.0.0.0/8 if-listener=443
	route = shop.example.org/=localhost:8001,localhost:8002 HEADERS if-listener=443
	route = example.org/ redirect=308:https://shop.example.org if-listener=80
	route = /private/=e:80 auth=http://auth:9091/x if-listener=8080
	route = /v1/new/=c:81 if-listener=8080
	route = /v1/=d:80 if-listener=8080`)
	if _, got, _ = settings(t, "example.org:80\nproxy / web:3000\n", none); !slices.Contains(got, "route = example.org/=web:3000") {
		t.Errorf("%q", got)
	}
}

// The templates of confd make what the proxies do by themselves.
func TestConfd(t *testing.T) {
	const haproxy = `defaults
  mode http
  option httpchk GET /ok
frontend main
  bind *:{{getenv "WEB_PORT"}}
  default_backend web
backend web
  {{range gets "/shop/servers/*"}}
  server {{base .Key}} {{.Value}} check inter 3000 rise 2 fall 5
  {{end}}
{{range $s := ls "/services"}}
backend {{$s}}
  {{range gets (printf "/services/%s/*" $s)}}server {{.Value}}{{end}}
{{end}}
listen db
  mode tcp
  bind :5432
  {{- range getvs "/app/servers/*" }}
  server {{.}} {{.}}
  {{- end}}
  timeout client {{getv "/limit"}}
`
	_, got, missing := settings(t, haproxy, none)
	if !slices.Equal(missing, []string{"line 8", "line 11", "line 21"}) {
		t.Errorf("%v", missing)
	}
	want := `
	role = proxy,store
	proxy-addr = 0.0.0.0:8080
	check-interval = 3s
	check-rise = 2
	check-fall = 5
	prefix = /shop/servers/
	proxy-tcp = 0.0.0.0:5432=/app/servers/`
	compare(t, got, want)
	_, got, missing = settings(t, "[template]\nsrc = \"h.tmpl\"\nkeys = [\n \"/shop\",\n]\nreload_cmd = \"x\"\n", with(map[string]string{"t/h.tmpl": haproxy}))
	if compare(t, got, want); !slices.Equal(missing, []string{"t/h.tmpl:8", "t/h.tmpl:11", "t/h.tmpl:21"}) {
		t.Errorf("%v", missing)
	}
	_, got, missing = settings(t, "[template]\nprefix = \"/v1\"\nsrc = \"h.tmpl\"\nkeys = [\"/shop\", \"/blog/\"]\n", none)
	if compare(t, got, "role = proxy,store\nprefix = /v1/shop/"); !slices.Equal(missing, []string{"line 4"}) {
		t.Errorf("%v", missing)
	}
	_, got, missing = settings(t, "upstream a {\n{{range getvs \"/app/servers/*\"}}\n server {{.}};\n{{end}}\n}\nserver {\n location / { proxy_pass http://a; }\n}\n", none)
	if compare(t, got, "role = proxy,store\nproxy-addr = 0.0.0.0:80\nprefix = /app/unused/\nroute = /=/app/servers/"); missing != nil {
		t.Errorf("%v", missing)
	}
}

// The services that pingd replaces are found by their images, the others stay as they are.
// Configurations under "configs", variables of the service, and web servers that are built with their pages.
func TestComposeSurroundings(t *testing.T) {
	files := map[string]string{
		"./lb.cfg": "listen web\n mode http\r\n bind *:${WEB}\r\n server a ${APP}:8000\n", "pages/Dockerfile": "FROM nginx\nCOPY index.html /usr/share/nginx/html\n", ".env": "APP=shop\n",
	}
	r, err := importer.File(`services:
  lb:
    image: haproxy
    environment: [X=1, WEB=8080]
    env_file: x.env
    configs:
      - source: lb
        target: /usr/local/etc/haproxy/haproxy.cfg
  more:
    image: haproxy
    environment:
      WEB: ${NONE:-81}
    configs: 
      - lb
  pages:
    build: pages
configs:
  lb:
    file: ./lb.cfg
`, importer.Surroundings{Env: func(string) string { return "" }, Include: func(name string) map[string]string {
		if text, ok := files[name]; ok {
			return map[string]string{name: text}
		}
		return nil
	}})
	if err != nil || len(r.Missing) > 0 {
		t.Fatalf("%v, missing %v", err, r.Missing)
	}
	for _, want := range []string{"--proxy-addr=0.0.0.0:81'", "--backend=shop:8000'", "    build: pages\n"} {
		if !strings.Contains(r.Text, want) {
			t.Errorf("%s is not in\n%s", want, r.Text)
		}
	}
}

func TestCompose(t *testing.T) {
	files := map[string]string{
		"builds/lb/Dockerfile":  "FROM haproxy:latest\nCOPY haproxy.cfg /usr/local/etc/haproxy/haproxy.cfg\n",
		"builds/lb/haproxy.cfg": "defaults\n mode http\n lua-load x.lua\nlisten web\n bind *:6301\n server a app:8000\n",
		"builds/s/Dockerfile":   "FROM redis\nCOPY sentinel.conf /etc/\n",
		"Dockerfile":            "FROM django\n",
	}
	r, err := importer.File(`version: '2.1'
services:
    lb:
        build: ./builds/lb
        ports:
        - 80:6301   # the site
        deploy: {replicas: 2}

    app:
        build: .
        depends_on: [copy, cache]
        links:
        - sentinel
        - redis-master:db
    redis-master:
        image: "redis:7"
        command: redis-server --maxmemory 1gb --requirepass "a b"
    copy:
        image: redis
        command: [redis-server, --slaveof, redis-master, "6379"]
    cache:
        image: docker.io/library/valkey:8
        ports: ["6380:6379"]
    sentinel:
        build: {context: builds/s}
    etcd: # the registry
        image: elcolio/etcd
    site:
        image: nginx
volumes:
    other: {}
`, importer.Surroundings{Env: func(string) string { return "" }, Include: func(name string) map[string]string {
		if text, ok := files[name]; ok {
			return map[string]string{name: text}
		}
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	var places []string
	for _, m := range r.Missing {
		places = append(places, m.Place)
	}
	if !slices.Equal(places, []string{"line 24", "line 28", "builds/lb/haproxy.cfg:3"}) {
		t.Errorf("missing at %v", places)
	}
	if _, text, _ := strings.Cut(r.Text, "\n"); text != `version: '2.1'
services:
    lb:
      image: pingd-proxy
      environment:
        PINGD_SECRET: 'a b'
        PINGD_JOIN: redis-master
      ports:
      - 80:6301   # the site
      deploy: {replicas: 2}
      command:
        - '--proxy-addr=0.0.0.0:6301'
        - '--backend=app:8000'

    app:
        build: .
        depends_on: [cache]
        links:
        - redis-master:db
    redis-master:
      image: pingd-store
      environment:
        PINGD_SECRET: 'a b'
        PINGD_DATA_SLOTS: "true" # the copies share the volume
        PINGD_JOIN: redis-master
      scale: 3
      volumes: ["pingd-redis-master:/data"]
      networks:
        default: {aliases: [copy, sentinel]}
      command:
        - '--store-maxmemory=1gb'
    # copy: the copies of redis-master are its replicas
    cache:
      image: pingd-store
      environment:
        PINGD_INSECURE: "true" # within the network of this file; or PINGD_SECRET
        PINGD_DATA_SLOTS: "true" # the copies share the volume
        PINGD_JOIN: cache
      ports: ["6380:6379"]
      scale: 1 # three of them need a range of ports, such as 6379-6381:6379
      volumes: ["pingd-cache:/data"]
    # sentinel: each store answers Sentinel's protocol, on port 26379
    etcd:
      image: pingd-store
      environment:
        PINGD_INSECURE: "true" # within the network of this file; or PINGD_SECRET
        PINGD_NAME: etcd
      volumes: ["pingd-etcd:/data"]
      command:
        - '--etcd-addr=:2379,:4001'
    site:
        image: nginx
volumes:
    pingd-redis-master: {}
    pingd-cache: {}
    pingd-etcd: {}
    other: {}
` {
		t.Errorf("got\n%s", r.Text)
	}
}

// TestComposeMonitor: others reach it under the name that netdata had.
func TestComposeMonitor(t *testing.T) {
	r, err := importer.File("services:\n  stats:\n    image: netdata/netdata\n    ports: [\"19999:19999\"]\n", none)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"    image: pingd-monitor\n", "      PINGD_ADMIN_HOST: stats ", "    ports: [\"19999:19999\"]\n"} {
		if !strings.Contains(r.Text, want) {
			t.Errorf("%q is not in\n%s", want, r.Text)
		}
	}
}

// TestComposeRedis: applications find the stores under the names and with the password that Redis had.
func TestComposeRedis(t *testing.T) {
	files := map[string]string{"./redis.conf": "maxmemory 1gb\nrequirepass pa$s\nslowlog-max-len 5\n", "./lb.cfg": "listen web\n mode http\n bind *:80\n server a web:8000\n"}
	for _, c := range []struct{ name, redis, want, not string }{
		{"its container's name", "container_name: shop-redis", "default: {aliases: [shop-redis]}", "container_name: shop-redis"},
		{"three without a port", "container_name: shop-redis", "scale: 3", "range of ports"},
		{"in the command", "command: redis-server --requirepass ${PW:-x}", "PINGD_SECRET: '${PW:-x}'", "INSECURE"},
		{"in a variable", "environment: [REDIS_PASSWORD=a'b]", "PINGD_SECRET: 'a''b'", "# line"},
		{"in its file", "volumes: [\"./redis.conf:/etc/redis.conf\"]", "PINGD_SECRET: 'pa$$s'", "requirepass"},
		{"more of its file", "volumes: [\"./redis.conf:/etc/redis.conf\"]", "- '--store-maxmemory=1gb'", "# line"},
		{"a variable of the file", "command: redis-server --maxmemory ${MEMORY:-1gb}", "- '--store-maxmemory=${MEMORY:-1gb}'", "$$"},
		{"only a shell knows it", "command: sh -c 'redis-server --requirepass $$PW'", "INSECURE", "PINGD_SECRET: "},
		{"out of the proxy's reach", "networks: [back]", "back: {aliases: []}", "PINGD_JOIN: redis\n    ports"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, err := importer.File("services:\n  redis:\n    image: redis\n    "+c.redis+"\n  lb:\n    image: haproxy\n    container_name: front\n    ports: [\"80:80\"]\n    volumes: [./lb.cfg:/lb.cfg]\n",
				importer.Surroundings{Env: func(string) string { return "" }, Include: func(name string) map[string]string {
					if text, ok := files[name]; ok {
						return map[string]string{name: text}
					}
					return nil
				}})
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(r.Text, c.want) || strings.Contains(r.Text, c.not) || !strings.Contains(r.Text, "container_name: front\n") {
				t.Errorf("%s, not %s:\n%s", c.want, c.not, r.Text)
			}
		})
	}
}

func TestRedisAndSentinel(t *testing.T) {
	kind, got, missing := settings(t, "\ufeffport 7000\r\nbind * -::*\r\nappendonly yes\r\nmaxmemory 2gb\r\nrequirepass x\r\nslowlog-max-len 5\r\n", none)
	if kind != importer.Redis || !slices.Equal(missing, []string{"line 5", "line 6"}) {
		t.Errorf("%s, %v", kind, missing)
	}
	compare(t, got, "role = store\nredis-addr = :7000\nbind = 0.0.0.0\nstore-maxmemory = 2gb")
	kind, got, missing = settings(t, "port 26379\nsentinel monitor mymaster h1 6379 2\nsentinel down-after-milliseconds mymaster 5000\n", none)
	if kind != importer.Sentinel || len(missing) > 0 {
		t.Errorf("%s, %v", kind, missing)
	}
	compare(t, got, "role = sentinel\nsentinel-addr = :26379\nmaster-name = mymaster\njoin = h1:6379")
}

func hasText(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

func TestOtherFiles(t *testing.T) {
	for _, text := range []string{"role = proxy\nbackend = 10.0.0.1:80\n", "[program:x]\ncommand=y\n"} {
		if _, err := importer.File(text, none); !errors.Is(err, importer.ErrUnknown) {
			t.Errorf("%q: %v", text, err)
		}
	}
	if _, err := importer.File("\ufeff\r\n", none); !errors.Is(err, importer.ErrEmpty) {
		t.Error(err)
	}
	if _, err := importer.File("services:\n  web:\n\timage: redis\n", none); !hasText(err, "here is a tab") || !hasText(err, "line 3") {
		t.Error(err)
	}
	if _, err := importer.File("services:\n  web:\n    image: x\n", none); !hasText(err, "names no service that pingd replaces") {
		t.Error(err)
	}
	for _, text := range []string{"a.org {\nrespond 200", "a.org {\nrespond 200\n}\n}", "a.org {\nhandle {\n} x\n}"} {
		if _, err := importer.File(text, none); !hasText(err, "Caddy would not read this") {
			t.Errorf("%q: %v", text, err)
		}
	}
	for _, text := range []string{"server { listen 80;", "server { listen 80; } }", "http { server { root \"/x; } }", "server { listen 80 }"} {
		if _, err := importer.File(text, none); !hasText(err, "nginx would not read this") || !hasText(err, "line 1") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// Whatever stands in a file, each setting is one line.
func FuzzFile(f *testing.F) {
	f.Add("defaults\n mode http\nfrontend a\n bind *:80\n acl x path_beg /a\n use_backend b if x or { hdr(host) -i y }\nbackend b\n server s h:1 check ssl\n")
	f.Add("http { upstream u { server a:1 weight=2; } server { listen 80; location ~ \\.x$ { proxy_pass http://u/; expires 1d; } } }")
	f.Add("server { listen 80; include a; location / { return 301 \"https://a\nrole = store\"; } }")
	f.Add("{\n email a@b\n}\n(s) {\n respond {args[0]}\n}\na.org, :81 {\n import s x\n @m path /a*\n handle @m {\n reverse_proxy /a/b* h:1-3 {\n lb_policy first\n}\n}\n file_server\n}")
	f.Add("{$A} {\n {$B}\n header /a* X 1\n header -Y\n basic_auth *.x {\n b $2a\n}\n handle_path /a/* {\n rewrite * /c{uri}\n @p path /b *.x\n header @p X 2\n reverse_proxy {$C}\n}\n try_files {path} /i\n file_server\n}")
	f.Add("(s) {\n import s {args[0]}{args[0]}\n import s x\n}\n:81 {\n import s xx\n}")
	f.Add("[template]\nkeys = [ \"/a\" ]\nsrc=\"a\"")
	f.Add("defaults\n mode http\nlisten a\n bind :1\n{{range gets \"/a/*\"}}\n server {{base .Key}} {{.Value}}\n{{end}}\n {{if x}} y {{end}} {{getv \"/b\"}}")
	f.Add("services:\n  a:\n    image: redis\n    ports: [\"1:2\"]\n    command: redis-server --port 1\n  b:\n    image: haproxy\n    volumes:\n    - a:/b\nvolumes:\n  x: {}\n")
	f.Add("x: &x\n  image: etcd\nservices:\n  a:\n    <<: *x\n    ports: [\"${A:-1}:2379\"]\n    command: [etcd, -listen-client-urls, 'http://a:1']\n  b:\n    image: redis\n    ports:\n    - target: 1\n  c:\n    links: [a:b]\n")
	f.Add("sentinel monitor m h 1 2\nport 1\nreplicaof a 1\nbind 1.2.3.4\n")
	f.Add("listen a\n mode http\n bind :1\n option tcp-check\n tcp-check send-binary 0d\n tcp-check expect rstring ^a\n reqirep ^Host: Host:\\ b\n http-response set-header A b if { path -f a }\n use_backend %[path,map_beg(a,a)]\n server s s check\n")
	f.Add("server { set $a http://b; rewrite ^/(.*)$ https://c/$1; location /d { rewrite ^/d/(.*)$ /$1; proxy_pass $a; } location /e { proxy_pass http://${F}; } }")
	f.Add("entryPoints:\n  web: {address: ':80'}\nhttp:\n  routers:\n    a: {rule: 'Host(`a`) && !(Path(`/b`) || Method(`GET`))', service: b, middlewares: [c], tls: {}}\n    d:\n      rule: PathPrefix(`/e`)\n      <<: *x\n  middlewares: {c: {stripPrefix: {prefixes: [/b]}}, f: {redirectRegex: {regex: 'https?://(.*)/x', replacement: /$1}}}\n  services: {b: {loadBalancer: {servers: [{url: 'http://b'}]}}}\n")
	f.Add("tcp:\n  routers:\n    a: {rule: HostSNI(`*`), service: a}\n  services: {a: {loadBalancer: {servers: [{address: 'a:1'}]}}}\n")
	f.Add("[http.routers.\"a.b\"]\nrule = \"HostRegexp(`{a:.+}.b.c`)\"\nservice = 'b'\n[[http.services.b.loadBalancer.servers]]\nurl = \"h2c://b:1\"\n")
	f.Add("services:\n  a:\n    image: traefik\n    command: [--entrypoints.web.address=:80, '--x.y[0]=$z']\n  b:\n    image: c\n    labels:\n    - traefik.http.routers.${A:-b}.rule=Host(`$A`)\n    - \"traefik.http.middlewares.m.basicauth.users=a:$$b\"\n    - traefik.tcp.routers.c.rule=HostSNI(`*`)\n")
	f.Add("[entryPoints]\n[a.\"b.c\"]\nd = [ 1, 'e', { f = \"\"\"\ng\"\"\" } ] # h\n[[i.j]]\nk.l = true\n")
	f.Add("[entryPoints]\n[[a]]\n[a.b]\n[[a]]\n = \n[[]]\n[\n")
	f.Add("[entryPoints]\n[[a.\"\"]]\n")
	f.Add("http:\n  routers:\n    a:\n      service: b\n      rule: Host(`a`) && (PathPrefix(`/b`) || !Method(\"GET\", 'PUT')) || HostRegexp(`{c:[a-z]+}.d`)\n")
	f.Fuzz(func(t *testing.T, text string) {
		r, err := importer.File(text, with(map[string]string{"a": "include a; include a;"}))
		if err != nil {
			return
		}
		var b strings.Builder
		if err := r.Write(&b); err != nil {
			t.Fatal(err)
		}
		if r.Text != "" {
			return // a compose file
		}
		settings := 0
		for line := range strings.Lines(b.String()) {
			if line != "\n" && line[0] != '#' {
				settings++
			}
		}
		if settings != len(r.Settings) {
			t.Errorf("%d lines for %d settings:\n%s", settings, len(r.Settings), b.String())
		}
	})
}

// TestComposeMounts: variables in the names of mounted files have the values that Compose gives them.
func TestComposeMounts(t *testing.T) {
	for _, source := range []string{"$PWD/lb.cfg", "${PWD}/lb.cfg", "${DIR:-.}/lb.cfg", "./${NAME}.cfg"} {
		r, err := importer.File("services:\n  lb:\n    image: haproxy\n    volumes:\n    - "+source+":/usr/local/etc/haproxy/haproxy.cfg:ro\n", importer.Surroundings{
			Env: func(name string) string { return map[string]string{"PWD": "/elsewhere", "NAME": "lb"}[name] },
			Include: func(name string) map[string]string {
				if name == "./lb.cfg" {
					return map[string]string{name: "listen web\n mode http\n bind :80\n server a app:8000\n"}
				}
				return nil
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		if len(r.Missing) > 0 || !strings.Contains(r.Text, "--backend=app:8000") {
			t.Errorf("%s: missing %v\n%s", source, r.Missing, r.Text)
		}
	}
}

// TestComposeCaddy: a name that is not set yet is put in by Compose.
func TestComposeCaddy(t *testing.T) {
	r, err := importer.File("services:\n  web:\n    image: caddy\n    volumes: [./Caddyfile:/etc/caddy/Caddyfile]\n", importer.Surroundings{Env: func(string) string { return "" }, Include: func(name string) map[string]string {
		if name == "./Caddyfile" {
			return map[string]string{name: "{$SITE} {\n basic_auth {\n  bob $2a$04$x\n }\n reverse_proxy app:8000\n}\n"}
		}
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(r.Text, "--proxy-acme=${SITE}'") || !strings.Contains(r.Text, "--route=${SITE}/=app:8000") {
		t.Errorf("%s", r.Text)
	}
	if len(r.Missing) != 1 || !strings.Contains(r.Missing[0].Why, "in place of ${SITE}") || len(r.Notes) != 1 || !strings.Contains(r.Notes[0], "bob:") {
		t.Errorf("missing %v, notes %q", r.Missing, r.Notes)
	}
}

// TestComposeExpression: Compose would take the $ in an expression of another file for a variable.
func TestComposeExpression(t *testing.T) {
	r, err := importer.File("services:\n  web:\n    image: nginx\n    volumes: [./site.conf:/etc/nginx/conf.d/site.conf]\n", importer.Surroundings{Env: func(string) string { return "" }, Include: func(name string) map[string]string {
		if name == "./site.conf" {
			return map[string]string{name: "server {\n location / {\n  rewrite ^/old/(.*)$ /new/$1 break;\n  proxy_pass http://app:8000;\n }\n}\n"}
		}
		return nil
	}})
	if err != nil || !strings.Contains(r.Text, "rewrite=^/old/(.*)$$:/new/$$1") {
		t.Errorf("%v\n%s", err, r.Text)
	}
}
