package node

import (
	"context"
	"time"

	"pingd/kv/client"
)

// SharedState gives proxies the keys of the store that hold their shared state.
type SharedState struct{ *client.Client }

func (s SharedState) Set(ctx context.Context, key, value string, life time.Duration) error {
	args := []any{"SET", key, value}
	if life > 0 {
		args = append(args, "PX", life.Milliseconds())
	}
	_, err := s.Do(ctx, args...)
	return err
}

func (s SharedState) Add(ctx context.Context, key, value string, life time.Duration) (added bool, err error) {
	args := []any{"SET", key, value, "NX"}
	if life > 0 {
		args = append(args, "PX", life.Milliseconds())
	}
	answer, err := s.Do(ctx, args...)
	return answer != nil, err
}

func (s SharedState) Delete(ctx context.Context, key string) error {
	_, err := s.Do(ctx, "DEL", key)
	return err
}
