package importer_test

import (
	"cmp"
	"slices"
	"strings"
	"testing"

	"pingd/cmd/pingd/importer"
)

// Each want is the routes and certificates that a site becomes.
func TestCaddySites(t *testing.T) {
	for _, c := range []struct{ name, text, want, missing string }{
		{"a local name", "localhost {\n reverse_proxy a:1\n}", "proxy-cert = self-signed\nredirect-https = 443\nroute = /=a:1", ""},
		{"an address on each line", "a.local,\nb.local {\n respond ok\n}", "proxy-cert = self-signed\nredirect-https = 443\nroute = a.local/ answer=200:ok\nroute = b.local/ answer=200:ok", ""},
		{"Caddy's own authority", "shop.example.org {\n tls internal\n reverse_proxy a:1\n}", "proxy-cert = self-signed\nredirect-https = 443\nroute = shop.example.org/=a:1", ""},
		{"a key beside its certificate", "a.org {\n tls /c/a_certificate.pem /c/a_key.pem\n reverse_proxy a:1\n}", "proxy-cert = /c/a_certificate.pem\nredirect-https = 443\nroute = a.org/=a:1", ""},
		{"a key elsewhere", "a.org {\n tls /c/a.pem /d/a.pem\n reverse_proxy a:1\n}", "proxy-cert = /c/a.pem key=/d/a.pem\nredirect-https = 443\nroute = a.org/=a:1", ""},
		{"Caddy's own authority on demand", "a.org {\n tls internal {\n  on_demand\n }\n reverse_proxy a:1\n}", "proxy-cert = self-signed\nredirect-https = 443\nroute = a.org/=a:1", ""},
		{"beside a plain port", ":81 {\n respond ok\n}\nlocalhost {\n respond no\n}", "proxy-cert = self-signed\nroute = / answer=200:ok if-listener=81\nroute = / location=308:https://{host}{uri} if-listener=80\nroute = / answer=200:no if-listener=443", ""},
		{"a header for some", ":80 {\n header /a/* X 1\n header Y 2\n reverse_proxy b:1\n}", "route = /a/=b:1 response-header=X:1 response-header=Y:2\nroute = /=b:1 response-header=Y:2", ""},
		{"the wider header counts", ":80 {\n header X 2\n header /a/* X 1\n reverse_proxy b:1\n}", "route = /a/=b:1 response-header=X:2\nroute = /=b:1 response-header=X:2", ""},
		{"the last one in a route", ":80 {\n route {\n  header X 2\n  header /a/* X 1\n  reverse_proxy b:1\n }\n}", "route = /a/=b:1 response-header=X:1\nroute = /=b:1 response-header=X:2", ""},
		{"a part of other paths", ":80 {\n @css path *.css\n header @css X 1\n handle /a/* {\n  reverse_proxy b:1\n }\n}", "route = /a/=b:1 response-header=X:1 if-path=/a/*.css\nroute = /a/=b:1", ""},
		{"a password behind redirects", ":80 {\n basic_auth bcrypt Staff {\n  bob $2a$04$x\n }\n redir /old /new\n reverse_proxy b:1\n}", "route = / location=302:/new if-path=/old\nroute = /=b:1 auth=/etc/pingd/users auth-realm=Staff", ""},
		{"a password for a path", ":80 {\n basic_auth /a/* {\n  bob JDJhJDA0JHg=\n }\n reverse_proxy b:1\n}", "route = /a/=b:1 auth=/etc/pingd/users\nroute = /=b:1", "line 2"},
		{"another hash", ":80 {\n basic_auth argon2id {\n  bob $argon2id$x\n }\n reverse_proxy b:1\n}", "route = / answer=403", "line 3"},
		{"a check by others", ":80 {\n forward_auth a:1\n reverse_proxy b:1\n}", "route = /=b:1 auth=http://a:1/", ""},
		{"the check of a program", ":80 {\n forward_auth a:1 {\n  uri /verify?x=1\n  copy_headers {\n   Remote-User\n   A>B\n  }\n }\n reverse_proxy b:1 {\n  header_up Remote-User {header.Remote-User}\n }\n}", "route = /=b:1 auth=http://a:1/verify?x=1 auth-copy=Remote-User,A>B", ""},
		{"a program that is not named", ":80 {\n forward_auth {args[0]}\n reverse_proxy b:1\n}", "route = / answer=403", "line 2"},
		{"a limit", ":80 {\n rate_limit {\n  zone z {\n   key {remote_host}\n   events 5\n   window 1m\n  }\n }\n reverse_proxy b:1\n}", "route = /=b:1 rate-limit=5/m burst=5", ""},
		{"another limit", ":80 {\n rate_limit {\n  zone z {\n   key static\n   events 5\n   window 1m\n  }\n }\n reverse_proxy b:1\n}", "route = /=b:1", "line 2"},
		{"a path before all", ":80 {\n handle /v/* {\n  rewrite * /api{uri}\n  reverse_proxy b:1\n }\n}", "route = /v/=b:1 path=/api/v", ""},
		{"another path", ":80 {\n rewrite /a /b\n reverse_proxy b:1\n}", "route = /=b:1 rewrite=^/(.*)$:/b if-path=/a\nroute = /=b:1", ""},
		{"groups of a matcher", ":80 {\n @v path_regexp v ^/v(\\d+)/(.*)$\n rewrite @v /n/{re.v.2}?v={re.v.1}\n rewrite /x {path}.html?{query}\n redir /a /b\n reverse_proxy :1\n}", "route = / location=302:/b if-path=/a\nroute = /=localhost:1 rewrite=^/(.*)$:/$1.html if-path=/x\nroute = /=localhost:1 rewrite=^/v(\\d+)/(.*)$:/n/$2?v=$1? if-path=~^/v(\\d+)/(.*)$\nroute = /=localhost:1", ""},
		{"a path among others", ":80 {\n rewrite /a /c/a\n reverse_proxy /c/* c:1\n reverse_proxy b:1\n}", "route = /c/=c:1\nroute = /=b:1", "line 2"},
		{"Caddy 1 with PHP", ":80 {\n root /srv\n fastcgi / /run/php.sock php {\n  env A b\n }\n status 403 /no\n internal /in\n rewrite {\n  r \\.ht\n  to /no\n }\n rewrite {\n  if {path} not_match ^/adm\n  to {path} {path}/ /index.php?q={path}&{query}\n }\n}", "route = / answer=403 if-path=*.ht*\nroute = / answer=403 if-path=/no*\nroute = / answer=404 if-path=/in*\nroute = /=unix:/run/php.sock proto=fastcgi fastcgi-param=A:b files=/srv fallback=/index.php?q={path}", ""},
		{"Caddy 1 with servers", "a.example {\n gzip\n proxy /api :81 {\n  without /api\n  transparent\n }\n proxy / unix:/run/a.sock {\n  except /css js\n }\n root /srv\n rewrite {\n  r ^/o/(.*)$\n  to /n/{1}\n }\n basicauth /in bob secret\n header / X 1\n}", "redirect-https = 443\nroute = a.example/api/=localhost:81 response-header=X:1 path=/\nroute = a.example/ files=/srv rewrite=^/o/(.*)$:/n/$1 response-header=X:1 if-path=/css*,/js*\nroute = a.example/ answer=403 response-header=X:1 if-path=/in*\nroute = a.example/=unix:/run/a.sock rewrite=^/o/(.*)$:/n/$1 response-header=X:1", "line 15 line 15"},
		{"Caddy 1 with a path", "a.example/x {\n proxy / b:1 {\n  without /x\n }\n}", "redirect-https = 443\nroute = a.example/x/=b:1 path=/", ""},
		{"redirects", ":80 {\n redir /a /a/ 301\n redir /b/* {scheme}://www.{host}{uri}\n redir /c {http.request.orig_uri}\n handle /a/* {\n  respond 204\n }\n}", "route = /b/ location=302:{proto}://www.{host}{uri}\nroute = /a/ location=301:/a/ if-path=/a\nroute = /a/ answer=204", "line 4"},
		{"all but some", ":80 {\n @app not path /api/* /x\n handle @app {\n  reverse_proxy a:1\n }\n handle {\n  reverse_proxy b:1\n }\n}", "route = /=b:1 if-path=/api/*,/x\nroute = /=a:1", ""},
		{"only from some", ":80 {\n @out {\n  not remote_ip 10.0.0.0/8\n  path /a/*\n  path /b/*\n }\n respond @out 403\n redir https://x{uri}\n}", "route = / redirect=302:https://x", ""},
		{"refused but from some", ":80 {\n @out {\n  not remote_ip 10.0.0.0/8\n  path /a/*\n  path /b/*\n }\n respond @out 403\n reverse_proxy b:1\n}", "route = /=b:1 if-client=10.0.0.0/8\nroute = / answer=403 if-path=/a/*,/b/*\nroute = /=b:1", ""},
		{"two kinds that are refused", ":80 {\n @out not remote_ip 10.0.0.0/8\n @page path *.css\n header @page X 1\n respond @out 403\n reverse_proxy b:1\n}", "route = /=b:1 response-header=X:1 if-client=10.0.0.0/8 if-path=*.css\nroute = /=b:1 if-client=10.0.0.0/8\nroute = / answer=403 response-header=X:1 if-path=*.css\nroute = / answer=403", ""},
		{"a header but for some", ":80 {\n @page not path *.css\n header @page X 1\n reverse_proxy b:1\n}", "route = /=b:1 if-path=*.css\nroute = /=b:1 response-header=X:1", ""},
		{"a part below a path that is taken off", ":80 {\n handle_path /a/* {\n  @css path *.css\n  header @css X 1\n  header /b/* Y 1\n  reverse_proxy b:1\n }\n}", "route = /a/=b:1 response-header=X:1 response-header=Y:1 path=/ if-path=/a/b/*.css\nroute = /a/=b:1 response-header=Y:1 path=/ if-path=/a/b/*\nroute = /a/=b:1 response-header=X:1 path=/ if-path=/a/*.css\nroute = /a/=b:1 path=/", ""},
		{"a redirect with a header for some", ":80 {\n header /a/* X 1\n redir https://x{uri}\n}", "route = /a/ location=302:https://x{uri} response-header=X:1\nroute = / redirect=302:https://x", ""},
		{"JSON", ":80 {\n respond `{\"a\":1.5}`\n}", "route = / answer=200:{\"a\":1.5} response-header=Content-Type:application/json", ""},
		{"a placeholder", ":80 {\n respond {http.request.host}\n}", "", "line 2"},
		{"pages for errors", ":80 {\n root * /srv\n file_server\n handle_errors {\n  rewrite * /{err.status_code}.html\n  file_server\n }\n}", "route = / files=/srv errors=/srv", ""},
		{"texts for errors", ":80 {\n respond ok\n handle_errors {\n  respond \"{err.status_code} {err.status_text}\"\n }\n}", "route = / answer=200:ok", ""},
		{"other pages", ":80 {\n respond ok\n handle_errors {\n  respond sorry\n }\n}", "route = / answer=200:ok", "line 3"},
		{"files below a path", ":80 {\n handle /a/* {\n  root * /srv\n  try_files {path} {path}/ /index.html\n  file_server\n }\n}", "route = /a/ root=/srv fallback=/index.html", ""},
		{"files with another ending", ":80 {\n root * /srv\n try_files {path} {path}.html\n file_server\n}", "route = / files=/srv", "line 3"},
		{"the first one counts", ":80 {\n respond one\n respond two\n respond /a three\n}", "route = / answer=200:three if-path=/a\nroute = / answer=200:one", ""},
		{"an address", ":80 {\n bind 10.0.0.5 ::1\n respond ok\n}", "route = / answer=200:ok", ""},
		{"arguments", "(s) {\n reverse_proxy {args[:]}\n}\n:80 {\n import s a:1 b:2\n}", "route = /=a:1,b:2", ""},
		{"a name to fill in", "[HOST] {\n respond ok\n}", "", "line 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, got, missing := settings(t, c.text, with(nil))
			got = slices.DeleteFunc(got, func(s string) bool {
				return !strings.HasPrefix(s, "route") && !strings.HasPrefix(s, "proxy-cert") && !strings.HasPrefix(s, "redirect")
			})
			if strings.Join(got, "\n") != c.want || strings.Join(missing, " ") != c.missing {
				t.Errorf("got\n%s\nwant\n%s\nmissing %v", strings.Join(got, "\n"), c.want, missing)
			}
		})
	}
}

