package monitor

import (
	"context"
	"time"

	"pingd/monitor/cluster"
	"pingd/monitor/notify"
)

const (
	heartbeatEvery = time.Minute
	// heartbeatRetry is short enough to allow several attempts before the next heartbeat is due.
	heartbeatRetry = 10 * time.Second
)

// sendHeartbeats requests Config.Heartbeat every minute while clients are being served, until ctx
// is canceled.
func (m *Monitor) sendHeartbeats(ctx context.Context) {
	timer := time.NewTimer(heartbeatRetry) // wait for the first verdict
	defer timer.Stop()
	failing := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		timer.Reset(heartbeatEvery)
		if !m.shouldSendHeartbeat(time.Now()) {
			continue
		}
		c, cancel := context.WithTimeout(ctx, heartbeatRetry)
		err := notify.Heartbeat(c, m.cfg.Heartbeat)
		cancel()
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			timer.Reset(heartbeatRetry)
			if !failing {
				m.cfg.Logger.Warn("could not send the heartbeat", "component", "monitor", "err", err)
			}
		}
		failing = err != nil
	}
}

// shouldSendHeartbeat reports whether clients are being served and this monitor is responsible for
// saying so. In a cluster, that is the monitor that sends the cluster's notifications.
func (m *Monitor) shouldSendHeartbeat(now time.Time) bool {
	m.mu.RLock()
	responsible := m.notifiesForCluster || m.cfg.Cluster == nil
	m.mu.RUnlock()
	word := m.state.Verdict(now).Word
	return responsible && (word == cluster.OK || word == cluster.Degraded)
}
