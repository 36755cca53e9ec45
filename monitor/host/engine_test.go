package host

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

// fakeEngine returns a client for a server that responds like a container engine.
func fakeEngine(t *testing.T, status int, body string) *ContainerEngine {
	t.Helper()
	srv := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.URL.Path != "/containers/json" {
			t.Errorf("request %s %s", r.Method, r.URL)
		}
		w.WriteHeader(status)
		_, _ = w.Write([]byte(body))
	}))
	e := NewContainerEngine("engine.sock")
	e.client.Transport.(*http.Transport).DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return testkit.Dialer(t)(ctx, srv.Listener.Addr().String())
	}
	return e
}

// A container's own name wins over the name that a legacy link gives it, and names and labels may
// be missing.
func TestEngineContainers(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		e := fakeEngine(t, 200, `[
		{"Id":"aa","Names":["/web/db","/db"],"Image":"redis:7","Labels":{"com.docker.compose.service":"store","x":"y"},"State":"running"},
		{"Id":"bb","Names":[],"Image":"sha256:1","Labels":null}]`)
		got, err := e.Containers(t.Context())
		if err != nil || len(got) != 2 || got["aa"] != (EngineContainer{Name: "db", Image: "redis:7", Service: "store"}) || got["bb"] != (EngineContainer{Image: "sha256:1"}) {
			t.Errorf("containers %+v, %v", got, err)
		}
	})
}

// Each bad response gives an error that contains the key of its row.
func TestEngineErrors(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		for want, e := range map[string]*ContainerEngine{
			"500":                  fakeEngine(t, 500, "no"),
			"read the containers":  fakeEngine(t, 200, "{"),
			"unexpected EOF":       fakeEngine(t, 200, `[{"Id":"aa"`),
			"cannot unmarshal obj": fakeEngine(t, 200, `{"message":"denied"}`),
		} {
			if _, err := e.Containers(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("error %v lacks %q", err, want)
			}
		}
		if NewContainerEngine(t.TempDir()).Present() {
			t.Error("a directory counts as a socket")
		}
	})
}
