package proxyadmin

import (
	"errors"
	"io"
	"net/http"
	"testing"
	"time"

	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

// slowAdmin starts an admin listener that responds to /healthz at once, and to other paths with body after delay.
func slowAdmin(t *testing.T, delay time.Duration, body string) (addr string) {
	return simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" {
			time.Sleep(delay)
		}
		_, _ = io.WriteString(w, body)
	})).Listener.Addr().String()
}

// frozenAdmin returns an address that accepts connections and never responds.
func frozenAdmin(t *testing.T) (addr string) { return testkit.Listen(t).Addr().String() }

// Once one proxy has responded, the client waits for a slow proxy as long as it passes health
// checks, and gives up on a frozen proxy after its first failed check.
func TestBackendsWaitsOnlyForLiveProxies(t *testing.T) {
	for name, delay := range map[string]time.Duration{"fast": 0, "slow": 5 * time.Second} {
		t.Run(name, func(t *testing.T) {
			testkit.Simulate(t, func(t *testing.T) {
				p := &Client{Dial: testkit.Dialer(t).DialContext, Proxies: []Addr{
					{"frozen", frozenAdmin(t)}, {"first", slowAdmin(t, 0, "[]")}, {"second", slowAdmin(t, delay, "[]")},
				}}
				began := time.Now()
				_, failed, err := p.Backends(testkit.Context(t))
				if err != nil || len(failed) != 1 || !errors.Is(failed["frozen"], errUnresponsive) {
					t.Errorf("failed proxies %v, error %v", failed, err)
				}
				if took, want := time.Since(began), max(delay, livenessInterval+livenessTimeout); took != want {
					t.Errorf("took %v, want %v", took, want)
				}
			})
		})
	}
}
