package kv

import (
	"context"
	"fmt"
	"time"
)

// Live is the node's liveness check. The replica reports that it is stuck when a log entry has not
// been applied for too long. Live returns an error only if a restart fixes that: the entry is
// waiting (stuck.Waiting) because a read keeps the data locked.
//
// A node that is stuck inside an entry counts as live. After a restart it would apply the same
// entry from its beginning, so a watchdog would keep a long entry from ever finishing.
func (n *Node) Live() error {
	if stuck := n.replica.Stuck(); stuck != nil && stuck.Waiting {
		return stuck
	}
	return nil
}

// stuckPoll is how often a stopping node checks whether it is stuck.
const stuckPoll = 250 * time.Millisecond

// waitUnlessStuck returns the result of wait. Once ctx is done, it gives up if the node is stuck in
// a log entry. An entry cannot be interrupted, and the node's goroutines wait for the engine's
// lock, so they would never stop. They end when the process exits, which is as safe as a kill.
func (n *Node) waitUnlessStuck(ctx context.Context, wait func() error) error {
	done := make(chan error, 1)
	go func() { done <- wait() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	tick := time.NewTicker(stuckPoll)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-tick.C:
			if stuck := n.replica.Stuck(); stuck != nil {
				return fmt.Errorf("%w; the next start applies the entry again", stuck)
			}
		}
	}
}
