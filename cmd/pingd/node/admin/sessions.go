package admin

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// Shared is the key-value store that the admin listeners of a cluster share.
type Shared interface {
	// Watch calls fn with all keys that begin with prefix, initially and after each change, until
	// ctx ends.
	Watch(ctx context.Context, prefix string, fn func(values map[string]string)) error
	// Set sets a key that expires after ttl; 0 means never.
	Set(ctx context.Context, key, value string, ttl time.Duration) error
}

// The keys under sessionPrefix are generationKey and the ID of each session that was ended. A
// session's key expires when its cookie would have.
const (
	sessionPrefix = "/pingd/sessions/"
	generationKey = "generation"
)

// sessions tracks the sessions that were ended by a logout before they expired. A session's ID
// includes the generation in which it began. Logging out everywhere starts a new generation, which
// ends all sessions without relying on the nodes' clocks.
type sessions struct {
	shared Shared // nil for a single node
	log    *slog.Logger

	mu         sync.Mutex
	ended      map[string]bool
	generation string
	unsynced   bool // the generation has not been read from the store yet, so any is accepted
}

// newID returns the ID of a new session.
func (s *sessions) newID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return rand.Text() + "-" + s.generation
}

// isActive reports whether a session has not been ended.
func (s *sessions) isActive(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, generation, _ := strings.Cut(id, "-")
	return !s.ended[id] && (generation == s.generation || s.unsynced)
}

// end ends the session id or, if all is true, every session.
func (s *sessions) end(ctx context.Context, id string, all bool) error {
	key, value := id, "ended"
	ttl := cookieAge
	if all {
		key, value = generationKey, rand.Text()
		ttl = 0
	}
	if s.shared != nil {
		if err := s.shared.Set(ctx, sessionPrefix+key, value, ttl); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if all {
		s.generation, s.ended = value, nil
		return nil
	}
	if s.ended == nil {
		s.ended = map[string]bool{}
	}
	s.ended[id] = true
	return nil
}

// follow applies the logouts made on other nodes until ctx ends.
func (s *sessions) follow(ctx context.Context) {
	err := s.shared.Watch(ctx, sessionPrefix, func(values map[string]string) {
		ended := map[string]bool{}
		for key := range values {
			ended[strings.TrimPrefix(key, sessionPrefix)] = true
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ended = ended
		s.generation = values[sessionPrefix+generationKey]
		s.unsynced = false
	})
	if err != nil && ctx.Err() == nil {
		s.log.Warn("could not watch sessions; logouts on other nodes will not apply here", "component", "admin", "err", err)
	}
}
