package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pingd/cmd/pingd/node/dataowner"
	"pingd/kv/replica"
)

// lostMajorityText explains the consequences of a recovery that drops nothing.
const lostMajorityText = `
What may be lost: every write after the entry above. A majority without this node may have acknowledged such
writes; this node cannot know.
What may appear: the last entries may not have been acknowledged to any client. They will become part of the data.

Before you continue:
  - Is the majority really lost? If two of three nodes can be started again, nothing is lost. Try that first.
  - Do several nodes survive? Run "pingd recover" on each, and continue with the one whose last entry has the
    highest term, and among those the highest number.
  - Keep a copy of this directory: cp -a %[1]s %[1]s.before
  - Never start the other nodes of the old cluster again with their data: give them empty directories.
`

// otherNodesText explains what dropping entries means for a cluster of several nodes.
const otherNodesText = `
This node will become a cluster of its own. Before you continue:
  - Stop all other nodes. Two that keep running would go on as a second cluster with the old data.
  - Confirm on ONE node only: the one whose last entry has the highest term, and among those the highest number.
    Writes that only another node has are lost. The last entries may not have been acknowledged to any client;
    unless they are dropped, they will become part of the data.
  - Afterwards move the data directories of the other nodes away. They join again and receive all data.
`

// Recover is the subcommand that makes a stopped node a cluster of its own.
type Recover struct {
	Dir, Name string       // the node's data directory and name
	Drop      replica.Drop // the log entries to leave out
	List      bool         // only print the dropped commands
	Confirmed bool         // if false, nothing is changed
	Log       *slog.Logger
}

// Run prints what the recovery means, and carries it out if it is confirmed.
func (c Recover) Run(ctx context.Context, std Streams) (err error) {
	c.Dir = dataowner.Resolve(c.Dir)
	// If root runs this command, the new files must still belong to the owner of the directory, so
	// that the service can use them.
	defer func() { err = errors.Join(err, dataowner.KeepOwner(c.Dir)) }()
	recovery, err := replica.OpenRecovery(c.Dir, c.Name, c.Log)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w\nhint: pingd recover --data=DIR, the directory of the stopped node", err)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, recovery.Close()) }()
	// The replay may end this process before the deferred call runs.
	if err := dataowner.KeepOwner(c.Dir); err != nil {
		return err
	}
	if recovery.Decided() { // an interrupted run has already replaced the data
		return c.finish(recovery, std)
	}
	if c.List {
		return c.list(recovery, std)
	}
	c.printNode(recovery, std.Out)
	c.Drop, err = recovery.Plan(c.Drop)
	if err != nil {
		return err
	}
	if err := printDropped(std.Out, recovery, c.Drop); err != nil {
		return err
	}
	// A suspect is an entry that the node was applying when it died. A dry run does not risk
	// replaying it.
	if likely := likelySuspects(recovery.Suspects, c.Drop); len(likely) > 0 && !c.Confirmed {
		withSkips := c.Drop
		withSkips.Skip = slices.Concat(withSkips.Skip, likely)
		return fmt.Errorf("nothing was changed, and the log was not replayed, because entry %d may crash or hang this command too\n"+
			"hint: to see what dropping it would lose: %s\n"+
			"hint: to apply it anyway, for example with more memory, add --confirm=%s in place of that --skip",
			likely[0].Index, c.command(withSkips), replica.ShellWord(c.Name))
	}
	if err := c.replay(ctx, recovery, std); err != nil {
		return err
	}
	if !c.Confirmed {
		return c.endDryRun(recovery, std.Out)
	}
	if err := recovery.Commit(); err != nil {
		return fmt.Errorf("%w\nhint: fix the cause, then run the same command again", err)
	}
	c.printDone(recovery, std.Out)
	return nil
}

// list prints the selected commands, as far as the log still has them.
func (c Recover) list(r *replica.Recovery, std Streams) error {
	drop, err := r.Select(c.Drop)
	if err != nil {
		return err
	}
	_, _, unlisted := r.Unlisted()
	beforeLogStart := !drop.UntilTime.IsZero() && drop.UntilTime.Before(r.Oldest)
	if !r.Oldest.IsZero() && (unlisted || beforeLogStart) {
		fmt.Fprintf(std.Err, "The log begins at %s.\n", r.Oldest.Format(replica.EntryTimeLayout))
	}
	return r.WriteLost(std.Out)
}

