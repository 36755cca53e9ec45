package importer_test

import (
	"slices"
	"strings"
	"testing"

	"pingd/cmd/pingd/importer"
)

// Each want is the routes that routers become, for the entry points web (:80) and websecure (:443).
func TestTraefikRouters(t *testing.T) {
	const points = "entryPoints:\n  web: {address: \":80\"}\n"
	for _, c := range []struct{ name, router, more, want, missing string }{
		{"a host", "rule: Host(`a.org`)", "", "route = a.org/=s:1", ""},
		{"several hosts", "rule: Host(`a.org`) || Host(`B.org`,`c.org`)", "", "route = a.org/=s:1\nroute = b.org/=s:1\nroute = c.org/=s:1", ""},
		{"paths", "rule: (Path(`/a`) || PathPrefix(`/b c`)) && Host(`a.org`)", "", "route = a.org/=s:1 if-path=/a,/b%20c*", ""},
		{"groups of Traefik 2", "rule: HostRegexp(`{sub:[a-z]+}.a.org`) && Path(`/u/{id:[0-9]+}`)", "", "route = *.a.org/=s:1 if-path=~^/u/(?:[0-9]+)$", ""},
		{"any host", "rule: HostRegexp(`{any:.+}`)", "", "route = /=s:1", ""},
		{"expressions of Traefik 3", "rule: HostRegexp(`^[a-z]+\\.a\\.org$`) && PathRegexp(`\\.css$`)", "", "route = *.a.org/=s:1 if-path=*.css", ""},
		{"other tests", "rule: Method(`post`) && ClientIP(`10.0.0.0/8`) && Header(`X-A`, `1`)", "", "route = /=s:1 if-method=POST if-client=10.0.0.0/8 if-header=X-A:1", ""},
		{"all but some", "rule: Host(`a.org`) && !(PathPrefix(`/x`) || Path(`/y`))", "", "route = a.org/ answer=404 if-path=/x*,/y\nroute = a.org/=s:1", ""},
		{"a query", "rule: Query(`a`, `b`)", "", "route = / answer=404", "line 7"},
		{"no rule", "rule: Host(a.org)", "", "route = / answer=404", "line 5"},
		{"a path that is taken off", "{rule: 'PathPrefix(`/a`)', middlewares: [m]}", "m: {stripPrefix: {prefixes: [/a]}}", "route = /a/=s:1 path=/", ""},
		{"a path that may be there", "{rule: 'Host(`a.org`)', middlewares: [m]}", "m: {stripPrefix: {prefixes: [/a/]}}", "route = a.org/=s:1\nroute = a.org/a/=s:1 path=/ if-path=/a/*", ""},
		{"networks", "{rule: 'Host(`a.org`)', middlewares: [m@file]}", "m: {ipWhiteList: {sourceRange: [10.0.0.0/8, '::1']}}", "route = a.org/=s:1 if-client=10.0.0.0/8,::1\nroute = a.org/ answer=403", ""},
		{"passwords", "{rule: 'Host(`a.org`)', middlewares: [m]}", "m: {basicAuth: {users: ['a:$2y$05$x'], realm: My site}}", "route = a.org/=s:1 auth=/etc/pingd/users auth-realm=My%20site", ""},
		{"another hash", "{rule: 'Host(`a.org`)', middlewares: [m]}", "m: {basicAuth: {users: ['a:$apr1$x']}}", "route = a.org/ answer=403", "line 9"},
		{"a check that is elsewhere", "{rule: 'Host(`a.org`)', middlewares: [sso@docker]}", "", "route = a.org/ answer=403", "line 5"},
		{"headers that are elsewhere", "{rule: 'Host(`a.org`)', middlewares: [default-headers]}", "", "route = a.org/=s:1", "line 5"},
		{"a plug-in", "{rule: 'Host(`a.org`)', middlewares: [m]}", "m: {plugin: {x: {}}}", "route = a.org/ answer=403", "line 9"},
		{"TLS at a port without", "{rule: 'Host(`a.org`)', tls: {}}", "", "route = / answer=404", "line 5"},
		{"limits", "{rule: 'Host(`a.org`)', middlewares: [m, n]}", "m: {rateLimit: {average: 30, period: 1m, burst: 5}}\n    n: {buffering: {maxRequestBodyBytes: 1000}}", "route = a.org/=s:1 rate-limit=30/m burst=5 max-body=1000", ""},
		{"the inner middleware is later for requests, the outer for responses", "{rule: 'Host(`a.org`)', middlewares: [m, n]}", "m: {headers: {customRequestHeaders: {A: 1}, customResponseHeaders: {B: 1}}}\n    n: {headers: {customRequestHeaders: {A: 2}, customResponseHeaders: {B: 2}}}", "route = a.org/=s:1 response-header=B:1 request-header=A:2", ""},
		{"pages", "{rule: 'Host(`a.org`)', service: api@internal}", "", "route = / answer=404", ""},
		{"no entry point", "{rule: 'Host(`a.org`)', entryPoints: [x]}", "", "route = / answer=404", "line 5"},
	} {
		t.Run(c.name, func(t *testing.T) {
			text := points + "http:\n  routers:\n    r:\n      " + strings.Trim(c.router, "{}") + "\n"
			if strings.HasPrefix(c.router, "{") {
				text = points + "http:\n  routers:\n    r: " + c.router + "\n"
			}
			if !strings.Contains(text, "service:") {
				text = strings.Replace(strings.Replace(text, "r: {", "r: {service: s, ", 1), "    r:\n", "    r:\n      service: s\n", 1)
			}
			text += "  services: {s: {loadBalancer: {servers: [{url: 'http://s:1/'}]}}}\n  middlewares:\n    none: {}\n    " + c.more + "\n"
			_, got, missing := settings(t, text, none)
			got = slices.DeleteFunc(got, func(s string) bool { return !strings.HasPrefix(s, "route") })
			if strings.Join(got, "\n") != c.want || strings.Join(missing, " ") != c.missing {
				t.Errorf("got\n%s\nwant\n%s\nmissing %v", strings.Join(got, "\n"), c.want, missing)
			}
		})
	}
}

