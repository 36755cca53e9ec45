//go:build e2e

package procs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"pingd/integration/testkit"
)

func TestAtEndRunsWhenTheTestEnds(t *testing.T) {
	out := filepath.Join(t.TempDir(), "out")
	t.Run("", func(t *testing.T) {
		AtEnd(t, `echo "$2" >>"$1"`, out, "first of two")
		AtEnd(t, `echo "$2" >>"$1"`, out, "second")
		if _, err := os.Stat(out); err == nil {
			t.Error("it ran too early")
		}
	})
	if got, err := os.ReadFile(out); string(got) != "second\nfirst of two\n" {
		t.Errorf("ran %q, %v", got, err)
	}
}

// A killed test must not leave mounts or namespaces behind. A second process plays the
// killed one.
func TestAtEndRunsWhenTheProcessIsKilled(t *testing.T) {
	if out := os.Getenv("PROCS_TEST_AT_END"); out != "" {
		AtEnd(t, `echo done >"$1"`, out)
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	}
	out := filepath.Join(t.TempDir(), "out")
	other := exec.Command(os.Args[0], "-test.run=^TestAtEndRunsWhenTheProcessIsKilled$")
	other.Env = append(os.Environ(), "PROCS_TEST_AT_END="+out)
	if text, err := other.CombinedOutput(); err == nil || other.ProcessState.ExitCode() != -1 {
		t.Fatalf("it was not killed: %v\n%s", err, text)
	}
	err := testkit.Poll(testkit.Context(t), func(context.Context) error {
		_, err := os.ReadFile(out)
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
