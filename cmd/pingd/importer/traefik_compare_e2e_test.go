//go:build e2e

package importer_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pingd/cmd/pingd/importer"
	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// comparedRouters have %[1]s for the port without TLS, %[2]s for that with, %[3]s to %[5]s for servers and %[6]s for a file of users.
const comparedRouters = `
entryPoints:
  web: {address: "127.0.0.1:%[1]s"}
  websecure:
    address: "127.0.0.1:%[2]s"
    http: {tls: {}}
http:
  routers:
    site: {rule: "Host(` + "`a.example.org`) || Host(`www.a.example.org`" + `)", service: one, entryPoints: [web]}
    api: {rule: "Host(` + "`a.example.org`) && PathPrefix(`/api`" + `)", service: two, middlewares: [cut, env], entryPoints: [web]}
    old: {rule: "Host(` + "`a.example.org`) && (Path(`/old`) || PathRegexp(`^/v[0-9]+/`)" + `)", service: two, entryPoints: [web]}
    long: {rule: "PathPrefix(` + "`/a-very-long-path-that-wins-over-the-name-of-the-host`" + `)", service: three, entryPoints: [web]}
    rest: {rule: "PathPrefix(` + "`/`" + `)", service: three, priority: 1, middlewares: [twice], entryPoints: [web]}
    posts: {rule: "Host(` + "`b.example.org`) && Method(`POST`" + `)", service: two, entryPoints: [web]}
    canary: {rule: "Host(` + "`b.example.org`) && Header(`X-Canary`, `1`" + `)", service: one, entryPoints: [web]}
    but: {rule: "Host(` + "`c.example.org`) && !PathPrefix(`/private`" + `)", service: one, priority: 1000, entryPoints: [web]}
    private: {rule: "Host(` + "`c.example.org`" + `)", service: two, middlewares: [staff], entryPoints: [web]}
    office: {rule: "Host(` + "`d.example.org`" + `)", service: one, middlewares: [far], entryPoints: [web]}
    home: {rule: "Host(` + "`d.example.org`) && PathPrefix(`/home`" + `)", service: one, middlewares: [near], entryPoints: [web]}
    moved: {rule: "Host(` + "`www.e.example.org`) || Host(`e.example.org`" + `)", service: one, middlewares: [nowww, dav], entryPoints: [web]}
    rewritten: {rule: "Host(` + "`f.example.org`" + `)", service: one, middlewares: [item], entryPoints: [web]}
    before: {rule: "Host(` + "`f.example.org`) && PathPrefix(`/add`" + `)", service: one, middlewares: [add], entryPoints: [web]}
    asked: {rule: "Host(` + "`g.example.org`" + `)", service: one, middlewares: [ask], entryPoints: [web]}
    limited: {rule: "Host(` + "`h.example.org`" + `)", service: one, middlewares: [slow], entryPoints: [web]}
    plain: {rule: "Host(` + "`i.example.org`" + `)", service: one, middlewares: [secure], entryPoints: [web]}
    tls: {rule: "Host(` + "`i.example.org`" + `)", service: two, middlewares: [safe], entryPoints: [websecure]}
    pages: {rule: "Host(` + "`j.example.org`" + `)", service: one, middlewares: [cors, safe], entryPoints: [web]}
    gone: {rule: "Host(` + "`k.example.org`" + `)", service: noop@internal, middlewares: [elsewhere], entryPoints: [web]}
    docs: {rule: "Host(` + "`k.example.org`) && PathPrefix(`/docs`" + `)", service: noop@internal, middlewares: [local], entryPoints: [web]}
    robots: {rule: "Host(` + "`k.example.org`) && HeaderRegexp(`User-Agent`, `(?i)Bot\\\\b`" + `)", service: two, entryPoints: [web]}
  middlewares:
    elsewhere: {redirectRegex: {regex: "(.)*", replacement: "https://a.example.org"}}
    local: {redirectRegex: {regex: ".*", replacement: "/new"}}
    cut: {stripPrefix: {prefixes: [/api]}}
    twice: {chain: {middlewares: [env]}}
    env: {headers: {customRequestHeaders: {X-Env: prod, X-Gone: ""}, customResponseHeaders: {X-Answer: "a, b"}}}
    staff: {basicAuth: {usersFile: "%[6]s", removeHeader: true, headerField: X-User}}
    far: {ipAllowList: {sourceRange: [10.0.0.0/8]}}
    near: {ipAllowList: {sourceRange: [127.0.0.0/8]}}
    nowww: {redirectRegex: {regex: "^http://www\\.(.*)", replacement: "http://${1}", permanent: true}}
    dav: {redirectRegex: {regex: "http://(.*)/.well-known/(card|cal)dav", replacement: "http://${1}/remote.php/dav/"}}
    item: {replacePathRegex: {regex: "^/item/(\\d+)", replacement: "/items/$1"}}
    add: {addPrefix: {prefix: /v2}}
    ask: {forwardAuth: {address: "http://%[5]s/ask", authResponseHeaders: [X-User]}}
    slow: {rateLimit: {average: 1, period: 1h, burst: 1}}
    secure: {redirectScheme: {scheme: https, port: "%[2]s"}}
    safe: {headers: {frameDeny: true, contentTypeNosniff: true, referrerPolicy: same-origin, stsSeconds: 60}}
    cors: {headers: {accessControlAllowOriginList: ["https://a.example.org"], accessControlAllowMethods: [GET, PUT], accessControlMaxAge: 60}}
  services:
    one: {loadBalancer: {servers: [{url: "http://%[3]s"}]}}
    two: {loadBalancer: {servers: [{url: "http://%[4]s"}], passHostHeader: false}}
    three: {loadBalancer: {servers: [{url: "http://%[5]s"}]}}
`

