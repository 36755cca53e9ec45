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

// The scripts of AtEnd run only when their test has ended, in reverse order.
func TestAtEndRunsWhenTheTestEnds(t *testing.T) {
	out := filepath.Join(t.TempDir(), "out")
	t.Run("", func(t *testing.T) {
		AtEnd(t, `echo "$2" >>"$1"`, out, "first of two")
		AtEnd(t, `echo "$2" >>"$1"`, out, "second")
		if _, err := os.Stat(out); err == nil {
			t.Error("the script ran before the test ended")
		}
	})
	if got, err := os.ReadFile(out); string(got) != "second\nfirst of two\n" {
		t.Errorf("ran %q, %v", got, err)
	}
}

// A killed test must not leave mounts or namespaces behind. The test runs itself in a child
// process, which is killed.
func TestAtEndRunsWhenTheProcessIsKilled(t *testing.T) {
	if out := os.Getenv("PROCS_TEST_AT_END"); out != "" {
		AtEnd(t, `echo done >"$1"`, out)
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	}
	out := filepath.Join(t.TempDir(), "out")
	child := exec.Command(os.Args[0], "-test.run=^TestAtEndRunsWhenTheProcessIsKilled$")
	child.Env = append(os.Environ(), "PROCS_TEST_AT_END="+out)
	if text, err := child.CombinedOutput(); err == nil || child.ProcessState.ExitCode() != -1 {
		t.Fatalf("the child was not killed: %v\n%s", err, text)
	}
	err := testkit.Poll(testkit.Context(t), func(context.Context) error {
		_, err := os.ReadFile(out)
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
