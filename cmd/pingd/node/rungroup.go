package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"
)

// component is one part of the process that runs and stops with the others.
type component struct {
	name string

	// run serves until its context ends, releases its resources and returns nil.
	// Returning earlier is a failure, with or without an error.
	run func(ctx context.Context) error
}

// groupConfig says how runGroup stops.
type groupConfig struct {
	// timeout bounds the whole graceful stop (default 30s). A small part of it is
	// reserved for each component, so that one that hangs does not take the time of
	// those that stop after it.
	timeout time.Duration

	// stopping, if set, is called once when the stop begins, before any component is
	// stopped.
	stopping func()

	log *slog.Logger // nil: silent
}

// defaultStopTimeout is the value of a zero groupConfig.timeout.
const defaultStopTimeout = 30 * time.Second

// stopReserve is the least part of the timeout that remains for each component,
// however long those stopped before it take.
const stopReserve = 2 * time.Second

// errStopTimeout is wrapped in the error of runGroup when components did not stop in time.
var errStopTimeout = errors.New("did not stop in time")

// runGroup starts the components in order and blocks until all have stopped. They stop in
// reverse order, one after the other, when ctx ends (runGroup returns nil then) or when
// one of them fails (runGroup returns its error with its name).
//
// Components that still run when the time is up are left behind and named in the error,
// which wraps errStopTimeout.
func runGroup(ctx context.Context, cfg groupConfig, all ...component) error {
	if cfg.timeout <= 0 {
		cfg.timeout = defaultStopTimeout
	}
	if cfg.log == nil {
		cfg.log = slog.New(slog.DiscardHandler)
	}
	g := &group{cfg: cfg, ended: make(chan *running, len(all))}
	for _, c := range all {
		g.start(ctx, c)
	}
	var cause error
	if len(all) == 0 {
		<-ctx.Done()
		return nil
	}
	select {
	case <-ctx.Done():
	case r := <-g.ended:
		cause = r.failure()
		cfg.log.Error("a component failed, stopping the others", "component", r.name, "err", cause)
	}
	if cfg.stopping != nil {
		cfg.stopping()
	}
	return g.stop(cause)
}

type group struct {
	cfg   groupConfig
	all   []*running
	ended chan *running // has room for all: sending never blocks
}

type running struct {
	name   string
	cancel context.CancelFunc
	done   chan struct{} // closed when run has returned
	err    error         // result of run; read it after done
}

// failure returns the error of a component that returned before it was stopped.
func (r *running) failure() error {
	if r.err == nil {
		return fmt.Errorf("%s: ended by itself", r.name)
	}
	return fmt.Errorf("%s: %w", r.name, r.err)
}

// start runs c with a context of its own: if all shared ctx, they would stop at the same
// time and not in order.
func (g *group) start(ctx context.Context, c component) {
	own, cancel := context.WithCancel(context.WithoutCancel(ctx))
	r := &running{name: c.name, cancel: cancel, done: make(chan struct{})}
	g.all = append(g.all, r)
	go func() { // ends with run; stop waits for done
		r.err = c.run(own)
		close(r.done)
		g.ended <- r
	}()
}

// stop stops the components in reverse order. cause is the failure that led here, if any.
func (g *group) stop(cause error) error {
	began := time.Now()
	errs := []error{cause}
	share := min(stopReserve, g.cfg.timeout/time.Duration(2*len(g.all)))
	for i := len(g.all) - 1; i >= 0; i-- {
		r := g.all[i]
		r.cancel()
		left := g.cfg.timeout - time.Since(began) - share*time.Duration(i)
		if !r.wait(left) {
			g.cfg.log.Warn("a component is slow to stop, stopping the next one", "component", r.name, "took", time.Since(began))
			continue
		}
		g.cfg.log.Debug("stopped", "component", r.name, "took", time.Since(began))
	}
	var late []string
	for _, r := range g.all {
		switch {
		case !r.wait(g.cfg.timeout - time.Since(began)):
			late = append(late, r.name)
		case r.err != nil && !errors.Is(cause, r.err):
			errs = append(errs, fmt.Errorf("stop %s: %w", r.name, r.err))
		}
	}
	if late != nil {
		errs = append(errs, fmt.Errorf("%s: %w (%s)", strings.Join(late, ", "), errStopTimeout, g.cfg.timeout))
	}
	return errors.Join(errs...)
}

// wait reports whether the component ends within limit.
func (r *running) wait(limit time.Duration) bool {
	select {
	case <-r.done:
		return true
	default:
	}
	if limit <= 0 {
		return false
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-r.done:
		return true
	case <-timer.C:
		return false
	}
}
