package monitor

import (
	"context"
	"slices"
	"time"

	"pingd/monitor/cluster"
)

const (
	pollTimeout = 2 * time.Second
	// pollPhase is the offset within each second at which the cluster is polled, so that every tick
	// finds exactly one new state.
	pollPhase = 500 * time.Millisecond
	// pollRowsPerSecond slows the polling of large clusters down, so that a hundred nodes can watch
	// each other cheaply. Each node, and each backend of each proxy, counts as one row.
	pollRowsPerSecond = 500
	// maxPollInterval is shorter than the time for which a dead process stays announced in the
	// store, so that a poll sees the process fail before it disappears.
	maxPollInterval = 5 * time.Second
)

// pollInterval returns the time between two polls of the cluster.
func pollInterval(c *cluster.State) time.Duration {
	rows := len(c.Nodes)
	for i := range c.Proxies {
		rows += len(c.Proxies[i].Backends)
	}
	return min(max(time.Duration(rows/pollRowsPerSecond)*time.Second, time.Second), maxPollInterval)
}

// pollWarningDelay is how long polls may fail before a warning is logged. A healthy start on a busy
// machine can take that long.
const pollWarningDelay = 5 * time.Second

// pollCluster polls the cluster immediately, and then halfway between two ticks at every
// pollInterval. It also fills gaps in the history.
func (m *Monitor) pollCluster(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	<-timer.C
	var failingSince time.Time
	warned := false
	gaps := newGapFiller(m)
	defer gaps.wait()
	for {
		start := time.Now()
		c, cancel := context.WithTimeout(ctx, pollTimeout)
		next, err := m.cfg.Cluster(c)
		cancel()
		if ctx.Err() != nil {
			return
		}
		m.updateCluster(next, err, start)
		switch {
		case err == nil:
			failingSince, warned = time.Time{}, false
			gaps.fillInBackground(ctx, start)
		case failingSince.IsZero():
			failingSince = start
		case !warned && start.Sub(failingSince) >= pollWarningDelay:
			m.cfg.Logger.Warn("could not get the cluster's state", "component", "monitor", "err", err)
			warned = true
		}
		now := time.Now()
		state := m.state.Cluster()
		// nextPhase is the next time that lies halfway between two full seconds.
		nextPhase := now.Add(pollPhase).Truncate(time.Second).Add(pollPhase)
		timer.Reset(time.Until(nextPhase) + pollInterval(&state) - time.Second)
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
	}
}

// updateCluster stores the result of a poll, which is either a new state or an error.
func (m *Monitor) updateCluster(next cluster.State, err error, now time.Time) {
	if err != nil {
		m.state.SetClusterError(err)
		return
	}
	m.recordEvents(m.state.UpdateCluster(next, now))
	m.chooseNotifier()
	c := m.state.Cluster()
	if from, to, ok := m.outage.detect(&c, now); ok { // a past period in which the whole cluster was down
		m.reportOutage(from, to, now)
	}
}

// chooseNotifier decides whether this monitor sends the notifications about the cluster. Only the
// live monitor whose name sorts first does, so that each notification is sent once.
func (m *Monitor) chooseNotifier() {
	c := m.state.Cluster()
	first := true
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.Alive && n.Name < m.cfg.Name && slices.Contains(n.Roles, "monitor") {
			first = false
		}
	}
	m.mu.Lock()
	m.notifiesForCluster = first
	m.mu.Unlock()
}
