package datacmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"pingd/kv/replica"
)

// This file prints the report of "pingd recover", which replays the log of a stopped node. A
// replica.Drop says what the replay leaves out: all entries from Until on, and the single
// entries or commands in Skip.

// maxListed is how many commands a report shows one by one.
const maxListed = 20

// printSuspects prints the log entries that a process was applying when it died.
func printSuspects(w io.Writer, suspects []replica.Suspect) {
	for _, s := range suspects {
		written := s.Entry.Time.Format(replica.EntryTimeLayout)
		if s.Likely() {
			fmt.Fprintf(w, "  suspect     entry %d, written %s: %s\n", s.Index, written, s.Cause())
		} else {
			fmt.Fprintf(w, "  stopped in  entry %d, written %s: %s, which is normal after a kill or a power cut\n", s.Index, written, s.Cause())
		}
		printIndented(w, s.Entry.Lines)
	}
}

// likelySuspects returns the entries that are likely to crash or hang a replay with drop.
func likelySuspects(suspects []replica.Suspect, drop replica.Drop) []replica.CommandRef {
	var likely []replica.CommandRef
	for _, s := range suspects {
		if s.Likely() && !drop.Touches(s.Index) {
			likely = append(likely, replica.CommandRef{Index: s.Index})
		}
	}
	return likely
}

func printIndented(w io.Writer, lines []string) {
	for _, line := range lines {
		fmt.Fprintf(w, "                %s\n", line)
	}
}

// commandList collects commands for a report of bounded length.
type commandList struct {
	total  int
	first  []string              // descriptions of the first maxListed commands
	byName map[string]*nameCount // counts all commands
}

type nameCount struct {
	count int
	first replica.CommandRef
}

func (l *commandList) add(c *replica.LoggedCommand) {
	l.total++
	if len(l.first) < maxListed {
		line := fmt.Sprintf("%s  %s  %s", c.Ref, c.Time.Format(replica.EntryTimeLayout), c.Summary())
		if c.Failure != "" {
			line += ": " + c.Failure
		}
		l.first = append(l.first, line)
	}
	if l.byName == nil {
		l.byName = map[string]*nameCount{}
	}
	name := c.Name()
	if l.byName[name] == nil {
		l.byName[name] = &nameCount{first: c.Ref}
	}
	l.byName[name].count++
}

// print prints the first commands. If there are more, it also prints fullListHint and the count of
// each command name, rare names first: the command that someone wants to undo is usually rare.
func (l *commandList) print(w io.Writer, fullListHint string) {
	printIndented(w, l.first)
	if l.total == len(l.first) {
		return
	}
	lines := []string{fmt.Sprintf("and %d more; %s. All by name:", l.total-len(l.first), fullListHint)}
	names := slices.SortedFunc(maps.Keys(l.byName), func(a, b string) int {
		return cmp.Or(cmp.Compare(l.byName[a].count, l.byName[b].count), cmp.Compare(a, b))
	})
	for _, name := range names {
		lines = append(lines, fmt.Sprintf("%8d  %s, first at %s", l.byName[name].count, name, l.byName[name].first))
	}
	printIndented(w, lines)
}

// printDropped prints the commands that the plan of r drops. Call it before the replay.
func printDropped(w io.Writer, r *replica.Recovery, drop replica.Drop) error {
	if !drop.Any() {
		return nil
	}
	var list commandList
	if err := r.EachLost(list.add); err != nil {
		return err
	}
	if drop.Until != 0 {
		asked := ""
		if !drop.UntilTime.IsZero() {
			asked = ", written from " + drop.UntilTime.Format(replica.EntryTimeLayout) + " on"
		}
		fmt.Fprintf(w, "  cut off     entries %d to %d%s\n", drop.Until, r.Index, asked)
	}
	if from, to, ok := r.Unlisted(); ok {
		fmt.Fprintf(w, "  dropped     all commands of entries %d to %d, which are no longer in the log and cannot be listed\n", from, to)
	}
	fmt.Fprintf(w, "  dropped     %s\n", pluralCommands(list.total))
	list.print(w, "--list prints them")
	return nil
}

// printFailing prints the commands that fail after a skipped one. Call it after the replay.
func printFailing(w io.Writer, r *replica.Recovery, drop replica.Drop) error {
	if len(drop.Skip) == 0 {
		return nil
	}
	var list commandList
	err := r.EachLost(func(c *replica.LoggedCommand) {
		if c.Failure != "" {
			list.add(c)
		}
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "  replayed    %s after the first skipped one; results may differ from those that clients received\n", pluralCommands(r.Later()))
	if list.total > 0 {
		fmt.Fprintf(w, "  failing     %d of them, which may have succeeded originally\n", list.total)
		list.print(w, "--confirm writes them to "+replica.LostFile)
	}
	return nil
}

func pluralCommands(n int) string {
	if n == 1 {
		return "1 command"
	}
	return fmt.Sprintf("%d commands", n)
}
