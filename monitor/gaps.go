package monitor

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"pingd/monitor/cluster"
	"pingd/monitor/history"
	"pingd/monitor/series"
)

const (
	// gapInterval is the time between two searches for gaps.
	gapInterval = 10 * time.Second
	// settleSeconds is how old a second without a value must be before it counts as a gap.
	settleSeconds = 5
	// minGapSeconds is the shortest gap worth filling. Shorter gaps are caused by late polls.
	minGapSeconds = 3
	gapTimeout    = 30 * time.Second
	// maxGapSeconds is the number of seconds that are requested at once. Every process sends several
	// kilobytes for each second.
	maxGapSeconds = 300
	// probeSeries is used to find gaps. It has a value for every second in which the cluster
	// responded.
	probeSeries = "nodes.alive"
)

// gapFiller finds gaps in the last hour of history, and fills them from the statuses that the
// processes of the cluster have kept. Gaps arise before this monitor starts and while it cannot
// reach the cluster. A gapFiller belongs to the pollCluster goroutine.
type gapFiller struct {
	monitor   *Monitor
	lastCheck time.Time
	wg        sync.WaitGroup
	slot      chan struct{} // holds one token while a goroutine fills gaps and owns the fields below

	requested  map[int64]bool // gaps that were requested already, by their last second
	backfilled bool           // older history was requested from other monitors
}

func newGapFiller(m *Monitor) *gapFiller {
	return &gapFiller{monitor: m, requested: map[int64]bool{}, slot: make(chan struct{}, 1)}
}

// wait waits for the background goroutine to exit.
func (f *gapFiller) wait() { f.wg.Wait() }

// fillInBackground starts a goroutine that fills all gaps, one at a time. It does nothing if such a
// goroutine is running or was started less than gapInterval ago.
func (f *gapFiller) fillInBackground(ctx context.Context, now time.Time) {
	if now.Sub(f.lastCheck) < gapInterval {
		return
	}
	select {
	case f.slot <- struct{}{}:
	default:
		return
	}
	f.lastCheck = now
	f.wg.Go(func() {
		defer func() { <-f.slot }()
		for ctx.Err() == nil {
			from, to, ok := f.findGap(now.Unix())
			if !ok {
				break
			}
			f.requested[to] = true
			f.fillGap(ctx, from, to)
		}
		if !f.backfilled && ctx.Err() == nil {
			f.backfilled = true
			f.monitor.backfill(ctx, now, backfillPause)
		}
	})
}

// findGap returns the first and last unix second of the newest gap that was not requested yet. A
// long gap is returned in pieces that begin at multiples of maxGapSeconds.
func (f *gapFiller) findGap(now int64) (from, to int64, ok bool) {
	if f.monitor.cfg.Past == nil {
		return 0, 0, false
	}
	span := int64(f.monitor.cfg.Span / time.Second)
	start := now - settleSeconds - span
	values := f.monitor.history.AppendValues(nil, probeSeries, start, now-settleSeconds)
	missing := func(i int) bool { return math.IsNaN(float64(values[i])) }
	for i := len(values) - 1; i >= 0; i-- {
		if !missing(i) {
			continue
		}
		end := i
		for i > 0 && missing(i-1) && (start+int64(i))%maxGapSeconds != 0 {
			i--
		}
		if last := start + int64(end); end-i+1 >= minGapSeconds && !f.requested[last] {
			return start + int64(i), last, true
		}
	}
	return 0, 0, false
}

// fillGap requests the given seconds from the processes of the cluster, and records the responses
// as if they had arrived on time.
func (f *gapFiller) fillGap(ctx context.Context, from, to int64) {
	c, cancel := context.WithTimeout(ctx, gapTimeout)
	defer cancel()
	// A rate needs two states, so request one more second at each end.
	states, err := f.monitor.cfg.Past(c, time.Unix(from-1, 0), time.Unix(to+1, 0))
	if err != nil {
		f.monitor.cfg.Logger.Debug("could not fill a gap in the history", "component", "monitor", "from", from, "to", to, "err", err)
		return
	}
	ring, events := replay(states)
	filled := false
	for _, name := range ring.Names() {
		f.monitor.history.Fill(name, from, ring.AppendValues(nil, name, from, to))
		filled = true
	}
	if !filled {
		return
	}
	f.monitor.history.RewriteSeconds(from, to)
	f.monitor.cfg.Logger.Info("filled a gap in the history", "component", "monitor", "from", time.Unix(from, 0).UTC(), "seconds", len(states))
	f.monitor.recordEvents(f.monitor.state.Events.Add(f.newEvents(events, from, to)))
}

// replay records past states, oldest first, and returns their series and events.
func replay(states []cluster.State) (*history.Ring, []cluster.Event) {
	const ringSeconds = 2 * 3600 // much longer than any piece of a gap
	ring := history.NewRing(ringSeconds)
	var rec series.Recorder
	var events []cluster.Event
	var before cluster.State
	for _, s := range states {
		next := cluster.Merge(before, s, s.Time)
		if !before.Time.IsZero() {
			rec.Begin(ring, s.Time.Unix())
			cluster.Record(&rec, &before, &next)
			rec.End()
			events = append(events, cluster.Events(before, next)...)
		}
		before = next
	}
	return ring, events
}

// newEvents returns the events between the seconds from and to that are not known yet. The first
// poll after a gap has already reported the changes that outlasted the gap, with a later timestamp.
func (f *gapFiller) newEvents(events []cluster.Event, from, to int64) []cluster.Event {
	known := f.monitor.state.Events.Since(0)
	return slices.DeleteFunc(events, func(e cluster.Event) bool {
		t := e.Time.Unix()
		isSame := func(k cluster.Event) bool {
			return k.Kind == e.Kind && k.Subject == e.Subject && k.Time.Unix() >= from && k.Time.Unix() <= to+settleSeconds
		}
		return t < from || t > to || slices.ContainsFunc(known, isSame)
	})
}
