//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit"
	"pingd/integration/testkit/procs"
)

// The load and timing of the faults.
const (
	faultClients         = 20
	faultPause           = 10 * time.Millisecond  // of each client after a response
	masterPause          = 4 * time.Second        // how long pause-master lasts
	masterRestart        = 500 * time.Millisecond // how long the leader is down in restart-master
	appRestart           = 2 * time.Second        // how long the application is down in kill-app
	resumeTimeout        = 90 * time.Second       // well above Sentinel's down-after of 30 s
	stackBeforeFault     = 500 * time.Millisecond // so that visits are in flight when the fault strikes
	stackAfterFault      = 500 * time.Millisecond // so that a late loss is detected
	stackRecoveryTimeout = 2 * time.Minute        // Sentinel is slow to demote an old master
)

// MeasureFault injects one fault under load, waits until the stack has recovered, and accounts for
// every visit. A stack is a proxy, applications and a replicated store that together count visits.
// s.exactURL responds with the number of the visit, so lost and repeated numbers can be detected.
func (s *stack) MeasureFault(ctx context.Context, fault string) (result stackFault, err error) {
	if err := withTimeout(ctx, resumeTimeout, s.waitHealthy); err != nil {
		return result, err
	}
	base, _, err := loadgen.VisitOnce(ctx, s.exactURL, visitTimeout)
	if err != nil {
		return result, err
	}
	rec := loadgen.NewRecorder(base)
	visiting, stop := context.WithCancel(ctx)
	defer stop()
	loadDone := make(chan error, 1)
	go func() {
		_, err := loadgen.Visits{URLs: []string{s.exactURL}, Clients: faultClients, Pause: faultPause, For: time.Hour, Timeout: visitTimeout}.Run(visiting, rec)
		loadDone <- err
	}()
	result = stackFault{Fault: fault, Stack: s.Name}
	at, err := s.InjectAndRecover(ctx, fault, rec, &result)
	stop()
	if err := errors.Join(err, <-loadDone); err != nil {
		return result, err
	}
	var final int64
	err = withTimeout(ctx, resumeTimeout, func(ctx context.Context) (err error) {
		final, _, err = loadgen.VisitOnce(ctx, s.exactURL, visitTimeout)
		return err
	})
	if err != nil {
		return result, err
	}
	a := rec.Account(final - 1) // without the visit that read the value
	result.Acked, result.Lost, result.Duplicates = a.Acked, a.Lost, a.Duplicates
	result.Errors, _ = rec.Errors()
	result.Gap = rec.LongestWithin(at, rec.Since()).Length.Seconds()
	return result, nil
}

// InjectAndRecover injects one fault while rec records the load, and waits until the stack has
// recovered. It returns the time of the fault. For add-app it sets f.Joined.
func (s *stack) InjectAndRecover(ctx context.Context, fault string, rec *loadgen.Recorder, f *stackFault) (at time.Duration, err error) {
	if err := sleep(ctx, stackBeforeFault); err != nil {
		return 0, err
	}
	target := s.app()
	switch fault {
	case "pause-master", "kill-master", "restart-master":
		if target, err = s.leader(ctx); err != nil {
			return 0, err
		}
	}
	at = rec.Since()
	// ackedSince(t) returns a function that waits for a visit to be acknowledged after time t.
	ackedSince := rec.AckedSince
	switch fault {
	case "add-app":
		err = s.measureAddApp(ctx, f)
	case "kill-app":
		err = errors.Join(target.Kill(), sleep(ctx, appRestart), target.Restart(ctx))
		if err == nil {
			err = sleep(ctx, 6*time.Second) // some health checks fail, then succeed again
		}
	case "restart-master":
		err = errors.Join(target.Kill(), sleep(ctx, masterRestart), target.Restart(ctx))
	case "kill-master":
		err = target.Kill()
		if err == nil {
			err = s.waitForNewLeader(ctx, target)
		}
		if err == nil {
			err = errors.Join(withTimeout(ctx, resumeTimeout, ackedSince(rec.Since())), sleep(ctx, stackAfterFault), target.Restart(ctx))
		}
	case "pause-master":
		err = pauseProcess(ctx, target, masterPause)
	}
	if err != nil {
		return at, err
	}
	if err := withTimeout(ctx, resumeTimeout, ackedSince(rec.Since())); err != nil {
		return at, fmt.Errorf("visits did not resume: %w", err)
	}
	if err := withTimeout(ctx, stackRecoveryTimeout, s.waitHealthy); err != nil {
		return at, err
	}
	return at, sleep(ctx, 2*stackAfterFault)
}

// waitForNewLeader waits until a process other than oldLeader is the leader.
func (s *stack) waitForNewLeader(ctx context.Context, oldLeader *procs.Process) error {
	return withTimeout(ctx, resumeTimeout, func(ctx context.Context) error {
		return testkit.Poll(ctx, func(ctx context.Context) error {
			leader, err := s.leader(ctx)
			if err == nil && leader == oldLeader {
				err = fmt.Errorf("%s is still the leader", oldLeader.Name())
			}
			return err
		})
	})
}

func pauseProcess(ctx context.Context, p *procs.Process, d time.Duration) error {
	if err := p.Pause(); err != nil {
		return err
	}
	return errors.Join(sleep(ctx, d), p.Resume())
}

// measureAddApp adds an application and records how long it took to serve its first visit.
func (s *stack) measureAddApp(ctx context.Context, f *stackFault) error {
	return withTimeout(ctx, resumeTimeout, func(ctx context.Context) error {
		registered, hasServed, err := s.addApp(ctx)
		if err != nil {
			return err
		}
		if err := testkit.Poll(ctx, hasServed); err != nil {
			return err
		}
		f.Joined = time.Since(registered).Seconds()
		return nil
	})
}