// Each want is the target of a route with that service.
func TestTraefikServices(t *testing.T) {
	const others = "    a: {loadBalancer: {servers: [{url: 'http://a:1'}]}}\n    b: {loadBalancer: {servers: [{url: 'http://b'}]}}\n"
	for service, want := range map[string]string{
		"weighted: {services: [{name: a, weight: 3}, {name: b}], sticky: {cookie: {name: v}}}":                                     "a:1;weight=3,b:80 sticky=v",
		"failover: {service: a, fallback: b}":                                                                                      "a:1,b:80;backup",
		"loadBalancer: {servers: [{url: 'https://10.0.0.5'}], serversTransport: t@file, passHostHeader: false}":                    "https://10.0.0.5:443 request-header=Host:10.0.0.5 timeout-response=5s tls-verify=off tls-name=x.org",
		"loadBalancer: {servers: [{url: 'h2c://a:1/', weight: 2}], strategy: p2c, healthCheck: {path: ok, port: 81, timeout: 1s}}": "a:1;weight=2 proto=h2 balance=random check=/ok check-port=81 check-timeout=1s",
	} {
		_, got, missing := settings(t, "entryPoints: {w: {address: ':80'}}\nhttp:\n  routers: {r: {rule: PathPrefix(`/`), service: s}}\n  services:\n"+others+"    s: {"+service+"}\n"+
			"  serversTransports: {t: {insecureSkipVerify: true, serverName: x.org, forwardingTimeouts: {responseHeaderTimeout: 5s}}}\n", none)
		if missing != nil || got[len(got)-1] != "route = /="+want {
			t.Errorf("%s: %q, missing %v", service, got, missing)
		}
	}
}

// Of a router whose entry point is in another file the port is not known.
func TestTraefikUnknownPort(t *testing.T) {
	_, got, missing := settings(t, "tcp:\n  routers:\n    a: {rule: HostSNI(`*`), service: a}\n  services: {a: {loadBalancer: {servers: [{address: 'a:1'}]}}}\n", none)
	if !slices.Equal(missing, []string{"line 3"}) || !slices.Equal(got, []string{"role = proxy", "route = / answer=404"}) {
		t.Errorf("%q, missing %v", got, missing)
	}
}

