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

	// run serves until its context ends, releases its resources and returns nil. Returning earlier
	// is a failure, even without an error.
	run func(ctx context.Context) error
}

// groupConfig configures how runGroup stops the components.
type groupConfig struct {
	// timeout bounds the complete graceful stop (default 30s). A small part of it is reserved for
	// each component, so that a component that hangs cannot use up the time of the components that
	// stop after it.
	timeout time.Duration

	// stopping, if set, is called once when the stop begins, before any component is
	// stopped.
	stopping func()

	log *slog.Logger // nil disables logging
}

// defaultStopTimeout is used if groupConfig.timeout is zero.
const defaultStopTimeout = 30 * time.Second

// stopReserve is the part of the timeout that is reserved for each component. It is reduced if the
// timeout is short.
const stopReserve = 2 * time.Second

// errStopTimeout is wrapped in the error of runGroup when components did not stop in time.
var errStopTimeout = errors.New("did not stop in time")

// runGroup starts the components in order and blocks until all have stopped. They are stopped one
// at a time, in reverse order, when ctx ends or a component fails. A failure is returned with the
// component's name.
//
// Components that are still running when the timeout expires are abandoned. They are named in an
// error that wraps errStopTimeout.
func runGroup(ctx context.Context, cfg groupConfig, all ...component) error {
	if cfg.timeout <= 0 {
		cfg.timeout = defaultStopTimeout
	}
	if cfg.log == nil {
		cfg.log = slog.New(slog.DiscardHandler)
	}
	g := &group{cfg: cfg, exited: make(chan *runningComponent, len(all))}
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
	case r := <-g.exited:
		cause = r.failure()
		cfg.log.Error("a component failed, stopping the others", "component", r.name, "err", cause)
	}
	if cfg.stopping != nil {
		cfg.stopping()
	}
	return g.stop(cause)
}

// group holds the components that runGroup has started, in start order.
type group struct {
	cfg    groupConfig
	all    []*runningComponent
	exited chan *runningComponent // buffered for all components, so sending never blocks
}

type runningComponent struct {
	name   string
	cancel context.CancelFunc
	done   chan struct{} // closed when run has returned
	err    error         // result of run; read it after done
}

// failure returns the error of a component that returned before it was stopped.
func (r *runningComponent) failure() error {
	if r.err == nil {
		return fmt.Errorf("%s: stopped unexpectedly", r.name)
	}
	return fmt.Errorf("%s: %w", r.name, r.err)
}

// start runs c with its own context. If all components shared ctx, they would stop at the same time
// instead of in order.
func (g *group) start(ctx context.Context, c component) {
	componentCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	r := &runningComponent{name: c.name, cancel: cancel, done: make(chan struct{})}
	g.all = append(g.all, r)
	go func() { // stop waits for r.done
		r.err = c.run(componentCtx)
		close(r.done)
		g.exited <- r
	}()
}

// stop stops the components in reverse order. cause is the failure that led here, if any.
func (g *group) stop(cause error) error {
	began := time.Now()
	errs := []error{cause}
	reserve := min(stopReserve, g.cfg.timeout/time.Duration(2*len(g.all)))
	for i := len(g.all) - 1; i >= 0; i-- {
		r := g.all[i]
		r.cancel()
		// Leave the reserve for each of the i components that stop after this one.
		left := g.cfg.timeout - time.Since(began) - reserve*time.Duration(i)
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

// wait reports whether the component returns within limit.
func (r *runningComponent) wait(limit time.Duration) bool {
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
