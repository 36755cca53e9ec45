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
	target   string          // the name of the leader that the fault struck
	gap      time.Duration   // the longest time without an acknowledged write
	recovery time.Duration   // from the node's return until the system is healthy
	account  loadgen.Account // acknowledged, lost and unclaimed writes
	errors   int64           // writes that failed
	// switches is the number of times that the system announced a new leader. It is 1 for a system
	// that makes no announcements.
	switches int
}

// The timing of a round. The client writes before the fault, so that a write is in flight when it
// strikes. It keeps writing after the recovery, so that a late loss is detected.
const (
	failoverBeforeFault     = 500 * time.Millisecond
	failoverAfterFault      = 500 * time.Millisecond
	failoverResumeTimeout   = time.Minute     // until a write is acknowledged again
	failoverRecoveryTimeout = 2 * time.Minute // Sentinel is slow to demote an old master
	failoverKey             = "bench:failover"
	failoverReadTimeout     = 10 * time.Second
	stopTimeout             = 20 * time.Second
)

// runRound injects a fault while a client writes, restores the node once writes succeed again, and
// compares the acknowledged writes with the final value.
func (c *failoverCommand) runRound(ctx context.Context, group leaderGroup, fault string) (*failoverOutcome, error) {
	if err := withTimeout(ctx, failoverRecoveryTimeout, group.waitHealthy); err != nil {
		return nil, err
	}
	target, err := group.leader(ctx)
	if err != nil {
		return nil, err
	}
	base, err := readFailoverKey(ctx, group)
	if err != nil {
		return nil, err
	}
	rec := loadgen.NewRecorder(base)
	writing, stopWriting := context.WithCancel(ctx)
	defer stopWriting()
	// A client of Redis learns about failovers from Sentinel, through follow. A pingd client need
	// not.
	var moved <-chan struct{}
	switches := func() int { return 1 }
	if group.follow != nil {
		if moved, switches, err = group.follow(writing); err != nil {
			return nil, err
		}
	}
	writerDone := make(chan error, 1)
	go func() {
		writerDone <- loadgen.Writer{Key: failoverKey, Every: c.Every, Try: c.Try, Locate: group.locate, Moved: moved}.Run(writing, rec)
	}()
	recovery, faultAt, err := c.injectAndRecover(ctx, group, fault, target, rec)
	stopWriting()
	if err := errors.Join(err, <-writerDone); err != nil {
		return nil, err
	}
	rec.End()
	final, err := readFailoverKey(ctx, group)
	if err != nil {
		return nil, err
	}
	failed, _ := rec.Errors()
	return &failoverOutcome{
		target: target.Name(), gap: rec.LongestWithin(faultAt, rec.Since()).Length, recovery: recovery,
		account: rec.Account(final), errors: failed, switches: switches(),
	}, nil
}

// injectAndRecover injects the fault, restores the node, and waits until the system has recovered.
// It returns the duration of the recovery and the time of the fault.
func (c *failoverCommand) injectAndRecover(ctx context.Context, group leaderGroup, fault string, target *procs.Process, rec *loadgen.Recorder) (recovery, faultAt time.Duration, err error) {
	if err := sleep(ctx, failoverBeforeFault); err != nil {
		return 0, 0, err
	}
	faultAt = rec.Since()
	switch fault {
	case "pause":
		err = target.Pause()
	case "terminate":
		err = withTimeout(ctx, stopTimeout, target.Terminate)
	default:
		err = target.Kill()
	}
	if err != nil {
		return 0, faultAt, err
	}
	// Wait for a write that starts after this point, not after the fault, because a leader that
	// received SIGTERM may keep acknowledging writes for a while.
	if err := withTimeout(ctx, failoverResumeTimeout, rec.AckedSince(rec.Since())); err != nil {
		return 0, faultAt, fmt.Errorf("writes did not resume: %w", err)
	}
	if fault == "pause" {
		if err := sleep(ctx, c.PauseFor-(rec.Since()-faultAt)); err != nil {
			return 0, faultAt, err
		}
	} else if err := sleep(ctx, failoverAfterFault); err != nil {
		return 0, faultAt, err
	}
	restarted := time.Now()
	if fault == "pause" {
		err = target.Resume()
	} else {
		err = target.Restart(ctx)
	}
	if err != nil {
		return 0, faultAt, err
	}
	if err := withTimeout(ctx, failoverRecoveryTimeout, group.waitHealthy); err != nil {
		return 0, faultAt, err
	}
	recovery = time.Since(restarted)
	return recovery, faultAt, sleep(ctx, failoverAfterFault)
}

// readFailoverKey reads the benchmark's counter. It returns 0 if the key does not exist.
func readFailoverKey(ctx context.Context, g leaderGroup) (int64, error) {
	var value int64
	var lastAddr string
	ctx, cancel := context.WithTimeout(ctx, failoverReadTimeout)
	defer cancel()
	err := testkit.Poll(ctx, func(ctx context.Context) error {
		addr, err := g.locate(ctx, lastAddr)
		if err != nil {
			return err
		}
		lastAddr = addr
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		// Use INCRBY 0 instead of GET. In a system without linearizable reads, a deposed leader can
		// reply to a read with a stale value.
		reply, err := respclient.Ask(ctx, addr, "INCRBY", failoverKey, "0")
		value = reply.Int
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("read the value of %s: %w", g.name, err)
	}
	return value, nil
}
