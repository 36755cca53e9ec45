package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"time"
)

// Program is a command to run in one or more instances.
type Program struct {
	Name   string
	Args   []string // $PORT and ${PORT} are replaced by the instance's port
	Copies int      // the number of instances
	Serves bool     // it serves requests on $PORT and is registered as a backend
}

// Config configures an Application.
type Config struct {
	Programs []Program
	Name     string // this node's name, which is the prefix of the instance names
	Host     string // the host at which proxies reach the instances
	Port     int    // the first port to try
	Env      []string
	// Check is a path that responds with a status below 400 once an instance can serve. If it is
	// empty, any response counts.
	Check string
	// Register registers an instance as a backend until ctx ends.
	Register func(ctx context.Context, name, addr string) error
	// StartTimeout is how long an instance may take to respond. After that an error is logged, and
	// a reload is abandoned.
	StartTimeout time.Duration
	// StopTimeout is how long an instance may take to exit before it is killed.
	StopTimeout time.Duration
	// PropagationDelay is how long proxies may take to notice and check a new backend, or to notice
	// that a backend is gone. The default is half a second.
	PropagationDelay time.Duration

	Stdout, Stderr io.Writer
	// RecordLine, if set, is called with each line that an instance writes.
	RecordLine func(name, line string)
	Log        *slog.Logger
}

// Application runs the instances of a set of programs.
type Application struct {
	cfg     Config
	ports   portAllocator
	keepers []*keeper
	// dial opens connections to instances, except for the requests to Config.Check. Tests replace
	// it.
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// New checks that the programs exist. Run starts them.
func New(cfg Config) (*Application, error) {
	cfg.PropagationDelay = cmp.Or(cfg.PropagationDelay, 500*time.Millisecond)
	a := &Application{cfg: cfg, ports: portAllocator{first: cfg.Port}, dial: new(net.Dialer).DialContext}
	for _, p := range cfg.Programs {
		path, err := exec.LookPath(p.Args[0])
		if errors.Is(err, exec.ErrDot) {
			err = nil // found through "." in PATH, which a shell would accept too
		}
		if err != nil {
			return nil, fmt.Errorf("start %s: %w\nhint: is its directory in PATH, and its virtual environment active? which %[1]s", p.Args[0], errors.Unwrap(err))
		}
		p.Args = slices.Clone(p.Args)
		p.Args[0] = path
		for i := range p.Copies {
			a.keepers = append(a.keepers, &keeper{app: a, program: &p, number: i + 1, replace: make(chan chan error)})
		}
	}
	return a, nil
}

// Run starts all instances and keeps them running until ctx ends. It returns when all have exited.
func (a *Application) Run(ctx context.Context) error {
	var all sync.WaitGroup
	for _, k := range a.keepers {
		all.Go(func() { k.run(ctx) })
	}
	all.Wait()
	return nil
}

// Close does nothing, because an application that was never run holds no resources.
func (a *Application) Close() error { return nil }

// Reload replaces the instances one at a time. Each is stopped once its successor responds. If a
// successor fails, Reload returns an error and the remaining old instances keep running.
func (a *Application) Reload(ctx context.Context) error {
	for _, k := range a.keepers {
		done := make(chan error, 1)
		select {
		case k.replace <- done:
		case <-ctx.Done():
			return ctx.Err()
		}
		select {
		case err := <-done:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// InstanceStatus describes an instance.
type InstanceStatus struct {
	Name     string    `json:"name"`
	Program  string    `json:"program"`
	State    string    `json:"state"` // starting, serving, running, stopping or ended
	PID      int       `json:"pid,omitempty"`
	Addr     string    `json:"addr,omitempty"`
	Since    time.Time `json:"since"`
	Restarts int       `json:"restarts"`
}

// Status returns the state of all instances.
func (a *Application) Status() any {
	list := []InstanceStatus{}
	for _, k := range a.keepers {
		list = append(list, k.status())
	}
	return map[string]any{"copies": list}
}

// Addrs returns nil, because the instances have their own listeners.
func (a *Application) Addrs() map[string]string { return nil }

// errNotServing is returned by Ready.
var errNotServing = errors.New("no instance of the program responds on its port")

// Ready returns nil if at least one instance is serving, or if no program serves requests.
func (a *Application) Ready() error {
	needsServing := false
	for _, k := range a.keepers {
		if !k.program.Serves {
			continue
		}
		needsServing = true
		if k.status().State == stateServing {
			return nil
		}
	}
	if needsServing {
		return errNotServing
	}
	return nil
}

// environment returns the environment for an instance on the given port.
func (a *Application) environment(port int) []string {
	env := append(os.Environ(), a.cfg.Env...)
	if port > 0 {
		env = append(env, "PORT="+strconv.Itoa(port))
	}
	return env
}