// comparedRequests are "METHOD host/path FIELD:VALUE ...".
var comparedRequests = strings.Split(strings.TrimSpace(`
GET a.example.org/
GET WWW.a.example.org/x?y=1
GET a.example.org/api/x?y=1 X-Gone:1
GET a.example.org/api
GET a.example.org/old
GET a.example.org/older
GET a.example.org/v2/x
GET a.example.org/a-very-long-path-that-wins-over-the-name-of-the-host/x
GET unknown.example.org/x X-Gone:1
POST b.example.org/x
GET b.example.org/x X-Canary:1
GET b.example.org/x X-Canary:2
GET c.example.org/x
GET c.example.org/private/x
GET c.example.org/private/x Authorization:Basic%20YW5uYTpzZWNyZXQ=
GET c.example.org/private/x Authorization:Basic%20YW5uYTp3cm9uZw==
GET d.example.org/
GET d.example.org/home/x
GET www.e.example.org/x?y=1
GET e.example.org/x
GET e.example.org/.well-known/carddav
GET f.example.org/item/7/x?y=1
GET f.example.org/items
GET f.example.org/add/x
GET g.example.org/x X-User:eve
GET g.example.org/x Cookie:let=in X-User:eve
GET h.example.org/
GET h.example.org/
GET i.example.org/x?y=1
GET https://i.example.org/x
GET https://unknown.example.org/x
GET k.example.org/
GET k.example.org/x/y?z=1
GET k.example.org/docs/x
GET k.example.org/ User-Agent:a%20bot/1
GET k.example.org/ User-Agent:bottle
GET j.example.org/ Origin:https://a.example.org
OPTIONS j.example.org/ Origin:https://a.example.org Access-Control-Request-Method:PUT
`), "\n")

