package node

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// serviceNotifier reports the state of the process to systemd, or to any other service
// manager that sets NOTIFY_SOCKET (see sd_notify(3)):
//
//	READY=1       once every role can serve, or after readyWait at the latest: the
//	              first of three stores is not ready until a second store runs
//	STATUS=...    a description, whenever it changes; "systemctl status" shows it
//	WATCHDOG=1    at half of WATCHDOG_USEC, as long as the status check succeeds
//	STOPPING=1    when the stop begins
//
// Without these variables it does nothing.
type serviceNotifier struct {
	// reasons returns why the process cannot serve, or nothing if it can.
	reasons func() []string
	// check asks every role for its status. It blocks as long as a role hangs, and returns an error
	// if a role needs a restart.
	check     func() error
	readyWait time.Duration // longest time before READY=1 (default 15s)
	log       *slog.Logger
	// send sends a message and reports whether there is a service manager (default sdNotify).
	send func(state string) (sent bool, err error)

	failed atomic.Bool // a message could not be sent; logged once
}

// How often readiness is checked, before and after READY=1.
const (
	readyPollFast = 50 * time.Millisecond
	readyPollSlow = 2 * time.Second
)

// run notifies the service manager until ctx ends. It returns nil.
func (s *serviceNotifier) run(ctx context.Context) error {
	if s.readyWait <= 0 {
		s.readyWait = 15 * time.Second
	}
	if s.send == nil {
		s.send = sdNotify
	}
	if !s.notify("STATUS=starting") {
		<-ctx.Done()
		return nil
	}
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		s.feedWatchdog(ctx)
	}()
	s.reportStatus(ctx)
	<-stopped
	return nil
}

// sdNotify sends a message to the socket that NOTIFY_SOCKET names.
func sdNotify(state string) (sent bool, err error) {
	return daemon.SdNotify(false /* unsetEnvironment */, state)
}

// notifyStopping reports that the stop has begun.
func notifyStopping() {
	_, _ = sdNotify(daemon.SdNotifyStopping + "\nSTATUS=stopping") // there may be no service manager
}

// notify sends a message and returns false if there is no service manager.
func (s *serviceNotifier) notify(state string) bool {
	sent, err := s.send(state)
	if err != nil && !s.failed.Swap(true) {
		s.log.Warn("could not notify the service manager", "err", err)
	}
	return sent || err != nil
}

// reportStatus sends READY=1 once, and STATUS= whenever it changes.
func (s *serviceNotifier) reportStatus(ctx context.Context) {
	began := time.Now()
	lastStatus, ready := "", false
	tick := time.NewTicker(readyPollFast)
	defer tick.Stop()
	for {
		status := "serving"
		reasons := s.reasons()
		if len(reasons) > 0 {
			status = "waiting: " + strings.Join(reasons, "; ")
		}
		state := ""
		if !ready && (len(reasons) == 0 || time.Since(began) >= s.readyWait) {
			ready = true
			state = daemon.SdNotifyReady + "\n"
			tick.Reset(readyPollSlow)
		}
		if status != lastStatus || state != "" {
			lastStatus = status
			s.notify(state + "STATUS=" + strings.ReplaceAll(status, "\n", " "))
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// feedWatchdog sends WATCHDOG=1, if a watchdog is set, as long as the status check succeeds
// in time.
func (s *serviceNotifier) feedWatchdog(ctx context.Context) {
	limit, err := daemon.SdWatchdogEnabled(false /* unsetEnvironment */)
	if err != nil {
		s.log.Warn("invalid watchdog variables of the service manager", "err", err)
	}
	if limit <= 0 {
		return
	}
	tick := time.NewTicker(limit / 2)
	defer tick.Stop()
	// If a role hangs, the check never returns. Its goroutine is abandoned, and the service manager
	// kills the process.
	results := make(chan error, 1)
	check := func() { results <- s.check() }
	go check()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		select {
		case err := <-results:
			if err == nil {
				s.notify(daemon.SdNotifyWatchdog)
			} else {
				s.log.Error("status check failed; skipping the systemd watchdog ping", "err", err)
			}
			go check()
		default:
			s.log.Error("status check timed out; skipping the systemd watchdog ping", "waited", limit/2)
		}
	}
}
