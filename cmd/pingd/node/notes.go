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

// noteTTL is how long the store keeps a note. A monitor that was down for a shorter time still adds
// the note to its history.
const noteTTL = 24 * time.Hour

// NoteStore keeps notes in the store, where all monitors see them. A note is a remark, such as
// "deployed version 2", that a user adds to the timeline of the monitor page.
type NoteStore struct {
	Store *client.Client
	log   *slog.Logger // used only by Watch
}

// Watch calls fn with all notes, initially and after each change, until ctx ends.
func (s NoteStore) Watch(ctx context.Context, fn func([]cluster.Note)) error {
	return s.Store.Watch(ctx, clusterstatus.NotesPrefix, func(values map[string]string) {
		all := make([]cluster.Note, 0, len(values))
		for key, value := range values {
			var note cluster.Note
			if err := json.Unmarshal([]byte(value), &note); err != nil {
				s.log.Warn("ignored an invalid note", "key", key, "err", err)
				continue
			}
			all = append(all, note)
		}
		fn(all)
	})
}

// Put adds a note. Its key ends in the time of the note, in base 36.
func (s NoteStore) Put(ctx context.Context, n cluster.Note) error {
	text, err := json.Marshal(n)
	if err != nil {
		return fmt.Errorf("encode note: %w", err)
	}
	key := clusterstatus.NotesPrefix + strconv.FormatInt(n.Time.UnixNano(), 36)
	_, err = s.Store.Do(ctx, "SET", key, string(text), "PX", noteTTL.Milliseconds())
	return err
}
