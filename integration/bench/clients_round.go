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

// Times of a round: enough increments before the fault to have one under way, and
// enough after the system is whole to see a late loss.
const (
	clientsLead        = 500 * time.Millisecond
	clientsSettle      = time.Second
	clientsStartWithin = time.Minute     // until every library increments
	clientsWholeWithin = 2 * time.Minute // Sentinel takes its time to make a master a replica
	clientsReadWithin  = 10 * time.Second
)

// round lets all libraries increment, injects the fault, waits until all write again and
// the system has recovered, and compares the numbers that each received with its counter.
func (c *clientsCommand) round(ctx context.Context, s *clientsSystem, ready []*libraries.Library, fault string, number int) ([]libraryRun, error) {
	if err := within(ctx, clientsWholeWithin, s.whole); err != nil {
		return nil, err
	}
	key := func(l *libraries.Library) string { return fmt.Sprintf("bench:%s:%s:%d", l.Name, fault, number) }
	counting, stop := context.WithCancel(ctx)
	defer stop()
	tallies := make([]*tally, len(ready))
	failed := make([]error, len(ready))
	var running sync.WaitGroup
	for i, l := range ready {
		tallies[i] = newTally()
		running.Go(func() {
			if failed[i] = l.Count(counting, s.target, key(l), tallies[i]); failed[i] != nil {
				stop() // a round needs all of them
			}
		})
	}
	results, err := c.faultAndMend(counting, s, tallies, fault)
	stop()
	running.Wait()
	if err := errors.Join(append(failed, err)...); err != nil {
		return nil, err
	}
	for i, l := range ready {
		final, err := s.value(ctx, key(l))
		if err != nil {
			return nil, err
		}
		results[i].close(tallies[i], final)
	}
	return results, nil
}

// faultAndMend injects the fault and returns its times once the system has recovered and
// every library writes, or Patience is over.
func (c *clientsCommand) faultAndMend(ctx context.Context, s *clientsSystem, tallies []*tally, fault string) ([]libraryRun, error) {
	if late := clientSilent(ctx, tallies, clientsStartWithin); len(late) > 0 {
		return nil, fmt.Errorf("%w within %s by %d of %d libraries", errClientSilent, clientsStartWithin, len(late), len(tallies))
	}
	if err := sleep(ctx, clientsLead); err != nil {
		return nil, err
	}
	results := make([]libraryRun, len(tallies))
	at := make([]time.Duration, len(tallies))
	for i, t := range tallies {
		at[i] = t.Since()
	}
	leader, err := s.inject(ctx, fault)
	if err != nil {
		return nil, err
	}
	for _, i := range clientSilent(ctx, tallies, c.Patience) {
		results[i].stuck = true
	}
	if err := sleep(ctx, clientsSettle); err != nil {
		return nil, err
	}
	if err := c.recover(ctx, s, leader); err != nil {
		return nil, err
	}
	// Libraries that wrote to a master until it was demoted still have to reconnect.
	if err := sleep(ctx, clientsSettle); err != nil {
		return nil, err
	}
	for _, i := range clientSilent(ctx, tallies, c.Patience) {
		results[i].stuck = true
	}
	for i, t := range tallies {
		results[i].fault, results[i].end = at[i], t.Since()
	}
	return results, ctx.Err()
}

func (c *clientsCommand) recover(ctx context.Context, s *clientsSystem, leader *procs.Process) error {
	if !leader.Running() {
		if err := leader.Restart(ctx); err != nil {
			return err
		}
	}
	return within(ctx, clientsWholeWithin, s.whole)
}

var errClientSilent = errors.New("no write is acknowledged")

// clientSilent waits until every library has a write acknowledged that began after now, at
// most d, and returns those that had none.
func clientSilent(ctx context.Context, tallies []*tally, d time.Duration) (late []int) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for i, t := range tallies {
		if t.AckedSince(t.Since())(ctx) != nil {
			late = append(late, i)
		}
	}
	return late
}
