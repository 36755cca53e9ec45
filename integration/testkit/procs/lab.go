package procs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"

	"pingd/integration/testkit"
)

// ErrClosed is returned by the methods of a Lab after Close.
var ErrClosed = errors.New("lab is closed")

// Lab owns processes, their directory and their ports. It is safe for concurrent use.
type Lab struct {
	dir    string
	log    *slog.Logger
	ports  testkit.PortSet
	starts chan func()   // run by the launcher, one at a time (see runLauncher)
	stop   chan struct{} // closed by Close to end the launcher
	done   chan struct{} // closed when the launcher has ended

	mu     sync.Mutex
	procs  []*Process
	closed bool
}

// NewLab returns a Lab whose processes keep their files below dir. The directory must exist, and
// Close does not remove it. log may be nil.
func NewLab(dir string, log *slog.Logger) (*Lab, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("resolve lab directory: %w", err)
	}
	if _, err := os.Stat(dir); err != nil {
		return nil, fmt.Errorf("open lab directory: %w", err)
	}
	l := &Lab{
		dir: dir, log: log.With("component", "lab"),
		starts: make(chan func()), stop: make(chan struct{}), done: make(chan struct{}),
	}
	go l.runLauncher()
	return l, nil
}

// runLauncher starts every process from one thread, which lives until the Lab is closed or the
// caller dies. This is necessary because the kernel sends a child its parent-death signal when the
// thread that created it exits, and the Go runtime may end other threads at any time.
func (l *Lab) runLauncher() {
	runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
	defer close(l.done)
	for {
		select {
		case f := <-l.starts:
			f()
		case <-l.stop:
			return
		}
	}
}

// onLauncher runs f on the launcher's thread and waits for it.
func (l *Lab) onLauncher(f func() error) error {
	result := make(chan error, 1)
	select {
	case l.starts <- func() { result <- f() }:
		return <-result
	case <-l.stop:
		return ErrClosed
	}
}

// Dir returns the Lab's directory for name, and creates it if it is missing.
func (l *Lab) Dir(name string) (string, error) {
	dir := filepath.Join(l.dir, name)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return "", fmt.Errorf("make directory: %w", err)
	}
	return dir, nil
}

// Port returns a free port of 127.0.0.1, which no one else gets until Close.
func (l *Lab) Port() (int, error) { return l.ports.Reserve(1) }

// Addr returns 127.0.0.1 with a port from Port.
func (l *Lab) Addr() (string, error) {
	port, err := l.Port()
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("127.0.0.1:%d", port), nil
}

// Start starts a process and returns as soon as it exists; wait for its readiness with
// Process.WaitReady. Close ends it.
func (l *Lab) Start(ctx context.Context, spec Spec) (*Process, error) {
	p, err := newProcess(l, spec)
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("start %s: %w", spec.Name, err)
	}
	l.mu.Lock()
	closed := l.closed
	if !closed {
		l.procs = append(l.procs, p)
	}
	l.mu.Unlock()
	if closed {
		return nil, ErrClosed
	}
	if err := p.start(); err != nil {
		return nil, err
	}
	return p, nil
}

// WriteTails writes the last lines of every process's output to w.
func (l *Lab) WriteTails(w io.Writer, lines int) {
	l.mu.Lock()
	procs := slices.Clone(l.procs)
	l.mu.Unlock()
	for _, p := range procs {
		fmt.Fprintf(w, "--- %s (%s)\n%s\n", p.Name(), p.state(), p.Tail(lines))
	}
}

// Close kills every running process, waits for them, and frees the ports. It may be called
// more than once.
func (l *Lab) Close() error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		<-l.done
		return nil
	}
	l.closed = true
	procs := slices.Clone(l.procs)
	l.mu.Unlock()

	// Stop the launcher first, so that no process can start after the others have been killed.
	close(l.stop)
	<-l.done
	var errs []error
	for _, p := range slices.Backward(procs) {
		errs = append(errs, p.Kill())
	}
	errs = append(errs, l.ports.Release())
	return errors.Join(errs...)
}
