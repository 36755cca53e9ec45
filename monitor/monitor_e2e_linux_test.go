//go:build e2e

package monitor

import (
	"os/exec"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

var thisMachine = Config{HostProc: "/proc", HostSys: "/sys", HostRoot: "/"}

// The API serves samples of the real /proc and /sys. Fake time keeps the state of the simulated
// cluster from getting old while the samples are taken.
func TestTicksOfThisMachine(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) { checkTicks(t, thisMachine) })
}

// The metrics of the real machine pass Prometheus's own linter, promtool.
func TestMetricsOfThisMachine(t *testing.T) {
	tool := testkit.Need(t, "promtool", "prometheus")
	body := checkMetrics(t, thisMachine)
	if !strings.Contains(body, "node_timex_sync_status ") {
		t.Error("metrics lack the state of the kernel's clock")
	}
	cmd := exec.Command(tool, "check", "metrics")
	cmd.Stdin = strings.NewReader(body)
	out, err := cmd.CombinedOutput()
	if err != nil && len(out) == 0 {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		// promtool objects to names of node_exporter, on which dashboards rely.
		inherited := strings.HasPrefix(line, "node_memory_") || strings.HasPrefix(line, "node_netstat_")
		camelCase := inherited && strings.Contains(line, "camelCase")
		if camelCase || strings.HasPrefix(line, "node_entropy_available_bits use base unit") {
			continue
		}
		t.Errorf("promtool: %s", line)
	}
}
