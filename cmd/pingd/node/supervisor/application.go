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

// Program is a command of which copies run.
type Program struct {
	Name   string
	Args   []string // $PORT and ${PORT} stand for the port of the copy
	Copies int
	Serves bool // answers requests on $PORT, and is registered
}

// Config of an Application.
type Config struct {
	Programs []Program
	Name     string // of this node; the names of copies begin with it
	Host     string // at which proxies reach the copies
	Port     int    // the first port to try
	Env      []string
	// Check is a path that answers with a status below 400 once a copy can serve; empty: it
	// can serve as soon as it answers anything.
	Check string
	// Register announces a copy as a server until ctx ends.
	Register func(ctx context.Context, name, addr string) error
	// StartTime is after how long a copy that does not answer is reported, and a replacement
	// given up. StopTime is after how long one that does not end is killed.
	StartTime, StopTime time.Duration
	// Notice is how long proxies may take to see a new server and to check it, or to see that one
	// has gone; 0: half a second.
	Notice time.Duration

	Stdout, Stderr io.Writer
	// Keep gets each line that a copy writes; nil: none is kept.
	Keep func(name, line string)
	Log  *slog.Logger
}

// Application runs copies of programs.
type Application struct {
	cfg     Config
	ports   ports
	keepers []*keeper
	// dial opens connections to copies, except for the requests of Config.Check. Tests replace it.
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// New checks the programs. Run starts them.
func New(cfg Config) (*Application, error) {
	cfg.Notice = cmp.Or(cfg.Notice, 500*time.Millisecond)
	a := &Application{cfg: cfg, ports: ports{first: cfg.Port}, dial: new(net.Dialer).DialContext}
	for _, p := range cfg.Programs {
		path, err := exec.LookPath(p.Args[0])
		if errors.Is(err, exec.ErrDot) {
			err = nil // it was named without ./, and runs as in a shell whose PATH has a dot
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

// Run starts all copies, and keeps them running until ctx ends. It returns when all have ended.
func (a *Application) Run(ctx context.Context) error {
	var all sync.WaitGroup
	for _, k := range a.keepers {
		all.Go(func() { k.run(ctx) })
	}
	all.Wait()
	return nil
}

// Close is for an application that was never run.
func (a *Application) Close() error { return nil }

// Reload replaces all copies, one after the other: each is stopped when its successor answers.
// It stops at the first one that does not, whose predecessor goes on.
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

// CopyStatus describes a copy.
type CopyStatus struct {
	Name     string    `json:"name"`
	Program  string    `json:"program"`
	State    string    `json:"state"` // starting, serving, running, stopping or ended
	PID      int       `json:"pid,omitempty"`
	Addr     string    `json:"addr,omitempty"`
	Since    time.Time `json:"since"`
	Restarts int       `json:"restarts"`
}

// Status returns the state of all copies.
func (a *Application) Status() any {
	list := []CopyStatus{}
	for _, k := range a.keepers {
		list = append(list, k.status())
	}
	return map[string]any{"copies": list}
}

// Addrs returns nothing: the copies have listeners of their own.
func (a *Application) Addrs() map[string]string { return nil }

// errNotServing is returned by Ready.
var errNotServing = errors.New("no copy of the program answers on its port")

// Ready reports whether a copy of the program answers.
func (a *Application) Ready() error {
	serves := false
	for _, k := range a.keepers {
		if !k.program.Serves {
			continue
		}
		if serves = true; k.status().State == serving {
			return nil
		}
	}
	if serves {
		return errNotServing
	}
	return nil
}

// environment returns that of a copy.
func (a *Application) environment(port int) []string {
	env := append(os.Environ(), a.cfg.Env...)
	if port > 0 {
		env = append(env, "PORT="+strconv.Itoa(port))
	}
	return env
}
