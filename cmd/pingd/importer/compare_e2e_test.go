//go:build e2e

package importer_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"pingd/cmd/pingd/importer"
	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// compared is a program whose answers pingd must give with the settings that its configuration becomes.
type compared struct {
	program string
	args    []string // $DIR is the directory of conf
	// conf has %[1]s for the port to listen on, %[2]s and %[3]s for servers, and %[4]s for the directory.
	conf     string
	requests string // one a line: METHOD host/path FIELD:VALUE ...
}

func (c compared) test(t *testing.T) {
	program := testkit.Need(t, c.program, c.program)
	lab, dir := procs.ForTest(t), t.TempDir()
	binary, err := procs.Build(t.Context(), dir, "cmd/pingd")
	if err != nil {
		t.Fatal(err)
	}
	first := testkit.Ports(t, 3)
	port := func(i int) string { return fmt.Sprint(first + i) }
	one, two := echo(t, "one"), echo(t, "two")
	file := filepath.Join(dir, "original.conf")
	write(t, file, fmt.Sprintf(c.conf, port(0), one, two, dir))
	r, err := importer.File(fmt.Sprintf(c.conf, port(1), one, two, dir), importer.Surroundings{Include: func(string) map[string]string { return nil }, Env: func(string) string { return "" }})
	if err != nil || len(r.Missing) > 0 {
		t.Fatalf("%v, missing %v", err, r.Missing)
	}
	var conf strings.Builder
	if err := r.Write(&conf); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "pingd.conf"), conf.String())
	var args []string
	for _, a := range c.args {
		args = append(args, strings.ReplaceAll(a, "$DIR", dir))
	}
	for i, spec := range []procs.Spec{
		{Name: c.program, Path: program, Args: append(args, file)},
		{Name: "pingd", Path: binary, Args: []string{"--config=" + filepath.Join(dir, "pingd.conf"), "--admin-addr=127.0.0.1:" + port(2), "--data=" + dir}},
	} {
		p, err := lab.Start(t.Context(), spec)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.WaitReady(testkit.Context(t), func(context.Context) error {
			if err := procs.Listens("127.0.0.1:" + port(i))(t.Context()); err != nil {
				return err
			}
			if got := answer(t, "GET ready.example.org/", port(i), ""); !strings.HasPrefix(got, "200") {
				return fmt.Errorf("answers %s", got)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	for request := range strings.SplitSeq(strings.TrimSpace(c.requests), "\n") {
		want, got := answer(t, request, port(0), ""), answer(t, request, port(1), "")
		if got != want {
			t.Errorf("%s\n%s %s\npingd %s", request, c.program, want, got)
		}
	}
	if t.Failed() {
		t.Log(conf.String())
	}
}

// TestLikeHAProxy: paths that a monitor asks for, and old and new ways to replace a part of a request.
func TestLikeHAProxy(t *testing.T) {
	compared{"haproxy", []string{"-db", "-f"}, `
defaults
  mode http
  timeout connect 3m
  timeout client 3m
  timeout server 3m
frontend a
  bind 127.0.0.1:%[1]s
  monitor-uri /alive
  http-request set-header X-Forwarded-Proto http
  http-request deny if { path_beg /alive /closed }
  http-request deny if { hdr(user-agent) -i -m sub curl wget }
  http-request deny if { hdr(x-gone) -m reg ^a[0-9]+$ b }
  use_backend one if { path_beg /webcam/ }
  use_backend one if { hdr(host) a.example.org }
  default_backend two
backend one
  http-request replace-path ^/webcam/(.*) /\1
  server s %[2]s
backend two
  http-request replace-header Host .* b.example.org
  server s %[3]s
`, `
HEAD a.example.org/alive
OPTIONS b.example.org/alive
GET a.example.org/alive/x
GET a.example.org/closed
GET a.example.org/x User-Agent:Wget/1
GET a.example.org/x User-Agent:cURL
GET a.example.org/x X-Gone:a17
GET a.example.org/x X-Gone:A17
GET a.example.org/x X-Gone:xbx
GET a.example.org/x?y=1
GET b.example.org/webcam/x?y=1
GET c.example.org/x
`}.test(t)
}

// TestLikeNginx: values that depend on the request, and conditions for all but some requests.
func TestLikeNginx(t *testing.T) {
	compared{"nginx", []string{"-p", "$DIR", "-e", "stderr", "-g", "daemon off;", "-c"}, `
pid %[4]s/nginx.pid;
events {}
http {
  access_log off;
  absolute_redirect off;
  client_body_temp_path %[4]s/body;
  proxy_temp_path %[4]s/proxy;
  fastcgi_temp_path %[4]s/fastcgi;
  uwsgi_temp_path %[4]s/uwsgi;
  scgi_temp_path %[4]s/scgi;
  map $uri $moved { /old /new; ~^/blog/ https://blog.example.org/; }
  map $host $to { default %[2]s; b.example.org %[3]s; }
  map $http_x_gone $env { "" none; prod test; default other; }
  map $uri $frames { ~\.html$ DENY; default ""; }
  map $host $inside { ~^10\. 1; ~^192\.(168|169)\. 1; ~^(in|out)side\.example\.org$ 1; default 0; }
  geo $office { default 0; 127.0.0.0/8 1; }
  server {
    listen 127.0.0.1:%[1]s;
    proxy_set_header Host $http_host;
    proxy_set_header X-Forwarded-Proto $scheme;
    if ($moved) { return 301 $moved; }
    location ~ \.php$ { return 404; }
    location = /blog/x.php { return 403; }
    location / {
      proxy_set_header Host $http_host;
      proxy_set_header X-Forwarded-Proto $scheme;
      proxy_set_header X-Env $env;
      add_header X-Frame-Options $frames;
      proxy_pass http://$to;
    }
    location /read/ {
      if ($request_method !~ ^(GET|HEAD)$) { return 405; }
      if ($http_x_gone = "") { return 400; }
      proxy_pass http://%[2]s;
    }
    location /inside/ {
      if ($inside = 0) { return 404; }
      proxy_pass http://%[2]s;
    }
    location /people/ {
      if ($http_user_agent ~* "(curl|wget)") { return 403; }
      if ($http_x_gone ~ ^a\d+$) { return 403; }
      proxy_pass http://%[2]s;
    }
    location /office/ {
      if ($office = 0) { return 403; }
      proxy_pass http://%[2]s;
    }
    location /home/ {
      if ($office) { return 403; }
      proxy_pass http://%[2]s;
    }
  }
  server {
    listen 127.0.0.1:%[1]s;
    server_name c.example.org;
    proxy_set_header Host $http_host;
    proxy_set_header X-Forwarded-Proto $scheme;
    location / { proxy_pass http://%[2]s; }
    location ~ /\.(?!well-known/|wel) { return 403; }
    location ~ ^/manage/(?!login|logs).* { return 404; }
  }
}
`, `
GET a.example.org/
GET a.example.org/x.html?y=1
GET b.example.org/x X-Gone:prod
GET b.example.org/x X-Gone:dev
GET a.example.org/old
GET a.example.org/older
GET a.example.org/blog/x
GET a.example.org/blog/x.php
GET a.example.org/x.php
GET a.example.org/read/x X-Gone:1
GET a.example.org/read/x
POST a.example.org/read/x
GET a.example.org/people/x User-Agent:Wget/1
GET a.example.org/people/x User-Agent:w-get X-Gone:A17
GET a.example.org/people/x X-Gone:a17
GET c.example.org/.git/x
GET c.example.org/office/.env
GET c.example.org/.well-known/x
GET c.example.org/.we
GET c.example.org/manage/login
GET c.example.org/manage/logo
GET c.example.org/manage/logs/x
GET c.example.org/manage/
GET a.example.org/inside/x
GET Inside.example.org/inside/x
GET outside.example.org:80/inside/x
GET 192.168.1.1/inside/x
GET 192.1.1.1/inside/x
GET a.example.org/office/x
GET a.example.org/home/x
`}.test(t)
}
