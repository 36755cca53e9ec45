package node

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"time"

	"pingd/monitor/clusterstatus"
)

// announcementLease is how long an announcement outlives a process that was killed.
const announcementLease = 10 * time.Second

// leaser is the part of the store client that an announcer uses. Lease keeps renewing a key with a
// time to live until ctx ends, and then deletes the key.
type leaser interface {
	Lease(ctx context.Context, key, value string, ttl time.Duration) error
}

// announcer keeps this process's announcement in the store. The announcement lists the name, roles
// and addresses of the process, so that monitors and subcommands can find it.
type announcer struct {
	store        leaser
	announcement clusterstatus.Announcement
	log          *slog.Logger
}

// run keeps the announcement until ctx ends. It retries after store errors instead of failing,
// because the process can serve without being announced.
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
