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

// djangoCommand returns a command that runs the Django example. It fails the test if Django is not
// installed.
func djangoCommand(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	if out, err := exec.CommandContext(testkit.Context(t), DebianPython, "-c", "import django, django_redis").CombinedOutput(); err != nil {
		t.Fatalf("Django: install the Debian packages python3-django and python3-django-redis\n%s", out)
	}
	root, err := procs.ModuleRoot(testkit.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(root, "integration", "clients", "python", "djangoapp.py")
	return exec.CommandContext(testkit.Context(t), DebianPython, append([]string{"-B", script}, args...)...)
}

func mustRun(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd.Args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// A typical tutorial's Django application works with any node of the cluster, with no change except
// the address.
func TestDjangoViewOfATutorial(t *testing.T) {
	djangoCommand(t) // fail early if Django is missing
	for i, n := range startStores(t, 2, "" /* no password */).Stores {
		host, port, _ := strings.Cut(n.Redis, ":")
		// The script visits the view three times and prints the counts.
		cmd := djangoCommand(t, "visits", host, port, "3")
		if got, want := mustRun(t, cmd), fmt.Sprintf("%d %d %d", 3*i+1, 3*i+2, 3*i+3); got != want {
			t.Errorf("visits through %s: %s, want %s", n.Name(), got, want)
		}
	}
}

// Users of a Django application keep their sessions: cache and sessions find the store through
// Sentinel, write to the leader and read from replicas.
func TestDjangoCacheAndSessions(t *testing.T) {
	djangoCommand(t)
	_, target := startCluster(t)
	cmd := djangoCommand(t, "cache", join(target.Sentinels), target.Master, target.Password, "django")
	if got := mustRun(t, cmd); !strings.HasPrefix(got, "ok ") {
		t.Error(got)
	}
}
