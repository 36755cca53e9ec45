package node

import (
	"context"
	"time"

	"pingd/kv/client"
)

// SharedState adapts the store client to the key-value interface through which proxies and admin
// listeners share state across the cluster.
type SharedState struct{ *client.Client }

// Set sets key to value. If ttl is positive, the key expires after that time.
func (s SharedState) Set(ctx context.Context, key, value string, ttl time.Duration) error {
	args := []any{"SET", key, value}
	if ttl > 0 {
		args = append(args, "PX", ttl.Milliseconds())
	}
	_, err := s.Do(ctx, args...)
	return err
}

// Add is like Set, but only if key does not exist. It reports whether the key was added.
func (s SharedState) Add(ctx context.Context, key, value string, ttl time.Duration) (added bool, err error) {
	args := []any{"SET", key, value, "NX"}
	if ttl > 0 {
		args = append(args, "PX", ttl.Milliseconds())
	}
	reply, err := s.Do(ctx, args...)
	return reply != nil, err
}

// Delete deletes key.
func (s SharedState) Delete(ctx context.Context, key string) error {
	_, err := s.Do(ctx, "DEL", key)
	return err
}
