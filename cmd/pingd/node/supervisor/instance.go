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

// The states of an instance, as reported in InstanceStatus.
const (
	stateStarting = "starting" // the process runs but has not responded yet
	stateServing  = "serving"  // it responds and is registered
	stateRunning  = "running"  // it runs and needs no port, like a worker
	stateStopping = "stopping" // it is being drained or has been sent SIGTERM
	stateEnded    = "ended"    // the process has exited
)

const (
	probeInterval   = 50 * time.Millisecond
	probeTimeout    = 2 * time.Second
	portSearchDelay = 2 * time.Second // after this, check whether a program ignores $PORT
)

// instance is one process of a program.
type instance struct {
	app            *Application
	program        *Program
	name           string
	started        time.Time
	cmd            *exec.Cmd
	exited         chan struct{} // closed when the process has exited
	ready          chan struct{} // closed on entering stateServing or stateRunning
	stdout, stderr *lineWriter

	mu         sync.Mutex
	state      string
	port       int   // 0 if the program serves no requests
	ownPort    bool  // the program chose the port itself
	err        error // the result of cmd.Wait
	unregister context.CancelFunc
	registered sync.WaitGroup
}

// start starts an instance of p.
func (a *Application) start(ctx context.Context, p *Program, number int) (*instance, error) {
	i := &instance{app: a, program: p, started: time.Now(), state: stateStarting, exited: make(chan struct{}), ready: make(chan struct{})}
	i.name = fmt.Sprintf("%s-%s-%d", a.cfg.Name, p.Name, number)
	if p.Serves {
		port, err := a.ports.take(ctx)
		if err != nil {
			return nil, err
		}
		i.port, i.name = port, a.cfg.Name+"-"+strconv.Itoa(port)
	}
	args := expandPort(p.Args, i.port, os.Getenv("PORT"))
	i.cmd = exec.Command(args[0], args[1:]...)
	i.cmd.Env = a.environment(i.port)
	i.cmd.SysProcAttr = processAttributes()
	i.stdout = &lineWriter{to: a.cfg.Stdout, prefix: i.name, record: a.cfg.RecordLine}
	i.stderr = &lineWriter{to: a.cfg.Stderr, prefix: i.name, record: a.cfg.RecordLine}
	i.cmd.Stdout, i.cmd.Stderr = i.stdout, i.stderr
	i.cmd.WaitDelay = time.Second // its children may keep the output pipes open
	started := make(chan error)
	go i.runProcess(started)
	if err := <-started; err != nil {
		a.ports.release(i.port)
		return nil, fmt.Errorf("start %s: %w", p.Name, err)
	}
	a.cfg.Log.Info("started a program", "copy", i.name, "pid", i.cmd.Process.Pid, "command", args[0])
	return i, nil
}

// runProcess starts the process, reports the result on started, and waits for the process to exit.
// It stays on one thread, because Linux sends the parent-death signal as soon as the thread that
// started a process exits.
func (i *instance) runProcess(started chan<- error) {
	lockThread()
	if err := timerslack.WithDefault(i.cmd.Start); err != nil {
		started <- err
		return
	}
	started <- nil
	err := i.cmd.Wait()
	i.stdout.flush()
	i.stderr.flush()
	i.mu.Lock()
	i.state, i.err = stateEnded, err
	i.mu.Unlock()
	close(i.exited)
}

