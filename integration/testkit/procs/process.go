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
	"sync"
	"syscall"
)

// Errors about the state of a process: it is already running when it should be started, or it is
// not running when it should be signalled or measured.
var (
	ErrRunning    = errors.New("already running")
	ErrNotRunning = errors.New("not running")
)

// Spec says how to start a process. Name and Path are required.
type Spec struct {
	Name string   // unique in the Lab; names the log file <name>.log
	Path string   // the program
	Args []string // without the program's own name
	Env  []string // added to a small environment: HOME, PATH, TMPDIR, LANG=C
	Dir  string   // working directory (default: the Lab's directory for Name)
	// Workers says that the program starts further processes. A guard process then kills
	// them if the caller dies, because the kernel's parent-death signal reaches only the
	// first process.
	Workers bool
}

// Process is a program that can be started and stopped repeatedly. It is safe for concurrent
// use.
type Process struct {
	lab     *Lab
	spec    Spec
	logPath string

	mu    sync.Mutex
	cmd   *exec.Cmd     // the current or the last run
	guard *exec.Cmd     // nil unless Spec.Workers
	done  chan struct{} // closed when the current run has exited
}

func newProcess(l *Lab, spec Spec) (*Process, error) {
	if spec.Name == "" || spec.Path == "" {
		return nil, fmt.Errorf("start %q: a name and a path are required", spec.Name)
	}
	if spec.Dir == "" {
		dir, err := l.Dir(spec.Name)
		if err != nil {
			return nil, err
		}
		spec.Dir = dir
	}
	return &Process{lab: l, spec: spec, logPath: filepath.Join(l.dir, spec.Name+".log")}, nil
}

// Name returns the name from the Spec.
func (p *Process) Name() string { return p.spec.Name }

// start starts the process. It returns ErrRunning if it is running.
func (p *Process) start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running() {
		return fmt.Errorf("start %s: %w", p.spec.Name, ErrRunning)
	}
	out, err := os.OpenFile(p.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return fmt.Errorf("open log of %s: %w", p.spec.Name, err)
	}
	defer out.Close() // the child has its own descriptor

	cmd := exec.Command(p.spec.Path, p.spec.Args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = p.spec.Dir, out, out
	cmd.Env = append(baseEnv(), p.spec.Env...)
	// With its own process group, the child does not get a Ctrl-C, so the caller can stop the
	// processes in order. Its workers can also be killed together with it.
	cmd.SysProcAttr = childProcessAttr()
	if err := p.lab.onLauncher(cmd.Start); err != nil {
		return fmt.Errorf("start %s: %w", p.spec.Name, err)
	}
	done := make(chan struct{})
	p.cmd, p.done = cmd, done
	go func() {
		_ = cmd.Wait() // the state is read from cmd.ProcessState
		// Kills workers that outlive their master. The kernel does not reuse the ID of a
		// group that still has members.
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		close(done)
	}()
	p.lab.log.Debug("process started", "name", p.spec.Name, "pid", cmd.Process.Pid)
	if !p.spec.Workers {
		return nil
	}
	return p.startGuard(cmd.Process.Pid)
}

// startGuard starts a shell that waits until its pipe from the caller closes, and then kills the
// process group, including the workers.
func (p *Process) startGuard(group int) error {
	guard := exec.Command("/bin/sh", "-c", `read -r _; kill -9 "-$0"`, strconv.Itoa(group))
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if _, err := guard.StdinPipe(); err != nil {
		return fmt.Errorf("open guard of %s: %w", p.spec.Name, err)
	}
	if err := guard.Start(); err != nil {
		return fmt.Errorf("start guard of %s: %w", p.spec.Name, err)
	}
	p.guard = guard
	return nil
}

// baseEnv returns the variables that every process needs. The caller's PINGD_* variables
// must not configure the processes under test.
func baseEnv() []string {
	env := []string{"LANG=C"}
	for _, name := range []string{"HOME", "PATH", "TMPDIR"} {
		if v, ok := os.LookupEnv(name); ok {
			env = append(env, name+"="+v)
		}
	}
	return env
}

// running is Running with p.mu held.
func (p *Process) running() bool {
	if p.cmd == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Running reports whether the process exists. A paused process counts as running.
func (p *Process) Running() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.running()
}

