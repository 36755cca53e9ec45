package datacmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"pingd/kv/client"
)

const (
	followPoll  = 500 * time.Millisecond
	followEvery = 10 * time.Second // between two lines while nothing else changes
)

// IsServer reports whether the argument of restore names a server rather than a file.
func IsServer(file string) bool { return strings.Contains(file, "://") }

// following is the reply to PINGD FOLLOW.
type following struct {
	Source    string
	Loads     bool
	Switch    bool
	Link      bool
	Size      int64
	Loaded    int64
	Behind    int64
	BehindMS  int64 `json:"behind_ms"`
	Halted    bool
	Problem   string
	Failed    int
	FirstFail string `json:"first_fail"`
	Skipped   int
}

func askFollowing(ctx context.Context, c *client.Client, words ...any) (f following, err error) {
	ctx, cancel := context.WithTimeout(ctx, loadLimit)
	defer cancel()
	reply, err := c.Do(ctx, append([]any{"PINGD", "FOLLOW"}, words...)...)
	if text, ok := reply.(string); err == nil && ok && len(words) == 0 {
		err = json.Unmarshal([]byte(text), &f)
	}
	return f, err
}

// follow makes the cluster copy a server, and shows how far it is until it takes over. The cluster goes
// on without this process.
func (r *Restore) follow(ctx context.Context, c *client.Client, std Streams) error {
	now, err := askFollowing(ctx, c)
	if err != nil {
		return err
	}
	switch {
	case r.Switch && now.Source == "":
		return errors.New("the cluster copies no server\nhint: pingd restore " + PlainURL(r.File) + " --follow begins")
	case r.Switch:
		if _, err := askFollowing(ctx, c, "SWITCH"); err != nil {
			return err
		}
		fmt.Fprintf(std.Out, "%s is told to refuse writes; the cluster takes over once it has the last one\n", now.Source)
	case now.Source == "" || now.Halted || r.Replace:
		words := []any{r.File}
		if r.Replace {
			words = append(words, "REPLACE")
		}
		if r.SkipUnsupported {
			words = append(words, "SKIP")
		}
		if _, err := askFollowing(ctx, c, words...); err != nil {
			return err
		}
		fmt.Fprintf(std.Out, "the cluster copies %s; Ctrl-C ends this display, not the copy\n", PlainURL(r.File))
	}
	return r.watch(ctx, c, std.Out)
}

// watch prints how far the copy is until it ends.
func (r *Restore) watch(ctx context.Context, c *client.Client, out io.Writer) error {
	tick := time.NewTicker(followPoll)
	defer tick.Stop()
	var last following
	var printed time.Time
	for {
		now, err := askFollowing(ctx, c)
		switch {
		case ctx.Err() != nil:
			return nil // Ctrl-C
		case err != nil:
			return err
		case now.Source == "":
			return r.ended(last, out)
		case now.Halted:
			return r.halted(ctx, c, now)
		}
		state := func(f following) string { return fmt.Sprint(f.Loads, f.Link, f.Switch, f.Problem, f.Failed) }
		if state(now) != state(last) || time.Since(printed) >= followEvery {
			fmt.Fprintln(out, r.line(now))
			printed = time.Now()
		}
		last = now
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (r *Restore) line(f following) string {
	text := ""
	switch {
	case f.Problem != "":
		text = f.Problem
		if !f.Link {
			text = "no connection, trying again: " + text
		}
	case f.Loads && f.Size > 0:
		text = fmt.Sprintf("loading its data: %d %% of %.1f MB", 100*f.Loaded/f.Size, float64(f.Size)/1e6)
	case f.Loads:
		text = "waiting for its data"
	case f.Switch:
		text = fmt.Sprintf("switching: %d bytes are still to come", f.Behind)
	default:
		text = fmt.Sprintf("%d bytes, %.1f s behind; to switch: %s", f.Behind, float64(f.BehindMS)/1000, r.switchCommand())
	}
	if f.Failed > 0 {
		text += fmt.Sprintf("\n%d commands had an error here, which they had not there; the first: %s", f.Failed, f.FirstFail)
	}
	if f.Skipped > 0 {
		text += fmt.Sprintf("\n%d commands that the store does not know were left out", f.Skipped)
	}
	return text
}

// switchCommand is what to type for the switch.
func (r *Restore) switchCommand() string {
	command := "pingd restore " + PlainURL(r.File) + " --switch"
	if r.Join != "" {
		command += " --join=" + r.Join
	}
	return command
}

// ended tells what to do next.
func (r *Restore) ended(last following, out io.Writer) error {
	if !last.Switch && !r.Switch {
		fmt.Fprintln(out, "the copy has ended: the cluster takes writes, and none that come to the old server from now on")
		return nil
	}
	fmt.Fprintf(out, "the cluster has everything and takes writes: point the applications to it\n"+
		"the old server refuses writes; to let it take them again: redis-cli CONFIG SET min-replicas-to-write 0\n")
	return nil
}

// halted ends a copy that had no data yet, so that the cluster takes writes again.
func (r *Restore) halted(ctx context.Context, c *client.Client, f following) error {
	hint := "\nhint: redis-cli REPLICAOF NO ONE ends the copy with what is there"
	if f.Loads { // the old data is still there
		if _, err := c.Do(ctx, "REPLICAOF", "NO", "ONE"); err != nil {
			return err
		}
		hint = ""
	}
	if strings.Contains(f.Problem, "does not support") || strings.Contains(f.Problem, "does not know") {
		hint += "\nhint: --skip-unsupported leaves that out"
	}
	return errors.New(f.Problem + hint)
}

// PlainURL returns a URL without user and password.
func PlainURL(url string) string {
	scheme, rest, _ := strings.Cut(url, "://")
	return scheme + "://" + rest[strings.LastIndexByte(rest, '@')+1:]
}