// Routes for visitors with certificates are closed, as pingd does not ask for these.
func TestTraefikCertificatesOfVisitors(t *testing.T) {
	_, got, missing := settings(t, `entryPoints: {s: {address: ":443", http: {tls: {options: strict}}}}
http:
  routers:
    a: {rule: Host(`+"`a.org`"+`), service: a}
    b: {rule: Host(`+"`b.org`"+`), service: a, tls: {options: default}}
  services: {a: {loadBalancer: {servers: [{url: "http://a:1"}]}}}
tls:
  options:
    strict: {clientAuth: {clientAuthType: RequireAndVerifyClientCert}}
`, none)
	if !slices.Equal(missing, []string{"line 9"}) || !slices.Contains(got, "route = a.org/ answer=403") || !slices.Contains(got, "route = b.org/=a:1") {
		t.Errorf("%q, missing %v", got, missing)
	}
}

// The static configuration in TOML, with a dynamic one that it names.
func TestTraefikStatic(t *testing.T) {
	kind, got, missing := settings(t, `
[accessLog]
  format = "json"
[entryPoints]
  [entryPoints.web]
    address = ":80"
    [entryPoints.web.http.redirections.entryPoint]
      to = "websecure"
  [entryPoints.websecure]
    address = ":443"
    [entryPoints.websecure.forwardedHeaders]
      trustedIPs = ["10.0.0.0/8", # ours
        '192.168.1.7']
  [entryPoints.db]
    address = ":5432"
[certificatesResolvers.le.acme]
  email = "ops@example.org"
  [certificatesResolvers.le.acme.httpChallenge]
[providers.file]
  filename = "/etc/traefik/routers.toml"
`, with(map[string]string{"routers.toml": `
[http.routers."my.shop"]
  rule = "Host(` + "`shop.example.org`" + `)"
  service = "shop"
  [http.routers."my.shop".tls]
    certResolver = "le"
[[http.services.shop.loadBalancer.servers]]
  url = "https://10.0.0.5"
[[http.services.shop.loadBalancer.servers]]
  url = "https://10.0.0.6:8443"
  weight = 2
[http.services.shop.loadBalancer.healthCheck]
  path = "/ok"
  interval = "10s"
[http.services.shop.loadBalancer.sticky.cookie]
  name = "srv"
[tcp]
  [tcp.routers.db]
    rule = "HostSNI(` + "`*`" + `)"
    entryPoints = ["db"]
    service = "db"
  [tcp.services.db.loadBalancer]
    servers = [{ address = "10.0.0.7:5432" }]
`}))
	if kind != importer.Traefik || missing != nil {
		t.Errorf("%s, missing %v", kind, missing)
	}
	compare(t, got, `
	role = proxy,store
	access-log = -
	access-log-format = json
	proxy-trusted = 10.0.0.0/8,192.168.1.7
	proxy-tcp = 0.0.0.0:5432=10.0.0.7:5432
	proxy-acme = shop.example.org
	proxy-acme-email = ops@example.org
	redirect-https = 443
	proxy-addr = 0.0.0.0:80
	proxy-tls-addr = 0.0.0.0:443
	route = shop.example.org/=https://10.0.0.5:443,https://10.0.0.6:8443;weight=2 sticky=srv check=/ok check-interval=10s`)
}

// What a router names may be in other files: those beside it, and for the static configuration those in its directory.
func TestTraefikSeveralFiles(t *testing.T) {
	static := "entryPoints:\n  web: {address: ':80', proxyProtocol: {trustedIPs: [10.0.0.0/8]}}\nproviders:\n  docker:\n    defaultRule: 'Host(`{{ normalize .Name }}.example.org`)'\n  file: {directory: /etc/traefik/}\n"
	found := map[string]string{
		"*.yml":   "http:\n  services:\n    app: {loadBalancer: {serversTransport: own, servers: [{url: 'https://10.0.0.5'}]}}\n  serversTransports:\n    own: {insecureSkipVerify: true}\n",
		"./*.yml": "http:\n  routers:\n    shop: {rule: 'Host(`shop.example.org`)', service: noop@internal}\n",
	}
	files := importer.Surroundings{Env: none.Env, Include: func(pattern string) map[string]string {
		if found[pattern] == "" {
			return nil
		}
		return map[string]string{"other.yml": found[pattern], "traefik.yml": static}
	}}
	_, got, missing := settings(t, "http:\n  routers:\n    shop: {rule: 'Host(`shop.example.org`)', service: app@file, entryPoints: [web]}\n", files)
	if missing != nil {
		t.Errorf("missing %v", missing)
	}
	compare(t, got, `
	role = proxy
	proxy-addr = 0.0.0.0:80
	route = shop.example.org/=https://10.0.0.5:443 tls-verify=off`)
	_, got, missing = settings(t, static, files)
	if missing != nil {
		t.Errorf("missing %v", missing)
	}
	compare(t, got, `
	role = proxy
	proxy-addr = 0.0.0.0:80 proxy-protocol=10.0.0.0/8
	route = shop.example.org/ answer=404`)
}

