package proxy

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"pingd/integration/testkit"
	"pingd/proxy/upstream"
)

// hostileNames are names that anyone with write access to the store could register.
var hostileNames = []string{"\xff", "a\x1b[2J", "a\nb", "a\x00", "\u202eb", "a\u009b2J"}

// Names that would corrupt a terminal, log or metric are refused, also in an address that
// serves as the name.
func TestHostileNamesAreRefused(t *testing.T) {
	for _, name := range hostileNames {
		var parseErr *upstream.ParseError
		if b, err := ParseBackend(name, "127.0.0.1:80"); !errors.As(err, &parseErr) {
			t.Errorf("%q: %+v, %v", name, b, err)
		}
	}
	for _, value := range []string{"a\xff:80", "a\x1b[2J:80", "a\u202eb:80"} {
		if b, err := ParseBackend("", value); err == nil {
			t.Errorf("%q: %+v", value, b)
		}
	}
	for _, name := range []string{"app-9", "shop/1", "größe 1", "127.0.0.1:80", "名前"} {
		if _, err := ParseBackend(name, "127.0.0.1:80"); err != nil {
			t.Errorf("%q: %v", name, err)
		}
	}
}

// TestMetricsOfHostileNames: a name with invalid UTF-8 does not crash the process when metrics are
// collected.
func TestMetricsOfHostileNames(t *testing.T) {
	simulate(t, func(t *testing.T) {
		reg := prometheus.NewPedanticRegistry()
		b := mustParseBackend(t, "a", testkit.Addr(t))
		b.Name = "\xff"
		runProxy(t, Config{Source: Static([]Backend{b}), Metrics: reg})
		synctest.Wait() // the proxy knows the backend
		if n, err := testutil.GatherAndCount(reg, "pingd_proxy_backend_up"); n != 1 || err != nil {
			t.Errorf("%d backends in the metrics, %v", n, err)
		}
	})
}
