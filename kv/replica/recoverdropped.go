package replica

import (
	"bufio"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/hashicorp/raft"

	"pingd/kv/engine"
	"pingd/kv/replica/fsm"
)

// This file lists the commands that a Recovery (the command pingd recover) loses, so that the
// operator can review them or run them again. r.drop selects them: all entries from drop.Until on,
// and the single entries or commands in drop.Skip.

// LoggedCommand is a command in the log. It is valid only during the call that receives it.
type LoggedCommand struct {
	Ref  CommandRef // Number is 0 for a skipped entry that has no commands
	Time time.Time
	// Failure says why a command that is not dropped itself fails after a skipped command.
	// It is empty for dropped commands.
	Failure string

	entry    *raft.Log
	cmd      *engine.Command // nil if the entry has no commands
	group    int             // position of its group in the entry
	position int             // its position in the group
}

// Name returns the name of the command in upper case.
func (c *LoggedCommand) Name() string {
	if c.cmd == nil {
		return "(entry without commands)"
	}
	return commandName(c.cmd)
}

// Summary describes the command as EntrySummary does.
func (c *LoggedCommand) Summary() string {
	if c.cmd == nil {
		return summarizeEntry(c.entry).Lines[0]
	}
	return summarizeCommand(c.cmd)
}

// commandsOf returns the commands of an entry, except those that an earlier entry holds too.
func (r *Recovery) commandsOf(l *raft.Log, e *fsm.Entry) iter.Seq[*LoggedCommand] {
	return func(yield func(*LoggedCommand) bool) {
		c := LoggedCommand{Ref: CommandRef{Index: l.Index}, Time: time.UnixMilli(e.Stamp.UnixMilli), entry: l}
		for group, g := range e.Groups {
			for position := range g.Cmds {
				c.Ref.Number++
				c.cmd, c.group, c.position = &g.Cmds[position], group, position
				if !r.duplicates[groupRef{index: l.Index, group: group}] && !yield(&c) {
					return
				}
			}
		}
	}
}

// EachLost calls visit, in the order of the log, for each command that the plan drops. After
// Replay it also visits the commands that fail after a skipped one.
func (r *Recovery) EachLost(visit func(*LoggedCommand)) error {
	if !r.drop.Any() {
		return nil
	}
	return r.eachEntry(r.drop.firstIndex(), func(l *raft.Log, e *fsm.Entry) error {
		if e == nil || len(e.Groups) == 0 {
			undecodable := e == nil && l.Type == raft.LogCommand
			// An entry without commands is listed if it is skipped by name, or if it cannot be
			// decoded and may therefore hold commands.
			if r.drop.Touches(l.Index) && (undecodable || !r.drop.isPastUntil(l.Index)) {
				visit(&LoggedCommand{Ref: CommandRef{Index: l.Index}, Time: summarizeEntry(l).Time, entry: l})
			}
			return nil
		}
		for c := range r.commandsOf(l, e) {
			c.Failure = r.failing[c.Ref]
			if c.Failure != "" || r.drop.covers(c.Ref) {
				visit(c)
			}
		}
		return nil
	})
}

// Unlisted returns the first and the last dropped entry that EachLost cannot visit, because only a
// snapshot holds it. ok is false if there is none. The log holds the entries from r.first to
// r.last.
func (r *Recovery) Unlisted() (from, to uint64, ok bool) {
	switch {
	case r.drop.Until == 0 || r.logFollows(r.drop.Until-1):
		return 0, 0, false
	case r.drop.Until > r.last:
		return r.drop.Until, r.Index, true
	}
	return r.drop.Until, r.first - 1, true
}

// WriteLost writes the commands of EachLost with all their arguments, as input for redis-cli.
// A line that begins with # precedes each command and names it.
func (r *Recovery) WriteLost(w io.Writer) error {
	out := bufio.NewWriter(w)
	var db uint8
	var lines []byte
	err := r.EachLost(func(c *LoggedCommand) {
		why := "dropped"
		if c.Failure != "" {
			why = "fails: " + c.Failure
		}
		lines = fmt.Appendf(lines[:0], "# %s %s %s\n", c.Ref, c.Time.Format(EntryTimeLayout), why)
		if c.cmd != nil {
			lines = appendCommandLines(lines, c.cmd, &db)
		}
		_, _ = out.Write(lines) // Flush returns the error
	})
	if err != nil {
		return err
	}
	return out.Flush()
}
