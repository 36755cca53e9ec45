//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// The release archive that .ci/release builds contains a working program and the files that the
// documentation mentions.
func TestReleaseArchive(t *testing.T) {
	t.Parallel()
	dir := makeRelease(t, "archive")
	name := "pingd-1.2.3-" + runtime.GOOS + "-" + runtime.GOARCH
	if out, err := exec.CommandContext(testkit.Context(t), "tar", "-C", dir, "-xzf", filepath.Join(dir, name+".tar.gz")).CombinedOutput(); err != nil {
		t.Fatalf("tar: %v\n%s", err, out)
	}
	root := filepath.Join(dir, name)
	runReleased := func(args ...string) string {
		t.Helper()
		out, err := exec.CommandContext(testkit.Context(t), filepath.Join(root, "pingd"), args...).CombinedOutput()
		if err != nil {
			t.Errorf("pingd %v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	if version := runReleased("version"); !strings.HasPrefix(version, "pingd 1.2.3 ") {
		t.Errorf("the released program reports version %q", version)
	}
	runReleased("--check", "--config="+filepath.Join(root, "pingd.conf"))
	for _, shell := range []string{"bash", "zsh", "fish"} {
		want := runReleased("completion", shell)
		if got, err := os.ReadFile(filepath.Join(root, "completion", "pingd."+shell)); err != nil || string(got) != want {
			t.Errorf("completion of %s: %d bytes, want %d: %v", shell, len(got), len(want), err)
		}
	}
	for _, file := range []string{"pingd.service", "pingd.conf", "README.md", "pingd.1", "docs/operations.md", "docs/page.png", "docs/monitoring/prometheus-rules.yml"} {
		if info, err := os.Stat(filepath.Join(root, file)); err != nil || info.Mode().Perm() != 0o644 {
			t.Errorf("%s: %v, %v", file, info, err)
		}
	}
}
