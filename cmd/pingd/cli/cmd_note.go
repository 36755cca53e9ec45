package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"pingd/cmd/pingd/config"
	"pingd/cmd/pingd/node"
	"pingd/kv/client"
	"pingd/monitor/cluster"
)

// noteWord is one word of a note. It is a separate type because package config splits a []string at
// commas.
type noteWord string

// noteCmd is "pingd note".
type noteCmd struct {
	Text []noteWord `arg:"" name:"TEXT"`
}

// text joins the arguments and validates the result.
func (c *noteCmd) text() (string, error) {
	var all strings.Builder
	for _, w := range c.Text {
		all.WriteString(string(w) + " ")
	}
	return cluster.NormalizeNote(all.String())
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
	return e.withStore(defaultTryTimeout, func(store *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		defer cancel()
		if err := (node.NoteStore{Store: store}).Put(ctx, cluster.Note{Time: time.Now().UTC(), Text: text}); err != nil {
			return err
		}
		fmt.Fprintf(e.out, "on the timeline: %s\n", text)
		return nil
	})
}