// A variable has its value from the environment, its default or .env; without one it stays in the settings, which
// pingd refuses, and is told with its name.
func TestCaddyVariables(t *testing.T) {
	const text = "{\n {$MORE}\n}\n{$SITE} {\n tls {$MAIL}\n reverse_proxy {$APP}:{$WEB_PORT} {env.OTHER} c:{$NONE:81}\n {$MORE}\n}\n"
	r, err := importer.File(text, importer.Surroundings{Env: none.Env, Include: func(name string) map[string]string {
		return map[string]map[string]string{".env": {name: "# SITE=x\nexport APP='app'\n"}}[name]
	}})
	if err != nil {
		t.Fatal(err)
	}
	if last := r.Settings[len(r.Settings)-1]; last.Value != "{$SITE}/=app:8080,{$OTHER},c:81" {
		t.Errorf("%s = %s", last.Key, last.Value)
	}
	if len(r.Missing) != 2 || r.Missing[0].Place != "line 4" || !strings.Contains(r.Missing[0].Why, "SITE=...") || r.Missing[1].Place != "line 6" {
		t.Errorf("missing %v", r.Missing)
	}
	if !slices.Contains(r.Notes, "Not set, and taken as empty: MORE, MAIL") || !slices.Contains(r.Notes, "APP = app is taken from the file .env") {
		t.Errorf("%q", r.Notes)
	}
}

