package node

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strconv"
	"time"

	"pingd/kv/client"
	"pingd/monitor/cluster"
	"pingd/monitor/clusterstatus"
)

// noteAge is how long the store keeps a note: monitors that were down for less have it in their history, too.
const noteAge = 24 * time.Hour

// NoteStore keeps the notes of users in the store, where all monitors see them.
type NoteStore struct {
	Store *client.Client
	log   *slog.Logger
}

func (s NoteStore) Watch(ctx context.Context, fn func([]cluster.Note)) error {
	return s.Store.Watch(ctx, clusterstatus.Notes, func(values map[string]string) {
		all := make([]cluster.Note, 0, len(values))
		for key, value := range values {
			var one cluster.Note
			if err := json.Unmarshal([]byte(value), &one); err != nil {
				s.log.Warn("ignored an invalid note", "key", key, "err", err)
				continue
			}
			all = append(all, one)
		}
		fn(all)
	})
}

func (s NoteStore) Put(ctx context.Context, n cluster.Note) error {
	text, err := json.Marshal(n)
	if err != nil {
		return fmt.Errorf("encode note: %w", err)
	}
	key := clusterstatus.Notes + strconv.FormatInt(n.Time.UnixNano(), 36)
	_, err = s.Store.Do(ctx, "SET", key, string(text), "PX", noteAge.Milliseconds())
	return err
}
