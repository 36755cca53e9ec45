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

// alertSilences keeps alert silences in the store, where all monitors see them. A silence's key
// expires when the silence ends.
type alertSilences struct {
	store *client.Client
	log   *slog.Logger
}

func silenceKey(id string) string { return clusterstatus.SilencesPrefix + url.PathEscape(id) }

func (s alertSilences) Watch(ctx context.Context, fn func([]alert.Silence)) error {
	return s.store.Watch(ctx, clusterstatus.SilencesPrefix, func(values map[string]string) {
		all := make([]alert.Silence, 0, len(values))
		for key, value := range values {
			var silence alert.Silence
			if err := json.Unmarshal([]byte(value), &silence); err != nil {
				s.log.Warn("ignored an invalid silence", "key", key, "err", err)
				continue
			}
			all = append(all, silence)
		}
		fn(all)
	})
}

func (s alertSilences) Put(ctx context.Context, silence alert.Silence) error {
	text, err := json.Marshal(silence)
	if err != nil {
		return fmt.Errorf("encode silence: %w", err)
	}
	_, err = s.store.Do(ctx, "SET", silenceKey(silence.ID()), string(text), "PXAT", silence.Until.UnixMilli())
	return err
}

func (s alertSilences) Delete(ctx context.Context, id string) error {
	_, err := s.store.Do(ctx, "DEL", silenceKey(id))
	return err
}

// readPassword returns the first line of the SMTP password file, or "" if no file is named.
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
