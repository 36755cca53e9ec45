//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// A plain "pingd" serves its first response within a second, and keeps every visit after a restart
// or a crash.
func TestSingleProcessKeepsVisits(t *testing.T) {
	lab := procs.ForTest(t)
	start := time.Now()
	p := startSingle(t, lab, "one", "all")
	url := "http://" + p.Proxy + "/"
	awaitBody(t, url, "1")
	testkit.CheckDuration(t, "from the start to the first response", time.Since(start), time.Second)
	if got := mustGet(t, url); got != "2" {
		t.Fatalf("second visit got %q", got)
	}
	if err := p.Terminate(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	if err := p.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	awaitBody(t, url, "3")

	// An acknowledged visit survives a kill as well. Restart kills a process that is still running.
	if err := p.Restart(testkit.Context(t)); err != nil {
		t.Fatal(err)
	}
	awaitBody(t, url, "4")
	if got := redisCLI(t, p.Redis, "GET", "hits"); got != "4" {
		t.Errorf("GET hits: %q", got)
	}
}

// Users can add and remove their own backends by writing a key in the store.
func TestBackendRegistersByKey(t *testing.T) {
	needRedisCLI(t)
	t.Parallel()
	lab := procs.ForTest(t)
	p := startSingle(t, lab, "one", "store,proxy,monitor")
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	app := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%s %s", r.Header.Get("X-Forwarded-For"), r.URL.RawQuery)
	})}
	go func() { _ = app.Serve(ln) }()
	t.Cleanup(func() { _ = app.Close() })
	testkit.Await(t, procs.RespondsOK("http://"+p.Admin+"/readyz"))

	if got := redisCLI(t, p.Redis, "SET", "/app/servers/app9", ln.Addr().String()); got != "OK" {
		t.Fatalf("SET: %q", got)
	}
	awaitBody(t, "http://"+p.Proxy+"/x?a=1;b=2", "127.0.0.1 a=1;b=2")
	redisCLI(t, p.Redis, "DEL", "/app/servers/app9")
	testkit.Await(t, func(ctx context.Context) error {
		_, err := getter("http://" + p.Proxy + "/x")(ctx)
		if err == nil {
			return fmt.Errorf("the removed backend still gets requests")
		}
		return nil
	})
}

// malformedInputs must not crash or block a process, or exhaust its memory.
var malformedInputs = map[string]string{
	"huge bulk header":     "*1\r\n$9223372036854775807\r\n",
	"huge array header":    "*9223372036854775807\r\n",
	"oversized bulk":       "*2\r\n$3\r\nGET\r\n$3000000000\r\nxxxx",
	"half a command":       "*3\r\n$3\r\nSET\r\n$1\r\nk",
	"nothing but newlines": "\r\n\r\n\r\n",
	"binary":               "\x00\x01\x02\xff\xfe\x80garbage\x00\x00\x00\x00\x7f\xff\xff\xff",
	"http":                 "GET / HTTP/1.1\r\nHost: x\r\n\r\n",
	"smuggling":            "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nGET /evil HTTP/1.1\r\n",
	"tls":                  "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
	"frame of 4 GiB":       "\xff\xff\xff\xff\xff\xff\xff\xff",
}

// Other clients are served, and memory stays bounded, while a port receives malformed data.
func TestGarbageOnEveryPort(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	p := startSingle(t, lab, "one", "all")
	url := "http://" + p.Proxy + "/"
	awaitBody(t, url, "1")
	before, err := p.Usage()
	if err != nil {
		t.Fatal(err)
	}
	ports := map[string]string{
		"proxy": p.Proxy, "redis": p.Redis, "raft": p.Raft, "sentinel": p.Sentinel, "admin": p.Admin, "counter": p.Counter,
	}
	for name, input := range malformedInputs {
		for port, addr := range ports {
			isValidVisit := name == "http" && (port == "proxy" || port == "counter")
			if !isValidVisit {
				sendRaw(t, addr, input)
			}
		}
	}
	if got := atoi(t, mustGet(t, url)); got != 2 {
		t.Errorf("visit %d after the garbage, expected 2", got)
	}
	if got := redisCLI(t, p.Redis, "PING"); got != "PONG" {
		t.Errorf("PING: %q", got)
	}
	after, err := p.Usage()
	if err != nil {
		t.Fatal(err)
	}
	if grown := after.RSS - before.RSS; grown > 64<<20 {
		t.Errorf("memory grew by %d MiB", grown>>20)
	}
}

// A second process that is started by mistake exits with an error and a hint, and does not disturb
// the first process.
func TestPortTakenAndDirectoryInUse(t *testing.T) {
	t.Parallel()
	lab := procs.ForTest(t)
	p := startSingle(t, lab, "one", "all")
	awaitBody(t, "http://"+p.Proxy+"/", "1")
	for _, c := range []struct{ name, arg, want string }{
		{"port", "--redis-addr=" + p.Redis, "--redis-addr=" + p.Redis},
		{"directory", "--data=" + labDir(t, lab, "one"), "in use"},
	} {
		t.Run(c.name, func(t *testing.T) {
			second := startSingle(t, lab, "other-"+c.name, "all", c.arg)
			select {
			case <-second.Done():
			case <-testkit.Context(t).Done():
				t.Fatal("the second process did not exit")
			}
			if code := second.ExitCode(); code != 1 {
				t.Errorf("exit status %d", code)
			}
			for _, want := range []string{c.want, "hint: "} {
				if out := second.Tail(20); !strings.Contains(out, want) {
					t.Errorf("no %q in:\n%s", want, out)
				}
			}
		})
	}
	awaitBody(t, "http://"+p.Proxy+"/", "2")
}
