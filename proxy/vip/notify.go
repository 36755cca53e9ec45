package vip

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"pingd/kv/backoff"
)

// In a cloud, ARP cannot move an address. The machine that takes or releases it must tell the cloud,
// by running the command of --vip-notify (Config.Notify) with the state "held" or "released". This
// file makes those calls in the background and retries them, so that they never delay a renewal.

const (
	// The pause after a failed call of Notify starts at minNotifyPause and doubles up to
	// maxNotifyPause.
	minNotifyPause = 500 * time.Millisecond
	maxNotifyPause = 15 * time.Second
	// notifyTimeout bounds one call.
	notifyTimeout = time.Minute
	// notifyOverdue is the time after which a call that is still running is reported as a failure.
	notifyOverdue = 15 * time.Second
	// obsoleteGrace is how long a call may continue after the state that it reports has ended. A
	// late call for "held" would take the address away from the next holder.
	obsoleteGrace = time.Second
	// notifyGiveUpTime is how long the holder retries before it lets another machine try.
	notifyGiveUpTime = 30 * time.Second
	// lastNotifyTime is how long a stopping process waits for its last calls.
	lastNotifyTime = 5 * time.Second
)

var (
	errNotifyTimeout  = fmt.Errorf("it was killed after %.0f s", notifyTimeout.Seconds())
	errNotifyOverdue  = fmt.Errorf("it has been running for more than %.0f s", notifyOverdue.Seconds())
	errNotifyObsolete = errors.New("it was killed because the state has changed")
)

// notifier calls Config.Notify for one address until the latest state has been reported
// successfully. Calls never overlap. A state that ends before its call has begun is skipped.
type notifier struct {
	cfg     *Config
	address Address
	wake    chan struct{} // signals a change of current

	mu      sync.Mutex
	current *notification // nil before the first change
	// heldFailed is when a call for "held" last failed; zero if a later one succeeded.
	heldFailed time.Time
}

// notification is a state that has to be reported.
type notification struct {
	held     bool
	since    time.Time
	obsolete chan struct{} // closed when the next state begins

	// notifier.mu protects these fields.
	done bool
	err  error // of the latest call
}

// notifyState is the progress of the latest notification.
type notifyState struct {
	held  bool
	done  bool
	since time.Time
	err   error // why it is not done, or nil if it merely has not finished yet
}

// set begins a new state.
func (n *notifier) set(held bool) {
	n.mu.Lock()
	if n.current != nil {
		close(n.current.obsolete)
	}
	n.current = &notification{held: held, since: time.Now(), obsolete: make(chan struct{})}
	n.mu.Unlock()
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

func (n *notifier) state() notifyState {
	n.mu.Lock()
	defer n.mu.Unlock()
	c := n.current
	if c == nil {
		return notifyState{done: true}
	}
	state := notifyState{held: c.held, done: c.done, since: c.since, err: c.err}
	if !c.done && c.err == nil && time.Since(c.since) > notifyOverdue {
		state.err = errNotifyOverdue
	}
	return state
}

// failedWithin reports whether the latest call for "held" failed, at most d ago.
func (n *notifier) failedWithin(d time.Duration) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Since(n.heldFailed) < d
}

// run reports states until stopping is closed, and then makes one attempt for the last state.
// Cancelling ctx cancels a call in progress.
func (n *notifier) run(ctx context.Context, stopping <-chan struct{}) {
	var previous *notification
	for stopped := false; !stopped; {
		select {
		case <-n.wake:
		case <-stopping:
			stopped = true
		}
		n.mu.Lock()
		next := n.current
		n.mu.Unlock()
		if next != previous {
			previous = next
			n.deliver(ctx, next, stopping)
		}
	}
}

// deliver calls Notify until it succeeds, the state ends or the process stops.
func (n *notifier) deliver(ctx context.Context, note *notification, stopping <-chan struct{}) {
	wait := minNotifyPause
	for attempt := 1; ; attempt++ {
		err := n.call(ctx, note)
		n.mu.Lock()
		note.done, note.err = err == nil, err
		if note.held && err == nil {
			n.heldFailed = time.Time{}
		} else if note.held {
			n.heldFailed = time.Now()
		}
		n.mu.Unlock()
		log := n.cfg.Log.With("address", n.address, "state", StateName(note.held), "attempt", attempt)
		if err == nil {
			log.Info("the command of --vip-notify succeeded for a virtual address")
			return
		}
		log.Error("the command of --vip-notify failed for a virtual address", "err", err)
		select {
		case <-time.After(wait):
		case <-note.obsolete:
			return
		case <-stopping:
			return
		}
		wait = min(2*wait, maxNotifyPause)
	}
}

// call calls Notify once.
func (n *notifier) call(ctx context.Context, note *notification) error {
	ctx, cancelTimeout := context.WithTimeoutCause(ctx, notifyTimeout, errNotifyTimeout)
	defer cancelTimeout()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		select {
		case <-note.obsolete:
			backoff.Sleep(ctx, obsoleteGrace)
			cancel(errNotifyObsolete)
		case <-ctx.Done():
		}
	}()
	return n.cfg.Notify(ctx, n.address, note.held)
}

// StateName returns the value of $VIP_STATE.
func StateName(held bool) string {
	if held {
		return "held"
	}
	return "released"
}
