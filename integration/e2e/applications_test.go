//go:build e2e

package e2e

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"io"
	"math/rand/v2"
	"mime/multipart"
	"net/http"
	"net/http/cgi"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
	"pingd/integration/testkit/thirdparty"
)

// visitor uses an application behind the proxy.
type visitor struct {
	t    *testing.T
	site string // http://host:port, without a slash
	http *http.Client
}

// visitors starts a proxy for an application, its address with options, and returns one over HTTP/1 and one over HTTP/2 with TLS.
func visitors(t *testing.T, lab *procs.Lab, application string) map[string]*visitor {
	t.Helper()
	cert, err := thirdparty.Certificate(dirOf(t, lab, "front"))
	if err != nil {
		t.Fatal(err)
	}
	secure, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	p := startSingle(t, lab, "front", "proxy", "--backend="+application, "--proxy-tls-addr="+secure, "--proxy-cert="+cert)
	rotation(t, p.Admin, strings.Fields(application)[0], true)
	all := map[string]*visitor{}
	for name, site := range map[string]string{"HTTP/1.1": "http://" + p.Proxy, "HTTP/2.0": "https://" + secure} {
		transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}} //nolint:gosec // made for this test
		t.Cleanup(transport.CloseIdleConnections)
		jar, _ := cookiejar.New(nil) // no error without options
		all[name] = &visitor{t, site, &http.Client{Transport: transport, Jar: jar}}
	}
	return all
}

