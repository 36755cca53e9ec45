//go:build e2e

package clients

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// django returns a command that runs the Django example. Without Django the test ends as with
// testkit.Need.
func django(t *testing.T, words ...string) *exec.Cmd {
	t.Helper()
	if out, err := exec.CommandContext(testkit.Context(t), DebianPython, "-c", "import django, django_redis").CombinedOutput(); err != nil {
		t.Fatalf("Django: install the Debian packages python3-django and python3-django-redis\n%s", out)
	}
	root, err := procs.ModuleRoot(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(root, "integration", "clients", "python", "djangoapp.py")
	return exec.CommandContext(testkit.Context(t), DebianPython, append([]string{"-B", script}, words...)...)
}

func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd.Args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// The tutorial's Django application needs no change but the address, which may be that of any
// node.
func TestDjangoViewOfATutorial(t *testing.T) {
	django(t) // skips the test before a cluster is started
	for i, n := range stores(t, 2, "").Stores {
		host, port, _ := strings.Cut(n.Redis, ":")
		each := django(t, "visits", host, port, "3")
		if got, want := run(t, each), fmt.Sprintf("%d %d %d", 3*i+1, 3*i+2, 3*i+3); got != want {
			t.Errorf("visits by way of %s: %s, want %s", n.Name(), got, want)
		}
	}
}

// Users of a Django application keep their sessions: cache and sessions find the store through
// Sentinel, write to the leader and read from replicas.
func TestDjangoCacheAndSessions(t *testing.T) {
	django(t)
	_, to := start(t)
	cmd := django(t, "cache", join(to.Sentinels), to.Master, to.Password, "django")
	if got := run(t, cmd); !strings.HasPrefix(got, "ok ") {
		t.Error(got)
	}
}
