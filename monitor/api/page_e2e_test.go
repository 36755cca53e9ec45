//go:build e2e

package api

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// The page's script, as it is served, is valid JavaScript.
func TestPageSyntax(t *testing.T) {
	node := testkit.Need(t, "node", "nodejs")
	cmd := exec.Command(node, "--check", "--input-type=module", "-")
	script := pageSources[slices.IndexFunc(pageSources, func(s pageSource) bool { return s.url == "/app.js" })]
	cmd.Stdin = strings.NewReader(string(script.read()))
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("app.js: %v\n%s", err, out)
	}
}
