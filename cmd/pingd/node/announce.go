package node

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	"pingd/monitor/clusterstatus"
)

// announcementLease is how long the announcement of a killed process remains.
const announcementLease = 10 * time.Second

// leaser holds a key with a time to live until ctx ends, and then removes it. It is the
// part of kv/client's Client that an announcer uses.
type leaser interface {
	Lease(ctx context.Context, key, value string, ttl time.Duration) error
}

// announcer keeps the announcement of this process in the store.
type announcer struct {
	store        leaser
	announcement clusterstatus.Announcement
	log          *slog.Logger
}

// run holds the announcement until ctx ends. It retries when the store fails: the process
// serves all the same, only the monitor does not show it.
func (a *announcer) run(ctx context.Context) error {
	value, err := json.Marshal(a.announcement)
	if err != nil {
		return fmt.Errorf("encode announcement: %w", err)
	}
	for {
		err := a.store.Lease(ctx, clusterstatus.Prefix+a.announcement.Name, string(value), announcementLease)
		if ctx.Err() != nil {
			if err != nil {
				a.log.Debug("could not remove the announcement; it expires by itself", "err", err)
			}
			return nil
		}
		a.log.Warn("could not announce this process to the monitor, retrying", "err", err)
		pause := time.NewTimer(announcementLease / 2)
		select {
		case <-ctx.Done():
		case <-pause.C:
		}
		pause.Stop()
	}
}
