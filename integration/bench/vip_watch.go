//go:build e2e

package main

import (
	"context"
	"errors"
	"sync"
	"time"
)

// vipProbeInterval is the time between two ARP requests, and between two connection attempts.
const vipProbeInterval = 10 * time.Millisecond

// vipWatcher records which machines answer ARP requests for an address, and when connections to the
// address succeed.
type vipWatcher struct {
	mu          sync.Mutex
	connections []time.Time // connections that succeeded
	conflicts   []time.Time // ARP requests that more than one machine answered
	lastMAC     string      // MAC address of the machine that answered last
}

func (w *vipWatcher) recordConnection(at time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.connections = append(w.connections, at)
}

// recordARPReplies records the machines that answered one ARP request.
func (w *vipWatcher) recordARPReplies(at time.Time, macs []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(macs) > 1 {
		w.conflicts = append(w.conflicts, at)
	}
	for _, mac := range macs {
		w.lastMAC = mac
	}
}

func (w *vipWatcher) holder() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lastMAC
}

// longestGap returns the longest time without a connection.
func (w *vipWatcher) longestGap(from, to time.Time) (longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := from
	for _, at := range w.connections {
		if at.After(from) && at.Before(to) {
			longest = max(longest, at.Sub(last))
			last = at
		}
	}
	return max(longest, to.Sub(last))
}

// conflictTime returns how long two machines held the address.
func (w *vipWatcher) conflictTime(from, to time.Time) (d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, at := range w.conflicts {
		if at.After(from) && at.Before(to) {
			d += vipProbeInterval
		}
	}
	return d
}

// waitUntilStable waits until connections have succeeded for d without a significant gap.
func (w *vipWatcher) waitUntilStable(ctx context.Context, d time.Duration) error {
	for {
		began := time.Now()
		if err := sleep(ctx, d); err != nil {
			return errors.Join(errors.New("the address is unreachable"), err)
		}
		if w.longestGap(began, time.Now()) < 20*vipProbeInterval {
			return nil
		}
	}
}
