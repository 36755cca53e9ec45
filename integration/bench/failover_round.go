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
	"pingd/integration/testkit/respclient"
)

// failoverOutcome is the result of one fault.
type failoverOutcome struct {
	target  string
	gap     time.Duration
	restore time.Duration
	account loadgen.Account
	errors  int64
	// switches is how often the system announced a new leader; 1 if it announces none.
	switches int
}

// Times of a round: enough writes before the fault to have one under way, and
// enough after it to see a late loss.
const (
	failoverLead        = 500 * time.Millisecond
	failoverSettle      = 500 * time.Millisecond
	failoverBackWithin  = time.Minute     // until a write is acknowledged again
	failoverWholeWithin = 2 * time.Minute // Sentinel is slow to make an old master a replica
	failoverKey         = "bench:failover"
	failoverReadWithin  = 10 * time.Second
	stopWithin          = 20 * time.Second
)

// round writes, injects the fault, waits until writes succeed, brings the node back, and
// compares the acknowledged writes with the final value.
func (c *failoverCommand) round(ctx context.Context, g leaderGroup, f string) (*failoverOutcome, error) {
	if err := within(ctx, failoverWholeWithin, g.whole); err != nil {
		return nil, err
	}
	target, err := g.leader(ctx)
	if err != nil {
		return nil, err
	}
	base, err := readValue(ctx, g)
	if err != nil {
		return nil, err
	}
	rec := loadgen.NewRecorder(base)
	writing, stop := context.WithCancel(ctx)
	defer stop()
	var moved <-chan struct{}
	switches := func() int { return 1 }
	if g.follow != nil {
		if moved, switches, err = g.follow(writing); err != nil {
			return nil, err
		}
	}
	written := make(chan error, 1)
	go func() {
		written <- loadgen.Writer{Key: failoverKey, Every: c.Every, Try: c.Try, Locate: g.locate, Moved: moved}.Run(writing, rec)
	}()
	restore, at, err := c.injectAndRecover(ctx, g, f, target, rec)
	stop()
	if err := errors.Join(err, <-written); err != nil {
		return nil, err
	}
	rec.End()
	final, err := readValue(ctx, g)
	if err != nil {
		return nil, err
	}
	failed, _ := rec.Errors()
	return &failoverOutcome{
		target: target.Name(), gap: rec.LongestWithin(at, rec.Since()).Length, restore: restore,
		account: rec.Account(final), errors: failed, switches: switches(),
	}, nil
}

// injectAndRecover injects the fault and brings the node back. It returns once the system has
// recovered, with the time of the fault and how long the recovery took.
func (c *failoverCommand) injectAndRecover(ctx context.Context, g leaderGroup, f string, target *procs.Process, rec *loadgen.Recorder) (restore, at time.Duration, err error) {
	if err := sleep(ctx, failoverLead); err != nil {
		return 0, 0, err
	}
	at = rec.Since()
	switch f {
	case "pause":
		err = target.Pause()
	case "terminate":
		err = within(ctx, stopWithin, target.Terminate)
	default:
		err = target.Kill()
	}
	if err != nil {
		return 0, at, err
	}
	// From now and not from the fault: a leader that got SIGTERM may still answer for a
	// while.
	if err := within(ctx, failoverBackWithin, rec.AckedSince(rec.Since())); err != nil {
		return 0, at, fmt.Errorf("no write is acknowledged again: %w", err)
	}
	if f == "pause" {
		if err := sleep(ctx, c.PauseFor-(rec.Since()-at)); err != nil {
			return 0, at, err
		}
	} else if err := sleep(ctx, failoverSettle); err != nil {
		return 0, at, err
	}
	restarted := time.Now()
	if f == "pause" {
		err = target.Resume()
	} else {
		err = target.Restart(ctx)
	}
	if err != nil {
		return 0, at, err
	}
	if err := within(ctx, failoverWholeWithin, g.whole); err != nil {
		return 0, at, err
	}
	restore = time.Since(restarted)
	return restore, at, sleep(ctx, failoverSettle)
}

// readValue reads the key from the node that serves it, 0 if absent.
func readValue(ctx context.Context, g leaderGroup) (int64, error) {
	var value int64
	var last string
	ctx, cancel := context.WithTimeout(ctx, failoverReadWithin)
	defer cancel()
	err := testkit.Poll(ctx, func(ctx context.Context) error {
		addr, err := g.locate(ctx, last)
		if err != nil {
			return err
		}
		last = addr
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		// INCRBY 0 and not GET: a write cannot be answered by a deposed leader
		// of a system whose reads are not linearizable.
		reply, err := respclient.Ask(ctx, addr, "INCRBY", failoverKey, "0")
		value = reply.Int
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("read the value of %s: %w", g.name, err)
	}
	return value, nil
}
