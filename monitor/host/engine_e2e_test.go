//go:build e2e

package host

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// TestRealEngine uses the engine whose socket is in PINGD_TEST_ENGINE.
func TestRealEngine(t *testing.T) {
	path := os.Getenv("PINGD_TEST_ENGINE")
	if path == "" {
		t.Fatal("set PINGD_TEST_ENGINE to the socket of a container engine, such as /var/run/docker.sock")
	}
	e := NewContainerEngine(path)
	got, err := e.Containers(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for id, c := range got {
		if len(id) != 64 || c.Name == "" || strings.Contains(c.Name, "/") {
			t.Errorf("container %q: %+v", id, c)
		}
	}
}

// The client reports a missing socket, and lists containers through a real Unix socket once a fake
// engine listens on it.
func TestEngineOnUnixSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	e := NewContainerEngine(path)
	e.client.Timeout = testkit.Patience
	if _, err := e.Containers(t.Context()); e.Present() || err == nil || !strings.Contains(err.Error(), "no such file") {
		t.Errorf("without a socket: present %t, %v", e.Present(), err)
	}
	ln, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	srv := &httptest.Server{Listener: ln, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(`[{"Id":"aa","Names":["/db"]}]`))
	})}}
	srv.Start()
	defer srv.Close()
	if got, err := e.Containers(t.Context()); !e.Present() || err != nil || got["aa"].Name != "db" {
		t.Errorf("with a socket: present %t, containers %+v, %v", e.Present(), got, err)
	}
}
