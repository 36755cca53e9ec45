package node

import (
	"context"
	"log/slog"
	"strings"
	"time"
)

// readinessLog logs when the process becomes ready and, if that takes long, what it is waiting for.
type readinessLog struct {
	reasons func() []string // why the process cannot serve; empty if it can
	log     *slog.Logger
}

const (
	readinessPoll      = 250 * time.Millisecond // polling interval while not ready
	readinessWatch     = time.Second            // polling interval while ready
	readinessWarnAfter = 5 * time.Second        // an election and most starts take less
	readinessRepeat    = time.Minute            // between repeated warnings
)

// run logs until ctx ends. It returns nil.
func (l readinessLog) run(ctx context.Context) error {
	tick := time.NewTicker(readinessPoll)
	defer tick.Stop()
	ready := false
	unreadySince := time.Now()
	logReady := true // "ready" is logged at the start and after a warning, not after a brief outage
	var lastWarning time.Time
	for {
		reasons := l.reasons()
		now := time.Now()
		switch {
		case len(reasons) == 0:
			if logReady {
				l.log.Info("ready")
			}
			if !ready {
				tick.Reset(readinessWatch)
			}
			ready, logReady = true, false
			lastWarning = time.Time{}
		case ready:
			ready, unreadySince = false, now
			tick.Reset(readinessPoll)
		case now.Sub(unreadySince) >= readinessWarnAfter && now.Sub(lastWarning) >= readinessRepeat:
			logReady, lastWarning = true, now
			l.log.Warn("cannot serve", "cause", strings.Join(reasons, "; "), "for", now.Sub(unreadySince).Round(time.Second))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}