// A compose file has pingd in place of Traefik, with what the labels of the other services said.
func TestComposeTraefik(t *testing.T) {
	r, err := importer.File(`services:
  proxy:
    image: traefik:v3
    command:
      - --providers.docker.exposedbydefault=false
      - --entrypoints.web.address=:80
      - --entrypoints.websecure.address=:443
      - --certificatesresolvers.le.acme.tlschallenge=true
    ports: ["80:80", "443:443"]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
  shop:
    image: shop
    labels:
      # for Traefik
      - "traefik.enable=true"
      - traefik.http.routers.${NAME}.rule=Host(`+"`${DOMAIN:-a.org}`"+`) && PathPrefix(`+"`/it's`"+`)
      - "traefik.http.routers.${NAME}.tls.certresolver=le"
      - "traefik.http.routers.${NAME}.middlewares=m,n"
      - "traefik.http.middlewares.n.basicauth.users=a:$$2y$$05$$x"
      - "traefik.http.middlewares.m.replacepathregex.regex=^/it's/(.*)$$"
      - "traefik.http.middlewares.m.replacepathregex.replacement=/$$1"
      - "traefik.http.services.shop.loadbalancer.server.port=8000"
  blog:
    image: ghost
    labels:
      traefik.enable: "true"
      traefik.http.routers.blog.rule: Host(`+"`b.org`"+`)
      traefik.http.routers.blog.tls: "true"
      other: x
  db:
    image: postgres
`, importer.Surroundings{Env: func(string) string { return "" }, Include: func(string) map[string]string { return nil }})
	if err != nil || len(r.Missing) > 0 {
		t.Fatalf("%v, missing %v", err, r.Missing)
	}
	if _, text, _ := strings.Cut(r.Text, "\n"); text != `services:
  proxy:
    image: pingd-proxy
    environment:
      PINGD_INSECURE: "true" # within the network of this file; or PINGD_SECRET
    ports: ["80:80", "443:443"]
    volumes:
      - './users:/etc/pingd/users:ro'
      - pingd-proxy:/data
    command:
      - '--role=proxy,store'
      - '--proxy-acme=${DOMAIN:-a.org}'
      - '--redirect-https=443'
      - '--proxy-addr=0.0.0.0:80'
      - '--proxy-tls-addr=0.0.0.0:443'
      - '--route=${DOMAIN:-a.org}/=shop:8000 rewrite=^/it''s/(.*)$$:/$$1 auth=/etc/pingd/users if-path=/it''s*'
      - '--route=b.org/=blog:2368'
  shop:
    image: shop
  blog:
    image: ghost
    labels:
      other: x
  db:
    image: postgres

volumes:
  pingd-proxy: {}
` {
		t.Errorf("got\n%s", r.Text)
	}
	if !slices.Contains(r.Notes, `Write the users to their file: printf '%s\n' 'a:$2y$05$x' > users`) {
		t.Errorf("%q", r.Notes)
	}
}

