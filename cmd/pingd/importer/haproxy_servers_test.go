package importer_test

import (
	"strings"
	"testing"
)

// In front of Patroni, this option disconnects clients from a primary that has been demoted.
func TestHAProxyShutdownSessions(t *testing.T) {
	_, got, missing := settings(t, `listen postgres
	mode tcp
	bind *:5000
	option httpchk GET /primary
	default-server on-marked-down shutdown-sessions
	server pg1 h1:5432 check port 8008
`, none)
	if text := strings.Join(got, "\n"); !strings.Contains(text, "on-down=close") || len(missing) > 0 {
		t.Errorf("missing at %v:\n%s", missing, text)
	}
}
