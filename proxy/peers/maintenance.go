package peers

import (
	"context"
	"encoding/json"
	"fmt"

	"pingd/proxy/router"
)

// maintenancePrefix is followed by the host and path that are closed.
const maintenancePrefix = prefix + "maintenance/"

// Close closes a part of the sites for maintenance, at all proxies, until Open is called.
func (s *Sync) Close(ctx context.Context, c router.Closure) error {
	key := maintenancePrefix + c.At
	c.At = ""
	text, _ := json.Marshal(c) // cannot fail for this type
	if err := s.cfg.Store.Set(ctx, key, string(text), 0); err != nil {
		return fmt.Errorf("store what is closed for maintenance: %w", err)
	}
	return nil
}

// Open ends the maintenance of a part that was given to Close.
func (s *Sync) Open(ctx context.Context, at string) error {
	if err := s.cfg.Store.Delete(ctx, maintenancePrefix+at); err != nil {
		return fmt.Errorf("store the end of the maintenance: %w", err)
	}
	return nil
}

// applyClosures closes what the store says.
func (s *Sync) applyClosures(values map[string]string) {
	list := make([]router.Closure, 0, len(values))
	for at, text := range values {
		var c router.Closure
		if err := json.Unmarshal([]byte(text), &c); err != nil {
			s.log.Warn("ignored an invalid key of maintenance", "key", maintenancePrefix+at, "err", err)
			continue
		}
		c.At = at
		list = append(list, c)
	}
	for _, err := range s.cfg.Router.SetClosures(list) {
		s.log.Warn("ignored an invalid key of maintenance", "err", err)
	}
}