// do sends a request and returns the response's head and body.
func (v *visitor) do(method, target, kind string, body io.Reader) (*http.Response, string) {
	v.t.Helper()
	if strings.HasPrefix(target, "/") {
		target = v.site + target
	}
	req, err := http.NewRequestWithContext(testkit.Context(v.t), method, target, body)
	if err != nil {
		v.t.Fatal(err)
	}
	if kind != "" {
		req.Header.Set("Content-Type", kind)
	}
	req.Header.Set("Referer", v.site+"/")
	res, err := v.http.Do(req)
	if err != nil {
		v.t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode >= 400 {
		v.t.Fatalf("%s %s: %s, %v\n%.500s", method, target, res.Status, err, text)
	}
	return res, string(text)
}

// noise is what visitors upload.
var noise = func() []byte {
	b := make([]byte, 3<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}()

func sha256Of(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// upload fills in a form with a file, and checks that the application got all of it.
func (v *visitor) upload(target string, fields ...string) {
	v.t.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for i := 0; i < len(fields); i += 2 {
		_ = form.WriteField(fields[i], fields[i+1]) // writing to a Buffer does not fail
	}
	_ = form.WriteField("name", "Zoë")
	file, _ := form.CreateFormFile("file", "noise")
	_, _ = file.Write(noise)
	_ = form.Close()
	if res, got := v.do(http.MethodPost, target, form.FormDataContentType(), &body); got != "Zoë "+sha256Of(noise) {
		v.t.Errorf("%s: %.200q", res.Request.URL, got)
	}
}

// startApplication starts a program that listens on addr.
func startApplication(t *testing.T, lab *procs.Lab, addr, program, debian string, args ...string) {
	t.Helper()
	path := testkit.Need(t, program, debian)
	p, err := lab.Start(testkit.Context(t), procs.Spec{Name: filepath.Base(program), Path: path, Args: args, Env: []string{"PYTHONDONTWRITEBYTECODE=1"}, Workers: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := p.WaitReady(testkit.Context(t), procs.Listens(addr)); err != nil {
		t.Fatal(err)
	}
}

// configure writes a file of settings in a new directory, whose name replaces DIR in them.
func configure(t *testing.T, settings string) string {
	t.Helper()
	dir := t.TempDir()
	name := filepath.Join(dir, "settings.yml")
	if err := os.WriteFile(name, []byte(strings.ReplaceAll(settings, "DIR", dir)), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// Applications of the usual kinds work behind the proxy as they are, over HTTP/1 and over HTTP/2
// with TLS.
func TestApplications(t *testing.T) {
	t.Parallel()
	files, err := filepath.Abs("../testdata/applications")
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		start   func(t *testing.T, lab *procs.Lab, addr string)
		use     func(v *visitor)
		options string // of the server
	}{
		"Django": {func(t *testing.T, lab *procs.Lab, addr string) {
			startApplication(t, lab, addr, "gunicorn", "gunicorn, and python3-django", "--chdir="+files, "--bind="+addr, "--threads=4", "djangoform:application")
		}, fillIn, ""},
		"Rack": {func(t *testing.T, lab *procs.Lab, addr string) {
			startApplication(t, lab, addr, "puma", "puma", "--bind=tcp://"+addr, "--threads=4:4", filepath.Join(files, "config.ru"))
		}, listen, ""},
		"PHP":           {startFPM, comeBack, " proto=fastcgi fastcgi-script=/index.php fastcgi-root=" + files},
		"PHP and nginx": {func(t *testing.T, lab *procs.Lab, addr string) { startPHP(t, lab, addr, files) }, comeBack, ""},
		"registry": {func(t *testing.T, lab *procs.Lab, addr string) {
			settings := configure(t, "version: 0.1\nstorage: {filesystem: {rootdirectory: DIR}}\nhttp: {addr: '"+addr+"'}\n")
			startApplication(t, lab, addr, "docker-registry", "docker-registry", "serve", settings)
		}, pushLayer, ""},
	} {
		t.Run(name, func(t *testing.T) {
			lab := procs.ForTest(t)
			addr, err := lab.Addr()
			if err != nil {
				t.Fatal(err)
			}
			c.start(t, lab, addr)
			for proto, v := range visitors(t, lab, addr+c.options) {
				t.Run(proto, func(t *testing.T) {
					v.t = t
					c.use(v)
				})
			}
		})
	}
}

// startFPM starts php-fpm.
func startFPM(t *testing.T, lab *procs.Lab, addr string) {
	t.Helper()
	program := "php-fpm"
	if versions, _ := filepath.Glob("/usr/sbin/php-fpm*"); len(versions) > 0 { // Debian's have their version in the name
		program = versions[len(versions)-1]
	}
	startApplication(t, lab, addr, program, "php-fpm", "--nodaemonize", "--allow-to-run-as-root", "--fpm-config", configure(t, `[global]
error_log = /dev/stderr
[www]
listen = `+addr+`
user = root
pm = static
pm.max_children = 2
php_admin_value[session.save_path] = DIR
php_admin_value[upload_tmp_dir] = DIR
php_admin_value[upload_max_filesize] = 100M
php_admin_value[post_max_size] = 100M
`))
}

// startPHP starts php-fpm, and nginx in front of it.
func startPHP(t *testing.T, lab *procs.Lab, addr, files string) {
	t.Helper()
	testkit.Need(t, "nginx", "nginx-light")
	fpm, err := lab.Addr()
	if err != nil {
		t.Fatal(err)
	}
	startFPM(t, lab, fpm)
	startApplication(t, lab, addr, "nginx", "nginx-light", "-e", "stderr", "-c", configure(t, `daemon off;
pid DIR/pid;
user root;
events {}
http {
	access_log off;
	client_max_body_size 100m;
	client_body_temp_path DIR/body;
	proxy_temp_path DIR/proxy;
	fastcgi_temp_path DIR/fastcgi;
	uwsgi_temp_path DIR/uwsgi;
	scgi_temp_path DIR/scgi;
	server {
		listen `+addr+`;
		location / {
			include /etc/nginx/fastcgi_params;
			fastcgi_param SCRIPT_FILENAME `+files+`/index.php;
			fastcgi_pass `+fpm+`;
		}
	}
}
`))
}

// fillIn sends a form that is protected against requests from other sites, and follows the
// redirect to an address that the application makes.
func fillIn(v *visitor) {
	_, token := v.do(http.MethodGet, "/", "", nil)
	v.upload("/", "csrfmiddlewaretoken", token)
}

// listen gets the first event of a stream before there is a second one.
func listen(v *visitor) {
	v.upload("/")
	req, err := http.NewRequestWithContext(testkit.Context(v.t), http.MethodGet, v.site+"/events", nil)
	if err != nil {
		v.t.Fatal(err)
	}
	res, err := v.http.Do(req)
	if err != nil {
		v.t.Fatal(err)
	}
	defer res.Body.Close()
	first := make([]byte, len("data: first\n\n"))
	if _, err := io.ReadFull(res.Body, first); err != nil || string(first) != "data: first\n\n" {
		v.t.Fatalf("%q, %v", first, err)
	}
	v.do(http.MethodGet, "/go", "", nil)
	if rest, err := io.ReadAll(res.Body); err != nil || string(rest) != "data: second\n\n" {
		v.t.Errorf("%q, %v", rest, err)
	}
}

// comeBack is known to a session.
func comeBack(v *visitor) {
	v.upload("/")
	if _, got := v.do(http.MethodGet, "/a/%C3%BC?b=c%2Fd", "", nil); got != "/a/%C3%BC?b=c%2Fd 2" {
		v.t.Error(got)
	}
}

// pushLayer does what docker push and docker pull do.
func pushLayer(v *visitor) {
	res, _ := v.do(http.MethodPost, "/v2/shop/web/blobs/uploads/", "", http.NoBody)
	at := res.Header.Get("Location")
	if !strings.HasPrefix(at, v.site+"/") {
		v.t.Fatalf("the registry is not at %s", at)
	}
	res, _ = v.do(http.MethodPatch, at, "application/octet-stream", io.MultiReader(bytes.NewReader(noise))) // of unknown length
	end, err := url.Parse(res.Header.Get("Location"))
	if err != nil {
		v.t.Fatal(err)
	}
	query := end.Query()
	query.Set("digest", "sha256:"+sha256Of(noise))
	end.RawQuery = query.Encode()
	v.do(http.MethodPut, end.String(), "", http.NoBody)
	if _, got := v.do(http.MethodGet, "/v2/shop/web/blobs/sha256:"+sha256Of(noise), "", nil); got != string(noise) {
		v.t.Errorf("%d of %d bytes", len(got), len(noise))
	}
}

// A repository is pushed and cloned with git's own server program behind the proxy.
func TestGitOverHTTP(t *testing.T) {
	t.Parallel()
	path := testkit.Need(t, "git", "git")
	dir := t.TempDir()
	git := func(args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(testkit.Context(t), path, args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_SSL_NO_VERIFY=1", "GIT_AUTHOR_NAME=a", "GIT_AUTHOR_EMAIL=a@example.org", "GIT_COMMITTER_NAME=a", "GIT_COMMITTER_EMAIL=a@example.org")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	backend := &cgi.Handler{Path: filepath.Join(git("--exec-path"), "git-http-backend"), Env: []string{"GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1"}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body) // CGI has no chunks
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
		backend.ServeHTTP(w, r)
	}))
	defer server.Close()

	git("init", "--quiet", "--initial-branch=main", "work")
	if err := os.WriteFile(filepath.Join(dir, "work", "noise"), noise, 0o600); err != nil {
		t.Fatal(err)
	}
	git("-C", "work", "add", "noise")
	git("-C", "work", "commit", "--quiet", "--message=noise")
	for proto, v := range visitors(t, procs.ForTest(t), server.Listener.Addr().String()) {
		name := strings.ReplaceAll(proto, "/", "")
		git("init", "--quiet", "--bare", "--initial-branch=main", name+".git")
		git("-C", name+".git", "config", "http.receivepack", "true")
		git("-C", "work", "push", "--quiet", v.site+"/"+name+".git", "main")
		git("clone", "--quiet", v.site+"/"+name+".git", name)
		if got, err := os.ReadFile(filepath.Join(dir, name, "noise")); err != nil || !bytes.Equal(got, noise) {
			t.Errorf("%s: %d bytes, %v", proto, len(got), err)
		}
	}
}
