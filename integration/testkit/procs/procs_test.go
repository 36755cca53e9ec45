//go:build e2e

package procs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"pingd/integration/testkit"
)

func TestMain(m *testing.M) {
	if os.Getenv("PROCS_TEST_CALLER") == "1" {
		runDoomedCaller()
		return
	}
	goleak.VerifyTestMain(m)
}

// shellSpec returns the Spec of a shell script.
func shellSpec(name, script string) Spec {
	return Spec{Name: name, Path: "/bin/sh", Args: []string{"-c", script}}
}

// processState returns the kernel's letter for the state of a process, such as T for stopped and Z
// for a zombie. It returns "" if the process does not exist.
func processState(pid int) string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return ""
	}
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	return fields[0]
}

// awaitState waits until a process has one of the states.
func awaitState(ctx context.Context, t *testing.T, pid int, states ...string) {
	t.Helper()
	err := testkit.Poll(ctx, func(context.Context) error {
		for _, s := range states {
			if processState(pid) == s {
				return nil
			}
		}
		return fmt.Errorf("process %d is %q, want one of %q", pid, processState(pid), states)
	})
	if err != nil {
		t.Error(err)
	}
}

// awaitOutput waits until the output of a process contains a text.
func awaitOutput(ctx context.Context, t *testing.T, p *Process, want string) {
	t.Helper()
	err := p.WaitReady(ctx, func(context.Context) error {
		if tail := p.Tail(5); !strings.Contains(tail, want) {
			return fmt.Errorf("output %q has no %q", tail, want)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// A process can be paused, resumed, terminated, restarted and killed, and reports each state.
func TestProcessLifecycle(t *testing.T) {
	lab, ctx := ForTest(t), testkit.Context(t)
	p, err := lab.Start(ctx, shellSpec("loop", "trap 'echo bye; exit 0' TERM; echo up; while :; do read -r _ </dev/null; done"))
	if err != nil {
		t.Fatal(err)
	}
	awaitOutput(ctx, t, p, "up")
	pid := p.PID()
	if err := p.Pause(); err != nil {
		t.Fatal(err)
	}
	awaitState(ctx, t, pid, "T")
	if !p.Running() {
		t.Error("a paused process is not running")
	}
	if err := p.Resume(); err != nil {
		t.Fatal(err)
	}
	awaitState(ctx, t, pid, "R", "S")
	if err := p.Terminate(ctx); err != nil {
		t.Fatal(err)
	}
	if tail := p.Tail(1); tail != "bye" {
		t.Errorf("last line %q, want bye", tail)
	}
	if p.Running() || p.ExitCode() != 0 {
		t.Errorf("after the exit: running %v, exit status %d", p.Running(), p.ExitCode())
	}
	if err := p.Pause(); !errors.Is(err, ErrNotRunning) {
		t.Errorf("pausing an exited process: %v, want ErrNotRunning", err)
	}
	if err := p.Restart(ctx); err != nil {
		t.Fatal(err)
	}
	if p.PID() == pid || !p.Running() {
		t.Error("Restart did not start a new process")
	}
	for range 2 {
		if err := p.Kill(); err != nil {
			t.Errorf("kill, and kill again: %v", err)
		}
	}
	if code := p.ExitCode(); code != -1 {
		t.Errorf("exit status of a killed process is %d, want -1", code)
	}
}

// Terminate reports a nonzero exit status together with the end of the output.
func TestTerminateReportsStatus(t *testing.T) {
	lab, ctx := ForTest(t), testkit.Context(t)
	p, err := lab.Start(ctx, shellSpec("failing", "trap 'echo no; exit 3' TERM; echo up; while :; do read -r _ </dev/null; done"))
	if err != nil {
		t.Fatal(err)
	}
	awaitOutput(ctx, t, p, "up")
	err = p.Terminate(ctx)
	if err == nil || !strings.Contains(err.Error(), "exit status 3\n") || !strings.Contains(err.Error(), "no") {
		t.Errorf("error %v, want the status and the tail", err)
	}
}

// Terminate returns when its context ends, and leaves a process that ignores SIGTERM running.
func TestTerminateIsBounded(t *testing.T) {
	lab, ctx := ForTest(t), testkit.Context(t)
	p, err := lab.Start(ctx, shellSpec("ignores-term", "trap '' TERM; echo up; while :; do read -r _ </dev/null; done"))
	if err != nil {
		t.Fatal(err)
	}
	awaitOutput(ctx, t, p, "up")
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	if err := p.Terminate(short); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error %v, want the deadline", err)
	}
	if !p.Running() {
		t.Error("a process that ignores SIGTERM has exited")
	}
}

// WaitReady returns as soon as the process exits, with everything that explains the failure.
func TestWaitReadyEndsWithTheProcess(t *testing.T) {
	lab, ctx := ForTest(t), testkit.Context(t)
	p, err := lab.Start(ctx, shellSpec("wrong", "echo unknown flag >&2; exit 2"))
	if err != nil {
		t.Fatal(err)
	}
	err = p.WaitReady(ctx, func(context.Context) error { return errors.New("connection refused") })
	for _, want := range []string{"process ended", "exit status 2", "connection refused", "unknown flag"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q in it", err, want)
		}
	}
	if ctx.Err() != nil {
		t.Error("waited for the deadline")
	}
}

// Close kills all processes and their children, and the lab then starts no more.
func TestLabClose(t *testing.T) {
	lab, err := NewLab(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer lab.Close()
	ctx := testkit.Context(t)
	var pids []int
	for i := range 3 {
		// Each process has a child, to check that the complete process group is killed. One process
		// is paused, to check that it is killed too.
		p, err := lab.Start(ctx, shellSpec("nest"+strconv.Itoa(i), "sleep 100 & echo $!; wait"))
		if err != nil {
			t.Fatal(err)
		}
		var child int
		waitErr := p.WaitReady(ctx, func(context.Context) (err error) {
			child, err = strconv.Atoi(p.Tail(1))
			return err
		})
		if waitErr != nil {
			t.Fatal(waitErr)
		}
		pids = append(pids, p.PID(), child)
		if i == 0 {
			if err := p.Pause(); err != nil {
				t.Fatal(err)
			}
		}
	}
	for range 2 {
		if err := lab.Close(); err != nil {
			t.Errorf("close, and close again: %v", err)
		}
	}
	for _, pid := range pids {
		awaitState(ctx, t, pid, "", "Z")
	}
	if _, err := lab.Start(ctx, shellSpec("late", "exit 0")); !errors.Is(err, ErrClosed) {
		t.Errorf("start after close: %v, want ErrClosed", err)
	}
}

// runDoomedCaller runs in a second process of this test binary: it starts processes, prints
// their IDs and waits to be killed.
func runDoomedCaller() {
	ctx := context.Background()
	lab, err := NewLab(os.Getenv("PROCS_TEST_DIR"), nil)
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, workers := range []bool{false, true} {
		spec := shellSpec(fmt.Sprint("workers-", workers), "exec sleep 100")
		if workers {
			spec = shellSpec(spec.Name, "sleep 100 & echo $!; wait")
		}
		spec.Workers = workers
		p, err := lab.Start(ctx, spec)
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(p.PID())
		if workers {
			for p.Tail(1) == "" {
				continue // until the shell has printed the ID of its worker
			}
			fmt.Println(p.Tail(1))
		}
	}
	fmt.Println("ready")
	select {}
}

// If a test is killed, its processes and their workers die too.
func TestNothingOutlivesAKilledCaller(t *testing.T) {
	ctx := testkit.Context(t)
	dir := t.TempDir()
	out := filepath.Join(dir, "out")
	f, err := os.Create(out)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	caller := exec.Command(os.Args[0])
	caller.Env = append(os.Environ(), "PROCS_TEST_CALLER=1", "PROCS_TEST_DIR="+dir)
	caller.Stdout, caller.Stderr = f, f
	if err := caller.Start(); err != nil {
		t.Fatal(err)
	}
	var lines []string
	err = testkit.Poll(ctx, func(context.Context) error {
		text, err := os.ReadFile(out)
		if err != nil {
			return err
		}
		lines = strings.Fields(string(text))
		if len(lines) == 0 || lines[len(lines)-1] != "ready" {
			return fmt.Errorf("the caller printed %q", text)
		}
		return nil
	})
	if killErr := caller.Process.Signal(syscall.SIGKILL); killErr != nil {
		t.Error(killErr)
	}
	_ = caller.Wait() // killed
	if err != nil {
		t.Fatal(err)
	}
	if len(lines) != 4 {
		t.Fatalf("the caller printed %q, want three process ids", lines)
	}
	for _, word := range lines[:3] {
		pid, err := strconv.Atoi(word)
		if err != nil {
			t.Fatal(err)
		}
		awaitState(ctx, t, pid, "", "Z")
	}
}

// A missing program, a Spec without a path and a missing directory are errors.
func TestStartErrors(t *testing.T) {
	lab, ctx := ForTest(t), testkit.Context(t)
	if _, err := lab.Start(ctx, Spec{Name: "nothing", Path: "/nonexistent/program"}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("error %v, want not exist", err)
	}
	if _, err := lab.Start(ctx, Spec{Name: "nameless"}); err == nil {
		t.Error("a Spec without a path started something")
	}
	if _, err := NewLab(filepath.Join(t.TempDir(), "absent"), nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("lab in an absent directory: %v, want not exist", err)
	}
}

// Usage and CPUTime agree for a running process, and both fail after it has exited.
func TestUsageOfBusyProcess(t *testing.T) {
	lab, ctx := ForTest(t), testkit.Context(t)
	p, err := lab.Start(ctx, shellSpec("busy", "while :; do :; done"))
	if err != nil {
		t.Fatal(err)
	}
	err = testkit.Poll(ctx, func(context.Context) error {
		u, err := p.Usage()
		if err != nil {
			return err
		}
		if u.CPU() == 0 || u.RSS == 0 {
			return fmt.Errorf("usage %+v", u)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	before, err := p.CPUTime()
	u, errUsage := p.Usage()
	after, errAfter := p.CPUTime()
	const step = 20 * time.Millisecond // Usage is rounded to 10 ms each for user and system time
	if err := errors.Join(err, errUsage, errAfter); err != nil || before <= 0 || u.CPU() < before-step || u.CPU() > after+step {
		t.Errorf("CPUTime was %v and then %v, but Usage in between was %v; error: %v", before, after, u.CPU(), err)
	}
	if err := p.Kill(); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Usage(); !errors.Is(err, ErrNotRunning) {
		t.Errorf("usage of a dead process: %v, want ErrNotRunning", err)
	}
	if _, err := p.CPUTime(); !errors.Is(err, ErrNotRunning) {
		t.Errorf("CPU time of a dead process: %v, want ErrNotRunning", err)
	}
}