func TestCommonPaths(t *testing.T) {
	for _, c := range []struct {
		a, b, want string
		ok         bool
	}{
		{"/a/*", "/a/b/*", "/a/b/*", true},
		{"/a/*,/b", "/a/x,/b,/c", "/a/x,/b", true},
		{"/a/*", "/b/*", "", true},
		{"*.css", "/a/*", "/a/*.css", true},
		{"/a*", "*.css", "/a*.css", true},
		{"/a.*", "*.css", "", false},
		{"/a/*/b", "/a/c/*", "", false},
		{"/a/*.css", "/a/b/*", "/a/b/*.css", true},
		{"*.css", "*.js", "", true},
	} {
		spaced := strings.NewReplacer(",", " ").Replace
		_, got, missing := settings(t, ":80 {\n @a path "+spaced(c.a)+"\n handle @a {\n  @b path "+spaced(c.b)+"\n  respond @b one\n }\n}", none)
		paths := ""
		for _, setting := range got {
			if prefix, options, ok := strings.Cut(strings.TrimPrefix(setting, "route = "), " answer=200:one"); ok {
				paths = cmp.Or(strings.TrimPrefix(options, " if-path="), prefix+"*")
			}
		}
		if paths != c.want || (missing == nil) != c.ok {
			t.Errorf("%s and %s: %q, missing %v", c.a, c.b, got, missing)
		}
	}
}

