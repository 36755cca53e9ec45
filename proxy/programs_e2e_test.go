//go:build e2e

package proxy

import (
	"bytes"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// The proxy passes h2spec, the HTTP/2 conformance suite.
func TestH2spec(t *testing.T) {
	if testing.Short() {
		t.Skip("slow under the race detector")
	}
	t.Parallel()
	h2spec := testkit.Need(t, "h2spec", "github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible")
	p, _ := runWithTLS(t, Config{Source: echoBackend(t), Timeouts: Timeouts{Grace: time.Second}})
	runH2spec := func(name string, args ...string) string {
		host, port, _ := net.SplitHostPort(p.Addrs()[name])
		out, _ := exec.CommandContext(testkit.Context(t), h2spec, append(args, "-h", host, "-p", port, "-o", "60")...).CombinedOutput()
		return string(out)
	}
	if out := runH2spec("proxy-tls", "-t", "-k"); !strings.Contains(out, "145 tests, 145 passed, 0 skipped, 0 failed") {
		t.Errorf("over TLS: %s", out)
	}
	// Without TLS the port also serves HTTP/1: a connection without the HTTP/2 preface gets
	// an HTTP/1 response, which one test of h2spec cannot parse.
	expectedFailure := regexp.MustCompile(`(?s)Failures:.*HTTP/2 Connection Preface\s+× 2: Sends invalid connection preface.*145 tests, 144 passed, 0 skipped, 1 failed`)
	if out := runH2spec("proxy"); !expectedFailure.MatchString(out) {
		t.Errorf("without TLS: %s", out)
	}
}

// curl can use the proxy with each protocol version, except TLS 1.1.
func TestCurl(t *testing.T) {
	if testing.Short() {
		t.Skip("slow under the race detector")
	}
	t.Parallel()
	curl := testkit.Need(t, "curl", "curl")
	p, _ := runWithTLS(t, Config{Source: echoBackend(t)})
	large := filepath.Join(writeSite(t, map[string]string{"large": strings.Repeat("x", 8<<20)}), "large")
	plain, secure := "http://"+p.Addrs()["proxy"]+"/x", "https://"+p.Addrs()["proxy-tls"]+"/x"
	for name, c := range map[string]struct {
		args []string
		want string // the HTTP version and status that curl reports, and the method that the backend echoes
	}{
		"HTTP/1.0":             {[]string{"--http1.0", plain}, "1.1 200 GET"},
		"HTTP/1.1":             {[]string{"--http1.1", plain}, "1.1 200 GET"},
		"prior knowledge":      {[]string{"--http2-prior-knowledge", plain}, "2 200 GET"},
		"no upgrade to h2c":    {[]string{"--http2", plain}, "1.1 200 GET"},
		"HTTP/1.1 over TLS":    {[]string{"-k", "--http1.1", secure}, "1.1 200 GET"},
		"HTTP/2 over TLS":      {[]string{"-k", "--http2", secure}, "2 200 GET"},
		"TLS 1.2":              {[]string{"-k", "--tls-max", "1.2", secure}, "2 200 GET"},
		"POST over HTTP/2":     {[]string{"-k", "--http2", "-d", "a=b", secure}, "2 200 POST"},
		"HEAD over HTTP/2":     {[]string{"-k", "--http2", "-I", secure}, "2 200 "},
		"Expect, over HTTP/2":  {[]string{"-k", "--http2", "-H", "Expect: 100-continue", "-d", "a=b", secure}, "2 200 POST"},
		"Expect":               {[]string{"-H", "Expect: 100-continue", "-d", "a=b", plain}, "1.1 200 POST"},
		"large POST by HTTP/2": {[]string{"-k", "--http2", "--data-binary", "@" + large, secure}, "2 200 POST"},
	} {
		args := append([]string{"-sS", "--noproxy", "*", "-w", "%{stderr}%{http_version} %{http_code}"}, c.args...)
		var out, stderr bytes.Buffer
		cmd := exec.CommandContext(testkit.Context(t), curl, args...)
		cmd.Stdout, cmd.Stderr = &out, &stderr
		err := cmd.Run()
		body := out.String()
		if strings.HasPrefix(body, "HTTP/") { // -I prints the headers
			body = ""
		}
		if got := stderr.String() + " " + body; err != nil || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %v, %.200s", name, err, got)
		}
	}
	out, err := exec.CommandContext(testkit.Context(t), curl, "-sS", "--noproxy", "*", "-k", "--tls-max", "1.1", "--ciphers", "DEFAULT@SECLEVEL=0", secure).CombinedOutput()
	if err == nil || !bytes.Contains(out, []byte("alert protocol version")) {
		t.Errorf("the proxy does not refuse TLS 1.1: %v, %s", err, out)
	}
}

// h2load completes 2000 requests on 10 HTTP/2 connections with 20 concurrent streams each.
func TestH2load(t *testing.T) {
	t.Parallel()
	h2load := testkit.Need(t, "h2load", "nghttp2-client")
	p, _ := runWithTLS(t, Config{Source: echoBackend(t)})
	for _, url := range []string{"http://" + p.Addrs()["proxy"] + "/", "https://" + p.Addrs()["proxy-tls"] + "/"} {
		out, err := exec.CommandContext(testkit.Context(t), h2load, "-n", "2000", "-c", "10", "-m", "20", url).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "2000 succeeded, 0 failed, 0 errored") {
			t.Errorf("%v\n%s", err, out)
		}
	}
}