// PID returns the ID of the running process, or of the last one.
func (p *Process) PID() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// Done returns a channel that is closed when the current run exits.
func (p *Process) Done() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.done
}

// Signal sends sig to the process, but not to its workers. It returns ErrNotRunning if the process
// has exited.
func (p *Process) Signal(sig syscall.Signal) error {
	return p.signal(sig, false)
}

func (p *Process) signal(sig syscall.Signal, group bool) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.running() {
		return fmt.Errorf("signal %s: %w", p.spec.Name, ErrNotRunning)
	}
	pid := p.cmd.Process.Pid
	if group {
		pid = -pid
	}
	err := syscall.Kill(pid, sig)
	if errors.Is(err, syscall.ESRCH) { // it has just ended; done is closed in a moment
		return fmt.Errorf("signal %s: %w", p.spec.Name, ErrNotRunning)
	}
	if err != nil {
		return fmt.Errorf("signal %s: %w", p.spec.Name, err)
	}
	return nil
}

// Pause stops the process and its workers with SIGSTOP. Their connections stay open, but get no
// replies.
func (p *Process) Pause() error { return p.signal(syscall.SIGSTOP, true) }

// Resume continues a paused process.
func (p *Process) Resume() error { return p.signal(syscall.SIGCONT, true) }

// Kill sends SIGKILL to the process and its workers, and waits for the process to exit. It returns
// nil if the process has already exited.
func (p *Process) Kill() error {
	err := p.signal(syscall.SIGKILL, true)
	if err != nil && !errors.Is(err, ErrNotRunning) {
		return err
	}
	if done := p.Done(); done != nil { // nil if it never started
		<-done
	}
	p.endGuard()
	return nil
}

// Terminate sends SIGTERM and waits for the process to exit. It returns an error if the exit status
// is not 0, or if ctx is done first, in which case the process keeps running.
func (p *Process) Terminate(ctx context.Context) error {
	if err := p.BeginTerminate(); err != nil {
		return err
	}
	return p.Terminated(ctx)
}

// BeginTerminate sends SIGTERM and returns at once.
func (p *Process) BeginTerminate() error { return p.Signal(syscall.SIGTERM) }

// Terminated waits for the process to exit after BeginTerminate.
func (p *Process) Terminated(ctx context.Context) error {
	select {
	case <-p.Done():
	case <-ctx.Done():
		return fmt.Errorf("terminate %s: %w\n%s", p.spec.Name, ctx.Err(), p.Tail(10))
	}
	p.endGuard()
	if code := p.ExitCode(); code != 0 {
		return fmt.Errorf("terminate %s: exit status %d\n%s", p.spec.Name, code, p.Tail(10))
	}
	return nil
}

// Use sets the program for the next start, as in an upgrade, and adds arguments for it.
func (p *Process) Use(path string, moreArgs ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spec.Path = path
	p.spec.Args = append(p.spec.Args, moreArgs...)
}

// Restart starts the process again with the same Spec. It kills it first if it is running.
func (p *Process) Restart(ctx context.Context) error {
	if err := p.Kill(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("restart %s: %w", p.spec.Name, err)
	}
	return p.start()
}

// endGuard ends the guard of a process that has ended.
func (p *Process) endGuard() {
	p.mu.Lock()
	guard := p.guard
	p.guard = nil
	p.mu.Unlock()
	if guard != nil {
		_ = guard.Process.Kill()
		_ = guard.Wait() // it was killed, so its status means nothing
	}
}

// ExitCode returns the exit status of the last run, or -1 if the process is running or a
// signal ended it.
func (p *Process) ExitCode() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil || p.running() {
		return -1
	}
	return p.cmd.ProcessState.ExitCode()
}

func (p *Process) state() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.cmd == nil:
		return "not started"
	case p.running():
		return "running, pid " + strconv.Itoa(p.cmd.Process.Pid)
	default:
		return p.cmd.ProcessState.String()
	}
}

// LogPath returns the file that holds the output of all runs.
func (p *Process) LogPath() string { return p.logPath }

// Tail returns the last lines of the output.
func (p *Process) Tail(lines int) string {
	text, err := os.ReadFile(p.logPath)
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
