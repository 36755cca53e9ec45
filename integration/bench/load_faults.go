//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"pingd/integration/loadgen"
	"pingd/integration/testkit/procs"
)

// loadFault is a fault that is injected into a process under load.
type loadFault string

// The values of --fault.
const (
	killLeader  loadFault = "kill-leader"  // SIGKILL, restarted later
	stopLeader  loadFault = "stop-leader"  // SIGTERM, restarted later
	pauseLeader loadFault = "pause-leader" // SIGSTOP, resumed later
	killCounter loadFault = "kill-counter"
	stopCounter loadFault = "stop-counter"
	noFault     loadFault = "none"
)

var loadFaults = []loadFault{killLeader, stopLeader, pauseLeader, killCounter, stopCounter, noFault}

// UnmarshalText parses the name of a fault.
func (f *loadFault) UnmarshalText(text []byte) error {
	if !slices.Contains(loadFaults, loadFault(text)) {
		return fmt.Errorf("unknown fault %q\nhint: one of %s", text, strings.Join(asStrings(loadFaults), ", "))
	}
	*f = loadFault(text)
	return nil
}

func asStrings[T ~string](all []T) []string {
	var texts []string
	for _, one := range all {
		texts = append(texts, string(one))
	}
	return texts
}

// loadFaultReport is the effect of one fault.
type loadFaultReport struct {
	Fault  loadFault `json:"fault"`
	Target string    `json:"target"`
	At     float64   `json:"at_s"`
	Gap    float64   `json:"longest_gap_ms"` // between this fault and the next fault, or the end of the run
}

// injectedFault is a fault that was injected.
type injectedFault struct {
	fault  loadFault
	target string
	at     time.Duration
}

// faultInjector injects a run's faults one after the other.
type faultInjector struct {
	faults       []loadFault
	interval     time.Duration
	pauseFor     time.Duration
	restartAfter time.Duration
	log          *slog.Logger
	cluster      *procs.Cluster
	rec          *loadgen.Recorder // records the visits; its clock starts with the run

	mu       sync.Mutex
	injected []injectedFault
}

// newFaultInjector returns an injector that spreads the faults evenly: n faults divide the run into
// n+1 equal parts.
func newFaultInjector(c *loadCommand, log *slog.Logger, cluster *procs.Cluster, rec *loadgen.Recorder) *faultInjector {
	faults := slices.DeleteFunc(slices.Clone(c.Fault), func(f loadFault) bool { return f == noFault })
	return &faultInjector{
		faults: faults, interval: c.For / time.Duration(len(faults)+1), pauseFor: c.PauseFor, restartAfter: c.RestartAfter,
		log: log, cluster: cluster, rec: rec,
	}
}

// run injects the faults and returns when all processes are running again.
func (in *faultInjector) run(ctx context.Context) error {
	var recoveries sync.WaitGroup
	defer recoveries.Wait()
	failed := make(chan error, len(in.faults))
	for i, f := range in.faults {
		due := in.interval*time.Duration(i+1) - in.rec.Since()
		select {
		case <-time.After(max(0, due)):
		case <-ctx.Done():
			return ctx.Err()
		}
		undo, after, err := in.inject(ctx, f)
		if err != nil {
			return err
		}
		recoveries.Go(func() {
			select {
			case <-time.After(after):
				if err := undo(); err != nil {
					failed <- err
				}
			case <-ctx.Done():
			}
		})
	}
	recoveries.Wait()
	close(failed)
	var errs []error
	for err := range failed {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// inject injects one fault and returns how and when to undo it.
func (in *faultInjector) inject(ctx context.Context, f loadFault) (undo func() error, after time.Duration, err error) {
	target := in.cluster.Counters[0]
	if f != killCounter && f != stopCounter {
		if target, err = in.cluster.WaitLeader(ctx); err != nil {
			return nil, 0, err
		}
	}
	at := in.rec.Since()
	in.log.Info("fault", "fault", string(f), "target", target.Name(), "at", at)
	restart := func() error { return target.Restart(ctx) }
	switch f {
	case pauseLeader:
		undo, after = target.Resume, in.pauseFor
		err = target.Pause()
	case killLeader, killCounter:
		undo, after = restart, in.restartAfter
		err = target.Kill()
	default: // a graceful stop takes time; undo waits for it
		undo = func() error {
			if err := target.Terminated(ctx); err != nil {
				return err
			}
			return target.Restart(ctx)
		}
		after = in.restartAfter
		err = target.BeginTerminate()
	}
	in.mu.Lock()
	in.injected = append(in.injected, injectedFault{fault: f, target: target.Name(), at: at})
	in.mu.Unlock()
	return undo, after, err
}

// reports returns, for each fault, the longest gap before the next fault.
func (in *faultInjector) reports() []loadFaultReport {
	in.mu.Lock()
	defer in.mu.Unlock()
	var reports []loadFaultReport
	for i, d := range in.injected {
		end := in.rec.Since()
		if i+1 < len(in.injected) {
			end = in.injected[i+1].at
		}
		gap := in.rec.LongestWithin(d.at, end)
		reports = append(reports, loadFaultReport{Fault: d.fault, Target: d.target, At: d.at.Seconds(), Gap: loadgen.Millis(gap.Length)})
	}
	return reports
}
