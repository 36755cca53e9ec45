package procs

import (
	"io"
	"os/exec"
	"strings"
	"syscall"

	"pingd/integration/testkit"
)

// AtEnd runs a shell script with arguments when the test ends, or when its process exits because of
// a panic, a timeout or kill -9. Use it to remove things that outlive a process, such as mounts and
// namespaces. Scripts run in the reverse order of the calls. If a script fails, the test fails.
func AtEnd(t testkit.TB, script string, args ...string) {
	t.Helper()
	// The shell blocks on a pipe that only this process can write to.
	guard := exec.Command("/bin/sh", append([]string{"-c", "read -r _\n" + script, "sh"}, args...)...)
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C does not reach it
	var out strings.Builder
	guard.Stdout, guard.Stderr = &out, &out
	var stdin io.Closer
	stdin, err := guard.StdinPipe()
	if err == nil {
		err = guard.Start()
	}
	if err != nil {
		t.Fatalf("start the clean-up script: %v", err)
	}
	t.Cleanup(func() {
		_ = stdin.Close()
		if err := guard.Wait(); err != nil {
			t.Errorf("clean up: %v\n%s", err, &out)
		}
	})
}
