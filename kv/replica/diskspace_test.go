package replica

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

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
			{500, false, false, 0},
			{200, false, false, 0},
			{199, true, false, 1},
			{205, true, false, 1}, // the state does not flap at the limit
			{79, true, true, 2},
			{-1, true, true, 2}, // an error leaves the state unchanged
			{84, true, true, 2},
			{150, true, false, 3},
			{10, true, true, 4},
			{1000, false, false, 5},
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

func TestDiskSpaceWithoutReserve(t *testing.T) {
	w := newDiskSpace(diskSpaceConfig{reserve: -1, floor: 80, free: func() (int64, error) { return 1, nil }, onChange: func() { t.Error("changed") }})
	if w.isLow() || w.isFull() || w.freeBytes() != -1 {
		t.Errorf("low %v, full %v, %d free; want false, false, -1", w.isLow(), w.isFull(), w.freeBytes())
	}
}