// Several hosts with paths of their own, within some paths.
func TestCaddyHostsWithinPaths(t *testing.T) {
	_, got, _ := settings(t, ":80 {\n handle /a/* {\n  @m {\n   host x.org y.org\n   path *.css\n  }\n  respond @m one\n }\n}", none)
	want := []string{"role = proxy", "proxy-addr = 0.0.0.0:80", "route = x.org/ answer=200:one if-path=/a/*.css", "route = y.org/ answer=200:one if-path=/a/*.css"}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

// {re.1} means the same as {re.NAME.1}. TestLikeCaddy cannot check that, because Caddy 2.6 needs the name.
func TestCaddyUnnamedGroups(t *testing.T) {
	_, named, _ := settings(t, ":80 {\n @m path_regexp m ^/away/(.*)$\n redir @m https://a.example.org/{re.m.1} 308\n}", none)
	_, got, missing := settings(t, ":80 {\n @m path_regexp ^/away/(.*)$\n redir @m https://a.example.org/{re.1} 308\n}", none)
	const route = "route = /away/ rewrite=^/away/(.*)$:/$1? redirect=308:https://a.example.org/"
	if missing != nil || !slices.Equal(got, named) || !slices.Contains(got, route) {
		t.Errorf("%q, missing %v; with a name: %q", got, missing, named)
	}
}
