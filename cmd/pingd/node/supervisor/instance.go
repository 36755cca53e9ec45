package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"time"

	"pingd/cmd/pingd/timerslack"
	"pingd/kv/backoff"
)

// States of a copy.
const (
	starting = "starting"
	serving  = "serving" // it answers, and is registered
	running  = "running" // it gets no requests, like a worker
	stopping = "stopping"
	ended    = "ended"
)

const (
	probeInterval = 50 * time.Millisecond
	probeTimeout  = 2 * time.Second
	otherPort     = 2 * time.Second // then a program may use another port than it was given
)

// instance is one process of a program.
type instance struct {
	app     *Application
	program *Program
	name    string
	started time.Time
	cmd     *exec.Cmd
	ended   chan struct{} // closed when the process has ended
	serving chan struct{} // closed when it is in use
	out     [2]*lines

	mu         sync.Mutex
	state      string
	port       int  // 0: none
	own        bool // port is the program's own choice
	err        error
	unregister context.CancelFunc
	registered sync.WaitGroup
}

// start starts a process of p.
func (a *Application) start(ctx context.Context, p *Program, number int) (*instance, error) {
	i := &instance{app: a, program: p, started: time.Now(), state: starting, ended: make(chan struct{}), serving: make(chan struct{})}
	i.name = fmt.Sprintf("%s-%s-%d", a.cfg.Name, p.Name, number)
	if p.Serves {
		port, err := a.ports.take(ctx)
		if err != nil {
			return nil, err
		}
		i.port, i.name = port, a.cfg.Name+"-"+strconv.Itoa(port)
	}
	args := expand(p.Args, i.port, os.Getenv("PORT"))
	i.cmd = exec.Command(args[0], args[1:]...)
	i.cmd.Env = a.environment(i.port)
	i.cmd.SysProcAttr = processAttributes()
	i.out = [2]*lines{{to: a.cfg.Stdout, prefix: i.name, keep: a.cfg.Keep}, {to: a.cfg.Stderr, prefix: i.name, keep: a.cfg.Keep}}
	i.cmd.Stdout, i.cmd.Stderr = i.out[0], i.out[1]
	i.cmd.WaitDelay = time.Second // what it has started may keep its output open
	begun := make(chan error)
	go i.await(begun)
	if err := <-begun; err != nil {
		a.ports.release(i.port)
		return nil, fmt.Errorf("start %s: %w", p.Name, err)
	}
	a.cfg.Log.Info("started a program", "copy", i.name, "pid", i.cmd.Process.Pid, "command", args[0])
	return i, nil
}

// await starts the process and waits for its end, in one thread: the kernel ends the process
// with the thread that started it, so that none is left behind when pingd is killed.
func (i *instance) await(begun chan<- error) {
	lockThread()
	if err := timerslack.Usual(i.cmd.Start); err != nil {
		begun <- err
		return
	}
	begun <- nil
	err := i.cmd.Wait()
	i.out[0].flush()
	i.out[1].flush()
	i.mu.Lock()
	i.state, i.err = ended, err
	i.mu.Unlock()
	close(i.ended)
}

// serve waits until the copy answers, and registers it.
func (i *instance) serve(ctx context.Context) {
	if !i.program.Serves {
		i.set(running)
		close(i.serving)
		return
	}
	if !i.untilItAnswers(ctx) {
		return
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.state != starting {
		return
	}
	i.state = serving
	close(i.serving)
	addr := net.JoinHostPort(i.app.cfg.Host, strconv.Itoa(i.port))
	i.app.cfg.Log.Info("a program serves", "copy", i.name, "addr", addr, "after", time.Since(i.started).Round(time.Millisecond))
	ctx, i.unregister = context.WithCancel(context.WithoutCancel(ctx))
	i.registered.Go(func() {
		for ctx.Err() == nil {
			if err := i.app.cfg.Register(ctx, i.name, addr); err != nil && ctx.Err() == nil {
				i.app.cfg.Log.Warn("could not register a program with the proxies, retrying", "copy", i.name, "err", err)
				backoff.Sleep(ctx, time.Second)
			}
		}
	})
}

// untilItAnswers returns false if the process ends before, or is stopped.
func (i *instance) untilItAnswers(ctx context.Context) bool {
	told := false
	for {
		err := i.probe(ctx)
		if err == nil {
			return true
		}
		since := time.Since(i.started)
		if since > otherPort {
			i.lookForPort()
		}
		if !told && (since > i.app.cfg.StartTime || since > otherPort && i.onlyLocal(err)) {
			told = true
			i.app.cfg.Log.Error("a program does not answer", "copy", i.name, "after", since.Round(time.Second), "err", i.explain(err))
		}
		t := time.NewTimer(min(probeInterval+since/20, time.Second))
		select {
		case <-ctx.Done():
		case <-i.ended:
		case <-t.C:
			continue
		}
		t.Stop()
		return false
	}
}

// probe reports whether the copy answers at the address that proxies will use.
func (i *instance) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	i.mu.Lock()
	addr := net.JoinHostPort(i.app.cfg.Host, strconv.Itoa(i.port))
	i.mu.Unlock()
	if i.app.cfg.Check == "" {
		return i.ping(ctx, addr)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+i.app.cfg.Check, nil)
	if err != nil {
		return err
	}
	resp, err := probes.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("%s answers %s", i.app.cfg.Check, resp.Status)
	}
	return nil
}

// errSilent is returned for a program that accepts connections and does not answer.
var errSilent = errors.New("it accepts connections, but does not answer them")