// echo returns a server that answers with its name and what it got.
func echo(t *testing.T, name string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/ask" {
			if !strings.Contains(r.Header.Get("Cookie"), "let=in") {
				http.Error(w, "log in", http.StatusUnauthorized)
			}
			w.Header().Set("X-User", "anna")
			return
		}
		host := r.Host
		if !strings.HasSuffix(host, "example.org") {
			host = "its own"
		}
		fmt.Fprintf(w, "%s %s %s of %s", name, r.Method, r.URL, host)
		for _, h := range []string{"X-Env", "X-Gone", "X-User", "Authorization", "X-Forwarded-Prefix", "X-Forwarded-Proto"} {
			fmt.Fprintf(w, " %s=%s", h, r.Header.Get(h))
		}
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// answer sends a request to a proxy and describes what comes back.
func answer(t *testing.T, request, plain, secure string) string {
	words := strings.Fields(request)
	scheme, rest, at := "http", words[1], plain
	if host, ok := strings.CutPrefix(rest, "https://"); ok {
		scheme, rest, at = "https", host, secure
	}
	host, path, _ := strings.Cut(rest, "/")
	req, err := http.NewRequestWithContext(t.Context(), words[0], scheme+"://127.0.0.1:"+at+"/"+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Host = host
	for _, w := range words[2:] {
		name, value, _ := strings.Cut(w, ":")
		req.Header.Set(name, strings.ReplaceAll(value, "%20", " "))
	}
	client := &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, ServerName: host}, DisableKeepAlives: true},
	}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	status := map[int]int{301: 308, 302: 307}[resp.StatusCode] // for other methods than GET Traefik has those, too
	if status == 0 {
		status = resp.StatusCode
	}
	text := fmt.Sprint(status)
	if status == http.StatusOK && words[0] != http.MethodOptions {
		body, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		text += " " + string(body)
	}
	for _, h := range []string{"Location", "X-Answer", "X-Frame-Options", "Referrer-Policy", "Strict-Transport-Security", "Access-Control-Allow-Origin", "Access-Control-Allow-Methods"} {
		text += " " + h + "=" + strings.ReplaceAll(resp.Header.Get(h), ":"+secure, ":TLS")
	}
	return text
}

// TestLikeTraefik: with the settings that its configuration becomes, pingd answers like Traefik.
func TestLikeTraefik(t *testing.T) {
	program := testkit.Need(t, "traefik", "Traefik")
	lab, dir := procs.ForTest(t), t.TempDir()
	binary, err := procs.Build(t.Context(), dir, "cmd/pingd")
	if err != nil {
		t.Fatal(err)
	}
	users := filepath.Join(dir, "users") // anna:secret
	write(t, users, "anna:$2a$04$fv2U3CKL6XYKedc6uxSw2O87GV2uN1vqJCbv0wyXcTqOLqTRP0WeS\n")
	first := testkit.Ports(t, 6)
	port := func(i int) string { return fmt.Sprint(first + i) }
	one, two, three := echo(t, "one"), echo(t, "two"), echo(t, "three")
	texts := []string{
		fmt.Sprintf(comparedRouters, port(0), port(1), one, two, three, users),
		fmt.Sprintf(comparedRouters, port(2), port(3), one, two, three, users),
	}
	r, err := importer.File(texts[1], importer.Surroundings{Include: func(string) map[string]string { return nil }, Env: func(string) string { return "" }})
	if err != nil || len(r.Missing) > 0 {
		t.Fatalf("%v, missing %v", err, r.Missing)
	}
	var conf strings.Builder
	if err := r.Write(&conf); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "traefik.yml"), texts[0]+"providers: {file: {filename: "+filepath.Join(dir, "routers.yml")+"}}\nglobal: {sendAnonymousUsage: false, checkNewVersion: false}\n")
	_, dynamic, _ := strings.Cut(texts[0], "\nhttp:")
	write(t, filepath.Join(dir, "routers.yml"), "http:"+dynamic)
	write(t, filepath.Join(dir, "pingd.conf"), conf.String())
	for _, spec := range []procs.Spec{
		{Name: "traefik", Path: program, Args: []string{"--configFile=" + filepath.Join(dir, "traefik.yml")}},
		{Name: "pingd", Path: binary, Args: []string{"--config=" + filepath.Join(dir, "pingd.conf"), "--admin-addr=127.0.0.1:" + port(4), "--data=" + dir}},
	} {
		p, err := lab.Start(t.Context(), spec)
		if err != nil {
			t.Fatal(err)
		}
		plain := map[string]string{"traefik": port(0), "pingd": port(2)}[spec.Name]
		if err := p.WaitReady(testkit.Context(t), func(context.Context) error {
			if err := procs.Listens("127.0.0.1:" + plain)(t.Context()); err != nil {
				return err
			}
			if got := answer(t, "GET a.example.org/", plain, ""); !strings.HasPrefix(got, "200") {
				return fmt.Errorf("answers %s", got)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	for _, request := range comparedRequests {
		want, got := answer(t, request, port(0), port(1)), answer(t, request, port(2), port(3))
		if got != want {
			t.Errorf("%s\nTraefik %s\npingd   %s", request, want, got)
		}
	}
	if t.Failed() {
		t.Log(conf.String())
	}
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
