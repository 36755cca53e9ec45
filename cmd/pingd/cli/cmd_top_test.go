package cli

import (
	"io"
	"net/http"
	"testing"
	"time"

	"pingd/cmd/pingd/cli/top"
	"pingd/integration/testkit"
	"pingd/integration/testkit/simhttp"
)

// "pingd top" does not wait for a frozen monitor: after headStart it also asks the next monitor,
// and uses the first that responds.
func TestTopSkipsUnresponsiveMonitor(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		m := &top.Client{HTTP: *simhttp.Client(t)}
		monitor := simhttp.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") }))
		frozen := testkit.Listen(t) // accepts connections and never responds
		live, began := "http://"+monitor.Listener.Addr().String(), time.Now()
		err := chooseMonitor(t.Context(), m, []string{"http://" + frozen.Addr().String(), live})
		if err != nil || m.Base != live || time.Since(began) != headStart {
			t.Errorf("chose %s after %v, error %v", m.Base, time.Since(began), err)
		}
	})
}
