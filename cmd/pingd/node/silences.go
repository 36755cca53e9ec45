package node

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"

	"pingd/kv/client"
	"pingd/monitor/alert"
	"pingd/monitor/clusterstatus"
)

// alertSilences keeps the silences of alerts in the store, where all monitors see them.
type alertSilences struct {
	store *client.Client
	log   *slog.Logger
}

func silenceKey(id string) string { return clusterstatus.Silences + url.PathEscape(id) }

func (s alertSilences) Watch(ctx context.Context, fn func([]alert.Silence)) error {
	return s.store.Watch(ctx, clusterstatus.Silences, func(values map[string]string) {
		all := make([]alert.Silence, 0, len(values))
		for key, value := range values {
			var one alert.Silence
			if err := json.Unmarshal([]byte(value), &one); err != nil {
				s.log.Warn("ignored an invalid silence", "key", key, "err", err)
				continue
			}
			all = append(all, one)
		}
		fn(all)
	})
}

func (s alertSilences) Put(ctx context.Context, one alert.Silence) error {
	text, err := json.Marshal(one)
	if err != nil {
		return fmt.Errorf("encode silence: %w", err)
	}
	_, err = s.store.Do(ctx, "SET", silenceKey(one.ID()), string(text), "PXAT", one.Until.UnixMilli())
	return err
}

func (s alertSilences) Delete(ctx context.Context, id string) error {
	_, err := s.store.Do(ctx, "DEL", silenceKey(id))
	return err
}

// readPassword returns the first line of a file, or "" if file is empty.
func readPassword(file string) (string, error) {
	if file == "" {
		return "", nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("--monitor-smtp-file=%s: %w\nhint: ls -l %s", file, err, file)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	return strings.TrimSpace(line), nil
}
