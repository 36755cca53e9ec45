package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pingd/cmd/pingd/config"
)

// The output of pingd import is a configuration that pingd accepts.
func TestImportedFilesAreAccepted(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"haproxy.cfg": "defaults\n mode http\n timeout client 5000\nfrontend web\n bind *:80\n bind *:8081 accept-proxy\n http-response set-header A \"b c\"\n use_backend b if { hdr(host) -i a.example.org }\n default_backend c\n" +
			"backend b\n server s 10.0.0.1:80 weight 2\n server t 10.0.0.2:80 backup\nbackend c\n balance source\n server u 10.0.0.3:80 check\n",
		"nginx.conf":    "server { listen 80; server_name a.example.org; location /api/ { proxy_pass http://10.0.0.1:80/; expires 1d; } location / { return 200 \"a b\"; } }",
		"Caddyfile":     "a.example.org {\n encode zstd gzip\n handle_path /api/* {\n reverse_proxy 10.0.0.1:80 {\n health_uri /ok\n health_interval 30s\n lb_policy cookie\n}\n}\n respond \"a b\"\n}\n:81 {\n reverse_proxy 10.0.0.2\n}\n",
		"haproxy.toml":  "[template]\nsrc = \"none\"\nkeys = [\"/shop/servers\"]\n",
		"sentinel.conf": "port 26379\nsentinel monitor m 127.0.0.1 6379 2\n",
		"redis.conf":    "port 7000\nappendonly yes\nmaxmemory 100mb\nmaxmemory-policy allkeys-lru\n",
	} {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var out, msg strings.Builder
		if status := run(t.Context(), []string{"import", file}, nil, allPortsFree, &out, &msg); status != statusOK {
			t.Errorf("%s: status %d\n%s%s", name, status, &out, &msg)
		}
		l := config.Load([]string{"--config=" + file + ".pingd"}, config.Sources{ReadFile: func(string) ([]byte, error) { return []byte(out.String()), nil }, HostName: os.Hostname}, nil)
		if len(l.Problems) > 0 {
			t.Errorf("%s: %v\n%s", name, l.Problems, &out)
		}
		// Passed to --config, the original file is recognized as another program's.
		l = config.Load([]string{"--config=" + file}, config.Sources{ReadFile: os.ReadFile, HostName: os.Hostname}, nil)
		if len(l.Problems) != 1 || !strings.Contains(l.Problems[0].Hint, "pingd import "+file) {
			t.Errorf("--config=%s: %v", name, l.Problems)
		}
	}
}

// The includes of an nginx site file are relative to its parent directory.
func TestImportedSiteWithIncludes(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"snippets/headers.conf":     "add_header X-Frame-Options DENY;",
		"snippets/proxy.conf":       "proxy_set_header X-Env prod;",
		"sites-available/shop.conf": "server { listen 80; include snippets/headers.conf; location / { include /etc/nginx/snippets/proxy.conf; proxy_pass http://10.0.0.1:80; } }",
	} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var out, msg strings.Builder
	if status := run(t.Context(), []string{"import", filepath.Join(dir, "sites-available/shop.conf")}, nil, allPortsFree, &out, &msg); status != statusOK {
		t.Errorf("status %d\n%s", status, &msg)
	}
	if want := "route = /=10.0.0.1:80 request-header=X-Env:prod response-header=X-Frame-Options:DENY\n"; !strings.Contains(out.String(), want) {
		t.Errorf("%s is not in\n%s", want, &out)
	}
}