// registerWhenReady waits until the instance responds, and then keeps it registered in the
// background.
func (i *instance) registerWhenReady(ctx context.Context) {
	if !i.program.Serves {
		i.setState(stateRunning)
		close(i.ready)
		return
	}
	if !i.awaitResponse(ctx) {
		return
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.state != stateStarting {
		return
	}
	i.state = stateServing
	close(i.ready)
	addr := net.JoinHostPort(i.app.cfg.Host, strconv.Itoa(i.port))
	i.app.cfg.Log.Info("a program is serving", "copy", i.name, "addr", addr, "after", time.Since(i.started).Round(time.Millisecond))
	// The registration outlives ctx, so that stop decides when it ends.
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

// awaitResponse probes the instance until it responds. It returns false if the process exits or ctx
// ends first.
func (i *instance) awaitResponse(ctx context.Context) bool {
	logged := false
	for {
		err := i.probe(ctx)
		if err == nil {
			return true
		}
		since := time.Since(i.started)
		if since > portSearchDelay {
			i.adoptActualPort()
		}
		overdue := since > i.app.cfg.StartTimeout
		if !logged && (overdue || (since > portSearchDelay && i.listensOnLoopbackOnly(err))) {
			logged = true
			i.app.cfg.Log.Error("a program does not respond", "copy", i.name, "after", since.Round(time.Second), "err", i.explainProbeError(err))
		}
		// Probe less often the longer the start takes, but at least once a second.
		t := time.NewTimer(min(probeInterval+since/20, time.Second))
		select {
		case <-ctx.Done():
		case <-i.exited:
		case <-t.C:
			continue
		}
		t.Stop()
		return false
	}
}

// probe returns nil if the instance responds at the address that the proxies will use.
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
	resp, err := probeTransport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusBadRequest {
		return fmt.Errorf("%s responds with %s", i.app.cfg.Check, resp.Status)
	}
	return nil
}

// errNoResponse is returned for a program that accepts connections but sends nothing.
var errNoResponse = errors.New("it accepts connections, but does not respond")

// ping sends "OPTIONS *", HTTP's no-op request (RFC 9110, section 9.3.7), and accepts any response.
// A successful connect is not enough, because servers such as gunicorn listen before they have
// loaded the application. After half of StartTimeout it is accepted anyway, for programs that never
// respond to this request.
func (i *instance) ping(ctx context.Context, addr string) error {
	conn, err := i.app.dial(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if time.Since(i.started) > i.app.cfg.StartTimeout/2 {
		return nil
	}
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	_, err = fmt.Fprintf(conn, "OPTIONS * HTTP/1.1\r\nHost: %s\r\nUser-Agent: pingd-check\r\nConnection: close\r\n\r\n", addr)
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errNoResponse
	}
	if errors.Is(err, io.EOF) {
		return nil // it read the request and closed; it may speak another protocol
	}
	return err
}

var probeTransport = &http.Transport{DisableKeepAlives: true, DisableCompression: true}

// adoptActualPort switches to the port that the program listens on, if that is not the port it was
// given. Many programs have a fixed port and ignore $PORT.
func (i *instance) adoptActualPort() {
	found := listeningPorts(i.cmd.Process.Pid)
	i.mu.Lock()
	defer i.mu.Unlock()
	if len(found) != 1 || found[0] == i.port || i.state != stateStarting {
		return
	}
	i.app.cfg.Log.Warn("a program listens on its own port instead of $PORT, so only one instance can run on this machine", "copy", i.name, "port", found[0])
	i.app.ports.release(i.port)
	i.port, i.ownPort = found[0], true
}

// explainProbeError returns the error of a probe with advice on how to fix it.
func (i *instance) explainProbeError(err error) string {
	if i.listensOnLoopbackOnly(err) {
		return "it listens on 127.0.0.1 only, and proxies reach it at " + i.app.cfg.Host + ": let it listen on 0.0.0.0:$PORT"
	}
	return err.Error() + "; it must listen on the port in the variable PORT, here " + strconv.Itoa(i.port)
}

// listensOnLoopbackOnly reports whether err, the result of a probe, means that the program refuses
// connections at the advertised host although it accepts them on loopback.
func (i *instance) listensOnLoopbackOnly(err error) bool {
	if ip := net.ParseIP(i.app.cfg.Host); (ip != nil && ip.IsLoopback()) || !errors.Is(err, syscall.ECONNREFUSED) {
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

func (i *instance) hasFixedPort() bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.ownPort
}

func (i *instance) setState(state string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.state != stateEnded {
		i.state = state
	}
}

func (i *instance) status() InstanceStatus {
	i.mu.Lock()
	defer i.mu.Unlock()
	s := InstanceStatus{Name: i.name, Program: i.program.Name, State: i.state, Since: i.started, PID: i.cmd.Process.Pid}
	if i.port > 0 {
		s.Addr = net.JoinHostPort(i.app.cfg.Host, strconv.Itoa(i.port))
	}
	return s
}

// exitReason waits for the process to exit and describes why it did.
func (i *instance) exitReason() string {
	<-i.exited
	i.mu.Lock()
	defer i.mu.Unlock()
	var exit *exec.ExitError
	switch {
	case i.err == nil || errors.Is(i.err, exec.ErrWaitDelay):
		return "exit status 0; it must stay in the foreground, such as without --daemon"
	case errors.As(i.err, &exit) && i.stderr.lastLine() != "":
		return i.err.Error() + ": " + i.stderr.lastLine()
	}
	return i.err.Error()
}

// stop stops the instance gracefully: it deregisters it, waits for its connections to close, and
// terminates the process.
func (i *instance) stop() {
	i.mu.Lock()
	previous := i.state
	if previous != stateEnded {
		i.state = stateStopping
	}
	i.mu.Unlock()
	if previous == stateServing {
		i.deregister()
		i.drain()
	}
	i.terminate()
}

// deregister ends the registration, if there is one.
func (i *instance) deregister() {
	i.mu.Lock()
	unregister := i.unregister
	i.mu.Unlock()
	if unregister != nil {
		unregister()
		i.registered.Wait()
	}
}

// drain waits until the proxies have had time to notice the deregistration and have closed their
// connections, but at most for half of StopTimeout.
func (i *instance) drain() {
	began := time.Now()
	for time.Since(began) < i.app.cfg.StopTimeout/2 {
		select {
		case <-i.exited:
			return
		case <-time.After(probeInterval):
		}
		n, known := countConnections(i.port)
		mayHaveClients := known && n > 0
		if !mayHaveClients && time.Since(began) > i.app.cfg.PropagationDelay {
			return
		}
	}
}

// terminate ends the process and all its descendants.
func (i *instance) terminate() {
	i.deregister()
	defer i.app.ports.release(i.port)
	pid := i.cmd.Process.Pid
	// Signal only the main process at first. A server stops its own workers when their requests are
	// done.
	_ = i.cmd.Process.Signal(syscall.SIGTERM)
	deadline := time.NewTimer(i.app.cfg.StopTimeout)
	defer deadline.Stop()
	select {
	case <-i.exited:
	case <-deadline.C:
		i.app.cfg.Log.Warn("a program did not exit after SIGTERM, killing it", "copy", i.name, "after", i.app.cfg.StopTimeout)
		_ = syscall.Kill(-pid, syscall.SIGKILL) // a negative PID addresses the process group
		<-i.exited
		return
	}
	terminateGroup(pid)
}

// terminateGroup ends the remaining processes of a process group, which could otherwise keep the
// port. It sends SIGTERM, and SIGKILL after two seconds.
func terminateGroup(group int) {
	signal := syscall.SIGTERM
	for began := time.Now(); time.Since(began) < 4*time.Second && syscall.Kill(-group, signal) == nil; {
		time.Sleep(probeInterval)
		// As PID 1 in a container, pingd inherits the orphans and must reap them.
		_, _ = syscall.Wait4(-group, nil, syscall.WNOHANG, nil)
		signal = 0 // only test whether the group still exists
		if time.Since(began) > 2*time.Second {
			signal = syscall.SIGKILL
		}
	}
}
