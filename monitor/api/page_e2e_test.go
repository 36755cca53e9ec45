//go:build e2e

package api

import (
	"os/exec"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

func TestPageSyntax(t *testing.T) {
	node := testkit.Need(t, "node", "nodejs")
	cmd := exec.Command(node, "--check", "--input-type=module", "-")
	cmd.Stdin = strings.NewReader(string(pageSources[2].read()))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("app.js: %v\n%s", err, out)
	}
}
