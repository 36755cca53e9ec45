//go:build e2e

package e2e

import (
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

var metricName = regexp.MustCompile(`\b(?:pingd|node|container|process)_[A-Za-z0-9_]+`)

// checkDashboards checks that every metric in the Grafana dashboard, the Prometheus rules and the
// documents is exported, and that Prometheus accepts the rules, the expressions of the dashboard
// and the metrics. exposition is the text of /metrics from a process with all roles.
func checkDashboards(t *testing.T, exposition string) {
	t.Helper()
	tool := testkit.Need(t, "promtool", "prometheus")
	known := map[string]bool{}
	for line := range strings.Lines(exposition) {
		if name := metricName.FindString(line); name != "" && strings.HasPrefix(line, name) {
			known[name] = true
		}
	}
	rules, err := os.ReadFile("../../docs/monitoring/prometheus-rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	board, err := os.ReadFile("../../docs/monitoring/grafana-dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	expressions := dashboardExpressions(t, board)
	pingdMetric := regexp.MustCompile(`\bpingd_[a-z_]*[a-z]\b`)
	texts := append(slices.Clone(expressions), string(rules))
	for _, pattern := range []string{"README.md", "docs/*.md", "docs/decisions/*.md"} {
		names, err := fs.Glob(os.DirFS(moduleRoot), pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("no document %s: %v", pattern, err)
		}
		for _, name := range names {
			texts = append(texts, strings.Join(pingdMetric.FindAllString(readDocument(t, name), -1), " "))
		}
	}
	for _, text := range texts {
		for _, name := range metricName.FindAllString(text, -1) {
			// Exported only if there are containers, other nodes, certificates, alerts or --etcd-addr.
			conditional := strings.HasPrefix(name, "container_") || strings.HasPrefix(name, "pingd_etcd_") || strings.HasPrefix(name, "pingd_raft_peer_") ||
				name == "pingd_alert" || name == "pingd_tls_certificate_end_seconds"
			if !known[name] && !conditional {
				t.Errorf("no process exports %s", name)
			}
		}
	}
	// promtool parses the dashboard's expressions in the form of rules.
	asRules := "groups:\n- name: dashboard\n  rules:\n"
	for _, e := range expressions {
		e = strings.NewReplacer("$__rate_interval", "1m", "$__interval", "1m", "$job", "x", "$instance", "x").Replace(e)
		quoted, err := json.Marshal(e)
		if err != nil {
			t.Fatal(err)
		}
		asRules += "  - record: x\n    expr: " + string(quoted) + "\n"
	}
	dashboardRules := filepath.Join(t.TempDir(), "dashboard.yml")
	if err := os.WriteFile(dashboardRules, []byte(asRules), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"../../docs/monitoring/prometheus-rules.yml", dashboardRules} {
		if out, err := exec.CommandContext(testkit.Context(t), tool, "check", "rules", "--lint=none", file).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", file, err, out)
		}
	}
	checkMetrics(t, tool, exposition)
}

// dashboardExpressions returns the expressions of a dashboard's panels and annotations.
func dashboardExpressions(t *testing.T, board []byte) (out []string) {
	t.Helper()
	type query struct{ Expr string }
	var d struct {
		Panels []struct {
			Title   string
			Targets []query
		}
		Annotations struct{ List []query }
	}
	if err := json.Unmarshal(board, &d); err != nil {
		t.Fatal(err)
	}
	for _, p := range d.Panels {
		for _, q := range p.Targets {
			out = append(out, q.Expr)
		}
	}
	for _, q := range d.Annotations.List {
		out = append(out, q.Expr)
	}
	if len(out) < 30 {
		t.Fatalf("only %d expressions found in the dashboard", len(out))
	}
	return out
}

// checkMetrics runs promtool on the exported metrics. It ignores warnings about the names of
// node_exporter's metrics, which dashboards rely on, and about the word "counter", which is the
// name of a role.
func checkMetrics(t *testing.T, tool, exposition string) {
	t.Helper()
	cmd := exec.CommandContext(testkit.Context(t), tool, "check", "metrics")
	cmd.Stdin = strings.NewReader(exposition)
	out, err := cmd.CombinedOutput()
	for line := range strings.Lines(string(out)) {
		aboutRoleName := strings.HasPrefix(line, "pingd_counter_") && strings.Contains(line, "type 'counter'")
		if !strings.HasPrefix(line, "node_") && !aboutRoleName {
			t.Errorf("promtool: %s", line)
		}
	}
	if err != nil && len(out) == 0 {
		t.Error(err)
	}
}
