package peers

import (
	"context"
	"encoding/json"
	"fmt"

	"pingd/proxy/router"
)

// maintenancePrefix is followed by the host and path that are closed for maintenance.
const maintenancePrefix = prefix + "maintenance/"

// CloseSite closes a host and path for maintenance on all proxies, until OpenSite is called.
func (s *Sync) CloseSite(ctx context.Context, c router.Closure) error {
	key := maintenancePrefix + c.At
	c.At = ""                  // it is part of the key
	text, _ := json.Marshal(c) // cannot fail for this type
	if err := s.cfg.Store.Set(ctx, key, string(text), 0 /* no expiry */); err != nil {
		return fmt.Errorf("store the start of the maintenance: %w", err)
	}
	return nil
}

// OpenSite ends the maintenance that CloseSite started.
func (s *Sync) OpenSite(ctx context.Context, at string) error {
	if err := s.cfg.Store.Delete(ctx, maintenancePrefix+at); err != nil {
		return fmt.Errorf("store the end of the maintenance: %w", err)
	}
	return nil
}

// applyClosures passes the closures in the store to the router, which then responds to requests for
// them with status 503. values maps each closed host and path to a router.Closure in JSON.
func (s *Sync) applyClosures(values map[string]string) {
	list := make([]router.Closure, 0, len(values))
	for at, text := range values {
		var c router.Closure
		if err := json.Unmarshal([]byte(text), &c); err != nil {
			s.log.Warn("ignored an invalid maintenance key", "key", maintenancePrefix+at, "err", err)
			continue
		}
		c.At = at
		list = append(list, c)
	}
	for _, err := range s.cfg.Router.SetClosures(list) {
		s.log.Warn("ignored an invalid maintenance key", "err", err)
	}
}