func (c Recover) printNode(r *replica.Recovery, w io.Writer) {
	written := ""
	if !r.Written.IsZero() {
		written = ", written " + r.Written.Format(time.RFC3339)
	}
	fmt.Fprintf(w, "node %s in %s, of cluster %s\n", c.Name, c.Dir, r.Cluster)
	fmt.Fprintf(w, "  members     %s\n", strings.Join(r.Members, ", "))
	fmt.Fprintf(w, "  last entry  term %d, number %d%s\n", r.Term, r.Index, written)
	printSuspects(w, r.Suspects)
}

// replay builds the recovered data in memory and prints the result.
func (c Recover) replay(ctx context.Context, r *replica.Recovery, std Streams) error {
	fmt.Fprintln(std.Err, "Replaying the log. If that crashes, run this command again: it will name the entry.")
	keys, err := r.Replay(ctx, func(entry replica.EntrySummary, stuck replica.StuckEntry) {
		withSkip := c.Drop
		withSkip.Skip = append(slices.Clone(withSkip.Skip), replica.CommandRef{Index: entry.Index})
		fmt.Fprintf(std.Err, "%v, written %s\n", &stuck, entry.Time.Format(replica.EntryTimeLayout))
		printIndented(std.Err, entry.Lines)
		fmt.Fprintf(std.Err, "hint: wait, or press Ctrl-C and see what dropping it would lose: %s\n", c.command(withSkip))
	})
	if err != nil {
		return fmt.Errorf("nothing was changed: %w", err)
	}
	if err := printFailing(std.Out, r, c.Drop); err != nil {
		return err
	}
	fmt.Fprintf(std.Out, "  data        %d keys\n", keys)
	return nil
}

// endDryRun explains the consequences of the recovery. It returns an error that contains the
// command to confirm it.
func (c Recover) endDryRun(r *replica.Recovery, w io.Writer) error {
	switch {
	case !c.Drop.Any():
		fmt.Fprintf(w, lostMajorityText, replica.ShellWord(c.Dir))
	case len(r.Members) > 1:
		fmt.Fprint(w, otherNodesText)
	}
	name := replica.ShellWord(c.Name)
	return fmt.Errorf("nothing was changed\nhint: to continue with %s alone: %s --name=%s --confirm=%[3]s", c.Name, c.command(c.Drop), name)
}

// finish completes a recovery that was interrupted after it had stored the new data.
func (c Recover) finish(r *replica.Recovery, std Streams) error {
	if !c.Confirmed {
		return fmt.Errorf("an interrupted pingd recover has already replaced the data\nhint: to complete it: %s --name=%s --confirm=%[2]s",
			c.command(replica.Drop{}), replica.ShellWord(c.Name))
	}
	if err := r.Finish(); err != nil {
		return err
	}
	fmt.Fprintln(std.Out, "Completed an interrupted pingd recover. It had already replaced the data, so its own --skip and --until apply.")
	c.printDone(r, std.Out)
	return nil
}

func (c Recover) printDone(r *replica.Recovery, w io.Writer) {
	if saved := r.Saved(); saved != "" {
		fmt.Fprintf(w, "The dropped commands are in %s, next to a copy of the old log and snapshots.\n", filepath.Join(saved, replica.LostFile))
	}
	fmt.Fprintf(w, "%s is a cluster of its own now. Start it with the same flags as before. Start more nodes with empty data\n"+
		"directories and --join to it; they will receive all data.\n", c.Name)
}

// command returns the command line of a dry run for drop. A time appears as the index that it was
// resolved to, so the command means the same whenever and wherever it is pasted.
func (c Recover) command(drop replica.Drop) string {
	return "pingd recover --data=" + replica.ShellWord(c.Dir) + dropFlags(drop)
}

func dropFlags(drop replica.Drop) string {
	var flags strings.Builder
	if drop.Until != 0 {
		fmt.Fprintf(&flags, " --until=%d", drop.Until)
	}
	for _, s := range drop.Skip {
		fmt.Fprintf(&flags, " --skip=%s", s)
	}
	return flags.String()
}
