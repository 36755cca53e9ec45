//go:build deep

package e2e

import (
	"os/exec"
	"runtime"
	"testing"
)

// The upgrade procedure also fails no request when it starts from the package of the last release,
// whose process does not pass its sockets to systemd.
func TestUpgradeProcedureFromRelease(t *testing.T) {
	source := t.TempDir()
	extract := exec.CommandContext(t.Context(), "sh", "-ec", `git -C "$1" archive "$2" | tar -x -C "$3"`, "sh", moduleRoot, previousRelease, source)
	if out, err := extract.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s\nhint: git fetch --unshallow", err, out)
	}
	if err := runRelease(source, "0.2", "packages", packagesDir(t)); err != nil {
		t.Fatal(err)
	}
	// Install 0.2 on three machines, and follow "Upgrade" in docs/operations.md under load.
	newManualSite(t, "pingd-0.2-"+runtime.GOARCH+".deb").upgrade()
}
