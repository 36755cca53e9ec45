package node

import (
	"context"
	"log/slog"
	"strings"
	"time"
)

// readinessLog logs when the process can serve, and what it waits for if that takes long.
type readinessLog struct {
	reasons func() []string // why the process cannot serve; none when it can
	log     *slog.Logger
}

const (
	readinessPoll     = 250 * time.Millisecond // until it is ready
	readinessWatch    = time.Second            // from then on
	readinessPatience = 5 * time.Second        // an election and most starts take less
	readinessRepeat   = time.Minute
)

// run logs until ctx ends. It returns nil.
func (l readinessLog) run(ctx context.Context) error {
	tick := time.NewTicker(readinessPoll)
	defer tick.Stop()
	ready, unready := false, time.Now() // since when it is not ready
	told := true                        // the log has to say when it is ready
	var logged time.Time                // when it last had the reasons
	for {
		reasons := l.reasons()
		now := time.Now()
		switch {
		case len(reasons) == 0:
			if told {
				l.log.Info("ready")
			}
			if !ready {
				tick.Reset(readinessWatch)
			}
			ready, told, logged = true, false, time.Time{}
		case ready:
			ready, unready = false, now
			tick.Reset(readinessPoll)
		case now.Sub(unready) >= readinessPatience && now.Sub(logged) >= readinessRepeat:
			told, logged = true, now
			l.log.Warn("cannot serve", "cause", strings.Join(reasons, "; "), "for", now.Sub(unready).Round(time.Second))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}
