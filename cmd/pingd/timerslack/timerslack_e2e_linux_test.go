//go:build e2e

package timerslack

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"pingd/integration/testkit"
)

// asProgram makes the test binary act as a daemon and report on itself.
const asProgram = "TIMERSLACK_TEST_PROGRAM=1"

// With asProgram in the environment, TestMain runs no tests. It prints the timer slack of each of
// its threads in nanoseconds, then its PID, name and arguments, which must survive the package's
// re-execution of the program, and then the timer slack of a child process with and without
// WithDefault.
func TestMain(m *testing.M) {
	name, value, _ := strings.Cut(asProgram, "=")
	if os.Getenv(name) != value {
		os.Exit(m.Run())
	}
	threads, _ := os.ReadDir("/proc/self/task")
	for _, thread := range threads {
		slack, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns")
		fmt.Printf("thread %s %v\n", strings.TrimSpace(string(slack)), err)
	}
	name, _ = os.Readlink("/proc/self/exe")
	comm, _ := os.ReadFile("/proc/self/comm")
	fmt.Printf("pid %d, name kept %t, args %q\n", os.Getpid(), strings.HasPrefix(name[strings.LastIndex(name, "/")+1:], strings.TrimSpace(string(comm))), os.Args[1:])
	child := func() error {
		out, err := exec.Command("cat", "/proc/self/timerslack_ns").Output()
		fmt.Printf("child %s", out)
		return err
	}
	if err := WithDefault(child); err != nil {
		fmt.Println(err)
	}
	_ = child()
}

// All threads of the daemon have the larger timer slack, including Go's sysmon thread. A program
// started through WithDefault does not.
func TestDaemonTimerSlack(t *testing.T) {
	testkit.NeedRoot(t) // to read the timer slack of other threads
	// The program inherits the timer slack of this thread, which ends with the test.
	runtime.LockOSThread()
	if !setSlack(defaultSlack) {
		t.Fatal("could not set the timer slack")
	}
	cmd := exec.Command(os.Args[0], "--role=store", "", "a b")
	cmd.Env = append(os.Environ(), asProgram)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	text := string(out)
	threads := strings.Count(text, "thread ")
	if threads < 2 || threads != strings.Count(text, "thread 1000000 <nil>\n") {
		t.Errorf("not all threads have the timer slack:\n%s", text)
	}
	want := fmt.Sprintf("pid %d, name kept true, args %q\nchild 50000\nchild 1000000\n", cmd.Process.Pid, cmd.Args[1:])
	if !strings.HasSuffix(text, want) {
		t.Errorf("got\n%s\nwant at its end\n%s", text, want)
	}
}