// Files in a directory that Traefik mounts count too, and lists may be as far in as their names.
func TestComposeTraefikDirectory(t *testing.T) {
	r, err := importer.File("services:\n  lb:\n    image: traefik\n    volumes:\n    - ./conf:/etc/traefik\n  app:\n    image: x\n    expose: [8000]\n    deploy:\n      labels:\n      - traefik.http.routers.a.rule=Host(`a.org`)\n      # more\n      - traefik.http.routers.a.middlewares=m@file\n      replicas: 2\n",
		importer.Surroundings{Env: func(string) string { return "" }, Include: func(name string) map[string]string {
			if name == "./conf/*.yml" {
				return map[string]string{name: "entryPoints: {web: {address: ':80'}}\nhttp: {middlewares: {m: {addPrefix: {prefix: /v2}}}}\n"}
			}
			return nil
		}})
	if err != nil || len(r.Missing) > 0 || !strings.Contains(r.Text, "--route=a.org/=app:8000 path=/v2'") || !strings.HasSuffix(r.Text, "    expose: [8000]\n    deploy:\n      replicas: 2\n") {
		t.Errorf("%v, missing %v\n%s", err, r.Missing, r.Text)
	}
}

// Labels for a Traefik that is in another file become settings.
func TestTraefikLabelsAlone(t *testing.T) {
	const text = "services:\n  app:\n    image: x\n    network_mode: service:vpn\n    labels:\n    - traefik.http.routers.a.rule=Host(`$SITE.org`)\n    - traefik.http.routers.a.entrypoints=websecure\n" +
		"    - traefik.http.services.a.loadbalancer.server.port=${WEB_PORT}\n"
	kind, got, missing := settings(t, text, none)
	if kind != importer.Traefik || !slices.Equal(missing, []string{"line 1"}) || got[len(got)-1] != "route = {$SITE}.org/=vpn:8080" {
		t.Errorf("%s, missing %v, %q", kind, missing, got)
	}
	r, err := importer.File(text+"  cache:\n    image: redis\n", none)
	if err != nil || !strings.Contains(r.Text, "traefik.http.routers.a.rule") || !slices.Contains(r.Notes, "route = {$SITE}.org/=vpn:8080") {
		t.Errorf("%v\n%s\n%q", err, r.Text, r.Notes)
	}
}

// The less common syntax of YAML and TOML: escapes, comments, merge keys, and values over several lines.
func TestTraefikNotations(t *testing.T) {
	const yaml = `
entryPoints: {web: {address: ':80'}}
x-server: &server
  url: "http://b:1" # a comment
  weight: 9
http:
  routers:
    r:
      rule: PathPrefix("/")
      service: s
      middlewares: [
        m,
        n]
  middlewares:
    m:
      headers:
        customRequestHeaders:
          Escaped: "b\"c\td"
          Folded: >-
            i
            j
          Plain: a
            b
          Quote: 'f''g'
    n: {headers: {accessControlAllowOriginList: ['*'], accessControlAllowHeaders: [2, '3,,4']}}
  services:
    s:
      loadBalancer:
        servers:
        - url: http://a:1
          weight: 2
        - <<: *server
          weight: 3
`
	const toml = `
[entryPoints.web]
address = ':80'
[http.routers.r]
rule = 'PathPrefix("/")'
service = "s"
middlewares = [
  "m",
  "n" ]
[http.middlewares.m.headers.customRequestHeaders]
Escaped = "b\"c\td" # a comment
Folded = "i j"
Plain = 'a b'
Quote = "f'g"
[http.middlewares.n.headers]
accessControlAllowOriginList = ['*']
accessControlAllowHeaders = [2, '3,,4']
[[http.services.s.loadBalancer.servers]]
url = "http://a:1"
weight = 2
[[http.services.s.loadBalancer.servers]]
url = "http://b:1"
weight = 3
`
	want := []string{
		"route = / answer=200 response-header=Access-Control-Allow-Origin:* response-header=Access-Control-Allow-Headers:2,3,,4" +
			" if-method=OPTIONS if-header=Origin if-header=Access-Control-Request-Method",
		`route = /=a:1;weight=2,b:1;weight=3 request-header=Escaped:b"c%20d request-header=Folded:i%20j request-header=Plain:a%20b` +
			` request-header=Quote:f'g response-header=Access-Control-Allow-Origin:*`,
	}
	for name, text := range map[string]string{"YAML": yaml, "TOML": toml} {
		_, got, missing := settings(t, text, none)
		got = slices.DeleteFunc(got, func(s string) bool { return !strings.HasPrefix(s, "route") })
		if !slices.Equal(got, want) || missing != nil {
			t.Errorf("%s: %q, missing %v", name, got, missing)
		}
	}
}
