//go:build e2e

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	libraries "pingd/integration/clients"
	"pingd/integration/testkit/procs"
)

// The timing of a round. The libraries write before the fault, so that an increment is in flight
// when it strikes. They keep writing after the recovery, so that a late loss is detected.
const (
	clientsBeforeFault     = 500 * time.Millisecond
	clientsAfterFault      = time.Second
	clientsStartTimeout    = time.Minute     // until every library increments
	clientsRecoveryTimeout = 2 * time.Minute // Sentinel is slow to demote an old master
	clientsReadTimeout     = 10 * time.Second
)

// runRound runs one round of "bench clients". It starts all client libraries, each of which
// increments its own counter and records the replies in a tally. It injects the fault, and waits
// until the system has recovered and the libraries write again. It then compares the numbers that
// each library received with the final value of its counter.
func (c *clientsCommand) runRound(ctx context.Context, s *clientsSystem, libs []*libraries.Library, fault string, round int) ([]libraryRun, error) {
	if err := withTimeout(ctx, clientsRecoveryTimeout, s.waitHealthy); err != nil {
		return nil, err
	}
	key := func(l *libraries.Library) string { return fmt.Sprintf("bench:%s:%s:%d", l.Name, fault, round) }
	counting, stop := context.WithCancel(ctx)
	defer stop()
	tallies := make([]*tally, len(libs))
	failed := make([]error, len(libs))
	var running sync.WaitGroup
	for i, l := range libs {
		tallies[i] = newTally()
		running.Go(func() {
			failed[i] = l.Count(counting, s.target, key(l), tallies[i])
			if failed[i] != nil {
				stop() // the round is invalid without this library
			}
		})
	}
	results, err := c.injectAndRecover(counting, s, tallies, fault)
	stop()
	running.Wait()
	if err := errors.Join(append(failed, err)...); err != nil {
		return nil, err
	}
	for i, l := range libs {
		final, err := s.readCounter(ctx, key(l))
		if err != nil {
			return nil, err
		}
		results[i].finish(tallies[i], final)
	}
	return results, nil
}

// injectAndRecover injects the fault, restores the node, and waits until every library writes again
// or c.Patience has passed. It returns the timing of the round for each library.
func (c *clientsCommand) injectAndRecover(ctx context.Context, s *clientsSystem, tallies []*tally, fault string) ([]libraryRun, error) {
	if stalled := waitForWrites(ctx, tallies, clientsStartTimeout); len(stalled) > 0 {
		return nil, fmt.Errorf("%w within %s by %d of %d libraries", errNoWrites, clientsStartTimeout, len(stalled), len(tallies))
	}
	if err := sleep(ctx, clientsBeforeFault); err != nil {
		return nil, err
	}
	results := make([]libraryRun, len(tallies))
	faultAt := make([]time.Duration, len(tallies))
	for i, t := range tallies {
		faultAt[i] = t.Since()
	}
	leader, err := s.inject(ctx, fault)
	if err != nil {
		return nil, err
	}
	for _, i := range waitForWrites(ctx, tallies, c.Patience) {
		results[i].stuck = true
	}
	if err := sleep(ctx, clientsAfterFault); err != nil {
		return nil, err
	}
	if err := c.restoreNode(ctx, s, leader); err != nil {
		return nil, err
	}
	// Libraries that wrote to a master until it was demoted still have to reconnect.
	if err := sleep(ctx, clientsAfterFault); err != nil {
		return nil, err
	}
	for _, i := range waitForWrites(ctx, tallies, c.Patience) {
		results[i].stuck = true
	}
	for i, t := range tallies {
		results[i].faultAt, results[i].endAt = faultAt[i], t.Since()
	}
	return results, ctx.Err()
}

// restoreNode restarts the old leader if it was killed, and waits until the system is healthy.
func (c *clientsCommand) restoreNode(ctx context.Context, s *clientsSystem, leader *procs.Process) error {
	if !leader.Running() {
		if err := leader.Restart(ctx); err != nil {
			return err
		}
	}
	return withTimeout(ctx, clientsRecoveryTimeout, s.waitHealthy)
}

var errNoWrites = errors.New("no write is acknowledged")

// waitForWrites waits until each library has received an acknowledgement for a new write. It
// returns the indexes of the libraries that received none before the timeout.
func waitForWrites(ctx context.Context, tallies []*tally, timeout time.Duration) (stalled []int) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for i, t := range tallies {
		if t.AckedSince(t.Since())(ctx) != nil {
			stalled = append(stalled, i)
		}
	}
	return stalled
}