// ping sends the request that HTTP has for this (RFC 9110 section 9.3.7), which no page gets. Any answer
// will do. A connection alone says little: servers such as gunicorn listen before they have loaded
// the application. What stays silent gets requests all the same after half of StartTime.
func (i *instance) ping(ctx context.Context, addr string) error {
	conn, err := i.app.dial(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if time.Since(i.started) > i.app.cfg.StartTime/2 {
		return nil
	}
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	_, err = fmt.Fprintf(conn, "OPTIONS * HTTP/1.1\r\nHost: %s\r\nUser-Agent: pingd-check\r\nConnection: close\r\n\r\n", addr)
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errSilent
	}
	if errors.Is(err, io.EOF) {
		return nil // it speaks another protocol, and reads what it gets
	}
	return err
}

var probes = &http.Transport{DisableKeepAlives: true, DisableCompression: true}

// lookForPort uses the port that the program listens on if that is not the one it was given:
// many have a port of their own and do not read $PORT.
func (i *instance) lookForPort() {
	found := listening(i.cmd.Process.Pid)
	i.mu.Lock()
	defer i.mu.Unlock()
	if len(found) != 1 || found[0] == i.port || i.state != starting {
		return
	}
	i.app.cfg.Log.Warn("a program listens on a port of its own, not on $PORT, so only one copy can run on this machine", "copy", i.name, "port", found[0])
	i.app.ports.release(i.port)
	i.port, i.own = found[0], true
}

// explain adds to the error of a probe what can be done.
func (i *instance) explain(err error) string {
	if i.onlyLocal(err) {
		return "it listens on 127.0.0.1 only, and proxies reach it at " + i.app.cfg.Host + ": let it listen on 0.0.0.0:$PORT"
	}
	return err.Error() + "; it must listen on the port in the variable PORT, here " + strconv.Itoa(i.port)
}

// onlyLocal reports whether the program refuses connections at its address, which ended a probe with
// err, and accepts them on the loopback address.
func (i *instance) onlyLocal(err error) bool {
	if ip := net.ParseIP(i.app.cfg.Host); ip != nil && ip.IsLoopback() || !errors.Is(err, syscall.ECONNREFUSED) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := i.app.dial(ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(i.port)))
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

func (i *instance) fixedPort() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.own
}

func (i *instance) set(state string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.state != ended {
		i.state = state
	}
}

func (i *instance) status() CopyStatus {
	i.mu.Lock()
	defer i.mu.Unlock()
	s := CopyStatus{Name: i.name, Program: i.program.Name, State: i.state, Since: i.started, PID: i.cmd.Process.Pid}
	if i.port > 0 {
		s.Addr = net.JoinHostPort(i.app.cfg.Host, strconv.Itoa(i.port))
	}
	return s
}

// result describes how the process ended.
func (i *instance) result() string {
	<-i.ended
	i.mu.Lock()
	defer i.mu.Unlock()
	var exit *exec.ExitError
	switch {
	case i.err == nil || errors.Is(i.err, exec.ErrWaitDelay):
		return "exit status 0; it must stay in the foreground, such as without --daemon"
	case errors.As(i.err, &exit) && i.out[1].last() != "":
		return i.err.Error() + ": " + i.out[1].last()
	}
	return i.err.Error()
}

// stop ends the registration, waits for the connections to end, and then ends the process.
func (i *instance) stop() {
	i.mu.Lock()
	was := i.state
	if was != ended {
		i.state = stopping
	}
	i.mu.Unlock()
	if was == serving {
		i.withdraw()
		i.drain()
	}
	i.end()
}

// withdraw ends the registration.
func (i *instance) withdraw() {
	i.mu.Lock()
	unregister := i.unregister
	i.mu.Unlock()
	if unregister != nil {
		unregister()
		i.registered.Wait()
	}
}

// drain waits until no connections of proxies are left, for half of StopTime at most.
func (i *instance) drain() {
	began := time.Now()
	for time.Since(began) < i.app.cfg.StopTime/2 {
		select {
		case <-i.ended:
			return
		case <-time.After(probeInterval):
		}
		if n, known := connections(i.port); (n == 0 || !known) && time.Since(began) > i.app.cfg.Notice {
			return
		}
	}
}

// end ends the process and all that it has started.
func (i *instance) end() {
	i.withdraw()
	defer i.app.ports.release(i.port)
	pid := i.cmd.Process.Pid
	// The process first: servers end their workers themselves, when their requests are done.
	_ = i.cmd.Process.Signal(syscall.SIGTERM)
	deadline := time.NewTimer(i.app.cfg.StopTime)
	defer deadline.Stop()
	select {
	case <-i.ended:
	case <-deadline.C:
		i.app.cfg.Log.Warn("a program did not end after SIGTERM, killing it", "copy", i.name, "after", i.app.cfg.StopTime)
		_ = syscall.Kill(-pid, syscall.SIGKILL)
		<-i.ended
		return
	}
	endRest(pid)
}

// endRest ends what is left of a process group: it would keep the port.
func endRest(group int) {
	signal := syscall.SIGTERM
	for began := time.Now(); time.Since(began) < 4*time.Second && syscall.Kill(-group, signal) == nil; {
		time.Sleep(probeInterval)
		// In a container pingd may be the parent of all that have lost theirs.
		_, _ = syscall.Wait4(-group, nil, syscall.WNOHANG, nil)
		if signal = 0; time.Since(began) > 2*time.Second {
			signal = syscall.SIGKILL
		}
	}
}
