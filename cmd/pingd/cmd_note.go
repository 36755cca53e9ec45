package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/kv/client"
	"pingd/monitor/cluster"
	"pingd/monitor/clusterstatus"
)

// noteAge is how long the store keeps a note: monitors that were down for less have it in their history, too.
const noteAge = 24 * time.Hour

// notes keeps the notes of users in the store, where all monitors see them.
type notes struct {
	store *client.Client
	log   *slog.Logger
}

func (s notes) Watch(ctx context.Context, fn func([]cluster.Note)) error {
	return s.store.Watch(ctx, clusterstatus.Notes, func(values map[string]string) {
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

func (s notes) Put(ctx context.Context, n cluster.Note) error {
	text, err := json.Marshal(n)
	if err != nil {
		return fmt.Errorf("encode note: %w", err)
	}
	key := clusterstatus.Notes + strconv.FormatInt(n.Time.UnixNano(), 36)
	_, err = s.store.Do(ctx, "SET", key, string(text), "PX", noteAge.Milliseconds())
	return err
}

// word is an argument of which there may be several.
type word string

type noteCmd struct {
	Text []word `arg:"" name:"TEXT"`
}

func (c *noteCmd) text() (string, error) {
	var all strings.Builder
	for _, w := range c.Text {
		all.WriteString(string(w) + " ")
	}
	return cluster.NoteText(all.String())
}

// Problems implements config.Checker.
func (c *noteCmd) Problems(config.Options) []config.Problem {
	if _, err := c.text(); err != nil {
		return []config.Problem{{Where: "pingd note", Rule: err.Error(), Hint: "pingd note deployed 1.4"}}
	}
	return nil
}

// Run puts a note on the timeline of all monitors.
func (c *noteCmd) Run(ctx context.Context, e *env) error {
	text, err := c.text()
	if err != nil {
		return err
	}
	return e.withStore(0, func(store *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		defer cancel()
		if err := (notes{store: store}).Put(ctx, cluster.Note{Time: time.Now().UTC(), Text: text}); err != nil {
			return err
		}
		fmt.Fprintf(e.out, "on the timeline: %s\n", text)
		return nil
	})
}
