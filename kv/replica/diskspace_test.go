package replica

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The disk is low below 200 free bytes and full below 80. Each step sets the free space, waits for
// one check, and gives the expected state and the total number of changes reported so far.
func TestDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Int64
		var changes atomic.Int32
		free.Store(1000)
		w := newDiskSpace(diskSpaceConfig{reserve: 200, floor: 80, free: func() (int64, error) {
			if f := free.Load(); f >= 0 {
				return f, nil
			}
			return 0, errors.New("no such disk")
		}, onChange: func() { changes.Add(1) }})
		done := make(chan struct{})
		go func() { defer close(done); w.run(t.Context()) }()
		for _, step := range []struct {
			free      int64
			low, full bool
			changes   int32
		}{
			{free: 500},
			{free: 200},
			{free: 199, low: true, changes: 1},
			{free: 205, low: true, changes: 1}, // the state does not flap at the limit
			{free: 79, low: true, full: true, changes: 2},
			{free: -1, low: true, full: true, changes: 2}, // an error leaves the state unchanged
			{free: 84, low: true, full: true, changes: 2},
			{free: 150, low: true, changes: 3},
			{free: 10, low: true, full: true, changes: 4},
			{free: 1000, changes: 5},
		} {
			free.Store(step.free)
			time.Sleep(diskSpaceInterval)
			synctest.Wait()
			if w.isLow() != step.low || w.isFull() != step.full || changes.Load() != step.changes {
				t.Errorf("%d free: low %v, full %v, %d changes, want %+v", step.free, w.isLow(), w.isFull(), changes.Load(), step)
			}
			if step.free >= 0 && w.freeBytes() != step.free {
				t.Errorf("freeBytes = %d, want %d", w.freeBytes(), step.free)
			}
		}
	})
}

// A negative reserve disables the checks.
func TestDiskSpaceWithoutReserve(t *testing.T) {
	w := newDiskSpace(diskSpaceConfig{reserve: -1, floor: 80, free: func() (int64, error) { return 1, nil }, onChange: func() { t.Error("changed") }})
	if w.isLow() || w.isFull() || w.freeBytes() != -1 {
		t.Errorf("low %v, full %v, %d free; want false, false, -1", w.isLow(), w.isFull(), w.freeBytes())
	}
}
