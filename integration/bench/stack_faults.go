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

// Times of the faults.
const (
	faultClients     = 20
	faultPause       = 10 * time.Millisecond  // of each client after an answer
	masterPause      = 4 * time.Second        // pause-master
	masterRestart    = 500 * time.Millisecond // restart-master
	appRestart       = 2 * time.Second        // kill-app
	recoverWithin    = 90 * time.Second       // Sentinel's 30 s and more
	stackLead        = 500 * time.Millisecond // before a fault, so that visits are under way
	stackSettle      = 500 * time.Millisecond // after it, to see a late loss
	stackWholeWithin = 2 * time.Minute        // Sentinel is slow to make an old master a replica
)

// InjectFault injects one fault under load, waits until visits are answered and the stack has
// recovered, and accounts for every visit.
func (s *stack) InjectFault(ctx context.Context, fault string) (f stackFault, err error) {
	if err := within(ctx, recoverWithin, s.whole); err != nil {
		return f, err
	}
	base, _, err := loadgen.VisitOnce(ctx, s.own, visitTimeout)
	if err != nil {
		return f, err
	}
	rec := loadgen.NewRecorder(base)
	visiting, stop := context.WithCancel(ctx)
	defer stop()
	visited := make(chan error, 1)
	go func() {
		_, err := loadgen.Visits{URLs: []string{s.own}, Clients: faultClients, Pause: faultPause, For: time.Hour, Timeout: visitTimeout}.Run(visiting, rec)
		visited <- err
	}()
	f = stackFault{Fault: fault, Stack: s.Name}
	at, err := s.Do(ctx, fault, rec, &f)
	stop()
	if err := errors.Join(err, <-visited); err != nil {
		return f, err
	}
	var final int64
	err = within(ctx, recoverWithin, func(ctx context.Context) (err error) {
		final, _, err = loadgen.VisitOnce(ctx, s.own, visitTimeout)
		return err
	})
	if err != nil {
		return f, err
	}
	a := rec.Account(final - 1)
	f.Acked, f.Lost, f.Duplicates = a.Acked, a.Lost, a.Duplicates
	f.Errors, _ = rec.Errors()
	f.Gap = rec.LongestWithin(at, rec.Since()).Length.Seconds()
	return f, nil
}

// Do injects one fault under the load that rec records. It returns the time of the fault
// once the stack has recovered. For add-app it sets f.Joined.
func (s *stack) Do(ctx context.Context, fault string, rec *loadgen.Recorder, f *stackFault) (at time.Duration, err error) {
	if err := sleep(ctx, stackLead); err != nil {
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
	back := rec.AckedSince
	switch fault {
	case "add-app":
		err = s.add(ctx, f)
	case "kill-app":
		err = errors.Join(target.Kill(), sleep(ctx, appRestart), target.Restart(ctx))
		if err == nil {
			err = sleep(ctx, 6*time.Second) // some health checks fail, then succeed again
		}
	case "restart-master":
		err = errors.Join(target.Kill(), sleep(ctx, masterRestart), target.Restart(ctx))
	case "kill-master":
		if err = target.Kill(); err == nil {
			err = s.another(ctx, target)
		}
		if err == nil {
			err = errors.Join(within(ctx, recoverWithin, back(rec.Since())), sleep(ctx, stackSettle), target.Restart(ctx))
		}
	case "pause-master":
		err = pauseProcess(ctx, target, masterPause)
	}
	if err != nil {
		return at, err
	}
	if err := within(ctx, recoverWithin, back(rec.Since())); err != nil {
		return at, fmt.Errorf("no visit is answered again: %w", err)
	}
	if err := within(ctx, stackWholeWithin, s.whole); err != nil {
		return at, err
	}
	return at, sleep(ctx, 2*stackSettle)
}

// another waits until a process other than target leads.
func (s *stack) another(ctx context.Context, target *procs.Process) error {
	return within(ctx, recoverWithin, func(ctx context.Context) error {
		return testkit.Poll(ctx, func(ctx context.Context) error {
			now, err := s.leader(ctx)
			if err == nil && now == target {
				err = fmt.Errorf("%s still leads", target.Name())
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

// add adds an application and records how long it took to serve its first visit.
func (s *stack) add(ctx context.Context, f *stackFault) error {
	return within(ctx, recoverWithin, func(ctx context.Context) error {
		registered, answered, err := s.addApp(ctx)
		if err != nil {
			return err
		}
		if err := testkit.Poll(ctx, answered); err != nil {
			return err
		}
		f.Joined = time.Since(registered).Seconds()
		return nil
	})
}
