package admin

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"sync"
	"time"
)

// Shared is what the admin listeners of a cluster share.
type Shared interface {
	// Watch calls fn with all keys that begin with prefix, at first and after each change, until
	// ctx ends.
	Watch(ctx context.Context, prefix string, fn func(values map[string]string)) error
	// Set sets a key that expires after life; 0 means never.
	Set(ctx context.Context, key, value string, life time.Duration) error
}

// sessionPrefix begins the keys about sessions: one for each that was ended, until it would have
// expired, and generationKey.
const (
	sessionPrefix = "/pingd/sessions/"
	generationKey = "generation"
)

// sessions knows which sessions were ended before they expired. A session belongs to the generation
// in which it began; another one ends them all, without a comparison of clocks.
type sessions struct {
	shared Shared // nil: only this listener knows
	log    *slog.Logger

	mu         sync.Mutex
	ended      map[string]bool
	generation string
	unheard    bool // the store has not answered yet: the signature of a session is enough
}

// begin returns the ID of a new session.
func (s *sessions) begin() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return rand.Text() + "-" + s.generation
}

// lives reports whether a session has not been ended.
func (s *sessions) lives(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, generation, _ := strings.Cut(id, "-")
	return !s.ended[id] && (generation == s.generation || s.unheard)
}

// end ends one session, or all.
func (s *sessions) end(ctx context.Context, id string, all bool) error {
	key, value, life := id, "ended", cookieAge
	if all {
		key, value, life = generationKey, rand.Text(), 0
	}
	if s.shared != nil {
		if err := s.shared.Set(ctx, sessionPrefix+key, value, life); err != nil {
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

// follow takes over what other listeners ended, until ctx ends.
func (s *sessions) follow(ctx context.Context) {
	err := s.shared.Watch(ctx, sessionPrefix, func(values map[string]string) {
		ended := map[string]bool{}
		for key := range values {
			ended[strings.TrimPrefix(key, sessionPrefix)] = true
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ended, s.generation, s.unheard = ended, values[sessionPrefix+generationKey], false
	})
	if err != nil && ctx.Err() == nil {
		s.log.Warn("sessions that end at other nodes do not end here", "component", "admin", "err", err)
	}
}
