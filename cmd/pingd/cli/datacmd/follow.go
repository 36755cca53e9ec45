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
	followPoll   = 500 * time.Millisecond
	followRepeat = 10 * time.Second // between progress lines while the state is unchanged
)

// IsServer reports whether the argument of restore names a server rather than a file.
func IsServer(file string) bool { return strings.Contains(file, "://") }

// followStatus is the reply to PINGD FOLLOW. It describes how far the cluster has copied a running
// Redis server.
type followStatus struct {
	Source    string // the server being copied; empty if no copy is in progress
	Loads     bool   // the initial snapshot has not been loaded yet
	Switch    bool   // the switch to the cluster has been requested
	Link      bool   // the connection to the server is up
	Size      int64  // the size of the snapshot in bytes
	Loaded    int64  // how much of the snapshot has been loaded
	Behind    int64  // replication lag in bytes
	BehindMS  int64  `json:"behind_ms"`
	Halted    bool   // the copy has stopped because of Problem
	Problem   string
	Failed    int    // commands that failed in the cluster
	FirstFail string `json:"first_fail"`
	Skipped   int    // unsupported commands that were left out
}

// sendFollow sends PINGD FOLLOW with the given arguments. Without arguments it returns the status.
func sendFollow(ctx context.Context, c *client.Client, args ...any) (f followStatus, err error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	reply, err := c.Do(ctx, append([]any{"PINGD", "FOLLOW"}, args...)...)
	if text, ok := reply.(string); err == nil && ok && len(args) == 0 {
		err = json.Unmarshal([]byte(text), &f)
	}
	return f, err
}

// follow makes the cluster copy a running Redis server, or switch over from it, and shows the
// progress. The cluster does the copying, so the copy continues if this process exits.
func (r *Restore) follow(ctx context.Context, c *client.Client, std Streams) error {
	status, err := sendFollow(ctx, c)
	if err != nil {
		return err
	}
	switch {
	case r.Switch && status.Source == "":
		return errors.New("the cluster is not copying a server\nhint: start with pingd restore " + RedactURL(r.File) + " --follow")
	case r.Switch:
		if _, err := sendFollow(ctx, c, "SWITCH"); err != nil {
			return err
		}
		fmt.Fprintf(std.Out, "asked %s to refuse writes; the cluster takes over once it has received the last write\n", status.Source)
	case status.Source == "" || status.Halted || r.Replace: // otherwise a copy is running, and is only displayed
		args := []any{r.File}
		if r.Replace {
			args = append(args, "REPLACE")
		}
		if r.SkipUnsupported {
			args = append(args, "SKIP")
		}
		if _, err := sendFollow(ctx, c, args...); err != nil {
			return err
		}
		fmt.Fprintf(std.Out, "the cluster is copying %s; Ctrl-C stops this display, not the copy\n", RedactURL(r.File))
	}
	return r.watch(ctx, c, std.Out)
}

// watch prints the progress until the copy ends.
func (r *Restore) watch(ctx context.Context, c *client.Client, out io.Writer) error {
	tick := time.NewTicker(followPoll)
	defer tick.Stop()
	var last followStatus
	var printed time.Time
	for {
		status, err := sendFollow(ctx, c)
		switch {
		case ctx.Err() != nil:
			return nil // Ctrl-C
		case err != nil:
			return err
		case status.Source == "":
			return r.reportFollowEnd(last, out)
		case status.Halted:
			return r.handleHalt(ctx, c, status)
		}
		state := func(f followStatus) string { return fmt.Sprint(f.Loads, f.Link, f.Switch, f.Problem, f.Failed) }
		if state(status) != state(last) || time.Since(printed) >= followRepeat {
			fmt.Fprintln(out, r.describeFollow(status))
			printed = time.Now()
		}
		last = status
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// describeFollow returns the progress line for a status.
func (r *Restore) describeFollow(f followStatus) string {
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
		text += fmt.Sprintf("\n%d commands that succeeded on the server failed in the cluster; the first: %s", f.Failed, f.FirstFail)
	}
	if f.Skipped > 0 {
		text += fmt.Sprintf("\n%d commands that the store does not know were left out", f.Skipped)
	}
	return text
}

// switchCommand returns the command line that switches over to the cluster.
func (r *Restore) switchCommand() string {
	command := "pingd restore " + RedactURL(r.File) + " --switch"
	if r.Join != "" {
		command += " --join=" + r.Join
	}
	return command
}

// reportFollowEnd tells the user what to do after the copy has ended.
func (r *Restore) reportFollowEnd(last followStatus, out io.Writer) error {
	if !last.Switch && !r.Switch {
		fmt.Fprintln(out, "the copy has ended: the cluster accepts writes, and no longer receives writes made to the old server")
		return nil
	}
	fmt.Fprintf(out, "the cluster has all data and accepts writes: point the applications to it\n"+
		"the old server refuses writes; to let it accept them again: redis-cli CONFIG SET min-replicas-to-write 0\n")
	return nil
}

// handleHalt returns the error for a copy that has halted. If no data has been loaded yet, it also
// ends the copy, so that the cluster accepts writes again.
func (r *Restore) handleHalt(ctx context.Context, c *client.Client, f followStatus) error {
	hint := "\nhint: redis-cli REPLICAOF NO ONE ends the copy and keeps the data copied so far"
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

// RedactURL returns a URL without its user and password.
func RedactURL(url string) string {
	scheme, rest, _ := strings.Cut(url, "://")
	return scheme + "://" + rest[strings.LastIndexByte(rest, '@')+1:]
}
